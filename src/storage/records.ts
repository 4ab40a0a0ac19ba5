import type { Json } from '../../machines/json.ts';
import { hasLong, parseShortened, serializeInPieces, shorten } from '../../machines/long-strings.ts';
import type { Key } from './engine.ts';

/**
 * CRC-32C (Castagnoli; RFC 3720, appendix B.4). It detects all damage within any 32 consecutive bits, and misses one
 * in four billion of other damages. Tables let each step handle eight bytes (slicing-by-8: Kounavis and Berry 2005).
 */

const POLYNOMIAL = 0x82f63b78;
/** Eight tables of 256 entries. The loop reads them without a helper, which is slow unless V8 inlines it. */
const T0 = makeTable();
const T1 = appendZero(T0);
const T2 = appendZero(T1);
const T3 = appendZero(T2);
const T4 = appendZero(T3);
const T5 = appendZero(T4);
const T6 = appendZero(T5);
const T7 = appendZero(T6);

/**
 * The checksum of the bytes from `from` up to, and without, `to`.
 * @param crc the checksum of the bytes before them; 0 for none
 * @returns an unsigned 32-bit integer
 */
export function crc32c(bytes: Uint8Array, from: number, to: number, crc = 0): number {
  let c = ~crc;
  let i = from;
  for (; i + 8 <= to; i += 8) {
    c =
      (T7[(c ^ (bytes[i] as number)) & 0xff] as number) ^
      (T6[((c >>> 8) ^ (bytes[i + 1] as number)) & 0xff] as number) ^
      (T5[((c >>> 16) ^ (bytes[i + 2] as number)) & 0xff] as number) ^
      (T4[((c >>> 24) ^ (bytes[i + 3] as number)) & 0xff] as number) ^
      (T3[bytes[i + 4] as number] as number) ^
      (T2[bytes[i + 5] as number] as number) ^
      (T1[bytes[i + 6] as number] as number) ^
      (T0[bytes[i + 7] as number] as number);
  }
  for (; i < to; i += 1) c = (T0[(c ^ (bytes[i] as number)) & 0xff] as number) ^ (c >>> 8);
  return ~c >>> 0;
}

/** The checksum of a text whose characters are at most U+00FF and stand for one byte each. */
export function crc32cOfKey(key: string): number {
  let c = ~0;
  for (let i = 0; i < key.length; i += 1) c = (T0[(c ^ key.charCodeAt(i)) & 0xff] as number) ^ (c >>> 8);
  return ~c >>> 0;
}

/** The remainder of each byte. */
function makeTable(): Int32Array {
  return Int32Array.from({ length: 256 }, (_, byte) => {
    let c = byte;
    for (let bit = 0; bit < 8; bit += 1) c = c & 1 ? (c >>> 1) ^ POLYNOMIAL : c >>> 1;
    return c;
  });
}

/** The remainders of a table, if one more zero byte follows. */
function appendZero(table: Int32Array): Int32Array {
  return table.map((c) => (T0[c & 0xff] as number) ^ (c >>> 8));
}

/** Converts the content of records to the values of an engine, and detects damage. */
export type Codec<V> = {
  seal(key: Key, content: Json): V;
  /** Like `seal`, for content that is given as JSON text. */
  sealText(key: Key, text: string): V;
  /** The content; undefined if this value was not written under this key. */
  open(key: Key, value: V): Json | undefined;
  /** A 32-bit fingerprint of a value. `bytes` returns the approximate size of its content. */
  fingerprint(value: V): number;
  bytes(value: V): number;
};

/**
 * The format of records on a disk: a CRC-32C in four bytes, big-endian, and the content as JSON in UTF-8. The
 * checksum covers key and content, so that a record under a wrong key is detected, too.
 */
export class CheckedRecords implements Codec<Uint8Array> {
  readonly #encoder = new TextEncoder();
  readonly #decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  /**
   * Records are written one after the other into large buffers, because allocating a buffer for each is slower than
   * writing it.
   */
  #slab = new Uint8Array(SLAB_BYTES);
  #used = 0;

  seal(key: Key, content: Json): Uint8Array {
    if (Array.isArray(content) && hasLong(content)) return sealLong(key, content);
    return this.sealText(key, JSON.stringify(content));
  }

  sealText(key: Key, text: string): Uint8Array {
    // A code unit takes at most three bytes.
    const most = HEAD_BYTES + text.length * 3;
    if (this.#used + most > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(SLAB_BYTES, most));
      this.#used = 0;
    }
    const start = this.#used;
    const { written } = this.#encoder.encodeInto(text, this.#slab.subarray(start + HEAD_BYTES));
    const end = start + HEAD_BYTES + written;
    this.#used = end;
    return withChecksum(key, this.#slab.subarray(start, end));
  }

  open(key: Key, value: Uint8Array): Json | undefined {
    if (value.length < HEAD_BYTES) return undefined;
    if (crc32c(value, HEAD_BYTES, value.length, crc32cOfKey(key)) !== this.fingerprint(value)) {
      return undefined;
    }
    const json = value.subarray(HEAD_BYTES);
    const shortened = shorten(json);
    const long = shortened === null ? undefined : parseShortened(shortened);
    if (long !== undefined) return long;
    try {
      return JSON.parse(this.#decoder.decode(json)) as Json;
    } catch {
      return undefined;
    }
  }

  fingerprint(value: Uint8Array): number {
    const [a = 0, b = 0, c = 0, d = 0] = value;
    return ((a << 24) | (b << 16) | (c << 8) | d) >>> 0;
  }

  bytes(value: Uint8Array): number {
    return value.length - HEAD_BYTES;
  }
}

const HEAD_BYTES = 4;
const SLAB_BYTES = 64 * 1024;

/** A record with a long string, which is copied only once. */
function sealLong(key: Key, content: Json): Uint8Array {
  const pieces = serializeInPieces(content) ?? [new TextEncoder().encode(JSON.stringify(content))];
  const record = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, HEAD_BYTES));
  let position = HEAD_BYTES;
  for (const piece of pieces) {
    record.set(piece, position);
    position += piece.length;
  }
  return withChecksum(key, record);
}

/** The record, with its checksum in the first bytes. */
function withChecksum(key: Key, record: Uint8Array): Uint8Array {
  const crc = crc32c(record, HEAD_BYTES, record.length, crc32cOfKey(key));
  record[0] = crc >>> 24;
  record[1] = crc >>> 16;
  record[2] = crc >>> 8;
  record[3] = crc;
  return record;
}

/** Records in memory. They need no checksum, because they end with the process. */
export class PlainRecords implements Codec<Json> {
  seal(_key: Key, content: Json): Json {
    return content;
  }

  sealText(_key: Key, text: string): Json {
    return JSON.parse(text) as Json;
  }

  open(_key: Key, value: Json): Json {
    return value;
  }

  fingerprint(_value: Json): number {
    return 0;
  }

  bytes(value: Json): number {
    return JSON.stringify(value).length;
  }
}
