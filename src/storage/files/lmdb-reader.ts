import { isDeepStrictEqual } from 'node:util';
import { LRUCache } from 'lru-cache';
import { crc32 } from '../../util/hash.ts';
import type { Key } from '../engine.ts';
import { type Commit, LmdbFile, type Tree } from './lmdb-file.ts';
import type { Page } from './lmdb-page.ts';

/** Enough for the leaves of about 100,000 large values, which a list of their keys reads in any order. */
const CACHED_PAGES = 4096;
const EMPTY: Tree = { root: 0, height: 0, count: 0 };

type StoredRecord = readonly [key: Key, value: Buffer];

/**
 * Searches an LMDB database in verified copies of its pages (decision 0017). LMDB's own cursors trust each page, and
 * would skip the records that a corrupt one hides. Each method throws `StorageError` for a corrupt page.
 */
export class LmdbReader {
  readonly #file: LmdbFile;
  readonly #cache = new LRUCache<number, Page>({ max: CACHED_PAGES });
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
      this.#verifyChange(previous.main, latest.main);
      this.#verifyChange(EMPTY, latest.main);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Moves on to the commit that LMDB has just made. Call it after each one, and make no further one if it throws. */
  followCommit(): void {
    const { previous, latest } = this.#file.readCommits();
    // A removal may have missed its record in a corrupt page. An intact copy of that page would go on showing it.
    this.#cache.clear();
    if (isDeepStrictEqual(latest, this.#commit)) return;
    if (!isDeepStrictEqual(previous, this.#commit))
      throw this.#file.corrupt('is corrupt: its header has changed');
    this.#verifyChange(previous.main, latest.main);
    this.#commit = latest;
  }

  last(from: Key, to: Key): StoredRecord | null {
    for (let below: Key | null = to; below !== null && below > from; ) {
      const found = this.#findLeaf(below);
      if (found === null) return null;
      const index = found.leaf.countBelow(below) - 1;
      if (index >= 0) {
        const key = found.leaf.keyAt(index);
        return key < from ? null : [key, this.#file.readValue(found.leaf, index)];
      }
      below = found.start?.branch.keyAt(found.start.index) ?? null;
    }
    return null;
  }

  range(from: Key, to: Key): Iterable<StoredRecord> {
    return this.#scan(from, to, (leaf, index) => [leaf.keyAt(index), this.#file.readValue(leaf, index)]);
  }

  keys(from: Key, to: Key): Iterable<Key> {
    return this.#scan(from, to, (leaf, index) => leaf.keyAt(index));
  }

  close(): void {
    this.#file.close();
  }

  *#scan<T>(from: Key, to: Key, read: (leaf: Page, index: number) => T): Iterable<T> {
    for (let next: Key | null = from; next !== null && next < to; ) {
      const found = this.#findLeaf(`${next}\0`);
      if (found === null) return;
      const { leaf, end } = found;
      const count = leaf.countBelow(to);
      for (let index = leaf.countBelow(next); index < count; index += 1) yield read(leaf, index);
      next = end?.branch.keyAt(end.index) ?? null;
    }
  }

  /** Finds the leaf for the keys just below this one; null in an empty database. */
  #findLeaf(below: Key): FoundLeaf | null {
    let { root: number, height } = this.#commit.main;
    if (height === 0) return null;
    let start: Separator | null = null;
    let end: Separator | null = null;
    for (; height > 1; height -= 1) {
      const branch = this.#getPage(number, height);
      const index = branch.countBelow(below) - 1;
      if (index > 0) start = { branch, index };
      if (index + 1 < branch.count) end = { branch, index: index + 1 };
      number = branch.childAt(index);
    }
    return { leaf: this.#getPage(number, 1), start, end };
  }

  #getPage(number: number, height: number): Page {
    const cached = this.#cache.get(number);
    if (cached !== undefined) return cached;
    const page = this.#readPage(number, height);
    this.#cache.set(number, page);
    return page;
  }

  #readPage(number: number, height: number, into?: Buffer): Page {
    const page = this.#file.readPage(number, height, into);
    const checksum = crc32(page.bytes) | 0;
    const known = this.#checksums.get(number);
    if (known === checksum) return page;
    if (!page.isComplete) throw this.#file.badPage(number);
    page.verifyKeys();
    if (known !== undefined) throw this.#file.badPage(number);
    this.#checksums.set(number, checksum);
    return page;
  }

  /**
   * Verifies the pages that a commit has replaced, and its new branches. When LMDB splits or merges a corrupt page, the
   * results are well-formed and lack the hidden records. Only the original shows the loss.
   */
  #verifyChange(before: Tree, after: Tree): void {
    const scratch = Buffer.allocUnsafe(this.#file.pageBytes);
    let replaced = new Set<number>();
    let current: number[] = [];
    for (let height = Math.max(before.height, after.height); height > 0; height -= 1) {
      if (height === before.height) replaced.add(before.root);
      if (height === after.height) current.push(after.root);
      const added = current.filter((number) => !replaced.delete(number));
      const children = new Set<number>();
      for (const number of replaced) {
        for (const child of this.#readPage(number, height, scratch).listChildren()) children.add(child);
        this.#checksums.delete(number);
      }
      replaced = children;
      if (height > 1)
        current = added.flatMap((number) => this.#readPage(number, height, scratch).listChildren());
    }
  }
}

/** A key in a branch. */
type Separator = { readonly branch: Page; readonly index: number };
/** A leaf, and the bounds of its keys; null at either end of the database. */
type FoundLeaf = { readonly leaf: Page; readonly start: Separator | null; readonly end: Separator | null };
