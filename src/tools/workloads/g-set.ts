import { counted, formatMs, formatNumber } from '../../core/util/format.ts';
import { checkSet } from '../histories/index.ts';
import { percentilesOf } from '../util/percentiles.ts';
import {
  describeUnanswered,
  hasReadFinally,
  MAELSTROM_RULES,
  messagesPerOperation,
  toUpdateOperations,
  updatingClients,
  verdictOf,
} from './maelstrom.ts';
import { listRule } from './replies.ts';
import type { Figure, ProtocolWorkload } from './workload.ts';

/** Maelstrom's `g-set`. */
export const gSet: ProtocolWorkload = {
  ...setWorkload('add', 'element', 'value'),
  name: 'g-set',
  help: 'a grow-only set; every element must reach every node',
  recorded: { operations: ['add', 'read', 'final_read'], elleModels: ['set', 'set-full'] },
};

/**
 * A set to which clients add the integers from 0 on.
 * @param add the type of the request that adds
 * @param noun its field with the element
 * @param field the field of `read_ok` with the elements
 */
export function setWorkload(
  add: string,
  noun: string,
  field: string,
): Omit<ProtocolWorkload, 'name' | 'help'> {
  const mix = { [add]: 50, read: 50 };
  return {
    ...MAELSTROM_RULES,
    rule: `every ${noun} reaches every node`,
    replies: {
      [add]: [{ type: `${add}_ok`, fields: {} }],
      read: [{ type: 'read_ok', fields: { [field]: listRule } }],
    },
    needs: 'one',
    settles: true,
    clients(options) {
      let value = -1;
      return updatingClients(options, mix, field, () => {
        value += 1;
        return { operation: { f: add, value }, request: { type: add, [noun]: value } };
      });
    },
    toOperations: ({ request }) => toUpdateOperations(request, add, noun),
    check(history, context) {
      const { stableLatenciesMs, ...counts } = checkSet(history, noun);
      const result = { ...counts, stableLatencyMs: percentilesOf(stableLatenciesMs) };
      const { attempted, lost, stale, stableLatencyMs: latency } = result;
      const perOperation = messagesPerOperation(history, context);
      const speed =
        latency === null
          ? ''
          : `, half of them within ${formatMs(latency.p50)} and all within ${formatMs(latency.max)}`;
      const cost = perOperation === undefined ? '' : `; ${perOperation.toFixed(1)} messages per operation`;
      const unanswered = describeUnanswered(history);
      const nodes = unanswered ? 'the nodes that answered' : 'every node';
      // Without the final reads, an element that is missing may still arrive.
      const measured: Figure[] = [
        ['  lost', formatNumber(lost.length)],
        ['  stale in some read', formatNumber(stale)],
        ['median stable latency', latency === null ? '-' : formatMs(latency.p50)],
        ...(['p95', 'p99', 'max'] as const).flatMap((name) =>
          latency === null ? [] : [[`  ${name}`, formatMs(latency[name])] as const],
        ),
      ];
      return {
        ...verdictOf(result, {
          ok: `${counted(stableLatenciesMs.length, noun)} reached ${nodes}${speed}${cost}${unanswered}`,
          illegal: `${formatNumber(lost.length)} of ${counted(attempted, noun)} did not reach every node`,
          unknown: `no final read returned any ${noun}`,
        }),
        figures: [
          [`${noun}s of clients`, formatNumber(attempted)],
          ...(lost.length > 0 || hasReadFinally(history) ? measured : []),
        ],
        messagesPerOperation: perOperation,
      };
    },
  };
}
