import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { RESTORE_ADVICE, StorageError } from '../storage-error.ts';
import {
  HEADER_BYTES,
  HEADER_OFFSETS,
  LmdbPage,
  type OverflowReference,
  PAGE_KIND,
  pageKindOf,
  readNumber64,
} from './lmdb-page.ts';

const MAGIC = 0xbeefc0de;
/** Offsets of the fields of MDB_meta and MDB_db. */
const META_OFFSETS = { magic: 0, pageBytes: 24, freeTree: 24, mainTree: 72, lastPage: 120, transaction: 128 };
const TREE_OFFSETS = { flags: 4, height: 6, branches: 8, leaves: 16, overflows: 24, count: 32, root: 40 };
const META_BYTES = HEADER_BYTES + 144;
/** The flags of a tree that change the order of its keys, or allow duplicates. */
const ORDER_FLAGS = 0x7e;
/** The root of an empty tree. */
const NO_ROOT_PAGE = -1;

/** A node checks the leaves of a file up to this size at its start. */
const MAX_FULL_CHECK_BYTES = 64 * 1024 * 1024;

const SLAB_PAGES = 16;

/** A leaf has the height 1, and an empty tree 0. */
export type Tree = {
  readonly root: number;
  readonly height: number;
  readonly count: number;
  readonly pages: number;
};

/** The database after one transaction: the tree of its records, and the tree that lists its unused pages. */
export type Commit = {
  readonly transaction: number;
  readonly lastPage: number;
  readonly mainTree: Tree;
  readonly freeTree: Tree;
};

/** Reads the file of an LMDB database without LMDB. Each method throws `StorageError` for corruption that it finds. */
export class LmdbFile {
  readonly #path: string;
  #fd: number;
  /** Memory for the next pages. In Node's shared pool, a cached page would keep many short-lived values alive. */
  #slab = Buffer.alloc(0);
  /** The page size and the page count, as of the latest call of `readCommits`. */
  pageBytes = 0;
  pageCount = 0;

  constructor(path: string) {
    this.#path = path;
    this.#fd = openSync(path, 'r');
  }

  /** Reads the two latest commits. LMDB keeps the pages of both, even while it writes the next one. */
  readCommits(): { readonly previous: Commit; readonly latest: Commit } {
    const first = this.#readCommit(0);
    const second = this.#readCommit(this.pageBytes);
    this.pageCount = Math.floor(fstatSync(this.#fd).size / this.pageBytes);
    if (second.transaction > first.transaction) return { previous: first, latest: second };
    return { previous: second, latest: first };
  }

  /**
   * Reads a page of a tree. The caller must check that it is complete.
   * @param buffer a buffer of one page
   */
  readPage(pageNumber: number, height: number, buffer = this.#allocatePage()): LmdbPage {
    return new LmdbPage(
      this.#readPages(pageNumber, this.pageBytes, height === 1 ? PAGE_KIND.leaf : PAGE_KIND.branch, buffer),
    );
  }

  readValue(value: Buffer | OverflowReference): Buffer {
    if (value instanceof Uint8Array) return value;
    return this.#readPages(value.page, HEADER_BYTES + value.bytes, PAGE_KIND.overflow).subarray(HEADER_BYTES);
  }

  /** Fills `target` from a value, beginning at its byte `start`. The caller must verify the result. */
  readPart({ page }: OverflowReference, start: number, target: Buffer): void {
    if (!this.#readInto(target, page * this.pageBytes + HEADER_BYTES + start))
      throw this.createPageError(page);
  }

  countOverflowPages({ page, bytes }: OverflowReference): number {
    const pages = this.#readPages(page, HEADER_BYTES, PAGE_KIND.overflow).readUInt32LE(HEADER_OFFSETS.pages);
    if (HEADER_BYTES + bytes > pages * this.pageBytes) throw this.createPageError(page);
    return pages;
  }

  checkPageInFile(pageNumber: number): void {
    if (pageNumber < 0 || pageNumber >= this.pageCount)
      throw this.createCorruptionError(
        `is truncated: it has ${this.pageCount} pages, and refers to page ${pageNumber}`,
      );
  }

  createPageError(pageNumber: number): StorageError {
    return this.createCorruptionError(`is corrupt: page ${pageNumber} is invalid`);
  }

  createCorruptionError(problem: string): StorageError {
    return new StorageError('corrupt', `${this.#path} ${problem}`, RESTORE_ADVICE);
  }

  close(): void {
    if (this.#fd >= 0) closeSync(this.#fd);
    this.#fd = -1;
  }

  #allocatePage(): Buffer {
    if (this.#slab.length < this.pageBytes) this.#slab = Buffer.allocUnsafeSlow(SLAB_PAGES * this.pageBytes);
    const page = this.#slab.subarray(0, this.pageBytes);
    this.#slab = this.#slab.subarray(this.pageBytes);
    return page;
  }

  #readPages(pageNumber: number, length: number, kind: number, buffer?: Buffer): Buffer {
    this.checkPageInFile(pageNumber);
    this.checkPageInFile(pageNumber + Math.ceil(length / this.pageBytes) - 1);
    const bytes = buffer ?? Buffer.allocUnsafe(length);
    const isComplete = this.#readInto(bytes, pageNumber * this.pageBytes);
    if (
      !isComplete ||
      readNumber64(bytes, HEADER_OFFSETS.number) !== pageNumber ||
      pageKindOf(bytes) !== kind
    )
      throw this.createPageError(pageNumber);
    return bytes;
  }

  #readInto(bytes: Buffer, position: number): boolean {
    try {
      return readSync(this.#fd, bytes, 0, bytes.length, position) === bytes.length;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error;
      throw this.createCorruptionError(`is corrupt: the drive cannot read byte ${position}`);
    }
  }

  #readCommit(position: number): Commit {
    const page = Buffer.alloc(META_BYTES);
    const meta = page.subarray(HEADER_BYTES);
    const isMeta =
      this.#readInto(page, position) &&
      meta.readUInt32LE(META_OFFSETS.magic) === MAGIC &&
      pageKindOf(page) === PAGE_KIND.meta;
    const pageBytes = meta.readUInt32LE(META_OFFSETS.pageBytes);
    const isValidPageSize = pageBytes >= 512 && pageBytes <= 65_536 && (pageBytes & (pageBytes - 1)) === 0;
    const mainTree = readTree(meta.subarray(META_OFFSETS.mainTree));
    const freeTree = readTree(meta.subarray(META_OFFSETS.freeTree));
    const hasTrees =
      [mainTree, freeTree].every(({ root, height }) => (root === NO_ROOT_PAGE) === (height === 0)) &&
      (meta.readUInt16LE(META_OFFSETS.mainTree + TREE_OFFSETS.flags) & ORDER_FLAGS) === 0;
    const transaction = readNumber64(meta, META_OFFSETS.transaction);
    // LMDB finds a commit by the parity of its number.
    const isInCorrectSlot = transaction === 0 || transaction % 2 === Math.sign(position);
    if (!isMeta || !isValidPageSize || !hasTrees || !isInCorrectSlot)
      throw this.createCorruptionError(
        `is not an LMDB database, or its header at byte ${position} is corrupt`,
      );
    this.pageBytes = pageBytes;
    return { transaction, lastPage: readNumber64(meta, META_OFFSETS.lastPage), mainTree, freeTree };
  }
}

function readTree(bytes: Buffer): Tree {
  return {
    root: readNumber64(bytes, TREE_OFFSETS.root),
    height: bytes.readUInt16LE(TREE_OFFSETS.height),
    count: readNumber64(bytes, TREE_OFFSETS.count),
    pages:
      readNumber64(bytes, TREE_OFFSETS.branches) +
      readNumber64(bytes, TREE_OFFSETS.leaves) +
      readNumber64(bytes, TREE_OFFSETS.overflows),
  };
}

/**
 * Checks the pointers between the pages of a database, before LMDB follows them. A corrupt one leads out of the file,
 * to a page that has another parent, or to an unused page, which may be an intact older version of the right one.
 *
 * @param maxFullCheckBytes the leaves of a larger file are not read, so that the startup time does not grow with the
 * data
 * @throws StorageError when the file is corrupt or not an LMDB database. A missing or empty file is accepted.
 */
export function checkLmdbFile(path: string, maxFullCheckBytes = MAX_FULL_CHECK_BYTES): void {
  const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (fileBytes === 0) return;
  const file = new LmdbFile(path);
  try {
    const { previous, latest } = file.readCommits();
    const latestWriter = new PointerCheck(file, latest).run(fileBytes <= maxFullCheckBytes);
    // The latest commit may have followed a corrupt pointer of the previous one.
    const previousWriter = new PointerCheck(file, previous).run(false);
    // A defragmented copy begins with the empty commit 0, and continues the numbers of its original.
    const areConsecutive = previous.transaction === 0 || latest.transaction === previous.transaction + 1;
    if (previousWriter > latestWriter || !areConsecutive)
      throw file.createCorruptionError('is corrupt: its two latest commits are out of order');
  } finally {
    file.close();
  }
}

const PAGE_USED = 1;
const PAGE_UNUSED = 2;

class PointerCheck {
  readonly #file: LmdbFile;
  readonly #commit: Commit;
  readonly #pageStates: Uint8Array;
  #latestTransaction = 0;

  constructor(file: LmdbFile, commit: Commit) {
    this.#file = file;
    this.#commit = commit;
    this.#pageStates = new Uint8Array(file.pageCount);
  }

  /** @returns the latest transaction that has written one of the pages */
  run(withLeaves: boolean): number {
    const { mainTree, freeTree } = this.#commit;
    this.#visit(freeTree.root, freeTree.height, (leaf, index) =>
      this.#markUnused(this.#file.readValue(leaf.valueAt(index))),
    );
    let recordCount = 0;
    const countRecord = () => {
      recordCount += 1;
    };
    this.#visit(mainTree.root, mainTree.height, withLeaves ? countRecord : null);
    if (withLeaves && recordCount !== mainTree.count)
      throw this.#file.createCorruptionError(
        `is corrupt: it has ${recordCount} of ${mainTree.count} records`,
      );
    return this.#latestTransaction;
  }

  #visit(
    pageNumber: number,
    height: number,
    onRecord: ((leaf: LmdbPage, index: number) => void) | null,
  ): void {
    if (height === 0) return;
    this.#markUsed(pageNumber);
    if (height === 1 && onRecord === null) return;
    const page = this.#file.readPage(pageNumber, height);
    if (!page.isComplete) throw this.#file.createPageError(pageNumber);
    this.#latestTransaction = Math.max(
      this.#latestTransaction,
      readNumber64(page.bytes, HEADER_OFFSETS.transaction),
    );
    for (const child of page.listChildren()) this.#visit(child, height - 1, onRecord);
    for (let index = 0; index < page.nodeCount && page.isLeaf; index += 1) {
      onRecord?.(page, index);
      const value = page.valueAt(index);
      if (value instanceof Uint8Array) continue;
      const end = value.page + this.#file.countOverflowPages(value);
      for (let overflow = value.page; overflow < end; overflow += 1) this.#markUsed(overflow);
    }
  }

  #markUsed(pageNumber: number): void {
    this.#file.checkPageInFile(pageNumber);
    if (this.#pageStates[pageNumber] !== 0 || pageNumber > this.#commit.lastPage)
      throw this.#file.createPageError(pageNumber);
    this.#pageStates[pageNumber] = PAGE_USED;
  }

  /** The list begins with its length. In lmdb-js, 0 is a gap, and -n means that the next entry begins a run of n pages. */
  #markUnused(list: Buffer): void {
    const end = Math.min(list.length - 8, 8 * readNumber64(list, 0));
    let runLength = 1;
    for (let position = 8; position <= end; position += 8) {
      const entry = readNumber64(list, position);
      if (entry > 0) {
        const pageStates = this.#pageStates.subarray(entry, entry + runLength);
        if (pageStates.includes(PAGE_USED)) throw this.#file.createPageError(entry);
        pageStates.fill(PAGE_UNUSED);
      }
      runLength = Math.max(1, -entry);
    }
  }
}
