/**
 * A clock that knows its own error (TrueTime: Corbett et al., "Spanner: Google's Globally-Distributed Database",
 * 2012, section 3), and commit wait (section 4.1.2).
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

/** TT.before(t): the time has certainly not come yet. */
export function isAhead(now: Interval, timestampMs: number): boolean {
  return timestampMs > now.latest;
}

/**
 * The timestamp of a commit ("Start"): not below true time, and above the last one of this node.
 *
 * @param last the last timestamp of this node in milliseconds; null before the first
 */
export function commitTimestamp(now: Interval, last: number | null): number {
  return last === null ? now.latest : Math.max(now.latest, last + 1);
}

/**
 * How long to wait before a commit is acknowledged ("Commit Wait"), in whole milliseconds. Then its timestamp has
 * certainly passed. For a new timestamp this is twice the error of the clock.
 */
export function commitWait(now: Interval, timestampMs: number): number {
  return hasPassed(now, timestampMs) ? 0 : Math.floor(timestampMs - now.earliest) + 1;
}
