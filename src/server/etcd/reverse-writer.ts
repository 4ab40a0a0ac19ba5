const VARINT = 0;
const LENGTH_DELIMITED = 2;
const MAX_VARINT_BYTES = 10;
/** A loop copies up to this many bytes faster than a call into Node. */
const MAX_LOOPED_BYTES = 48;

const scratch = new DataView(new ArrayBuffer(8));

/**
 * Writes a protobuf message from its end (https://protobuf.dev/programming-guides/encoding/). The length of a nested
 * message is then known when its prefix is due, so each value is copied once, straight from its string.
 */
export class ReverseWriter {
  #buffer: Buffer;
  /** The position of the first byte so far. */
  #start: number;

  /** @param capacity the expected size in bytes. The buffer grows if that is too little */
  constructor(capacity: number) {
    this.#buffer = Buffer.allocUnsafe(capacity);
    this.#start = capacity;
  }

  /** The number of bytes so far. */
  get length(): number {
    return this.#buffer.length - this.#start;
  }

  /** Writes a safe integer from 0. As in proto3, 0 is left out. */
  writeNumber(field: number, value: number): void {
    if (value === 0) return;
    this.#writeVarint(value);
    this.#writeVarint(8 * field + VARINT);
  }

  /** Writes an integer of 64 bits, with or without a sign. */
  writeBigInt(field: number, value: bigint): void {
    scratch.setBigUint64(0, value);
    const low = scratch.getUint32(4);
    const high = scratch.getUint32(0);
    if (high === 0) return this.writeNumber(field, low);
    // The lowest 28 bits take exactly four bytes, and the others fit into a number.
    this.#writeVarint(16 * high + (low >>> 28));
    const start = this.#prepend(4);
    for (let i = 0; i < 4; i += 1) this.#buffer[start + i] = 0x80 | (low >>> (7 * i));
    this.#writeVarint(8 * field + VARINT);
  }

  /** Writes the bytes that a string stands for. */
  writeString(field: number, text: string, encoding: BufferEncoding): void {
    const end = this.length;
    const length = encoding === 'latin1' ? text.length : Buffer.byteLength(text, encoding);
    const start = this.#prepend(length);
    if (encoding !== 'latin1' || length > MAX_LOOPED_BYTES) this.#buffer.write(text, start, length, encoding);
    else for (let i = 0; i < length; i += 1) this.#buffer[start + i] = text.charCodeAt(i);
    this.wrap(field, end);
  }

  writeBytes(field: number, bytes: Uint8Array): void {
    const end = this.length;
    const start = this.#prepend(bytes.length);
    this.#buffer.set(bytes, start);
    this.wrap(field, end);
  }

  /** Makes a field of all that was written since `length` had the value `end`. */
  wrap(field: number, end: number): void {
    this.#writeVarint(this.length - end);
    this.#writeVarint(8 * field + LENGTH_DELIMITED);
  }

  finish(): Buffer {
    return this.#buffer.subarray(this.#start);
  }

  #writeVarint(value: number): void {
    let length = 1;
    for (let limit = 0x80; value >= limit && length < MAX_VARINT_BYTES; limit *= 0x80) length += 1;
    let position = this.#prepend(length);
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#buffer[position++] = 0x80 | rest;
    this.#buffer[position] = rest;
  }

  /** Adds space at the start, and returns its position. */
  #prepend(bytes: number): number {
    if (bytes > this.#start) {
      const written = this.finish();
      this.#buffer = Buffer.allocUnsafe(2 * written.length + bytes);
      this.#start = this.#buffer.length - written.length;
      this.#buffer.set(written, this.#start);
    }
    this.#start -= bytes;
    return this.#start;
  }
}
