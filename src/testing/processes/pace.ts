import type { Prng } from '../../util/prng.ts';

/** Starts operations at a given rate over all clients: at random moments, evenly on average, as Jepsen's stagger. */

/** If a run falls behind its rate, it catches up by at most this time; the rest is skipped. */
const CATCH_UP_MS = 100;
/** Timers count in whole milliseconds. */
const TOLERANCE_MS = 0.5;

export class Pace {
  readonly #meanMs: number;
  readonly #prng: Prng;
  readonly #nowMs: () => number;
  readonly #waiting: ((go: boolean) => void)[] = [];
  #timer: NodeJS.Timeout | undefined;
  #nextMs: number;
  #over = false;

  /** @param perSecond operations a second; Infinity lets every operation begin at once, and 0 none */
  constructor(perSecond: number, prng: Prng, nowMs: () => number) {
    this.#meanMs = 1000 / perSecond;
    this.#prng = prng;
    this.#nowMs = nowMs;
    this.#nextMs = nowMs();
  }

  /** @returns whether to go on: true when the next operation may begin, false when the run is over */
  turn(): boolean | Promise<boolean> {
    if (this.#over) return false;
    if (this.#meanMs === 0) return true;
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (Number.isFinite(this.#meanMs)) this.#arm();
    });
  }

  /** Ends the run: no operation begins from now on. */
  end(): void {
    this.#over = true;
    clearTimeout(this.#timer);
    for (const resolve of this.#waiting.splice(0)) resolve(false);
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
      this.#nextMs = Math.max(this.#nextMs, nowMs - CATCH_UP_MS) + this.#prng.fraction() * 2 * this.#meanMs;
    }
    this.#arm();
  }
}
