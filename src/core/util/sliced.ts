/**
 * Work that can pause. It yields the cost of its steps, where 1 is about the time to read one key: a few microseconds.
 * Other code may run at each `yield`, so it must not hold a cursor of the storage engine there.
 */
export type Sliced<T = void> = Generator<number, T, undefined>;

/** The cost of one slice: about 10 ms. */
export const SLICE_BUDGET = 2000;
/** A slice also ends after this time. A cold file cache, or V8's incremental marking, makes steps many times slower. */
export const SLICE_MS = 25;
/** `advance` looks at the clock after each part of this cost. */
const PART_COST = 32;
/** The share of a slice that new work gets at once. Work that needs more counts as long. */
const FIRST_SHARE = 1 / 8;
/** So many long tasks take turns. The others wait, because each may build a large result. */
const MAX_LONG_TASKS = 3;

/** Returns the cost of handling one item of this size. */
export function costOf(bytes: number): number {
  return 1 + (bytes >> 10);
}

/** Runs work to its end, without a pause. */
export function runToEnd<T>(work: Sliced<T>): T {
  return advance(work, Number.POSITIVE_INFINITY).value!;
}

/** Runs work until it ends, has cost `budget`, or is late. */
export function advance<T>(
  work: Sliced<T>,
  budget: number,
  isLate?: () => boolean,
): IteratorResult<undefined, T> & { readonly cost: number } {
  let checkedCost = 0;
  for (let cost = 0; ;) {
    const step = work.next();
    if (step.done) return { done: true, value: step.value, cost };
    cost += step.value;
    if (cost < budget && cost < checkedCost + PART_COST) continue;
    if (cost >= budget || isLate?.()) return { done: false, value: undefined, cost };
    checkedCost = cost;
  }
}

type Task = { readonly work: Sliced; readonly fail: (error: unknown) => void };

/**
 * Shares a thread between any number of tasks and the rest of a node. Each turn of the event loop has one slice for all
 * new tasks, and one for a long task. So short tasks never wait for long ones.
 */
export class Slicer {
  readonly #new: Task[] = [];
  readonly #long: Task[] = [];
  #defer: ((run: () => void) => void) | null = null;
  #nowMs = () => 0;
  #sliceCost = Number.POSITIVE_INFINITY;
  /** What new tasks have cost in this turn. */
  #spent = 0;
  #isTurnDue = false;
  #stopReason: Error | null = null;

  /**
   * Until this call, each task runs to its end at once.
   * @param deps its `defer` calls back after the node has handled its waiting input
   */
  pace(deps: { defer(run: () => void): void; nowMs(): number }, sliceCost = SLICE_BUDGET): void {
    this.#defer = deps.defer;
    this.#nowMs = deps.nowMs;
    this.#sliceCost = sliceCost;
  }

  get isStopped(): boolean {
    return this.#stopReason !== null;
  }

  /** Whether new work may still begin in this turn. */
  get hasTime(): boolean {
    return this.#spent < this.#sliceCost;
  }

  /** Counts work that the caller has done by itself. */
  spend(cost: number): void {
    this.#spent += cost;
    if (this.#isTurnDue || this.#defer === null) return;
    this.#isTurnDue = true;
    this.#defer(() => this.#takeTurn());
  }

  /** Starts a task, possibly before it returns. `fail` gets what the task throws, or the reason of `stop`. */
  start(work: Sliced, fail: Task['fail']): void {
    if (this.#stopReason !== null) fail(this.#stopReason);
    else if (this.hasTime) this.#begin({ work, fail });
    else this.#new.push({ work, fail });
  }

  /** Like `start`, with a promise of the result. */
  run<T>(work: Sliced<T>): Promise<T> {
    return new Promise((resolve, reject) => this.start(report(work, resolve), reject));
  }

  /** Fails all waiting and later tasks. */
  stop(reason: Error): void {
    this.#stopReason = reason;
    for (const { work, fail } of [...this.#new.splice(0), ...this.#long.splice(0)]) {
      work.return();
      fail(reason);
    }
  }

  #takeTurn(): void {
    this.#isTurnDue = false;
    this.#spent = 0;
    const long = this.#long.shift();
    if (long !== undefined && !this.#attempt(long, this.#sliceCost).done)
      this.#long.splice(MAX_LONG_TASKS - 1, 0, long);
    while (this.#new.length > 0 && this.hasTime) this.#begin(this.#new.shift()!);
    if (this.#long.length > 0) this.spend(0);
  }

  #begin(task: Task): void {
    const { done, cost } = this.#attempt(task, FIRST_SHARE * this.#sliceCost);
    if (!done) this.#long.push(task);
    this.spend(1 + cost);
  }

  /** The returned cost is raised to the time that the work has taken. */
  #attempt({ work, fail }: Task, budget: number): { readonly done: boolean; readonly cost: number } {
    const startMs = this.#nowMs();
    const measureCost = () => ((this.#nowMs() - startMs) * SLICE_BUDGET) / SLICE_MS;
    try {
      const { done = false, cost } = advance(work, budget, () => measureCost() >= budget);
      return { done, cost: Math.max(cost, measureCost()) };
    } catch (error) {
      fail(error);
      return { done: true, cost: 0 };
    }
  }
}

function* report<T>(work: Sliced<T>, done: (result: T) => void): Sliced {
  done(yield* work);
}
