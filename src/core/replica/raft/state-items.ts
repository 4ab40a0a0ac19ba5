import { LRUCache } from 'lru-cache';
import type { StateItem } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import {
  type DiskFailure,
  type ListElement,
  readChangedValue,
  type ScannedItem,
  type SnapshotReader,
  STILL_SORTING,
  type StateChange,
} from '../../runtime/ports.ts';
import { isStorageError } from '../../storage/storage-error.ts';
import type { Sliced } from '../../util/sliced.ts';
import { merged, type SortedMap, sortedMap } from '../../util/sorted-map.ts';
import { TransientMap } from '../../util/transient-map.ts';

/** The approximate capacity of the read cache, in characters. Beyond it, the least recently used items are evicted. */
export const CACHE_CHARACTERS = 64 * 1024 * 1024;
/** The approximate overhead of a cache entry, in addition to its name and its value. */
const CACHE_ENTRY_OVERHEAD = 350;
/**
 * The number of already checkpointed changes that each write moves into the read cache. Moving all changes of a
 * checkpoint at once would stall the node.
 */
const ITEMS_MOVED_PER_WRITE = 4;
/**
 * The limits of the cache of parsed values for items that are held as JSON text: its capacity, and its longest text.
 */
const PARSED = { items: 512, length: 8192 } as const;
/**
 * When a checkpoint completes, changes from the previous one may still be waiting to be moved into the read cache. If
 * there are more than this many, the cache is cleared instead, because moving them would stall the node.
 */
const MAX_ITEMS_MOVED_AT_ONCE = 20_000;

type ItemChange = {
  readonly name: string;
  value: Json | undefined;
  readonly isNew: boolean;
  isText: boolean;
  readonly isCached: boolean | undefined;
};

/** Options for how a written item is held in memory. Reads return the same value either way. */
type WriteOptions = {
  /**
   * Holds the value as JSON text, which each read parses. A full garbage collection visits every object, so this
   * shortens its pause when many items consist of many small objects.
   */
  readonly asText?: boolean;
  /** Whether the item stays in the cache after the next checkpoint. By default it does, unless it is new. */
  readonly isCached?: boolean;
};

/**
 * The changes made between two checkpoints. They are sorted on insertion, because one big sort would stall the node.
 */
class ChangeLayer {
  readonly changes = new Map<string, ItemChange>();
  readonly sortedChanges = sortedMap<ItemChange>();
  /** The number of open clones of `sortedChanges`. They share its change objects, which must then not be mutated. */
  cloneCount = 0;

  add(change: ItemChange): void {
    this.changes.set(change.name, change);
    this.sortedChanges.set(change.name, change);
  }

  /**
   * Replaces the value of a change. It mutates the change, which saves a search in the tree, unless clones share it.
   */
  replace(change: ItemChange, value: Json | undefined, isText: boolean): void {
    if (this.cloneCount > 0) return this.add({ ...change, value, isText });
    change.value = value;
    change.isText = isText;
  }

  delete(name: string): void {
    this.changes.delete(name);
    this.sortedChanges.delete(name);
  }
}

/** A checkpoint that stays open until the live state and all frozen views have released it. */
type SharedCheckpoint = { readonly reader: SnapshotReader; referenceCount: number };

function releaseCheckpoint(checkpoint: SharedCheckpoint | null): void {
  if (checkpoint === null) return;
  checkpoint.referenceCount -= 1;
  if (checkpoint.referenceCount === 0) checkpoint.reader.close();
}

/**
 * The key-value storage under the replicated state; each named value is called an item. Items live on disk in the
 * latest checkpoint. Memory holds only the changes since then and a bounded cache, so memory use and start-up time do
 * not grow with the size of the state.
 *
 * A read that finds a corrupt record calls `onCorruption` and then throws `StorageError`.
 */
export class StateItems {
  onCorruption: (failure: DiskFailure) => void = () => {};
  /**
   * Counts how often `isolate` or `markPublished` has made writes visible to readers. `AppliedState` uses it to assert
   * that an entry does not pause after that, which would expose a half-applied entry.
   */
  publicationCount = 0;
  #checkpoint: SharedCheckpoint | null = null;
  /** Increases whenever the items that readers see may have changed. */
  #version = 0;
  /**
   * Caches the parsed values of items that are held as JSON text, until their next write. It saves repeated parsing: a
   * leader reads a durable actor's item three times for each step.
   */
  #parsed = new TransientMap<string, { readonly text: string; readonly value: Json }>();
  /** The changes since the checkpoint, newest layer first. The older layers are being written to the disk. */
  #layers: [ChangeLayer, ...ChangeLayer[]] = [new ChangeLayer()];
  /** The newest layer as readers see it while `isolate` is paused, without the unfinished writes; otherwise null. */
  #visibleChanges: SortedMap<ItemChange> | null = null;
  /** Changes that are already in the checkpoint but have not been moved to the cache yet, keyed by item name. */
  #checkpointedChanges = new Map<string, ItemChange>();
  #checkpointedIterator = this.#checkpointedChanges.values();
  /** Caches reads of the checkpoint, including those of items that do not exist. */
  readonly #cache: LRUCache<string, StateChange>;

  constructor(cacheCharacters = CACHE_CHARACTERS) {
    this.#cache = new LRUCache({
      maxSize: cacheCharacters,
      sizeCalculation: ({ name, value }) => CACHE_ENTRY_OVERHEAD + name.length + estimateSize(value),
    });
  }

  /** The value of an item; undefined if it does not exist. The caller must not modify it. */
  get<T = Json>(name: string): T | undefined {
    return this.#visibleChanges === null ? this.getLatest<T>(name) : this.peek<T>(name);
  }

  /** Returns an item's latest value. Unlike `get`, it also sees the unfinished writes that `isolate` hides. */
  getLatest<T = Json>(name: string): T | undefined {
    const change = this.#findChange(name) ?? this.#cache.get(name);
    if (change !== undefined)
      return (change.isText ? this.#parse(name, change.value as string) : change.value) as T | undefined;
    const value = this.#readFromCheckpoint(this.#checkpoint, name);
    this.#cache.set(name, { name, value });
    return value as T | undefined;
  }

  /**
   * Returns an item's value like `get`, but does not add it to the cache. Use it for items that are seldom read twice.
   */
  peek<T = Json>(name: string): T | undefined {
    const change =
      this.#visibleChanges === null
        ? (this.#findChange(name) ?? this.#cache.peek(name))
        : findChange(this.#listVisibleLayers(), name);
    return (
      change === undefined ? this.#readFromCheckpoint(this.#checkpoint, name) : readChangedValue(change)
    ) as T | undefined;
  }

  /** Returns one element of an item whose value is a list. It bypasses the cache, and may avoid reading the others. */
  getElement(name: string, position: number): ListElement {
    const change =
      this.#visibleChanges === null ? this.#findChange(name) : findChange(this.#listVisibleLayers(), name);
    return this.#readElement(change, this.#checkpoint, name, position);
  }

  /**
   * Returns the result of `compute`, and keeps it in the read cache under `name`. The result must never change, and no
   * item may have that name.
   */
  memoize(name: string, compute: () => Json): Json {
    const cached = this.#cache.get(name)?.value;
    if (cached !== undefined) return cached;
    const value = compute();
    this.#cache.set(name, { name, value });
    return value;
  }

  /** Writes an item, or deletes it if `value` is undefined. */
  set(name: string, value: Json | undefined, options?: WriteOptions): void {
    this.#put(name, value, false, options);
  }

  /**
   * Creates an item, which must not exist yet. If it is deleted before the next checkpoint, it never reaches the disk.
   */
  add(name: string, value: Json, options?: WriteOptions): void {
    this.#put(name, value, true, options);
  }

  /**
   * Iterates over the items whose names start with `prefix`, in UTF-16 code unit order. The caller must finish
   * iterating synchronously, and must not change any item until then.
   */
  scan<T = Json>(prefix: string): Generator<readonly [name: string, value: T]> {
    return withoutRemovals(this.scanWithRemovals<T>(prefix, prefix));
  }

  /** Like `scan`, but starts at the name `from`, and also yields removed items, with the value undefined. */
  scanWithRemovals<T = Json>(prefix: string, from: string): Iterable<ScannedItem<T>> {
    return this.#scan(this.#listVisibleLayers(), this.#checkpoint, prefix, from);
  }

  /** Returns a point-in-time view of all items, which later writes do not affect. This takes constant time. */
  freeze(): FrozenItems {
    const layers = this.#listVisibleLayers().map((layer) => layer.clone());
    const checkpoint = this.#checkpoint;
    const version = this.#version;
    const [newestLayer] = this.#layers;
    newestLayer.cloneCount += 1;
    if (checkpoint !== null) checkpoint.referenceCount += 1;
    let isClosed = false;
    const read = <T>(name: string) => {
      const change = findChange(layers, name);
      return (change === undefined ? this.#readFromCheckpoint(checkpoint, name) : readChangedValue(change)) as
        | T
        | undefined;
    };
    return {
      // Until the next write, the view equals the live state, and so can use its cache.
      get: (name) => (version === this.#version ? this.get(name) : read(name)),
      peek: read,
      memoize: (name, compute) => this.memoize(name, compute),
      getElement: (name, position) => this.#readElement(findChange(layers, name), checkpoint, name, position),
      scanWithRemovals: (prefix, from) => this.#scan(layers, checkpoint, prefix, from),
      reportCorruption: (error) => this.reportCorruption(error),
      readAll: () => this.#readAll(layers, checkpoint),
      close: () => {
        invariant(!isClosed, 'a frozen view is closed once');
        isClosed = true;
        newestLayer.cloneCount -= 1;
        releaseCheckpoint(checkpoint);
      },
    };
  }

  /**
   * Runs work that may pause, and hides its writes from readers until it ends, so that they appear atomically. No
   * checkpoint may begin before then.
   */
  *isolate(work: Sliced): Sliced {
    const [newestLayer] = this.#layers;
    const visibleChanges = newestLayer.sortedChanges.clone();
    newestLayer.cloneCount += 1;
    try {
      for (const cost of work) {
        this.#visibleChanges = visibleChanges;
        yield cost;
        this.#visibleChanges = null;
        this.#version += 1;
      }
    } catch (error) {
      this.#visibleChanges = visibleChanges;
      throw error;
    }
    newestLayer.cloneCount -= 1;
    this.publicationCount += 1;
  }

  /**
   * Records that the current log entry has made writes visible without `isolate`. The entry must not pause after this.
   */
  markPublished(): void {
    this.publicationCount += 1;
  }

  /** Returns the changes since the last call, to be written to a checkpoint. They stay in memory until `switchToCheckpoint`. */
  takeChanges(): readonly StateChange[] {
    invariant(this.#visibleChanges === null, 'no checkpoint begins within an entry');
    const [{ sortedChanges }] = this.#layers;
    this.#layers.unshift(new ChangeLayer());
    // Sorted order lets the storage engine write each disk page only once.
    return sortedChanges.valuesArray();
  }

  /** Switches to a new checkpoint, which contains all changes that `takeChanges` has returned. */
  switchToCheckpoint(checkpoint: SnapshotReader): void {
    for (const { changes } of this.#layers.splice(1).reverse()) {
      if (this.#checkpointedChanges.size > MAX_ITEMS_MOVED_AT_ONCE) this.#cache.clear();
      else this.#moveToCache(MAX_ITEMS_MOVED_AT_ONCE);
      [this.#checkpointedChanges, this.#checkpointedIterator] = [changes, changes.values()];
    }
    releaseCheckpoint(this.#checkpoint);
    this.#checkpoint = { reader: checkpoint, referenceCount: 1 };
  }

  /**
   * Returns a reader for the items of a checkpoint, so that the caller can inspect it before `reset` switches to it.
   */
  preview(checkpoint: SnapshotReader): ItemReader {
    const items = new StateItems(1);
    items.onCorruption = this.onCorruption;
    items.reset(checkpoint);
    return items;
  }

  /** Discards all in-memory changes, and replaces the items with those in the checkpoint. */
  reset(checkpoint: SnapshotReader): void {
    this.#version += 1;
    this.#layers = [new ChangeLayer()];
    this.#checkpointedChanges.clear();
    this.#cache.clear();
    this.switchToCheckpoint(checkpoint);
  }

  /** Calls `onCorruption` if the error signals corrupt data, and returns the error. */
  reportCorruption(error: unknown): unknown {
    if (isStorageError(error)) this.onCorruption({ kind: 'corrupt', text: error.message });
    return error;
  }

  #listVisibleLayers(): SortedMap<ItemChange>[] {
    const layers = this.#layers.map(({ sortedChanges }) => sortedChanges);
    if (this.#visibleChanges !== null) layers[0] = this.#visibleChanges;
    return layers;
  }

  #findChange(name: string): ItemChange | undefined {
    for (const { changes } of this.#layers) {
      const change = changes.get(name);
      if (change !== undefined) return change;
    }
    return this.#checkpointedChanges.get(name);
  }

  *#scan<T>(
    layers: readonly SortedMap<ItemChange>[],
    checkpoint: SharedCheckpoint | null,
    prefix: string,
    from: string,
  ): Iterable<ScannedItem<T>> {
    const sources = layers.map((layer) => scanLayer(layer, prefix, from));
    try {
      yield* merged([...sources, checkpoint?.reader.scan(prefix, from) ?? []]) as Iterable<ScannedItem<T>>;
    } catch (error) {
      throw this.reportCorruption(error);
    }
  }

  *#readAll(
    layers: readonly SortedMap<ItemChange>[],
    checkpoint: SharedCheckpoint | null,
  ): Iterable<readonly StateItem[]> {
    try {
      for (const chunk of checkpoint?.reader.readAll() ?? [])
        yield chunk.filter(([name]) => findChange(layers, name) === undefined);
    } catch (error) {
      throw this.reportCorruption(error);
    }
    const changes: ScannedItem[] = [];
    for (const change of this.#scan<Json>(layers, null, '', ''))
      if (changes.push(change) === READ_AHEAD.maxItems) yield [...withoutRemovals(changes.splice(0))];
    yield [...withoutRemovals(changes)];
  }

  #readFromCheckpoint(checkpoint: SharedCheckpoint | null, name: string): Json | undefined {
    try {
      return checkpoint?.reader.get(name);
    } catch (error) {
      throw this.reportCorruption(error);
    }
  }

  #readElement(
    change: ItemChange | undefined,
    checkpoint: SharedCheckpoint | null,
    name: string,
    position: number,
  ): ListElement {
    if (change !== undefined) return (readChangedValue(change) as readonly Json[] | undefined)?.[position];
    try {
      return checkpoint?.reader.getElement(name, position);
    } catch (error) {
      throw this.reportCorruption(error);
    }
  }

  #parse(name: string, text: string): Json {
    const parsed = this.#parsed.get(name);
    if (parsed?.text === text) return parsed.value;
    const value = fromJson(text) as Json;
    if (this.#parsed.size >= PARSED.items) this.#parsed = new TransientMap();
    if (text.length <= PARSED.length) this.#parsed.set(name, { text, value });
    return value;
  }

  #put(name: string, newValue: Json | undefined, isNew: boolean, options?: WriteOptions): void {
    this.#parsed.delete(name);
    const isText = options?.asText === true && newValue !== undefined;
    const value = isText ? JSON.stringify(newValue) : newValue;
    const isCached = options?.isCached;
    const [layer] = this.#layers;
    const change = layer.changes.get(name);
    this.#version += 1;
    if (change === undefined) {
      layer.add({ name, value, isNew, isText, isCached });
      // Drop the cached old value, or memory would hold two versions of the item until the next checkpoint.
      this.#cache.delete(name);
    } else if (change.isNew && value === undefined) {
      layer.delete(name);
      this.#cache.delete(name);
    } else layer.replace(change, value, isText);
    // If isolated work is paused, this write comes from elsewhere, so readers must see it at once.
    this.#visibleChanges?.set(name, { name, value, isNew, isText, isCached });
    if (isNew && isCached) this.#cache.set(name, { name, value, isNew, isText });
    this.#moveToCache(ITEMS_MOVED_PER_WRITE);
  }

  #moveToCache(count: number): void {
    for (let remaining = count; remaining > 0 && this.#checkpointedChanges.size > 0; remaining -= 1) {
      const change = this.#checkpointedIterator.next().value!;
      const { name, value, isNew, isCached } = change;
      this.#checkpointedChanges.delete(name);
      if (value === undefined || isCached === false || this.#layers[0].changes.has(name))
        this.#cache.delete(name);
      // Do not cache new items that were never read. They are mostly index entries and history steps, which are seldom
      // read later.
      else if (!isNew || this.#cache.has(name)) this.#cache.set(name, change);
    }
  }
}

/** Read access to the items of the replicated state: either the live ones, or a point-in-time view. */
export type ItemReader = Pick<
  StateItems,
  'get' | 'peek' | 'getElement' | 'memoize' | 'scanWithRemovals' | 'reportCorruption'
>;

/** A point-in-time view of all items. It pins a checkpoint on disk until `close` is called, which must happen once. */
export type FrozenItems = ItemReader & Pick<SnapshotReader, 'readAll' | 'close'>;

/**
 * The batch sizes of `walkItems`. Its first batch has only `firstItems` items, because most callers need just a few.
 * Later batches grow up to `maxItems` items or `bytes` bytes.
 */
const READ_AHEAD = { firstItems: 4, maxItems: 256, bytes: 256 * 1024 } as const;

/**
 * Iterates over the items whose names start with `prefix`, including removed ones, like `scanWithRemovals`. It reads
 * them in batches and keeps no database cursor open, so the caller may pause between any two items.
 */
export function* walkItems<T = Json>(
  items: ItemReader,
  prefix: string,
  from = prefix,
): Iterable<ScannedItem<T>> {
  let limit: number = READ_AHEAD.firstItems;
  for (
    let nextName: string | null = from;
    nextName !== null;
    limit = Math.min(4 * limit, READ_AHEAD.maxItems)
  ) {
    const batch: ScannedItem[] = [];
    const scannedItems = items.scanWithRemovals(prefix, nextName) as Iterable<ScannedItem>;
    const start: string = nextName;
    let bytes = 0;
    nextName = null;
    for (const item of scannedItems) {
      bytes += item[0].length + estimateSize(item[1]);
      if (batch.push(item) < limit && bytes < READ_AHEAD.bytes) continue;
      const last = batch.findLast((candidate) => candidate !== STILL_SORTING);
      nextName = last === undefined ? start : `${last[0]}\0`;
      break;
    }
    yield* batch as ScannedItem<T>[];
  }
}

/**
 * Returns the first `limit` items of a scan that are not removed. The work can pause after each removed item, because
 * the scan may pass millions of them.
 */
export function* takeExisting<T>(
  items: Iterable<ScannedItem<T>>,
  limit: number,
): Sliced<(readonly [name: string, value: T])[]> {
  const existingItems: (readonly [string, T])[] = [];
  for (const [name, value] of items) {
    if (value === undefined) yield 1;
    else if (existingItems.push([name, value]) >= limit) break;
  }
  return existingItems;
}

export function* hasItem(items: ItemReader, prefix: string): Sliced<boolean> {
  return (yield* takeExisting(walkItems(items, prefix), 1)).length > 0;
}

/** Calls `read`, and returns null if it hits corrupt data. In that case the node has already been stopped. */
export function unlessCorrupt<R>(read: () => R): R | null {
  try {
    return read();
  } catch (error) {
    if (isStorageError(error)) return null;
    throw error;
  }
}

function* scanLayer(layer: SortedMap<ItemChange>, prefix: string, from: string): Iterable<ScannedItem> {
  for (const [name, change] of layer.entries(from)) {
    if (!name.startsWith(prefix)) return;
    yield [name, readChangedValue(change)];
  }
}

function findChange(layers: readonly SortedMap<ItemChange>[], name: string): ItemChange | undefined {
  for (const changes of layers) {
    const change = changes.get(name);
    if (change !== undefined) return change;
  }
  return undefined;
}

function* withoutRemovals<T>(items: Iterable<ScannedItem<T>>): Generator<readonly [name: string, value: T]> {
  for (const item of items) if (item[1] !== undefined) yield item as readonly [string, T];
}

/** Estimates the length of a value as JSON, without serializing it. */
export function estimateSize(value: Json | undefined): number {
  if (typeof value === 'string') return value.length + 2;
  if (typeof value !== 'object' || value === null) return 8;
  let size = 8;
  if (Array.isArray(value)) for (const part of value) size += estimateSize(part);
  else for (const name in value) size += name.length + estimateSize((value as Record<string, Json>)[name]);
  return size;
}
