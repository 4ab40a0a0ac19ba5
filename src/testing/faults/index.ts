import { badLink } from './bad-link.ts';
import { bandwidth } from './bandwidth.ts';
import { bitFlip } from './bit-flip.ts';
import { clientLoss } from './client-loss.ts';
import { clockSkew } from './clock-skew.ts';
import { deploy } from './deploy.ts';
import { diskFull } from './disk-full.ts';
import { duplicate } from './duplicate.ts';
import type { Fault } from './fault.ts';
import { ioError } from './io-error.ts';
import { kill } from './kill.ts';
import { killAll } from './kill-all.ts';
import { late } from './late.ts';
import { loss } from './loss.ts';
import { lostDisk } from './lost-disk.ts';
import { membership } from './membership.ts';
import { partition } from './partition.ts';
import { pause } from './pause.ts';
import { reorder } from './reorder.ts';
import { slowDisk } from './slow-disk.ts';
import { stuckDisk } from './stuck-disk.ts';
import { transfer } from './transfer.ts';
import { veryLate } from './very-late.ts';

/** All faults. Each has its own PRNG, by its position here, so new ones belong at the end. */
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
];
