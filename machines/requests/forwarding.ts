import { lengthOf } from '../json.ts';
import {
  type ForwardedOutcome,
  isAtMostOnce,
  isForOwner,
  isLogged,
  type LeaderOutcome,
  type Outcome,
} from '../operations.ts';
import type {
  AdminRequest,
  Entry,
  ForwardRequest,
  ForwardResponse,
  Incarnation,
  MessageBody,
  Origin,
  OwnerRequest,
  QueuedRead,
  RaftEvent,
} from '../raft/events.ts';
import { isLarge, LARGE_BYTES, type RequestContext } from './context.ts';
import type { Result } from './events.ts';

/** The messages that carry requests to the leader, and outcomes back. Their size is bounded. */

/**
 * The messages for the leader of `term`. Reads and writes share messages; each request of an administrator has its own.
 * @param maxBytes the most bytes of requests in one message; a larger request travels alone
 * @param firstIncarnation the first incarnation of this process. It marks requests for actors, which keep it when `origin` changes
 */
export function requestMessages(
  batches: readonly RequestContext[],
  term: number,
  origin: Origin,
  maxBytes: number,
  firstIncarnation = origin.incarnation,
): MessageBody<ForwardRequest | AdminRequest>[] {
  const { incarnation, floor } = origin;
  const actorOrigin: Origin = { node: origin.node, incarnation: firstIncarnation, floor };
  const messages: (MessageBody<ForwardRequest> & { actors?: OwnerRequest[] })[] = [];
  const adminMessages: MessageBody<AdminRequest>[] = [];
  let entries: Entry[] = [];
  let reads: QueuedRead[] = [];
  // There is no message yet, so not even an empty request fits.
  let bytesLeft = -1;
  for (const batch of batches) {
    const { requests } = batch;
    for (let i = 0; i < requests.length; i += 1) {
      const request = requests[i];
      if (request == null) continue;
      const { op, bytes } = request;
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
      if (isLogged(op)) entries.push({ term, op, origin, number, bytes });
      else if (isForOwner(op)) {
        const message = messages.at(-1)!;
        message.actors ??= [];
        const ageMs = Math.floor(
          (batch.forwardedMs ?? batch.sinceMs) - batch.sinceMs + (request.earlierMs ?? 0),
        );
        message.actors.push({ origin: actorOrigin, number, op, ageMs });
      } else if (isLarge(request)) reads.push({ origin, number, op, bytes });
      else reads.push({ origin, number, op });
    }
  }
  return adminMessages.length === 0 ? messages : [...messages, ...adminMessages];
}

/** Converts an operator's request to an event of the leader's chart. */
export function toAdminEvent({ from, term, incarnation, number, floor, op }: AdminRequest): RaftEvent {
  const by = { node: from, term, incarnation, number };
  return op.type === 'change_members'
    ? { type: 'change.requested', by, floor, change: op }
    : { type: 'transfer.requested', by, to: op.to };
}

/** A message with outcomes, and the node that forwarded the requests. */
export type OutcomeMessage = { readonly to: string; readonly message: MessageBody<ForwardResponse> };

/**
 * The messages with which the leader of `term` reports outcomes to the nodes that forwarded the requests.
 * @param maxBytes the most bytes of outcomes in one message; a larger outcome travels alone
 */
export function outcomeMessages(
  results: readonly Result[],
  term: number,
  maxBytes: number,
): OutcomeMessage[] {
  const groups: OutcomeGroup[] = [];
  for (const { origin, number, index, outcome: fullOutcome, capacity } of results) {
    const outcome = deferLargeValue(fullOutcome, capacity);
    const bytes = outcomeBytes(outcome);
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

/** The outcomes of one message. */
type OutcomeGroup = {
  readonly origin: Incarnation;
  readonly outcomes: ForwardedOutcome[];
  bytesLeft: number;
};

/**
 * Replaces a large value by its size, unless the forwarding node has reserved capacity for it. That node then repeats
 * the read when it has the capacity. Other outcomes are always sent, because only a read can be repeated.
 */
function deferLargeValue(outcome: Outcome, capacity: number | undefined): LeaderOutcome {
  const bytes =
    capacity === undefined && (outcome.type === 'read_ok' || outcome.type === 'read_actor_ok')
      ? outcomeBytes(outcome)
      : 0;
  return bytes < LARGE_BYTES ? outcome : { type: 'read_large', bytes };
}

/** About how many bytes an outcome takes in a message. Only values and actors can be long. */
function outcomeBytes(outcome: LeaderOutcome): number {
  if (outcome.type === 'txn_ok') return 100 + outcome.result.length;
  if (outcome.type === 'send_ok') return 100 + outcome.view.length + outcome.emitted.length;
  if (outcome.type === 'read_actor_ok') return 100 + (outcome.view?.length ?? 0);
  return 100 + (outcome.type === 'read_ok' ? lengthOf(outcome.value) : 0);
}
