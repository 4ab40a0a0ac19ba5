import {
  type Findings,
  NOTHING,
  type RangeDigests,
  type RangeList,
} from '../../../machines/gossip/messages.ts';
import { formatLanes, hashItem } from './digest-trie.ts';
import { type Items, readItem } from './items.ts';

/**
 * Finds the items in which two nodes differ, without sending a list of all items. One node sends the digest of
 * everything. If the other has another digest, it answers with the digests of sixteen parts. The two continue with
 * the parts that differ, until a part is small enough for a list of its items. With the list, a node knows which
 * items to send and which to request.
 *
 * An answer depends only on the question and on the items, so the answering node keeps no state.
 */

/** A range with at most this many items is listed instead of divided. */
const LIST_MAX = 16;
/** The most items in one list. Only ranges of colliding hashes have more items. */
const LIST_PART = 512;
/** The approximate limit of a message. A single item that is larger still gets a message of its own. */
export const MESSAGE_BYTES = 256 * 1024;

const UTF8_WORST = 3;

/** The first question of a comparison. */
export function opening(items: Items): Findings {
  return { ...NOTHING, ranges: [['', [items.shared.digest('')]]] };
}

/**
 * Answers one step of a comparison. The items of the question must have been merged before.
 *
 * @param round selects where the answer begins, so that successive rounds leave out different items if a message is
 *   full
 */
export function answer(items: Items, asked: Findings, round: number): Findings {
  const draft = new Draft(items);
  for (const id of asked.wants) draft.ship(id);
  for (const list of asked.lists) compareList(items, list, draft);
  for (const part of turned(asked.ranges, round)) compareRange(items, part, round, draft);
  return draft.findings();
}

/** Collects the content of one message, up to its size limit. */
class Draft {
  readonly #items: Items;
  readonly #shipped = new Map<string, string>();
  readonly #wants = new Set<string>();
  readonly #ranges: RangeDigests[] = [];
  readonly #lists: RangeList[] = [];
  #bytes = 0;
  #cut = false;

  constructor(items: Items) {
    this.#items = items;
  }

  /** Whether something of this size still fits. An empty message accepts any size. */
  #hasRoom(bytes: number): boolean {
    if (this.#bytes > 0 && this.#bytes + bytes > MESSAGE_BYTES) {
      this.#cut = true;
      return false;
    }
    this.#bytes += bytes;
    return true;
  }

  /** @returns false if the message is full */
  ship(id: string): boolean {
    const text = this.#items.shared.get(id);
    if (text === null || this.#shipped.has(id)) return true;
    if (!this.#hasRoom(itemBytes(id, text))) return false;
    this.#shipped.set(id, text);
    return true;
  }

  shipAll(range: string): void {
    for (const [id] of this.#items.shared.entries(range)) if (!this.ship(id)) return;
  }

  want(id: string): void {
    if (!this.#wants.has(id) && this.#hasRoom(textBytes(id) + 3)) this.#wants.add(id);
  }

  divide(range: string): void {
    if (this.#hasRoom(16 * 19 + 16)) this.#ranges.push([range, this.#items.shared.digests(range)]);
  }

  list(range: string): void {
    const all = [...this.#items.shared.entries(range)].sort(([a], [b]) => (a < b ? -1 : 1));
    for (let at = 0; at === 0 || at < all.length; at += LIST_PART) {
      const part = all.slice(at, at + LIST_PART);
      const from = at === 0 ? '' : (part[0]?.[0] ?? '');
      const until = all[at + LIST_PART]?.[0] ?? null;
      const bytes = part.reduce(
        (sum, [id]) => sum + textBytes(id) + 25,
        60 + textBytes(from + (until ?? '')),
      );
      if (!this.#hasRoom(bytes)) return;
      const entries = part.map(([id, text]) => [id, formatLanes(hashItem(id, text))] as const);
      this.#lists.push({ range, from, until, entries });
    }
  }

  findings(): Findings {
    return {
      ranges: this.#ranges,
      lists: this.#lists,
      items: [...this.#shipped].map(([id, text]) => readItem(id, text)),
      wants: [...this.#wants],
      cut: this.#cut,
    };
  }
}

function compareRange(items: Items, [range, digests]: RangeDigests, round: number, draft: Draft): void {
  const parts = digests.map((digest, i) => ({
    part: digests.length === 1 ? range : range + i.toString(16),
    digest,
  }));
  for (const { part, digest } of turned(parts, round)) {
    if (items.shared.digest(part) === digest) continue;
    // The digits of the hashes are used up, so this range cannot be divided.
    if (digest === '') draft.shipAll(part);
    else if (items.shared.count(part) <= LIST_MAX || part.length === 8) draft.list(part);
    else draft.divide(part);
  }
}

function compareList(items: Items, { range, from, until, entries }: RangeList, draft: Draft): void {
  const theirs = new Map(entries);
  for (const [id, text] of items.shared.entries(range)) {
    if (id < from || (until !== null && id >= until)) continue;
    if (theirs.get(id) !== formatLanes(hashItem(id, text))) draft.ship(id);
  }
  for (const [id, hash] of entries) if (items.hash(id) !== hash) draft.want(id);
}

/** The same elements, rotated. */
function turned<T>(list: readonly T[], by: number): readonly T[] {
  const at = list.length === 0 ? 0 : by % list.length;
  return [...list.slice(at), ...list.slice(0, at)];
}

/** The approximate size of an item in a message. */
export function itemBytes(id: string, text: string): number {
  return 64 + textBytes(id) + textBytes(text);
}

/** An upper bound for the JSON text of a string: escaped quotes take twice the space. */
function textBytes(text: string): number {
  let bytes = 0;
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    bytes += unit === 0x22 || unit === 0x5c ? 2 : unit < 0x80 ? 1 : UTF8_WORST;
  }
  return bytes;
}
