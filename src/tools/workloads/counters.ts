import { UsageError } from '../../core/util/usage.ts';
import { checkCounter } from '../histories/index.ts';
import {
  describeUnanswered,
  MAELSTROM_RULES,
  messagesPerOperation,
  toUpdateOperations,
  updatingClients,
  verdictOf,
} from './maelstrom.ts';
import { integer } from './replies.ts';
import type { Mix, ProtocolWorkload } from './workload.ts';

const MAX_DELTA = 4;
const OPERATIONS = ['add', 'read', 'final_read'];

/** Maelstrom's `g-counter`. It leaves out the negative adds of `pn-counter`, so it has twice as many reads as adds. */
export const gCounter = counter('g-counter', 'a grow-only counter', 0, { add: 1, read: 2 });
/** Maelstrom's `pn-counter`. */
export const pnCounter: ProtocolWorkload = {
  ...counter('pn-counter', 'a counter that grows and shrinks', -5, { add: 1, read: 1 }),
  recorded: { operations: OPERATIONS, elleModels: ['counter'] },
};

function counter(name: string, about: string, leastDelta: number, mix: Mix): ProtocolWorkload {
  return {
    ...MAELSTROM_RULES,
    name,
    help: `${about}; every node must end with the sum`,
    recorded: { operations: OPERATIONS },
    rule: 'every node ends with the sum',
    replies: {
      add: [{ type: 'add_ok', fields: {} }],
      read: [{ type: 'read_ok', fields: { value: integer } }],
    },
    needs: 'one',
    settles: true,
    clients(options) {
      const add = (sign?: number) => {
        const extreme = sign === 1 ? MAX_DELTA : leastDelta;
        const delta = sign ? extreme : leastDelta + options.prng.below(MAX_DELTA - leastDelta + 1);
        return { operation: { f: 'add', value: delta }, request: { type: 'add', delta } };
      };
      return updatingClients(options, mix, 'value', add, leastDelta < 0 ? [1, -1] : [1]);
    },
    toOperations({ request }) {
      if (leastDelta >= 0 && request.delta < 0)
        throw new UsageError(
          `"requests" adds ${request.delta} to ${about}`,
          'use a delta of at least 0, or the workload pn-counter',
        );
      return toUpdateOperations(request, 'add', 'delta');
    },
    check(history, context) {
      const result = checkCounter(history, context);
      const ends = [...new Set(result.finalReads)].join(', ');
      const unanswered = describeUnanswered(history);
      const nodes = unanswered ? 'the nodes that answered' : 'the nodes';
      const text = `${nodes} end at ${ends}; the acknowledged adds sum to ${result.sum}`;
      const isExact = ends === String(result.sum);
      return {
        ...verdictOf(result, {
          ok: isExact
            ? `${unanswered ? `${nodes} end` : 'every node ends'} at ${ends}, the sum of the adds${unanswered}`
            : `${text}, and others may have happened${unanswered}`,
          illegal: text,
          unknown: 'no node replied to the final read',
        }),
        messagesPerOperation: messagesPerOperation(history, context),
      };
    },
  };
}
