import type { Bytes, KeyValue } from '../../../../../machines/register/values.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import { decodeKey, inlineValueOf, type KeyItem, valueBytesOf, valueIdOf } from '../../../wire/key-item.ts';
import { estimateSize, type ItemReader } from '../state-items.ts';
import { readValue } from './value-blocks.ts';

/** This file defines how keys and their values are stored in the replicated state. */

/**
 * The prefixes of register names, which tell the two kinds of key apart. String keys are stored in sorted pages, and
 * any other JSON key is a state item of its own.
 */
export const STRING_KEY_PREFIX = 'kv/';
export const JSON_KEY_PREFIX = 'key/';

/**
 * The size of the largest value that is stored together with its string key. A larger value is stored in a block (see
 * `ValueBlocks`), to which the key and the key history only refer. So it is read only if a client asks for it.
 */
export const INLINE_BYTES = 512;

/**
 * The name of the state item that holds the revision of the latest change to a string key, and the bounds of the key
 * history. Only `actorum serve` keeps such a history.
 */
export const BOUNDS_ITEM = 'revisions';
export type BoundsItem = readonly [revision: number, floor: number, compacted: number, lastBlock: number];

/**
 * One result of a scan: a key and its stored state. The state is undefined for a key that does not exist, which a scan
 * may report so that its caller can pause.
 */
export type KeyEntry = readonly [key: Bytes, item: KeyItem | undefined];

/**
 * A write to one key: the key, its new state (null to delete it), and its previous stored state. That is undefined if
 * the key did not exist, and 'unknown' if the writer has not looked it up.
 */
export type KeyWrite = readonly [
  key: Bytes,
  state: KeyValue | null,
  replaced: KeyItem | undefined | 'unknown',
];

/** Decodes a key's revisions, version and lease, without reading its value. The result has an empty value. */
export function decodeMetadata(key: Bytes, item: KeyItem): KeyValue {
  const { written, created, version, lease } = decodeKey(item);
  return { key, value: '', encoding: 'text', written, created, version, lease };
}

/**
 * Decodes a key's stored state, and reads its value.
 * @throws StorageError if the value is corrupt or missing
 */
export function loadKey(items: ItemReader, key: Bytes, item: KeyItem): KeyValue {
  const { encoding, written, created, version, lease } = decodeKey(item);
  return { key, value: loadValue(items, item), encoding, written, created, version, lease };
}

export function loadValue(items: ItemReader, item: KeyItem): Json {
  const id = valueIdOf(item);
  if (id === undefined) return inlineValueOf(item) as Json;
  // Cache only JSON values, which need parsing. Byte strings would gain little, and would push keys out of the cache.
  if (decodeKey(item).encoding !== null) return readValue(items, id);
  return items.memoize(`value ${id}`, () => readValue(items, id));
}

/** Returns the approximate size of the value, without reading it. */
export function valueSizeOf(item: KeyItem | undefined): number {
  return valueBytesOf(item) ?? estimateSize(inlineValueOf(item));
}
