import { nextTimestamp } from '../../../machines/clocks/wall.ts';
import type { Json } from '../../../machines/json.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskWrite, Restored } from '../../runtime/ports.ts';

/** The conflict store's metadata that must survive a restart. It is stored alongside the items. */
export type StoreCounters = {
  /** This node's id in version vectors (`Owner.incarnationId`). It changes only if the node loses its disk. */
  readonly life: string;
  /** New writes get version-vector counters above this value (see owner.ts). */
  readonly floor: number;
  /** The highest timestamp that this node has given to a write, in seconds; null before its first write. */
  readonly lastTs: number | null;
  /** The highest timestamp of any garbage-collected tombstone, in seconds; null if none has been collected. */
  readonly removedTs: number | null;
  /** A number that increases on every restart. Peers use it to reject stale messages (see link.ts). */
  readonly epoch: number;
};

type StoreWrite = Extract<DiskWrite, { type: 'store' }>;

/** Buffers changes to items and counters, and writes them to disk as one batch when `endTurn` is called. */
export class ItemJournal {
  readonly #queue: PersistFirst<unknown>;
  readonly #changes = new Map<string, string | null>();
  #counters: { [name: string]: Json } = {};
  #isOpen = false;
  #latestSync = 0;

  constructor(queue: PersistFirst<unknown>) {
    this.#queue = queue;
  }

  /**
   * The sequence number of the disk sync that will make the latest change durable, even if that change is still
   * buffered; 0 before the first change.
   */
  get latestSync(): number {
    return this.#latestSync;
  }

  /**
   * Records a changed item.
   * @param text null for a deleted item
   */
  note(id: string, text: string | null): void {
    this.#open();
    this.#changes.set(id, text);
  }

  count<N extends keyof StoreCounters>(name: N, value: StoreCounters[N]): void {
    this.#open();
    this.#counters[name] = value;
  }

  /** Writes the buffered changes to disk, if there are any. */
  endTurn(): void {
    if (!this.#isOpen) return;
    const write: StoreWrite = { type: 'store', changes: [...this.#changes], counters: this.#counters };
    this.#changes.clear();
    this.#counters = {};
    this.#isOpen = false;
    this.#queue.write(write);
  }

  #open(): void {
    this.#latestSync = this.#queue.nextSync;
    this.#isOpen = true;
  }
}

/**
 * Returns the counters that a node starts with: the ones stored on disk, with a higher epoch.
 *
 * @param restored the state read from disk; null if the disk was empty
 * @param incarnationId the node's id in version vectors, used only if none is stored
 * @param incarnation a number that increases on every start; the new epoch is at least this high
 */
export function resumeCounting(
  restored: Restored['store'],
  incarnationId: string,
  incarnation: number,
): StoreCounters {
  const counters = (restored?.counters ?? {}) as Partial<StoreCounters>;
  return {
    life: counters.life ?? incarnationId,
    floor: counters.floor ?? 0,
    lastTs: counters.lastTs ?? null,
    removedTs: counters.removedTs ?? null,
    // The stored epoch can exceed `incarnation`, because a peer's report may have raised it (link.ts).
    epoch: Math.max(incarnation, (counters.epoch ?? 0) + 1),
  };
}

/** If the wall clock jumps back by more than this many seconds, its earlier readings are assumed to have been wrong. */
const WRONG_CLOCK_S = 60;

/**
 * Issues timestamps for this node's writes, in seconds since 1970, based on the wall clock. Timestamps strictly
 * increase even if the clock stalls or jumps back a little. After a large jump back they follow the clock again, and
 * are only guaranteed to increase per key. So a clock that was briefly far ahead affects only the keys written at that
 * time.
 *
 * The last timestamp issued for each key is not stored. An upper bound is used instead: the lower of the timestamp of
 * the key's current entry and the highest timestamp that this node has issued.
 */
export class Timestamps {
  /** The highest timestamp that this node has issued for any key; null if it has issued none. */
  #lastTs: number | null;
  /** The highest timestamp of any garbage-collected tombstone; null if none has been collected. */
  #removedTs: number | null;
  /**
   * The latest timestamp taken from the wall clock. It normally equals `#lastTs`. If the clock jumps back by more than
   * `WRONG_CLOCK_S` seconds, this value follows the clock down, whereas `#lastTs` never decreases.
   */
  #clockTs: number | null;

  constructor({ lastTs, removedTs }: Pick<StoreCounters, 'lastTs' | 'removedTs'>) {
    this.#lastTs = lastTs;
    this.#clockTs = lastTs;
    this.#removedTs = removedTs;
  }

  get lastTs(): number | null {
    return this.#lastTs;
  }

  get removedTs(): number | null {
    return this.#removedTs;
  }

  /**
   * Returns the timestamp for a new write. It is higher than that of any earlier write by this node to the same key.
   * @param nowMs the wall-clock time, in milliseconds since 1970
   * @param held returns the key's current entry; called only after the clock has jumped far back
   */
  next(nowMs: number, held: () => LwwEntry | null): number {
    const wasWrong = this.#clockTs !== null && this.#clockTs - nowMs / 1000 > WRONG_CLOCK_S;
    this.#clockTs = nextTimestamp(nowMs, wasWrong ? null : this.#clockTs);
    let ts = this.#clockTs;
    if (this.#lastTs !== null && ts <= this.#lastTs) {
      const earlierTs = held()?.ts ?? this.#removedTs;
      if (earlierTs !== null) ts = Math.max(ts, nextTimestamp(nowMs, Math.min(earlierTs, this.#lastTs)));
    }
    this.#lastTs = Math.max(ts, this.#lastTs ?? 0);
    return ts;
  }

  /** Records that a tombstone was garbage-collected, so that later writes to its key still get higher timestamps. */
  remove({ ts }: LwwEntry): void {
    this.#removedTs = Math.max(ts, this.#removedTs ?? 0);
  }
}
