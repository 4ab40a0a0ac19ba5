import type { Timers } from '../../core/runtime/ports.ts';
import { DueQueue } from '../../core/util/due-queue.ts';

/** A scheduled callback. If it is cancelled, `run` is null. */
export type Scheduled = {
  run: (() => void) | null;
  /** Draws another time for it. Absent if its time is not random. */
  drawMs?: () => number;
};

/** After this many times that have all passed, a callback keeps its time. */
const MAX_DRAWS = 100;

/** Virtual time: it stands still while a callback runs, and then jumps to the time of the next one. */
export class Schedule {
  readonly #queue = new DueQueue<Scheduled>();
  #nowMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** The current time in milliseconds, with three decimal places: `1234.567`. */
  get moment(): string {
    return this.#nowMs.toFixed(3);
  }

  /**
   * Calls `run` after `delayMs` of virtual time.
   * @param drawDelayMs the source of a random delay, for `redraw`
   */
  after(delayMs: number, run: () => void, drawDelayMs?: () => number): Scheduled {
    const fromMs = this.#nowMs;
    const scheduled = this.at(fromMs + delayMs, run);
    if (drawDelayMs !== undefined) scheduled.drawMs = () => fromMs + drawDelayMs();
    return scheduled;
  }

  /** Draws all random delays again that have not ended yet, under the condition that they end in the future. */
  redraw(): void {
    for (const scheduled of this.#queue.items) {
      const { drawMs } = scheduled;
      for (let draws = 0; drawMs && scheduled.run && draws < MAX_DRAWS; draws += 1) {
        const dueMs = drawMs();
        if (dueMs <= this.#nowMs) continue;
        this.at(dueMs, scheduled.run).drawMs = drawMs;
        this.cancel(scheduled);
      }
    }
  }

  /** Calls `run` at this time, which must not be in the past. */
  at(dueMs: number, run: () => void): Scheduled {
    const scheduled: Scheduled = { run };
    this.#queue.add(dueMs, scheduled);
    return scheduled;
  }

  /** Calls `run` at this time, after the callbacks of `at` and `after` for the same time. */
  last(dueMs: number, run: () => void): void {
    this.#queue.add(dueMs, { run }, true);
  }

  cancel(scheduled: Scheduled): void {
    scheduled.run = null;
  }

  /** Runs the next callback. @returns false if there is none until `untilMs` */
  runNext(untilMs: number): boolean {
    for (;;) {
      const dueMs = this.#queue.firstDueMs;
      if (dueMs === undefined || dueMs > untilMs) {
        this.#nowMs = Math.max(this.#nowMs, untilMs);
        return false;
      }
      const run = this.#queue.takeFirst()?.run;
      if (run === null || run === undefined) continue;
      this.#nowMs = dueMs;
      run();
      return true;
    }
  }
}

type Timer = { dueMs: number; fire: () => void; scheduledMs: number };

/**
 * The timers of a node in virtual time. Most are set again long before they expire. Then only the deadline of the timer
 * changes. The scheduled callback finds that it is too early, and is scheduled again.
 *
 * @param live runs the callback of a timer: at the end of a pause if the node is paused, and never after a crash
 */
export function simulatedTimers(schedule: Schedule, live: (run: () => void) => void): Timers {
  const armed = new Map<string, Timer>();

  function arm(name: string, timer: Timer): void {
    timer.scheduledMs = timer.dueMs;
    schedule.at(timer.dueMs, () => {
      if (armed.get(name) !== timer) return;
      // The timer has a later deadline now. This is also checked during a pause: otherwise the timer would fire before
      // others with earlier deadlines.
      if (timer.dueMs > schedule.nowMs) return arm(name, timer);
      live(() => expire(name, timer));
    });
  }

  function expire(name: string, timer: Timer): void {
    // During a pause, the timer may have been cleared, set to a later deadline, or replaced by an earlier one.
    if (armed.get(name) !== timer) return;
    if (timer.dueMs > schedule.nowMs) return arm(name, timer);
    armed.delete(name);
    timer.fire();
  }

  return {
    clear: (name) => {
      armed.delete(name);
    },
    set: (name, delayMs, fire) => {
      const dueMs = schedule.nowMs + delayMs;
      const before = armed.get(name);
      if (before !== undefined && before.scheduledMs <= dueMs) {
        before.dueMs = dueMs;
        before.fire = fire;
        return;
      }
      const timer: Timer = { dueMs, fire, scheduledMs: dueMs };
      armed.set(name, timer);
      arm(name, timer);
    },
  };
}
