import { aborts } from '../core/util/abort.ts';
import type { Exchange } from './batches.ts';
import { DEFAULT_DEADLINE_MS } from './options.ts';
import { after, nowMs } from './platform.ts';
import type { ConnectionPool } from './pool.ts';
import { type FailureDetails, RequestFailed } from './request-failed.ts';
import type { Placement, Ticket } from './window.ts';

type Limits = { readonly signal?: AbortSignal | undefined; readonly deadlineMs?: number | undefined };

/** The conflicts of an `update` can restart its default deadline for this long. */
const RENEWALS_MS = 60_000;
/** With less time left, a call could only be refused, or end as unknown. */
const LEAST_LEFT_MS = 500;
/** A node responds within five seconds. After a longer silence, an abandoned attempt is lost, whatever `timeoutMs` is. */
const ABANDONED_SILENCE_MS = 6000;
/** A timer can fire this much too early. */
const TIMER_ERROR_MS = 2;
const LATE = 'earlier calls have not completed in time';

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
  /** Infinite while a default deadline waits for its call to be sent. */
  #endMs: number;
  #renewsUntilMs: number | undefined;
  #isExtended = false;
  #giveUp: (() => void) | null = null;
  /** Resolves when the attempt that was open at the end of the operation has ended, too. */
  #abandoned: Promise<void> | null = null;
  /** Why the operation has not got a place. */
  #refusal: string | null = null;

  constructor(pool: ConnectionPool, limits: Limits, placement: Placement | null) {
    const { signal, deadlineMs = pool.options.deadlineMs } = limits;
    this.isOver = pool.closed.aborted;
    this.deadlineMs = deadlineMs ?? DEFAULT_DEADLINE_MS;
    this.ticket = placement && pool.window.enter(placement);
    this.#isExplicit = deadlineMs !== undefined;
    this.#endMs = this.#isExplicit ? nowMs() + this.deadlineMs : Number.POSITIVE_INFINITY;
    this.#pool = pool;
    this.#signal = signal;
    pool.onClose.add(this.#end);
    this.#subscription = signal && aborts(signal).subscribe(this.#end);
  }

  readonly #end = (): void => {
    this.isOver = true;
    this.#giveUp?.();
  };

  /** A default deadline starts again when an earlier call completes, because the call has waited behind that one. */
  get leftMs(): number {
    const advancedAtMs = this.#isExplicit ? undefined : this.ticket?.advancedAtMs;
    const endMs = Math.max(this.#endMs, (advancedAtMs ?? Number.NEGATIVE_INFINITY) + this.deadlineMs);
    return Math.max(0, Math.ceil(endMs - nowMs()));
  }

  /** The part of the remaining time in which an attempt can still start. */
  get usableMs(): number {
    return this.leftMs - Math.min(LEAST_LEFT_MS, Math.floor(this.deadlineMs / 4));
  }

  /**
   * Waits for a result while the operation lasts, but gives up after a silence of `ms`. Resolves with undefined then.
   * @param start may return the exchange that brings the result
   */
  wait<T>(ms: number, start?: (done: (result: T) => void) => Exchange | undefined): Promise<T | undefined> {
    return new Promise((resolve) => {
      if (this.isOver) return resolve(undefined);
      const startedAtMs = nowMs();
      let [onResult, silenceMs] = [resolve, ms];
      // The caller's `fetch` may abort the operation before `start` has returned.
      let exchange: Exchange | undefined;
      const done = (result: T | undefined) => {
        stopTimer();
        if (this.#giveUp === giveUp) this.#giveUp = null;
        onResult(result);
      };
      const cancel = () => {
        exchange?.cancel();
        done(undefined);
      };
      // The node still works on an abandoned attempt. So that keeps its place until its response, or its silence.
      const giveUp = () => {
        const { closed, onClose } = this.#pool;
        if (exchange === undefined || !this.ticket?.hasPlace || closed.aborted) return cancel();
        done(undefined);
        onClose.add(cancel);
        silenceMs = Math.min(ms, ABANDONED_SILENCE_MS);
        this.#abandoned = new Promise((end) => {
          onResult = () => end(void onClose.delete(cancel));
        });
        checkSilence();
      };
      const setTimer = (waitMs: number) => {
        const { leftMs } = this;
        return leftMs <= waitMs && !this.isOver ? after(leftMs, checkDeadline) : after(waitMs, checkSilence);
      };
      const checkDeadline = () =>
        this.leftMs > TIMER_ERROR_MS || (exchange !== undefined && this.#extend())
          ? checkSilence()
          : this.#end();
      const checkSilence = () => {
        const heardAtMs = Math.max(startedAtMs, exchange?.heardAtMs() ?? startedAtMs);
        const restMs = Math.floor(heardAtMs + silenceMs - nowMs());
        if (restMs > 0) stopTimer = setTimer(restMs);
        else cancel();
      };
      let stopTimer = setTimer(ms);
      this.#giveUp = giveUp;
      exchange = start?.(done);
    });
  }

  /**
   * Waits for a place in the window, unless the operation has one, and then starts a default deadline. Ends the
   * operation if it gets no place.
   * @param length the characters that the request is expected to transfer
   */
  async awaitPlace(length: number): Promise<void> {
    const { ticket } = this;
    const hasDeadline = Number.isFinite(this.#endMs);
    if (ticket !== null && !ticket.hasPlace && !this.isOver) {
      let stopTimer: (() => void) | undefined;
      this.#refusal = await new Promise<string | null>((resolve) => {
        const refuse = () => ticket.refuse(LATE);
        this.#giveUp = refuse;
        ticket.acquire(resolve, length, hasDeadline);
        const setTimer = () => {
          stopTimer = after(Math.max(0, this.usableMs), () =>
            this.usableMs > TIMER_ERROR_MS ? setTimer() : refuse(),
          );
        };
        if (hasDeadline && ticket.isWaiting) setTimer();
      });
      stopTimer?.();
      this.#giveUp = null;
      // A blocked program runs the timer too late.
      if (stopTimer !== undefined && this.leftMs === 0)
        this.#refusal ??= `the call was not sent, because ${LATE}`;
      if (this.#refusal !== null) this.#end();
    }
    this.start();
  }

  /** Starts a default deadline, unless it is running. */
  start(): void {
    if (!Number.isFinite(this.#endMs)) this.#endMs = nowMs() + this.deadlineMs;
  }

  /** Restarts a default deadline once for an open attempt, if its lane moves. A retry can wait behind later calls. */
  #extend(): boolean {
    if (this.#isExplicit || this.#isExtended || !this.ticket?.isLaneMoving) return false;
    this.#isExtended = true;
    this.#endMs = nowMs() + this.deadlineMs;
    return true;
  }

  /** Stops a default deadline until it is started again, because the node has told the call to wait for its turn. */
  postpone(): void {
    if (!this.#isExplicit) this.#endMs = Number.POSITIVE_INFINITY;
  }

  /** Restarts a default deadline after a conflict with another client. */
  renew(): void {
    this.#renewsUntilMs ??= nowMs() + RENEWALS_MS;
    if (!this.#isExplicit && nowMs() < this.#renewsUntilMs) this.#endMs = nowMs() + this.deadlineMs;
  }

  /** @param reason why the last attempt has failed */
  createError(details: FailureDetails, reason: string): RequestFailed {
    const signal = this.#signal;
    // For a call that has been sent, the failure of that attempt is the better reason.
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
    const { ticket } = this;
    if (ticket !== null && this.#abandoned !== null) {
      ticket.leaveSeries();
      void this.#abandoned.then(() => ticket.end());
    } else ticket?.end();
    this.#pool.onClose.delete(this.#end);
    this.#subscription?.unsubscribe();
  }
}
