import type { Json } from '../../../../machines/json.ts';
import {
  type Bytes,
  type Encoding,
  isInRange,
  isSingleKey,
  type KeyRange,
  type KeyState,
  type KeyValue,
} from '../../../../machines/keys/values.ts';
import { STILL_SORTING } from '../../../runtime/ports.ts';
import { createCorruptionError } from '../../../storage/storage-error.ts';
import { estimateSize, type ItemReader, walkItems } from '../state-items.ts';

/** The format in which keys and their values are stored in the replicated state. */

/** The prefixes of item names: one for the bytes of a string key, and one for all other JSON keys. */
export const STRING_KEY_PREFIX = 'kv/';
export const JSON_KEY_PREFIX = 'key/';

/**
 * A string key's value of more than `INLINE_BYTES` is an item of its own, which never changes. The key and the history
 * only refer to it. So it is written once, and only a client that asks for it causes a read.
 */
export const CONTENT_PREFIX = 'content/';
export const INLINE_BYTES = 512;
export type ContentItem = readonly [unused: 0, value: Json];

/** A `KeyState` in checkpoints and snapshots. With a `content`, the value is null here. */
export type KeyItem =
  | readonly [...BasicFields]
  | readonly [...BasicFields, lease: string | null, encoding: Encoding | null]
  | readonly [
      ...BasicFields,
      lease: string | null,
      encoding: Encoding | null,
      content: string,
      contentBytes: number,
    ];
type BasicFields = [written: number, value: Json, created: number, version: number];

/** One result of a scan. A scan also reports deleted keys that it passes, and `STILL_SORTING`, so that it can pause. */
export type KeyEntry = readonly [key: Bytes, item: KeyItem | undefined];

/** A write of one key. A null state deletes it. `stored` saves a second read of the item that the write replaces. */
export type KeyWrite = readonly [key: Bytes, state: KeyValue | null, stored?: KeyItem | undefined];

/** Returns the key in an item's name. `join` copies it, because V8 compares a slice of a string much more slowly. */
export function keyOfItemName(name: string): Bytes {
  return [name.charAt(STRING_KEY_PREFIX.length), name.slice(STRING_KEY_PREFIX.length + 1)].join('');
}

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
  const id = contentIdOf(item);
  if (id === undefined) return item[1];
  // Bytes need no parsing, so they would gain little from the cache, and would push the keys out of it.
  const content = items[item[5] === null ? 'get' : 'peek']<ContentItem>(CONTENT_PREFIX + id);
  if (content === undefined)
    throw items.reportCorruption(createCorruptionError(`state item "${CONTENT_PREFIX}${id}" is missing`));
  return content[1];
}

export function leaseOf(item: KeyItem | undefined): string | null {
  return item?.[4] ?? null;
}

/** The id of the item that holds the value; undefined for a small value. */
export function contentIdOf(item: KeyItem | undefined): string | undefined {
  return item?.[6];
}

/** Returns the approximate size of the value, without reading it. */
export function valueSizeOf(item: KeyItem | undefined): number {
  return item?.[7] ?? estimateSize(item?.[1]);
}

/** Yields the keys of a range in order. The caller may pause between them. */
export function walkKeys(items: ItemReader, range: KeyRange): Iterable<KeyEntry> {
  if (isSingleKey(range)) return [[range.from, items.get<KeyItem>(STRING_KEY_PREFIX + range.from)]];
  return walkRange(items, range);
}

function* walkRange(items: ItemReader, range: KeyRange): Iterable<KeyEntry> {
  for (const scannedItem of walkItems<KeyItem>(
    items,
    STRING_KEY_PREFIX + commonPrefix(range),
    STRING_KEY_PREFIX + range.from,
  )) {
    const key = keyOfItemName(scannedItem[0]);
    if (scannedItem === STILL_SORTING) yield scannedItem;
    else if (isInRange(range, key)) yield [key, scannedItem[1]];
    else return;
  }
}

function commonPrefix({ from, to }: KeyRange): Bytes {
  let length = 0;
  while (length < from.length && from[length] === to?.[length]) length += 1;
  return from.slice(0, length);
}
