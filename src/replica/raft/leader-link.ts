import type { ForwardedOutcome } from '../../../machines/operations.ts';
import { isLarge, type RequestContext } from '../../../machines/requests/context.ts';

export type LeaderLinkSettings = {
  /**
   * After this time without a response from the leader, requests are forwarded again. Large ones wait twice as long.
   */
  readonly retryMs: number;
  /**
   * How long a large request may wait to be forwarded before the node refuses it. The rest of its deadline is left for
   * the leader.
   */
  readonly maxWaitMs: number;
  /**
   * The most bytes of large requests that are forwarded and not answered yet. A single larger request is still
   * forwarded.
   */
  readonly maxForwardedBytes: number;
};

/** After this time without a response, all forwarded requests count as lost. */
const MAX_SILENCE_MS = 2000;

const NEVER = Number.NEGATIVE_INFINITY;

type InFlight = Pick<RequestContext, 'kind'> & { readonly bytes: number; readonly forwardedMs: number };

/**
 * Tracks the requests that this node has forwarded to the current leader: which are unanswered, and which were lost.
 *
 * Only a few bytes of large requests are forwarded at a time. Otherwise they would fill the connection: heartbeats and
 * small requests would wait behind them, and the leader would work on requests whose clients have timed out.
 */
export class LeaderLink {
  readonly #settings: LeaderLinkSettings;
  /** When this node learned of the leader. */
  #sinceMs = 0;
  /** When the leader last answered. */
  #responseMs = 0;
  /** When the latest of the answered requests of each kind was forwarded. */
  #answered = { read: NEVER, write: NEVER, admin: NEVER };
  /**
   * The large requests that the leader has not answered, by number. This node may have answered some with an error.
   */
  readonly #inFlight = new Map<number, InFlight>();

  constructor(settings: LeaderLinkSettings) {
    this.#settings = settings;
  }

  /** Starts over for a new leader, which has received no request yet. */
  change(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#responseMs = nowMs;
    this.#inFlight.clear();
  }

  /**
   * Takes a response of the leader. Some outcomes may be for requests that this node has already answered with an
   * error.
   */
  takeResponse(outcomes: readonly ForwardedOutcome[], nowMs: number): void {
    this.#responseMs = nowMs;
    if (this.#inFlight.size > 0) for (const { number } of outcomes) this.#inFlight.delete(number);
  }

  /** Notes that the leader has answered some of these requests. */
  noteAnswered({ kind, forwardedMs }: RequestContext): void {
    if (forwardedMs !== null && forwardedMs > this.#answered[kind]) this.#answered[kind] = forwardedMs;
  }

  /**
   * Whether requests must be forwarded to the same leader again. The leader answers requests of one kind in the order
   * of their arrival. So a request was lost if a later one has its answer, or if no answers arrive at all. Otherwise
   * the leader is busy, and a copy would only add to its work. A read whose answer was too old is also forwarded
   * again.
   */
  hasLost(context: RequestContext, nowMs: number): boolean {
    const { kind, forwardedMs } = context;
    const timeoutMs = this.#settings.retryMs * (largeBytes(context) > 0 ? 2 : 1);
    if (forwardedMs === null || forwardedMs + timeoutMs > nowMs) return false;
    return this.#answeredLater({ kind, forwardedMs }) || this.#responseMs + timeoutMs <= nowMs;
  }

  /** Whether the leader has answered a request of this kind that was forwarded later, or at the same time. */
  #answeredLater({ kind, forwardedMs }: Pick<InFlight, 'kind' | 'forwardedMs'>): boolean {
    return forwardedMs <= this.#answered[kind];
  }

  /** Whether a large request may be forwarded now. If so, its bytes are reserved until the leader answers it. */
  reserveBytes(context: RequestContext, nowMs: number): boolean {
    const bytes = largeBytes(context);
    if (this.#responseMs + MAX_SILENCE_MS <= nowMs) this.#inFlight.clear();
    let sum = 0;
    for (const [number, one] of this.#inFlight) {
      // Free the bytes of a lost request. If its client already has an error, it is not forwarded again, and no answer
      // frees them.
      const isLost = one.forwardedMs + 2 * this.#settings.retryMs <= nowMs && this.#answeredLater(one);
      if (isLost) this.#inFlight.delete(number);
      else sum += one.bytes;
    }
    if (sum > 0 && sum + bytes > this.#settings.maxForwardedBytes) return false;
    this.#inFlight.set(context.first, { kind: context.kind, bytes, forwardedMs: nowMs });
    return true;
  }

  /** Whether these requests were forwarded to this leader. */
  wasForwarded({ forwardedMs }: RequestContext): boolean {
    return forwardedMs !== null && forwardedMs >= this.#sinceMs;
  }

  /** Whether a large request has waited so long that the leader could hardly answer it in time. */
  isTooLate({ sinceMs }: RequestContext, nowMs: number): boolean {
    return Math.max(sinceMs, this.#sinceMs) + this.#settings.maxWaitMs <= nowMs;
  }
}

/** The size of a large request; 0 for small ones. */
export function largeBytes({ requests }: RequestContext): number {
  const one = requests[0];
  return one != null && isLarge(one) ? one.bytes : 0;
}
