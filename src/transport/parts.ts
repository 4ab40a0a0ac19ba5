import { LINE_LIMIT_BYTES } from '../protocol/receiver.ts';

/**
 * Cuts long messages into parts, because a NATS server refuses what is longer than its `max_payload` (1 MiB unless
 * configured). Each part begins with a line: `part MESSAGE INDEX COUNT`.
 */

const HEADER = /^part (\d+) (\d+) (\d+)$/;
const LONGEST_HEADER = 64;
const FIRST_BYTE = 'p'.charCodeAt(0);

/** @param number differs from that of other messages on the same way */
export function cut(payload: Uint8Array, limitBytes: number, number: number): Uint8Array[] {
  if (payload.length <= limitBytes) return [payload];
  const size = limitBytes - LONGEST_HEADER;
  const count = Math.ceil(payload.length / size);
  return Array.from({ length: count }, (_, index) =>
    Buffer.concat([
      Buffer.from(`part ${number} ${index} ${count}\n`),
      payload.subarray(index * size, (index + 1) * size),
    ]),
  );
}

/** Puts the parts of one sender together again. Holds the parts of one message at most. */
export class Joiner {
  #number = '';
  #count = '';
  #parts: Uint8Array[] = [];
  #bytes = 0;

  /** The rest of a message is missing. */
  get isWithinMessage(): boolean {
    return this.#parts.length > 0;
  }

  /** @returns a whole payload, or null while parts are missing. A message that has lost a part never becomes whole. */
  take(payload: Uint8Array): Uint8Array | null {
    if (payload[0] !== FIRST_BYTE) return payload;
    const end = payload.subarray(0, LONGEST_HEADER).indexOf(0x0a);
    const [, number = '', index, count = ''] =
      HEADER.exec(Buffer.from(payload.subarray(0, end)).toString()) ?? [];
    if (index === '0') this.#reset(number, count);
    const isNext = number === this.#number && count === this.#count && Number(index) === this.#parts.length;
    this.#bytes += payload.length;
    if (!isNext || this.#bytes > 2 * LINE_LIMIT_BYTES) {
      this.#reset('', '');
      return null;
    }
    this.#parts.push(payload.slice(end + 1));
    if (this.#parts.length < Number(count)) return null;
    const whole = Buffer.concat(this.#parts);
    this.#reset('', '');
    return whole;
  }

  #reset(number: string, count: string): void {
    this.#number = number;
    this.#count = count;
    this.#parts = [];
    this.#bytes = 0;
  }
}
