import { type AsyncHook, AsyncLocalStorage, createHook, executionAsyncResource } from 'node:async_hooks';
import { enter, readRealMs } from '../../../core/platform/index.ts';
import { openWorld } from '../../../tools/model-test/index.ts';

/** What a test node needs from the process: clocks for its machines. */

/** One call into the user's code, with all that it awaits. */
type Call = { isStep: boolean; hasRead: boolean };
/** When a real timer was set or has last fired, on the machines' clock and on the real one. */
type TimerStart = { readonly call: Call; readonly ms: number; readonly realMs: number };

export type OpenClock = Disposable & { run<T>(isStep: boolean, call: () => T): T };

/**
 * Shows the time of a test node to its machines, also after an `await`. Promises do real work, so their timers and
 * random numbers stay real. Code that reads a clock and then waits for a timer must see that time pass, or it may wait
 * forever. So such a timer moves the clocks of all asynchronous code ahead, until the node's clock has caught up.
 */
export class MachineClock {
  readonly #nowMs: () => number;
  /** The time at which the monotonic clock was 0. It goes on from the real one, which a module may have read. */
  readonly #originMs: number;
  /** The latest time to which a timer has moved the clocks. */
  #reachedMs = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#originMs = nowMs() - Math.ceil(performance.now());
  }

  /** Code that still runs after the result is disposed sees the real time. */
  open(): OpenClock {
    let isOpen = true;
    const calls = new AsyncLocalStorage<Call>();
    const hook = this.#followTimers(calls).enable();
    const world = openWorld({
      read: (source) => {
        if (!isOpen || (source !== 'Date.now()' && source !== 'performance.now()')) return undefined;
        const call = calls.getStore();
        if (call !== undefined) call.hasRead = true;
        const ms = call?.isStep ? this.#nowMs() : this.#readMs();
        return source === 'Date.now()' ? ms : ms - this.#originMs;
      },
    });
    return {
      run(isStep, run) {
        const call = { isStep, hasRead: false };
        try {
          return calls.run(call, () => world.run(run));
        } finally {
          call.isStep = false;
        }
      },
      [Symbol.dispose]() {
        isOpen = false;
        hook.disable();
        world[Symbol.dispose]();
      },
    };
  }

  #readMs(): number {
    return Math.max(this.#nowMs(), this.#reachedMs);
  }

  /** A hook sees every way to set a timer, also a function that a library has kept since it was loaded. */
  #followTimers(calls: AsyncLocalStorage<Call>): AsyncHook {
    const starts = new WeakMap<object, TimerStart>();
    const begin = (timer: object, call: Call) =>
      starts.set(timer, { call, ms: this.#readMs(), realMs: enter(null, readRealMs) });
    return createHook({
      trackPromises: false,
      init(_id, type, _trigger, resource) {
        const call = type === 'Timeout' ? calls.getStore() : undefined;
        if (call !== undefined) begin(resource, call);
      },
      before: () => {
        const timer = executionAsyncResource() as NodeJS.Timeout;
        const start = starts.get(timer);
        if (start === undefined) return;
        // Libraries unref the timers of their housekeeping, for which no code waits.
        if (start.call.hasRead && timer.hasRef())
          this.#reachedMs = Math.max(
            this.#reachedMs,
            start.ms + Math.ceil(enter(null, readRealMs) - start.realMs),
          );
        begin(timer, start.call);
      },
    });
  }
}

/** Milliseconds since 1970, from a date, its text or such a number; NaN for a text that is no time. */
export function parseTime(time: Date | string | number = Date.now()): number {
  return new Date(time).getTime();
}
