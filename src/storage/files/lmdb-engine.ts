import { closeSync, fstatSync, openSync, readSync, renameSync, statfsSync } from 'node:fs';
import { mkdir, open as openFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { RootDatabase, RootDatabaseOptions } from 'lmdb';
import type { DiskFailure } from '../../runtime/ports.ts';
import type { Engine, Key, Put } from '../engine.ts';
import { PAGE_BYTES } from '../journal.ts';
import { RESTORE, StorageError } from '../storage-error.ts';
import { ADVICE, syncDirectory } from './journal-file.ts';
import {
  encodeBound,
  encodeKey,
  explainReadError,
  KEY_ENCODER,
  outOfOrder,
  requireKey,
  verifyOrder,
} from './lmdb-keys.ts';

/**
 * Checks the file of an LMDB database before it is opened. LMDB maps the file into memory and does not verify it: a
 * missing or damaged page would end the process with a signal, without a message. So this reads every page that can
 * be reached, and checks that it exists and that its pointers are valid. The checksums of the records verify their
 * content. In a large file it leaves out the leaves, so that the start does not grow with the data.
 *
 * Layout: mdb.c of lmdb-js 3.5 (MDB_meta, MDB_page_header, MDB_node, MDB_ovpage), on 64-bit machines.
 */

const HEADER_BYTES = 24;
const NODE_BYTES = 8;
const MAGIC = 0xbeefc0de;
const P_BRANCH = 0x01;
const P_LEAF = 0x02;
const P_OVERFLOW = 0x04;
const P_META = 0x08;
const KINDS = P_BRANCH | P_LEAF | P_OVERFLOW | P_META;
const F_BIGDATA = 0x01;
/** Offsets of fields in the header of a page, and in the description of the database. */
const PAGE = { number: 0, flags: 18, lower: 20, upper: 22, pages: 20 };
const META = { magic: 0, pageBytes: 24, freeTree: 24, mainTree: 72, transaction: 128 };
const TREE = { count: 32, root: 40 };
const META_BYTES = HEADER_BYTES + 144;
/** The page number that stands for an empty tree. */
const NOWHERE = 2 ** 64;

/** A node checks the leaves of a file up to this size. */
const WHOLE_CHECK_BYTES = 64 * 1024 * 1024;

/**
 * @param wholeBytes the leaves of a larger file are not read
 * @throws StorageError when the file is damaged or not an LMDB database. A missing file is accepted.
 */
export function checkLmdbFile(path: string, wholeBytes = WHOLE_CHECK_BYTES): void {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  try {
    new Walk(path, fd).run(wholeBytes);
  } finally {
    closeSync(fd);
  }
}

type Tree = { readonly root: number; readonly count: number };

class Walk {
  readonly #path: string;
  readonly #fd: number;
  readonly #fileBytes: number;
  #pageBytes = 4096;
  #page = Buffer.alloc(0);
  /** The pages that were reached so far. No valid tree reaches a page twice. */
  #reached = new Uint8Array(0);

  constructor(path: string, fd: number) {
    this.#path = path;
    this.#fd = fd;
    this.#fileBytes = fstatSync(fd).size;
  }

  run(wholeBytes: number): void {
    // An empty file: LMDB creates a new database.
    if (this.#fileBytes === 0) return;
    const first = this.#meta(0);
    this.#pageBytes = first.pageBytes;
    const second = this.#meta(first.pageBytes);
    const { trees } = second.transaction > first.transaction ? second : first;
    this.#page = Buffer.alloc(first.pageBytes);
    this.#reached = new Uint8Array(Math.floor(this.#fileBytes / first.pageBytes));
    for (const tree of trees) if (tree.root < NOWHERE) this.#tree(tree, this.#fileBytes <= wholeBytes);
  }

  #meta(position: number) {
    const page = Buffer.alloc(META_BYTES);
    const read = readSync(this.#fd, page, 0, META_BYTES, position);
    const meta = page.subarray(HEADER_BYTES);
    const isOne = meta.readUInt32LE(META.magic) === MAGIC && (page.readUInt16LE(PAGE.flags) & P_META) !== 0;
    const pageBytes = meta.readUInt32LE(META.pageBytes);
    const isSize = pageBytes >= 512 && pageBytes <= 65_536 && (pageBytes & (pageBytes - 1)) === 0;
    if (read < META_BYTES || !isOne || !isSize) {
      throw this.#damaged(`is not an LMDB database, or its header at byte ${position} is damaged`);
    }
    return {
      pageBytes,
      transaction: number64(meta, META.transaction),
      trees: [META.freeTree, META.mainTree].map(
        (at): Tree => ({ root: number64(meta, at + TREE.root), count: number64(meta, at + TREE.count) }),
      ),
    };
  }

  #tree({ root, count }: Tree, withLeaves: boolean): void {
    const due: (readonly [page: number, depth: number])[] = [[root, 0]];
    /** All leaves have the same depth. */
    let leafDepth = -1;
    let records = 0;
    for (let next = due.pop(); next !== undefined; next = due.pop()) {
      const [number, depth] = next;
      if (depth === leafDepth && !withLeaves) {
        this.#reach(number);
        continue;
      }
      const page = this.#read(number, this.#page);
      const flags = page.readUInt16LE(PAGE.flags) & KINDS;
      if (flags !== P_BRANCH && flags !== P_LEAF) throw this.#badPage(number);
      if (flags === P_LEAF) leafDepth = depth;
      // Both bounds, and the offsets of nodes, are relative to the end of the header.
      const [lower, upper] = [page.readUInt16LE(PAGE.lower), page.readUInt16LE(PAGE.upper)];
      if (lower % 2 !== 0 || lower > upper || HEADER_BYTES + upper > this.#pageBytes)
        throw this.#badPage(number);
      for (let at = 0; at < lower; at += 2) {
        const position = page.readUInt16LE(HEADER_BYTES + at);
        const node = HEADER_BYTES + position;
        if (position < upper || node + NODE_BYTES > this.#pageBytes) throw this.#badPage(number);
        if (flags === P_LEAF) records += 1;
        if (flags === P_BRANCH) due.push([this.#child(page, node, number), depth + 1]);
        else this.#leaf(page, node, number);
      }
    }
    if (withLeaves && records !== count)
      throw this.#damaged(`is damaged: it has ${records} of ${count} records`);
  }

  #child(page: Buffer, node: number, number: number): number {
    const keyBytes = page.readUInt16LE(node + 6);
    if (node + NODE_BYTES + keyBytes > this.#pageBytes) throw this.#badPage(number);
    return page.readUInt32LE(node) + page.readUInt16LE(node + 4) * 2 ** 32;
  }

  #leaf(page: Buffer, node: number, number: number): void {
    const dataBytes = page.readUInt32LE(node);
    const isBig = (page.readUInt16LE(node + 4) & F_BIGDATA) !== 0;
    const data = node + NODE_BYTES + page.readUInt16LE(node + 6);
    if (data + (isBig ? 24 : dataBytes) > this.#pageBytes) throw this.#badPage(number);
    if (isBig) this.#overflow(number64(page, data), dataBytes);
  }

  /** Checks the overflow pages of a record that is too large for one page. They are consecutive. */
  #overflow(number: number, dataBytes: number): void {
    const page = this.#read(number, Buffer.alloc(HEADER_BYTES));
    const pages = page.readUInt32LE(PAGE.pages);
    const isOne = (page.readUInt16LE(PAGE.flags) & KINDS) === P_OVERFLOW;
    const isSound = isOne && pages > 0 && HEADER_BYTES + dataBytes <= pages * this.#pageBytes;
    if (!isSound) throw this.#badPage(number);
    for (let more = 1; more < pages; more += 1) this.#reach(number + more);
  }

  #read(number: number, into: Buffer): Buffer {
    this.#reach(number);
    readSync(this.#fd, into, 0, into.length, number * this.#pageBytes);
    if (number64(into, PAGE.number) !== number) throw this.#badPage(number);
    return into;
  }

  #reach(number: number): void {
    if (number >= this.#reached.length) {
      throw this.#damaged(`is truncated: it has ${this.#reached.length} pages, and refers to page ${number}`);
    }
    if (this.#reached[number] === 1) throw this.#badPage(number);
    this.#reached[number] = 1;
  }

  #badPage(number: number): StorageError {
    return this.#damaged(`is damaged: page ${number} is invalid`);
  }

  #damaged(what: string): StorageError {
    return new StorageError('damaged', `${this.#path} ${what}`, RESTORE);
  }
}

function number64(bytes: Buffer, position: number): number {
  return bytes.readUInt32LE(position) + bytes.readUInt32LE(position + 4) * 2 ** 32;
}

/** The folder of a data directory in which `LmdbEngine.shrink` writes its copy. */
export const COPY_FOLDER = 'compacting';

type Bytes = Uint8Array;
type Store = RootDatabase<Buffer, Buffer>;

/**
 * A storage engine on LMDB, which stores a copy-on-write tree of pages in one file. A commit calls back after both of
 * LMDB's syncs: that of the pages, and that of the page with the new root. By default, lmdb-js would report it
 * earlier.
 *
 * A damaged key misleads LMDB's binary search, which then ends next to that key, or between keys that do not enclose
 * its target. A damaged pointer can also put an intact key in the place of another. So each search verifies two keys on
 * either side of its result, and their order.
 */
export class LmdbEngine implements Engine<Bytes> {
  #db: Store;
  readonly #file: string;
  /** Settles when the latest commit or compaction has ended. Each waits for the one before it. */
  #latest: Promise<unknown> = Promise.resolve();
  /** Called before each commit, with about the space that it may need. */
  beforeCommit: (bytes: number) => void = () => {};

  private constructor(db: Store, file: string) {
    this.#db = db;
    this.#file = file;
  }

  /**
   * Opens the database in a directory, or creates it.
   *
   * @throws StorageError when the file is damaged or cannot be used
   */
  static async open(directory: string, { isReadOnly = false } = {}): Promise<LmdbEngine> {
    const file = join(directory, 'data.mdb');
    checkLmdbFile(file, isReadOnly ? Number.POSITIVE_INFINITY : undefined);
    const { open } = await import('lmdb');
    try {
      return new LmdbEngine(
        open<Buffer, Buffer>({ ...OPTIONS, path: directory, readOnly: isReadOnly }),
        file,
      );
    } catch (error) {
      const { kind, text } = failureOf(error as NativeError);
      const [fault, advice] = text.split('; ') as [string, string];
      throw new StorageError(
        kind === 'full' ? 'unusable' : 'damaged',
        `${file} cannot be opened (${fault})`,
        advice,
      );
    }
  }

  /** The size of the pages that hold records. The rest of the file is reused before the file grows. */
  get usedBytes(): number {
    const { pageSize, treeBranchPageCount, treeLeafPageCount, overflowPages } = this.#db.getStats() as Stats;
    return pageSize * (treeBranchPageCount + treeLeafPageCount + overflowPages);
  }

  get(key: Key): Bytes | null {
    try {
      return this.#db.get(encodeKey(key)) ?? null;
    } catch (error) {
      throw explainReadError(error);
    }
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    let last: Key | null = null;
    for (const [key] of verifyOrder(this.#walk(from), { from, to })) last = key;
    if (last === null) {
      this.#verifyKeysBefore(from);
      return null;
    }
    const value = this.get(last);
    if (value === null) throw outOfOrder(last);
    return [last, value];
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    this.#verifyKeysBefore(from);
    return verifyOrder(this.#walk(from, { values: true }), { from, to }) as Iterable<readonly [Key, Bytes]>;
  }

  *keys(from: Key, to: Key): Iterable<Key> {
    this.#verifyKeysBefore(from);
    for (const [key] of verifyOrder(this.#walk(from), { from, to })) yield key;
  }

  #verifyKeysBefore(from: Key): void {
    const [nearest, second] = this.#walk(from, { reverse: true });
    if (nearest === undefined) return;
    if (nearest[0] > from || (second !== undefined && second[0] >= nearest[0])) throw outOfOrder(nearest[0]);
  }

  /** Yields the records from a place to one end of the database. */
  *#walk(from: Key, { values = false, reverse = false } = {}): Iterable<readonly [Key, Bytes?]> {
    const start = encodeBound(from);
    const options = reverse ? { start, end: LOWEST, reverse, values } : { start, values };
    let reached: Key | null = null;
    try {
      for (const found of this.#db.getRange(options)) {
        reached = requireKey(values ? found.key : found);
        yield values ? [reached, found.value] : [reached];
      }
      // A cursor also stops at a damaged key of length zero.
      const [end] = this.#db.getKeys(
        reverse ? { start: LOWEST, limit: 1 } : { end: LOWEST, reverse: true, limit: 1 },
      );
      const isAtEnd =
        end === undefined ? this.usedBytes === 0 : !isAhead(requireKey(end), reached, from, reverse);
      if (!isAtEnd) throw outOfOrder(from);
    } catch (error) {
      throw explainReadError(error);
    }
  }

  commit(batch: readonly Put<Bytes>[], done: (failure: DiskFailure | null) => void): void {
    this.#inTurn(() => this.#write(batch)).then(
      () => done(null),
      (error: CommitError) => {
        // lmdb-js passes the reason in a second promise, which is always rejected.
        (error.commitError ?? Promise.reject(error)).catch((reason: NativeError) => {
          const { kind, text } = failureOf(wasCutShort(reason, this.#file) ? NO_ROOM : reason);
          done({ kind, text: `a commit to ${this.#file} failed: ${text}` });
        });
      },
    );
  }

  /**
   * Replaces the file by a copy without unused pages. Reads continue meanwhile, and commits wait. After a crash, the
   * directory has the old file or the new one, with the same records.
   * @throws Error if the copy cannot be written. The old file then stays in use
   */
  shrink(): Promise<void> {
    const folder = join(dirname(this.#file), COPY_FOLDER);
    return this.#inTurn(() =>
      this.#replaceByCopy(folder).finally(() => rm(folder, { recursive: true, force: true })),
    );
  }

  /** Waits for running commits, and closes the database. */
  close(): Promise<void> {
    return this.#inTurn(() => this.#db.close());
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const result = this.#latest.then(work);
    this.#latest = result.catch(() => {});
    return result;
  }

  async #write(batch: readonly Put<Bytes>[]): Promise<void> {
    const db = this.#db;
    // In the worst case, each record changes a page of its own.
    this.beforeCommit(
      batch.reduce((sum, [, value]) => sum + PAGE_BYTES + (value?.length ?? 0), 16 * PAGE_BYTES),
    );
    await db.batch(() => {
      for (const [key, value] of batch) {
        if (value === null) db.remove(encodeKey(key));
        else db.put(encodeKey(key), value as Buffer);
      }
    });
    db.resetReadTxn();
  }

  async #replaceByCopy(folder: string): Promise<void> {
    const old = this.#db;
    await mkdir(folder, { mode: 0o700 });
    await old.backup(folder, true);
    const file = await openFile(join(folder, 'data.mdb'), 'r+');
    await Promise.all([file.chmod(0o600), file.sync()]).finally(() => file.close());
    // The copy is opened before it gets its name, because reads cannot wait. It keeps the lock file of its folder.
    const copy = await LmdbEngine.open(folder);
    try {
      renameSync(copy.#file, this.#file);
    } catch (error) {
      await copy.close();
      throw error;
    }
    this.#db = copy.#db;
    await syncDirectory(dirname(this.#file));
    await old.close();
  }
}

type Stats = Record<'pageSize' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>;
type CommitError = Error & { commitError?: Promise<never> };
type NativeError = Error & { code?: number };

/** By default, lmdb-js leaves out the keys below 5 if it has a key encoder. */
const LOWEST = encodeBound('');

const OPTIONS: RootDatabaseOptions & { overlappingSync: boolean; noSubdir: boolean } = {
  // Completes both syncs before it reports a commit.
  overlappingSync: false,
  noSubdir: false,
  keyEncoder: KEY_ENCODER as RootDatabaseOptions['keyEncoder'],
  encoder: { encode: (value: Bytes) => value, decode: copyValue },
  // Starts a transaction at once for each batch.
  eventTurnBatching: false,
  cache: false,
  maxDbs: 1,
  // Only one node and `actorum inspect-data` read a directory.
  maxReaders: 8,
};

/** Error codes for a lack of space: of the device, the quota, the file size limit, and LMDB's map. */
const FULL: ReadonlySet<number | undefined> = new Set([28, 122, 27, -30792]);

const NO_ROOM: NativeError = Object.assign(new Error('No space left on device'), { code: 28 });

/**
 * Whether a write failed because the device was full. LMDB reports an input/output error if only a part of the data
 * was written.
 */
function wasCutShort({ code }: NativeError, file: string): boolean {
  if (code !== 5) return false;
  try {
    const { bavail, bsize } = statfsSync(file);
    return bavail * bsize < PAGE_BYTES;
  } catch {
    return false;
  }
}

function failureOf({ code, message }: NativeError): DiskFailure {
  const kind = FULL.has(code) ? 'full' : 'io';
  return { kind, text: `${message}; ${ADVICE[kind]}` };
}

/** Whether a cursor that began at `from` has yet to pass a key. `reached` is the last one that it has returned. */
function isAhead(key: Key, reached: Key | null, from: Key, reverse: boolean): boolean {
  if (reverse) return key < (reached ?? from);
  return reached === null ? key >= from : key > reached;
}

/** Copies a value out of the buffer that lmdb-js reuses. Small ones go to Node's pool, which spares an allocation. */
function copyValue({ buffer, byteOffset, length }: Bytes): Buffer {
  const copy = Buffer.allocUnsafe(length);
  copy.set(new Uint8Array(buffer, byteOffset, length));
  return copy;
}
