import { type Bounds, deriveBounds, restrict, withRow } from '../search/bounds.ts';

export type Timer = { readonly id: string; readonly delayMs: number };

/** `older` has the ids of the running timers that have certainly started before this one. They win a tie. */
type RunningTimer = Timer & { readonly older: readonly string[] };

/** The earliest and the latest possible time, in ms since the start. */
export type Span = readonly [earliestMs: number, latestMs: number];

/** The moments of the bounds: now, the latest reading of the clock or else the start, and when each timer is due. */
const [NOW, READING, FIRST_DUE] = [0, 1, 2];

/**
 * The running timers of an actor, and what is known about the time. It decides which timer can fire next, if other events
 * may arrive at any time. Immutable.
 */
export class Timers {
  static readonly NONE = new Timers([], deriveBounds([[0]], Array(2).fill({ base: 0, delayMs: 0 })), null);
  /** Ordered by id. */
  readonly running: readonly RunningTimer[];
  readonly bounds: Bounds;
  /** The latest reading of the clock; null if no step has read it. */
  readonly readingMs: number | null;

  private constructor(running: readonly RunningTimer[], bounds: Bounds, readingMs: number | null) {
    this.running = running;
    this.bounds = bounds;
    this.readingMs = readingMs;
  }

  /** Starts a timer now. One with an infinite delay never fires. */
  start({ id, delayMs: givenMs }: Timer): Timers {
    if (givenMs === Number.POSITIVE_INFINITY) return this;
    const delayMs = toWholeMs(givenMs);
    const older = this.running.map((timer) => timer.id);
    const index = older.filter((other) => other < id).length;
    const moments = this.#moments.toSpliced(FIRST_DUE + index, 0, { base: NOW, delayMs });
    return this.#with(
      deriveBounds(this.bounds, moments),
      this.running.toSpliced(index, 0, { id, delayMs, older }),
    );
  }

  cancel(id: string): Timers {
    const due = this.#momentOf(id);
    if (due < FIRST_DUE) return this;
    const others = this.running
      .toSpliced(due - FIRST_DUE, 1)
      .map((timer) => ({ ...timer, older: timer.older.filter((other) => other !== id) }));
    return this.#with(deriveBounds(this.bounds, this.#moments.toSpliced(due, 1)), others);
  }

  /** Whether a timer can be the next to fire. */
  canFire(id: string): boolean {
    return this.#assumeDue(id) !== null;
  }

  /** Whether a timer is certainly due now, so that no time can pass. */
  get isAnyDue(): boolean {
    return this.bounds.some(([aheadMs], due) => due >= FIRST_DUE && aheadMs! <= 0);
  }

  /** The other timers at the moment when this one fires. */
  fire(id: string): Timers {
    return this.#with(this.#assumeDue(id)).cancel(id);
  }

  /** Lets any amount of time pass, until the first timer is due. */
  wait(): Timers {
    const limits = this.bounds.map((_, other) => (other === READING ? Number.POSITIVE_INFINITY : 0));
    return this.#with(withRow(this.bounds, NOW, limits));
  }

  /** Leaves out the millisecond in which a timer is due, if that is possible. A fake clock cannot stop before it fires. */
  beforeDue(): Timers {
    const limitOf = (other: number) =>
      this.running[other - FIRST_DUE]?.delayMs ? -1 : Number.POSITIVE_INFINITY;
    return this.#with(restrict(this.bounds, NOW, limitOf));
  }

  /** What the clock can show now. */
  get span(): Span {
    const sinceMs = this.readingMs ?? 0;
    return [sinceMs - this.bounds[READING]![NOW]!, sinceMs + this.bounds[NOW]![READING]!];
  }

  /** The timers if the clock shows this time now. A time outside `span` says nothing about them. */
  read(nowMs: number): Timers {
    const passedMs = nowMs - (this.readingMs ?? 0);
    const limit = (bounds: Bounds | null, later: number, earlier: number, ms: number) =>
      bounds && restrict(bounds, later, (other) => (other === earlier ? ms : Number.POSITIVE_INFINITY));
    const exact = limit(limit(this.bounds, NOW, READING, passedMs), READING, NOW, -passedMs) ?? this.bounds;
    return new Timers(
      this.running,
      deriveBounds(exact, this.#moments.with(READING, { base: NOW, delayMs: 0 })),
      nowMs,
    );
  }

  /**
   * A zone that includes this one and another with the same timers. It keeps only the bounds that hold in both, so that
   * repeated widening ends soon (Cousot and Cousot, "Abstract Interpretation", 1977, section 9).
   */
  widen(other: Timers): Timers {
    const running = this.running.map(({ id, delayMs, older }, index) => ({
      id,
      delayMs: Math.max(delayMs, other.running[index]!.delayMs),
      older: older.filter((one) => other.running[index]!.older.includes(one)),
    }));
    const bounds = this.bounds.map((row, i) =>
      row.map((ms, j) => {
        const otherMs = other.bounds[i]![j]!;
        if (i === READING) return j === READING ? 0 : other.bounds[READING]![NOW]!;
        if (j === READING) return Number.POSITIVE_INFINITY;
        if (otherMs <= ms) return ms;
        return otherMs <= 0 ? Math.sign(otherMs) : running[i - FIRST_DUE]!.delayMs;
      }),
    );
    return this.#with(bounds, running);
  }

  /** Whether all orders of another zone with the same timers are possible in this one. */
  includes(other: Timers): boolean {
    return (
      this.bounds.every(
        (row, i) => i === READING || row.every((ms, j) => j === READING || ms >= other.bounds[i]![j]!),
      ) &&
      this.running.every(({ older }, index) => older.every((id) => other.running[index]!.older.includes(id)))
    );
  }

  #with(bounds: Bounds | null, running = this.running): Timers {
    return new Timers(running, bounds ?? this.bounds, this.readingMs);
  }

  get #moments() {
    return this.bounds.map((_, base) => ({ base, delayMs: 0 }));
  }

  /** Less than `FIRST_DUE` if the timer is not running. */
  #momentOf(id: string): number {
    return FIRST_DUE + this.running.findIndex((timer) => timer.id === id);
  }

  /** The bounds if a timer is due now, and strictly before all older ones. */
  #assumeDue(id: string): Bounds | null {
    const due = this.#momentOf(id);
    if (due < FIRST_DUE) return null;
    const { older } = this.running[due - FIRST_DUE]!;
    const limits = [
      0,
      Number.POSITIVE_INFINITY,
      ...this.running.map((one) => (older.includes(one.id) ? -1 : 0)),
    ];
    return restrict(this.bounds, due, (other) => limits[other]!);
  }
}

/** A delay as `setTimeout` reads it. */
export function toWholeMs(delayMs: number): number {
  return Math.max(0, Math.trunc(delayMs)) || 0;
}
