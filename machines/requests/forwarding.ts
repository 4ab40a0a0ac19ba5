import type { EventOf } from '../chart.ts';
import type { Opaque } from '../operations.ts';
import { isAtMostOnce } from '../raft/admin.ts';
import type {
  AdminRequest,
  Entry,
  ForwardedOutcome,
  ForwardRequest,
  ForwardResponse,
  Incarnation,
  LeaderCall,
  LeaderOutcome,
  MessageBody,
  Origin,
  QueuedRead,
  RaftEvent,
} from '../raft/events.ts';
import { isLarge, LARGE_BYTES, type RequestContext } from './context.ts';
import type { Result } from './events.ts';

/** This file packs requests into messages for the leader, and outcomes into messages back. Each has a bounded size. */

/**
 * Packs the open requests into messages for the leader of `term`. Reads and writes share messages, and each operator's
 * request has its own.
 * @param maxBytes the most bytes of requests in one message; a larger request travels alone
 * @param firstIncarnation the first incarnation of this process. Calls always carry it, so that the leader recognizes a
 *   retried call even after `origin` has changed
 */
export function requestMessages(
  batches: readonly RequestContext[],
  term: number,
  origin: Origin,
  maxBytes: number,
  firstIncarnation = origin.incarnation,
): MessageBody<ForwardRequest | AdminRequest>[] {
  const { incarnation, floor } = origin;
  const callOrigin: Origin = { node: origin.node, incarnation: firstIncarnation, floor };
  const messages: (MessageBody<ForwardRequest> & { actors?: LeaderCall[] })[] = [];
  const adminMessages: MessageBody<AdminRequest>[] = [];
  let entries: Entry[] = [];
  let reads: QueuedRead[] = [];
  // A negative value makes the first request start a message, even if its size is 0.
  let bytesLeft = -1;
  for (const batch of batches) {
    const { requests } = batch;
    for (let i = 0; i < requests.length; i += 1) {
      const request = requests[i];
      if (request == null) continue;
      const { op, kind, bytes } = request;
      const number = batch.first + i;
      if (isAtMostOnce(op)) {
        adminMessages.push({ type: 'admin.request', term, incarnation, floor, number, op });
        continue;
      }
      if (bytes > bytesLeft) {
        entries = [];
        reads = [];
        messages.push({ type: 'forward.request', term, entries, reads });
        bytesLeft = maxBytes;
      }
      bytesLeft -= bytes;
      if (kind === 'command') entries.push({ term, op, origin, number, bytes });
      else if (kind === 'call') {
        const message = messages.at(-1)!;
        message.actors ??= [];
        const ageMs = Math.floor(
          (batch.forwardedMs ?? batch.sinceMs) - batch.sinceMs + (request.earlierMs ?? 0),
        );
        message.actors.push({ origin: callOrigin, number, op, ageMs });
      } else if (isLarge(request)) reads.push({ origin, number, op, bytes });
      else reads.push({ origin, number, op });
    }
  }
  return adminMessages.length === 0 ? messages : [...messages, ...adminMessages];
}

/** Converts an operator's request to an event of the leader's chart. */
export function toAdminEvent(
  request: AdminRequest,
): EventOf<RaftEvent, 'change.requested' | 'transfer.requested'> {
  const { from, term, incarnation, number, floor, op } = request;
  const by = { node: from, term, incarnation, number };
  return op.type === 'change_members'
    ? { type: 'change.requested', by, floor, change: op }
    : { type: 'transfer.requested', by, to: op.to };
}

/** About how many bytes an outcome takes in a message, without its data. */
const OUTCOME_BYTES = 100;

/** A message with outcomes, and the node that forwarded the requests. */
export type OutcomeMessage = { readonly to: string; readonly message: MessageBody<ForwardResponse> };

/**
 * The messages with which the leader of `term` reports outcomes to the nodes that forwarded the requests.
 * @param maxBytes the most bytes of outcomes in one message; a larger outcome travels alone
 * @param sizeOf returns the approximate size of the data in an outcome, in bytes
 */
export function outcomeMessages(
  results: readonly Result[],
  term: number,
  maxBytes: number,
  sizeOf: (outcome: Opaque) => number,
): OutcomeMessage[] {
  const groups: OutcomeGroup[] = [];
  for (const { origin, number, index, outcome: fullOutcome, capacity } of results) {
    const fullBytes = OUTCOME_BYTES + sizeOf(fullOutcome);
    // In place of a large outcome, the leader sends its size, and the node repeats the query once it has capacity for
    // it. Only queries can be repeated like this, so other outcomes are always sent whole.
    const isDeferred = capacity === 0 && fullBytes >= LARGE_BYTES;
    const outcome: LeaderOutcome = isDeferred ? { type: 'read_large', bytes: fullBytes } : fullOutcome;
    const bytes = isDeferred ? OUTCOME_BYTES : fullBytes;
    let group = groups.findLast(({ origin: { node, incarnation } }) => {
      return node === origin.node && incarnation === origin.incarnation;
    });
    if (group === undefined || bytes > group.bytesLeft) {
      group = { origin, outcomes: [], bytesLeft: maxBytes };
      groups.push(group);
    }
    group.outcomes.push({ number, index, outcome });
    group.bytesLeft -= bytes;
  }
  return groups.map(({ origin: { node, incarnation }, outcomes }) => {
    return { to: node, message: { type: 'forward.response', term, incarnation, outcomes } };
  });
}

/** The outcomes that go to one node in one message, and the room that is left in that message. */
type OutcomeGroup = {
  readonly origin: Incarnation;
  readonly outcomes: ForwardedOutcome[];
  bytesLeft: number;
};
