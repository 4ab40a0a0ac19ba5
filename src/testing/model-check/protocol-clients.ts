import type { JsonEvent } from '../../../machines/operations.ts';
import type { Step } from '../../maelstrom/protocol/step.ts';
import { checkLinearizability, type HistoryEvent, linearizableEvents } from '../histories/index.ts';
import type { ProtocolDefinition } from '../scenario/protocol.ts';
import { outcomeOf } from '../workloads/lin-kv.ts';
import type { Operation } from '../workloads/workload.ts';
import type { Property } from './model.ts';

/**
 * The progress of each request of a user's protocol; null before it is sent. Client c1 sends the first one, with the
 * `msg_id` 1. Time is counted in replies, as in operations.ts.
 */
export type Calls = readonly (Call | null)[];
type Call = { readonly since: number; readonly until?: number; readonly reply?: JsonEvent };

function countReplies(calls: Calls): number {
  return calls.filter((call) => call?.reply !== undefined).length;
}

export function startCall(calls: Calls, index: number): Calls {
  return calls.with(index, { since: countReplies(calls) });
}

/** Like Maelstrom's clients, these accept only the first reply with the right `in_reply_to`. */
export function recordReplies(before: Calls, replies: Step['sent']): Calls {
  let calls = before;
  for (const { dest, body } of replies) {
    const { in_reply_to: number, msg_id: _, ...reply } = body;
    const index = Number(number) - 1;
    const call = calls[index];
    if (!call || call.reply !== undefined || dest !== `c${number}`) continue;
    calls = calls.with(index, { ...call, until: countReplies(calls) + 1, reply });
  }
  return calls;
}

/** The property of `lin-kv`. */
export function linearizability(
  requests: ProtocolDefinition['requests'],
): Property<unknown, { readonly calls: Calls }> {
  const verdicts = new WeakMap<Calls, boolean>();
  return {
    kind: 'always',
    name: 'the replies are linearizable',
    holds({ shared: { calls } }) {
      if (!verdicts.has(calls)) {
        const history = linearizableEvents(toHistory(requests, calls));
        verdicts.set(calls, checkLinearizability(history, { ignoresCasCodes: true }).verdict !== 'illegal');
      }
      return verdicts.get(calls) === true;
    },
    witness: {
      name: 'a write, and a read or cas that succeeds',
      holds: ({ shared }) => shared.calls.some((call) => /^(read|cas)_ok$/.test(call?.reply?.type ?? '')),
    },
  };
}

function toHistory(requests: ProtocolDefinition['requests'], calls: Calls): HistoryEvent[] {
  const events = requests.flatMap(([node, body], process): Omit<HistoryEvent, 'index'>[] => {
    const call = calls[process];
    if (!call || !['read', 'write', 'cas'].includes(body.type)) return [];
    const operation = toOperation(body);
    const invocation = { ...operation, process, node, type: 'invoke', timeMs: 2 * call.since + 1 } as const;
    if (call.reply === undefined || call.until === undefined) return [invocation];
    return [invocation, { ...invocation, ...outcomeOf(operation, call.reply), timeMs: 2 * call.until }];
  });
  return events.sort((a, b) => a.timeMs - b.timeMs).map((event, index) => ({ ...event, index }));
}

function toOperation(body: JsonEvent): Operation {
  const { type: f, key = null, value = null, from = null, to = null } = body;
  if (f !== 'cas') return { f, key, value };
  return {
    f,
    key,
    value: [from, to],
    ...(body.create_if_not_exists === true && { createIfNotExists: true }),
  };
}
