import {
  close,
  closeSync,
  constants,
  fdatasync,
  fsync,
  open,
  openSync,
  readFileSync,
  truncateSync,
  write,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { HEAP_BYTES } from '../../host/heap.ts';
import type { DiskFailure } from '../../runtime/ports.ts';
import type { Engine } from '../engine.ts';
import { PAGE_BYTES } from '../journal.ts';
import { JournaledEngine, type JournalFiles } from '../journaled-engine.ts';
import { CheckedRecords } from '../records.ts';
import { checkFormat } from '../recovery.ts';
import { StorageError } from '../storage-error.ts';

/**
 * The size of a new journal, which is filled with zeros. Overwriting existing bytes makes a sync faster than
 * extending the file.
 */
const PREPARED_BYTES = 4 * 1024 * 1024;
/** A restart reads each journal at once, and `readFileSync` refuses files above 2 GiB. */
const MAX_JOURNAL_BYTES = 1.5 * 1024 ** 3;
const ZEROS = new Uint8Array(512 * 1024);

/**
 * On Linux, a write to a file that was opened with O_DSYNC returns when the data is synced (open(2)). That saves a
 * second call to the thread pool. On other systems fdatasync gives a stronger guarantee than this flag.
 */
const IS_SYNCED_BY_WRITE = process.platform === 'linux';
const APPENDING = IS_SYNCED_BY_WRITE ? constants.O_RDWR | constants.O_DSYNC : 'r+';
/**
 * The kind of failure that a failed write reports. A write that also syncs may have failed to sync, and its data may
 * be lost.
 */
const WRITE_FAILS = IS_SYNCED_BY_WRITE ? 'sync' : 'io';

type Done = (failure: DiskFailure | null) => void;
type EnsureSpace = (bytes: number) => void;
/** A storage engine with open files. `close` waits for running commits. */
type OpenEngine = Engine<Uint8Array> & { close(): Promise<void> };

/**
 * Puts the journal of a directory in front of its database. Closing the result closes both.
 * @param ensureSpace called before a journal grows by so many bytes
 * @throws StorageError when a batch is corrupt or missing, or a write fails
 */
export async function openJournal(
  directory: string,
  inner: OpenEngine,
  ensureSpace?: EnsureSpace,
): Promise<JournaledEngine & OpenEngine> {
  const files = new DirectoryJournal(directory, ensureSpace);
  const opened = await new Promise<JournaledEngine | DiskFailure>((resolve) =>
    JournaledEngine.open(files, inner, resolve, (view) => checkFormat(view, new CheckedRecords())),
  );
  if ('kind' in opened) {
    const [fault, advice] = opened.text.split('; ') as [string, string];
    throw new StorageError('unusable', fault, advice);
  }
  return Object.assign(opened, {
    async close() {
      await new Promise<void>((resolve) => opened.stop(resolve));
      for (const path of files.paths) await files.close(path);
      await inner.close();
    },
  });
}

/** The same data for reading only. @throws StorageError when a batch is corrupt or missing */
export function viewJournal(directory: string, inner: Engine<Uint8Array>): Engine<Uint8Array> {
  return JournaledEngine.view(new DirectoryJournal(directory), inner);
}

/** Frees the space of the zeros at the end of both journals. No process may use the directory. */
export function trimJournals(directory: string): void {
  const files = new DirectoryJournal(directory);
  for (const path of files.paths) {
    const bytes = files.read(path);
    if (bytes === null) continue;
    const pages = Math.ceil((bytes.findLastIndex((byte) => byte !== 0) + 1) / PAGE_BYTES);
    if (pages * PAGE_BYTES < bytes.length) truncateSync(path, pages * PAGE_BYTES);
  }
}

/** The journal files in a data directory. */
class DirectoryJournal implements JournalFiles {
  readonly paths: readonly [string, string];
  readonly flushBytes = (PREPARED_BYTES * 3) / 4;
  readonly maxMemoryBytes = Math.min(MAX_JOURNAL_BYTES, HEAP_BYTES / 4);
  readonly #directory: string;
  readonly #ensureSpace: EnsureSpace;
  /** The files that take frames, each with the length of its used part and of its zeros, in bytes. */
  readonly #open = new Map<string, { readonly fd: number; readonly preparedBytes: number; end: number }>();

  constructor(directory: string, ensureSpace: EnsureSpace = () => {}) {
    this.#ensureSpace = ensureSpace;
    this.#directory = directory;
    this.paths = [join(directory, 'journal.0'), join(directory, 'journal.1')];
  }

  read(path: string): Uint8Array | null {
    try {
      return readFileSync(path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
  }

  create(done: Done): void {
    this.#change(done, async () => {
      for (const path of this.paths) closeSync(openSync(path, 'a'));
    });
  }

  clear(path: string, done: Done): void {
    this.#change(done, async () => {
      await this.close(path);
      const preparedBytes = await prepare(path, this.#ensureSpace);
      this.#open.set(path, { fd: await promisify(open)(path, APPENDING), preparedBytes, end: 0 });
    });
  }

  append(path: string, frame: Uint8Array, done: Done): void {
    const file = this.#open.get(path);
    if (file === undefined) throw new Error(`${path} got a frame before it was cleared`);
    const { fd, end: start } = file;
    file.end += frame.length;
    if (file.end > file.preparedBytes) this.#ensureSpace(frame.length);
    const put = (from: number): void => {
      write(fd, frame, from, frame.length - from, start + from, (error, written) => {
        if (error !== null) return done(failureOf(path, error, isFull(error) ? 'full' : WRITE_FAILS));
        if (from + written < frame.length) return put(from + written);
        if (IS_SYNCED_BY_WRITE) return done(null);
        fdatasync(fd, (failed) => done(failed === null ? null : failureOf(path, failed, 'sync')));
      });
    };
    put(0);
  }

  async close(path: string): Promise<void> {
    const file = this.#open.get(path);
    this.#open.delete(path);
    if (file !== undefined) await promisify(close)(file.fd);
  }

  /** Changes files, and then syncs their names. */
  #change(done: Done, change: () => Promise<void>): void {
    change()
      .then(() => syncDirectory(this.#directory))
      .then(
        () => done(null),
        (error) => done(failureOf(this.#directory, error, isFull(error) ? 'full' : 'io')),
      );
  }
}

/**
 * Creates a file and fills it with zeros. On a full device the file stays shorter, and grows with each frame until no
 * space is left.
 * @returns the size of the file
 */
async function prepare(path: string, ensureSpace: EnsureSpace): Promise<number> {
  const fd = await promisify(open)(path, 'w');
  ensureSpace(PREPARED_BYTES);
  let position = 0;
  try {
    while (position < PREPARED_BYTES) {
      const { bytesWritten } = await promisify(write)(fd, ZEROS, 0, ZEROS.length, position);
      position += bytesWritten;
      if (bytesWritten < ZEROS.length) break;
    }
  } catch (error) {
    if (!isFull(error as NodeJS.ErrnoException)) throw error;
  }
  await promisify(fdatasync)(fd);
  await promisify(close)(fd);
  return position;
}

/** Syncs a directory. Without this, a new file may have lost its name after a crash. */
export async function syncDirectory(path: string): Promise<void> {
  const fd = await promisify(open)(path, 'r');
  // Some systems cannot sync directories. They keep the names without it.
  await promisify(fsync)(fd).catch(() => {});
  await promisify(close)(fd);
}

const FULL: readonly (string | undefined)[] = ['ENOSPC', 'EDQUOT', 'EFBIG'];

function isFull({ code }: NodeJS.ErrnoException): boolean {
  return FULL.includes(code);
}

const WORDS: { readonly [code: string]: string } = {
  ENOSPC: 'No space left on device',
  EDQUOT: 'Disk quota exceeded',
  EFBIG: 'File too large',
  EIO: 'Input/output error',
};
/** What to do after each kind of failure. */
export const ADVICE = {
  full: 'free some space and start the node again; no acknowledged write is lost. If the other members form a majority, you can also start this one with an empty directory',
  io: 'check the device and start the node again; it then verifies every acknowledged write',
  // After a failed sync, Linux no longer knows which pages were not written. A second sync would report success.
  sync: 'the sync is not retried, because a second one cannot show what the first one lost; check the device and start the node again; it then verifies every acknowledged write',
} as const;

function failureOf(
  path: string,
  { code, message }: NodeJS.ErrnoException,
  kind: keyof typeof ADVICE,
): DiskFailure {
  return { kind, text: `a commit to ${path} failed: ${WORDS[code ?? ''] ?? message}; ${ADVICE[kind]}` };
}
