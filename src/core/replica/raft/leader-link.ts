import type { ForwardedOutcome } from '../../../../machines/raft/events.ts';
import { isLarge, type RequestContext } from '../../../../machines/requests/context.ts';

export type LeaderLinkSettings = {
  /** How long to wait for the leader's response before forwarding a request again. Doubled for large requests. */
  readonly retryMs: number;
  /**
   * How long a large request may be queued for forwarding before this node rejects it. This leaves the leader enough
   * time to handle the request before its deadline.
   */
  readonly maxWaitMs: number;
  /**
   * The maximum total size of large requests in flight to the leader. Further large requests wait. A request that
   * exceeds the limit by itself is forwarded once no other is in flight.
   */
  readonly maxForwardedBytes: number;
};

/**
 * A large forwarded request counts as lost if the leader has responded to no request at all for this long. It then no
 * longer counts towards the limit on bytes in flight.
 */
const MAX_SILENCE_MS = 2000;
/** After this long, a large request counts as lost, even if the leader still responds to other kinds of request. */
const MAX_IN_FLIGHT_MS = 10_000;

const NEVER_MS = Number.NEGATIVE_INFINITY;

type InFlightRequest = Pick<RequestContext, 'kind'> & {
  readonly bytes: number;
  readonly forwardedMs: number;
};

/**
 * Tracks the requests that this node has forwarded to the current leader, to detect lost ones and to limit the bytes in
 * flight.
 *
 * Without that limit, large requests would saturate the connection. Heartbeats and small requests would queue behind
 * them, and the leader would work on requests whose clients have already timed out.
 */
export class LeaderLink {
  readonly #settings: LeaderLinkSettings;
  /** The time at which this node learned of the current leader. */
  #leaderSinceMs = 0;
  /** The time of the leader's most recent response. */
  #lastResponseMs = 0;
  /** For each request kind: when this node forwarded the latest request to which the leader has responded. */
  #latestCompletedMsByKind = { read: NEVER_MS, write: NEVER_MS, admin: NEVER_MS };
  /**
   * The large requests awaiting the leader's response, keyed by request number. This includes requests that have
   * already timed out on this node.
   */
  readonly #largeRequestsInFlight = new Map<number, InFlightRequest>();

  constructor(settings: LeaderLinkSettings) {
    this.#settings = settings;
  }

  /** Resets the tracking for a new leader, which has not received any requests yet. */
  resetForNewLeader(nowMs: number): void {
    this.#leaderSinceMs = nowMs;
    this.#lastResponseMs = nowMs;
    this.#largeRequestsInFlight.clear();
  }

  /**
   * Records a response from the leader. The requests that it completes no longer count towards `maxForwardedBytes`, even
   * if they have already timed out on this node.
   */
  recordResponse(outcomes: readonly ForwardedOutcome[], nowMs: number): void {
    this.#lastResponseMs = nowMs;
    if (this.#largeRequestsInFlight.size > 0)
      for (const { number } of outcomes) this.#largeRequestsInFlight.delete(number);
  }

  /** Records that the leader has responded to at least one request in this batch. */
  recordCompletion({ kind, forwardedMs }: RequestContext): void {
    if (forwardedMs !== null && forwardedMs > this.#latestCompletedMsByKind[kind])
      this.#latestCompletedMsByKind[kind] = forwardedMs;
  }

  /**
   * Reports whether a batch of requests seems lost and should be forwarded to the same leader again.
   *
   * The leader responds to requests of one kind in arrival order. So an overdue request is lost if a later one got a
   * response, or if the leader has gone silent. Otherwise the leader is just busy, and a retry would add to its load. A
   * read that got a stale result also counts as lost.
   */
  seemsLost(context: RequestContext, nowMs: number): boolean {
    const { kind, forwardedMs } = context;
    const timeoutMs = this.#settings.retryMs * (largeRequestBytes(context) > 0 ? 2 : 1);
    if (forwardedMs === null || forwardedMs + timeoutMs > nowMs) return false;
    return this.#hasLaterResponse({ kind, forwardedMs }) || this.#lastResponseMs + timeoutMs <= nowMs;
  }

  /** Reports whether the leader has responded to a request of this kind forwarded at or after `forwardedMs`. */
  #hasLaterResponse({ kind, forwardedMs }: Pick<InFlightRequest, 'kind' | 'forwardedMs'>): boolean {
    return forwardedMs <= this.#latestCompletedMsByKind[kind];
  }

  /**
   * Reports whether a large request may be forwarded now. If so, its size counts towards `maxForwardedBytes` until the
   * leader responds to it.
   */
  reserveBytes(context: RequestContext, nowMs: number): boolean {
    const bytes = largeRequestBytes(context);
    let inFlightBytes = 0;
    for (const [number, request] of this.#largeRequestsInFlight) {
      // Stop counting lost requests as in flight. A lost request that has timed out is never retried, so no response
      // would ever remove it from `#largeRequestsInFlight`.
      const isLost =
        request.forwardedMs + 2 * this.#settings.retryMs <= nowMs && this.#hasLaterResponse(request);
      const isUnanswered = Math.max(request.forwardedMs, this.#lastResponseMs) + MAX_SILENCE_MS <= nowMs;
      if (isLost || isUnanswered || request.forwardedMs + MAX_IN_FLIGHT_MS <= nowMs)
        this.#largeRequestsInFlight.delete(number);
      else inFlightBytes += request.bytes;
    }
    if (inFlightBytes > 0 && inFlightBytes + bytes > this.#settings.maxForwardedBytes) return false;
    this.#largeRequestsInFlight.set(context.first, { kind: context.kind, bytes, forwardedMs: nowMs });
    return true;
  }

  /** Reports whether this batch of requests has been forwarded to the current leader. */
  wasForwarded({ forwardedMs }: RequestContext): boolean {
    return forwardedMs !== null && forwardedMs >= this.#leaderSinceMs;
  }

  /** Reports whether a large request has been queued so long that the leader is unlikely to meet its deadline. */
  hasWaitedTooLong({ sinceMs }: RequestContext, nowMs: number): boolean {
    return Math.max(sinceMs, this.#leaderSinceMs) + this.#settings.maxWaitMs <= nowMs;
  }
}

/** Returns the size in bytes if the batch is a single large request, and 0 if it consists of small requests. */
export function largeRequestBytes({ requests }: RequestContext): number {
  const request = requests[0];
  return request != null && isLarge(request) ? request.bytes : 0;
}
