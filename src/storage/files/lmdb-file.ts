import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { RESTORE, StorageError } from '../storage-error.ts';
import { HEADER, HEADER_BYTES, KIND, kindOf, type Overflow, Page, readNumber64 } from './lmdb-page.ts';

const MAGIC = 0xbeefc0de;
/** Offsets of the fields of MDB_meta and MDB_db. */
const META = { magic: 0, pageBytes: 24, freeTree: 24, mainTree: 72, lastPage: 120, transaction: 128 };
const TREE = { flags: 4, height: 6, count: 32, root: 40 };
const META_BYTES = HEADER_BYTES + 144;
/** The flags of a tree that change the order of its keys, or allow duplicates. */
const ORDER_FLAGS = 0x7e;
/** The root of an empty tree. */
const NOWHERE = -1;

/** A node checks the leaves of a file up to this size at its start. */
const WHOLE_CHECK_BYTES = 64 * 1024 * 1024;

const SLAB_PAGES = 16;

/** A leaf has the height 1, and an empty tree 0. */
export type Tree = { readonly root: number; readonly height: number; readonly count: number };

/** The database after one transaction: the tree of its records, and the tree that lists its unused pages. */
export type Commit = {
  readonly transaction: number;
  readonly lastPage: number;
  readonly main: Tree;
  readonly free: Tree;
};

/** Reads the file of an LMDB database without LMDB. Each method throws `StorageError` for corruption that it finds. */
export class LmdbFile {
  readonly #path: string;
  #fd: number;
  /** Memory for the next pages. In Node's shared pool, a cached page would keep many short-lived values alive. */
  #slab = Buffer.alloc(0);
  /** Both are as of the latest call of `readCommits`. */
  pageBytes = 0;
  pages = 0;

  constructor(path: string) {
    this.#path = path;
    this.#fd = openSync(path, 'r');
  }

  /** Reads the two latest commits. LMDB keeps the pages of both, even while it writes the next one. */
  readCommits(): { readonly previous: Commit; readonly latest: Commit } {
    const first = this.#readCommit(0);
    const second = this.#readCommit(this.pageBytes);
    this.pages = Math.floor(fstatSync(this.#fd).size / this.pageBytes);
    if (second.transaction > first.transaction) return { previous: first, latest: second };
    return { previous: second, latest: first };
  }

  /**
   * Reads a page of a tree. The caller must check that it is complete.
   * @param into memory of the size of a page
   */
  readPage(number: number, height: number, into = this.#allocatePage()): Page {
    return new Page(this.#read(number, this.pageBytes, height === 1 ? KIND.leaf : KIND.branch, into));
  }

  readValue(leaf: Page, index: number): Buffer {
    const value = leaf.valueAt(index);
    if (value instanceof Uint8Array) return value;
    return this.#read(value.page, HEADER_BYTES + value.bytes, KIND.overflow).subarray(HEADER_BYTES);
  }

  countPages({ page, bytes }: Overflow): number {
    const pages = this.#read(page, HEADER_BYTES, KIND.overflow).readUInt32LE(HEADER.pages);
    if (HEADER_BYTES + bytes > pages * this.pageBytes) throw this.badPage(page);
    return pages;
  }

  requirePage(number: number): void {
    if (number < 0 || number >= this.pages)
      throw this.corrupt(`is truncated: it has ${this.pages} pages, and refers to page ${number}`);
  }

  badPage(number: number): StorageError {
    return this.corrupt(`is corrupt: page ${number} is invalid`);
  }

  corrupt(what: string): StorageError {
    return new StorageError('corrupt', `${this.#path} ${what}`, RESTORE);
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

  #read(number: number, length: number, kind: number, into?: Buffer): Buffer {
    this.requirePage(number);
    this.requirePage(number + Math.ceil(length / this.pageBytes) - 1);
    const bytes = into ?? Buffer.allocUnsafe(length);
    const isWhole = this.#fill(bytes, number * this.pageBytes);
    if (!isWhole || readNumber64(bytes, HEADER.number) !== number || kindOf(bytes) !== kind)
      throw this.badPage(number);
    return bytes;
  }

  #fill(bytes: Buffer, position: number): boolean {
    try {
      return readSync(this.#fd, bytes, 0, bytes.length, position) === bytes.length;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error;
      throw this.corrupt(`is corrupt: the drive cannot read byte ${position}`);
    }
  }

  #readCommit(position: number): Commit {
    const page = Buffer.alloc(META_BYTES);
    const meta = page.subarray(HEADER_BYTES);
    const isMeta =
      this.#fill(page, position) && meta.readUInt32LE(META.magic) === MAGIC && kindOf(page) === KIND.meta;
    const pageBytes = meta.readUInt32LE(META.pageBytes);
    const isSize = pageBytes >= 512 && pageBytes <= 65_536 && (pageBytes & (pageBytes - 1)) === 0;
    const main = readTree(meta.subarray(META.mainTree));
    const free = readTree(meta.subarray(META.freeTree));
    const hasTrees =
      [main, free].every(({ root, height }) => (root === NOWHERE) === (height === 0)) &&
      (meta.readUInt16LE(META.mainTree + TREE.flags) & ORDER_FLAGS) === 0;
    const transaction = readNumber64(meta, META.transaction);
    // LMDB finds a commit by the parity of its number.
    const isInPlace = transaction === 0 || transaction % 2 === Math.sign(position);
    if (!isMeta || !isSize || !hasTrees || !isInPlace)
      throw this.corrupt(`is not an LMDB database, or its header at byte ${position} is corrupt`);
    this.pageBytes = pageBytes;
    return { transaction, lastPage: readNumber64(meta, META.lastPage), main, free };
  }
}

function readTree(bytes: Buffer): Tree {
  return {
    root: readNumber64(bytes, TREE.root),
    height: bytes.readUInt16LE(TREE.height),
    count: readNumber64(bytes, TREE.count),
  };
}

/**
 * Checks the pointers between the pages of a database, before LMDB follows them. A corrupt one leads out of the file,
 * to a page that has another parent, or to an unused page, which may be an intact older version of the right one.
 *
 * @param wholeBytes the leaves of a larger file are not read, so that the start does not grow with the data
 * @throws StorageError when the file is corrupt or not an LMDB database. A missing or empty file is accepted.
 */
export function checkLmdbFile(path: string, wholeBytes = WHOLE_CHECK_BYTES): void {
  const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (fileBytes === 0) return;
  const file = new LmdbFile(path);
  try {
    const { previous, latest } = file.readCommits();
    const written = new PointerCheck(file, latest).run(fileBytes <= wholeBytes);
    // The latest commit may have followed a corrupt pointer of the previous one.
    const writtenBefore = new PointerCheck(file, previous).run(false);
    // A defragmented copy begins with the empty commit 0, and continues the numbers of its original.
    const isNext = previous.transaction === 0 || latest.transaction === previous.transaction + 1;
    if (writtenBefore > written || !isNext)
      throw file.corrupt('is corrupt: its two latest commits are out of order');
  } finally {
    file.close();
  }
}

const USED = 1;
const UNUSED = 2;

class PointerCheck {
  readonly #file: LmdbFile;
  readonly #commit: Commit;
  readonly #marks: Uint8Array;
  #written = 0;

  constructor(file: LmdbFile, commit: Commit) {
    this.#file = file;
    this.#commit = commit;
    this.#marks = new Uint8Array(file.pages);
  }

  /** @returns the latest transaction that has written one of the pages */
  run(withLeaves: boolean): number {
    const { main, free } = this.#commit;
    this.#visit(free.root, free.height, (leaf, index) => this.#markUnused(this.#file.readValue(leaf, index)));
    let records = 0;
    const countRecord = () => {
      records += 1;
    };
    this.#visit(main.root, main.height, withLeaves ? countRecord : null);
    if (withLeaves && records !== main.count)
      throw this.#file.corrupt(`is corrupt: it has ${records} of ${main.count} records`);
    return this.#written;
  }

  #visit(number: number, height: number, onRecord: ((leaf: Page, index: number) => void) | null): void {
    if (height === 0) return;
    this.#markUsed(number);
    if (height === 1 && onRecord === null) return;
    const page = this.#file.readPage(number, height);
    if (!page.isComplete) throw this.#file.badPage(number);
    this.#written = Math.max(this.#written, readNumber64(page.bytes, HEADER.transaction));
    for (const child of page.listChildren()) this.#visit(child, height - 1, onRecord);
    for (let index = 0; index < page.count && page.isLeaf; index += 1) {
      onRecord?.(page, index);
      const value = page.valueAt(index);
      if (value instanceof Uint8Array) continue;
      const end = value.page + this.#file.countPages(value);
      for (let overflow = value.page; overflow < end; overflow += 1) this.#markUsed(overflow);
    }
  }

  #markUsed(number: number): void {
    this.#file.requirePage(number);
    if (this.#marks[number] !== 0 || number > this.#commit.lastPage) throw this.#file.badPage(number);
    this.#marks[number] = USED;
  }

  /** The list begins with its length. In lmdb-js, 0 is a gap, and -n means that the next entry begins a run of n pages. */
  #markUnused(list: Buffer): void {
    const end = Math.min(list.length - 8, 8 * readNumber64(list, 0));
    let run = 1;
    for (let position = 8; position <= end; position += 8) {
      const entry = readNumber64(list, position);
      if (entry > 0) {
        const marks = this.#marks.subarray(entry, entry + run);
        if (marks.includes(USED)) throw this.#file.badPage(entry);
        marks.fill(UNUSED);
      }
      run = Math.max(1, -entry);
    }
  }
}
