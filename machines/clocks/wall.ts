/**
 * Timestamps from a node's wall clock. They always increase, even if the clock stops or goes back. They do not follow
 * the timestamps of other nodes: a node whose clock is behind keeps losing to one whose clock is ahead. That is the
 * weakness of last-writer-wins; a hybrid clock (hybrid.ts) does not have it.
 */

/** The last time that a JavaScript date can have, in seconds since 1970 (ECMA-262, "Time Values and Time Range"). */
export const MAX_TIMESTAMP_SECONDS = 8.64e12;

/** The distance of two timestamps if the clock has not moved: one microsecond. */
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

/** A microsecond after `ts`. For large numbers, where rounding would lose that, the next higher double. */
function timestampAfter(ts: number): number {
  const next = ts + STEP_SECONDS;
  return next > ts ? next : nextDouble(ts);
}

/** The next higher double of a non-negative one: its bits, read as an integer, plus one. */
function nextDouble(value: number): number {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  view.setBigUint64(0, view.getBigUint64(0) + 1n);
  return view.getFloat64(0);
}
