import type { Bytes } from '../../../../../machines/register/values.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import type { Sliced } from '../../../util/sliced.ts';
import { decodeKey, encodeKey, type KeyItem, valueIdOf } from '../../../wire/key-item.ts';
import type { ItemReader, StateItems } from '../state-items.ts';
import { INLINE_BYTES, JSON_KEY_PREFIX, loadValue, STRING_KEY_PREFIX, valueSizeOf } from './key-items.ts';
import { KeyPages, MAX_KEYS_PER_PAGE, PAGE_PREFIX } from './pages.ts';
import { BLOCK_PREFIX, ValueBlocks, type ValueId } from './value-blocks.ts';

/** The prefixes of the items that hold keys and their values. */
export const KEY_TABLE_PREFIXES = [PAGE_PREFIX, BLOCK_PREFIX, JSON_KEY_PREFIX];

/**
 * Stores the state of each register by its name (see `nameOfKey`). A string key is in a page, and its value in a block
 * if that is large. Any other JSON key is an item of its own.
 */
export class KeyTable {
  readonly #items: StateItems;
  readonly #keysPerPage: number;
  #pages: KeyPages;
  #values: ValueBlocks;

  constructor(items: StateItems, keysPerPage = MAX_KEYS_PER_PAGE) {
    this.#items = items;
    this.#keysPerPage = keysPerPage;
    this.#pages = new KeyPages(items, keysPerPage);
    this.#values = new ValueBlocks(items);
  }

  get pages(): KeyPages {
    return this.#pages;
  }

  get values(): ValueBlocks {
    return this.#values;
  }

  /** The number of keys that are strings. Other JSON keys are not counted. */
  get keyCount(): number {
    return this.#pages.keyCount;
  }

  /** The size in bytes of the pages and blocks that have changed, and that the next checkpoint must therefore write. */
  get changedBytes(): number {
    return this.#pages.changedBytes + this.#values.changedBytes;
  }

  find(name: string): KeyItem | undefined {
    const key = stringKeyOf(name);
    return key === null ? this.#items.get<KeyItem>(name) : this.#pages.liveView.find(key);
  }

  /**
   * Stores a register's state. A large value is kept apart from its key, in a block. This method does not free the
   * block of the previous value, so the caller does that with `releaseValue`.
   * @param isNew whether the register did not exist before
   */
  put(name: string, item: KeyItem, isNew = false): void {
    const key = stringKeyOf(name);
    if (key !== null) this.putStringKey(key, item);
    else if (isNew) this.#items.add(name, item, { isCached: true });
    else this.#items.set(name, item);
  }

  /** Stores the state of a string key, which is given as bytes. A value above `INLINE_BYTES` goes into a block. */
  putStringKey(key: Bytes, item: KeyItem): void {
    const needsBlock = valueIdOf(item) === undefined && valueSizeOf(item) > INLINE_BYTES;
    this.#pages.set(key, needsBlock ? this.#moveValueToBlock(item) : item);
  }

  /** Frees the value of an overwritten or deleted key, if that value is stored in a block. */
  releaseValue(item: KeyItem | undefined): void {
    const id = valueIdOf(item);
    if (id !== undefined) this.#values.release(id, valueSizeOf(item));
  }

  /** Writes all buffered changes to the items. Call it before a checkpoint. */
  flush(): void {
    this.#pages.flush();
    this.#values.flush();
  }

  /**
   * Loads the in-memory indexes of pages and blocks from a checkpoint. The table keeps its old state until the caller
   * invokes the returned function. See `StateMachine.load`.
   */
  *load(checkpoint: ItemReader): Sliced<() => void> {
    const pages = new KeyPages(this.#items, this.#keysPerPage);
    const values = new ValueBlocks(this.#items);
    yield* pages.load(checkpoint);
    yield* values.load(checkpoint);
    return () => {
      this.#pages = pages;
      this.#values = values;
    };
  }

  /** Returns all registers by their names. It loads them into memory, so only tests and the simulator call it. */
  listValues(): ReadonlyMap<string, readonly [written: number, value: Json]> {
    const values = new Map<string, readonly [number, Json]>();
    const add = (name: string, item: KeyItem) =>
      values.set(name, [decodeKey(item).written, loadValue(this.#items, item)]);
    for (const [key, item] of this.#pages.liveView.walk({ from: '', to: null }))
      if (item !== undefined) add(STRING_KEY_PREFIX + key, item);
    for (const [name, item] of this.#items.scan<KeyItem>(JSON_KEY_PREFIX)) add(name, item);
    return values;
  }

  /**
   * Checks the invariants of pages and blocks. It reads all of them, so only tests and the simulator call it.
   * @param replacedValues the values in blocks that keys no longer refer to, but that have not been released yet
   * @throws InvariantViolation
   */
  validate(replacedValues: Iterable<readonly [id: ValueId, bytes: number]> = []): void {
    this.#pages.validate();
    const references = [...replacedValues];
    for (const [, item] of this.#pages.liveView.walk({ from: '', to: null })) {
      const id = valueIdOf(item);
      if (id !== undefined) references.push([id, valueSizeOf(item)]);
    }
    this.#values.validate(references);
  }

  #moveValueToBlock(item: KeyItem): KeyItem {
    const bytes = valueSizeOf(item);
    const state = decodeKey(item);
    return encodeKey(state, this.#values.add(state.value, bytes), bytes);
  }
}

/** Returns the bytes of the key in a register's name; null unless that is a string key. */
export function stringKeyOf(name: string): Bytes | null {
  if (!name.startsWith(STRING_KEY_PREFIX)) return null;
  // `join` copies the key, because V8 compares a slice of a string much more slowly.
  return [name.charAt(STRING_KEY_PREFIX.length), name.slice(STRING_KEY_PREFIX.length + 1)].join('');
}
