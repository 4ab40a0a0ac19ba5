import { merged, sortedMap } from '../util/sorted-map.ts';
import type { Engine, Key, Put } from './engine.ts';

/** Ordered records in memory. A commit is complete at once, and nothing survives the process. */
export class MemoryEngine<V> implements Engine<V> {
  readonly #records = sortedMap<V>();

  get size(): number {
    return this.#records.size;
  }

  get(key: Key): V | null {
    return this.#records.get(key) ?? null;
  }

  last(from: Key, to: Key): readonly [key: Key, value: V] | null {
    const record = this.#records.nextLowerPair(to);
    return record === undefined || record[0] < from ? null : record;
  }

  *range(from: Key, to: Key): Iterable<readonly [key: Key, value: V]> {
    for (const record of this.#records.entries(from)) {
      if (record[0] >= to) return;
      yield record;
    }
  }

  *keys(from: Key, to: Key): Iterable<Key> {
    for (const [key] of this.range(from, to)) yield key;
  }

  commit(batch: readonly Put<V>[], done: (failure: null) => void): void {
    for (const [key, value] of batch) this.set(key, value);
    done(null);
  }

  /** @param value null removes the key */
  set(key: Key, value: V | null): void {
    if (value === null) this.#records.delete(key);
    else this.#records.set(key, value);
  }
}

type Bytes = Uint8Array;
/** Marks a removed key in a layer. */
const REMOVED: Bytes = new Uint8Array(0);

type Reads = Pick<Engine<Bytes>, 'get' | 'last' | 'range' | 'keys'>;

/** Changes in memory on top of an engine. They hide earlier changes and the records of the engine. */
export class Layer {
  readonly #records = new MemoryEngine<Bytes>();

  get size(): number {
    return this.#records.size;
  }

  put(batch: readonly Put<Bytes>[]): void {
    for (const [key, value] of batch) this.#records.set(key, value ?? REMOVED);
  }

  /** The puts that bring the engine below up to date with this layer: at most `limit`, from a key on. */
  puts(from: Key, limit: number): Put<Bytes>[] {
    const puts: Put<Bytes>[] = [];
    for (const [key, value] of this.#records.range(from, '\uffff'))
      if (puts.push([key, value === REMOVED ? null : value]) === limit) break;
    return puts;
  }

  get records(): Reads {
    return this.#records;
  }
}

/** Reads several layers and the engine below them as one. For each key the topmost record counts. */
export class Layered implements Reads {
  readonly #layers: () => readonly Reads[];

  /** @param layers returns the layers, the topmost first and the engine last; called for every read */
  constructor(layers: () => readonly Reads[]) {
    this.#layers = layers;
  }

  get(key: Key): Bytes | null {
    for (const layer of this.#layers()) {
      const value = layer.get(key);
      if (value !== null) return value === REMOVED ? null : value;
    }
    return null;
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    for (let below = to; ; ) {
      let found: readonly [Key, Bytes] | null = null;
      for (const layer of this.#layers()) {
        const one = layer.last(from, below);
        if (one !== null && (found === null || one[0] > found[0])) found = one;
      }
      if (found === null || found[1] !== REMOVED) return found;
      below = found[0];
    }
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    const layers = this.#within(from, to);
    const [only, ...others] = layers;
    // Fast path: most ranges are only in the engine.
    if (only !== undefined && others.length === 0) return only.range(from, to);
    return present(merged(layers.map((layer) => layer.range(from, to))));
  }

  *keys(from: Key, to: Key): Iterable<Key> {
    const layers = this.#within(from, to);
    // Only the engine has no removals, and only there reading a value is expensive.
    const sources = layers.map((layer, i) =>
      i < layers.length - 1 ? layer.range(from, to) : valueless(layer.keys(from, to)),
    );
    for (const [key, value] of merged(sources)) if (value !== REMOVED) yield key;
  }

  /** The layers with records in a range, and the engine. */
  #within(from: Key, to: Key): readonly Reads[] {
    const layers = this.#layers();
    return layers.filter((layer, i) => i === layers.length - 1 || layer.last(from, to) !== null);
  }
}

function* present(records: Iterable<readonly [Key, Bytes]>): Iterable<readonly [Key, Bytes]> {
  for (const record of records) if (record[1] !== REMOVED) yield record;
}

function* valueless(keys: Iterable<Key>): Iterable<readonly [Key, Bytes | null]> {
  for (const key of keys) yield [key, null];
}
