import type { DirectorySpace } from '../../core/replica/open-disk.ts';
import type { DiskUse } from '../../core/storage/files/index.ts';
import { formatBytes } from '../../core/util/index.ts';
import type { Notice } from '../../core/wire/index.ts';

/** Besides the periodic check, the disk is measured again whenever this many bytes have been written. */
const MEASURED_BYTES = 256 * 1024;
/**
 * If `bytes` are free, the ballast file (reserved disk space) is written only after `ticks`, so short runs skip it. From
 * `fileBytes` on, it grows with the data at once, instead of in one large write later.
 */
const AMPLE = { bytes: 4 * 1024 ** 3, ticks: 30, fileBytes: 32 * 1024 ** 2 } as const;

/** Tracks how full a node's disk is, and logs when the disk becomes full or has free space again. */
export class DiskWatch {
  #diskUse: DiskUse;
  readonly #id: string;
  readonly #space: DirectorySpace;
  readonly #notify: (notice: Notice) => void;
  readonly #describeFull: (use: DiskUse) => string;
  #unmeasuredBytes = 0;
  #ticks = 0;
  #isLoggedAsFull = false;

  /** @param describeFull returns the warning for a disk that has become full */
  constructor(
    id: string,
    space: DirectorySpace,
    notify: (notice: Notice) => void,
    describeFull = (use: DiskUse) => describeFullDisk(id, use),
  ) {
    this.#describeFull = describeFull;
    this.#id = id;
    this.#space = space;
    this.#notify = notify;
    this.#diskUse = space.measure();
    this.#keepBallast();
  }

  get use(): DiskUse {
    return this.#diskUse;
  }

  /** Measures the disk and refills the ballast file. Call it about once a second, as other programs use space too. */
  tick(): void {
    this.#ticks += 1;
    this.measure();
    this.#keepBallast();
  }

  /** Counts written bytes, and measures the disk early, because fast writes can fill it between two ticks. */
  countWritten(bytes: number): void {
    this.#unmeasuredBytes += bytes;
    if (this.#unmeasuredBytes >= MEASURED_BYTES) this.measure();
  }

  measure(): void {
    this.#unmeasuredBytes = 0;
    try {
      this.#diskUse = this.#space.measure();
    } catch {
      // The directory is gone, or its device has failed. Ignore that here: the next write reports the error.
      return;
    }
    const { isFull, headroomBytes } = this.#diskUse;
    if (isFull === this.#isLoggedAsFull) return;
    this.#isLoggedAsFull = isFull;
    if (isFull) this.#notify({ kind: 'disk full', text: this.#describeFull(this.#diskUse) });
    else
      this.#notify({
        kind: 'disk free',
        text: `the disk of ${this.#id} has space for ${formatBytes(headroomBytes)} again`,
      });
  }

  #keepBallast(): void {
    const { freeBytes, fileBytes } = this.#diskUse;
    if (freeBytes < AMPLE.bytes || this.#ticks >= AMPLE.ticks || fileBytes >= AMPLE.fileBytes)
      this.#space.fillBallast();
  }
}

export function describeFullDisk(
  node: string,
  { freeBytes, totalBytes }: Pick<DiskUse, 'freeBytes' | 'totalBytes'>,
): string {
  return (
    `the disk of ${node} is almost full (${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} are free), so writes ` +
    'are refused if they need this node. Reads and deletions still work: delete data, or free other space on that disk'
  );
}
