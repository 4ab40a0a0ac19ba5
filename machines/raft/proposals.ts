import type { EventOf } from '../chart.ts';
import { NOTHING_DECIDED, type OwnLog, type RaftContext } from './context.ts';
import type { Incarnation, RaftEvent } from './events.ts';
import { append, entryAt, type Log, lastIndex } from './log.ts';
import { markEager } from './progress.ts';

/**
 * How client requests enter a leader's log, each of them once. Nodes repeat requests that get no response, and networks
 * duplicate messages. Copies have the same origin and number.
 */

type Proposal = EventOf<RaftEvent, 'requests.proposed'>;

/** Takes a node's requests, and notes whether its clients wait for the commit index. */
export function acceptRequests(context: RaftContext, event: Proposal): Partial<RaftContext> {
  const patch = appendRequests(context, event);
  if (event.awaitsCommit !== true) return patch;
  const { progress } = context;
  const follower = Object.hasOwn(progress, event.from) ? progress[event.from] : undefined;
  return follower === undefined
    ? patch
    : { ...patch, progress: { ...progress, [event.from]: markEager(follower) } };
}

/** Appends the requests that are not in the log yet. Reads wait for the next round. */
function appendRequests(context: RaftContext, event: Proposal): Partial<RaftContext> {
  const { log, ownLog, reads } = context;
  const queued = event.reads.length === 0 ? reads : { ...reads, waiting: [...reads.waiting, ...event.reads] };
  const first = event.entries[0];
  if (first === undefined) return { reads: queued, decided: NOTHING_DECIDED };
  // The leader's own entries cross no network, so they have no copies.
  if (first.origin === null)
    return { log: append(log, event.entries), reads: queued, decided: NOTHING_DECIDED };
  const { node, incarnation } = first.origin;
  const latest = Object.hasOwn(ownLog.requests, node) ? ownLog.requests[node] : undefined;
  let { entries } = event;
  let number = entries[entries.length - 1]!.number;
  // A message has requests of one node, in ascending order. Usually all of them are new. If not, search the log.
  if (latest?.incarnation !== incarnation || first.number <= latest.number) {
    const held = numbersIn(log, first.origin);
    entries = entries.filter((entry) => !held.has(entry.number));
    for (const one of held) number = Math.max(number, one);
  }
  return {
    log: append(log, entries),
    ownLog: withLatest(ownLog, node, { incarnation, number }),
    reads: queued,
    decided: NOTHING_DECIDED,
  };
}

/** The numbers of all requests in the log that are from this incarnation of a node. */
function numbersIn(log: Log, { node, incarnation }: Incarnation): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (let index = log.base.index + 1; index <= lastIndex(log); index += 1) {
    const { origin, number } = entryAt(log, index);
    if (origin !== null && origin.node === node && origin.incarnation === incarnation) numbers.add(number);
  }
  return numbers;
}

function withLatest(
  { writtenIndex, durableIndex, unconfirmed, requests }: OwnLog,
  node: string,
  latest: OwnLog['requests'][string],
): OwnLog {
  return { writtenIndex, durableIndex, unconfirmed, requests: { ...requests, [node]: latest } };
}
