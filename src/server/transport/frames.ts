import type { Line, LineSplitter } from '../../host/lines.ts';

/** A frame carries bytes between the lines of a connection. It begins with a zero, which no line has, and its length. */

const FRAME_MARK = 0;
const HEAD_BYTES = 5;

export function toFrame(message: Uint8Array): Uint8Array {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  frame[0] = FRAME_MARK;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, HEAD_BYTES);
  return frame;
}

/** Splits a stream into lines and frames. A frame becomes a line with `packed` in place of its text. */
export class FrameSplitter {
  readonly #lines: LineSplitter;
  readonly #limitBytes: number;
  readonly #refuse: (reason: string) => void;
  /** The parts of an unfinished frame. */
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  /** The size of that frame, or of its head while that is incomplete. */
  #neededBytes = 0;

  /** @param refuse called for a frame above the limit. The stream cannot go on after it */
  constructor(lines: LineSplitter, limitBytes: number, refuse: (reason: string) => void) {
    this.#lines = lines;
    this.#limitBytes = limitBytes;
    this.#refuse = refuse;
  }

  get isWithinLine(): boolean {
    return this.#heldBytes > 0 || this.#lines.isWithinLine;
  }

  /** Takes the next bytes, which must not change afterwards, and returns what they complete. */
  push(chunk: Buffer): Line[] {
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return [];
    let rest = this.#held.length === 1 ? chunk : Buffer.concat(this.#held);
    const found: Line[] = [];
    while (rest.length > 0) {
      const taken = rest[0] === FRAME_MARK ? this.#takeFrame(rest, found) : this.#takeLines(rest, found);
      if (taken === 0) break;
      this.#neededBytes = 0;
      rest = rest.subarray(taken);
    }
    this.#held = rest.length === 0 ? [] : [rest];
    this.#heldBytes = rest.length;
    return found;
  }

  #takeLines(bytes: Buffer, found: Line[]): number {
    const frameStart = bytes.indexOf(FRAME_MARK);
    const text = frameStart < 0 ? bytes : bytes.subarray(0, frameStart);
    for (const line of this.#lines.push(text)) found.push(line);
    return text.length;
  }

  #takeFrame(bytes: Buffer, found: Line[]): number {
    const length = bytes.length < HEAD_BYTES ? 0 : bytes.readUInt32BE(1);
    if (length > this.#limitBytes) this.#refuse(`it sent a message of more than ${this.#limitBytes} bytes`);
    this.#neededBytes = HEAD_BYTES + length;
    if (bytes.length < this.#neededBytes) return 0;
    found.push({ text: '', bytes: length, packed: bytes.subarray(HEAD_BYTES, this.#neededBytes) });
    return this.#neededBytes;
  }
}
