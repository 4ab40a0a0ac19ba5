/**
 * Decides which of an actor's running timers can fire next, if other events may arrive at any time. The possible times
 * form a zone of a timed automaton, stored as a difference bound matrix (Bengtsson and Yi, "Timed Automata: Semantics,
 * Algorithms and Tools", 2004, section 4).
 */

export type Timer = { readonly id: string; readonly delayMs: number };

/** `older` has the ids of the running timers that have certainly started before this one. They win a tie. */
type RunningTimer = Timer & { readonly older: readonly string[] };

/** `[i][j]` is the maximum of time `i` minus time `j`, in ms. Time 0 is now, and time `i + 1` is when timer `i` is due. */
type Bounds = readonly (readonly number[])[];

/** The running timers of an actor, and what is known about their due times. Immutable. */
export class Timers {
  static readonly NONE = new Timers([], [[0]]);
  /** Ordered by id. */
  readonly running: readonly RunningTimer[];
  readonly #bounds: Bounds;

  private constructor(running: readonly RunningTimer[], bounds: Bounds) {
    this.running = running;
    this.#bounds = bounds;
  }

  /** Starts a timer now. One with an infinite delay never fires. */
  start({ id, delayMs: givenMs }: Timer): Timers {
    if (givenMs === Number.POSITIVE_INFINITY) return this;
    const delayMs = toWholeMs(givenMs);
    const older = this.running.map((timer) => timer.id);
    const index = older.filter((other) => other < id).length;
    const rows = this.#bounds.map((row) => row.toSpliced(index + 1, 0, row[0]! - delayMs));
    const own = rows[0]!.map((ms) => ms + delayMs);
    return new Timers(
      this.running.toSpliced(index, 0, { id, delayMs, older }),
      rows.toSpliced(index + 1, 0, own),
    );
  }

  cancel(id: string): Timers {
    const due = this.#timeOf(id);
    if (due === 0) return this;
    const others = this.running
      .toSpliced(due - 1, 1)
      .map((timer) => ({ ...timer, older: timer.older.filter((other) => other !== id) }));
    return new Timers(
      others,
      this.#bounds.toSpliced(due, 1).map((row) => row.toSpliced(due, 1)),
    );
  }

  /** Whether a timer can be the next to fire. */
  canFire(id: string): boolean {
    const due = this.#timeOf(id);
    return due > 0 && this.#boundsOfNext(due).every((ms, other) => ms + this.#bounds[other]![due]! >= 0);
  }

  /** Whether a timer is certainly due now, so that no time can pass. */
  get isAnyDue(): boolean {
    return this.#bounds.some(([aheadMs], due) => due > 0 && aheadMs! <= 0);
  }

  /** The other timers at the moment when this one fires. */
  fire(id: string): Timers {
    if (!this.canFire(id)) return this.cancel(id);
    const due = this.#timeOf(id);
    return new Timers(this.running, tighten(this.#bounds.with(due, this.#boundsOfNext(due)))).cancel(id);
  }

  /** Lets any amount of time pass, until the first timer is due. */
  wait(): Timers {
    if (this.running.length === 0) return this;
    return new Timers(this.running, tighten(this.#bounds.with(0, Array(this.#bounds.length).fill(0))));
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
    const bounds = this.#bounds.map((row, i) =>
      row.map((ms, j) => {
        const otherMs = other.#bounds[i]![j]!;
        if (otherMs <= ms) return ms;
        return otherMs <= 0 ? Math.sign(otherMs) : running[i - 1]!.delayMs;
      }),
    );
    return new Timers(running, bounds);
  }

  /** Whether all times of another zone with the same timers are possible in this one. */
  includes(other: Timers): boolean {
    return (
      this.#bounds.every((row, i) => row.every((ms, j) => ms >= other.#bounds[i]![j]!)) &&
      this.running.every(({ older }, index) => older.every((id) => other.running[index]!.older.includes(id)))
    );
  }

  /** The index of a timer's due time in the bounds; 0 if it is not running. */
  #timeOf(id: string): number {
    return this.running.findIndex((timer) => timer.id === id) + 1;
  }

  /** The row of a timer that is due now, and strictly before all older ones. */
  #boundsOfNext(due: number): number[] {
    const { older } = this.running[due - 1]!;
    const limits = [0, ...this.running.map(({ id }) => (older.includes(id) ? -1 : 0))];
    return this.#bounds[due]!.map((ms, other) => Math.min(ms, limits[other]!));
  }
}

/** A delay as `setTimeout` reads it. */
export function toWholeMs(delayMs: number): number {
  return Math.max(0, Math.trunc(delayMs)) || 0;
}

/** Derives all implied bounds, by the Floyd-Warshall algorithm. */
function tighten(given: Bounds): Bounds {
  const bounds = given.map((row) => [...row]);
  for (const [k, via] of bounds.entries())
    for (const row of bounds)
      for (let j = 0; j < row.length; j += 1) row[j] = Math.min(row[j]!, row[k]! + via[j]!);
  return bounds;
}
