/**
 * This file issues the timestamps for last-writer-wins from a node's wall clock. They always increase, even if the
 * clock stops or goes back. They do not follow the timestamps of other nodes, so the writes of a node whose clock is
 * behind keep losing to those of a node whose clock is ahead. A hybrid clock (hybrid.ts) does not have this weakness.
 */

/** The last time that a JavaScript date can have, in seconds since 1970 (ECMA-262, "Time Values and Time Range"). */
export const MAX_TIMESTAMP_SECONDS = 8.64e12;

/** The amount by which a timestamp exceeds the previous one if the clock has not advanced: one microsecond. */
const STEP_SECONDS = 1e-6;

/**
 * The next timestamp of a node.
 *
 * @param nowMs the wall clock in milliseconds since 1970, which may have a fraction
 * @param last the last timestamp of this node in seconds; null before the first
 * @returns seconds since 1970, in [0, MAX_TIMESTAMP_SECONDS], above `last` unless that is the maximum
 */
export function nextTimestamp(nowMs: number, last: number | null): number {
  const now = nowMs / 1000;
  const next = last === null ? now : Math.max(now, timestampAfter(last));
  return Math.min(Math.max(next, 0), MAX_TIMESTAMP_SECONDS);
}

/** Returns `ts` plus a microsecond, or the next higher double if `ts` is so large that rounding would lose the step. */
function timestampAfter(ts: number): number {
  const next = ts + STEP_SECONDS;
  return next > ts ? next : nextDouble(ts);
}

/** Returns the smallest double above a non-negative `value`, by adding one to its bits as an integer. */
function nextDouble(value: number): number {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  view.setBigUint64(0, view.getBigUint64(0) + 1n);
  return view.getFloat64(0);
}
