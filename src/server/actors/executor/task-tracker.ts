import { createHook, executionAsyncResource } from 'node:async_hooks';
import { getHeapStatistics } from 'node:v8';
import type { ExecutorTask } from '../../../../machines/server/index.ts';
import { type ExecutorNote, formatLabel, IDLE, MODULE } from './messages.ts';
import { board, currentTask } from './sandbox.ts';

const TASK = Symbol('task');
type Resource = { [TASK]?: ExecutorTask | undefined };

/** Allocations are tracked once this fraction of the heap is in use. A task that allocates as much is reported. */
const TRACKING_HEAP_SHARE = 1 / 8;
/** The heap counts as full from this fraction of its limit on. The limit includes the young generation. */
const FULL_HEAP_SHARE = 0.7;
/** The maximum number of tasks whose allocations are tracked. When it is reached, all counts are reset. */
const MAX_TRACKED_TASKS = 10_000;

/**
 * Tracks which task (a step, an invocation or a call) the executor is running, across `await` and callbacks. It writes
 * the task's label to shared memory, so the watchdog can identify it even while the thread is in native code.
 */
export class TaskTracker {
  /** The stack of task labels for the nested calls that are running, outermost first. */
  readonly #labels: string[] = [];
  readonly #writeNote: ((note: ExecutorNote) => void) | null;
  #label = IDLE;
  /** The number of bytes that each actor's invocations have allocated, keyed by task label. */
  readonly #allocatedBytes = new Map<string, number>();
  #mostAllocated = { label: IDLE, bytes: 0 };
  #usedBytes = 0;

  /** @param write if given, it reports each task switch to the node, which then knows what ran before a sudden crash */
  constructor(write: ((note: ExecutorNote) => void) | null) {
    this.#writeNote = write;
    createHook({
      init(_id, _type, _trigger, resource: Resource) {
        const task = currentTask();
        if (task !== undefined || resource[TASK] !== undefined) resource[TASK] = task;
      },
      before: () => {
        const task = (executionAsyncResource() as Resource)[TASK];
        this.#enter(task === undefined ? MODULE : formatLabel(task));
      },
      after: () => this.#leave(),
    }).enable();
  }

  /** The label of the task that is running now. */
  get label(): string {
    return this.#label;
  }

  /** Called by the sandbox with a task when its user code starts running, and with null when it stops. */
  readonly onSwitch = (task: ExecutorTask | null): void => {
    if (task === null) this.#leave();
    else this.#enter(formatLabel(task));
  };

  /** Records that the event loop is alive, and clears the label stack, which an interrupted step leaves dirty. */
  onLoopTurn(): void {
    board.countLoopTurn();
    this.#labels.length = 0;
    this.#switchTo(IDLE);
  }

  /** Tells the watchdog whether the heap is almost full. Must be called between tasks. */
  measureHeap(): void {
    const heap = getHeapStatistics();
    board.isHeapFull = heap.used_heap_size > FULL_HEAP_SHARE * heap.heap_size_limit;
  }

  #enter(label: string): void {
    this.#labels.push(label);
    this.#switchTo(label);
  }

  #leave(): void {
    this.#labels.pop();
    this.#switchTo(this.#labels.at(-1) ?? IDLE);
  }

  #switchTo(label: string): void {
    if (label === this.#label) return;
    if (this.#writeNote !== null) {
      this.#countAllocation(this.#writeNote);
      this.#writeNote({ running: label });
    }
    this.#label = label;
    board.label = label;
  }

  /** Charges heap growth to the current invocation. This finds a leak, whereas any task can hit the heap limit. */
  #countAllocation(write: (note: ExecutorNote) => void): void {
    const heap = getHeapStatistics();
    const usedBytes = heap.used_heap_size + heap.external_memory;
    const grownBytes = usedBytes - this.#usedBytes;
    const label = this.#label;
    const minBytes = TRACKING_HEAP_SHARE * heap.heap_size_limit;
    this.#usedBytes = usedBytes;
    // Forget the counts while the heap is small, or a healthy long-running invocation would look like a leak.
    if (usedBytes < minBytes) return this.#forgetAllocations(write);
    if (grownBytes <= 0 || !label.startsWith('0 ')) return;
    if (this.#allocatedBytes.size === MAX_TRACKED_TASKS) this.#allocatedBytes.clear();
    const bytes = (this.#allocatedBytes.get(label) ?? 0) + grownBytes;
    this.#allocatedBytes.set(label, bytes);
    if (bytes <= Math.max(this.#mostAllocated.bytes, minBytes)) return;
    if (label !== this.#mostAllocated.label) write({ allocating: label });
    this.#mostAllocated = { label, bytes };
  }

  #forgetAllocations(write: (note: ExecutorNote) => void): void {
    if (this.#allocatedBytes.size === 0) return;
    if (this.#mostAllocated.label !== IDLE) write({ allocating: IDLE });
    this.#allocatedBytes.clear();
    this.#mostAllocated = { label: IDLE, bytes: 0 };
  }
}
