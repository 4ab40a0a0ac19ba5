import type { Engine, Key } from './engine.ts';
import { batchOf, type KeyRange, lastOf } from './keys.ts';

/** Records that are no longer needed: a list of keys, or the records of a range that were written before a batch. */
export type Garbage = { readonly keys: readonly Key[] } | GarbageRange;
export type GarbageRange = {
  readonly range: KeyRange;
  readonly below: number;
  /** For the log: only records whose last entry has this index or a lower one. */
  readonly through?: number;
};

/**
 * The records to remove. Each commit removes some of them. A record must not be removed by the batch that makes it
 * garbage: a crash could leave the removal without the rest of that batch.
 */
export class GarbageQueue<V> {
  readonly #engine: Engine<V>;
  readonly #queue: Garbage[] = [];
  /** How many keys of the first element were taken; or the key at which its range continues. */
  #taken = 0;
  #resume: Key | null = null;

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

  /** Adds garbage, except for ranges without any. */
  add(garbage: readonly Garbage[]): void {
    for (const one of garbage) {
      const isThere = 'keys' in one ? one.keys.length > 0 : this.#next(one, one.range.from) !== null;
      if (isThere) this.#queue.push(one);
    }
  }

  /** Takes up to `max` keys for the next commit. Each key is returned once, even if ranges overlap. */
  take(max: number): ReadonlySet<Key> {
    const keys = new Set<Key>();
    for (let first = this.#queue[0]; first !== undefined && keys.size < max; first = this.#queue[0]) {
      const isDone =
        'keys' in first ? this.#takeKeys(first.keys, keys, max) : this.#takeRange(first, keys, max);
      if (!isDone) break;
      this.#queue.shift();
      this.#taken = 0;
      this.#resume = null;
    }
    return keys;
  }

  #takeKeys(from: readonly Key[], keys: Set<Key>, max: number): boolean {
    while (this.#taken < from.length && keys.size < max) {
      keys.add(from[this.#taken] as Key);
      this.#taken += 1;
    }
    return this.#taken === from.length;
  }

  #takeRange(garbage: GarbageRange, keys: Set<Key>, max: number): boolean {
    for (const key of this.#garbageIn(garbage, this.#resume ?? garbage.range.from)) {
      if (keys.size >= max) {
        this.#resume = key;
        return false;
      }
      keys.add(key);
    }
    return true;
  }

  #next(garbage: GarbageRange, from: Key): Key | null {
    for (const key of this.#garbageIn(garbage, from)) return key;
    return null;
  }

  *#garbageIn({ range, below, through }: GarbageRange, from: Key): Iterable<Key> {
    for (const key of this.#engine.keys(from, range.to)) {
      if (batchOf(key) < below && (through === undefined || lastOf(key) <= through)) yield key;
    }
  }
}
