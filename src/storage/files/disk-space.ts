import { appendFileSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';

/** The use of a node's file system, in bytes. */
export type DiskUse = {
  readonly totalBytes: number;
  /** The space that this node can still take, including its ballast. */
  readonly freeBytes: number;
  /** The size of the node's database and journals. */
  readonly fileBytes: number;
  /** The unused part of the database. New data fills it, and a compaction returns it to the file system. */
  readonly reusableBytes: number;
  /** How much the data can grow before the disk counts as full. */
  readonly roomBytes: number;
  /** Only the reserve is left, which is for deletions, checkpoints and restarts. */
  readonly isFull: boolean;
};

const MIB = 1024 * 1024;
/** The reserve is a quarter of the file system, within these limits. */
const RESERVE_BYTES = { min: 12 * MIB, max: 256 * MIB } as const;

/** The ballast is half of the reserve, up to this size. */
const MAX_BALLAST_BYTES = 32 * MIB;
export const BALLAST_FILE = 'ballast';

/**
 * Measures the space of a data directory, and decides when it counts as full. It also keeps a part of the reserve in a
 * file without content, the ballast, as CockroachDB does. Other programs cannot take that part. So the node can start
 * and delete data on a file system that they have filled.
 */
export class DiskSpace {
  readonly #directory: string;
  #isFull = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @param usedBytes the size of the pages of the database that hold data */
  measure(usedBytes: number): DiskUse {
    const { totalBytes, availableBytes } = this.#fileSystem();
    const freeBytes = availableBytes + this.#sizeOf(BALLAST_FILE);
    const reserveBytes = reserveOf(totalBytes);
    const databaseBytes = this.#sizeOf('data.mdb');
    const reusableBytes = Math.max(0, databaseBytes - usedBytes);
    // Unused pages may be too scattered for large values. So they count only while some real space is left.
    const spareBytes = freeBytes - reserveBytes + (freeBytes < reserveBytes / 4 ? 0 : reusableBytes);
    // A full disk needs a margin to count as free again. Otherwise each truncation of the log would change the state.
    this.#isFull = spareBytes <= (this.#isFull ? reserveBytes / 4 : 0);
    return {
      totalBytes,
      freeBytes,
      fileBytes: databaseBytes + this.#sizeOf('journal.0') + this.#sizeOf('journal.1'),
      reusableBytes,
      roomBytes: this.#isFull ? 0 : spareBytes,
      isFull: this.#isFull,
    };
  }

  /** Brings the ballast to its full size, if the file system has space to spare. */
  fillBallast(): void {
    try {
      const { totalBytes, availableBytes } = this.#fileSystem();
      const fullBytes = Math.min(MAX_BALLAST_BYTES, Math.floor(reserveOf(totalBytes) / 2));
      const missingBytes = fullBytes - this.#sizeOf(BALLAST_FILE);
      if (missingBytes <= 0 || availableBytes < missingBytes + fullBytes / 2) return;
      appendFileSync(join(this.#directory, BALLAST_FILE), Buffer.alloc(missingBytes), { mode: 0o600 });
    } catch {
      // A quota, or another program, has left less space than it seemed. The next call tries again.
    }
  }

  /** Gives up as much ballast as a write of this size needs. */
  makeRoom(bytes: number): void {
    const ballastBytes = this.#sizeOf(BALLAST_FILE);
    if (ballastBytes === 0) return;
    const missingBytes = bytes - this.#fileSystem().availableBytes;
    if (missingBytes > 0)
      truncateSync(join(this.#directory, BALLAST_FILE), Math.max(0, ballastBytes - missingBytes));
  }

  /** Makes room for the small files of a start, and for journals that a full disk has left short. */
  makeRoomToStart(journalBytes: number): void {
    const presentBytes = this.#sizeOf('journal.0') + this.#sizeOf('journal.1');
    this.makeRoom(MIB + Math.max(0, 2 * journalBytes - presentBytes));
  }

  #fileSystem(): { readonly totalBytes: number; readonly availableBytes: number } {
    const { blocks, bavail, bsize } = statfsSync(this.#directory);
    return { totalBytes: blocks * bsize, availableBytes: bavail * bsize };
  }

  #sizeOf(name: string): number {
    return statSync(join(this.#directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
}

/** The space that a node leaves free on a file system of this size. */
export function reserveOf(totalBytes: number): number {
  return Math.min(RESERVE_BYTES.max, Math.max(RESERVE_BYTES.min, Math.floor(totalBytes / 4)));
}
