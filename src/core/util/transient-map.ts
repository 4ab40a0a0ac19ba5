/** A map is copied after so many deletions, unless it is large. */
const DELETIONS = 64;

/**
 * A map for entries that come and go at a high rate, such as open requests. It keeps their order.
 *
 * When V8 resizes a `Map`, the old table keeps its entries and points to the new one. Once one table is in the old
 * generation, all later ones survive minor collections with all that they have ever held. That kept 9 kB for each request
 * until the next major collection. A copy ends this chain.
 */
export class TransientMap<K, V> {
  #map: Map<K, V>;
  #deletions = 0;

  constructor(entries?: Iterable<readonly [K, V]>) {
    this.#map = new Map(entries);
  }

  get size(): number {
    return this.#map.size;
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  set(key: K, value: V): void {
    if (this.#deletions > DELETIONS + this.#map.size) {
      this.#map = new Map(this.#map);
      this.#deletions = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    this.#deletions += 1;
    return this.#map.delete(key);
  }

  /** A loop may delete entries, but must not add any. */
  keys(): MapIterator<K> {
    return this.#map.keys();
  }

  /** @see keys */
  values(): MapIterator<V> {
    return this.#map.values();
  }

  /** @see keys */
  entries(): MapIterator<[K, V]> {
    return this.#map.entries();
  }
}
