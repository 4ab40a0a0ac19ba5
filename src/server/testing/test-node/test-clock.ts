import { AsyncLocalStorage } from 'node:async_hooks';
import timers from 'node:timers/promises';
import { createVirtualDate } from '../../../core/host/virtual-globals.ts';

/** What a test node needs from the process: a `Date` for its machines, and timers that a test does not fake. */

/** The fake timers of test runners replace these functions later. */
const { setImmediate: realImmediate, setTimeout: realTimeout } = timers;

/** Resolves after all promises that need no input or output. */
export function awaitRealTurn(): Promise<void> {
  return realImmediate();
}

/** Resolves with true after this many real milliseconds, or with false when the signal is aborted. */
export function sleepReally(ms: number, signal: AbortSignal): Promise<boolean> {
  return realTimeout(ms, true, { signal }).catch(() => false);
}

/** The clock of the machine whose code runs now. */
const current = new AsyncLocalStorage<() => number>();
const open = new Set<MachineDate>();
let replaced: { readonly usual: DateConstructor; readonly virtual: DateConstructor } | null = null;

/** Shows a virtual time to some code, also after an `await`. All other code keeps its usual `Date`. */
export class MachineDate {
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  run<T>(call: () => T): T {
    open.add(this);
    // A test may install or remove fake timers at any time.
    if (Date !== replaced?.virtual) {
      const usual = Date;
      replaced = { usual, virtual: createVirtualDate(() => current.getStore()?.() ?? usual.now()) };
      globalThis.Date = replaced.virtual;
    }
    return current.run(this.#nowMs, call);
  }

  close(): void {
    open.delete(this);
    if (open.size === 0 && replaced !== null && Date === replaced.virtual) globalThis.Date = replaced.usual;
  }
}

/** Milliseconds since 1970, from a date, its text or such a number; NaN for a text that is no time. */
export function parseTime(time: Date | string | number = Date.now()): number {
  return new Date(time).getTime();
}
