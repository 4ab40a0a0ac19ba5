import { type AsyncHook, AsyncLocalStorage, createHook, executionAsyncResource } from 'node:async_hooks';
import { enter, readRealMs } from '../../../core/platform/index.ts';
import { openWorld } from '../../../tools/model-test/index.ts';

/** What a test node needs from the process: clocks for its machines. */

/** One call into the user's code, with all that it awaits. */
type Call = {
  isStep: boolean;
  /** How many timers had fired when it last read a clock. */
  timersAtRead?: number;
  /** The latest time at which one of its timers has fired. */
  wokeMs: number;
};
/** When a real timer was set or has last fired, on the machines' clock and on the real one. */
type TimerStart = { readonly call: Call; readonly ms: number; readonly realMs: number };

export type OpenClock = Disposable & { run<T>(isStep: boolean, call: () => T): T };

/**
 * Shows the time of a test node to its machines, also after an `await`. Promises do real work, so their timers and
 * random numbers stay real. Code that reads a clock and then waits for a timer must see that time pass, or it may wait
 * forever. So when a call reads a clock again after such a timer, the clocks of all asynchronous code move ahead, until
 * the node's clock has caught up. The timer alone moves nothing, or the delay of a mock would show in later calls.
 */
export class MachineClock {
  readonly #nowMs: () => number;
  /** The time at which the monotonic clock was 0. It goes on from the real one, which a module may have read. */
  readonly #originMs: number;
  /** The number of timers that have fired in calls that had read a clock, and the latest time of one. */
  #firedTimers = 0;
  #firedMs = 0;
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
        if (call !== undefined) this.#recordRead(call);
        const ms = call?.isStep ? this.#nowMs() : this.#readMs();
        return source === 'Date.now()' ? ms : ms - this.#originMs;
      },
    });
    return {
      run(isStep, run) {
        const call = { isStep, wokeMs: 0 };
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

  #recordRead(call: Call): void {
    if (call.timersAtRead !== undefined && call.timersAtRead < this.#firedTimers)
      this.#reachedMs = this.#firedMs;
    call.timersAtRead = this.#firedTimers;
  }

  #readMs(): number {
    return Math.max(this.#nowMs(), this.#reachedMs);
  }

  /** A hook sees every way to set a timer, also a function that a library has kept since it was loaded. */
  #followTimers(calls: AsyncLocalStorage<Call>): AsyncHook {
    const starts = new WeakMap<object, TimerStart>();
    const begin = (timer: object, call: Call) =>
      starts.set(timer, { call, ms: Math.max(this.#readMs(), call.wokeMs), realMs: enter(null, readRealMs) });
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
        const { call, ms, realMs } = start;
        // Libraries unref the timers of their housekeeping, for which no code waits.
        if (call.timersAtRead !== undefined && timer.hasRef()) {
          call.wokeMs = Math.max(call.wokeMs, ms + Math.ceil(enter(null, readRealMs) - realMs));
          this.#firedMs = Math.max(this.#firedMs, call.wokeMs);
          this.#firedTimers += 1;
        }
        begin(timer, call);
      },
    });
  }
}

/** Milliseconds since 1970, from a date, its text or such a number; NaN for a text that is no time. */
export function parseTime(time: Date | string | number = Date.now()): number {
  return new Date(time).getTime();
}
