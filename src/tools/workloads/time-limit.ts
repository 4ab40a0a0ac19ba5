import type { Waiting } from './progress.ts';

/** The least time for a reply, and to recover. `test` takes its limit from `--recovery-timeout`. */
export const RECOVERY_MS = 30_000;

/** The limit is at least so many times the longest delay of a chart. */
const DELAYS = 10;
/** A long timer extends the limit only for so many steps, because a fast heartbeat may run beside it. */
const MAX_STEPS = 200_000;

/** What a run in virtual time knows about its charts. */
export type ChartActivity = {
  /** The longest delay of the timers so far. */
  readonly longestDelayMs: number;
  /** The number of steps so far. */
  readonly stepCount: number;
};

/** The time that a cluster gets for a reply and to recover, from now on. It grows with the longest delay of the charts. */
export class TimeLimit {
  readonly #nowMs: () => number;
  readonly #leastMs: number;
  readonly #activity: ChartActivity;
  readonly #lastStep: number;
  /** Later delays do not count, because a backoff that keeps growing would move the limit for ever. */
  readonly #growsUntilMs: number;
  #grownMs: number;

  /** @param activity without it, the limit stays at `leastMs` */
  constructor(
    nowMs: () => number,
    activity: ChartActivity = { longestDelayMs: 0, stepCount: 0 },
    leastMs = RECOVERY_MS,
  ) {
    this.#nowMs = nowMs;
    this.#leastMs = leastMs;
    this.#activity = activity;
    this.#lastStep = activity.stepCount + MAX_STEPS;
    this.#grownMs = Math.max(leastMs, DELAYS * activity.longestDelayMs);
    this.#growsUntilMs = nowMs() + this.#grownMs;
  }

  get ms(): number {
    const { longestDelayMs, stepCount } = this.#activity;
    if (this.#nowMs() <= this.#growsUntilMs) this.#grownMs = Math.max(this.#grownMs, DELAYS * longestDelayMs);
    return stepCount > this.#lastStep ? this.#leastMs : this.#grownMs;
  }

  /** Such as `within 30 s`. */
  get text(): string {
    return `within ${Math.ceil(this.ms) / 1000} s`;
  }

  hasPassed(sinceMs: number): boolean {
    return this.#nowMs() >= sinceMs + this.ms;
  }

  /**
   * Waits for this time, or until `isDone` holds. The limit can change meanwhile, so the wait has several parts.
   * @param spentMs the part of it that has passed already
   */
  *wait(isDone = () => false, spentMs = 0): Waiting<void> {
    for (let waitedMs = spentMs; waitedMs < this.ms && !isDone();) {
      const untilMs = Math.min(this.ms, waitedMs + Math.max(this.#leastMs / 2, waitedMs / 4));
      yield { ms: untilMs - waitedMs, isDone };
      waitedMs = untilMs;
    }
  }
}
