import type { Stored } from '../replica/actor-type.ts';
import { KEY } from '../replica/raft/key-registers.ts';
import type { RegisterChange } from '../replica/raft/state-machine.ts';
import { MemoryEngine } from '../storage/memory-engine.ts';
import type { StoredItem } from './served-node.ts';

/** The keys of the store, or the actors of one type, in the order of their UTF-8 bytes. */
export class KeyIndex {
  readonly #keys = new MemoryEngine<string>();
  readonly #stored: ReadonlyMap<string, Stored>;
  readonly #keyOf: (name: string) => string | null;

  /**
   * @param stored all that exists, by its names in the state; the index reads the values from it
   * @param keyOf the key for a name in the state; null if the index does not contain it
   */
  constructor(stored: ReadonlyMap<string, Stored>, keyOf: (name: string) => string | null) {
    this.#stored = stored;
    this.#keyOf = keyOf;
    for (const name of stored.keys()) this.#add(name);
  }

  change({ name, stored }: RegisterChange): void {
    const key = this.#keyOf(name);
    if (key !== null) this.#keys.set(orderOf(key), stored === undefined ? null : name);
  }

  /** @param after the last key of the previous page; null for the first */
  page(
    prefix: string,
    after: string | null,
    limit: number,
    isWanted: (item: StoredItem) => boolean = () => true,
  ): readonly StoredItem[] {
    const items: StoredItem[] = [];
    const start = orderOf(prefix);
    const last = after === null ? null : orderOf(after);
    const from = last !== null && last > start ? last : start;
    // No key continues with this character, which stands for half of a pair.
    for (const [place, name] of this.#keys.range(from, `${start}\uffff`)) {
      if (items.length === limit) break;
      if (place === last) continue;
      const stored = this.#stored.get(name);
      const key = this.#keyOf(name);
      if (stored === undefined || key === null) continue;
      const item = { key, index: stored[0], value: stored[1] };
      if (isWanted(item)) items.push(item);
    }
    return items;
  }

  #add(name: string): void {
    const key = this.#keyOf(name);
    if (key !== null) this.#keys.set(orderOf(key), name);
  }
}

/** The key with this name in the state; null if it is no string, or no key. */
export function keyOf(name: string): string | null {
  return name.startsWith(STRING_KEY) ? (JSON.parse(name.slice(KEY.length)) as string) : null;
}

const STRING_KEY = `${KEY}"`;

export function itemOf(name: string, stored: Stored | undefined): StoredItem | null {
  const key = keyOf(name);
  return key === null || stored === undefined ? null : { key, index: stored[0], value: stored[1] };
}

const HIGH = /[\ud800-\uffff]/;

/**
 * A text that sorts by code units as the key sorts by its UTF-8 bytes. The two orders differ only for characters outside
 * the basic plane: their code units (d800 to dfff) must come after all others.
 */
function orderOf(key: string): string {
  if (!HIGH.test(key)) return key;
  let text = '';
  for (let i = 0; i < key.length; i += 1) {
    const unit = key.charCodeAt(i);
    const isHalf = unit >= 0xd800 && unit < 0xe000;
    text += unit < 0xd800 ? key[i] : String.fromCharCode(isHalf ? unit + 0x2000 : unit - 0x800);
  }
  return text;
}

/** All keys as they are now, for a caller that reads them while the state changes. */
export function copyOfItems(entries: ReadonlyMap<string, Stored>): Iterable<StoredItem> {
  // Stored values are never modified, so it is enough to copy the references.
  const names = [...entries.keys()];
  const stored = [...entries.values()];
  function* items(): Generator<StoredItem, void> {
    for (const [place, name] of names.entries()) {
      const item = itemOf(name, stored[place]);
      if (item !== null) yield item;
    }
  }
  return items();
}
