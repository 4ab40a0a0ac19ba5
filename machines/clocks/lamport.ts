/**
 * Lamport's logical clock (Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", 1978). Each
 * node counts its events, and moves its count past that of every message that it receives.
 *
 * If one event can have influenced another, it has the lower time. The reverse does not hold: the clock also orders
 * concurrent events, and cannot tell that they were concurrent.
 */
export type LamportTime = number;

/**
 * A stamp is the Lamport time of an event with the name of its node. No node has two events at one time, so stamps
 * order all events totally.
 */
export type LamportStamp = { readonly time: LamportTime; readonly node: string };

/** Rule IR1: the time of a node's next event, which may be the sending of a message. */
export function tick(time: LamportTime): LamportTime {
  return time + 1;
}

/** Rule IR2: the time at which a node receives a message that was sent at `sentAt`. */
export function receive(time: LamportTime, sentAt: LamportTime): LamportTime {
  return tick(Math.max(time, sentAt));
}

/** Lamport's total order: by time, then by the node's name (in code units). Negative if `a` comes first. */
export function compareStamps(a: LamportStamp, b: LamportStamp): number {
  if (a.time !== b.time) return a.time - b.time;
  if (a.node === b.node) return 0;
  return a.node < b.node ? -1 : 1;
}
