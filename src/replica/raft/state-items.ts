import { LRUCache } from 'lru-cache';
import { type Json, lengthOf } from '../../../machines/json.ts';
import type { StateItem } from '../../../machines/raft/types.ts';
import type { DiskFailure, SnapshotReader, StateChange } from '../../runtime/ports.ts';
import { merged, sortedMap } from '../../util/sorted-map.ts';

/** The cache holds values of about this many characters. */
const CACHE_CHARACTERS = 20 * 1024 * 1024;
/** The approximate overhead of a cache entry, in addition to its name and its value. */
const ENTRY_CHARACTERS = 350;
/** Each write moves this many items from `#settled` to the cache. Moving them all at once would block the node. */
const MOVED_ITEMS = 4;

/** The value is undefined for a deleted item. `isNew`: the item did not exist before this layer. */
type Change = [name: string, value: Json | undefined, isNew: boolean];

/** The changes between two checkpoints. They are kept sorted, because sorting them all at once would block the node. */
class Layer {
  readonly changes = new Map<string, Change>();
  readonly sorted = sortedMap<Change>();

  add(change: Change): void {
    this.changes.set(change[0], change);
    this.sorted.set(change[0], change);
  }

  delete(name: string): void {
    this.changes.delete(name);
    this.sorted.delete(name);
  }

  *scan(prefix: string, from: string): Generator<readonly [string, Json | undefined]> {
    for (const [name, [, value]] of this.sorted.entries(from)) {
      if (!name.startsWith(prefix)) return;
      yield [name, value];
    }
  }
}

/**
 * The items of the replicated state, by their names. They live in the latest checkpoint on the disk. Memory holds the
 * changes since then, and a cache of bounded size. So neither memory nor the time of a start grows with the state.
 *
 * Reads throw `StorageError` for a damaged record, after they have reported it to `onDamage`.
 */
export class StateItems {
  onDamage: (failure: DiskFailure) => void = () => {};
  #checkpoint: SnapshotReader | null = null;
  /** The changes since the checkpoint, newest layer first. The older layers are being written to the disk. */
  #layers: [Layer, ...Layer[]] = [new Layer()];
  /** The changes that are in the checkpoint now, and have not been moved to the cache yet. */
  #settled = new Map<string, Change>();
  #unmoved = this.#settled.values();
  /** Caches reads of the checkpoint, including those of items that do not exist. */
  readonly #cache: LRUCache<string, { readonly value: Json | undefined }>;

  constructor(cacheCharacters = CACHE_CHARACTERS) {
    this.#cache = new LRUCache({
      maxSize: cacheCharacters,
      sizeCalculation: ({ value }, name) => ENTRY_CHARACTERS + name.length + estimateSize(value),
    });
  }

  /** The value of an item; undefined if it does not exist. The caller must not modify it. */
  get<T = Json>(name: string): T | undefined {
    for (const { changes } of this.#layers) {
      const change = changes.get(name);
      if (change !== undefined) return change[1] as T | undefined;
    }
    const settled = this.#settled.get(name);
    if (settled !== undefined) return settled[1] as T | undefined;
    let cached = this.#cache.get(name);
    if (cached === undefined) {
      try {
        cached = { value: this.#checkpoint?.get(name) };
      } catch (error) {
        throw this.#report(error);
      }
      this.#cache.set(name, cached);
    }
    return cached.value as T | undefined;
  }

  /** @param value undefined deletes the item */
  set(name: string, value: Json | undefined): void {
    this.#put(name, value, false);
  }

  /** Sets an item that does not exist. If it is deleted before the next checkpoint, it never reaches the disk. */
  add(name: string, value: Json): void {
    this.#put(name, value, true);
  }

  /**
   * The items whose names begin with `prefix`, in the order of their code units. The caller must end the iteration before
   * it changes an item, and within its turn.
   * @param after skips the names up to and including `prefix + after`
   */
  *scan<T = Json>(prefix: string, after: string | null = null): Generator<readonly [name: string, value: T]> {
    try {
      yield* scanMerged(this.#layers, this.#checkpoint, prefix, after) as Iterable<readonly [string, T]>;
    } catch (error) {
      throw this.#report(error);
    }
  }

  /** The first items of `scan`. */
  page<T = Json>(prefix: string, after: string | null, limit: number): (readonly [name: string, value: T])[] {
    return take(this.scan<T>(prefix, after), limit);
  }

  /**
   * All items as they are now, for a caller that reads them while the state changes.
   * @param checkpoint a new reader of the disk's latest checkpoint, which `close` closes
   */
  freeze(checkpoint: SnapshotReader | null): FrozenItems {
    const copy = new Layer();
    for (const { changes } of this.#layers)
      for (const [name, change] of changes) if (!copy.changes.has(name)) copy.add([...change]);
    return {
      scan: (prefix, after = null) => scanMerged([copy], checkpoint, prefix, after),
      close: () => checkpoint?.close(),
    };
  }

  /** The changes since the last call, for a checkpoint. They stay in memory until `settle`. */
  takeChanges(): readonly StateChange[] {
    const [{ sorted }] = this.#layers;
    this.#layers.unshift(new Layer());
    // In this order, the disk writes each of its pages once.
    return sorted.valuesArray();
  }

  /** Switches to a new checkpoint, which contains all changes that `takeChanges` has returned. */
  settle(checkpoint: SnapshotReader): void {
    for (const { changes } of this.#layers.splice(1).reverse()) {
      this.#move(Number.POSITIVE_INFINITY);
      [this.#settled, this.#unmoved] = [changes, changes.values()];
    }
    this.#checkpoint?.close();
    this.#checkpoint = checkpoint;
  }

  /** Replaces all items by those of a checkpoint. */
  reset(checkpoint: SnapshotReader): void {
    this.#layers = [new Layer()];
    this.#settled.clear();
    this.#cache.clear();
    this.settle(checkpoint);
  }

  #put(name: string, value: Json | undefined, isNew: boolean): void {
    const [layer] = this.#layers;
    const change = layer.changes.get(name);
    if (change === undefined) layer.add([name, value, isNew]);
    else if (change[2] && value === undefined) layer.delete(name);
    else change[1] = value;
    this.#move(MOVED_ITEMS);
  }

  #move(count: number): void {
    for (let left = count; left > 0 && this.#settled.size > 0; left -= 1) {
      const [name, value, isNew] = this.#unmoved.next().value as Change;
      this.#settled.delete(name);
      if (value === undefined) this.#cache.delete(name);
      // Do not cache new items that were never read. They are mostly index entries and history steps, which are seldom
      // read later.
      else if (!isNew || this.#cache.has(name)) this.#cache.set(name, { value });
    }
  }

  #report(error: unknown): unknown {
    if (isDamage(error)) this.onDamage({ kind: 'damaged', text: error.message });
    return error;
  }
}

/** The items at one moment. The disk keeps them until `close`. */
export type FrozenItems = {
  /** @see StateItems.scan */
  scan(prefix: string, after?: string | null): Iterable<StateItem>;
  close(): void;
};

/** Whether a read has met damaged data. Compares names, because each bundle has its own copy of the class. */
export function isDamage(error: unknown): error is Error {
  return error instanceof Error && error.name === 'StorageError';
}

/** Runs a function that reads items. Returns null if one was damaged; the node has then stopped. */
export function unlessDamaged<R>(read: () => R): R | null {
  try {
    return read();
  } catch (error) {
    if (isDamage(error)) return null;
    throw error;
  }
}

/** The first values of a sequence. */
export function take<T>(values: Iterable<T>, limit: number): T[] {
  const taken: T[] = [];
  if (limit > 0) for (const value of values) if (taken.push(value) >= limit) break;
  return taken;
}

function* scanMerged(
  layers: readonly Layer[],
  checkpoint: SnapshotReader | null,
  prefix: string,
  after: string | null,
): Generator<StateItem> {
  const from = after === null ? prefix : `${prefix}${after}\0`;
  const sources = [...layers, ...(checkpoint === null ? [] : [checkpoint])];
  for (const item of merged(sources.map((source) => source.scan(prefix, from))))
    if (item[1] !== undefined) yield item as StateItem;
}

/** Estimates the length of a value as JSON. It measures small arrays by their parts, without building their text. */
function estimateSize(value: Json | undefined, depth = 0): number {
  if (!Array.isArray(value) || value.length > 8 || depth > 3) return lengthOf(value ?? null);
  let size = 0;
  for (const part of value) size += estimateSize(part, depth + 1);
  return size;
}
