import {
  close,
  closeSync,
  constants,
  fdatasync,
  fsync,
  ftruncate,
  open,
  openSync,
  readFileSync,
  truncateSync,
  write,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { invariant } from '../../../../machines/util/assert.ts';
import { HEAP_LIMIT_BYTES } from '../../platform/heap.ts';
import type { DiskFailure } from '../../runtime/ports.ts';
import type { Engine } from '../engine.ts';
import { PAGE_BYTES } from '../journal.ts';
import { JournaledEngine, type JournalFiles } from '../journaled-engine.ts';
import { ChecksumCodec } from '../records.ts';
import { checkFormat } from '../recovery.ts';
import { StorageError } from '../storage-error.ts';
import { type DiskSpace, JOURNAL_BYTES } from './disk-space.ts';

/** A restart reads each journal at once, and `readFileSync` refuses files above 2 GiB. */
const MAX_JOURNAL_BYTES = 1.5 * 1024 ** 3;
const ZEROS = new Uint8Array(JOURNAL_BYTES.step);

/**
 * On Linux, a write to a file that was opened with O_DSYNC returns when the data is synced (open(2)). That saves a
 * second call to the thread pool. On other systems fdatasync gives a stronger guarantee than this flag.
 */
const IS_SYNCED_BY_WRITE = process.platform === 'linux';
const APPEND_FLAGS = IS_SYNCED_BY_WRITE ? constants.O_RDWR | constants.O_DSYNC : 'r+';
/**
 * The kind of failure that a failed write reports. A write that also syncs may have failed to sync, and its data may
 * be lost.
 */
const WRITE_FAILURE_KIND = IS_SYNCED_BY_WRITE ? 'sync' : 'io';

type Done = (failure: DiskFailure | null) => void;
/** What a journal needs to know of its file system. */
type JournalSpace = Pick<DiskSpace, 'journalBytes' | 'ensureSpace' | 'ensureJournalSpace'>;
const UNLIMITED_SPACE: JournalSpace = {
  journalBytes: JOURNAL_BYTES.max,
  ensureSpace: async () => true,
  ensureJournalSpace: async () => true,
};
/** A storage engine with open files. `close` waits for running commits. */
type OpenEngine = Engine<Uint8Array> & { close(): Promise<void> };

/**
 * Puts the journal of a directory in front of its database. Closing the result closes both.
 * @throws StorageError when a batch is corrupt or missing, or a write fails
 */
export async function openJournal(
  directory: string,
  inner: OpenEngine,
  space?: JournalSpace,
): Promise<JournaledEngine & OpenEngine> {
  const files = new DirectoryJournal(directory, space);
  const result = await new Promise<JournaledEngine | DiskFailure>((resolve) =>
    JournaledEngine.open(files, inner, resolve, (view) => checkFormat(view, new ChecksumCodec())),
  );
  if ('kind' in result) {
    const [fault, advice] = result.text.split('; ') as [string, string];
    throw new StorageError('unusable', fault, advice);
  }
  return Object.assign(result, {
    async close() {
      await new Promise<void>((resolve) => result.stop(resolve));
      for (const path of files.paths) await files.close(path);
      await inner.close();
    },
  });
}

/** Opens the journal and its database for reading only. @throws StorageError when a batch is corrupt or missing */
export function viewJournal(directory: string, inner: Engine<Uint8Array>): Engine<Uint8Array> {
  return JournaledEngine.view(new DirectoryJournal(directory), inner);
}

/** Frees the space of the zeros at the end of both journals. No process may use the directory. */
export function trimJournals(directory: string): void {
  const files = new DirectoryJournal(directory);
  for (const path of files.paths) {
    const bytes = files.read(path);
    if (bytes === null) continue;
    const usedPages = Math.ceil((bytes.findLastIndex((byte) => byte !== 0) + 1) / PAGE_BYTES);
    if (usedPages * PAGE_BYTES < bytes.length) truncateSync(path, usedPages * PAGE_BYTES);
  }
}

/** The journal files in a data directory. */
class DirectoryJournal implements JournalFiles {
  readonly paths: readonly [string, string];
  readonly flushBytes: number;
  readonly maxMemoryBytes = Math.min(MAX_JOURNAL_BYTES, HEAP_LIMIT_BYTES / 4);
  readonly #directory: string;
  readonly #space: JournalSpace;
  /** The files that are open for appending, each with its preallocated size and the end of its last frame. */
  readonly #openFiles = new Map<
    string,
    { readonly fd: number; readonly preallocatedBytes: number; endOffset: number }
  >();

  constructor(directory: string, space = UNLIMITED_SPACE) {
    this.#space = space;
    this.flushBytes = (space.journalBytes * 3) / 4;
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
    this.#changeFiles(done, async () => {
      for (const path of this.paths) closeSync(openSync(path, 'a'));
    });
  }

  clear(path: string, done: Done): void {
    this.#changeFiles(done, async () => {
      await this.close(path);
      const preallocatedBytes = await preallocate(path, this.#space);
      this.#openFiles.set(path, {
        fd: await promisify(open)(path, APPEND_FLAGS),
        preallocatedBytes,
        endOffset: 0,
      });
    });
  }

  append(path: string, frame: Uint8Array, done: Done, onNoSpace: () => void): void {
    const file = this.#openFiles.get(path);
    invariant(file !== undefined, 'a journal is cleared before its first frame', () => path);
    invariant(file.endOffset % PAGE_BYTES === 0, 'no two frames share a page');
    const { fd, endOffset: start } = file;
    // The next batch gets the number of this frame, so no part of it may survive a crash.
    const discardFrame = (): void => {
      truncateDurably(fd, start).then(onNoSpace, (error) => done(toWriteFailure(path, error)));
    };
    const writeFrom = (frameOffset: number): void => {
      file.endOffset = start + frame.length;
      write(
        fd,
        frame,
        frameOffset,
        frame.length - frameOffset,
        start + frameOffset,
        (error, writtenBytes) => {
          // The database, the other journal or another program may have taken the space since the check.
          if (error?.code === 'ENOSPC') return discardFrame();
          if (error !== null) return done(toWriteFailure(path, error));
          if (frameOffset + writtenBytes < frame.length) return writeFrom(frameOffset + writtenBytes);
          if (IS_SYNCED_BY_WRITE) return done(null);
          fdatasync(fd, (syncError) =>
            done(syncError === null ? null : toDiskFailure(path, syncError, 'sync')),
          );
        },
      );
    };
    if (start + frame.length <= file.preallocatedBytes) return writeFrom(0);
    void this.#space
      .ensureJournalSpace(frame.length)
      .then((hasSpace) => (hasSpace ? writeFrom(0) : onNoSpace()));
  }

  async close(path: string): Promise<void> {
    const file = this.#openFiles.get(path);
    this.#openFiles.delete(path);
    if (file !== undefined) await promisify(close)(file.fd);
  }

  /** Changes files, and then syncs their names. */
  #changeFiles(done: Done, change: () => Promise<void>): void {
    change()
      .then(() => syncDirectory(this.#directory))
      .then(
        () => done(null),
        (error) => done(toDiskFailure(this.#directory, error, isNoSpaceError(error) ? 'full' : 'io')),
      );
  }
}

/**
 * Creates a file and fills it with zeros, because overwriting existing bytes makes a sync faster than extending the
 * file. On a full device the file stays shorter.
 * @returns the size of the file
 */
async function preallocate(path: string, space: JournalSpace): Promise<number> {
  const { journalBytes } = space;
  const fd = await promisify(open)(path, 'w');
  await space.ensureSpace(journalBytes);
  let position = 0;
  try {
    while (position < journalBytes) {
      const { bytesWritten } = await promisify(write)(fd, ZEROS, 0, ZEROS.length, position);
      position += bytesWritten;
      if (bytesWritten < ZEROS.length) break;
    }
  } catch (error) {
    if (!isNoSpaceError(error as NodeJS.ErrnoException)) throw error;
  }
  await promisify(fdatasync)(fd);
  await promisify(close)(fd);
  return position;
}

async function truncateDurably(fd: number, bytes: number): Promise<void> {
  await promisify(ftruncate)(fd, bytes);
  await promisify(fdatasync)(fd);
}

/** Syncs a directory. Without this, a new file may have lost its name after a crash. */
export async function syncDirectory(path: string): Promise<void> {
  const fd = await promisify(open)(path, 'r');
  // Some systems cannot sync directories. They keep the names without it.
  await promisify(fsync)(fd).catch(() => {});
  await promisify(close)(fd);
}

const NO_SPACE_CODES: readonly (string | undefined)[] = ['ENOSPC', 'EDQUOT', 'EFBIG'];

function isNoSpaceError({ code }: NodeJS.ErrnoException): boolean {
  return NO_SPACE_CODES.includes(code);
}

const MESSAGES_BY_CODE: { readonly [code: string]: string } = {
  ENOSPC: 'No space left on device',
  EDQUOT: 'Disk quota exceeded',
  EFBIG: 'File too large',
  EIO: 'Input/output error',
};
/** What to do after each kind of failure. */
export const ADVICE_BY_KIND = {
  full: 'free some space and start the node again; no acknowledged write is lost. If the other members form a majority, and their data fit on this disk, you can also start this one with an empty directory',
  // LMDB also reports an input/output error for a write that a quota or a file size limit has cut short.
  io: 'check the device, the disk quota and the file size limit, and start the node again; it then verifies every acknowledged write',
  // After a failed sync, Linux no longer knows which pages were not written. A second sync would report success.
  sync: 'the sync is not retried, because a second one cannot show what the first one lost; check the device and start the node again; it then verifies every acknowledged write',
} as const;

function toWriteFailure(path: string, error: NodeJS.ErrnoException): DiskFailure {
  return toDiskFailure(path, error, isNoSpaceError(error) ? 'full' : WRITE_FAILURE_KIND);
}

function toDiskFailure(
  path: string,
  { code, message }: NodeJS.ErrnoException,
  kind: keyof typeof ADVICE_BY_KIND,
): DiskFailure {
  return {
    kind,
    text: `a commit to ${path} failed: ${MESSAGES_BY_CODE[code ?? ''] ?? message}; ${ADVICE_BY_KIND[kind]}`,
  };
}
