import type { Socket } from 'node:net';
import { parseJson } from '../../../machines/util/index.ts';
import { createLineWriter, type Line, type LineWriter } from '../../core/platform/index.ts';
import { LINE_LIMIT_BYTES } from '../../core/wire/index.ts';
import { describeForeign, FrameReader, toFrame, toWordFrame } from './frames.ts';
import type { TransportMessage } from './peer-transport.ts';

/**
 * One end of a connection between two nodes. Each frame (see frames.ts) has a message, or begins with a word:
 *
 *     greeting {…}    the handshake: the first frame of both ends; see handshake.ts
 *     refused "…"     the last frame, with the reason
 *     format N        the following messages may have this format; see format-agreement.ts
 *     addresses {…}   the sender's cluster id and the addresses that it knows; once a second, and on a change
 *     alive           at each tick,
 *     receiving       or this while the end of a message is missing
 *     blocked {…}     on a connection without a handshake: the sender is alive, but blocked; see liveness.ts
 *
 * The node that connects sends messages, and the other one responds only with such words. So a long message never delays
 * a heartbeat in the other direction.
 */

export type ConnectionHandlers = {
  /** Takes messages that arrived together. */
  readonly onMessages: (lines: readonly Line[]) => void;
  readonly onWord: (word: string, value: unknown) => void;
  /** Called before `onClose` if a checksum does not match. */
  readonly onDamage: (reason: string) => void;
  /** Called once. `reason` is null when the other end has closed the connection in order. */
  readonly onClose: (reason: string | null) => void;
};

/** How often both ends show that they are alive. */
export const KEEPALIVE_MS = 250;
/** A connection on which nothing has arrived for so many ticks is closed. */
const SILENT_TICKS = 6;
/** The longest frame before the handshake, so that unauthenticated peers cannot fill the memory. */
const HANDSHAKE_LIMIT_BYTES = 256 * 1024;
const WORD = /^([a-z]+)(?: (.*))?$/;

export class PeerConnection {
  readonly socket: Socket;
  readonly #writer: LineWriter;
  readonly #handlers: ConnectionHandlers;
  readonly #reader = new FrameReader(HANDSHAKE_LIMIT_BYTES);
  #silentTicks = 0;
  /** The other end has received only a part of a message. */
  #isOtherReceiving = false;
  #reason: string | null = null;
  /** The last frame is being sent, and nothing more is read. */
  #isEnding = false;

  constructor(socket: Socket, handlers: ConnectionHandlers) {
    this.socket = socket;
    this.#handlers = handlers;
    this.#writer = createLineWriter(socket);
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('drain', () => this.#writer.flush());
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#reason ??= error.code ?? error.message;
    });
    socket.on('close', () => {
      this.#writer.stop();
      handlers.onClose(this.#reason);
    });
  }

  /** The length of what the operating system has not accepted yet. */
  get waitingBytes(): number {
    return this.#writer.length + this.socket.writableLength;
  }

  /** Whether something has arrived lately. */
  get isLively(): boolean {
    return this.#silentTicks <= 2;
  }

  /** Whether a message is on its way in one direction, and moves. */
  get isTransferring(): boolean {
    return this.isLively && (this.#isOtherReceiving || this.#reader.isWithinFrame);
  }

  /** From now on, frames can be as long as messages. */
  expectMessages(): void {
    this.#reader.limitBytes = LINE_LIMIT_BYTES;
  }

  send(message: TransportMessage): void {
    this.#writer.write(toFrame(typeof message === 'string' ? 'text' : 'bytes', message));
  }

  say(word: string, value?: unknown): void {
    this.#writer.write(toWordFrame(word, value));
  }

  /** Shows the other end that this one is alive, and closes the connection if it has been silent for too long. */
  tick(isPeerBlocked: boolean): void {
    if (!isPeerBlocked) this.#silentTicks += 1;
    if (this.#silentTicks > SILENT_TICKS)
      this.drop(`unresponsive for ${(SILENT_TICKS * KEEPALIVE_MS) / 1000} s`);
    else this.say(this.#reader.isWithinFrame ? 'receiving' : 'alive');
  }

  /** Closes the connection at once. */
  drop(reason: string): void {
    this.#reason ??= reason;
    this.#writer.stop();
    this.socket.destroy();
  }

  /** Sends what waits, then closes. */
  end(): void {
    this.#writer.flush();
    this.#writer.stop();
    this.#isEnding = true;
    this.socket.end();
  }

  #read(chunk: Buffer): void {
    this.#silentTicks = 0;
    if (this.#isEnding) return;
    let messages: Line[] = [];
    for (const { kind, payload } of this.#reader.push(chunk)) {
      if (kind !== 'word') {
        const bytes = payload.length;
        messages.push(
          kind === 'text' ? { text: payload.toString(), bytes } : { text: '', bytes, packed: payload },
        );
        continue;
      }
      if (messages.length > 0) this.#handlers.onMessages(messages);
      messages = [];
      this.#readWord(payload);
      if (this.#isEnding || this.socket.destroyed) return;
    }
    if (messages.length > 0) this.#handlers.onMessages(messages);
    const { fault } = this.#reader;
    if (fault === null || this.socket.destroyed) return;
    if (fault.isDamaged) this.#handlers.onDamage(fault.reason);
    this.drop(fault.reason);
  }

  #readWord(payload: Buffer): void {
    const [, word = '', json = 'null'] = WORD.exec(payload.toString()) ?? [];
    this.#isOtherReceiving = word === 'receiving';
    if (word === 'alive' || word === 'receiving') return;
    const value = parseJson(json);
    if (word !== '' && value !== undefined) return this.#handlers.onWord(word, value);
    this.drop(describeForeign(payload).reason);
  }
}
