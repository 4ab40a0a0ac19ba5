/**
 * A hybrid logical clock's time consists of the highest physical time that a node knows, and a counter for events at
 * that physical time (Kulkarni, Demirbas, Madappa, Avva, Leone, "Logical Physical Clocks", 2014, figure 5).
 *
 * If one event can have influenced another, it has the lower time, as with Lamport's clock. The physical part is
 * never behind the node's own clock, and never ahead of the fastest clock that it has heard of. A node refuses times
 * that are too far ahead, so one wrong clock cannot move all others.
 */
export type HybridTime = {
  /** Milliseconds since 1970 (l in the paper). */
  readonly physicalMs: number;
  /** The number of earlier events at this physical time (c in the paper). */
  readonly logical: number;
};

/** The time before the first event. */
export const HYBRID_ZERO: HybridTime = { physicalMs: 0, logical: 0 };

/** The result of `receive`: the node's new time, or a refusal because the message's time is too far ahead. */
export type HybridReceipt =
  | { readonly accepted: true; readonly time: HybridTime }
  /** The message's time was `aheadMs` ahead of the wall clock, which is too far. The node's clock stays as it was. */
  | { readonly accepted: false; readonly aheadMs: number };

/**
 * Returns the time of a node's next local event, such as the sending of a message.
 *
 * @param nowMs the node's wall clock in milliseconds, which may stop or go back
 */
export function tick(last: HybridTime, nowMs: number): HybridTime {
  if (nowMs > last.physicalMs) return { physicalMs: nowMs, logical: 0 };
  return { physicalMs: last.physicalMs, logical: last.logical + 1 };
}

/**
 * Advances a node's clock past the time of a received message, unless that time is too far ahead of its wall clock.
 *
 * @param sentAt the sender's time when it sent the message
 * @param maxDriftMs how far the physical part of `sentAt` may be ahead of this node's wall clock
 */
export function receive(
  last: HybridTime,
  sentAt: HybridTime,
  nowMs: number,
  maxDriftMs: number,
): HybridReceipt {
  const aheadMs = sentAt.physicalMs - nowMs;
  if (aheadMs > maxDriftMs) return { accepted: false, aheadMs };
  const physicalMs = Math.max(last.physicalMs, sentAt.physicalMs, nowMs);
  // The new counter exceeds those of the two times that have this physical time. If neither has it, it starts at 0.
  const counters = [last, sentAt].filter((time) => time.physicalMs === physicalMs);
  const logical = Math.max(-1, ...counters.map((time) => time.logical)) + 1;
  return { accepted: true, time: { physicalMs, logical } };
}

/**
 * Compares two hybrid times, and returns a negative number if `a` is earlier. Two nodes may have the same time, so a
 * total order must also compare their names.
 */
export function compareHybrid(a: HybridTime, b: HybridTime): number {
  return a.physicalMs === b.physicalMs ? a.logical - b.logical : a.physicalMs - b.physicalMs;
}
