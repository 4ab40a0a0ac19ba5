import type { Source } from '../model/sources.ts';

/** How long a handover waits for running promises. */
export type StopTimeout = {
  readonly timeoutMs: number;
  /** The part of `timeoutMs` that has not passed yet. It is negative afterwards. */
  readonly leftMs: number;
};

/** Describes the actors that will move to another process. */
export type Handover = StopTimeout & {
  /** Returns the number of the part with which an actor moves, such as its partition. Null if the actor stays. */
  partOf(name: string): number | null;
};

/** A promise that is running, or whose result is not committed yet. */
export type RunningPromise = {
  readonly name: string;
  readonly source: Source;
  readonly ageMs: number;
  readonly hasEnded: boolean;
};

/** A part whose promises are all younger than this will probably move soon, so new promises can wait for that. */
const LONG_PROMISE_MS = 1000;
/** A promise is allowed to take this many times as long as expected. */
const DURATION_MARGIN = 2;
/** With each result, the weight of a source's earlier durations is multiplied by this. */
const DURATION_DECAY = 0.9;
/** The share of its timeout by which a handover is extended at most, for promises that have started during it. */
const MAX_OVERTIME_SHARE = 0.5;

/** Reports whether a handover still waits for a promise. One that started during it gets the timeout from its start. */
export function isAwaited({ ageMs }: RunningPromise, { timeoutMs, leftMs }: StopTimeout): boolean {
  return leftMs > 0 || (ageMs < timeoutMs && -leftMs < MAX_OVERTIME_SHARE * timeoutMs);
}

/**
 * Decides which promises may start while their actors wait to move. A part moves once none of its promises runs. A new
 * promise could delay that, or be interrupted and paid for twice, so it normally waits for the next owner. But while a
 * long promise keeps the part here anyway, shorter ones start.
 */
export class WindDown {
  /** The longest recent duration of each source's successful attempts. */
  readonly #recentDurationMs = new Map<Source, number>();
  #handover: Handover | null = null;
  /** The age of the oldest running promise of each part, and of each source. */
  readonly #oldestAgeMs = new Map<number | Source, number>();

  get isActive(): boolean {
    return this.#handover !== null;
  }

  noteDuration(source: Source, ms: number): void {
    this.#recentDurationMs.set(
      source,
      Math.max(ms, DURATION_DECAY * (this.#recentDurationMs.get(source) ?? 0)),
    );
  }

  /** @param handover null once no actors are waiting to move */
  update(handover: Handover | null, running: readonly RunningPromise[]): void {
    this.#handover = handover;
    this.#oldestAgeMs.clear();
    for (const { name, source, ageMs, hasEnded } of running) {
      if (hasEnded) continue;
      for (const key of [source, handover?.partOf(name) ?? null])
        if (key !== null) this.#oldestAgeMs.set(key, Math.max(ageMs, this.#oldestAgeMs.get(key) ?? 0));
    }
  }

  /** Reports whether a new promise must wait for the actor's next owner. */
  holdsBack(name: string, source: Source): boolean {
    const part = this.#handover?.partOf(name) ?? null;
    if (this.#handover === null || part === null) return false;
    const { timeoutMs, leftMs } = this.#handover;
    const partMs = this.#oldestAgeMs.get(part) ?? 0;
    if (partMs < LONG_PROMISE_MS) return true;
    const recentMs = this.#recentDurationMs.get(source);
    if (recentMs !== undefined) return DURATION_MARGIN * recentMs >= Math.min(partMs, leftMs);
    // A source without any result may need the whole timeout. Only its running promises say something about it.
    if (leftMs + MAX_OVERTIME_SHARE * timeoutMs < timeoutMs) return true;
    return DURATION_MARGIN * (this.#oldestAgeMs.get(source) ?? 0) >= leftMs;
  }
}
