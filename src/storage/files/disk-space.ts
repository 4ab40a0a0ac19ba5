import { statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The use of a node's file system, in bytes. */
export type DiskUse = {
  readonly totalBytes: number;
  /** The space that this node can still take. */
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

/** Measures the space of a data directory, and decides when it counts as full. */
export class DiskSpace {
  readonly #directory: string;
  #isFull = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @param usedBytes the size of the pages of the database that hold data */
  measure(usedBytes: number): DiskUse {
    const { totalBytes, freeBytes } = this.#fileSystem();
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

  #fileSystem(): Pick<DiskUse, 'totalBytes' | 'freeBytes'> {
    const { blocks, bavail, bsize } = statfsSync(this.#directory);
    return { totalBytes: blocks * bsize, freeBytes: bavail * bsize };
  }

  #sizeOf(name: string): number {
    return statSync(join(this.#directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
}

function reserveOf(totalBytes: number): number {
  return Math.min(RESERVE_BYTES.max, Math.max(RESERVE_BYTES.min, Math.floor(totalBytes / 4)));
}
