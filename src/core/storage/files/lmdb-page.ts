import { bisect } from '../../../../machines/util/bisect.ts';
import type { Key } from '../engine.ts';
import { createCorruptionError } from '../storage-error.ts';
import { FRAGMENT_MARK } from './lmdb-fragments.ts';

/** The layout of LMDB's pages: mdb.c of lmdb-js 3.5 (MDB_page_header, MDB_node, MDB_ovpage), on 64-bit machines. */

export const HEADER_BYTES = 24;
/** Offsets of the fields of a page's header. `lower`, `upper` and the pointers to nodes count from its end. */
export const HEADER_OFFSETS = {
  number: 0,
  transaction: 8,
  flags: 18,
  lower: 20,
  upper: 22,
  pages: 20,
} as const;
export const PAGE_KIND = { branch: 0x01, leaf: 0x02, overflow: 0x04, meta: 0x08 } as const;
/** Includes the two kinds for duplicate keys, which a node's database never has. */
const KIND_MASK = 0x6f;
const NODE_OFFSETS = { flags: 4, keyBytes: 6, key: 8 } as const;
const F_BIGDATA = 0x01;
const OVERFLOW_REFERENCE_BYTES = 24;

/**
 * In LMDB, a key is followed by a zero, which keeps the order, and by its checksum. Readers skip and remove records by
 * their keys alone, so the checksum in a record's value comes too late.
 */
const KEY_SUFFIX_BYTES = 5;

/** The superblocks and the journal's position have no suffix, so that every version finds the format of a directory. */
const KEYS_WITHOUT_SUFFIX: ReadonlySet<Key> = new Set(['\0applied', 'B00', 'B01', 'B10', 'B11']);

export function encodeKey(key: Key): Buffer {
  if (KEYS_WITHOUT_SUFFIX.has(key)) return Buffer.from(key, 'latin1');
  const bytes = Buffer.allocUnsafe(key.length + KEY_SUFFIX_BYTES);
  bytes.write(key, 'latin1');
  bytes[key.length] = 0;
  bytes.writeInt32BE(hashBytes(bytes, 0, key.length), key.length + 1);
  return bytes;
}

/** FNV-1a, as a signed integer. It reads a key in place, because a page has dozens that no search needs as text. */
function hashBytes(bytes: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = start; i < end; i += 1) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
  return hash;
}

export function readNumber64(bytes: Buffer, position: number): number {
  return bytes.readUInt32LE(position) + bytes.readInt32LE(position + 4) * 2 ** 32;
}

export function pageKindOf(page: Buffer): number {
  return page.readUInt16LE(HEADER_OFFSETS.flags) & KIND_MASK;
}

/** The location of a value that is too large for a leaf. It fills consecutive pages, after one header. */
export type OverflowReference = { readonly page: number; readonly bytes: number };

/** A copy of a branch or a leaf. Its nodes are numbered in the order of their keys. A branch has no key 0. */
export class LmdbPage {
  readonly bytes: Buffer;
  readonly isLeaf: boolean;
  readonly nodeCount: number;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.isLeaf = pageKindOf(bytes) === PAGE_KIND.leaf;
    this.nodeCount = this.#readUint16(HEADER_OFFSETS.lower) / 2;
  }

  /** LMDB leaves no gaps between nodes. So a node that the header no longer counts shows as missing bytes. */
  get isComplete(): boolean {
    const { bytes, nodeCount } = this;
    const nodesStart = HEADER_BYTES + this.#readUint16(HEADER_OFFSETS.upper);
    if (!Number.isInteger(nodeCount) || nodeCount === 0 || HEADER_BYTES + 2 * nodeCount > nodesStart)
      return false;
    let totalNodeBytes = 0;
    for (let index = 0; index < nodeCount; index += 1) {
      const node = this.#nodeOffsetAt(index);
      if (node < nodesStart || node + NODE_OFFSETS.key > bytes.length) return false;
      if (this.isLeaf && this.#readUint16(node + NODE_OFFSETS.flags) > F_BIGDATA) return false;
      const end = this.#dataOffsetOf(node) + this.#measureData(node);
      if (end > bytes.length) return false;
      totalNodeBytes += end - node + (end & 1);
    }
    return nodesStart + totalNodeBytes === bytes.length;
  }

  /** @throws StorageError if a key is corrupt, or a pointer leads to another node than its own */
  verifyKeys(): void {
    const { bytes } = this;
    const firstIndex = this.isLeaf ? 0 : 1;
    for (let index = firstIndex; index < this.nodeCount; index += 1) {
      const node = this.#nodeOffsetAt(index);
      const end = this.#endOfKey(node);
      const isIntact =
        end === this.#dataOffsetOf(node)
          ? KEYS_WITHOUT_SUFFIX.has(this.keyAt(index))
          : bytes.readInt32BE(end + 1) === hashBytes(bytes, node + NODE_OFFSETS.key, end);
      if (!isIntact)
        throw createCorruptionError(`the key ${this.#quoteKey(index)} of the database is corrupt`);
      if (index > firstIndex && !this.#precedes(this.#nodeOffsetAt(index - 1), node))
        throw createCorruptionError(`the index of the database is corrupt near ${this.#quoteKey(index)}`);
    }
  }

  /** Returns the number of nodes whose keys are lower than this one. */
  countKeysBelow(key: Key): number {
    return bisect(this.isLeaf ? 0 : 1, this.nodeCount, (at) => this.#isBelow(this.#nodeOffsetAt(at), key));
  }

  keyAt(index: number): Key {
    const node = this.#nodeOffsetAt(index);
    return this.bytes.toString('latin1', node + NODE_OFFSETS.key, this.#endOfKey(node));
  }

  /** Whether a node is a further fragment of a record, and not a record of its own. */
  isFragmentAt(index: number): boolean {
    return this.bytes[this.#endOfKey(this.#nodeOffsetAt(index)) - 1] === FRAGMENT_MARK;
  }

  childAt(index: number): number {
    return this.bytes.readUIntLE(this.#nodeOffsetAt(index), 6);
  }

  listChildren(): number[] {
    const children: number[] = [];
    for (let index = 0; index < this.nodeCount && !this.isLeaf; index += 1)
      children.push(this.childAt(index));
    return children;
  }

  valueAt(index: number): Buffer | OverflowReference {
    const node = this.#nodeOffsetAt(index);
    const dataOffset = this.#dataOffsetOf(node);
    const bytes = this.bytes.readUInt32LE(node);
    if (this.#readUint16(node + NODE_OFFSETS.flags) === F_BIGDATA)
      return { page: readNumber64(this.bytes, dataOffset), bytes };
    return this.bytes.subarray(dataOffset, dataOffset + bytes);
  }

  #quoteKey(index: number): string {
    return JSON.stringify(this.keyAt(index).slice(0, 100));
  }

  #precedes(node: number, otherNode: number): boolean {
    const { bytes } = this;
    const length = this.#endOfKey(node) - node;
    const otherLength = this.#endOfKey(otherNode) - otherNode;
    for (let i = NODE_OFFSETS.key; i < length && i < otherLength; i += 1) {
      const difference = bytes[node + i]! - bytes[otherNode + i]!;
      if (difference !== 0) return difference < 0;
    }
    return length < otherLength;
  }

  #isBelow(node: number, key: Key): boolean {
    const start = node + NODE_OFFSETS.key;
    const length = this.#endOfKey(node) - start;
    for (let i = 0; i < length && i < key.length; i += 1) {
      const difference = this.bytes[start + i]! - key.charCodeAt(i);
      if (difference !== 0) return difference < 0;
    }
    return length < key.length;
  }

  #nodeOffsetAt(index: number): number {
    return HEADER_BYTES + this.#readUint16(HEADER_BYTES + 2 * index);
  }

  #endOfKey(node: number): number {
    const end = this.#dataOffsetOf(node);
    const suffixOffset = end - KEY_SUFFIX_BYTES;
    return suffixOffset > node + NODE_OFFSETS.key && this.bytes[suffixOffset] === 0 ? suffixOffset : end;
  }

  #dataOffsetOf(node: number): number {
    return node + NODE_OFFSETS.key + this.#readUint16(node + NODE_OFFSETS.keyBytes);
  }

  #measureData(node: number): number {
    if (!this.isLeaf) return 0;
    const isOverflow = this.#readUint16(node + NODE_OFFSETS.flags) === F_BIGDATA;
    return isOverflow ? OVERFLOW_REFERENCE_BYTES : this.bytes.readUInt32LE(node);
  }

  #readUint16(position: number): number {
    return this.bytes[position]! | (this.bytes[position + 1]! << 8);
  }
}
