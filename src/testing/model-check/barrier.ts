import { type States, type StatesMemory, sharedMemory } from './states.ts';

/**
 * Threads that search together. All begin alone, and find the same states in the same order. When one depth has enough states, each
 * takes a part of them. From then on a thread keeps the states that it finds first, and the table of visited states is common.
 *
 * The threads wait for each other after each depth, so traces are shortest, and while one of them enlarges the table.
 */

/** The memory that threads share. `control` has the fields below, and then a part for each thread. */
export type BarrierMemory = {
  readonly states: StatesMemory;
  readonly control: Int32Array;
  readonly count: number;
};

/** Fields of `control`. */
const ARRIVED = 0;
const DONE = 1;
const GENERATION = 2;
const ALL_DONE = 3;
const MASK = 4;
const GROWS = 5;
const STOPPED = 6;
const PARTS = 16;
/** Fields of a thread's part. */
const STATES = 0;
const STEPS = 1;
const EXPANDED = 2;
const FOUND = 3;
const NEVER = 4;
const HEARTBEATS = 5;
const TRACE = 6;
const PART = 1 << 13;

/** A thread that does nothing for so long has died. */
const TIMEOUT_MS = 60_000;

/** What a thread has done so far. */
export type Share = { readonly states: number; readonly steps: number; readonly expanded: number };

/** @param maxStates the search must stop there. The table never needs more than this memory, because it grows when 60 % are full */
export function barrierMemory(count: number, maxStates: number): BarrierMemory {
  const slots = 2 ** Math.ceil(Math.log2(Math.max(1 << 20, maxStates * 2)));
  const control = new Int32Array(new SharedArrayBuffer((PARTS + count * PART) * 4));
  return { states: sharedMemory(slots), control, count };
}

/** The barrier of the search, as one thread uses it. */
export class Barrier {
  readonly index: number;
  readonly count: number;
  readonly #control: Int32Array;
  readonly #part: number;
  readonly #states: States;

  /** Joins the search, and waits for the others. The first thread brings its states. */
  constructor(memory: BarrierMemory, index: number, states: States) {
    this.index = index;
    this.count = memory.count;
    this.#control = memory.control;
    this.#part = PARTS + index * PART;
    this.#states = states;
    if (index === 0) {
      states.moveTo(memory.states);
      this.#control[MASK] = states.mask;
    }
    this.#arrive(false);
    if (index > 0) states.join(memory.states, this.#control[MASK] as number);
  }

  /** Whether a thread has found a violation, or the search was cut off. */
  get isStopped(): boolean {
    return Atomics.load(this.#control, STOPPED) !== 0;
  }

  stop(): void {
    Atomics.store(this.#control, STOPPED, 1);
  }

  /** Tells the others how far this thread is, and waits while the table grows. Called often. */
  report(share: Share): void {
    const { count } = this;
    this.#publish(share);
    if (this.#states.isFull(this.total().states * 1.2 + 4096 * count)) Atomics.store(this.#control, GROWS, 1);
    if (Atomics.load(this.#control, GROWS) === 1) this.#arrive(false);
  }

  #publish({ states, steps, expanded }: Share): void {
    this.#control[this.#part + STATES] = states;
    this.#control[this.#part + STEPS] = steps;
    this.#control[this.#part + EXPANDED] = expanded;
    Atomics.add(this.#control, this.#part + HEARTBEATS, 1);
  }

  /** What all threads have done. */
  total(): Share {
    const sum = (field: number) => {
      let total = 0;
      for (let i = 0; i < this.count; i += 1) total += this.#control[PARTS + i * PART + field] as number;
      return total;
    };
    return { states: sum(STATES), steps: sum(STEPS), expanded: sum(EXPANDED) };
  }

  /**
   * Waits until all threads have taken all steps of this depth.
   * @param found the number of states that this thread has found at the next depth
   * @returns the number that all have found, and whether the search ends here. Every thread gets the same answer
   */
  endDepth(found: number, share: Share): { readonly found: number; readonly isStopped: boolean } {
    this.#publish(share);
    this.#control[this.#part + FOUND] = found;
    while (!this.#arrive(true));
    let sum = 0;
    for (let i = 0; i < this.count; i += 1) sum += this.#control[PARTS + i * PART + FOUND] as number;
    const { isStopped } = this;
    // No thread may begin the next depth before all have read these.
    while (!this.#arrive(true));
    return { found: sum, isStopped };
  }

  /** Leaves the result of this thread: the steps to a violation, and which properties of the kind `sometimes` never held. */
  finish(steps: readonly number[] | null, never: number): void {
    this.#control[this.#part + NEVER] = never;
    this.#control[this.#part + TRACE] = steps === null ? 0 : steps.length + 1;
    this.#control.set(steps ?? [], this.#part + TRACE + 1);
    while (!this.#arrive(true));
  }

  /** The results of all threads: the first trace, and the properties that held in no state of any thread. */
  results(): { readonly steps: readonly number[] | null; readonly never: number } {
    let never = -1;
    let steps: readonly number[] | null = null;
    for (let i = this.count - 1; i >= 0; i -= 1) {
      const part = PARTS + i * PART;
      never &= this.#control[part + NEVER] as number;
      const length = this.#control[part + TRACE] as number;
      if (length > 0) steps = Array.from(this.#control.subarray(part + TRACE + 1, part + TRACE + length));
    }
    return { steps, never };
  }

  /**
   * Waits for all threads. The last one to arrive enlarges the table if that is needed.
   * @param isDone whether this thread has nothing more to do before all are done
   * @returns whether all are done
   */
  #arrive(isDone: boolean): boolean {
    const control = this.#control;
    const generation = Atomics.load(control, GENERATION);
    if (isDone) Atomics.add(control, DONE, 1);
    if (Atomics.add(control, ARRIVED, 1) + 1 === this.count) {
      if (Atomics.exchange(control, GROWS, 0) === 1) {
        this.#states.grow();
        control[MASK] = this.#states.mask;
      }
      Atomics.store(control, ALL_DONE, Atomics.exchange(control, DONE, 0) === this.count ? 1 : 0);
      Atomics.store(control, ARRIVED, 0);
      Atomics.add(control, GENERATION, 1);
      Atomics.notify(control, GENERATION);
    } else this.#wait(generation);
    this.#states.mask = control[MASK] as number;
    return Atomics.load(control, ALL_DONE) === 1;
  }

  #wait(generation: number): void {
    const heartbeats = () => {
      let sum = 0;
      for (let i = 0; i < this.count; i += 1) sum += this.#control[PARTS + i * PART + HEARTBEATS] as number;
      return sum;
    };
    for (let before = heartbeats(); Atomics.load(this.#control, GENERATION) === generation; ) {
      if (Atomics.wait(this.#control, GENERATION, generation, TIMEOUT_MS) !== 'timed-out') continue;
      const after = heartbeats();
      if (after === before) throw new Error('a thread of the search has stopped; try again with --jobs 1');
      before = after;
    }
  }
}
