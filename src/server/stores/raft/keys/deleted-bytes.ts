import type { StateItems } from '../../../../core/replica/raft/index.ts';
import { StorageError } from '../../../../core/storage/index.ts';
import type { Stamps } from '../../../wire/operations.ts';

const TOTAL_ITEM = 'deleted-bytes';
type TotalItem = readonly [0, bytes: number];

/** The record of a removal may split a page of the database. */
const PAGE_BYTES = 4096;
/** A name may be in two records that a removal writes, first in the journal and then in the database. */
const KEY_COPIES_ON_DISK = 4;
/** For a long key, memory is scarcer: several lists hold a copy, with up to two bytes for each character. */
const HEAP_BYTES_PER_CHARACTER = 24;
/** The pages that one entry changes stay in memory until the next checkpoint. They may take this share of its limit. */
const PAGES_SHARE = 1 / 4;
/** Pages up to this total size fit into any heap. On a full disk, they need not leave the rest of the limit unused. */
const NEGLIGIBLE_PAGES_BYTES = 1024 * 1024;
/** The size of a record without the name of its actor. */
const RECORD_OVERHEAD_BYTES = 48;
/** Deletions below this share of the heap are not worth a checkpoint that later entries wait for. */
const NEGLIGIBLE_HEAP_SHARE = 1 / 8;
/** The estimates assume the worst case, so a node attempts a deletion of up to this many times its heap. */
const HEAP_MARGIN = 2;

/**
 * Counts the disk space that deletions need. A checkpoint writes a removal record for each deleted key before it frees
 * any, so a large deletion could fill the rest of a disk, and again at each restart.
 *
 * The total is replicated, and the leader stamps each deletion with a limit for it. So all nodes refuse the same
 * entries, and concurrent deletions cannot exceed the space together.
 */
export class DeletedBytes {
  /** The limit of this node's heap. */
  heapBytes = Number.POSITIVE_INFINITY;
  readonly #items: StateItems;
  #totalBytes = 0;
  /** The total as of the latest checkpoint that has begun. */
  #flushedBytes = 0;
  #savedBytes = 0;
  /** The total after the deletions of actors that this leader has accepted. */
  #reservedBytes = 0;

  constructor(items: StateItems) {
    this.#items = items;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** The total as of this node's latest durable checkpoint. */
  get savedBytes(): number {
    return this.#savedBytes;
  }

  /** The space that the deletions since this node's latest durable checkpoint need. */
  get unsavedBytes(): number {
    return this.#totalBytes - this.#savedBytes;
  }

  addKey(key: string): void {
    this.#totalBytes += estimateRemoval(key);
  }

  addBytes(bytes: number): void {
    this.#totalBytes += bytes;
  }

  /** Counts space that an entry needs until the next checkpoint, unless that exceeds its limit. */
  addIfFits(bytes: number, { deletionLimit = Number.POSITIVE_INFINITY }: Stamps): boolean {
    const fits = this.#totalBytes + bytes <= deletionLimit;
    if (fits) this.#totalBytes += bytes;
    return fits;
  }

  /** Accepts the deletion of an actor if it stays within the limit. Its log entry cannot be refused any more. */
  reserve(bytes: number, limit = Number.POSITIVE_INFINITY): boolean {
    const totalBytes = Math.max(this.#totalBytes, this.#reservedBytes) + bytes;
    if (totalBytes > limit) return false;
    this.#reservedBytes = totalBytes;
    return true;
  }

  /** Drops the reservations of deletions that were never committed. Call it when all entries are applied. */
  releaseReservations(): void {
    this.#reservedBytes = 0;
  }

  /**
   * Returns a function that takes each key that one entry deletes, and reports whether all so far are within the limit.
   * With a key, it takes the size of the page that lists the key for its lease, the first time that the entry changes it.
   * @param measurePage returns the size of a key's page, the first time that the entry changes it
   */
  createBudget(
    { deletionLimit = Number.POSITIVE_INFINITY }: Stamps,
    measurePage: (key: string) => number = () => 0,
  ): (key: string, leasePageBytes?: number) => boolean {
    const availableBytes = deletionLimit - this.#totalBytes;
    let removalBytes = 0;
    let changedPagesBytes = 0;
    /** The space for the latest page, as far as the estimates for its further keys do not cover it. */
    let uncoveredBytes = 0;
    return (key, leasePageBytes = 0) => {
      // The last key needs only its disk space, so that a full disk allows the deletion of any single key.
      const fitsDisk = removalBytes + uncoveredBytes + estimateDiskSpace(key) <= availableBytes;
      const pageBytes = measurePage(key);
      removalBytes += estimateRemoval(key) + leasePageBytes + (pageBytes > 0 ? uncoveredBytes : 0);
      uncoveredBytes =
        pageBytes > 0 ? estimateLargePage(pageBytes) : Math.max(0, uncoveredBytes - PAGE_BYTES);
      changedPagesBytes += pageBytes + leasePageBytes;
      const memoryBytes = (changedPagesBytes - NEGLIGIBLE_PAGES_BYTES) / PAGES_SHARE;
      const fits = fitsDisk && memoryBytes <= availableBytes;
      if (fits && Number.isFinite(deletionLimit)) this.#haltIfTooLarge(Math.max(removalBytes, memoryBytes));
      return fits;
    };
  }

  /** A majority with larger heaps may accept a deletion that this node can neither refuse nor apply. */
  #haltIfTooLarge(bytes: number): void {
    if (bytes <= HEAP_MARGIN * this.heapBytes) return;
    const advice = 'start it with the same --max-old-space-size as the other members';
    throw this.#items.reportCorruption(
      new StorageError('corrupt', 'a deletion does not fit in the heap of this node', advice),
    );
  }

  /** Whether this node can apply an entry before its next checkpoint. The stamp may be above its own limit. */
  fitsHeap(stamps: Stamps): boolean {
    if (this.unsavedBytes <= NEGLIGIBLE_HEAP_SHARE * this.heapBytes) return true;
    return (stamps.deletionLimit ?? this.#totalBytes) <= this.#savedBytes + this.heapBytes;
  }

  /** Writes the total to the replicated state. Call it before a checkpoint, and `markSaved` when that is durable. */
  flush(): void {
    if (this.#totalBytes > this.#flushedBytes)
      this.#items.set(TOTAL_ITEM, [0, this.#totalBytes] satisfies TotalItem);
    this.#flushedBytes = this.#totalBytes;
  }

  markSaved(): void {
    this.#savedBytes = this.#flushedBytes;
  }

  /** Reloads the total after a checkpoint has replaced the items. */
  reload(): void {
    this.#totalBytes = this.#items.peek<TotalItem>(TOTAL_ITEM)?.[1] ?? 0;
    this.#flushedBytes = this.#totalBytes;
    this.markSaved();
  }
}

/** Estimates the space for removing neighbouring items, such as the steps of one actor. They share their pages. */
export function estimateRemovals(name: string, count: number): number {
  return PAGE_BYTES + count * KEY_COPIES_ON_DISK * (RECORD_OVERHEAD_BYTES + name.length);
}

/** A deletion writes the other keys of its page again. The estimate for a key covers one page of the database. */
export function estimateLargePage(bytes: number): number {
  return PAGE_BYTES * Math.floor(bytes / PAGE_BYTES);
}

function estimateRemoval(key: string): number {
  return Math.max(estimateDiskSpace(key), HEAP_BYTES_PER_CHARACTER * key.length);
}

function estimateDiskSpace(key: string): number {
  return PAGE_BYTES + KEY_COPIES_ON_DISK * key.length;
}
