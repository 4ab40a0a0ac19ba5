import type { EventOf } from '../chart.ts';
import { ERROR } from '../error-codes.ts';
import type { ClientResponse } from '../maelstrom/events.ts';
import type { ForwardedOutcome, LeaderOutcome } from '../raft/events.ts';
import type { OpenRequest, RequestContext } from './context.ts';
import type { RequestEffect, RequestEvent, SettledRead, Submission } from './events.ts';

/** This file builds the responses that end requests: the leader's outcome, or an error from this node. */

type OutcomesEvent = EventOf<RequestEvent, 'outcomes.received'>;
type FailureEvent = EventOf<RequestEvent, 'deadline.passed' | 'queue.full' | 'node.failed'>;

/** Whether every open request has its response in these outcomes. */
export function reportsAll(context: RequestContext, { outcomes }: OutcomesEvent): boolean {
  if (outcomes.length < context.open) return false;
  let count = 0;
  for (const { number, index } of outcomes)
    if (findSettledRequest(context, number, index) !== null) count += 1;
  return count === context.open;
}

/** Responds to the requests whose outcomes these are. */
export function respondToSome(
  context: RequestContext,
  { outcomes, servedBy }: OutcomesEvent,
): RequestEffect[] {
  const responses = new ResponseCollector();
  for (const { number, index, outcome } of outcomes) {
    const request = findSettledRequest(context, number, index);
    if (request !== null) responses.add(request, outcome, index, servedBy);
  }
  return responses.effects;
}

/**
 * Removes the settled requests. A read that was served from a state older than its `minIndex` stays, and is forwarded
 * again.
 */
export function removeSettled(context: RequestContext, { outcomes }: OutcomesEvent): Partial<RequestContext> {
  const { first } = context;
  const requests = context.requests.slice();
  let { open } = context;
  for (const { number, index } of outcomes) {
    const request = requests[number - first];
    if (request == null) continue;
    const isSettled = index >= request.minIndex;
    if (isSettled) open -= 1;
    const reachedIndex = Math.max(request.reachedIndex ?? 0, index);
    requests[number - first] = isSettled ? null : { ...request, reachedIndex };
  }
  return { requests, open };
}

/**
 * Returns the open request with this number, if an outcome at `index` is recent enough for its `minIndex`; else null.
 */
function findSettledRequest(
  { first, requests }: RequestContext,
  number: number,
  index: number,
): OpenRequest | null {
  const request = requests[number - first];
  return request != null && index >= request.minIndex ? request : null;
}

/**
 * Returns a successful outcome for each open request to transfer the leadership to `leader`. A node calls this when it
 * learns of a new leader, because that is the only confirmation of a transfer.
 */
export function transfersTo(leader: string, { kind, first, requests }: RequestContext): ForwardedOutcome[] {
  if (kind !== 'admin') return [];
  return requests.flatMap((request, i): ForwardedOutcome[] => {
    const isGranted = request?.op.type === 'transfer_leadership' && request.op.to === leader;
    return isGranted ? [{ number: first + i, index: 0, outcome: { type: 'transfer_leadership_ok' } }] : [];
  });
}

/**
 * Responds to all open requests with an error.
 * @param isDefinite whether the operations certainly did not happen
 */
export function respondToAll(
  { requests }: RequestContext,
  event: FailureEvent,
  isDefinite: boolean,
): RequestEffect[] {
  const responses = new ResponseCollector();
  const indefiniteCode = event.type === 'node.failed' ? ERROR.crash : ERROR.timeout;
  const code = isDefinite ? ERROR.temporarilyUnavailable : indefiniteCode;
  const guarantee = isDefinite
    ? 'the operation did not happen'
    : 'the operation may or may not have happened';
  for (const request of requests) {
    if (request === null) continue;
    const { reachedIndex, minIndex } = request;
    const isBehind = reachedIndex !== undefined && event.type === 'deadline.passed';
    const text = isBehind
      ? `the log reached only index ${reachedIndex}; the read needs index ${minIndex}`
      : `${event.text}; ${guarantee}`;
    responses.add(request, { type: 'error', code, text }, null, null);
  }
  return responses.effects;
}

/** Collects the responses of one step, for clients and for session reads. */
class ResponseCollector {
  readonly #responses: ClientResponse[] = [];
  readonly #reads: SettledRead[] = [];
  readonly #postponed: Submission[] = [];

  add(request: Submission, outcome: LeaderOutcome, index: number | null, servedBy: string | null): void {
    const { client, msgId, reader } = request;
    if (outcome.type === 'read_large') this.#postponed.push({ ...request, bytes: outcome.bytes as number });
    else if (reader === null) this.#responses.push({ client, msgId, outcome, index });
    else this.#reads.push({ reader, outcome, index, servedBy });
  }

  get effects(): RequestEffect[] {
    const effects: RequestEffect[] = [];
    if (this.#reads.length > 0) effects.push({ type: 'reads.settled', reads: this.#reads });
    if (this.#responses.length > 0) effects.push({ type: 'respond', responses: this.#responses });
    if (this.#postponed.length > 0) effects.push({ type: 'reads.postponed', reads: this.#postponed });
    return effects;
  }
}

/** Sorts outcomes by request number, and keeps only the latest for each number. Usually they are in order already. */
export function sortOutcomes<T extends ForwardedOutcome>(outcomes: readonly T[]): readonly T[] {
  if (outcomes.every(({ number }, i) => i === 0 || number > outcomes[i - 1]!.number)) return outcomes;
  const latest = new Map(outcomes.map((outcome) => [outcome.number, outcome]));
  return [...latest.values()].sort((a, b) => a.number - b.number);
}
