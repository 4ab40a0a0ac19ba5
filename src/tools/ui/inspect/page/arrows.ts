import { type Arrow, beganMs, type Picture } from './picture.ts';

/** Older messages are not searched for the diagram. */
const SEARCHED_MS = 60_000;

/** The messages that were sent or delivered last before a time, in the order of sending. */
export function latestArrows(
  picture: Picture,
  toMs: number,
  limit: number,
  withHeartbeats: boolean,
): Arrow[] {
  const arrows = picture
    .arrowsIn(toMs - SEARCHED_MS, toMs)
    .filter(({ isHeartbeat, isAck }) => withHeartbeats || !isHeartbeat || isAck);
  const lastMs = (arrow: Arrow) => arrow.receivedMs.findLast((t) => t <= toMs) ?? beganMs(arrow);
  const latest = new Set(arrows.toSorted((a, b) => lastMs(a) - lastMs(b)).slice(-limit));
  return arrows.filter((arrow) => latest.has(arrow));
}

/** A message that is being delivered. */
export type MessageInFlight = {
  readonly arrow: Arrow;
  /** The share of its path that it has covered, from 0 to 1. */
  readonly progress: number;
  readonly isLost: boolean;
};

/** The share of its path at which a lost message is crossed out. */
const LOST_AT = 0.5;
/** Messages that were sent longer than this before the visible moment are not searched. */
const LONGEST_MS = 3000;
/** The most messages in the picture. */
const MAX_SHOWN = 48;

/**
 * The messages that are being delivered at a time.
 * @param leastMs the shortest time for which a message is shown, in the time of the run. Without it, fast messages
 * would not be visible
 */
export function flightsAt(picture: Picture, atMs: number, leastMs: number): MessageInFlight[] {
  const { typicalMs } = picture;
  const flights: MessageInFlight[] = [];
  for (const arrow of picture.arrowsIn(atMs - LONGEST_MS, atMs)) {
    const sinceMs = atMs - beganMs(arrow);
    if (arrow.lost !== null) {
      const share = sinceMs / Math.max(leastMs, typicalMs);
      if (share < 1) flights.push({ arrow, progress: Math.min(LOST_AT, share), isLost: share >= LOST_AT });
      continue;
    }
    const takesMs = arrow.receivedMs.map((t) => t - beganMs(arrow));
    // The arrival of this message is not known yet, so its duration is estimated.
    const isOpen = takesMs.length === 0;
    for (const tookMs of isOpen ? [typicalMs * 2] : takesMs) {
      const progress = sinceMs / Math.max(leastMs, tookMs);
      if (progress < 1) flights.push({ arrow, progress, isLost: false });
    }
  }
  return thinned(flights);
}

/**
 * Selects about `MAX_SHOWN` messages at most. Leaves out heartbeats first, and then keeps one in 2, 4, 8 … messages. The
 * choice depends only on the id of the message, so that a visible message stays visible.
 */
function thinned(flights: MessageInFlight[]): MessageInFlight[] {
  if (flights.length <= MAX_SHOWN) return flights;
  const important = flights.filter(({ arrow }) => !arrow.isHeartbeat);
  let each = 1;
  while (important.length / each > MAX_SHOWN) each *= 2;
  return important.filter(({ arrow }) => scatter(arrow.id) < 1 / each);
}

/** A pseudo-random number from 0 to 1 that depends only on the id. */
function scatter(id: number): number {
  return (Math.imul(id, 0x9e3779b1) >>> 0) / 2 ** 32;
}
