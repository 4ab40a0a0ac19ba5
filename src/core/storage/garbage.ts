import type { Engine, Key } from './engine.ts';
import { batchOf, type KeyRange, lastIndexOf } from './keys.ts';

/** Records that are no longer needed: a list of keys, or the records of a range that were written before a batch. */
export type Garbage = { readonly keys: readonly Key[] } | GarbageRange;
export type GarbageRange = {
  readonly range: KeyRange;
  readonly beforeBatch: number;
  /** For the log: only records whose last entry has this index or a lower one. */
  readonly throughIndex?: number;
};

/**
 * The records to remove. Each commit removes some of them. A record must not be removed by the batch that makes it
 * garbage: a crash could leave the removal without the rest of that batch.
 */
export class GarbageQueue<V> {
  readonly #engine: Engine<V>;
  readonly #queue: Garbage[] = [];
  /** The progress in the first element of the queue: a count for a list of keys, and the next key for a range. */
  #takenKeyCount = 0;
  #resumeKey: Key | null = null;

  constructor(engine: Engine<V>) {
    this.#engine = engine;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** @returns a function that tells whether all garbage that was added before this call has been taken */
  mark(): () => boolean {
    const marker = { keys: [] };
    this.#queue.push(marker);
    return () => !this.#queue.includes(marker);
  }

  /** Adds garbage to the queue, and skips empty lists and ranges. */
  add(garbage: readonly Garbage[]): void {
    for (const item of garbage) {
      const hasRecords =
        'keys' in item ? item.keys.length > 0 : this.#findFirstKey(item, item.range.from) !== null;
      if (hasRecords) this.#queue.push(item);
    }
  }

  /** Takes up to `maxKeys` keys for the next commit. Each key is returned once, even if ranges overlap. */
  take(maxKeys: number): ReadonlySet<Key> {
    const keys = new Set<Key>();
    for (let first = this.#queue[0]; first !== undefined && keys.size < maxKeys; first = this.#queue[0]) {
      const isDone =
        'keys' in first ? this.#takeKeys(first.keys, keys, maxKeys) : this.#takeRange(first, keys, maxKeys);
      if (!isDone) break;
      this.#queue.shift();
      this.#takenKeyCount = 0;
      this.#resumeKey = null;
    }
    return keys;
  }

  #takeKeys(listedKeys: readonly Key[], keys: Set<Key>, maxKeys: number): boolean {
    while (this.#takenKeyCount < listedKeys.length && keys.size < maxKeys) {
      keys.add(listedKeys[this.#takenKeyCount]!);
      this.#takenKeyCount += 1;
    }
    return this.#takenKeyCount === listedKeys.length;
  }

  #takeRange(garbage: GarbageRange, keys: Set<Key>, maxKeys: number): boolean {
    for (const key of this.#scanGarbageKeys(garbage, this.#resumeKey ?? garbage.range.from)) {
      if (keys.size >= maxKeys) {
        this.#resumeKey = key;
        return false;
      }
      keys.add(key);
    }
    return true;
  }

  #findFirstKey(garbage: GarbageRange, from: Key): Key | null {
    for (const key of this.#scanGarbageKeys(garbage, from)) return key;
    return null;
  }

  *#scanGarbageKeys({ range, beforeBatch, throughIndex }: GarbageRange, from: Key): Iterable<Key> {
    for (const key of this.#engine.keys(from, range.to)) {
      if (batchOf(key) < beforeBatch && (throughIndex === undefined || lastIndexOf(key) <= throughIndex))
        yield key;
    }
  }
}
