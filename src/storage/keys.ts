import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Key } from './engine.ts';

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
const DIGITS = 7;
const MAX_NUMBER = 2 ** 49 - 1;
const NUMBERS_END = '\xff'.repeat(DIGITS);
const NAME_END = '\x01';
/** The upper end of the keys that begin with a name. */
const NAME_PAST = '\x02';
/**
 * A name with more bytes than this is shortened in the key, and followed by its hash. The record contains the whole
 * name. Such names lose their order, so the limit is well above that of a client's key.
 */
const MAX_NAME_BYTES = 1900;
const KEPT_BYTES = 1820;
/** Marks a shortened name. No escaped name contains it. */
const CUT = '\x02\x05';

/** The lowest code unit that does not stand for itself. No byte of UTF-8 is as high. */
const WIDE = 0xfa;

const utf8 = new TextEncoder();

/**
 * @param value an integer from 0 to 2^49 - 1
 * @throws RangeError for any other value
 */
export function numberField(value: number): string {
  if (!(value >= 0 && value <= MAX_NUMBER)) throw new RangeError(`${value} does not fit into a key`);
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

function numberAt(key: Key, position: number): number {
  let value = 0;
  for (let i = position; i < position + DIGITS; i += 1) value = value * 128 + (key.charCodeAt(i) & 0x7f);
  return value;
}

export type Slot = 0 | 1;

export function superblockKey(slot: Slot, copy: Slot): Key {
  return `B${slot}${copy}`;
}

/** The key of a log record with the entries from `first` to `last`, both included. */
export function logKey(first: number, last: number, batch: number): Key {
  return `L${numberField(first)}${numberField(last)}${numberField(batch)}`;
}

/** The log records whose first entry has an index from `first` to `last`, both included. */
export function logRange(first: number, last: number): KeyRange {
  return { from: `L${numberField(first)}`, to: `L${numberField(last)}${NUMBERS_END}\xff` };
}

/** A table of named items: the items of the conflict store, or of one generation of the state. */
export type TableName = string;
export const STORE: TableName = 'I';
export function stateTable(generation: number): TableName {
  return `S${numberField(generation)}`;
}

/** All records of one generation of the state. */
export function wholeGeneration(generation: number): { readonly range: KeyRange; readonly below: number } {
  return { range: following(stateTable(generation), null), below: Number.POSITIVE_INFINITY };
}

export type KeyRange = { readonly from: Key; readonly to: Key };

/** The range of all versions of an item. */
export function versionsOf(table: TableName, name: string): KeyRange {
  const place = table + nameField(name);
  return { from: place + NAME_END, to: place + NAME_PAST };
}

export function itemKey(versions: KeyRange, batch: number): Key {
  return versions.from + numberField(batch);
}

/** The range after all versions of `name`; the whole table for null. */
export function following(table: TableName, name: string | null): KeyRange {
  return { from: name === null ? table : versionsOf(table, name).to, to: `${table}\xff` };
}

/**
 * A range with all names from `first` on that begin with `prefix`. It may have a few others, because long names are
 * shortened.
 */
export function namesFrom(table: TableName, prefix: string, first: string): KeyRange {
  const beginning = (name: string) => table + nameField(name).slice(0, KEPT_BYTES);
  return { from: beginning(first), to: endOf(beginning(prefix)) };
}

/** The upper end of the keys with this beginning. It may end within an escaped unit, whose last two bytes can be 255. */
export function endOf(beginning: string): Key {
  return `${beginning}\xff\xff\xff`;
}

/** The keys of a table are in the order of their names, except among those for which this returns the same text. */
export function longBeginningOf(table: TableName, key: Key): string | null {
  const length = table.length + KEPT_BYTES;
  return key.length - DIGITS > length ? key.slice(0, length) : null;
}

/** The range of all records of one kind. */
export function allOf(kind: 'B' | 'L' | 'S' | 'I'): KeyRange {
  return { from: kind, to: String.fromCharCode(kind.charCodeAt(0) + 1) };
}

/** The batch in which a record of the log or of a table was written. */
export function batchOf(key: Key): number {
  return numberAt(key, key.length - DIGITS);
}

/** A key without its batch: the same for all versions of an entry or item. */
export function placeOf(key: Key): string {
  return key.slice(0, -DIGITS);
}

/** The index of the first entry of a log record. `lastOf` returns that of the last one. */
export function firstOf(key: Key): number {
  return numberAt(key, 1);
}
export function lastOf(key: Key): number {
  return numberAt(key, 1 + DIGITS);
}

export function generationOf(key: Key): number {
  return numberAt(key, 1);
}

const LOG_KEY = /^L[\x80-\xff]{21}$/;
// biome-ignore lint/suspicious/noControlCharactersInRegex: keys contain the bytes 1 and 2 as separators.
const ITEM_KEY = /^(?:S[\x80-\xff]{7}|I)[\x02-\xff]*\x01[\x80-\xff]{7}$/;

/** Whether this format can produce the key. */
export function isKey(key: Key): boolean {
  return LOG_KEY.test(key) || ITEM_KEY.test(key) || /^B[01][01]$/.test(key);
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: keys contain the bytes 1 and 2 as separators.
const PLAIN = /^[\x03-\xf9]*$/;

/** Encodes a name as bytes without 0 and 1, which sort like its code units. */
function nameField(name: string): string {
  const field = PLAIN.test(name) ? name : escaped(name);
  if (field.length <= MAX_NAME_BYTES) return field;
  return `${field.slice(0, KEPT_BYTES)}${CUT}${bytesToHex(sha256(utf8.encode(field)))}`;
}

/** The units 0, 1 and 2 become two bytes, the first of which is 2. Those from `WIDE` on become three. */
function escaped(name: string): string {
  let field = '';
  for (let i = 0; i < name.length; i += 1) {
    const unit = name.charCodeAt(i);
    if (unit < 3) field += String.fromCharCode(2, 2 + unit);
    else if (unit < WIDE) field += name[i];
    else field += String.fromCharCode(WIDE + (unit >> 14), 0x80 | ((unit >> 7) & 0x7f), 0x80 | (unit & 0x7f));
  }
  return field;
}

/** Describes a record for error messages: "log record 17 (batch 4)". */
export function describeKey(key: Key): string {
  if (!isKey(key)) return `a record under the unknown key ${JSON.stringify(key)}`;
  switch (key[0]) {
    case 'B':
      return `superblock ${key[1]}, copy ${key[2]}`;
    case 'L':
      return `log record ${firstOf(key)}${lastOf(key) === firstOf(key) ? '' : ` to ${lastOf(key)}`} (batch ${batchOf(key)})`;
    case 'S':
      return `state item ${nameIn(placeOf(key).slice(8, -1))} (generation ${generationOf(key)}, batch ${batchOf(key)})`;
    default:
      return `store item ${nameIn(placeOf(key).slice(1, -1))} (batch ${batchOf(key)})`;
  }
}

/** The name in a key, quoted. For a shortened name: its beginning, and the hash. */
function nameIn(field: string): string {
  const [kept = '', hash] = field.split('\x02\x05');
  const name = kept.replace(ESCAPED, (bytes) => {
    const [first = 0, second = 0, third = 0] = Array.from(bytes, (byte) => byte.charCodeAt(0));
    return String.fromCharCode(
      first === 2 ? second - 2 : ((first - WIDE) << 14) | ((second & 0x7f) << 7) | (third & 0x7f),
    );
  });
  return hash === undefined
    ? JSON.stringify(name)
    : `${JSON.stringify(name.slice(0, 320))}… (SHA-256 ${hash.slice(0, 16)}…)`;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the byte 2 is the escape character of keys.
const ESCAPED = /\x02[\x02-\x04]|[\xfa-\xfd][\x80-\xff]{2}/g;

/** The ranges of keys that this format does not use. */
export const OUTSIDE: readonly { readonly from: Key; readonly to: Key }[] = [
  { from: '\x01', to: allOf('B').from },
  { from: allOf('B').to, to: allOf('I').from },
  { from: allOf('I').to, to: allOf('L').from },
  { from: allOf('L').to, to: allOf('S').from },
  { from: allOf('S').to, to: '\xff'.repeat(8) },
];
