import { hash } from '../../../core/util/index.ts';
import type { Counter, Source } from '../model/sources.ts';
import { MAX_SKEW_MS, type OwnerDependencies } from './ports.ts';

/** The number of starts in an interval that ends at `endMs`, on the wall clock of the owner that has counted them. */
export type StartCount = { readonly endMs: number; readonly count: number };

/** Where a store with one owner keeps the recent starts of each rate, for the next owner. */
export type StartLog = {
  read(id: string): readonly StartCount[];
  /**
   * Commits a count before all later changes. It replaces the one with the same `endMs`, and is kept for `keepMs`.
   * @param name an actor with one of these starts
   */
  write(id: string, name: string, starts: StartCount, keepMs: number): void;
  /** Lists the ids of the counters with several names that have recently had this one among them. */
  listCounters(counterName: string): readonly string[];
  /** Lets `listCounters` find a counter for `keepMs`. This is committed before all later changes. */
  addCounter(counter: Counter, name: string, keepMs: number): void;
};

type RatesDependencies = Pick<OwnerDependencies, 'timers' | 'wallMs' | 'types'> & {
  readonly startLog: StartLog | undefined;
  /** Called when the rate of a counter's key allows another start. */
  onRoom(rateId: string, key: string | null): void;
};

/** The starts of one counter, or of one of its keys, that still count. */
type Window = {
  readonly id: string;
  readonly rateId: string;
  readonly key: string | null;
  used: number;
  latest: StartCount;
};

/** Two owners' clocks may differ by twice the skew, and an attempt begins some time after it was counted. */
const DOUBT_MS = 3 * MAX_SKEW_MS;
/** The log has at most so many counts for each window. */
const INTERVALS = 64;

/**
 * How long after its beginning a running attempt may still reach its service. Its period begins only then.
 * @param isCold whether it is among the first of its source, which load code and open connections
 */
export function computeTransitMs(periodMs: number, isCold: boolean): number {
  return Math.min(periodMs / (isCold ? 2 : 20), 1000);
}

/**
 * Enforces the `rate` of sources where one owner runs all actors. A start counts from when it gets its slot until one
 * period after `release`, so no window of that length has too many, however long its commit takes.
 */
export class Rates {
  readonly #deps: RatesDependencies;
  readonly #takenOverMs: number;
  /** The windows in use, by counter and key. */
  readonly #windows = new Map<string, Window>();
  readonly #unwritten = new Map<Window, { readonly name: string; readonly keepMs: number }>();
  /** For each counter, the ids of the others whose starts it counts. */
  readonly #inherited = new Map<string, readonly string[]>();
  /** When each counter with several names was last added to the log. */
  readonly #addedMs = new Map<string, number>();
  readonly #timers = new Set<string>();
  #lastTimer = 0;

  constructor(deps: RatesDependencies) {
    this.#deps = deps;
    this.#takenOverMs = deps.wallMs();
  }

  hasRoom(source: Source, key: string | null): boolean {
    return source.rate === undefined || this.#find(source, key).used < source.rate.starts;
  }

  /** Counts a start of the actor `name`. Call `write` before its attempt is committed. */
  take(source: Source, key: string | null, name: string): void {
    const window = this.#find(source, key);
    const keepMs = this.#getPeriodMs(source) + DOUBT_MS;
    const nowMs = this.#deps.wallMs();
    if (nowMs > window.latest.endMs && !this.#unwritten.has(window))
      window.latest = { endMs: Math.ceil(nowMs + keepMs / INTERVALS), count: 0 };
    window.latest = { ...window.latest, count: window.latest.count + 1 };
    window.used += 1;
    this.#windows.set(nameWindow(window.rateId, key), window);
    this.#unwritten.set(window, { name, keepMs });
    const counter = source.counters!.rate;
    if (counter.names.length === 1 || nowMs < (this.#addedMs.get(counter.id) ?? -Infinity) + keepMs) return;
    this.#addedMs.set(counter.id, nowMs);
    this.#deps.startLog?.addCounter(counter, name, 3 * keepMs);
  }

  /** Undoes `take`, for an attempt that never began. */
  giveBack(source: Source, key: string | null, name: string): void {
    const window = this.#find(source, key);
    // If the start is in the interval before, a later one takes its place there. `DOUBT_MS` allows for that.
    if (window.latest.count > 0) {
      window.latest = { ...window.latest, count: window.latest.count - 1 };
      this.#unwritten.set(window, { name, keepMs: this.#getPeriodMs(source) + DOUBT_MS });
    }
    window.used -= 1;
    // The window stays, because the log does not have its count yet.
    if (window.used === 0) this.#forgetAfter(window, 0, this.#getPeriodMs(source));
  }

  /** Begins the period of a start that `take` has counted. */
  release(source: Source, key: string | null): void {
    this.#forgetAfter(this.#find(source, key), 1, this.#getPeriodMs(source));
  }

  write(): void {
    for (const [{ id, latest }, { name, keepMs }] of this.#unwritten)
      this.#deps.startLog?.write(id, name, latest, keepMs + Math.ceil(keepMs / INTERVALS));
    this.#unwritten.clear();
  }

  close(): void {
    for (const timer of this.#timers) this.#deps.timers.clear(timer);
  }

  #getPeriodMs({ rate }: Source): number {
    return Math.ceil(this.#deps.types.environment.scaleDelay(rate!.periodMs));
  }

  /** Returns a window, with the starts of earlier owners. Those were before the takeover, whatever their clocks said. */
  #find(source: Source, key: string | null): Window {
    const name = nameWindow(source.counters!.rate.id, key);
    const known = this.#windows.get(name);
    if (known !== undefined) return known;
    const counter = source.counters!.rate;
    const read = (rateId: string) => this.#deps.startLog?.read(identifyWindow(rateId, key)) ?? [];
    const own = read(counter.id);
    const [nowMs, periodMs] = [this.#deps.wallMs(), this.#getPeriodMs(source)];
    const inherited = nowMs < this.#takenOverMs + periodMs ? this.#listInherited(counter).flatMap(read) : [];
    const latest = own.at(-1) ?? { endMs: Number.NEGATIVE_INFINITY, count: 0 };
    const window: Window = { id: identifyWindow(counter.id, key), rateId: counter.id, key, used: 0, latest };
    for (const { endMs, count } of [...own, ...inherited]) {
      const leftMs = Math.min(this.#takenOverMs, endMs + DOUBT_MS, nowMs) + periodMs - nowMs;
      if (leftMs <= 0) continue;
      window.used += count;
      this.#forgetAfter(window, count, leftMs);
    }
    if (window.used > 0) this.#windows.set(name, window);
    return window;
  }

  /** Lists the other counters that have had a name of this one, before a deploy. */
  #listInherited({ id, names, formerNames }: Counter): readonly string[] {
    return this.#inherited.getOrInsertComputed(id, () => {
      const all = [...names, ...formerNames];
      const shared = all.flatMap((name) => this.#deps.startLog?.listCounters(name) ?? []);
      return [...new Set([...all, ...shared])].filter((other) => other !== id);
    });
  }

  #forgetAfter(window: Window, count: number, ms: number): void {
    const timer = `rate ${++this.#lastTimer}`;
    this.#timers.add(timer);
    this.#deps.timers.set(timer, ms, () => {
      this.#timers.delete(timer);
      window.used -= count;
      const name = nameWindow(window.rateId, window.key);
      if (window.used === 0 && this.#windows.get(name) === window) this.#windows.delete(name);
      this.#deps.onRoom(window.rateId, window.key);
    });
  }
}

function nameWindow(rateId: string, key: string | null): string {
  return JSON.stringify([rateId, key]);
}

/** Returns the id of a window in the log. A key can have any length. */
function identifyWindow(rateId: string, key: string | null): string {
  const name = nameWindow(rateId, key);
  return [0, 1, 2].map((seed) => hash(seed, name)).join();
}
