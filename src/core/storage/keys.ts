import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { invariant } from '../../../machines/util/assert.ts';
import { type Key, MAX_KEY_BYTES } from './engine.ts';

/**
 * The format of keys. A key consists of a letter for the kind of record, and fields whose bytes keep their order:
 *
 * - `B` slot copy: the superblock
 * - `L` first last batch: entries of the log that were written together
 * - `S` generation name 0x01 batch: an item of the state
 * - `I` name 0x01 batch: an item of the conflict store
 *
 * The batch is the one in which the record was written. So an acknowledged record is never overwritten: the new
 * version has its own key, and a later batch removes the old one.
 */

/**
 * A number takes seven bytes with seven bits each. The upper bit is always set, so that none of them can end a name.
 */
const NUMBER_BYTES = 7;
const MAX_ENCODED_NUMBER = 2 ** 49 - 1;
const NUMBER_UPPER_BOUND = '\xff'.repeat(NUMBER_BYTES);
const NAME_TERMINATOR = '\x01';
/** The upper end of the keys that begin with a name. */
const NAME_UPPER_BOUND = '\x02';
/**
 * A name with more bytes than this is shortened in the key, and followed by its hash. The record contains the whole
 * name. Such names lose their order, so the limit is well above that of a client's key.
 */
const MAX_NAME_BYTES = 1900;
const KEPT_NAME_BYTES = 1820;
/** Marks a shortened name. No escaped name contains it. */
const SHORTENED_MARKER = '\x02\x05';

/** The lowest code unit that is escaped as three bytes. All bytes of UTF-8 are lower. */
const FIRST_WIDE_UNIT = 0xfa;

const utf8 = new TextEncoder();

/**
 * @param value an integer from 0 to 2^49 - 1
 * @throws RangeError for any other value
 */
export function encodeNumber(value: number): string {
  if (!(value >= 0 && value <= MAX_ENCODED_NUMBER)) throw new RangeError(`${value} does not fit into a key`);
  const high = Math.floor(value / 2 ** 28);
  return String.fromCharCode(
    0x80 | (high >>> 14),
    0x80 | ((high >>> 7) & 0x7f),
    0x80 | (high & 0x7f),
    0x80 | ((value / 2 ** 21) & 0x7f),
    0x80 | ((value >>> 14) & 0x7f),
    0x80 | ((value >>> 7) & 0x7f),
    0x80 | (value & 0x7f),
  );
}

function decodeNumberAt(key: Key, position: number): number {
  let value = 0;
  for (let i = position; i < position + NUMBER_BYTES; i += 1)
    value = value * 128 + (key.charCodeAt(i) & 0x7f);
  return value;
}

export type SuperblockSlot = 0 | 1;

export function superblockKey(slot: SuperblockSlot, copy: SuperblockSlot): Key {
  return `B${slot}${copy}`;
}

/** The key of a log record with the entries from `first` to `last`, both included. */
export function logKey(first: number, last: number, batch: number): Key {
  return `L${encodeNumber(first)}${encodeNumber(last)}${encodeNumber(batch)}`;
}

/** The log records whose first entry has an index from `first` to `last`, both included. */
export function logRange(first: number, last: number): KeyRange {
  return { from: `L${encodeNumber(first)}`, to: `L${encodeNumber(last)}${NUMBER_UPPER_BOUND}\xff` };
}

/** A table of named items: the items of the conflict store, or of one generation of the state. */
export type TableName = string;
export const STORE_TABLE: TableName = 'I';
export function stateTable(generation: number): TableName {
  return `S${encodeNumber(generation)}`;
}

/** All records of one generation of the state. */
export function generationAsGarbage(generation: number): {
  readonly range: KeyRange;
  readonly beforeBatch: number;
} {
  return { range: rangeAfter(stateTable(generation), null), beforeBatch: Number.POSITIVE_INFINITY };
}

export type KeyRange = { readonly from: Key; readonly to: Key };

/** The range of all versions of an item. */
export function versionRange(table: TableName, name: string): KeyRange {
  const itemPrefix = table + encodeName(name);
  return { from: itemPrefix + NAME_TERMINATOR, to: itemPrefix + NAME_UPPER_BOUND };
}

export function itemKey(versions: KeyRange, batch: number): Key {
  const key = versions.from + encodeNumber(batch);
  invariant(key.length <= MAX_KEY_BYTES, 'long names are shortened to fit into a key');
  return key;
}

/** The range after all versions of `name`; the whole table for null. */
export function rangeAfter(table: TableName, name: string | null): KeyRange {
  return { from: name === null ? table : versionRange(table, name).to, to: `${table}\xff` };
}

/**
 * A range with all names from `first` on that begin with `prefix`. It may have a few others, because long names are
 * shortened.
 */
export function prefixRange(table: TableName, prefix: string, first: string): KeyRange {
  const keyPrefixOf = (name: string) => table + encodeName(name).slice(0, KEPT_NAME_BYTES);
  return { from: keyPrefixOf(first), to: prefixUpperBound(keyPrefixOf(prefix)) };
}

/**
 * The upper end of the keys with this prefix. The prefix may end within an escaped unit, whose last two bytes can be
 * 255.
 */
export function prefixUpperBound(prefix: string): Key {
  return `${prefix}\xff\xff\xff`;
}

/**
 * Returns the prefix that a key shares with shortened names, or null for a short key. Keys with the same such prefix
 * may be ordered by hash, and all others are ordered by name.
 */
export function longNamePrefixOf(table: TableName, key: Key): string | null {
  const length = table.length + KEPT_NAME_BYTES;
  return key.length - NUMBER_BYTES > length ? key.slice(0, length) : null;
}

/** The range of all records of one kind. */
export function kindRange(kind: 'B' | 'L' | 'S' | 'I'): KeyRange {
  return { from: kind, to: String.fromCharCode(kind.charCodeAt(0) + 1) };
}

/** The batch in which a record of the log or of a table was written. */
export function batchOf(key: Key): number {
  return decodeNumberAt(key, key.length - NUMBER_BYTES);
}

/** A key without its batch: the same for all versions of an entry or item. */
export function withoutBatch(key: Key): string {
  return key.slice(0, -NUMBER_BYTES);
}

/** The index of the first entry of a log record. `lastIndexOf` returns that of the last one. */
export function firstIndexOf(key: Key): number {
  return decodeNumberAt(key, 1);
}
export function lastIndexOf(key: Key): number {
  return decodeNumberAt(key, 1 + NUMBER_BYTES);
}

export function generationOf(key: Key): number {
  return decodeNumberAt(key, 1);
}

const LOG_KEY = /^L[\x80-\xff]{21}$/;
// biome-ignore lint/suspicious/noControlCharactersInRegex: keys contain the bytes 1 and 2 as separators.
const ITEM_KEY = /^(?:S[\x80-\xff]{7}|I)[\x02-\xff]*\x01[\x80-\xff]{7}$/;

/** Whether this format can produce the key. */
export function isWellFormedKey(key: Key): boolean {
  return LOG_KEY.test(key) || ITEM_KEY.test(key) || /^B[01][01]$/.test(key);
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: keys contain the bytes 1 and 2 as separators.
const UNESCAPED_NAME = /^[\x03-\xf9]*$/;

/** Encodes a name as bytes without 0 and 1, which sort like its code units. */
function encodeName(name: string): string {
  const field = UNESCAPED_NAME.test(name) ? name : escapeName(name);
  if (field.length <= MAX_NAME_BYTES) return field;
  return `${field.slice(0, KEPT_NAME_BYTES)}${SHORTENED_MARKER}${bytesToHex(sha256(utf8.encode(field)))}`;
}

/** The units 0, 1 and 2 become two bytes, the first of which is 2. Those from `FIRST_WIDE_UNIT` on become three. */
function escapeName(name: string): string {
  let field = '';
  for (let i = 0; i < name.length; i += 1) {
    const unit = name.charCodeAt(i);
    if (unit < 3) field += String.fromCharCode(2, 2 + unit);
    else if (unit < FIRST_WIDE_UNIT) field += name[i];
    else
      field += String.fromCharCode(
        FIRST_WIDE_UNIT + (unit >> 14),
        0x80 | ((unit >> 7) & 0x7f),
        0x80 | (unit & 0x7f),
      );
  }
  return field;
}

/** Describes a record for error messages: "log record 17 (batch 4)". */
export function describeKey(key: Key): string {
  if (!isWellFormedKey(key)) return `a record under the unknown key ${JSON.stringify(key)}`;
  switch (key[0]) {
    case 'B':
      return `superblock ${key[1]}, copy ${key[2]}`;
    case 'L':
      return `log record ${firstIndexOf(key)}${lastIndexOf(key) === firstIndexOf(key) ? '' : ` to ${lastIndexOf(key)}`} (batch ${batchOf(key)})`;
    case 'S':
      return `state item ${formatName(withoutBatch(key).slice(8, -1))} (generation ${generationOf(key)}, batch ${batchOf(key)})`;
    default:
      return `store item ${formatName(withoutBatch(key).slice(1, -1))} (batch ${batchOf(key)})`;
  }
}

/** The name in a key, quoted. For a shortened name: its beginning, and the hash. */
function formatName(field: string): string {
  const [keptPrefix = '', hash] = field.split('\x02\x05');
  const name = keptPrefix.replace(ESCAPE_SEQUENCE, (bytes) => {
    const [first = 0, second = 0, third = 0] = Array.from(bytes, (byte) => byte.charCodeAt(0));
    return String.fromCharCode(
      first === 2 ? second - 2 : ((first - FIRST_WIDE_UNIT) << 14) | ((second & 0x7f) << 7) | (third & 0x7f),
    );
  });
  return hash === undefined
    ? JSON.stringify(name)
    : `${JSON.stringify(name.slice(0, 320))}… (SHA-256 ${hash.slice(0, 16)}…)`;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the byte 2 is the escape character of keys.
const ESCAPE_SEQUENCE = /\x02[\x02-\x04]|[\xfa-\xfd][\x80-\xff]{2}/g;

/** The ranges of keys that this format does not use. */
export const UNUSED_RANGES: readonly { readonly from: Key; readonly to: Key }[] = [
  { from: '\x01', to: kindRange('B').from },
  { from: kindRange('B').to, to: kindRange('I').from },
  { from: kindRange('I').to, to: kindRange('L').from },
  { from: kindRange('L').to, to: kindRange('S').from },
  { from: kindRange('S').to, to: '\xff'.repeat(8) },
];
