import { broadcast } from './broadcast.ts';
import { gCounter, pnCounter } from './counters.ts';
import { echo } from './echo.ts';
import { gSet } from './g-set.ts';
import { kafka } from './kafka.ts';
import { linKv } from './lin-kv.ts';
import { lwwKv } from './lww-kv.ts';
import { rywKv } from './ryw-kv.ts';
import { txnListAppend, txnReadCommitted, txnRwRegister } from './transactions.ts';
import { uniqueIds } from './unique-ids.ts';
import type { ProtocolWorkload } from './workload.ts';

export { errorOutcome } from './maelstrom.ts';
export { anything, index, type ReplyShapes } from './replies.ts';
export {
  type Call,
  type CallOutcome,
  type Clients,
  type ClientsOptions,
  draw,
  type Figure,
  type Headline,
  type HistoryVerdict,
  type Reply,
  type Workload,
} from './workload.ts';

/** All workloads. One with several modes has an entry for each. */
export const WORKLOADS: readonly ProtocolWorkload[] = [
  echo,
  uniqueIds,
  broadcast,
  gSet,
  gCounter,
  pnCounter,
  kafka,
  txnListAppend,
  txnRwRegister,
  txnReadCommitted,
  linKv,
  rywKv,
  lwwKv('lww'),
  lwwKv('vv'),
];

/** The names of all workloads, without duplicates. */
export const WORKLOAD_NAMES: readonly string[] = [...new Set(WORKLOADS.map(({ name }) => name))];
