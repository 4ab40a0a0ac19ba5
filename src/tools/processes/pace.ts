import { formatNumber } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';

/** Starts operations at a given rate over all clients: at random moments, evenly on average, as Jepsen's stagger. */

/** If a run falls behind its rate, it catches up by at most this time; the rest is skipped. */
const CATCH_UP_MS = 100;
/** Timers count in whole milliseconds. */
const TOLERANCE_MS = 0.5;
/** A run that reaches a smaller share of its rate says so. */
const MIN_SHARE = 0.9;

export class Pace {
  readonly #meanMs: number;
  readonly #prng: Prng;
  readonly #nowMs: () => number;
  readonly #waiting: ((go: boolean) => void)[] = [];
  #timer: NodeJS.Timeout | undefined;
  #nextMs: number;
  #over = false;
  readonly #fromMs: number;
  #turns = 0;
  /** The time by which the run has fallen behind for good. */
  #skippedMs = 0;
  /** The time in which an operation was due, and all clients were busy. */
  #busyMs = 0;
  #releasedMs: number;

  /** @param perSecond operations a second; Infinity lets every operation begin at once, and 0 none */
  constructor(perSecond: number, prng: Prng, nowMs: () => number) {
    this.#meanMs = 1000 / perSecond;
    this.#prng = prng;
    this.#nowMs = nowMs;
    this.#fromMs = nowMs();
    this.#nextMs = this.#fromMs;
    this.#releasedMs = this.#fromMs;
  }

  /** @returns whether to go on: true when the next operation may begin, false when the run is over */
  turn(): boolean | Promise<boolean> {
    if (this.#over) return false;
    if (this.#meanMs === 0) return true;
    this.#countBusyTime();
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (Number.isFinite(this.#meanMs)) this.#arm();
    });
  }

  /**
   * Ends the run: no operation begins from now on.
   * @returns a note if the clients have fallen short of the rate; else null
   */
  end(): string | null {
    this.#over = true;
    clearTimeout(this.#timer);
    this.#countBusyTime();
    for (const resolve of this.#waiting.splice(0)) resolve(false);
    return this.#describeShortfall();
  }

  #countBusyTime(): void {
    if (this.#waiting.length === 0)
      this.#busyMs += Math.max(0, this.#nowMs() - Math.max(this.#nextMs, this.#releasedMs));
  }

  #describeShortfall(): string | null {
    if (this.#meanMs === 0 || !Number.isFinite(this.#meanMs)) return null;
    const nowMs = this.#nowMs();
    const loadMs = nowMs - this.#fromMs;
    const behindMs = this.#skippedMs + Math.max(0, nowMs - this.#nextMs);
    const [reached, rate] = [(1000 * this.#turns) / loadMs, 1000 / this.#meanMs];
    // A short run may also have few operations because the moments are random.
    if (reached >= MIN_SHARE * rate || behindMs < ((1 - MIN_SHARE) / 2) * loadMs) return null;
    const cause =
      this.#busyMs >= behindMs / 2
        ? 'all of them were waiting for replies; raise --concurrency'
        : 'the harness could not keep up';
    return `the clients reached only ${formatNumber(reached)} of the ${formatNumber(rate)} ops/s of --rate, because ${cause}`;
  }

  #arm(): void {
    if (this.#timer !== undefined || this.#waiting.length === 0) return;
    this.#timer = setTimeout(() => this.#release(), Math.max(0, this.#nextMs - this.#nowMs()));
  }

  #release(): void {
    this.#timer = undefined;
    const nowMs = this.#nowMs();
    while (this.#waiting.length > 0 && this.#nextMs <= nowMs + TOLERANCE_MS) {
      this.#waiting.shift()?.(true);
      this.#turns += 1;
      this.#releasedMs = nowMs;
      this.#skippedMs += Math.max(0, nowMs - CATCH_UP_MS - this.#nextMs);
      this.#nextMs = Math.max(this.#nextMs, nowMs - CATCH_UP_MS) + this.#prng.fraction() * 2 * this.#meanMs;
    }
    this.#arm();
  }
}
