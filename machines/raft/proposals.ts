import type { EventOf } from '../chart.ts';
import { NOTHING_DECIDED, type OwnLog, type RaftContext } from './context.ts';
import type { Incarnation, RaftEvent } from './events.ts';
import { append, entryAt, type Log, lastIndex } from './log.ts';
import { markEager } from './progress.ts';

/**
 * This file appends client requests to a leader's log, without duplicates. Nodes retry requests that get no response,
 * and networks duplicate messages. The leader recognizes a copy by its origin and its number.
 */

type Proposal = EventOf<RaftEvent, 'requests.proposed'>;

/**
 * Appends the writes that a node has submitted, and queues its reads. If that node's clients wait for entries to be
 * applied, the leader also starts to send it each new commit index at once.
 */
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
  const newReads =
    event.reads.length === 0 ? reads : { ...reads, waiting: [...reads.waiting, ...event.reads] };
  const firstEntry = event.entries[0];
  if (firstEntry === undefined) return { reads: newReads, decided: NOTHING_DECIDED };
  // The leader's own entries cross no network, so they have no copies.
  if (firstEntry.origin === null)
    return { log: append(log, event.entries), reads: newReads, decided: NOTHING_DECIDED };
  const { node, incarnation } = firstEntry.origin;
  const latest = Object.hasOwn(ownLog.requests, node) ? ownLog.requests[node] : undefined;
  let { entries } = event;
  let highestNumber = entries[entries.length - 1]!.number;
  // A message has requests of one node, in ascending order. Usually the first one is newer than the latest in the log,
  // so all are new. Otherwise the message may be a duplicate, and the leader searches the log for its requests.
  if (latest?.incarnation !== incarnation || firstEntry.number <= latest.number) {
    const loggedNumbers = findLoggedNumbers(log, firstEntry.origin);
    entries = entries.filter((entry) => !loggedNumbers.has(entry.number));
    for (const loggedNumber of loggedNumbers) highestNumber = Math.max(highestNumber, loggedNumber);
  }
  return {
    log: append(log, entries),
    ownLog: withLatestRequest(ownLog, node, { incarnation, number: highestNumber }),
    reads: newReads,
    decided: NOTHING_DECIDED,
  };
}

/** The numbers of all requests in the log that are from this incarnation of a node. */
function findLoggedNumbers(log: Log, { node, incarnation }: Incarnation): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (let index = log.base.index + 1; index <= lastIndex(log); index += 1) {
    const { origin, number } = entryAt(log, index);
    if (origin !== null && origin.node === node && origin.incarnation === incarnation) numbers.add(number);
  }
  return numbers;
}

function withLatestRequest(
  { writtenIndex, durableIndex, unconfirmed, requests }: OwnLog,
  node: string,
  latest: OwnLog['requests'][string],
): OwnLog {
  return { writtenIndex, durableIndex, unconfirmed, requests: { ...requests, [node]: latest } };
}
