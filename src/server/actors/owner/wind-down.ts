import type { Source } from '../model/sources.ts';

/** Describes the actors that will move to another process. */
export type Handover = {
  /** Returns the number of the part with which an actor moves, such as its partition. Null if the actor stays. */
  partOf(name: string): number | null;
  /** The time until the parts move even if their promises still run. */
  readonly leftMs: number;
};

/** A promise that is running, or whose result is not committed yet. */
export type RunningPromise = { readonly name: string; readonly source: Source; readonly ageMs: number };

/** A part whose promises are all younger than this will probably move soon, so new promises can wait for that. */
const LONG_MS = 1000;
/** A promise is allowed to take this many times as long as expected. */
const MARGIN = 2;
/** With each result, the weight of a source's earlier durations is multiplied by this. */
const DECAY = 0.9;

/**
 * Decides which promises may start while their actors wait to move. A part moves once none of its promises runs. A new
 * promise could delay that, or be interrupted and paid for twice, so it normally waits for the next owner. But while a
 * long promise keeps the part here anyway, shorter ones start.
 */
export class WindDown {
  /** The longest recent duration of each source's successful attempts. */
  readonly #recentMs = new Map<Source, number>();
  #handover: Handover | null = null;
  /** The age of the oldest running promise of each part, and of each source. */
  readonly #oldestMs = new Map<number | Source, number>();

  get isActive(): boolean {
    return this.#handover !== null;
  }

  noteDuration(source: Source, ms: number): void {
    this.#recentMs.set(source, Math.max(ms, DECAY * (this.#recentMs.get(source) ?? 0)));
  }

  /** @param handover null once no actors are waiting to move */
  update(handover: Handover | null, running: readonly RunningPromise[]): void {
    this.#handover = handover;
    this.#oldestMs.clear();
    for (const { name, source, ageMs } of running) {
      for (const key of [source, handover?.partOf(name) ?? null])
        if (key !== null) this.#oldestMs.set(key, Math.max(ageMs, this.#oldestMs.get(key) ?? 0));
    }
  }

  /** Reports whether a new promise must wait for the actor's next owner. */
  holdsBack(name: string, source: Source): boolean {
    const part = this.#handover?.partOf(name) ?? null;
    if (this.#handover === null || part === null) return false;
    const { leftMs } = this.#handover;
    const partMs = this.#oldestMs.get(part) ?? 0;
    if (partMs < LONG_MS) return true;
    const recentMs = this.#recentMs.get(source);
    // Without any result, all that is known of a source is how long its running promises have taken so far.
    if (recentMs === undefined) return MARGIN * (this.#oldestMs.get(source) ?? 0) >= leftMs;
    return MARGIN * recentMs >= Math.min(partMs, leftMs);
  }
}
