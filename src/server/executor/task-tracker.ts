import { createHook, executionAsyncResource } from 'node:async_hooks';
import { getHeapStatistics } from 'node:v8';
import type { Task } from '../../../machines/durable/executor.machine.ts';
import { board, currentTask } from '../../actors/executor/sandbox.ts';
import { formatLabel, IDLE, MODULE, type Note } from './messages.ts';

const TASK = Symbol('task');
type Resource = { [TASK]?: Task | undefined };

/** Allocations count only while this share of the heap's limit is in use. A task is reported once it has added as much. */
const HEAP_SHARE = 1 / 8;
/** The counts of allocated bytes start again when they cover this many tasks. */
const MAX_COUNTED = 10_000;

/**
 * Follows which task the executor's thread is running, across `await` and callbacks. It writes that to the task board,
 * so that the watchdog can name the culprit even during a native call.
 */
export class TaskTracker {
  /** The labels of the nested calls that run now, outermost first. */
  readonly #labels: string[] = [];
  readonly #write: ((note: Note) => void) | null;
  #label = IDLE;
  /** The bytes that each invocation has allocated, by its label. */
  readonly #allocated = new Map<string, number>();
  #mostAllocated = { label: IDLE, bytes: 0 };
  #usedBytes = 0;

  /** @param write if given, each switch is also written there, so that the node knows it after a sudden death */
  constructor(write: ((note: Note) => void) | null) {
    this.#write = write;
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

  /** The label of the code that runs now. */
  get label(): string {
    return this.#label;
  }

  /** @see SandboxOptions.onSwitch */
  readonly onSwitch = (task: Task | null): void => {
    if (task === null) this.#leave();
    else this.#enter(formatLabel(task));
  };

  /** Called from the event loop. An interrupted step may have left calls open. */
  onLoopTurn(): void {
    board.countLoopTurn();
    this.#labels.length = 0;
    this.#switchTo(IDLE);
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
    if (this.#write !== null) {
      this.#countAllocation(this.#write);
      this.#write({ running: label });
    }
    this.#label = label;
    board.label = label;
  }

  /** The heap can run out during any task. A leak is better found by the sum of what each invocation has allocated. */
  #countAllocation(write: (note: Note) => void): void {
    const heap = getHeapStatistics();
    const usedBytes = heap.used_heap_size + heap.external_memory;
    const grownBytes = usedBytes - this.#usedBytes;
    const label = this.#label;
    const minBytes = HEAP_SHARE * heap.heap_size_limit;
    this.#usedBytes = usedBytes;
    // A correct invocation that runs for days allocates much, too.
    if (usedBytes < minBytes) return this.#forgetAllocations(write);
    if (grownBytes <= 0 || !label.startsWith('0 ')) return;
    if (this.#allocated.size === MAX_COUNTED) this.#allocated.clear();
    const bytes = (this.#allocated.get(label) ?? 0) + grownBytes;
    this.#allocated.set(label, bytes);
    if (bytes <= Math.max(this.#mostAllocated.bytes, minBytes)) return;
    if (label !== this.#mostAllocated.label) write({ allocating: label });
    this.#mostAllocated = { label, bytes };
  }

  #forgetAllocations(write: (note: Note) => void): void {
    if (this.#allocated.size === 0) return;
    if (this.#mostAllocated.label !== IDLE) write({ allocating: IDLE });
    this.#allocated.clear();
    this.#mostAllocated = { label: IDLE, bytes: 0 };
  }
}
