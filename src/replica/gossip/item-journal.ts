import { nextTimestamp } from '../../../machines/clocks/wall.ts';
import type { Json } from '../../../machines/json.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskWrite, Restored } from '../../runtime/ports.ts';

/** The counters of the conflict store that must survive a restart, beside its items. */
export type StoreCounters = {
  /** `Owner.incarnationId`; `life` is its name on disk. It stays the same as long as the node keeps its disk. */
  readonly life: string;
  /** New events in version vectors get numbers above this (owner.ts). */
  readonly floor: number;
  /** The latest timestamp of this node's own writes, in seconds; null before the first. */
  readonly lastTs: number | null;
  /** The latest timestamp of a removed tombstone, in seconds; null before the first. */
  readonly removedTs: number | null;
  /** The number of this incarnation in messages to peers: higher than all earlier ones (gossip/link.ts). */
  readonly epoch: number;
};

type StoreWrite = Extract<DiskWrite, { type: 'store' }>;

/** Collects the changes of a turn, and writes them together when the turn ends. */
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
   * The number of the disk sync that will make the latest change durable; 0 before the first change. The change itself
   * may not be written until the turn ends.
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

  /** Writes the changes of this turn, if there are any. */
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
 * Returns the counters with which a node starts: the stored ones, with a new epoch.
 *
 * @param restored what the node has found on its disk; null if the disk was empty
 * @param incarnationId the node's name in version vectors, used only if the disk has none
 * @param incarnation the number of this incarnation, higher than all earlier ones that the node knows of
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

/** A clock that steps back by more than this many seconds is assumed to have been wrong before the step. */
const WRONG_CLOCK_S = 60;

/**
 * The timestamps of a node's own writes, in seconds since 1970. They come from its wall clock. They strictly increase
 * even if this clock stands still or steps back a little. After a large step back they follow the clock again, and
 * increase only for each key. So a clock that was far ahead for a moment affects only the keys that were written
 * then.
 *
 * The node stores no last timestamp per key. It uses an upper bound instead: the timestamp of the key's current
 * entry, or the latest one that the node has issued, whichever is lower.
 */
export class Timestamps {
  /** The latest timestamp that this node has given out, for any key; null before the first. */
  #lastTs: number | null;
  /** The latest timestamp of a removed tombstone; null before the first. */
  #removedTs: number | null;
  /** The latest timestamp that the clock has given; lower than `#lastTs` after a large step back. */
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
   * The timestamp of a new write: later than all earlier writes of this node to the key.
   * @param nowMs the wall clock, in milliseconds since 1970
   * @param held returns the entry that the key has now; called only after a large step back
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

  /** Notes a removed tombstone: later writes of its key must have later timestamps. */
  remove({ ts }: LwwEntry): void {
    this.#removedTs = Math.max(ts, this.#removedTs ?? 0);
  }
}
