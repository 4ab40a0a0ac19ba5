import type { Timers } from '../../runtime/ports.ts';
import { advance, SLICE_BUDGET, SLICE_MS, type Sliced } from '../../util/sliced.ts';
import { unlessCorrupt } from './state-items.ts';

/** An upper bound for the time that an ordinary entry takes, even on a busy machine. */
const MAX_MS_PER_ENTRY = 1;

/** A task yields this instead of a cost while it waits for the disk. It is resumed after `BLOCKED_RETRY_MS`. */
export const BLOCKED = Number.POSITIVE_INFINITY;
const BLOCKED_RETRY_MS = 20;

type ApplyQueueDependencies = {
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
  readonly #deps: ApplyQueueDependencies;
  readonly #sliceCost: number;
  readonly #tasks: Sliced[] = [];
  #state: 'idle' | 'running' | 'paused' | 'blocked' | 'stopped' = 'idle';
  /** The cost that is left in the current slice. During a pause, it is the size of the next slice. */
  #remainingBudget: number;

  constructor(deps: ApplyQueueDependencies, sliceCost = SLICE_BUDGET) {
    this.#deps = deps;
    this.#sliceCost = sliceCost;
    this.#remainingBudget = sliceCost;
  }

  get isIdle(): boolean {
    return this.#state === 'idle';
  }

  get isBlocked(): boolean {
    return this.#state === 'blocked';
  }

  /**
   * @param entryCount the number of log entries in the task. During a pause they lengthen the next slice, so that a
   * slow follower does not accept entries faster than it applies them
   */
  add(task: Sliced, entryCount = 0): void {
    this.#tasks.push(task);
    if (this.#state === 'paused') this.#remainingBudget += entryCount;
    if (this.#state === 'idle') this.#runSlice();
  }

  /** Adds a task that needs no pause. */
  addCallback(run: () => void): void {
    this.add(asSliced(run));
  }

  endTurn(): void {
    if (this.isIdle) this.#remainingBudget = this.#sliceCost;
  }

  /** Abandons all tasks permanently. The writes of an unfinished entry stay invisible. */
  stop(): void {
    this.#state = 'stopped';
    this.#deps.timers.clear('apply');
  }

  #runSlice(isPastDeadline?: () => boolean): void {
    this.#state = 'running';
    while (this.#state === 'running') {
      const [task] = this.#tasks;
      if (task === undefined) this.#state = 'idle';
      else if (this.#remainingBudget <= 0) this.#pause('paused');
      else unlessCorrupt(() => this.#advanceTask(task, isPastDeadline));
    }
  }

  #advanceTask(task: Sliced, isPastDeadline?: () => boolean): void {
    const { done, cost } = advance(task, this.#remainingBudget, isPastDeadline);
    if (done) this.#tasks.shift();
    this.#remainingBudget = done ? this.#remainingBudget - cost : 0;
    this.#deps.onProgress(cost === BLOCKED ? 0 : cost);
    if (cost === BLOCKED && this.#state === 'running') this.#pause('blocked');
  }

  #pause(state: 'paused' | 'blocked'): void {
    this.#state = state;
    this.#remainingBudget = this.#sliceCost;
    this.#deps.timers.set('apply', state === 'blocked' ? BLOCKED_RETRY_MS : 0, () => {
      const endMs =
        this.#deps.nowMs() + SLICE_MS + MAX_MS_PER_ENTRY * (this.#remainingBudget - this.#sliceCost);
      this.#runSlice(() => this.#deps.nowMs() >= endMs);
      this.#deps.endTurn();
    });
  }
}

function* asSliced(run: () => void): Sliced {
  run();
  yield 0;
}
