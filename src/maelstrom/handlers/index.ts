import type { Workload } from '../../../machines/operations.ts';
import { broadcast } from './broadcast.ts';
import { gCounter, pnCounter } from './counter.ts';
import type { DefinedHandler } from './define.ts';
import { echo } from './echo.ts';
import { gSet } from './g-set.ts';
import { kafka } from './kafka.ts';
import { txnListAppend, txnReadCommitted, txnRwRegister } from './transactions.ts';
import { uniqueIds } from './unique-ids.ts';

/** How our node serves each workload (docs/handlers.md). The key-value stores are part of the node itself. */
export const HANDLERS: { readonly [W in Workload]?: DefinedHandler } = {
  echo,
  'unique-ids': uniqueIds,
  broadcast,
  'g-set': gSet,
  'g-counter': gCounter,
  'pn-counter': pnCounter,
  kafka,
  'txn-list-append': txnListAppend,
  'txn-rw-register': txnRwRegister,
  'txn-read-committed': txnReadCommitted,
};
