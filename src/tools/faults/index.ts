import { badLink } from './bad-link.ts';
import { bitFlip } from './bit-flip.ts';
import { clockSkew } from './clock-skew.ts';
import { DATA_LOSS_FAULTS } from './data-loss.ts';
import { deploy } from './deploy.ts';
import { diskFull } from './disk-full.ts';
import { executorDies, executorHangs } from './executor.ts';
import { falseMajority } from './false-majority.ts';
import type { Fault } from './fault.ts';
import { ioError } from './io-error.ts';
import { kill } from './kill.ts';
import { killAll } from './kill-all.ts';
import { killMinority } from './kill-minority.ts';
import { leaderChurn } from './leader-churn.ts';
import { LOAD_FAULTS } from './load.ts';
import { lostDisk } from './lost-disk.ts';
import { rollback, rollingReplacement } from './maintenance.ts';
import { membership } from './membership.ts';
import { bandwidth, clientLoss, duplicate, late, loss, reorder, veryLate } from './messages.ts';
import { noSpace } from './no-space.ts';
import { partition } from './partition.ts';
import { pause } from './pause.ts';
import { slowDisk } from './slow-disk.ts';
import { stuckDisk } from './stuck-disk.ts';
import { transfer } from './transfer.ts';
import { TRIGGERED_FAULTS } from './triggered.ts';

export { LAST_BUILD, lacksMessages } from './deploy.ts';
export type { FaultyExecutor } from './fault.ts';

/** The faults that a seed can draw. They fork their PRNGs in this order, so add a new one at the end. */
export const FAULTS: readonly Fault[] = [
  kill,
  killAll,
  pause,
  partition,
  loss,
  duplicate,
  reorder,
  late,
  badLink,
  bandwidth,
  clientLoss,
  slowDisk,
  ioError,
  diskFull,
  bitFlip,
  lostDisk,
  clockSkew,
  transfer,
  membership,
  stuckDisk,
  veryLate,
  deploy,
  falseMajority,
  executorHangs,
  executorDies,
  rollingReplacement,
  rollback,
  leaderChurn,
  noSpace,
  killMinority,
];

export const ALL_FAULTS: readonly Fault[] = [
  ...FAULTS,
  ...LOAD_FAULTS,
  ...DATA_LOSS_FAULTS,
  ...TRIGGERED_FAULTS,
];
