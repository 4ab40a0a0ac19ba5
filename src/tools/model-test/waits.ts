import { attempt, ImpossibleStep } from '../paths/moment.ts';
import type { Position } from './position.ts';
import type { Trail } from './trail.ts';

/** The waits that show whether an implementation starts and cancels its timers as the machine does. */

/** The end of a plan. If it had to end early, it has the reason, and the timers for which it has not waited. */
export type Progress = {
  readonly end: Position;
  readonly obstacle?: ImpossibleStep;
  readonly missedTimers?: readonly string[];
};

/** Waits for half of the time until the next timer. */
export function letTimePass(position: Position): Position {
  const { nowMs, dueMs } = position.trail.moment;
  return dueMs.size === 0
    ? position
    : position.waitUntil(Math.floor((nowMs + Math.min(...dueMs.values())) / 2));
}

/**
 * Waits for each timer that a step has cancelled, until just before and just after each that is new, and for those that
 * go on. If there is none, it waits for one that should not exist.
 */
export function awaitTimers(before: Trail, after: Trail, from: Position, longestDelayMs: number): Progress {
  const { nowMs, dueMs: running } = from.trail.moment;
  const earlier = before.moment.dueMs;
  const cancelled = [...earlier].filter(([id, ms]) => after.moment.dueMs.get(id) !== ms);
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
