import type { Disk, DiskFailure, DiskWrite } from './ports.ts';

/** The callbacks of `PersistFirst`. */
export type PersistFirstDependencies<T> = {
  /** Called with a held item once the write that it depends on is durable. */
  release(item: T): void;
  /** Called after a disk sync has completed and its items are released. Those may have caused new work to flush. */
  onSync(): void;
  /** Called once if the disk fails, with the items that were still held. No item is released afterwards. */
  onFailure(failure: DiskFailure, waiting: readonly T[]): void;
};

/**
 * A queue that holds back items, such as outgoing messages, until the disk writes that they depend on are durable.
 *
 * All writes of a turn (one batch of input) share one disk sync. Syncs are numbered from 1 and complete in order, so
 * each item only names the number of the sync that it waits for.
 *
 * After a failed sync, the queue writes nothing and releases nothing. The operating system may have dropped the data,
 * and would still report the next sync as a success (Rebello et al., "Can Applications Recover from fsync Failures?",
 * USENIX ATC 2020).
 */
export class PersistFirst<T> {
  readonly #disk: Disk;
  readonly #deps: PersistFirstDependencies<T>;
  #waiting: { readonly item: T; readonly sync: number }[] = [];
  #nextSync = 1;
  /** The number of the latest disk sync that has completed. */
  #durableSync = 0;
  /** True if the current turn has made a write, and so must end with a disk sync. */
  #hasWritten = false;
  #isReleasing = false;
  #hasFailed = false;

  constructor(disk: Disk, deps: PersistFirstDependencies<T>) {
    this.#disk = disk;
    this.#deps = deps;
  }

  /** The number of the disk sync that will make the current turn's writes durable. */
  get nextSync(): number {
    return this.#nextSync;
  }

  /** True if no item is held, and all writes are durable. */
  get isClear(): boolean {
    return this.#waiting.length === 0 && !this.#hasWritten && this.#durableSync === this.#nextSync - 1;
  }

  /** The number of items that are held until a disk sync completes. */
  get size(): number {
    return this.#waiting.length;
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  isDurable(sync: number): boolean {
    return sync <= this.#durableSync;
  }

  /** Passes a write to the disk, and returns the number of the sync that will make it durable. */
  write(write: DiskWrite): number {
    if (!this.#hasFailed) {
      this.#hasWritten = true;
      this.#disk.write(write);
    }
    return this.#nextSync;
  }

  /**
   * Holds an item until the given disk sync has completed, or releases it at once if that has already happened. Items
   * that wait for the same sync keep their order.
   * @param sync the number of the sync; 0 if the item depends on no write
   */
  put(item: T, sync: number): void {
    if (this.#hasFailed) return;
    // While other items are being released, queue even an item that is ready, so that it cannot overtake them.
    if (this.isDurable(sync) && !this.#isReleasing) this.#deps.release(item);
    else this.#waiting.push({ item, sync });
  }

  /** Starts a disk sync for the writes of this turn. When it completes, the items that waited for it are released. */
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

  /**
   * Stops the queue permanently, because the disk has failed. Other components call this if they detect the failure.
   */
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
