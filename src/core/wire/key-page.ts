import { type Bytes, ENCODINGS } from '../../../machines/register/values.ts';
import { bisect } from '../../../machines/util/bisect.ts';
import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { isBytes } from './key-bytes.ts';
import { decodeKey, encodeKey, type KeyItem, valueBytesOf, valueIdOf } from './key-item.ts';
import { fromJsonBytes, toJsonBytes } from './packing.ts';

/**
 * Neighbouring keys with their items, in ascending order. A page is one string of bytes, so it is stored, sent and cached
 * without being parsed, and the garbage collector sees one object for dozens of keys. Each record is:
 *
 *     recordLength keyLength key written created version form [lease] (valueId valueBytes | value)
 *
 * Numbers are varints with one code unit for each byte, and `recordLength` counts the units after it. `lease` is the
 * eight bytes of its id.
 */
export type KeyPage = Bytes;

/** The low bits of `form` are 0 for no encoding, or else its position in `ENCODINGS` plus 1. */
const ENCODING_MASK = 0b111;
const HAS_LEASE = 1 << 3;
const HAS_VALUE_ID = 1 << 4;
/** `value` is JSON text. Without this flag, it is the string itself. */
const IS_JSON = 1 << 5;
/** `value` is JSON text in UTF-8. A single wider character would double the memory of its whole page. */
const IS_UTF8 = 1 << 6;

/** From this length on, V8's slices refer to the original string. */
const MIN_SHARED_SLICE = 13;

export const INT64_BYTES = 8;
const int64 = new DataView(new ArrayBuffer(INT64_BYTES));

export function encodeRecord(key: Bytes, item: KeyItem): KeyPage {
  const { written, value, created, version, lease, encoding } = decodeKey(item);
  const valueId = valueIdOf(item);
  let form = encoding === null ? 0 : ENCODINGS.indexOf(encoding) + 1;
  let tail = '';
  if (lease !== null) {
    form |= HAS_LEASE;
    tail = encodeInt64(lease);
  }
  if (valueId !== undefined) {
    form |= HAS_VALUE_ID;
    tail += encodeVarint(valueId) + encodeVarint(valueBytesOf(item)!);
  } else {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    if (!isBytes(text)) form |= IS_UTF8;
    else if (typeof value !== 'string') form |= IS_JSON;
    tail += form & IS_UTF8 ? toJsonBytes(value) : text;
  }
  const counters = encodeVarint(written) + encodeVarint(created) + encodeVarint(version);
  const record = encodeVarint(key.length) + key + counters + encodeVarint(form) + tail;
  return encodeVarint(record.length) + record;
}

/** Encodes a number, or the decimal id of a lease. Positive ones keep their order. */
export function encodeInt64(value: number | string): Bytes {
  int64.setBigInt64(0, BigInt(value));
  let bytes = '';
  for (let i = 0; i < INT64_BYTES; i += 1) bytes += String.fromCharCode(int64.getUint8(i));
  return bytes;
}

export function decodeInt64(bytes: Bytes, start: number): bigint {
  for (let i = 0; i < INT64_BYTES; i += 1) int64.setUint8(i, bytes.charCodeAt(start + i));
  return int64.getBigInt64(0);
}

function encodeVarint(value: number): string {
  let units = '';
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) units += String.fromCharCode(128 + (rest % 128));
  return units + String.fromCharCode(rest);
}

function decodeValue(text: Bytes, form: number): Json {
  if (form & IS_UTF8) return fromJsonBytes(text);
  return form & IS_JSON ? (fromJson(text) as Json) : text;
}

/** Reads the records of a page, which are numbered from 0. */
export class PageReader {
  readonly page: KeyPage;
  /** Where each record begins, and where the last one ends. */
  readonly #offsets = [0];
  #position = 0;

  constructor(page: KeyPage) {
    this.page = page;
    while (this.#position < page.length) {
      const length = this.#readVarint();
      this.#position += length;
      this.#offsets.push(this.#position);
    }
  }

  get count(): number {
    return this.#offsets.length - 1;
  }

  /** Where a record begins. For `count`, where the last one ends. */
  offsetOf(record: number): number {
    return this.#offsets[record]!;
  }

  /** Returns the number of records whose keys are lower than this one. */
  countBelow(key: Bytes): number {
    return bisect(0, this.count, (record) => this.#compareKey(record, key) < 0);
  }

  hasKeyAt(record: number, key: Bytes): boolean {
    return record < this.count && this.#compareKey(record, key) === 0;
  }

  /** Returns a page that has other records in place of those from `first` up to, and without, `end`. */
  splice(first: number, end: number, records: KeyPage): KeyPage {
    // Unlike `+`, this copies the parts, so that nothing refers to the old page.
    return [this.page.slice(0, this.offsetOf(first)), records, this.page.slice(this.offsetOf(end))].join('');
  }

  keyAt(record: number): Bytes {
    return this.#readString(this.#seekKey(record));
  }

  itemAt(record: number): KeyItem {
    const keyLength = this.#seekKey(record);
    this.#position += keyLength;
    const written = this.#readVarint();
    const created = this.#readVarint();
    const version = this.#readVarint();
    const form = this.#readVarint();
    const encoding = (form & ENCODING_MASK) === 0 ? null : ENCODINGS[(form & ENCODING_MASK) - 1]!;
    const lease = form & HAS_LEASE ? String(decodeInt64(this.#readString(INT64_BYTES), 0)) : null;
    if (form & HAS_VALUE_ID) {
      const state = { value: null, encoding, written, created, version, lease };
      return encodeKey(state, this.#readVarint(), this.#readVarint());
    }
    const text = this.#readString(this.offsetOf(record + 1) - this.#position);
    return encodeKey({ value: decodeValue(text, form), encoding, written, created, version, lease });
  }

  /** Moves to the key of a record, and returns its length. */
  #seekKey(record: number): number {
    this.#position = this.offsetOf(record);
    this.#readVarint();
    return this.#readVarint();
  }

  #compareKey(record: number, key: Bytes): number {
    const length = this.#seekKey(record);
    const start = this.#position;
    for (let i = 0; i < length && i < key.length; i += 1) {
      const difference = this.page.charCodeAt(start + i) - key.charCodeAt(i);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  #readVarint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const unit = this.page.charCodeAt(this.#position);
      this.#position += 1;
      // Also true beyond the end of a malformed page.
      if (!(unit >= 128)) return value + unit * scale;
      value += (unit - 128) * scale;
    }
  }

  /** Returns a copy. A slice would keep this version of the page in memory, for example in the history. */
  #readString(length: number): string {
    const start = this.#position;
    this.#position += length;
    if (length < MIN_SHARED_SLICE) return this.page.slice(start, start + length);
    return [this.page.charAt(start), this.page.slice(start + 1, start + length)].join('');
  }
}
