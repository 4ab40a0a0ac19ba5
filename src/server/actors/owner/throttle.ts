/** A number of promises, and one of callbacks. Observables count as callbacks. */
export type Concurrency = { readonly promises: number; readonly callbacks: number };

const UNLIMITED: Concurrency = { promises: Number.POSITIVE_INFINITY, callbacks: Number.POSITIVE_INFINITY };
/**
 * How long reduced limits stay as they are. The time is shortest after a signal, which may have come from an operator
 * rather than from a lack of memory.
 */
const HOLD_MS = { signal: 2000, fullHeap: 15_000, fullHeapAgain: 60_000, max: 600_000 } as const;
/** After that time, the limits double at this interval. */
const RAISE_MS = 1000;

/**
 * Limits the concurrency of invocations after an unexplained executor crash, because healthy invocations can run out of
 * memory together. Each crash halves a limit. If raising it causes another crash, it stays low for twice as long, so
 * that long invocations get the time to finish.
 */
export class Throttle {
  limits = UNLIMITED;
  /** The limits right after the latest crash. */
  #reducedLimits = UNLIMITED;
  #holdMs = 0;
  /** The time until the limits are raised next. */
  #leftMs = 0;

  get isActive(): boolean {
    return this.limits !== UNLIMITED;
  }

  /**
   * Lowers one limit to half of what was running.
   * @param crash `isRepeat` is true if the work of the previous crash was still unfinished
   */
  halve(
    kind: keyof Concurrency,
    running: number,
    crash: { readonly isRepeat: boolean; readonly isOutOfMemory: boolean },
  ): void {
    if (!crash.isRepeat) {
      this.#reducedLimits = UNLIMITED;
      this.#holdMs = 0;
    } else if (this.limits !== this.#reducedLimits) this.#holdMs *= 2;
    const heapMs = crash.isRepeat ? HOLD_MS.fullHeapAgain : HOLD_MS.fullHeap;
    const minMs = crash.isOutOfMemory ? heapMs : HOLD_MS.signal;
    this.#holdMs = Math.min(HOLD_MS.max, Math.max(this.#holdMs, minMs));
    this.#leftMs = this.#holdMs;
    this.#reducedLimits = {
      ...this.#reducedLimits,
      [kind]: Math.min(this.#reducedLimits[kind], Math.ceil(running / 2)),
    };
    this.limits = this.#reducedLimits;
  }

  /** Counts time that the executor has run without a crash. */
  advance(ms: number): void {
    this.#leftMs -= ms;
    if (this.#leftMs > 0) return;
    this.#leftMs = RAISE_MS;
    this.limits = { promises: 2 * this.limits.promises, callbacks: 2 * this.limits.callbacks };
  }

  lift(): void {
    this.limits = UNLIMITED;
  }
}
