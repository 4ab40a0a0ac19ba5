import type { Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { ERROR } from '../../../machines/operations.ts';
import { NamedTimers } from '../../host/clock.ts';
import { HttpError } from '../util/http-error.ts';
import type { EventSink } from './change-streams.ts';
import type { Limits } from './limits.ts';
import type { UnreadBudget } from './unread-budget.ts';

/**
 * The maximum number of pipelined requests on one connection. Beyond it, the connection is closed, so that one client
 * cannot starve the others.
 */
const MAX_PIPELINED = 1000;
/** How long a client has to read the rest of a stream that has ended. A shutdown waits for that. */
const ENDING_MS = 2000;

/** Counts the HTTP requests in flight, and limits the total memory of the responses buffered for slow clients. */
export class OpenResponses {
  /** The number of requests in flight, including the one currently being handled. */
  count = 0;
  readonly #connections = new WeakMap<Socket, ServerResponse[]>();
  readonly #unread: UnreadBudget;
  /** Connections that carry a stream. A request pipelined behind a stream would never get a response. */
  readonly #streaming = new WeakSet<Socket>();
  /** How many of the open requests are streams or long polls. */
  streams = 0;
  #latest = { text: '', bytes: Buffer.alloc(0) };
  readonly #limits: Limits;

  constructor(server: Server, limits: Limits, unread: UnreadBudget) {
    this.#limits = limits;
    this.#unread = unread;
    server.prependListener('request', ({ socket }, response) => {
      const open = this.#connections.get(socket) ?? this.#follow(socket);
      open.push(response);
      this.count += 1;
      response.once('close', () => {
        open.splice(open.indexOf(response), 1);
        this.count -= 1;
        this.#unread.release(response);
      });
      if (open.length > MAX_PIPELINED || this.#streaming.has(socket)) socket.destroy();
    });
  }

  /** Sets how many bytes of a response are buffered. Beyond the budget, that closes the slowest connections. */
  reserve(response: ServerResponse, bytes: number): void {
    const { socket } = response.req;
    if (socket.destroyed) return;
    this.#unread.release(response);
    this.#unread.hold(response, bytes, () => {
      for (const lost of this.#connections.get(socket) ?? []) this.#unread.release(lost);
      socket.destroy();
    });
  }

  /** Counts a response as a stream until it closes. @throws HttpError 429 if all stream slots are taken */
  takeStreamSlot(response: ServerResponse): void {
    if (this.streams >= this.#limits.streams) {
      const text = `this node already has ${this.#limits.streams} streams and long polls; use another node`;
      throw new HttpError(429, ERROR.temporarilyUnavailable, text, {
        'retry-after': '1',
        connection: 'close',
      });
    }
    this.streams += 1;
    response.once('close', () => {
      this.streams -= 1;
    });
  }

  /**
   * Starts a streaming response. If another request is pipelined behind it, the connection is closed instead.
   * @param stuckMs the client is disconnected if the buffer stays full for this long; null for never
   * @returns a sink whose buffered bytes count towards the `unreadBytes` limit; null if the connection is closed
   * @throws HttpError 429 if all stream slots are taken
   */
  stream(response: ServerResponse, stuckMs: number | null = 2 * this.#limits.keepAliveMs): EventSink | null {
    const { socket } = response.req;
    if (this.#connections.get(socket)?.at(-1) !== response) socket.destroy();
    if (socket.destroyed) return null;
    this.takeStreamSlot(response);
    this.#streaming.add(socket);
    const timers = new NamedTimers();
    const destroy = () => socket.destroy();
    response.once('close', () => timers.clearAll());
    response.on('drain', () => {
      timers.clear('stuck');
      this.#unread.release(response);
    });
    return {
      get destroyed() {
        return socket.destroyed;
      },
      write: (text) => {
        if (response.writableEnded || socket.destroyed) return false;
        const wasFull = response.writableNeedDrain;
        if (response.write(this.#bytesOf(text))) return true;
        if (!wasFull && stuckMs !== null) timers.set('stuck', stuckMs, destroy);
        // Node.js buffers writes until the next tick. Flush now, to count only the bytes that remain unsent.
        socket.uncork();
        if (response.writableLength > 0) this.reserve(response, response.writableLength);
        return false;
      },
      on: (event, listener) => response.on(event, listener),
      end() {
        if (response.writableEnded || socket.destroyed) return;
        timers.set('ending', ENDING_MS, destroy);
        response.end();
      },
      destroy,
    };
  }

  /**
   * Encodes `text` as UTF-8, and caches the last result, so that all streams sending the same event share one buffer.
   * If the string were written directly, Node.js would allocate three bytes per character for each stream.
   */
  #bytesOf(text: string): Buffer {
    if (text !== this.#latest.text) this.#latest = { text, bytes: Buffer.from(text) };
    return this.#latest.bytes;
  }

  #follow(socket: Socket): ServerResponse[] {
    const open: ServerResponse[] = [];
    this.#connections.set(socket, open);
    socket.once('close', () => {
      // Node.js does not emit `close` on pipelined responses that are still queued. Emit it here, so that their
      // cleanup listeners run.
      for (const response of [...open]) if (response.socket === null) response.destroy().emit('close');
    });
    return open;
  }
}
