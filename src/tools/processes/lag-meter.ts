import { formatMs, formatShare } from '../../core/util/format.ts';

const TICK_MS = 50;
/** A shorter delay is the usual noise of an operating system. */
const MIN_LAG_MS = 20;
/** The lag is reported if it makes up this share of the load, or if one delay is this long. */
const NOTABLE = { share: 0.05, longestMs: 200 };

/** Measures how late the harness handles its timers during the load. Its messages wait just as long. */
export class LagMeter {
  readonly #nowMs: () => number;
  readonly #fromMs: number;
  readonly #timer = setInterval(() => this.#tick(), TICK_MS);
  #tickedMs: number;
  #totalMs = 0;
  #longestMs = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#fromMs = nowMs();
    this.#tickedMs = this.#fromMs;
  }

  /** Ends the measurement. @returns a note on the lag; null if there was little */
  stop(): string | null {
    clearInterval(this.#timer);
    this.#tick();
    const share = this.#totalMs / (this.#tickedMs - this.#fromMs);
    if (!(share >= NOTABLE.share || this.#longestMs >= NOTABLE.longestMs)) return null;
    return `the harness lagged for ${formatShare(share)} of the load, by up to ${formatMs(this.#longestMs)}, and the latencies include its lag; use a less busy machine, fewer nodes or a lower --rate`;
  }

  #tick(): void {
    const nowMs = this.#nowMs();
    const lagMs = nowMs - this.#tickedMs - TICK_MS;
    this.#tickedMs = nowMs;
    if (lagMs < MIN_LAG_MS) return;
    this.#totalMs += lagMs;
    this.#longestMs = Math.max(this.#longestMs, lagMs);
  }
}
