import type { JsonEvent } from '../../../../machines/operations.ts';
import type { ProtocolDefinition } from '../../../maelstrom/protocol/definition.ts';
import { isClient } from '../../../maelstrom/protocol/node-actor.ts';
import { ChartError } from '../../../maelstrom/protocol/values.ts';
import { checkLinearizability, type HistoryEvent, linearizableEvents } from '../../histories/index.ts';
import { outcomeOf } from '../../workloads/lin-kv.ts';
import { replyProblem } from '../../workloads/replies.ts';
import { workloadOf } from '../../workloads/user-protocol.ts';
import type { Operation } from '../../workloads/workload.ts';
import type { Message } from './processes.ts';

/**
 * The progress of each request of a user's protocol; null before it is sent. Client c1 sends the first one, c2 the
 * second, and so on. Time is counted in replies, as in operations.ts.
 */
export type Calls = readonly (Call | null)[];
type Call = { readonly since: number; readonly until?: number; readonly reply?: JsonEvent };

export const LINEARIZABLE = 'the replies are linearizable';

/** Whether the workload's reads, writes and compare-and-sets must be linearizable. */
export function hasRegisters({ workload }: ProtocolDefinition): boolean {
  return workload === 'lin-kv' || workload === 'ryw-kv';
}

/** The index of the request to which a message replies; -1 if no client accepts it. */
export function requestIndexOf({ dest, body }: Message): number {
  return isClient(dest) && body.in_reply_to === 1 ? Number(dest.slice(1)) - 1 : -1;
}

/** Adds requests and replies to the history. As in Maelstrom, a client takes only the first reply. */
export function recordCalls(before: Calls, messages: readonly Message[]): Calls {
  const calls = [...before];
  for (const message of messages) {
    const now = calls.filter((call) => call?.reply !== undefined).length;
    if (isClient(message.src)) calls[Number(message.src.slice(1)) - 1] = { since: now };
    const call = calls[requestIndexOf(message)];
    const { in_reply_to: _request, msg_id: _own, ...reply } = message.body;
    if (call && call.reply === undefined) calls[requestIndexOf(message)] = { ...call, until: now + 1, reply };
  }
  return calls;
}

/** @throws ChartError if the workload does not allow this form of reply */
export function checkReply(protocol: ProtocolDefinition, message: Message): void {
  const { replies } = workloadOf(protocol);
  const type = protocol.requests[requestIndexOf(message)]?.[1].type;
  if (type === undefined || !Object.hasOwn(replies, type)) return;
  const problem = replyProblem(replies, type, message.body, message.src);
  if (problem !== undefined) throw new ChartError(`${message.src} ${problem}`);
}

export function isLinearizable({ requests }: ProtocolDefinition, calls: Calls): boolean {
  const history = linearizableEvents(toHistory(requests, calls));
  return checkLinearizability(history, { ignoresCasCodes: true }).verdict !== 'illegal';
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
