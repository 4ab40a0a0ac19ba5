import { attempt, ImpossibleStep } from '../paths/timed-visit.ts';
import type { TestPath } from './test-path.ts';
import type { Tour } from './tour.ts';

/** The waits that show whether an implementation starts and cancels its timers as the machine does. */

/** The end of a plan. If it had to end early, it has the reason, and the timers for which it has not waited. */
export type Progress = {
  readonly end: Tour;
  readonly obstacle?: ImpossibleStep;
  readonly missedTimers?: readonly string[];
};

/** Waits for half of the time until the next timer. */
export function letTimePass(tour: Tour): Tour {
  const { nowMs, dueMs } = tour.path.timed;
  return dueMs.size === 0 ? tour : tour.waitUntil(Math.floor((nowMs + Math.min(...dueMs.values())) / 2));
}

/**
 * Waits until each timer is due that a step has cancelled, started or left running, and also until just before a new
 * one is due. If there is no such timer, waits for the chart's longest delay, to expose a stray timer.
 */
export function awaitTimers(before: TestPath, after: TestPath, from: Tour, longestDelayMs: number): Progress {
  const { nowMs, dueMs: running } = from.path.timed;
  const earlier = before.timed.dueMs;
  const cancelled = [...earlier].filter(([id, ms]) => after.timed.dueMs.get(id) !== ms);
  const others = [...running].flatMap(([id, ms]) =>
    (earlier.get(id) === ms ? [ms] : [ms - 1, ms]).map((timeMs) => [id, timeMs] as const),
  );
  const times = [...cancelled, ...others].filter(([, ms]) => ms > nowMs).sort((a, b) => a[1] - b[1]);
  if (times.length === 0) return { end: from.waitUntil(nowMs + longestDelayMs) };
  let end = from;
  for (const [index, [, ms]] of times.entries()) {
    const next = attempt(() => end.waitUntil(ms));
    if (next instanceof ImpossibleStep)
      return { end, obstacle: next, missedTimers: times.slice(index).map(([id]) => id) };
    end = next;
  }
  return { end };
}
