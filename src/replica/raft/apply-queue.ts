import type { Timers } from '../../runtime/ports.ts';
import { advance, SLICE_COST, SLICE_MS, type Sliced } from '../../util/sliced.ts';
import { unlessCorrupt } from './state-items.ts';

/** More time than an ordinary entry takes, even on a busy machine. */
const ENTRY_MS = 1;

/** What a task yields instead of a cost while it waits for the disk. It continues after `BLOCKED_MS`. */
export const BLOCKED = Number.POSITIVE_INFINITY;
const BLOCKED_MS = 20;

type ApplyQueueHost = {
  readonly timers: Timers;
  nowMs(): number;
  /** Called after each task, and before each pause. */
  onProgress(cost: number): void;
  endTurn(): void;
};

/**
 * Runs Raft's tasks on the replicated state in order: applying entries, serving reads, taking checkpoints and loading
 * snapshots. A task normally runs at once. When a turn has used up its slice, the rest waits for the next turn, and Raft
 * goes on in between.
 */
export class ApplyQueue {
  readonly #host: ApplyQueueHost;
  readonly #sliceCost: number;
  readonly #tasks: Sliced[] = [];
  #state: 'idle' | 'running' | 'paused' | 'blocked' | 'stopped' = 'idle';
  /** What is left of the current slice, or during a pause the size of the next one. */
  #budget: number;

  constructor(host: ApplyQueueHost, sliceCost = SLICE_COST) {
    this.#host = host;
    this.#sliceCost = sliceCost;
    this.#budget = sliceCost;
  }

  get isIdle(): boolean {
    return this.#state === 'idle';
  }

  get isBlocked(): boolean {
    return this.#state === 'blocked';
  }

  /**
   * @param entries the number of log entries in the task. During a pause they lengthen the next slice, so that a slow
   *   follower does not accept entries faster than it applies them
   */
  add(task: Sliced, entries = 0): void {
    this.#tasks.push(task);
    if (this.#state === 'paused') this.#budget += entries;
    if (this.#state === 'idle') this.#runSlice();
  }

  /** Adds a task that needs no pause. */
  addShort(run: () => void): void {
    this.add(asSliced(run));
  }

  endTurn(): void {
    if (this.isIdle) this.#budget = this.#sliceCost;
  }

  /** Abandons all tasks for good. An unfinished entry stays invisible. */
  stop(): void {
    this.#state = 'stopped';
    this.#host.timers.clear('apply');
  }

  #runSlice(isLate?: () => boolean): void {
    this.#state = 'running';
    while (this.#state === 'running') {
      const [task] = this.#tasks;
      if (task === undefined) this.#state = 'idle';
      else if (this.#budget <= 0) this.#pause('paused');
      else unlessCorrupt(() => this.#advance(task, isLate));
    }
  }

  #advance(task: Sliced, isLate?: () => boolean): void {
    const { done, cost } = advance(task, this.#budget, isLate);
    if (done) this.#tasks.shift();
    this.#budget = done ? this.#budget - cost : 0;
    this.#host.onProgress(cost === BLOCKED ? 0 : cost);
    if (cost === BLOCKED && this.#state === 'running') this.#pause('blocked');
  }

  #pause(state: 'paused' | 'blocked'): void {
    this.#state = state;
    this.#budget = this.#sliceCost;
    this.#host.timers.set('apply', state === 'blocked' ? BLOCKED_MS : 0, () => {
      const endMs = this.#host.nowMs() + SLICE_MS + ENTRY_MS * (this.#budget - this.#sliceCost);
      this.#runSlice(() => this.#host.nowMs() >= endMs);
      this.#host.endTurn();
    });
  }
}

function* asSliced(run: () => void): Sliced {
  run();
  yield 0;
}
