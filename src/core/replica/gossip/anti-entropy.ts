import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import {
  type Findings,
  NOTHING,
  type Prefix,
  type RangeDigests,
  type RangeList,
  type Summary,
} from '../../../../machines/gossip/messages.ts';
import { formatLanes } from './digest-trie.ts';
import { type Items, readPackedItem } from './items.ts';

/**
 * This file implements anti-entropy with a Merkle tree, which finds the items in which two nodes differ without listing
 * all items. One node sends its root digest. If the peer's differs, the peer responds with the digests of sixteen
 * subranges. Both descend into the ranges that differ, until a range is small enough to list its items. From that list,
 * a node knows which items to send and which to request.
 *
 * A reply depends only on the request and on the items, so the replying node keeps no state.
 */

/** A range with at most this many items is sent as a list of item hashes instead of being split into subranges. */
const MAX_ITEMS_TO_LIST = 16;
/** The maximum number of items in one list. A larger range, possible only if many ids collide, takes several lists. */
const MAX_LIST_ITEMS = 512;
/** The approximate size limit of a message. A single larger item is sent in a message of its own. */
export const MESSAGE_BYTES = 256 * 1024;

const MAX_UTF8_BYTES_PER_UNIT = 3;

/**
 * The number of anti-entropy rounds on one range of items that may be cut short by the message size limit. After that
 * many, the sync splits the range into its 16 subranges, and compares them one at a time.
 */
const MAX_TRUNCATED_ROUNDS = 16;

/**
 * Tracks one sync: a full anti-entropy comparison of this node's items with those of one peer. When it is complete,
 * each node has every item that the other had when it began.
 *
 * A sync takes one round, unless the nodes differ widely and it has to proceed range by range. It never returns to a
 * finished range, so it ends even if clients write faster than one round can compare.
 */
export class PeerSync {
  /** This node's version vector over all keys (see `NodeClock`) when the sync began. */
  readonly clock: VersionVector;
  /** The monotonic time at which the sync began. */
  readonly startedAtMs: number;
  /** The state that the peer reported in its first response, including its version vector; null until then. */
  peerSummary: Summary | null = null;
  /** The hash ranges that are still to be compared, as a stack whose last element is the current range. */
  readonly #ranges: Prefix[] = [''];
  #truncatedRounds = 0;

  constructor(clock: VersionVector, startedAtMs: number) {
    this.startedAtMs = startedAtMs;
    this.clock = clock;
  }

  /** The range of items that the next round compares, as a hexadecimal prefix of their hashes; '' for all items. */
  get range(): Prefix {
    return this.#ranges.at(-1) ?? '';
  }

  get isComplete(): boolean {
    return this.#ranges.length === 0;
  }

  endRound(isTruncated: boolean): void {
    const { range } = this;
    this.#truncatedRounds += 1;
    if (isTruncated && (this.#truncatedRounds < MAX_TRUNCATED_ROUNDS || range.length === 8)) return;
    this.#truncatedRounds = 0;
    this.#ranges.pop();
    if (isTruncated)
      this.#ranges.push(...Array.from({ length: 16 }, (_, digit) => range + digit.toString(16)));
  }
}

/** Builds the first message of an anti-entropy round, which contains only the digest of its range. */
export function startComparison(items: Items, range: Prefix = ''): Findings {
  return { ...NOTHING, ranges: [[range, [items.shared.digest(range)]]] };
}

/**
 * Computes the reply to a peer's anti-entropy message. The caller must first merge the items in `request`.
 *
 * @param round rotates the order of the ranges, so that a full message does not omit the same items in every round
 */
export function computeReply(items: Items, request: Findings, round: number): Findings {
  const draft = new MessageDraft(items);
  for (const id of request.wants) draft.addItem(id);
  for (const list of request.lists) compareList(items, list, draft);
  for (const part of rotate(request.ranges, round)) compareRange(items, part, round, draft);
  return draft.toFindings();
}

/** Collects the content of one message, up to its size limit. */
class MessageDraft {
  readonly #items: Items;
  readonly #addedItems = new Map<string, string>();
  readonly #requestedIds = new Set<string>();
  readonly #ranges: RangeDigests[] = [];
  readonly #lists: RangeList[] = [];
  #bytes = 0;
  /** The total size of the items that were read for this message, but did not fit into it. */
  #omittedBytes = 0;
  #isTruncated = false;

  constructor(items: Items) {
    this.#items = items;
  }

  /**
   * Adds `bytes` to the size of the message and returns true, or returns false if that would exceed `MESSAGE_BYTES`.
   * The first addition always succeeds, so that an oversized item can still be sent.
   */
  #tryReserve(bytes: number): boolean {
    if (this.#bytes > 0 && this.#bytes + bytes > MESSAGE_BYTES) {
      this.#isTruncated = true;
      return false;
    }
    this.#bytes += bytes;
    return true;
  }

  /** Adds an item to the message. Returns false if the message is full. */
  addItem(id: string): boolean {
    if (this.#addedItems.has(id) || this.#items.isSyncStopped(id)) return true;
    // Stop reading items once the message is clearly full. A request can name thousands, and each costs a disk read.
    if (this.#omittedBytes > MESSAGE_BYTES) return false;
    const text = this.#items.text(id);
    if (text === null) return true;
    const bytes = itemBytes(id, text);
    if (!this.#tryReserve(bytes)) {
      this.#omittedBytes += bytes;
      return false;
    }
    this.#addedItems.set(id, text);
    return true;
  }

  /**
   * Adds an item and a request for the peer's version of it, or neither if the message is full. If the request could be
   * cut off alone, large items could keep this node from ever receiving the peer's version.
   */
  addItemAndRequest(id: string): void {
    if (!this.addItem(id)) return;
    this.#bytes += wantBytes(id);
    this.#requestedIds.add(id);
  }

  addItemsInRange(range: string): void {
    for (const [id] of this.#items.shared.entries(range)) if (!this.addItem(id)) return;
  }

  requestItem(id: string): void {
    if (!this.#requestedIds.has(id) && this.#tryReserve(wantBytes(id))) this.#requestedIds.add(id);
  }

  addSubrangeDigests(range: string): void {
    if (this.#tryReserve(16 * 19 + 16)) this.#ranges.push([range, this.#items.shared.digests(range)]);
  }

  addHashList(range: string): void {
    const sortedItems = [...this.#items.shared.entries(range)].sort(([a], [b]) => (a < b ? -1 : 1));
    for (let offset = 0; offset === 0 || offset < sortedItems.length; offset += MAX_LIST_ITEMS) {
      const part = sortedItems.slice(offset, offset + MAX_LIST_ITEMS);
      const from = offset === 0 ? '' : (part[0]?.[0] ?? '');
      const until = sortedItems[offset + MAX_LIST_ITEMS]?.[0] ?? null;
      const bytes = part.reduce(
        (sum, [id]) => sum + textBytes(id) + 25,
        60 + textBytes(from + (until ?? '')),
      );
      if (!this.#tryReserve(bytes)) return;
      const entries = part.map(([id, hash]) => [id, formatLanes(hash)] as const);
      this.#lists.push({ range, from, until, entries });
    }
  }

  toFindings(): Findings {
    return {
      ranges: this.#ranges,
      lists: this.#lists,
      items: [...this.#addedItems].map(([id, text]) => readPackedItem(id, text)),
      wants: [...this.#requestedIds],
      cut: this.#isTruncated,
    };
  }
}

function compareRange(
  items: Items,
  [range, digests]: RangeDigests,
  round: number,
  draft: MessageDraft,
): void {
  const parts = digests.map((digest, i) => ({
    part: digests.length === 1 ? range : range + i.toString(16),
    digest,
  }));
  for (const { part, digest } of rotate(parts, round)) {
    if (items.shared.digest(part) === digest) continue;
    // An empty digest means that the peer has no items in this range. A range is a prefix of an 8-digit hash, so a
    // range with all 8 digits cannot be split further.
    if (digest === '') draft.addItemsInRange(part);
    else if (items.shared.count(part) <= MAX_ITEMS_TO_LIST || part.length === 8) draft.addHashList(part);
    else draft.addSubrangeDigests(part);
  }
}

function compareList(items: Items, { range, from, until, entries }: RangeList, draft: MessageDraft): void {
  const peerHashes = new Map(entries);
  for (const [id, hash] of items.shared.entries(range)) {
    if (id < from || (until !== null && id >= until)) continue;
    if (!peerHashes.has(id)) draft.addItem(id);
    else if (peerHashes.get(id) !== formatLanes(hash)) draft.addItemAndRequest(id);
  }
  for (const [id, hash] of entries) if (items.hash(id) !== hash) draft.requestItem(id);
}

function rotate<T>(list: readonly T[], steps: number): readonly T[] {
  const offset = list.length === 0 ? 0 : steps % list.length;
  return [...list.slice(offset), ...list.slice(0, offset)];
}

/** The approximate size of an item in a message. */
export function itemBytes(id: string, text: string): number {
  return 64 + textBytes(id) + textBytes(text);
}

/** The approximate size of a request for an item in a message. */
function wantBytes(id: string): number {
  return textBytes(id) + 3;
}

/** Estimates the size of a string as JSON in UTF-8. Quotes and backslashes count twice, because they are escaped. */
function textBytes(text: string): number {
  let bytes = 0;
  for (let offset = 0; offset < text.length; offset += 1) {
    const unit = text.charCodeAt(offset);
    bytes += unit === 0x22 || unit === 0x5c ? 2 : unit < 0x80 ? 1 : MAX_UTF8_BYTES_PER_UNIT;
  }
  return bytes;
}
