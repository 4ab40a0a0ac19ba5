import { aborts } from '../util/abort.ts';
import type { Exchange } from './batches.ts';
import { DEFAULT_DEADLINE_MS } from './options.ts';
import { after, nowMs } from './platform.ts';
import type { ConnectionPool } from './pool.ts';
import { type FailureDetails, RequestFailed } from './request-failed.ts';
import { type Admission, type Placement, type Ticket, UNSENT } from './window.ts';

type Limits = { readonly signal?: AbortSignal | undefined; readonly deadlineMs?: number | undefined };

/** A default deadline can be restarted for this long. */
const RENEWALS_MS = 60_000;

/** The time of one operation, and its place in the window. It ends at the deadline, with the signal, or with the client. */
export class Lifetime {
  isOver: boolean;
  readonly deadlineMs: number;
  /** Null for an operation that takes no place. */
  readonly ticket: Ticket | null;
  readonly #isExplicit: boolean;
  readonly #pool: ConnectionPool;
  readonly #signal: AbortSignal | undefined;
  readonly #subscription: { unsubscribe(): void } | undefined;
  #endMs: number;
  #renewsUntilMs: number | undefined;
  #giveUp: (() => void) | null = null;
  /** Why the operation has not got a place. */
  #refusal: string | null = null;

  constructor(pool: ConnectionPool, limits: Limits, placement: Placement | null) {
    const { signal, deadlineMs = pool.options.deadlineMs } = limits;
    this.isOver = pool.closed.aborted;
    this.deadlineMs = deadlineMs ?? DEFAULT_DEADLINE_MS;
    this.ticket = placement && pool.window.enter(placement, deadlineMs);
    this.#isExplicit = deadlineMs !== undefined;
    this.#endMs = nowMs() + this.deadlineMs;
    this.#pool = pool;
    this.#signal = signal;
    pool.onClose.add(this.#end);
    this.#subscription = signal && aborts(signal).subscribe(this.#end);
  }

  readonly #end = (): void => {
    this.isOver = true;
    this.#giveUp?.();
  };

  get leftMs(): number {
    return Math.max(0, Math.ceil(this.#endMs - nowMs()));
  }

  /**
   * Waits for a result while the operation lasts, but gives up after a silence of `ms`. Resolves with undefined then.
   * @param start may return the exchange that brings the result
   */
  wait<T>(ms: number, start?: (done: (result: T) => void) => Exchange | undefined): Promise<T | undefined> {
    return new Promise((resolve) => {
      if (this.isOver) return resolve(undefined);
      const startedAtMs = nowMs();
      const giveUp = () => {
        exchange?.cancel();
        done(undefined);
      };
      const done = (result: T | undefined) => {
        stopTimer();
        if (this.#giveUp === giveUp) this.#giveUp = null;
        resolve(result);
      };
      const setTimer = (waitMs: number) => {
        const { leftMs } = this;
        return leftMs <= waitMs ? after(leftMs, checkDeadline) : after(waitMs, checkSilence);
      };
      const checkDeadline = () => {
        if (this.ticket !== null && this.renew(this.ticket.movedAtMs)) checkSilence();
        else this.#end();
      };
      const checkSilence = () => {
        const restMs = Math.floor((exchange?.heardAtMs() ?? startedAtMs) + ms - nowMs());
        if (restMs > 0) stopTimer = setTimer(restMs);
        else giveUp();
      };
      let stopTimer = setTimer(ms);
      this.#giveUp = giveUp;
      const exchange = start?.(done);
    });
  }

  /**
   * Waits for a place in the window, and ends the operation if it gets none.
   * @param length the characters that the request is expected to transfer
   */
  async awaitPlace(length: number): Promise<void> {
    const { ticket, leftMs } = this;
    if (ticket === null || this.isOver) return;
    let stopTimer: (() => void) | undefined;
    const admission = await new Promise<Admission>((resolve) => {
      this.#giveUp = () => resolve({ refusal: UNSENT.late });
      ticket.acquire(resolve, length);
      if (this.#isExplicit && ticket.isWaiting) stopTimer = after(leftMs, this.#end);
    });
    stopTimer?.();
    this.#giveUp = null;
    if ('refusal' in admission) {
      this.#refusal = admission.refusal;
      this.#end();
    } else if (!this.#isExplicit) this.#endMs = nowMs() + leftMs - admission.countedMs;
  }

  /**
   * Restarts a default deadline, because the cluster has served other calls in place of this one.
   * @returns whether the deadline has moved
   */
  renew(fromMs = nowMs()): boolean {
    const endMs = fromMs + this.deadlineMs;
    this.#renewsUntilMs ??= nowMs() + RENEWALS_MS;
    if (this.#isExplicit || nowMs() >= this.#renewsUntilMs || endMs <= this.#endMs) return false;
    this.#endMs = endMs;
    return true;
  }

  /** @param reason why the last attempt has failed */
  createError(details: FailureDetails, reason: string): RequestFailed {
    const signal = this.#signal;
    // A call that was queued again has already been sent, so the failure of that attempt is the better reason.
    const refusal = details.node === undefined ? this.#refusal : null;
    const expired = refusal ?? `no success within ${this.deadlineMs} ms: ${reason}`;
    const ended = this.#pool.closed.aborted
      ? 'the client was closed'
      : signal?.aborted
        ? 'it was aborted'
        : expired;
    const options = signal?.aborted ? { cause: signal.reason } : undefined;
    return new RequestFailed(details, details.isTransient ? ended : reason, options);
  }

  close(): void {
    this.ticket?.end();
    this.#pool.onClose.delete(this.#end);
    this.#subscription?.unsubscribe();
  }
}
