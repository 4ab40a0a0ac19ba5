/** Search only if two executor crashes are at most this far apart. Slower trials would block actors too long. */
const MAX_INTERVAL_MS = 60_000;
/** The time that is added to each trial, because the interval between two crashes varies. */
const MARGIN_MS = 1000;

/** The search's next instruction to the scheduler of invocations. */
export type SearchStep = {
  /** The actors whose invocations must not start during this trial. */
  readonly heldBack: ReadonlySet<string>;
  /** Call `onSurvival` if the executor runs this long without a crash. Null if the search is over. */
  readonly trialMs: number | null;
  readonly culprit?: string;
};

const SEARCH_OVER: SearchStep = { heldBack: new Set(), trialMs: null };

/**
 * Finds the actor whose invocation crashes the executor when the crash itself names no actor, for example because it
 * happens in a listener on a shared event emitter. This is a binary search: each trial blocks the invocations of half
 * of the suspects. The last suspect is blamed only if the executor survives without it and crashes with it, because the
 * real cause could be a module-level timer.
 */
export class CulpritSearch {
  /** The actors that had invocations running at every crash so far. */
  #suspects: readonly string[] = [];
  #heldBack: readonly string[] = [];
  /** The length of a trial: twice the time between two crashes, plus a margin. Null while no search runs. */
  #trialMs: number | null = null;
  #lastCrashMs = Number.NEGATIVE_INFINITY;
  /** Whether the executor has survived a trial in which all remaining suspects were blocked. */
  #isConfirmed = false;
  /** Whether a search has cleared all suspects. No new search then starts for this series of crashes. */
  #isFutile = false;

  /** Continues the search after an executor crash. `running` names the actors that had invocations running. */
  onCrash(running: ReadonlySet<string>, nowMs: number): SearchStep {
    const intervalMs = nowMs - this.#lastCrashMs;
    const isRepeated = intervalMs <= MAX_INTERVAL_MS || this.#trialMs !== null;
    this.#lastCrashMs = nowMs;
    if (!isRepeated) this.#isFutile = false;
    if (!isRepeated || this.#isFutile) {
      this.#suspects = [...running];
      return SEARCH_OVER;
    }
    const wasSearching = this.#trialMs !== null;
    this.#trialMs ??= 2 * intervalMs + MARGIN_MS;
    this.#suspects = this.#suspects.filter((name) => running.has(name));
    const [first] = this.#suspects;
    if (first === undefined) {
      this.#isFutile = wasSearching;
      return this.#endSearch([...running]);
    }
    if (this.#suspects.length === 1 && this.#isConfirmed) return { ...this.#endSearch([]), culprit: first };
    return this.#holdBack(Math.ceil(this.#suspects.length / 2));
  }

  /** Continues the search after a trial without a crash. The culprit must be among the blocked actors. */
  onSurvival(): SearchStep {
    if (this.#heldBack.length === 0) return this.#endSearch([]);
    this.#suspects = this.#heldBack;
    this.#isConfirmed = true;
    return this.#holdBack(Math.floor(this.#suspects.length / 2));
  }

  #holdBack(count: number): SearchStep {
    this.#heldBack = this.#suspects.slice(0, count);
    return { heldBack: new Set(this.#heldBack), trialMs: this.#trialMs };
  }

  #endSearch(suspects: readonly string[]): SearchStep {
    this.#suspects = suspects;
    this.#heldBack = [];
    this.#trialMs = null;
    this.#isConfirmed = false;
    return SEARCH_OVER;
  }
}
