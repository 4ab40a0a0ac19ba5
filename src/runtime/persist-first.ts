import type { Disk, DiskFailure, DiskWrite } from './ports.ts';

/** The callbacks of `PersistFirst`. */
export type PersistFirstDependencies<T> = {
  /** The write that this item depends on is durable. */
  release(item: T): void;
  /** A sync has ended, and the items that it released are handled. They may have opened a turn. */
  onSync(): void;
  /** The disk has failed for good, and no item is released any more. Called once, with the items that were waiting. */
  onFailure(failure: DiskFailure, waiting: readonly T[]): void;
};

/**
 * Persist first: holds back what depends on a write until that write is durable.
 *
 * All writes of a turn share one sync. Syncs are numbered from 1 and end in order, so a number says which writes are
 * durable. An item names the sync that it waits for.
 *
 * After a failed sync the queue writes nothing and releases nothing. The operating system may have dropped the data, and
 * would still report the next sync as a success (Rebello et al., "Can Applications Recover from fsync Failures?",
 * USENIX ATC 2020).
 */
export class PersistFirst<T> {
  readonly #disk: Disk;
  readonly #deps: PersistFirstDependencies<T>;
  #waiting: { readonly item: T; readonly sync: number }[] = [];
  #nextSync = 1;
  /** The latest sync that has ended. */
  #durableSync = 0;
  /** This turn has a write. */
  #hasWritten = false;
  #isReleasing = false;
  #hasFailed = false;

  constructor(disk: Disk, deps: PersistFirstDependencies<T>) {
    this.#disk = disk;
    this.#deps = deps;
  }

  /** The sync that makes the writes of this turn durable. */
  get nextSync(): number {
    return this.#nextSync;
  }

  /** Whether nothing waits, and everything that was written is durable. */
  get isClear(): boolean {
    return this.#waiting.length === 0 && !this.#hasWritten && this.#durableSync === this.#nextSync - 1;
  }

  /** The number of items that wait. */
  get size(): number {
    return this.#waiting.length;
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  isDurable(sync: number): boolean {
    return sync <= this.#durableSync;
  }

  /** @returns the sync that makes this write durable */
  write(write: DiskWrite): number {
    if (!this.#hasFailed) {
      this.#hasWritten = true;
      this.#disk.write(write);
    }
    return this.#nextSync;
  }

  /**
   * Releases the item when this sync has ended: at once if it has. Items that wait for the same sync keep their order.
   * @param sync 0 for none
   */
  put(item: T, sync: number): void {
    if (this.#hasFailed) return;
    // During a release the item joins the queue, so that it cannot overtake earlier ones.
    if (this.isDurable(sync) && !this.#isReleasing) this.#deps.release(item);
    else this.#waiting.push({ item, sync });
  }

  /** Makes the writes of this turn durable, and then releases what waited for them. */
  endTurn(): void {
    if (!this.#hasWritten || this.#hasFailed) return;
    const sync = this.#nextSync;
    this.#nextSync += 1;
    this.#hasWritten = false;
    this.#disk.sync((failure) => {
      if (failure !== null) return this.fail(failure);
      if (this.#hasFailed) return;
      this.#durableSync = sync;
      this.#releaseDurable();
    });
  }

  /** Stops the queue after a failure of the disk, which another user of the disk may have found. */
  fail(failure: DiskFailure): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    const waiting = this.#waiting.map(({ item }) => item);
    this.#waiting = [];
    this.#deps.onFailure(failure, waiting);
  }

  #releaseDurable(): void {
    if (this.#isReleasing) return;
    this.#isReleasing = true;
    for (;;) {
      // Search again each time: a released item may cause a write, a sync, other items or a failure.
      const position = this.#waiting.findIndex(({ sync }) => sync <= this.#durableSync);
      if (position < 0) break;
      for (const { item } of this.#waiting.splice(position, 1)) this.#deps.release(item);
    }
    this.#isReleasing = false;
    if (!this.#hasFailed) this.#deps.onSync();
  }
}
