import { statfsSync, statSync } from 'node:fs';
import { appendFile, truncate } from 'node:fs/promises';
import { join } from 'node:path';

/** The use of a node's file system, in bytes. */
export type DiskUse = {
  readonly totalBytes: number;
  /** The space that this node can still take, including its ballast. */
  readonly freeBytes: number;
  /** The size of the node's database and journals. */
  readonly fileBytes: number;
  /** The unused part of the database. New data fills it, and a defragmentation returns it to the file system. */
  readonly reusableBytes: number;
  /** How much the data can grow before the disk counts as full. */
  readonly headroomBytes: number;
  /** Whether only the reserve is left, which is kept for deletions, checkpoints and restarts. */
  readonly isFull: boolean;
};

const MIB = 1024 * 1024;
/** The reserve is a quarter of the file system, within these limits. */
const RESERVE_BYTES = { min: 12 * MIB, max: 256 * MIB } as const;

/** A new journal takes a 32nd of the file system, in whole steps, and at most `max`. */
export const JOURNAL_BYTES = { step: MIB / 4, max: 4 * MIB } as const;

/** Some deletions are always accepted, because nothing else frees space. */
const MIN_DELETION_BYTES = MIB / 16;

/**
 * The ballast is half of the reserve, up to this size or that of the data, whichever is larger. It must hold the next
 * checkpoint, which grows with the data.
 */
const BASE_BALLAST_BYTES = 32 * MIB;
/** Beyond that size, the ballast grows in synced steps. The writeback of a large write would delay the journal's syncs. */
const BALLAST_STEP_BYTES = 4 * MIB;
const BALLAST_FILE = 'ballast';
/** The space for the lock and the addresses of a node. */
export const SMALL_FILES_BYTES = MIB / 4;

/**
 * Measures the space of a data directory, and decides when it counts as full. It also keeps a part of the reserve in a
 * file without content, the ballast, as CockroachDB does. Other programs cannot take that part. So the node can start
 * and delete data on a file system that they have filled.
 *
 * The ballast changes in the thread pool, because a write to a frozen file system blocks its thread.
 */
export class DiskSpace {
  /** While a copy of the database is written, it and the journals may use the ballast. */
  runningShrinks = 0;
  readonly #directory: string;
  #journalBytes: number | undefined;
  #isFull = false;
  /** The size of the data at the latest measurement. */
  #usedBytes = 0;
  /** The largest argument of `ensureSpace` since the last call of `fillBallast`. */
  #requestedBytes = 0;
  /** Resolves when the latest change of the ballast has ended. Each waits for the one before it. */
  #latest: Promise<unknown> = Promise.resolve();
  #isFilling = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The size of a new journal. It is fixed at the first call. */
  get journalBytes(): number {
    const { step, max } = JOURNAL_BYTES;
    this.#journalBytes ??= Math.min(
      max,
      step * Math.max(1, Math.floor(this.#statFileSystem().totalBytes / 32 / step)),
    );
    return this.#journalBytes;
  }

  /**
   * @param usedBytes the size of the pages of the database that hold data
   * @param journaledBytes the size of the records in the journals that have not been flushed to the database
   */
  measure(usedBytes: number, journaledBytes = 0): DiskUse {
    const { totalBytes, availableBytes } = this.#statFileSystem();
    this.#usedBytes = usedBytes;
    const freeBytes = availableBytes + this.#fileSize(BALLAST_FILE);
    const reserveBytes = reserveBytesOf(totalBytes);
    const databaseBytes = this.#fileSize('data.mdb');
    const reusableBytes = Math.max(0, databaseBytes - usedBytes);
    const spareBytes = freeBytes + reusableBytes - reserveBytes - journaledBytes;
    // A full disk needs a margin to count as free again. Otherwise each truncation of the log would change the state.
    this.#isFull = spareBytes <= (this.#isFull ? reserveBytes / 8 : 0);
    return {
      totalBytes,
      freeBytes,
      fileBytes: databaseBytes + this.#fileSize('journal.0') + this.#fileSize('journal.1'),
      reusableBytes,
      headroomBytes: this.#isFull ? 0 : spareBytes,
      isFull: this.#isFull,
    };
  }

  /**
   * Returns whether a journal may grow by this size. It must leave the space of a full ballast, because only a flush
   * shrinks it again, and the database may need that space for the flush. A defragmentation is the exception: a refused
   * batch would have to wait for its end, which frees space anyway.
   */
  async ensureJournalSpace(bytes: number): Promise<boolean> {
    if (this.runningShrinks > 0) return this.ensureSpace(bytes);
    try {
      const { totalBytes, availableBytes } = this.#statFileSystem();
      return (
        availableBytes + this.#fileSize(BALLAST_FILE) - bytes >= ballastBytesOf(totalBytes, this.#usedBytes)
      );
    } catch {
      // The directory is gone, or its device has failed. The write to the database reports that.
      return false;
    }
  }

  /**
   * Grows the ballast towards its full size, but leaves the space that recent writes have requested. The full size
   * follows the database's file, because the size of the data changes at each checkpoint.
   */
  fillBallast(): void {
    if (this.#isFilling || this.runningShrinks > 0) return;
    this.#isFilling = true;
    this.#latest = this.#latest.then(() => this.#fill());
  }

  /**
   * Shrinks the ballast by as much as a write of this size needs.
   * @returns whether the file system now has that space
   */
  ensureSpace(bytes: number): Promise<boolean> {
    const hasSpace = this.#latest.then(() => this.#release(bytes));
    this.#latest = hasSpace;
    return hasSpace;
  }

  /** Waits for the changes of the ballast that have been requested. */
  async settle(): Promise<void> {
    await this.#latest;
  }

  async #fill(): Promise<void> {
    const keptFreeBytes = Math.max(SMALL_FILES_BYTES, this.#requestedBytes);
    this.#requestedBytes = 0;
    try {
      const { totalBytes, availableBytes } = this.#statFileSystem();
      const size = this.#fileSize(BALLAST_FILE);
      const maxSize = ballastBytesOf(totalBytes, Math.max(this.#usedBytes, this.#fileSize('data.mdb')));
      if (size > maxSize) await truncate(join(this.#directory, BALLAST_FILE), maxSize);
      const nextSize = Math.min(
        ballastBytesOf(totalBytes, this.#usedBytes),
        Math.max(BASE_BALLAST_BYTES, size + BALLAST_STEP_BYTES),
      );
      const addedBytes = Math.min(nextSize - size, availableBytes - keptFreeBytes);
      const options = { mode: 0o600, flush: nextSize > BASE_BALLAST_BYTES };
      if (addedBytes > 0)
        await appendFile(join(this.#directory, BALLAST_FILE), Buffer.alloc(addedBytes), options);
    } catch {
      // A quota, or another program, has left less space than it seemed. The next call tries again.
    }
    this.#isFilling = false;
  }

  async #release(bytes: number): Promise<boolean> {
    this.#requestedBytes = Math.max(this.#requestedBytes, bytes);
    try {
      const missingBytes = bytes - this.#statFileSystem().availableBytes;
      const ballastBytes = missingBytes > 0 ? this.#fileSize(BALLAST_FILE) : 0;
      if (ballastBytes > 0)
        await truncate(join(this.#directory, BALLAST_FILE), Math.max(0, ballastBytes - missingBytes));
      return missingBytes <= ballastBytes;
    } catch {
      // The directory is gone, or its device has failed. The write reports that.
      return false;
    }
  }

  #statFileSystem(): { readonly totalBytes: number; readonly availableBytes: number } {
    const { blocks, bavail, bsize } = statfsSync(this.#directory);
    return { totalBytes: blocks * bsize, availableBytes: bavail * bsize };
  }

  #fileSize(name: string): number {
    return statSync(join(this.#directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
}

/** The space that a node leaves free on a file system of this size. */
export function reserveBytesOf(totalBytes: number): number {
  return Math.min(RESERVE_BYTES.max, Math.max(RESERVE_BYTES.min, Math.floor(totalBytes / 4)));
}

function ballastBytesOf(totalBytes: number, usedBytes: number): number {
  return Math.min(Math.max(BASE_BALLAST_BYTES, usedBytes), Math.floor(reserveBytesOf(totalBytes) / 2));
}

/** The space that deletions may take until a checkpoint has freed their data: all available space, and half of the reserve. */
export function spaceForDeletions({ freeBytes, reusableBytes, headroomBytes }: DiskUse): number {
  return Math.max(MIN_DELETION_BYTES, Math.floor((freeBytes + reusableBytes + headroomBytes) / 2));
}
