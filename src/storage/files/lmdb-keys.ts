import { hash } from '../../util/hash.ts';
import type { Key } from '../engine.ts';
import type { KeyRange } from '../keys.ts';
import { damaged } from '../storage-error.ts';

/**
 * In LMDB, a key is followed by a zero, which keeps the order, and by its checksum. Readers skip and remove records by
 * their keys alone, so the checksum in a record's value comes too late.
 */
const SUFFIX_BYTES = 5;

/** The superblocks and the journal's position have no suffix, so that every version finds the format of a directory. */
const BARE_KEYS: ReadonlySet<Key> = new Set(['\0applied', 'B00', 'B01', 'B10', 'B11']);

export function encodeKey(key: Key): Buffer {
  if (BARE_KEYS.has(key)) return encodeBound(key);
  const bytes = Buffer.allocUnsafe(key.length + SUFFIX_BYTES);
  bytes.write(key, 'latin1');
  bytes[key.length] = 0;
  bytes.writeUInt32BE(hash(0, key), key.length + 1);
  return bytes;
}

/** Encodes the place from which a search finds this key and all greater ones. */
export function encodeBound(key: Key): Buffer {
  return Buffer.from(key || '\0', 'latin1');
}

/** Lets lmdb-js return verified keys without a buffer for each. It returns an error instead of throwing within a cursor. */
export const KEY_ENCODER = {
  writeKey(key: Buffer, target: Buffer, start: number): number {
    target.set(key, start);
    return start + key.length;
  },
  readKey(bytes: Buffer, start: number, end: number): Key | Error {
    const suffix = end - SUFFIX_BYTES;
    const key = bytes.toString('latin1', start, suffix);
    if (suffix >= start && bytes[suffix] === 0 && bytes.readUInt32BE(suffix + 1) === hash(0, key)) return key;
    const whole = bytes.toString('latin1', start, end);
    if (BARE_KEYS.has(whole)) return whole;
    return damaged(`the key ${JSON.stringify(key.slice(0, 100))} of the database is damaged`);
  },
};

/** Takes a result of `readKey`. @throws StorageError if the key is damaged */
export function requireKey(found: unknown): Key {
  if (typeof found !== 'string') throw found;
  return found;
}

/**
 * Yields the records of a range from a cursor that begins there, each only when the next key has proved greater.
 * @throws StorageError if a key is out of order
 */
export function* verifyOrder<R extends readonly [Key, unknown?]>(
  records: Iterable<R>,
  { from, to }: KeyRange,
): Iterable<R> {
  let previous: R | null = null;
  for (const record of records) {
    const key = record[0];
    if (previous === null ? key < from : key <= previous[0]) throw outOfOrder(key);
    if (previous !== null && previous[0] >= to) return;
    if (previous !== null) yield previous;
    previous = record;
  }
  if (previous !== null && previous[0] < to) yield previous;
}

export function outOfOrder(key: Key): Error {
  return damaged(`the index of the database is damaged near ${JSON.stringify(key.slice(0, 100))}`);
}

/** Converts the errors with which LMDB reports a damaged page. */
export function explainReadError(error: unknown): unknown {
  const [reason] = /MDB_(?:BAD_TXN|CORRUPTED|PAGE_NOTFOUND)|Invalid key size/.exec(String(error)) ?? [];
  return reason === undefined ? error : damaged(`the index of the database is damaged (${reason})`);
}
