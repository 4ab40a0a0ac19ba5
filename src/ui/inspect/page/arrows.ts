import { eventText } from './labels.ts';
import { type Arrow, beganMs, type Picture } from './picture.ts';

/** What a diagram shows, and where. */
export type Scene = {
  readonly picture: Picture;
  readonly fromMs: number;
  /** The current moment. Later events are not drawn. */
  readonly toMs: number;
  readonly showsHeartbeats: boolean;
  readonly xOf: (name: string) => number | undefined;
  readonly yOf: (t: number) => number;
};

/** An arrow between the lines of two nodes in the sequence diagram. */
export type Placed = {
  readonly arrow: Arrow;
  /** The number of the copy, if the network has duplicated the message. */
  readonly copy: number;
  readonly x1: number;
  readonly y1: number;
  readonly x2: number;
  readonly y2: number;
  readonly isLost: boolean;
  /** Whether the message has not arrived yet. */
  readonly isOpen: boolean;
  /** Null if there is no room for it. */
  readonly name: string | null;
};

/** The most messages that are drawn at once. */
const MAX_DRAWN = 130;
/** If more messages than this are visible, their names are left out. */
const MAX_NAMED = 60;
/** The least vertical distance of names, and the approximate width of a letter, in pixels. */
const NAME_GAP = 15;
const LETTER = 5.8;
/** Steeper arrows get no name. */
const STEEPEST = 0.45;
/** The length of an arrow that begins or ends nowhere. */
const STUB = 34;

/** @returns the arrows of the visible messages, or of a sample, and how many messages each stands for */
export function placedArrows(scene: Scene): { readonly placed: readonly Placed[]; readonly each: number } {
  const { picture, fromMs, toMs, showsHeartbeats, xOf, yOf } = scene;
  const placed: Placed[] = [];
  for (const arrow of picture.arrowsIn(fromMs - LONGEST_MS, toMs)) {
    if (arrow.isHeartbeat && !arrow.isAck && !showsHeartbeats) continue;
    const start = beganMs(arrow);
    const [x1, x2] = [xOf(arrow.from), xOf(arrow.to)];
    if (x1 === undefined || x2 === undefined) continue;
    const place = (from: number, end: number, more: Partial<Placed> = {}) => {
      const lines = { x1, y1: yOf(from), x2, y2: yOf(end) };
      if (end >= fromMs)
        placed.push({ arrow, copy: 0, isLost: false, isOpen: false, name: null, ...lines, ...more });
    };
    const side = Math.sign(x2 - x1) * STUB;
    if (x1 === x2) place(start, start, { x1: x1 + STUB });
    else if (arrow.sentMs === null) place(start, start, { x1: x2 - side });
    else if (arrow.lost !== null && arrow.lost.t <= toMs)
      place(start, arrow.lost.t, { x2: x1 + (x2 - x1) * 0.62, isLost: true });
    else if (!arrow.receivedMs.some((t) => t <= toMs))
      place(start, Math.min(toMs, start + 40), { x2: x1 + side, isOpen: true });
    else
      arrow.receivedMs.forEach((t, copy) => {
        if (t <= toMs) place(start, t, { copy });
      });
  }
  const { items, each } = thinned(placed, MAX_DRAWN, ({ arrow }) => arrow);
  return { placed: items, each };
}

/** Adds names to arrows that are long enough for them, if the name does not cover an earlier one. */
export function withNames(placed: readonly Placed[]): Placed[] {
  const isCrowded = placed.filter(({ arrow }) => !arrow.isHeartbeat).length > MAX_NAMED;
  const taken: { readonly x: number; readonly y: number; readonly half: number }[] = [];
  return placed.map((place) => {
    const { arrow, x1, y1, x2, y2 } = place;
    const name = eventText(arrow.type);
    const half = (name.length * LETTER) / 2;
    const isToSelf = arrow.from === arrow.to;
    const x = isToSelf ? x1 + 4 + half : (x1 + x2) / 2;
    const y = (y1 + y2) / 2;
    const isSteep = Math.abs(y2 - y1) > Math.abs(x2 - x1) * STEEPEST;
    // The name of a level arrow may be longer, because nothing else is on its level.
    const isShort = y1 !== y2 && Math.abs(x2 - x1) < 2 * half + 16;
    const isCovered = taken.some(
      (other) => Math.abs(other.y - y) < NAME_GAP && Math.abs(other.x - x) < other.half + half,
    );
    if (arrow.isHeartbeat || isCrowded || isSteep || isShort || isCovered) return place;
    taken.push({ x, y, half });
    return { ...place, name };
  });
}

/** A message that is being delivered. */
export type Flight = {
  readonly arrow: Arrow;
  /** The share of its path that it has covered, from 0 to 1. */
  readonly progress: number;
  readonly isLost: boolean;
};

/** The share of its path at which a lost message is crossed out. */
const LOST_AT = 0.5;
/** Messages that were sent longer than this before the visible moment or period are not searched. */
const LONGEST_MS = 3000;
/** The most messages in the picture. */
const MAX_SHOWN = 48;

/**
 * The messages that are being delivered at a time.
 * @param leastMs the shortest time for which a message is shown, in the time of the run. Without it, fast messages
 * would not be visible
 */
export function flightsAt(picture: Picture, atMs: number, leastMs: number): Flight[] {
  const { typicalMs } = picture;
  const flights: Flight[] = [];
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
  return thinned(flights, MAX_SHOWN, ({ arrow }) => arrow).items;
}

/**
 * Selects at most about `limit` messages. Leaves out heartbeats first, and then keeps one in 2, 4, 8 … messages. The
 * choice depends only on the id of the message, so that a visible message stays visible.
 * @returns the selected ones, and how many messages each stands for
 */
export function thinned<Item>(
  items: readonly Item[],
  limit: number,
  arrowOf: (item: Item) => Arrow,
): { readonly items: Item[]; readonly each: number } {
  if (items.length <= limit) return { items: [...items], each: 1 };
  const important = items.filter((item) => !arrowOf(item).isHeartbeat);
  let each = 1;
  while (important.length / each > limit) each *= 2;
  return { items: important.filter((item) => scatter(arrowOf(item).id) < 1 / each), each };
}

/** A pseudo-random number from 0 to 1 that depends only on the id. */
function scatter(id: number): number {
  return (Math.imul(id, 0x9e3779b1) >>> 0) / 2 ** 32;
}
