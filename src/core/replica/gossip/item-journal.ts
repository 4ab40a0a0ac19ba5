import { LRUCache } from 'lru-cache';
import type { VectorEntry, VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { nextTimestamp } from '../../../../machines/clocks/wall.ts';
import type { Metadata, SigningKeys } from '../../../../machines/gossip/messages.ts';
import { type Lineage, NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import type { LwwEntry } from '../../../../machines/register/lww-entry.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import type { PersistFirst } from '../../runtime/persist-first.ts';
import type { Disk, DiskWrite, Restored } from '../../runtime/ports.ts';
import { createCorruptionError, isStorageError } from '../../storage/storage-error.ts';
import { hashItem, type Lanes } from './digest-trie.ts';
import { Items, type ItemTexts } from './items.ts';
import { chooseEpochAfter } from './link.ts';

/** The conflict store's metadata that must survive a restart. It is stored alongside the items. */
export type StoreCounters = {
  /** The id of the latest run of the node that accepted a write (`Owner.incarnationId`); null if none has. */
  readonly life: string | null;
  /** New writes get version-vector counters above this value (see owner.ts). */
  readonly floor: number;
  /** The highest timestamp that this node has given to a write, in seconds; null before its first write. */
  readonly lastTs: number | null;
  /** The highest timestamp of any garbage-collected tombstone, in seconds; null if none has been collected. */
  readonly removedTs: number | null;
  /** A number that increases on every restart. Peers use it to reject stale messages (see link.ts). */
  readonly epoch: number;
  /** The id and the members of the cluster; null until the node has learnt the id. */
  readonly cluster: Pick<Metadata, 'id' | 'memberships'> | null;
  /** The keys with which the cluster signs causal contexts and session tokens; null if it has none. */
  readonly signingKeys: SigningKeys | null;
  /** The node clock: a version vector of all the writes that this node has merged (see node-clock.ts). */
  readonly clock: VersionVector;
  /** Whether the node has caught up with its cluster since it started empty (see readiness.ts). */
  readonly isFilled: boolean;
};

/**
 * The prefix of the ids of lineage records, each of which names the predecessor of one run of a node. They are stored
 * like items instead of as a counter, because every batch rewrites all counters.
 */
const LINEAGE_ID_PREFIX = 'i';

type StoreWrite = Extract<DiskWrite, { type: 'store' }>;

/**
 * The capacity of the cache of serialized items. An item above `characters` counts as exactly that size, so that it is
 * still cached, because one request reads its item several times.
 */
const CACHE = { items: 4096, characters: 2 * 1024 * 1024 } as const;

/**
 * Stores the conflict store's items and counters on a node's disk. It buffers changes, and writes them as one batch
 * when `endTurn` is called.
 */
export class ItemJournal implements ItemTexts {
  readonly #outputQueue: PersistFirst<unknown>;
  readonly #disk: Disk;
  readonly #cache = new LRUCache<string, string>({
    max: CACHE.items,
    maxSize: CACHE.characters,
    sizeCalculation: ({ length }) => Math.min(length, CACHE.characters),
  });
  readonly #changes = new Map<string, string | null>();
  #counters: { [name: string]: Json } = {};
  #hasBufferedChanges = false;
  #latestSync = 0;

  constructor(queue: PersistFirst<unknown>, disk: Disk) {
    this.#outputQueue = queue;
    this.#disk = disk;
  }

  /**
   * The sequence number of the disk sync that will make the latest change durable, even if that change is still
   * buffered; 0 before the first change.
   */
  get latestSync(): number {
    return this.#latestSync;
  }

  /**
   * Returns the latest serialized text of an item. If its record is corrupt, this reports a disk failure and returns
   * undefined. The node then stores and sends nothing more, so no result that was computed without the item can escape.
   */
  get(id: string, [high, low]: Lanes): string | undefined {
    const known = this.#changes.get(id) ?? this.#cache.get(id);
    if (known !== undefined) return known;
    try {
      const text = this.#disk.readItem!(id);
      const hash = hashItem(id, text ?? '');
      if (text === null || hash[0] !== high || hash[1] !== low)
        throw createCorruptionError(`the latest record of store item ${JSON.stringify(id)} is missing`);
      this.#cache.set(id, text);
      return text;
    } catch (error) {
      if (!isStorageError(error)) throw error;
      this.#outputQueue.fail({ kind: 'corrupt', text: error.message });
    }
  }

  set(id: string, text: string): void {
    this.#markBuffered();
    this.#changes.set(id, text);
    this.#cache.set(id, text);
  }

  delete(id: string): void {
    this.#markBuffered();
    this.#changes.set(id, null);
    this.#cache.delete(id);
  }

  recordCounter<N extends keyof StoreCounters>(name: N, value: StoreCounters[N]): void {
    this.#markBuffered();
    this.#counters[name] = value;
  }

  /** Records the parts of the cluster's metadata that have changed. */
  recordMetadata({ id, memberships, lineage, signingKeys }: Metadata, before: Metadata): void {
    if (signingKeys !== undefined) this.recordCounter('signingKeys', signingKeys);
    if (id !== null) this.recordCounter('cluster', { id, memberships });
    for (const [name, parent] of Object.entries(lineage)) {
      if (!Object.hasOwn(before.lineage, name)) this.set(LINEAGE_ID_PREFIX + name, JSON.stringify(parent));
    }
  }

  /** Writes the buffered changes to disk, if there are any. */
  endTurn(): void {
    if (!this.#hasBufferedChanges) return;
    const write: StoreWrite = { type: 'store', changes: [...this.#changes], counters: this.#counters };
    this.#changes.clear();
    this.#counters = {};
    this.#hasBufferedChanges = false;
    this.#outputQueue.write(write);
  }

  #markBuffered(): void {
    this.#latestSync = this.#outputQueue.nextSync;
    this.#hasBufferedChanges = true;
  }
}

/** Builds the in-memory index of items, and the lineage of node restarts, from the records on the disk at start-up. */
export function readRecords(
  restored: Restored['store'],
  journal: ItemJournal | null,
): { items: Items; lineage: Lineage } {
  const items = new Items(journal ?? new Map());
  const parents: [string, VectorEntry][] = [];
  for (const [id, text] of restored?.items ?? []) {
    if (id.startsWith(LINEAGE_ID_PREFIX)) parents.push([id.slice(1), fromJson(text) as VectorEntry]);
    else items.index(id, text);
  }
  return { items, lineage: parents.length === 0 ? NO_LINEAGE : Object.fromEntries(parents) };
}

/**
 * Returns the counters that a node starts with: the ones stored on disk, with a higher epoch.
 *
 * @param restored the state read from disk; null if the disk was empty
 * @param incarnationId the random name of this start
 * @param incarnation a number that increases on every start; the new epoch is at least this high
 */
export function restoreCounters(
  restored: Restored['store'],
  incarnationId: string,
  incarnation: number,
): StoreCounters {
  const counters = (restored?.counters ?? {}) as Partial<StoreCounters>;
  return {
    life: counters.life ?? null,
    floor: counters.floor ?? 0,
    lastTs: counters.lastTs ?? null,
    removedTs: counters.removedTs ?? null,
    // The stored epoch can exceed `incarnation`, because a peer's report may have raised it (link.ts).
    epoch: Math.max(
      incarnation,
      counters.epoch === undefined ? 1 : chooseEpochAfter(counters.epoch, incarnationId),
    ),
    cluster: counters.cluster ?? null,
    signingKeys: counters.signingKeys ?? null,
    clock: counters.clock ?? [],
    isFilled: counters.isFilled ?? false,
  };
}

/** If the wall clock jumps back by more than this many seconds, its earlier readings are assumed to have been wrong. */
const WRONG_CLOCK_SECONDS = 60;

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
   * `WRONG_CLOCK_SECONDS` seconds, this value follows the clock down, whereas `#lastTs` never decreases.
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
   * @param readCurrentEntry returns the key's current entry; called only after the clock has jumped far back
   */
  issue(nowMs: number, readCurrentEntry: () => LwwEntry | null): number {
    const wasClockWrong = this.#clockTs !== null && this.#clockTs - nowMs / 1000 > WRONG_CLOCK_SECONDS;
    this.#clockTs = nextTimestamp(nowMs, wasClockWrong ? null : this.#clockTs);
    let ts = this.#clockTs;
    if (this.#lastTs !== null && ts <= this.#lastTs) {
      const earlierTs = readCurrentEntry()?.ts ?? this.#removedTs;
      if (earlierTs !== null) ts = Math.max(ts, nextTimestamp(nowMs, Math.min(earlierTs, this.#lastTs)));
    }
    this.#lastTs = Math.max(ts, this.#lastTs ?? 0);
    return ts;
  }

  /**
   * Returns the timestamp for a write that must win against what this node has. It is like
   * `issue`, but also higher than the timestamp of the key's current entry or, if the key has none, of every collected
   * tombstone. If that puts it ahead of the wall clock, writes to other keys are not affected.
   * @param afterTs a further timestamp that the result must exceed
   */
  issueAbove(nowMs: number, entry: LwwEntry | null, afterTs: number | null = null): number {
    const ts = this.issue(nowMs, () => entry);
    return Math.max(ts, nextTimestamp(nowMs, entry?.ts ?? this.#removedTs), nextTimestamp(nowMs, afterTs));
  }

  /** Records that a tombstone was garbage-collected, so that later writes to its key still get higher timestamps. */
  recordRemoval({ ts }: Pick<LwwEntry, 'ts'>): void {
    this.#removedTs = Math.max(ts, this.#removedTs ?? 0);
  }
}
