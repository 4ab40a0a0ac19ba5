import { invariant } from '../../../../machines/util/assert.ts';
import { fmix32, hash } from '../../util/hash.ts';

/**
 * This part of the file hashes items for anti-entropy, with a function based on cyrb53 (bryc, public domain). A hash is
 * a pair of 32-bit halves, called lanes. Lanes are signed, because V8 can store signed 32-bit integers without
 * allocating. The hash is not cryptographic: it assumes that replicas trust each other.
 */

/** A 64-bit hash as two 32-bit lanes. A digest is the lane-wise sum of such hashes. */
export type Lanes = readonly [high: number, low: number];

/** Separates the id from the text in the hash input. It is not a valid UTF-16 code unit, so no string contains it. */
const SEPARATOR = 0x10000;

/** Hashes an item's id and serialized text. */
export function hashItem(id: string, text: string): Lanes {
  let laneA = 0xdeadbeef;
  let laneB = 0x41c6ce57;
  for (let index = 0; index < id.length; index += 1) {
    const unit = id.charCodeAt(index);
    laneA = Math.imul(laneA ^ unit, 2654435761);
    laneB = Math.imul(laneB ^ unit, 1597334677);
  }
  laneA = Math.imul(laneA ^ SEPARATOR, 2654435761);
  laneB = Math.imul(laneB ^ SEPARATOR, 1597334677);
  for (let index = 0; index < text.length; index += 1) {
    const unit = text.charCodeAt(index);
    laneA = Math.imul(laneA ^ unit, 2654435761);
    laneB = Math.imul(laneB ^ unit, 1597334677);
  }
  laneA = Math.imul(laneA ^ (laneA >>> 16), 2246822507) ^ Math.imul(laneB ^ (laneB >>> 13), 3266489909);
  laneB = Math.imul(laneB ^ (laneB >>> 16), 2246822507) ^ Math.imul(laneA ^ (laneA >>> 13), 3266489909);
  return [laneB | 0, laneA | 0];
}

/** Hashes an id to its 32-bit position in the trie. The highest four bits select the child of the root. */
export function hashPosition(id: string): number {
  // FNV-1a (`hash`) gives similar short strings the same high bits, so `fmix32` mixes the bits again.
  return fmix32(hash(0, id));
}

/** Formats a hash as 16 hexadecimal digits. */
export function formatLanes([high, low]: Lanes): string {
  return formatLane(high) + formatLane(low);
}

/** A lookup table from bytes to hexadecimal, because `toString(16)` is slow for 32-bit numbers. */
const HEX_BY_BYTE = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

function formatLane(lane: number): string {
  return `${HEX_BY_BYTE[lane >>> 24]}${HEX_BY_BYTE[(lane >>> 16) & 255]}${HEX_BY_BYTE[(lane >>> 8) & 255]}${HEX_BY_BYTE[lane & 255]}`;
}

/**
 * A Merkle trie of a replica's items, keyed by the hashes of their ids. Each trie node stores the sum of the item
 * hashes below it, which is the digest of that range. Sums depend neither on insertion order nor on the trie's shape,
 * so replicas with the same items have the same digests.
 *
 * To save memory, a leaf keeps up to `MAX_LEAF_ITEMS` items in one flat array.
 */

/** A leaf with more items than this splits into 16 children. A branch that shrinks to half as many becomes a leaf. */
const MAX_LEAF_ITEMS = 32;
const MAX_ITEMS_TO_JOIN = MAX_LEAF_ITEMS / 2;
/** Each item takes four slots of a leaf's array: its position, its id and the two lanes of its hash. */
const SLOTS_PER_ITEM = 4;
const ID_SLOT = 1;
const HIGH_SLOT = 2;
const LOW_SLOT = 3;
/** The maximum depth of the trie. A position has eight hexadecimal digits, and each level uses one of them. */
const MAX_DEPTH = 8;

type Leaf = {
  readonly isLeaf: true;
  high: number;
  low: number;
  /**
   * The leaf's items in one flat array, with four slots for each: its position, its id and the two lanes of its hash.
   */
  readonly slots: (number | string)[];
};

type Branch = {
  readonly isLeaf: false;
  high: number;
  low: number;
  count: number;
  readonly children: (TrieNode | null)[];
};

type TrieNode = Leaf | Branch;

/** The amounts that an insertion or removal adds to the digest and the item count of each ancestor node. */
type DigestDelta = { high: number; low: number; count: number };

/** One item with its position in the trie. */
type TrieEntry = readonly [position: number, id: string, hash: Lanes];

export class DigestTrie {
  #root: TrieNode | null = null;

  get size(): number {
    return countItems(this.#root);
  }

  /** Returns the hash of the item, or null if the trie does not contain it. */
  get(id: string): Lanes | null {
    const position = hashPosition(id);
    let node = this.#root;
    for (let depth = 0; node !== null && !node.isLeaf; depth += 1) {
      node = node.children[extractDigit(position, depth)] ?? null;
    }
    if (node === null) return null;
    const index = findSlot(node, position, id);
    return index < 0 ? null : hashAt(node, index);
  }

  set(id: string, itemHash: Lanes): void {
    const delta = { high: 0, low: 0, count: 0 };
    addHash(delta, itemHash, 1);
    this.#root = put(this.#root, 0, [hashPosition(id), id, itemHash], delta);
  }

  delete(id: string): void {
    this.#root = remove(this.#root, 0, hashPosition(id), id, { high: 0, low: 0, count: 0 });
  }

  /**
   * Returns the digest of a range (all items whose position starts with the hex prefix `range`) as 16 hexadecimal
   * digits, or '' if the range is empty.
   */
  digest(range: string): string {
    const node = this.#findRangeNode(range);
    if (node !== null && isExactMatch(node)) return formatDigest(node.node);
    return formatSum(this.#entriesInRange(range));
  }

  /** Returns the digests of the 16 subranges formed by appending one hex digit to the prefix `range`. */
  digests(range: string): readonly string[] {
    const lookup = this.#findRangeNode(range);
    if (lookup !== null && isExactMatch(lookup) && !lookup.node.isLeaf)
      return lookup.node.children.map(formatDigest);
    const parts: TrieEntry[][] = Array.from({ length: 16 }, () => []);
    for (const entry of this.#entriesInRange(range)) parts[extractDigit(entry[0], range.length)]?.push(entry);
    return parts.map(formatSum);
  }

  /** Returns the number of items whose position starts with the hex prefix `range`. */
  count(range: string): number {
    const lookup = this.#findRangeNode(range);
    if (lookup === null) return 0;
    return isExactMatch(lookup) ? countItems(lookup.node) : [...this.#entriesInRange(range)].length;
  }

  /** Yields the items whose position starts with the hex prefix `range`, in no particular order. */
  *entries(range = ''): Iterable<readonly [id: string, hash: Lanes]> {
    for (const [, id, itemHash] of this.#entriesInRange(range)) yield [id, itemHash];
  }

  /** Finds the trie node of a range, or the leaf whose wider range contains it; null if there is neither. */
  #findRangeNode(range: string): RangeLookup | null {
    let node = this.#root;
    let remainingDigits = range;
    while (node !== null && !node.isLeaf && remainingDigits !== '') {
      node = node.children[Number.parseInt(remainingDigits.charAt(0), 16)] ?? null;
      remainingDigits = remainingDigits.slice(1);
    }
    return node === null ? null : { node, remainingDigits };
  }

  *#entriesInRange(range: string): Iterable<TrieEntry> {
    const lookup = this.#findRangeNode(range);
    if (lookup === null) return;
    if (isExactMatch(lookup)) {
      yield* walkEntries(lookup.node);
      return;
    }
    const shiftBits = 32 - 4 * range.length;
    const prefix = Number.parseInt(range, 16);
    for (const entry of walkEntries(lookup.node)) if (entry[0] >>> shiftBits === prefix) yield entry;
  }
}

/**
 * The result of looking up a hex prefix. `remainingDigits` holds the digits left over if the lookup reached a leaf
 * early, and is empty if `node` matches the prefix exactly.
 */
type RangeLookup = { readonly node: TrieNode; readonly remainingDigits: string };

function isExactMatch({ remainingDigits }: RangeLookup): boolean {
  return remainingDigits === '';
}

function extractDigit(position: number, depth: number): number {
  return (position >>> (28 - 4 * depth)) & 15;
}

function countItems(node: TrieNode | null): number {
  if (node === null) return 0;
  return node.isLeaf ? node.slots.length / SLOTS_PER_ITEM : node.count;
}

/** Returns the index of an item's first slot; -1 if the item is not in this leaf. */
function findSlot({ slots }: Leaf, position: number, id: string): number {
  for (let index = 0; index < slots.length; index += SLOTS_PER_ITEM) {
    if (slots[index] === position && slots[index + ID_SLOT] === id) return index;
  }
  return -1;
}

function hashAt({ slots }: Leaf, index: number): Lanes {
  return [slots[index + HIGH_SLOT] as number, slots[index + LOW_SLOT] as number];
}

/** Inserts or replaces an item. `delta` starts as the new item's hash; the hash of a replaced item is subtracted. */
function put(node: TrieNode | null, depth: number, entry: TrieEntry, delta: DigestDelta): TrieNode {
  if (node === null) return createLeaf([entry]);
  if (node.isLeaf) {
    putIntoLeaf(node, entry, delta);
    return countItems(node) > MAX_LEAF_ITEMS && depth < MAX_DEPTH ? splitLeaf(node, depth) : node;
  }
  const digit = extractDigit(entry[0], depth);
  node.children[digit] = put(node.children[digit] ?? null, depth + 1, entry, delta);
  applyDelta(node, delta);
  return node;
}

function putIntoLeaf(leaf: Leaf, [position, id, [high, low]]: TrieEntry, delta: DigestDelta): void {
  const index = findSlot(leaf, position, id);
  if (index < 0) {
    leaf.slots.push(position, id, high, low);
  } else {
    addHash(delta, hashAt(leaf, index), -1);
    leaf.slots[index + HIGH_SLOT] = high;
    leaf.slots[index + LOW_SLOT] = low;
  }
  applyDelta(leaf, delta);
}

/** Removes an item from the subtree at `node`. Returns the new subtree, or null if it is now empty. */
function remove(
  node: TrieNode | null,
  depth: number,
  position: number,
  id: string,
  delta: DigestDelta,
): TrieNode | null {
  if (node === null) return null;
  if (node.isLeaf) {
    const index = findSlot(node, position, id);
    if (index < 0) return node;
    addHash(delta, hashAt(node, index), -1);
    node.slots.splice(index, SLOTS_PER_ITEM);
    applyDelta(node, delta);
    return node.slots.length === 0 ? null : node;
  }
  const digit = extractDigit(position, depth);
  node.children[digit] = remove(node.children[digit] ?? null, depth + 1, position, id, delta);
  applyDelta(node, delta);
  return node.count > MAX_ITEMS_TO_JOIN ? node : createLeaf([...walkEntries(node)]);
}

function addHash(delta: DigestDelta, [high, low]: Lanes, sign: 1 | -1): void {
  delta.high = (delta.high + sign * high) | 0;
  delta.low = (delta.low + sign * low) | 0;
  delta.count += sign;
}

function applyDelta(node: TrieNode, { high, low, count }: DigestDelta): void {
  node.high = (node.high + high) | 0;
  node.low = (node.low + low) | 0;
  if (!node.isLeaf) node.count += count;
}

function createLeaf(entries: readonly TrieEntry[]): Leaf {
  const [high, low] = sumHashes(entries);
  return { isLeaf: true, high, low, slots: entries.flat(2) };
}

function splitLeaf(leaf: Leaf, depth: number): Branch {
  const parts: TrieEntry[][] = Array.from({ length: 16 }, () => []);
  for (const entry of walkEntries(leaf)) parts[extractDigit(entry[0], depth)]?.push(entry);
  const children = parts.map((part) => {
    if (part.length === 0) return null;
    // If too many items fall into the same child, split that child as well, down to `MAX_DEPTH`.
    const child = createLeaf(part);
    return part.length > MAX_LEAF_ITEMS && depth + 1 < MAX_DEPTH ? splitLeaf(child, depth + 1) : child;
  });
  const { high, low } = leaf;
  const branch: Branch = { isLeaf: false, high, low, count: countItems(leaf), children };
  invariant(branch.count === children.reduce((sum, child) => sum + countItems(child), 0), 'no item is lost');
  return branch;
}

function* walkEntries(node: TrieNode | null): Iterable<TrieEntry> {
  if (node === null) return;
  if (node.isLeaf) {
    const { slots } = node;
    for (let index = 0; index < slots.length; index += SLOTS_PER_ITEM) {
      yield [slots[index] as number, slots[index + ID_SLOT] as string, hashAt(node, index)];
    }
  } else {
    for (const child of node.children) yield* walkEntries(child);
  }
}

function sumHashes(entries: Iterable<TrieEntry>): Lanes {
  let high = 0;
  let low = 0;
  for (const [, , [itemHigh, itemLow]] of entries) {
    high = (high + itemHigh) | 0;
    low = (low + itemLow) | 0;
  }
  return [high, low];
}

function formatDigest(node: TrieNode | null): string {
  return countItems(node) === 0 || node === null ? '' : formatLanes([node.high, node.low]);
}

function formatSum(entries: Iterable<TrieEntry>): string {
  const entryList = [...entries];
  return entryList.length === 0 ? '' : formatLanes(sumHashes(entryList));
}
