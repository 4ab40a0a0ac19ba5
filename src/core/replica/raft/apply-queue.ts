import type { Timers } from '../../runtime/ports.ts';
import { advance, SLICE_BUDGET, SLICE_MS, type Sliced } from '../../util/sliced.ts';
import { unlessCorrupt } from './state-items.ts';

/**
 * The time that is added to a slice's deadline for each entry that arrived during the pause before it. An ordinary
 * entry takes less than this to apply, even on a busy machine.
 */
const MAX_MS_PER_ENTRY = 1;

/**
 * A task yields this value instead of a cost to say that it waits for the disk. It resumes after `BLOCKED_RETRY_MS`.
 */
export const BLOCKED = Number.POSITIVE_INFINITY;
const BLOCKED_RETRY_MS = 20;

type ApplyQueueDependencies = {
  readonly timers: Timers;
  nowMs(): number;
  /** Called after each task and before each pause, with the cost of the work since the previous call. */
  onProgress(cost: number): void;
  endTurn(): void;
};

/**
 * Runs Raft's tasks on the replicated state in order: applying entries, serving reads, taking checkpoints and loading
 * snapshots.
 *
 * A task normally runs at once, but each turn of the event loop may do only a limited amount of work, called a slice.
 * The rest waits for the next turn, so that Raft can handle heartbeats and other messages during a long task.
 */
export class ApplyQueue {
  readonly #deps: ApplyQueueDependencies;
  readonly #sliceCost: number;
  readonly #tasks: Sliced[] = [];
  #state: 'idle' | 'running' | 'paused' | 'blocked' | 'stopped' = 'idle';
  /** The amount of work that the current slice may still do. During a pause, it is the budget of the next slice. */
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
   * Queues a task, and runs it at once if the queue is idle.
   * @param entryCount the number of log entries in the task. Entries that arrive during a pause enlarge the next slice,
   * so that a slow follower does not accept entries faster than it applies them
   */
  add(task: Sliced, entryCount = 0): void {
    this.#tasks.push(task);
    if (this.#state === 'paused') this.#remainingBudget += entryCount;
    if (this.#state === 'idle') this.#runSlice();
  }

  /** Queues a plain function as a task. It runs after all earlier tasks, and does not pause. */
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
