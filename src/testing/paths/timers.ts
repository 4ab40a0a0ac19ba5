/**
 * Decides which of an actor's running timers can fire next, if other events may arrive at any time. The possible times
 * form a zone of a timed automaton, stored as a difference bound matrix (Bengtsson and Yi, "Timed Automata: Semantics,
 * Algorithms and Tools", 2004, section 4).
 */

export type Timer = { readonly id: string; readonly delayMs: number };

/** Whether a timer fires only after an older one with no longer a delay. `running` is ordered by start. */
export function waitsForOlder(running: readonly Timer[], id: string): boolean {
  const index = running.findIndex((timer) => timer.id === id);
  return running.some(({ delayMs }, other) => other < index && delayMs <= running[index]!.delayMs);
}

/** `[i][j]` is the maximum of time `i` minus time `j`, in ms. Time 0 is now, and time `i + 1` is when timer `i` is due. */
type Bounds = readonly (readonly number[])[];

/** The running timers of an actor, and what is known about their due times. Immutable. */
export class Timers {
  static readonly NONE = new Timers([], [[0]]);
  /** Ordered by start. */
  readonly running: readonly Timer[];
  readonly #bounds: Bounds;

  private constructor(running: readonly Timer[], bounds: Bounds) {
    this.running = running;
    this.#bounds = bounds;
  }

  /** Starts a timer now. One with an infinite delay never fires. */
  start({ id, delayMs: givenMs }: Timer): Timers {
    if (givenMs === Number.POSITIVE_INFINITY) return this;
    const delayMs = Math.max(0, Math.trunc(givenMs)) || 0;
    const rows = this.#bounds.map((row) => [...row, row[0]! - delayMs]);
    return new Timers([...this.running, { id, delayMs }], [...rows, rows[0]!.map((ms) => ms + delayMs)]);
  }

  cancel(id: string): Timers {
    const index = this.running.findIndex((timer) => timer.id === id);
    if (index < 0) return this;
    const bounds = this.#bounds.toSpliced(index + 1, 1).map((row) => row.toSpliced(index + 1, 1));
    return new Timers(this.running.toSpliced(index, 1), bounds);
  }

  /** The other timers at the moment when this one fires; null if it cannot be the next. The older timer wins a tie. */
  fire(id: string): Timers | null {
    const due = this.running.findIndex((timer) => timer.id === id) + 1;
    if (due === 0 || waitsForOlder(this.running, id)) return null;
    const row = this.#bounds[due]!.map((ms, other) => Math.min(ms, other > 0 && other < due ? -1 : 0));
    const bounds = tighten(this.#bounds.with(due, row));
    return bounds[due]![due]! < 0 ? null : new Timers(this.running, bounds).cancel(id);
  }

  /** Lets any amount of time pass, until the first timer is due. */
  wait(): Timers {
    if (this.running.length === 0) return this;
    return new Timers(this.running, tighten(this.#bounds.with(0, Array(this.#bounds.length).fill(0))));
  }

  /** Forgets all but the order in which the timers have started. The result includes this zone. */
  widen(): Timers {
    return this.running.reduce((timers, timer) => timers.start(timer).wait(), Timers.NONE);
  }

  /** Whether the same timers run in both zones, and all times of the other one are possible in this one. */
  includes(other: Timers): boolean {
    return (
      this.running.length === other.running.length &&
      this.running.every(({ id }, index) => id === other.running[index]!.id) &&
      this.#bounds.every((row, i) => row.every((ms, j) => ms >= other.#bounds[i]![j]!))
    );
  }
}

/** Derives all implied bounds, by the Floyd-Warshall algorithm. A contradiction leaves a negative number on the diagonal. */
function tighten(given: Bounds): Bounds {
  const bounds = given.map((row) => [...row]);
  for (const [k, via] of bounds.entries())
    for (const row of bounds)
      for (let j = 0; j < row.length; j += 1) row[j] = Math.min(row[j]!, row[k]! + via[j]!);
  return bounds;
}
