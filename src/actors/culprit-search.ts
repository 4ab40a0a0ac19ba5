/** A search begins only if the executor ends again within this time. A longer search would hold actors back too long. */
const MAX_INTERVAL_MS = 60_000;
const MARGIN_MS = 1000;

/** What the invocations must do next. */
export type SearchStep = {
  /** Start no invocations of these actors. */
  readonly heldBack: ReadonlySet<string>;
  /** Call `onSurvival` if the executor runs for this long; null if the search is over. */
  readonly trialMs: number | null;
  readonly culprit?: string;
};

const OVER: SearchStep = { heldBack: new Set(), trialMs: null };

/**
 * Finds the actor whose invocation ends the executor from code that belongs to no actor, such as a listener on a shared
 * event emitter. It is a binary search: each trial holds half of the suspects back. The last suspect is the culprit only
 * if the executor survives without it and ends with it, because the cause may be a module's own timer.
 */
export class CulpritSearch {
  /** The actors that had running invocations at each crash so far. */
  #suspects: readonly string[] = [];
  #heldBack: readonly string[] = [];
  /** The time from a restart to a crash, with a margin; null while no search runs. */
  #trialMs: number | null = null;
  #crashedMs = Number.NEGATIVE_INFINITY;
  /** The executor has survived a trial without any of the suspects. */
  #isConfirmed = false;
  /** A search has shown that no invocation is the cause. */
  #isFutile = false;

  /** @param running the actors whose invocations were running when the executor ended */
  onCrash(running: ReadonlySet<string>, nowMs: number): SearchStep {
    const sinceMs = nowMs - this.#crashedMs;
    const isRepeated = sinceMs <= MAX_INTERVAL_MS || this.#trialMs !== null;
    this.#crashedMs = nowMs;
    if (!isRepeated) this.#isFutile = false;
    if (!isRepeated || this.#isFutile) {
      this.#suspects = [...running];
      return OVER;
    }
    const wasSearching = this.#trialMs !== null;
    this.#trialMs ??= 2 * sinceMs + MARGIN_MS;
    this.#suspects = this.#suspects.filter((name) => running.has(name));
    const [first] = this.#suspects;
    if (first === undefined) {
      this.#isFutile = wasSearching;
      return this.#end([...running]);
    }
    if (this.#suspects.length === 1 && this.#isConfirmed) return { ...this.#end([]), culprit: first };
    return this.#holdBack(Math.ceil(this.#suspects.length / 2));
  }

  /** The executor has survived a trial, so the culprit is among the actors that were held back. */
  onSurvival(): SearchStep {
    if (this.#heldBack.length === 0) return this.#end([]);
    this.#suspects = this.#heldBack;
    this.#isConfirmed = true;
    return this.#holdBack(Math.floor(this.#suspects.length / 2));
  }

  #holdBack(count: number): SearchStep {
    this.#heldBack = this.#suspects.slice(0, count);
    return { heldBack: new Set(this.#heldBack), trialMs: this.#trialMs };
  }

  #end(suspects: readonly string[]): SearchStep {
    this.#suspects = suspects;
    this.#heldBack = [];
    this.#trialMs = null;
    this.#isConfirmed = false;
    return OVER;
  }
}
