import { isDeepStrictEqual } from 'node:util';
import { LRUCache } from 'lru-cache';
import { crc32 } from '../../util/hash.ts';
import type { Key } from '../engine.ts';
import { type Commit, LmdbFile, type Tree } from './lmdb-file.ts';
import { fragmentKey } from './lmdb-fragments.ts';
import { HEADER_BYTES, type LmdbPage, type OverflowReference } from './lmdb-page.ts';

const CACHED_PAGES = 4096;
/** Enough for 512 MB of values. */
const CACHED_LOCATIONS = 131_072;
const SLICE_BUFFER_BYTES = 64 * 1024;
const EMPTY_TREE: Tree = { root: 0, height: 0, count: 0, pages: 0 };

type StoredRecord = readonly [key: Key, value: Buffer];
/** A fragment within its leaf, or the page that has it. */
type Location = Buffer | OverflowReference;

/**
 * Searches an LMDB database in verified copies of its pages (docs/storage.md#lmdb). LMDB's own cursors trust each page,
 * and would skip the records that a corrupt one hides. Each method throws `StorageError` for a corrupt page.
 */
export class LmdbReader {
  readonly #file: LmdbFile;
  readonly #pageCache = new LRUCache<number, LmdbPage>({ max: CACHED_PAGES });
  /** Where the fragments are of each record that `slice` has read from. */
  readonly #locations = new Map<Key, readonly Location[]>();
  #locationCount = 0;
  readonly #sliceBuffer = Buffer.allocUnsafeSlow(SLICE_BUFFER_BYTES);
  /** The CRC-32 of each page that has been verified, which includes all branches. LMDB never changes a page in use. */
  readonly #checksums = new Map<number, number>();
  #commit: Commit;

  /** @param path a file that has passed `checkLmdbFile` */
  constructor(path: string) {
    this.#file = new LmdbFile(path);
    try {
      const { previous, latest } = this.#file.readCommits();
      this.#commit = latest;
      // The process may have ended before `followCommit`, or because of it.
      this.#verifyChange(previous.mainTree, latest.mainTree);
      this.#verifyChange(EMPTY_TREE, latest.mainTree);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** The size of the pages that hold records. */
  get usedBytes(): number {
    return this.#commit.mainTree.pages * this.#file.pageBytes;
  }

  /** The size of a fragment that fills its page. */
  get fragmentBytes(): number {
    return this.#file.pageBytes - HEADER_BYTES;
  }

  /** Switches to the commit that LMDB has just made. Call it after each commit, and stop committing if it throws. */
  followCommit(): void {
    const { previous, latest } = this.#file.readCommits();
    // A removal may have missed its record in a corrupt page. An intact copy in the cache would still contain the
    // record.
    this.#pageCache.clear();
    this.#clearLocations();
    if (isDeepStrictEqual(latest, this.#commit)) return;
    if (!isDeepStrictEqual(previous, this.#commit))
      throw this.#file.createCorruptionError('is corrupt: its header has changed');
    this.#verifyChange(previous.mainTree, latest.mainTree);
    this.#commit = latest;
  }

  slice(key: Key, start: number, end: number): Buffer | null {
    const { fragmentBytes } = this;
    const locations = this.#locateCached(key);
    const result = end - start <= SLICE_BUFFER_BYTES ? this.#sliceBuffer : Buffer.allocUnsafe(end - start);
    let length = 0;
    for (let fragment = Math.floor(start / fragmentBytes); start + length < end; fragment += 1) {
      const location = locations[fragment];
      if (location === undefined) return null;
      const storedBytes = sizeOf(location);
      const offset = start + length - fragment * fragmentBytes;
      const target = result.subarray(
        length,
        Math.min(end - start, length + Math.max(0, storedBytes - offset)),
      );
      if (location instanceof Uint8Array) target.set(location.subarray(offset, offset + target.length));
      else this.#file.readPart(location, offset, target);
      length += target.length;
      if (storedBytes < fragmentBytes) break;
    }
    return result.subarray(0, length);
  }

  /** Returns the keys of all fragments of a record, including those that remain from a longer value with this key. */
  listFragmentKeys(key: Key): Key[] {
    const keys = [key];
    for (let next = fragmentKey(key, 1); this.#findNode(next) !== null; next = fragmentKey(key, keys.length))
      keys.push(next);
    return keys;
  }

  last(from: Key, to: Key): StoredRecord | null {
    for (let upperBound: Key | null = to; upperBound !== null && upperBound > from;) {
      const found = this.#findLeaf(upperBound);
      if (found === null) return null;
      const { leaf } = found;
      let index = leaf.countKeysBelow(upperBound) - 1;
      while (index >= 0 && leaf.isFragmentAt(index)) index -= 1;
      if (index >= 0) {
        const key = leaf.keyAt(index);
        return key < from ? null : this.#readRecord(key, leaf.valueAt(index));
      }
      upperBound = found.start?.branch.keyAt(found.start.index) ?? null;
    }
    return null;
  }

  range(from: Key, to: Key): Iterable<StoredRecord> {
    return this.#scan(from, to, (leaf, index) => this.#readRecord(leaf.keyAt(index), leaf.valueAt(index)));
  }

  keys(from: Key, to: Key): Iterable<Key> {
    return this.#scan(from, to, (leaf, index) => leaf.keyAt(index));
  }

  close(): void {
    this.#file.close();
  }

  *#scan<T>(from: Key, to: Key, read: (leaf: LmdbPage, index: number) => T): Iterable<T> {
    for (let nextKey: Key | null = from; nextKey !== null && nextKey < to;) {
      const found = this.#findLeaf(`${nextKey}\0`);
      if (found === null) return;
      const { leaf, end } = found;
      const count = leaf.countKeysBelow(to);
      for (let index = leaf.countKeysBelow(nextKey); index < count; index += 1)
        if (!leaf.isFragmentAt(index)) yield read(leaf, index);
      nextKey = end?.branch.keyAt(end.index) ?? null;
    }
  }

  /** A missing fragment ends the value early, which the record's checksum reveals. */
  #readRecord(key: Key, first: Location): StoredRecord {
    if (sizeOf(first) < this.fragmentBytes) return [key, this.#file.readValue(first)];
    return [key, Buffer.concat(this.#locateFragments(key).map((location) => this.#file.readValue(location)))];
  }

  #locateCached(key: Key): readonly Location[] {
    const cached = this.#locations.get(key);
    if (cached !== undefined) return cached;
    if (this.#locationCount >= CACHED_LOCATIONS) this.#clearLocations();
    const locations = this.#locateFragments(key);
    this.#locations.set(key, locations);
    this.#locationCount += 1 + locations.length;
    return locations;
  }

  /** The fragments of a record are usually neighbours, so one search finds all of them that are in the same leaf. */
  #locateFragments(key: Key): Location[] {
    const locations: Location[] = [];
    for (
      let node = this.#findNode(key);
      node !== null;
      node = this.#findNode(fragmentKey(key, locations.length))
    ) {
      const { leaf, index } = node;
      let last = index;
      while (last + 1 < leaf.nodeCount && leaf.isFragmentAt(last + 1)) last += 1;
      if (leaf.keyAt(last) !== fragmentKey(key, locations.length + last - index)) last = index;
      for (let i = index; i <= last; i += 1) {
        const location = leaf.valueAt(i);
        locations.push(location);
        if (sizeOf(location) < this.fragmentBytes) return locations;
      }
    }
    return locations;
  }

  #clearLocations(): void {
    this.#locations.clear();
    this.#locationCount = 0;
  }

  #findNode(key: Key): { readonly leaf: LmdbPage; readonly index: number } | null {
    const upperBound = `${key}\0`;
    const leaf = this.#findLeaf(upperBound)?.leaf;
    const index = (leaf?.countKeysBelow(upperBound) ?? 0) - 1;
    return leaf === undefined || index < 0 || leaf.keyAt(index) !== key ? null : { leaf, index };
  }

  /** Finds the leaf for the keys just below `upperBound`; null in an empty database. */
  #findLeaf(upperBound: Key): FoundLeaf | null {
    let { root: pageNumber, height } = this.#commit.mainTree;
    if (height === 0) return null;
    let start: Separator | null = null;
    let end: Separator | null = null;
    for (; height > 1; height -= 1) {
      const branch = this.#getPage(pageNumber, height);
      const index = branch.countKeysBelow(upperBound) - 1;
      if (index > 0) start = { branch, index };
      if (index + 1 < branch.nodeCount) end = { branch, index: index + 1 };
      pageNumber = branch.childAt(index);
    }
    return { leaf: this.#getPage(pageNumber, 1), start, end };
  }

  #getPage(pageNumber: number, height: number): LmdbPage {
    const cached = this.#pageCache.get(pageNumber);
    if (cached !== undefined) return cached;
    const page = this.#readPage(pageNumber, height);
    this.#pageCache.set(pageNumber, page);
    return page;
  }

  #readPage(pageNumber: number, height: number, buffer?: Buffer): LmdbPage {
    const page = this.#file.readPage(pageNumber, height, buffer);
    const checksum = crc32(page.bytes) | 0;
    const knownChecksum = this.#checksums.get(pageNumber);
    if (knownChecksum === checksum) return page;
    if (!page.isComplete) throw this.#file.createPageError(pageNumber);
    page.verifyKeys();
    if (knownChecksum !== undefined) throw this.#file.createPageError(pageNumber);
    this.#checksums.set(pageNumber, checksum);
    return page;
  }

  /**
   * Verifies the pages that a commit has replaced, and its new branches. When LMDB splits or merges a corrupt page, the
   * results are well-formed and lack the hidden records. Only the original shows the loss.
   */
  #verifyChange(oldTree: Tree, newTree: Tree): void {
    const scratch = Buffer.allocUnsafe(this.#file.pageBytes);
    let replacedPages = new Set<number>();
    let currentPages: number[] = [];
    for (let height = Math.max(oldTree.height, newTree.height); height > 0; height -= 1) {
      if (height === oldTree.height) replacedPages.add(oldTree.root);
      if (height === newTree.height) currentPages.push(newTree.root);
      const addedPages = currentPages.filter((pageNumber) => !replacedPages.delete(pageNumber));
      const children = new Set<number>();
      for (const pageNumber of replacedPages) {
        for (const child of this.#readPage(pageNumber, height, scratch).listChildren()) children.add(child);
        this.#checksums.delete(pageNumber);
      }
      replacedPages = children;
      if (height > 1)
        currentPages = addedPages.flatMap((pageNumber) =>
          this.#readPage(pageNumber, height, scratch).listChildren(),
        );
    }
  }
}

function sizeOf(location: Location): number {
  return location instanceof Uint8Array ? location.length : location.bytes;
}

/** A key in a branch. */
type Separator = { readonly branch: LmdbPage; readonly index: number };
/** A leaf, and the bounds of its keys; null at either end of the database. */
type FoundLeaf = {
  readonly leaf: LmdbPage;
  readonly start: Separator | null;
  readonly end: Separator | null;
};
