import broadcast from '../../../examples/protocols/broadcast.ts';
import echo from '../../../examples/protocols/echo.ts';
import gCounter from '../../../examples/protocols/g-counter.ts';
import gSet from '../../../examples/protocols/g-set.ts';
import kafka from '../../../examples/protocols/kafka.ts';
import pnCounter from '../../../examples/protocols/pn-counter.ts';
import txnListAppend from '../../../examples/protocols/txn-list-append.ts';
import txnReadCommitted from '../../../examples/protocols/txn-read-committed.ts';
import txnRwRegister from '../../../examples/protocols/txn-rw-register.ts';
import uniqueIds from '../../../examples/protocols/unique-ids.ts';
import type { LessonWorkload } from '../../../machines/workloads.ts';
import type { ProtocolDefinition } from './protocol/definition.ts';

/**
 * The built-in protocol for each of Maelstrom's workloads that the key-value stores do not serve. `--workload` selects
 * one. The build bundles them, so that a node needs no TypeScript compiler to run them.
 */
export const SOLUTIONS: { readonly [W in LessonWorkload]: ProtocolDefinition } = {
  broadcast,
  echo,
  'g-counter': gCounter,
  'g-set': gSet,
  kafka,
  'pn-counter': pnCounter,
  'txn-list-append': txnListAppend,
  'txn-read-committed': txnReadCommitted,
  'txn-rw-register': txnRwRegister,
  'unique-ids': uniqueIds,
};
