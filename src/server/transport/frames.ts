import { crc32 } from '../../core/util/index.ts';
import { FULL_STOP_ADVICE } from '../../core/wire/index.ts';

/**
 * Everything on a connection between nodes is a frame. TCP's own checksum has 16 bits, and misses damage within a switch
 * or a proxy. The header has a checksum of its own, because a receiver would otherwise wait for a damaged length:
 *
 *     kind (1 byte)  length (4)  CRC-32 of the payload (4)  CRC-32 of these nine bytes (4)  payload
 *
 * Numbers are big-endian. The handshake is a frame, too, so this layout must stay readable for every release.
 */

/** A `word` is about the connection (see connection.ts). A message is either `text` or `bytes`. */
const KINDS = ['word', 'text', 'bytes'] as const;
export type FrameKind = (typeof KINDS)[number];
export type TransportFrame = { readonly kind: FrameKind; readonly payload: Buffer };

/** Why a stream cannot go on. It is damaged if a checksum does not match. */
export type FrameFault = { readonly reason: string; readonly isDamaged: boolean };

const LENGTH_AT = 1;
const PAYLOAD_SUM_AT = 5;
const HEADER_SUM_AT = 9;
const HEADER_BYTES = 13;

export function toFrame(kind: FrameKind, payload: string | Uint8Array): Buffer {
  const length = Buffer.byteLength(payload);
  const frame = Buffer.allocUnsafe(HEADER_BYTES + length);
  if (typeof payload === 'string') frame.write(payload, HEADER_BYTES);
  else frame.set(payload, HEADER_BYTES);
  frame[0] = KINDS.indexOf(kind);
  frame.writeUInt32BE(length, LENGTH_AT);
  frame.writeUInt32BE(crc32(frame.subarray(HEADER_BYTES)), PAYLOAD_SUM_AT);
  frame.writeUInt32BE(crc32(frame.subarray(0, HEADER_SUM_AT)), HEADER_SUM_AT);
  return frame;
}

export function toWordFrame(word: string, value?: unknown): Buffer {
  return toFrame('word', value === undefined ? word : `${word} ${JSON.stringify(value)}`);
}

/** Splits a stream into frames, and verifies them. */
export class FrameReader {
  /** The longest payload. */
  limitBytes: number;
  #fault: FrameFault | null = null;
  #hasReadHeader = false;
  /** The parts of an unfinished frame. */
  #held: Buffer[] = [];
  #heldBytes = 0;
  /** The size of that frame; 0 while its header is incomplete. */
  #frameBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get isWithinFrame(): boolean {
    return this.#heldBytes > 0;
  }

  /** Once this is set, no further frame is returned. */
  get fault(): FrameFault | null {
    return this.#fault;
  }

  /** Takes the next bytes, which must not change afterwards, and returns the intact frames that they complete. */
  push(chunk: Buffer): TransportFrame[] {
    if (this.#fault !== null) return [];
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#frameBytes) return [];
    let rest = this.#held.length === 1 ? chunk : Buffer.concat(this.#held);
    const frames: TransportFrame[] = [];
    while (rest.length > 0) {
      if (this.#frameBytes === 0) this.#fault = this.#readHeader(rest);
      if (this.#frameBytes === 0 || rest.length < this.#frameBytes) break;
      const payload = rest.subarray(HEADER_BYTES, this.#frameBytes);
      if (crc32(payload) !== rest.readUInt32BE(PAYLOAD_SUM_AT)) {
        this.#fault = describeDamage('a message');
        break;
      }
      frames.push({ kind: KINDS[rest[0]!]!, payload });
      rest = rest.subarray(this.#frameBytes);
      this.#frameBytes = 0;
    }
    this.#held = rest.length === 0 ? [] : [rest];
    this.#heldBytes = rest.length;
    return frames;
  }

  /** Sets `#frameBytes` if the header is complete and valid. */
  #readHeader(bytes: Buffer): FrameFault | null {
    const isKnownKind = bytes[0]! < KINDS.length;
    // Another protocol is not damage, and may send less than a header.
    if (!isKnownKind && !this.#hasReadHeader) return describeOutdated(bytes) ?? describeForeign(bytes);
    if (bytes.length < HEADER_BYTES) return null;
    if (crc32(bytes.subarray(0, HEADER_SUM_AT)) !== bytes.readUInt32BE(HEADER_SUM_AT))
      return describeDamage('the header of a message');
    if (!isKnownKind) return describeForeign(bytes);
    const length = bytes.readUInt32BE(LENGTH_AT);
    if (length > this.limitBytes)
      return { reason: `it sent a message of more than ${this.limitBytes} bytes`, isDamaged: false };
    this.#hasReadHeader = true;
    this.#frameBytes = HEADER_BYTES + length;
    return null;
  }
}

function describeDamage(part: string): FrameFault {
  return {
    reason: `the checksum of ${part} does not match: if this recurs, check the network and the memory of both machines`,
    isDamaged: true,
  };
}

/** Nodes of format 18 send their handshake as a line of text. */
function describeOutdated(bytes: Buffer): FrameFault | null {
  if (bytes.toString('latin1', 0, 10) !== 'greeting {') return null;
  return {
    reason: `it is a node of format 18, which this one cannot run beside: ${FULL_STOP_ADVICE}`,
    isDamaged: false,
  };
}

export function describeForeign(bytes: Buffer): FrameFault {
  const [start] = bytes.toString('utf8', 0, 40).split(/[\r\n]/);
  return { reason: `it sent ${JSON.stringify(start)}, which is not a peer message`, isDamaged: false };
}
