/**
 * An interval is the reading of a clock that knows its own error: true time lies between its bounds. This file models
 * TrueTime and commit wait (Corbett et al., "Spanner: Google's Globally-Distributed Database", 2012, sections 3 and
 * 4.1.2).
 *
 * If each clock is within its error bound, and each write is acknowledged after its commit wait, then a write that
 * starts after another was acknowledged has the higher timestamp. If a clock is further off than its bound, this
 * fails unnoticed.
 */
export type Interval = {
  /** The lower bound on true time, in milliseconds. */
  readonly earliest: number;
  /** The upper bound on true time, in milliseconds. */
  readonly latest: number;
};

/** TT.now(): the interval that contains true time, if the clock is at most `errorMs` off. */
export function interval(nowMs: number, errorMs: number): Interval {
  return { earliest: nowMs - errorMs, latest: nowMs + errorMs };
}

/** TT.after(t): the time has certainly passed. */
export function hasPassed(now: Interval, timestampMs: number): boolean {
  return timestampMs < now.earliest;
}

/** Whether a timestamp is certainly in the future. This is `TT.before(t)` of Spanner's TrueTime. */
export function isAhead(now: Interval, timestampMs: number): boolean {
  return timestampMs > now.latest;
}

/**
 * Chooses the timestamp of a commit by Spanner's "Start" rule. It is not below true time, and is above the last
 * timestamp of this node.
 *
 * @param last the last timestamp of this node in milliseconds; null before the first
 */
export function commitTimestamp(now: Interval, last: number | null): number {
  return last === null ? now.latest : Math.max(now.latest, last + 1);
}

/**
 * Returns how many whole milliseconds a node must wait before it acknowledges a commit, by Spanner's "Commit Wait"
 * rule. After that, the timestamp has certainly passed. For a new timestamp, the wait is twice the error of the clock.
 */
export function commitWait(now: Interval, timestampMs: number): number {
  return hasPassed(now, timestampMs) ? 0 : Math.floor(timestampMs - now.earliest) + 1;
}
