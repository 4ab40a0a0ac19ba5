import { invariant } from '../../../machines/assert.ts';
import { fmix32, hash } from '../../util/hash.ts';

/**
 * Hashing for anti-entropy, based on cyrb53 (bryc, public domain). A hash is a pair of 32-bit halves, called lanes.
 * Lanes are signed, because V8 can store signed 32-bit integers without allocating. The hash is not cryptographic: it
 * assumes that replicas trust each other.
 */

/** A 64-bit hash as two 32-bit lanes. A digest is the lane-wise sum of such hashes. */
type Lanes = readonly [high: number, low: number];

/** Separates the id from the text in the hash input. It is not a valid UTF-16 code unit, so no string contains it. */
const SEPARATOR = 0x10000;

/** Hashes an item's id and serialized text. */
export function hashItem(id: string, text: string): Lanes {
  let a = 0xdeadbeef;
  let b = 0x41c6ce57;
  for (let at = 0; at < id.length; at += 1) {
    const unit = id.charCodeAt(at);
    a = Math.imul(a ^ unit, 2654435761);
    b = Math.imul(b ^ unit, 1597334677);
  }
  a = Math.imul(a ^ SEPARATOR, 2654435761);
  b = Math.imul(b ^ SEPARATOR, 1597334677);
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    a = Math.imul(a ^ unit, 2654435761);
    b = Math.imul(b ^ unit, 1597334677);
  }
  a = Math.imul(a ^ (a >>> 16), 2246822507) ^ Math.imul(b ^ (b >>> 13), 3266489909);
  b = Math.imul(b ^ (b >>> 16), 2246822507) ^ Math.imul(a ^ (a >>> 13), 3266489909);
  return [b | 0, a | 0];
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
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

function formatLane(lane: number): string {
  return `${HEX[lane >>> 24]}${HEX[(lane >>> 16) & 255]}${HEX[(lane >>> 8) & 255]}${HEX[lane & 255]}`;
}

/**
 * A Merkle trie of a replica's items, keyed by the hashes of their ids. Each trie node stores the sum of the item
 * hashes below it, which is the digest of that range. Sums depend neither on insertion order nor on the trie's shape,
 * so replicas with the same items have the same digests.
 *
 * To save memory, a leaf keeps up to `MAX_LEAF_ITEMS` items in one flat array: position, id, text, position, id, text.
 */

/** A leaf with more items than this splits into 16 children. A branch that shrinks to half as many becomes a leaf. */
const MAX_LEAF_ITEMS = 32;
const JOIN_AT = MAX_LEAF_ITEMS / 2;
/** Each item takes three slots of a leaf's array: its position, its id and its text. */
const WIDTH = 3;
const ID = 1;
const TEXT = 2;
/** A position has eight hexadecimal digits, one for each level of the trie. */
const MAX_DEPTH = 8;

type Leaf = {
  readonly isLeaf: true;
  high: number;
  low: number;
  /** The position, the id and the text of each item. */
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
type Delta = { high: number; low: number; count: number };

/** One item with its position in the trie. */
type Entry = readonly [position: number, id: string, text: string];

export class DigestTrie {
  #root: TrieNode | null = null;

  get size(): number {
    return countItems(this.#root);
  }

  /** Returns the serialized text of the item, or null if the trie does not contain it. */
  get(id: string): string | null {
    const position = hashPosition(id);
    let node = this.#root;
    for (let depth = 0; node !== null && !node.isLeaf; depth += 1) {
      node = node.children[extractDigit(position, depth)] ?? null;
    }
    if (node === null) return null;
    const at = findSlot(node, position, id);
    return at < 0 ? null : textAt(node, at);
  }

  set(id: string, text: string): void {
    const delta = { high: 0, low: 0, count: 0 };
    add(delta, hashItem(id, text), 1);
    this.#root = put(this.#root, 0, [hashPosition(id), id, text], delta);
  }

  delete(id: string): void {
    this.#root = remove(this.#root, 0, hashPosition(id), id, { high: 0, low: 0, count: 0 });
  }

  /**
   * Returns the digest of a range (all items whose position starts with the hex prefix `range`) as 16 hexadecimal
   * digits, or '' if the range is empty.
   */
  digest(range: string): string {
    const node = this.#find(range);
    if (node !== null && isWhole(node)) return formatDigest(node.node);
    return formatSum(this.#within(range));
  }

  /** Returns the digests of the 16 subranges formed by appending one hex digit to the prefix `range`. */
  digests(range: string): readonly string[] {
    const found = this.#find(range);
    if (found !== null && isWhole(found) && !found.node.isLeaf) return found.node.children.map(formatDigest);
    const parts: Entry[][] = Array.from({ length: 16 }, () => []);
    for (const entry of this.#within(range)) parts[extractDigit(entry[0], range.length)]?.push(entry);
    return parts.map(formatSum);
  }

  /** Returns the number of items whose position starts with the hex prefix `range`. */
  count(range: string): number {
    const found = this.#find(range);
    if (found === null) return 0;
    return isWhole(found) ? countItems(found.node) : [...this.#within(range)].length;
  }

  /** Yields the items whose position starts with the hex prefix `range`, in no particular order. */
  *entries(range = ''): Iterable<readonly [id: string, text: string]> {
    for (const [, id, text] of this.#within(range)) yield [id, text];
  }

  /** Finds the trie node of a range, or the leaf whose wider range contains it; null if there is neither. */
  #find(range: string): Found | null {
    let node = this.#root;
    let rest = range;
    while (node !== null && !node.isLeaf && rest !== '') {
      node = node.children[Number.parseInt(rest.charAt(0), 16)] ?? null;
      rest = rest.slice(1);
    }
    return node === null ? null : { node, rest };
  }

  *#within(range: string): Iterable<Entry> {
    const found = this.#find(range);
    if (found === null) return;
    if (isWhole(found)) {
      yield* walkEntries(found.node);
      return;
    }
    const above = 32 - 4 * range.length;
    const prefix = Number.parseInt(range, 16);
    for (const entry of walkEntries(found.node)) if (entry[0] >>> above === prefix) yield entry;
  }
}

/**
 * The result of looking up a hex prefix. `rest` holds the digits left over if the lookup reached a leaf early, and is
 * empty if `node` matches the prefix exactly.
 */
type Found = { readonly node: TrieNode; readonly rest: string };

function isWhole({ rest }: Found): boolean {
  return rest === '';
}

function extractDigit(position: number, depth: number): number {
  return (position >>> (28 - 4 * depth)) & 15;
}

function countItems(node: TrieNode | null): number {
  if (node === null) return 0;
  return node.isLeaf ? node.slots.length / WIDTH : node.count;
}

/** Returns the index of an item's first slot; -1 if the item is not in this leaf. */
function findSlot({ slots }: Leaf, position: number, id: string): number {
  for (let at = 0; at < slots.length; at += WIDTH) {
    if (slots[at] === position && slots[at + ID] === id) return at;
  }
  return -1;
}

function textAt({ slots }: Leaf, at: number): string {
  return slots[at + TEXT] as string;
}

/** Inserts or replaces an item. `delta` starts as the new item's hash; the hash of a replaced item is subtracted. */
function put(node: TrieNode | null, depth: number, entry: Entry, delta: Delta): TrieNode {
  if (node === null) return createLeaf([entry]);
  if (node.isLeaf) {
    putIntoLeaf(node, entry, delta);
    return countItems(node) > MAX_LEAF_ITEMS && depth < MAX_DEPTH ? divide(node, depth) : node;
  }
  const digit = extractDigit(entry[0], depth);
  node.children[digit] = put(node.children[digit] ?? null, depth + 1, entry, delta);
  change(node, delta);
  return node;
}

function putIntoLeaf(leaf: Leaf, [position, id, text]: Entry, delta: Delta): void {
  const at = findSlot(leaf, position, id);
  if (at < 0) {
    leaf.slots.push(position, id, text);
  } else {
    add(delta, hashItem(id, textAt(leaf, at)), -1);
    leaf.slots[at + TEXT] = text;
  }
  change(leaf, delta);
}

/** Removes an item from the subtree at `node`. Returns the new subtree, or null if it is now empty. */
function remove(
  node: TrieNode | null,
  depth: number,
  position: number,
  id: string,
  delta: Delta,
): TrieNode | null {
  if (node === null) return null;
  if (node.isLeaf) {
    const at = findSlot(node, position, id);
    if (at < 0) return node;
    add(delta, hashItem(id, textAt(node, at)), -1);
    node.slots.splice(at, WIDTH);
    change(node, delta);
    return node.slots.length === 0 ? null : node;
  }
  const digit = extractDigit(position, depth);
  node.children[digit] = remove(node.children[digit] ?? null, depth + 1, position, id, delta);
  change(node, delta);
  return node.count > JOIN_AT ? node : createLeaf([...walkEntries(node)]);
}

function add(delta: Delta, [high, low]: Lanes, sign: 1 | -1): void {
  delta.high = (delta.high + sign * high) | 0;
  delta.low = (delta.low + sign * low) | 0;
  delta.count += sign;
}

function change(node: TrieNode, { high, low, count }: Delta): void {
  node.high = (node.high + high) | 0;
  node.low = (node.low + low) | 0;
  if (!node.isLeaf) node.count += count;
}

function createLeaf(entries: readonly Entry[]): Leaf {
  const [high, low] = sumHashes(entries);
  return { isLeaf: true, high, low, slots: entries.flat() };
}

function divide(leaf: Leaf, depth: number): Branch {
  const parts: Entry[][] = Array.from({ length: 16 }, () => []);
  for (const entry of walkEntries(leaf)) parts[extractDigit(entry[0], depth)]?.push(entry);
  const children = parts.map((part) => {
    if (part.length === 0) return null;
    // If too many items fall into the same child, split that child as well, down to `MAX_DEPTH`.
    const child = createLeaf(part);
    return part.length > MAX_LEAF_ITEMS && depth + 1 < MAX_DEPTH ? divide(child, depth + 1) : child;
  });
  const { high, low } = leaf;
  const branch: Branch = { isLeaf: false, high, low, count: countItems(leaf), children };
  invariant(branch.count === children.reduce((sum, child) => sum + countItems(child), 0), 'no item is lost');
  return branch;
}

function* walkEntries(node: TrieNode | null): Iterable<Entry> {
  if (node === null) return;
  if (node.isLeaf) {
    const { slots } = node;
    for (let at = 0; at < slots.length; at += WIDTH) {
      yield [slots[at] as number, slots[at + ID] as string, slots[at + TEXT] as string];
    }
  } else {
    for (const child of node.children) yield* walkEntries(child);
  }
}

function sumHashes(entries: Iterable<Entry>): Lanes {
  let high = 0;
  let low = 0;
  for (const [, id, text] of entries) {
    const [h, l] = hashItem(id, text);
    high = (high + h) | 0;
    low = (low + l) | 0;
  }
  return [high, low];
}

function formatDigest(node: TrieNode | null): string {
  return countItems(node) === 0 || node === null ? '' : formatLanes([node.high, node.low]);
}

function formatSum(entries: Iterable<Entry>): string {
  const all = [...entries];
  return all.length === 0 ? '' : formatLanes(sumHashes(all));
}
