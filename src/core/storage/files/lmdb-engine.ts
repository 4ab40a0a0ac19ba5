import { once } from 'node:events';
import { statfsSync } from 'node:fs';
import { mkdir, open as openFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { RootDatabase, RootDatabaseOptions } from 'lmdb';
import { invariant } from '../../../../machines/util/assert.ts';
import type { DiskFailure } from '../../runtime/ports.ts';
import type { Engine, Key, Put } from '../engine.ts';
import { PAGE_BYTES } from '../journal.ts';
import { StorageError } from '../storage-error.ts';
import { closeOnExec } from './close-on-exec.ts';
import { reserveBytesOf } from './disk-space.ts';
import { ADVICE_BY_KIND, syncDirectory } from './journal-file.ts';
import { checkLmdbFile } from './lmdb-file.ts';
import { fragmentKey, splitValue } from './lmdb-fragments.ts';
import { encodeKey } from './lmdb-page.ts';
import { LmdbReader } from './lmdb-reader.ts';

/** The folder of a data directory in which `LmdbEngine.shrink` writes its copy. */
export const COPY_FOLDER = 'compacting';

/** A transaction ends after this many fragments. Passing them to LMDB blocks the node for a few milliseconds. */
const MAX_FRAGMENTS_PER_TRANSACTION = 4096;

type Bytes = Uint8Array;
type Database = RootDatabase<Buffer, Buffer>;
/** The fragments that write or remove one record. */
type RecordChange = readonly Put<Bytes>[];

/** A small transaction that leaves all records as they are. */
const EMPTY_TRANSACTION: readonly Put<Bytes>[] = [
  ['\0compacted', new Uint8Array(1)],
  ['\0compacted', null],
];
/** After a transaction that has removed this many fragments, their pages are worth an empty one. */
const MANY_REMOVALS = 512;

/**
 * A storage engine on LMDB, which stores a copy-on-write tree of pages in one file. A commit calls back after both of
 * LMDB's syncs: that of the pages, and that of the page with the new root. By default, lmdb-js would report it
 * earlier. LMDB only writes: reads go through `LmdbReader`, which verifies each page. A read transaction of
 * LMDB would also write to its lock file, and so block the event loop while the file system is frozen.
 */
export class LmdbEngine implements Engine<Bytes> {
  #db: Database;
  #reader: LmdbReader;
  readonly #path: string;
  /** Settles when the latest commit or defragmentation has ended. Each waits for the one before it. */
  #latestOperation: Promise<unknown> = Promise.resolve();
  /**
   * Settles when the latest defragmentation has removed its folder, which an aborted one does after commits have
   * resumed.
   */
  #latestShrink: Promise<unknown> = Promise.resolve();
  /** An estimate of the space that the latest transaction needed. */
  #neededBytes = 0;
  defragmentation: AbortController | null = null;
  /** Called and awaited before each commit, with an estimate of the space that it needs. */
  beforeCommit: (bytes: number) => unknown = () => {};

  private constructor(db: Database, file: string) {
    this.#db = db;
    this.#reader = new LmdbReader(file);
    this.#path = file;
  }

  /**
   * Opens the database in a directory, or creates it.
   *
   * @throws StorageError when the file is corrupt or cannot be used
   */
  static async open(directory: string, { isReadOnly = false } = {}): Promise<LmdbEngine> {
    const file = join(directory, 'data.mdb');
    checkLmdbFile(file, isReadOnly ? Number.POSITIVE_INFINITY : undefined);
    const { open } = await import('lmdb');
    let db: Database | undefined;
    try {
      db = open<Buffer, Buffer>({ ...LMDB_OPTIONS, path: directory, readOnly: isReadOnly });
      // A child process could otherwise write to the file, and would keep its space after a defragmentation.
      closeOnExec(file);
      return new LmdbEngine(db, file);
    } catch (error) {
      await db?.close();
      if (error instanceof StorageError) throw error;
      const { kind, text } = toDiskFailure(error as NativeError);
      const [fault, advice] = text.split('; ') as [string, string];
      throw new StorageError(
        kind === 'full' ? 'unusable' : 'corrupt',
        `${file} cannot be opened (${fault})`,
        advice,
      );
    }
  }

  /** The size of the pages that hold records. The rest of the file is reused before the file grows. */
  get usedBytes(): number {
    return this.#reader.usedBytes;
  }

  get(key: Key): Bytes | null {
    return this.last(key, `${key}\0`)?.[1] ?? null;
  }

  slice(key: Key, start: number, end: number): Bytes | null {
    return this.#reader.slice(key, start, end);
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    return this.#reader.last(from, to);
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    return this.#reader.range(from, to);
  }

  keys(from: Key, to: Key): Iterable<Key> {
    return this.#reader.keys(from, to);
  }

  commit(batch: readonly Put<Bytes>[], done: (failure: DiskFailure | null) => void): void {
    this.#enqueue(() => this.#writeBatch(batch)).then(
      () => done(null),
      async (error: Error) => {
        if (error instanceof StorageError) return done({ kind: 'corrupt', text: error.message });
        const { kind, text } = this.#classify((await findReason(error)) ?? error);
        done({ kind, text: `a commit to ${this.#path} failed: ${text}` });
      },
    );
  }

  /**
   * Replaces the file by a copy without unused pages. Reads continue meanwhile, and commits wait. After a crash, the
   * directory has the old file or the new one, with the same records.
   * @throws Error if the copy cannot be written, or `defragmentation` is aborted. The old file then stays in use
   */
  shrink(): Promise<void> {
    const result = this.#latestShrink.then(() => this.#defragment());
    this.#latestShrink = result.catch(() => {});
    return result;
  }

  /** Waits for running commits, and closes the database. */
  async close(): Promise<void> {
    await this.#latestShrink;
    await this.#enqueue(() => this.#db.close().finally(() => this.#reader.close()));
  }

  #enqueue(operation: () => Promise<void>): Promise<void> {
    const result = this.#latestOperation.then(operation);
    this.#latestOperation = result.catch(() => {});
    return result;
  }

  /** Writes the fragments of a batch. Those of one record are always in the same transaction. */
  async #writeBatch(batch: readonly Put<Bytes>[]): Promise<void> {
    const changes: RecordChange[] = [];
    let fragmentCount = 0;
    // A removal finds only committed fragments, so only the last change of each key is written.
    const lastChanges = new Map(batch);
    for (const [key, value] of batch) {
      if (lastChanges.get(key) !== value) continue;
      if (fragmentCount >= MAX_FRAGMENTS_PER_TRANSACTION) {
        await this.#commitChanges(changes.splice(0));
        fragmentCount = 0;
      }
      const change = this.#listFragments(key, value);
      changes.push(change);
      fragmentCount += change.length;
    }
    await this.#commitChanges(changes);
  }

  #listFragments(key: Key, value: Bytes | null): RecordChange {
    if (value === null) return Array.from(this.#reader.listFragmentKeys(key), (stored) => [stored, null]);
    const fragments = splitValue(value, this.#reader.fragmentBytes);
    return fragments.map((fragment, number) => [fragmentKey(key, number), fragment]);
  }

  /**
   * LMDB copies each page that a transaction changes, so small records that are scattered over the database need far more
   * space than their size until the commit. If the disk lacks that space, each half gets a transaction of its own. An
   * empty transaction before it makes the pages reusable that the previous one has freed.
   */
  async #commitChanges(changes: readonly RecordChange[]): Promise<void> {
    try {
      await this.#commitFragments(changes.flat());
    } catch (error) {
      const reason = await findReason(error);
      if (changes.length < 2 || reason === undefined || !this.#isFull(reason)) throw error;
      const middle = Math.floor(changes.length / 2);
      for (const half of [changes.slice(0, middle), changes.slice(middle)]) {
        await this.#commitWithRetry(EMPTY_TRANSACTION);
        await this.#commitChanges(half);
      }
    }
  }

  /**
   * The pages that a transaction has freed count as free space, but LMDB reuses them only from the next but one. A large
   * transaction in between would grow the file into the disk's reserve, so an empty one takes its place.
   */
  async #commitFragments(fragments: readonly Put<Bytes>[]): Promise<void> {
    await this.#commitWithRetry(fragments);
    const removalCount = fragments.reduce((count, [, value]) => count + Number(value === null), 0);
    if (removalCount >= MANY_REMOVALS) await this.#commitWithRetry(EMPTY_TRANSACTION);
  }

  /**
   * A second attempt helps in two cases. An aborted transaction leaves the database as it was.
   * - Another program has filled the disk during the commit. `beforeCommit` then releases the ballast.
   * - lmdb-js 3.5 keeps a list of unused pages in memory, and on rare occasions saves it with duplicates. Its own check
   *   then aborts the commit and drops that list, so the second attempt begins with the one in the file.
   */
  async #commitWithRetry(fragments: readonly Put<Bytes>[]): Promise<void> {
    try {
      await this.#commitTransaction(fragments);
    } catch (error) {
      const reason = await findReason(error);
      if (reason === undefined || (reason.code !== MDB_BAD_TXN && !this.#isFull(reason))) throw error;
      await this.#commitTransaction(fragments);
    }
  }

  #isFull(reason: NativeError): boolean {
    return this.#classify(reason).kind === 'full';
  }

  #classify(reason: NativeError): DiskFailure {
    return toDiskFailure(isShortWrite(reason, this.#path, this.#neededBytes) ? SHORT_WRITE_ERROR : reason);
  }

  async #commitTransaction(fragments: readonly Put<Bytes>[]): Promise<void> {
    const db = this.#db;
    // In the worst case, each fragment changes a page of its own.
    this.#neededBytes = fragments.reduce(
      (sum, [, value]) => sum + PAGE_BYTES + (value?.length ?? 0),
      16 * PAGE_BYTES,
    );
    await this.beforeCommit(this.#neededBytes);
    await db.batch(() => {
      for (const [key, value] of fragments) {
        if (value === null) db.remove(encodeKey(key));
        else db.put(encodeKey(key), value as Buffer);
      }
    });
    this.#reader.followCommit();
  }

  async #defragment(): Promise<void> {
    const folder = join(dirname(this.#path), COPY_FOLDER);
    invariant(this.defragmentation === null, 'only one defragmentation runs at a time');
    this.defragmentation = new AbortController();
    const { signal } = this.defragmentation;
    const aborted = once(signal, 'abort');
    let copyWritten = Promise.resolve();
    try {
      await this.#enqueue(async () => {
        copyWritten = this.#writeCopy(folder);
        await Promise.race([copyWritten, aborted]);
        if (signal.aborted)
          throw new Error('the writes during the copy did not fit in memory; try again when there are fewer');
        // The last close of the replaced file frees its blocks, which takes seconds. This one runs in the thread pool.
        const replacedFile = await openFile(this.#path);
        await this.#replaceByCopy(folder).finally(() => replacedFile.close());
      });
    } finally {
      this.defragmentation = null;
      // LMDB cannot cancel a copy, but it can commit during one.
      await copyWritten.catch(() => {});
      await rm(folder, { recursive: true, force: true });
    }
  }

  async #writeCopy(folder: string): Promise<void> {
    await mkdir(folder, { mode: 0o700 });
    await this.#db.backup(folder, true);
    const file = await openFile(join(folder, 'data.mdb'), 'r+');
    await Promise.all([file.chmod(0o600), file.sync()]).finally(() => file.close());
  }

  async #replaceByCopy(folder: string): Promise<void> {
    const oldDatabase = this.#db;
    // The copy has new pointers, even where the original has a corrupt one.
    checkLmdbFile(this.#path, 0);
    // The copy is opened before it is renamed, because reads cannot wait. It keeps the lock file of its folder.
    const copy = await LmdbEngine.open(folder);
    try {
      // A copy has no list of unused pages, and lmdb-js 3.5 creates that list reliably only in a small transaction.
      for (const put of EMPTY_TRANSACTION) {
        const failure = await new Promise<DiskFailure | null>((done) => copy.commit([put], done));
        if (failure !== null) throw new Error(failure.text);
      }
      await rename(copy.#path, this.#path);
    } catch (error) {
      await copy.close();
      throw error;
    }
    this.#db = copy.#db;
    this.#reader.close();
    this.#reader = copy.#reader;
    await syncDirectory(dirname(this.#path));
    await oldDatabase.close();
  }
}

type CommitError = Error & { commitError?: Promise<never> };
type NativeError = Error & { code?: number };

/** Returns why a commit has failed, which lmdb-js passes in a rejected promise. Undefined for any other error. */
async function findReason(error: unknown): Promise<NativeError | undefined> {
  return (error as CommitError).commitError?.catch((reason: NativeError) => reason);
}

type UndeclaredOptions = Record<'maxFreeSpaceToLoad' | 'maxFreeSpaceToRetain', number>;

const LMDB_OPTIONS: RootDatabaseOptions & UndeclaredOptions = {
  // Completes both syncs before it reports a commit.
  overlappingSync: false,
  noSubdir: false,
  keyEncoding: 'binary',
  encoding: 'binary',
  // Starts a transaction at once for each batch.
  eventTurnBatching: false,
  cache: false,
  maxDbs: 1,
  // Only one node and `actorum inspect-data` read a directory.
  maxReaders: 8,
  // Each freed page is inserted into a sorted array. At the default length of 50,000, that dominates the cost of a commit.
  maxFreeSpaceToLoad: 5000,
  // A longer list that is retained never loads newly freed pages, so large values would keep growing the file.
  maxFreeSpaceToRetain: 5000,
};

/** Error codes for a lack of space: of the device, the quota, the file size limit, and LMDB's map. */
const NO_SPACE_CODES: ReadonlySet<number | undefined> = new Set([28, 122, 27, -30792]);

const MDB_BAD_TXN = -30782;

/** It names the original error too, because a device that is almost full can also fail. */
const SHORT_WRITE_ERROR: NativeError = Object.assign(
  new Error(
    'No space left on device (LMDB reported an input/output error, as it does after a partial write)',
  ),
  { code: 28 },
);

/**
 * Whether a write failed because the device was full. LMDB reports an input/output error if only a part of the data
 * was written. Concurrent writes may have freed space since, by shrinking the ballast or a journal. Both are part of the
 * reserve, so the device counts as full if only the reserve would be left.
 */
function isShortWrite({ code }: NativeError, file: string, neededBytes: number): boolean {
  if (code !== 5) return false;
  try {
    const { blocks, bavail, bsize } = statfsSync(file);
    return bavail * bsize < neededBytes + reserveBytesOf(blocks * bsize);
  } catch {
    return false;
  }
}

function toDiskFailure({ code, message }: NativeError): DiskFailure {
  const kind = NO_SPACE_CODES.has(code) ? 'full' : 'io';
  return { kind, text: `${message}; ${ADVICE_BY_KIND[kind]}` };
}
