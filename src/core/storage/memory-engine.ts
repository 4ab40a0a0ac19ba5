import { merged, sortedMap } from '../util/sorted-map.ts';
import type { Engine, Key, Put } from './engine.ts';

/** Ordered records in memory. A commit completes synchronously, and nothing survives the process. */
export class MemoryEngine<V> implements Engine<V> {
  readonly #records = sortedMap<V>();

  get size(): number {
    return this.#records.size;
  }

  get(key: Key): V | null {
    return this.#records.get(key) ?? null;
  }

  slice(key: Key, start: number, end: number): Uint8Array | null {
    return (this.get(key) as Uint8Array | null)?.subarray(start, end) ?? null;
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
const REMOVAL_MARKER: Bytes = new Uint8Array(0);

type EngineReader = Pick<Engine<Bytes>, 'get' | 'slice' | 'last' | 'range' | 'keys'>;

/** Changes in memory on top of an engine. They hide earlier changes and the records of the engine. */
export class Layer {
  readonly #records = new MemoryEngine<Bytes>();

  get size(): number {
    return this.#records.size;
  }

  put(batch: readonly Put<Bytes>[]): void {
    for (const [key, value] of batch) this.#records.set(key, value ?? REMOVAL_MARKER);
  }

  /** The puts that bring the engine below up to date with this layer: at most `limit`, from a key on. */
  listPuts(from: Key, limit: number): Put<Bytes>[] {
    const puts: Put<Bytes>[] = [];
    for (const [key, value] of this.#records.range(from, '\uffff'))
      if (puts.push([key, value === REMOVAL_MARKER ? null : value]) === limit) break;
    return puts;
  }

  get records(): EngineReader {
    return this.#records;
  }
}

/** Reads several layers and the engine below them as one. For each key, the topmost record wins. */
export class LayeredReader implements EngineReader {
  readonly #getLayers: () => readonly EngineReader[];

  /** @param getLayers returns the layers, the topmost first and the engine last; called for every read */
  constructor(getLayers: () => readonly EngineReader[]) {
    this.#getLayers = getLayers;
  }

  get(key: Key): Bytes | null {
    for (const layer of this.#getLayers()) {
      const value = layer.get(key);
      if (value !== null) return value === REMOVAL_MARKER ? null : value;
    }
    return null;
  }

  /** A removed record is empty here. Readers use only records that their checkpoint keeps. */
  slice(key: Key, start: number, end: number): Bytes | null {
    for (const layer of this.#getLayers()) {
      const part = layer.slice(key, start, end);
      if (part !== null) return part;
    }
    return null;
  }

  last(from: Key, to: Key): readonly [key: Key, value: Bytes] | null {
    for (let upperBound = to; ;) {
      let greatest: readonly [Key, Bytes] | null = null;
      for (const layer of this.#getLayers()) {
        const candidate = layer.last(from, upperBound);
        if (candidate !== null && (greatest === null || candidate[0] > greatest[0])) greatest = candidate;
      }
      if (greatest === null || greatest[1] !== REMOVAL_MARKER) return greatest;
      upperBound = greatest[0];
    }
  }

  range(from: Key, to: Key): Iterable<readonly [key: Key, value: Bytes]> {
    const layers = this.#layersInRange(from, to);
    const [firstLayer, ...lowerLayers] = layers;
    // Fast path: most ranges are only in the engine.
    if (firstLayer !== undefined && lowerLayers.length === 0) return firstLayer.range(from, to);
    return withoutRemovals(merged(layers.map((layer) => layer.range(from, to))));
  }

  *keys(from: Key, to: Key): Iterable<Key> {
    const layers = this.#layersInRange(from, to);
    // The engine has no removal markers, and reading its values is expensive, so only its keys are read.
    const sources = layers.map((layer, i) =>
      i < layers.length - 1 ? layer.range(from, to) : withNullValues(layer.keys(from, to)),
    );
    for (const [key, value] of merged(sources)) if (value !== REMOVAL_MARKER) yield key;
  }

  /** The layers with records in a range, and the engine. */
  #layersInRange(from: Key, to: Key): readonly EngineReader[] {
    const layers = this.#getLayers();
    return layers.filter((layer, i) => i === layers.length - 1 || layer.last(from, to) !== null);
  }
}

function* withoutRemovals(records: Iterable<readonly [Key, Bytes]>): Iterable<readonly [Key, Bytes]> {
  for (const record of records) if (record[1] !== REMOVAL_MARKER) yield record;
}

function* withNullValues(keys: Iterable<Key>): Iterable<readonly [Key, Bytes | null]> {
  for (const key of keys) yield [key, null];
}
