import type { Json } from '../../../../machines/json.ts';
import type { Bytes, Encoding, KeyState, KeyValue } from '../../../../machines/register/values.ts';
import type { KeyItem } from '../../../wire/key-page.ts';
import { estimateSize, type ItemReader } from '../state-items.ts';
import { readValue, type ValueId } from './value-blocks.ts';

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

export function encodeKey({ written, value, created, version, lease, encoding }: KeyState): KeyItem {
  if (lease === null && encoding === null) return [written, value, created, version];
  return [written, value, created, version, lease, encoding];
}

/** Decodes a key with an empty value. */
export function decodeMetadata(key: Bytes, item: KeyItem): KeyValue {
  return decodeKeyValue(key, item, '', 'text');
}

/** Decodes a key with its value. @throws StorageError if that is corrupt or missing */
export function loadKey(items: ItemReader, key: Bytes, item: KeyItem): KeyValue {
  return decodeKeyValue(key, item, loadValue(items, item), item[5] ?? null);
}

function decodeKeyValue(key: Bytes, item: KeyItem, value: Json, encoding: Encoding | null): KeyValue {
  return { key, value, encoding, written: item[0], created: item[2], version: item[3], lease: leaseOf(item) };
}

export function loadValue(items: ItemReader, item: KeyItem): Json {
  const id = valueIdOf(item);
  if (id === undefined) return item[1];
  // Bytes need no parsing, so they would gain little from the cache, and would push the keys out of it.
  if (item[5] !== null) return readValue(items, id);
  return items.memoize(`value ${id}`, () => readValue(items, id));
}

export function leaseOf(item: KeyItem | undefined): string | null {
  return item?.[4] ?? null;
}

/** Undefined for a value that is in the item itself. */
export function valueIdOf(item: KeyItem | undefined): ValueId | undefined {
  return item?.[6];
}

/** Returns the approximate size of the value, without reading it. */
export function valueSizeOf(item: KeyItem | undefined): number {
  return item?.[7] ?? estimateSize(item?.[1]);
}
