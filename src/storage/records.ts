import type { Json } from '../../machines/json.ts';
import { crc32 } from '../util/hash.ts';
import { pack, unpack } from '../wire/packing.ts';
import type { Key } from './engine.ts';

/** Converts the content of records to the values of an engine, and detects corruption. */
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
 * The format of records on a disk: a CRC-32 in four bytes, big-endian, and the content as `pack` writes it. The
 * checksum covers key and content, so that a record under a wrong key is detected, too.
 */
export class CheckedRecords implements Codec<Uint8Array> {
  readonly #encoder = new TextEncoder();
  /**
   * Records are written one after the other into large buffers, because allocating a buffer for each is slower than
   * writing it.
   */
  #slab = new Uint8Array(SLAB_BYTES);
  #used = 0;

  seal(key: Key, content: Json): Uint8Array {
    const packed = pack(content, HEAD_BYTES);
    return typeof packed === 'string' ? this.sealText(key, packed) : withChecksum(key, packed);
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
    if (value.length <= HEAD_BYTES || checksumOf(key, value) !== this.fingerprint(value)) return undefined;
    return unpack(value, HEAD_BYTES);
  }

  fingerprint(value: Uint8Array): number {
    return (
      (((value[0] ?? 0) << 24) | ((value[1] ?? 0) << 16) | ((value[2] ?? 0) << 8) | (value[3] ?? 0)) >>> 0
    );
  }

  bytes(value: Uint8Array): number {
    return value.length - HEAD_BYTES;
  }
}

const HEAD_BYTES = 4;
const SLAB_BYTES = 64 * 1024;

function checksumOf(key: Key, record: Uint8Array): number {
  return crc32(record.subarray(HEAD_BYTES), crc32(key));
}

/** The record, with its checksum in the first bytes. */
function withChecksum(key: Key, record: Uint8Array): Uint8Array {
  const crc = checksumOf(key, record);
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
