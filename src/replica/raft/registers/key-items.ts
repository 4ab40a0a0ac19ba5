import type { Json } from '../../../../machines/json.ts';
import type { Bytes, KeyValue } from '../../../../machines/register/values.ts';
import { decodeKey, inlineValueOf, type KeyItem, valueBytesOf, valueIdOf } from '../../../wire/key-item.ts';
import { estimateSize, type ItemReader } from '../state-items.ts';
import { readValue } from './value-blocks.ts';

/** The format in which keys and their values are stored in the replicated state. */

/** The prefixes of the names of registers. A string key is stored in a page, and any other JSON key as an item. */
export const STRING_KEY_PREFIX = 'kv/';
export const JSON_KEY_PREFIX = 'key/';

/**
 * A string key's value of more than this size is stored in a block of values. The key and the history only refer to
 * it. So only a client that asks for it causes a read.
 */
export const INLINE_BYTES = 512;

/** The revision of the latest change to a string key, and the bounds of the key history, which only a server keeps. */
export const BOUNDS_ITEM = 'revisions';
export type BoundsItem = readonly [revision: number, floor: number, compacted: number, lastBlock: number];

/** One result of a scan. A scan also reports some keys that do not exist, so that it can pause. */
export type KeyEntry = readonly [key: Bytes, item: KeyItem | undefined];

/** A write of one key, and the item that it replaces. A null state deletes the key. */
export type KeyWrite = readonly [
  key: Bytes,
  state: KeyValue | null,
  replaced: KeyItem | undefined | 'unknown',
];

/** Decodes a key with an empty value. */
export function decodeMetadata(key: Bytes, item: KeyItem): KeyValue {
  const { written, created, version, lease } = decodeKey(item);
  return { key, value: '', encoding: 'text', written, created, version, lease };
}

/** Decodes a key with its value. @throws StorageError if that is corrupt or missing */
export function loadKey(items: ItemReader, key: Bytes, item: KeyItem): KeyValue {
  const { encoding, written, created, version, lease } = decodeKey(item);
  return { key, value: loadValue(items, item), encoding, written, created, version, lease };
}

export function loadValue(items: ItemReader, item: KeyItem): Json {
  const id = valueIdOf(item);
  if (id === undefined) return inlineValueOf(item) as Json;
  // Bytes need no parsing, so they would gain little from the cache, and would push the keys out of it.
  if (decodeKey(item).encoding !== null) return readValue(items, id);
  return items.memoize(`value ${id}`, () => readValue(items, id));
}

/** Returns the approximate size of the value, without reading it. */
export function valueSizeOf(item: KeyItem | undefined): number {
  return valueBytesOf(item) ?? estimateSize(inlineValueOf(item));
}
