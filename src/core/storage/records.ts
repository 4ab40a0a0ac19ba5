import type { Json } from '../../../machines/util/json.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { crc32 } from '../util/hash.ts';
import {
  locateStrings,
  pack,
  packList,
  type StringLocation,
  unpack,
  unpackOutline,
} from '../wire/packing.ts';
import type { Key } from './engine.ts';

/** The long strings of a record, which are its last bytes. */
export type VerifiedStrings = {
  /** The content, with an empty string for each of them. */
  readonly outline: Json;
  readonly locations: readonly StringLocation[];
  /** The record's running checksum before each of them, and after the last. */
  readonly checksums: readonly number[];
};

/** Converts the content of records to the values of an engine, and detects corruption. */
export type Codec<V> = {
  encode(key: Key, content: Json): V;
  /** Like `encode`, for content that is given as JSON text. */
  encodeText(key: Key, text: string): V;
  /** Like `encode`, for log entries, which this process may have encoded or received before. */
  encodeEntries(key: Key, entries: readonly Json[]): V;
  /** The content; undefined if this value was not written under this key. */
  decode(key: Key, value: V): Json | undefined;
  /** Verifies a value without decoding its long strings. Returns null if it has none, or is corrupt. */
  verifyStrings(key: Key, value: V): VerifiedStrings | null;
  /** A 32-bit fingerprint of a value. `sizeOf` returns the approximate size of its content in bytes. */
  fingerprint(value: V): number;
  sizeOf(value: V): number;
};

/**
 * The format of records on a disk: a CRC-32 in four bytes, big-endian, and the content as `pack` writes it. The
 * checksum covers key and content, so that a record under a wrong key is detected, too.
 */
export class ChecksumCodec implements Codec<Uint8Array> {
  readonly #encoder = new TextEncoder();
  /**
   * Records are written one after the other into large buffers, because allocating a buffer for each is slower than
   * writing it.
   */
  #slab = new Uint8Array(SLAB_BYTES);
  #usedSlabBytes = 0;

  encode(key: Key, content: Json): Uint8Array {
    const packed = pack(content, CHECKSUM_BYTES);
    return typeof packed === 'string' ? this.encodeText(key, packed) : withChecksum(key, packed);
  }

  encodeText(key: Key, text: string): Uint8Array {
    // A code unit takes at most three bytes.
    const maxBytes = CHECKSUM_BYTES + text.length * 3;
    if (this.#usedSlabBytes + maxBytes > this.#slab.length) {
      this.#slab = new Uint8Array(Math.max(SLAB_BYTES, maxBytes));
      this.#usedSlabBytes = 0;
    }
    const start = this.#usedSlabBytes;
    const { written } = this.#encoder.encodeInto(text, this.#slab.subarray(start + CHECKSUM_BYTES));
    const end = start + CHECKSUM_BYTES + written;
    this.#usedSlabBytes = end;
    return withChecksum(key, this.#slab.subarray(start, end));
  }

  encodeEntries(key: Key, entries: readonly Json[]): Uint8Array {
    return withChecksum(key, packList(entries, { headBytes: CHECKSUM_BYTES }));
  }

  decode(key: Key, value: Uint8Array): Json | undefined {
    if (value.length <= CHECKSUM_BYTES || checksumOf(key, value) !== this.fingerprint(value))
      return undefined;
    return unpack(value, CHECKSUM_BYTES);
  }

  verifyStrings(key: Key, value: Uint8Array): VerifiedStrings | null {
    const locations = locateStrings(value, CHECKSUM_BYTES);
    if (locations.at(-1)?.end !== value.length) return null;
    const checksums = [checksumOf(key, value.subarray(0, locations[0]?.start))];
    for (const { start, end } of locations)
      checksums.push(crc32(value.subarray(start, end), checksums.at(-1)));
    if (checksums.at(-1) !== this.fingerprint(value)) return null;
    return { outline: unpackOutline(value, CHECKSUM_BYTES), locations, checksums };
  }

  fingerprint(value: Uint8Array): number {
    return (
      (((value[0] ?? 0) << 24) | ((value[1] ?? 0) << 16) | ((value[2] ?? 0) << 8) | (value[3] ?? 0)) >>> 0
    );
  }

  sizeOf(value: Uint8Array): number {
    return value.length - CHECKSUM_BYTES;
  }
}

const CHECKSUM_BYTES = 4;
const SLAB_BYTES = 64 * 1024;

function checksumOf(key: Key, record: Uint8Array): number {
  return crc32(record.subarray(CHECKSUM_BYTES), crc32(key));
}

/** Writes the checksum into the first bytes of the record, and returns the record. `slice` copies the result. */
function withChecksum(key: Key, record: Uint8Array): Uint8Array {
  const crc = checksumOf(key, record);
  record[0] = crc >>> 24;
  record[1] = crc >>> 16;
  record[2] = crc >>> 8;
  record[3] = crc;
  return new Uint8Array(record.buffer, record.byteOffset, record.length);
}

/** Records in memory. They need no checksum, because they end with the process. */
export class PlainCodec implements Codec<Json> {
  encode(_key: Key, content: Json): Json {
    return content;
  }

  encodeText(_key: Key, text: string): Json {
    return fromJson(text) as Json;
  }

  encodeEntries(_key: Key, entries: readonly Json[]): Json {
    return entries;
  }

  decode(_key: Key, value: Json): Json {
    return value;
  }

  verifyStrings(_key: Key, _value: Json): null {
    return null;
  }

  fingerprint(_value: Json): number {
    return 0;
  }

  sizeOf(value: Json): number {
    return JSON.stringify(value).length;
  }
}
