import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { ERROR } from '../../../machines/error-codes.ts';
import { NamedTimers } from '../../core/platform/index.ts';
import { HttpError, unavailable } from '../util/http-error.ts';
import type { ByteBudget, Share } from './byte-budget.ts';
import type { EventSink } from './change-streams.ts';
import { measureHead } from './headers.ts';
import type { IdleConnections } from './idle-connections.ts';
import type { Limits } from './limits.ts';

/**
 * The maximum number of pipelined requests on one connection. Beyond it, the connection is closed, so that one client
 * cannot starve the others.
 */
const MAX_PIPELINED = { authorized: 1000, anonymous: 32 } as const;
/** The memory of an open request and its response, and of each of its headers, apart from their texts. */
const REQUEST_BYTES = 4096;
const HEADER_BYTES = 64;
/** Node.js reads this much from a socket at a time. */
export const READ_BYTES = 64 * 1024;
/** How long a client has to read the rest of a stream that has ended. A shutdown waits for that. */
const ENDING_MS = 2000;

/** A request without a valid token, until the hook allows something for it. */
type Anonymous = {
  readonly response: ServerResponse;
  /** Its memory without the body. */
  readonly bytes: number;
  unpin: (() => void) | null;
};

type Options = {
  readonly limits: Limits;
  readonly budget: ByteBudget;
  readonly idle: IdleConnections;
  /** Whether the node asks for credentials, and the request has no valid token. */
  lacksToken(request: IncomingMessage): boolean;
};

/** Counts the HTTP requests in flight, and their memory in the node's budget. */
export class OpenResponses {
  /** The number of requests in flight, including the one currently being handled. */
  count = 0;
  /** How many of them have no valid token, not counting streams. */
  #countWithoutToken = 0;
  readonly #anonymous = new WeakMap<IncomingMessage, Anonymous>();
  readonly #withoutToken = new WeakSet<ServerResponse>();
  readonly #connections = new WeakMap<Socket, ServerResponse[]>();
  readonly #budget: ByteBudget;
  /** Connections that carry a stream. A request pipelined behind a stream would never get a response. */
  readonly #streaming = new WeakSet<Socket>();
  /** How many of the open requests are streams or long polls. */
  streams = 0;
  #latest = { text: '', bytes: Buffer.alloc(0) };
  readonly #limits: Limits;

  constructor(server: Server, { limits, budget, idle, lacksToken }: Options) {
    this.#limits = limits;
    this.#budget = budget;
    server.prependListener('request', (request, response) => {
      const { socket } = request;
      const share = lacksToken(request) ? 'anonymous' : 'authorized';
      idle.markBusy(socket, share === 'anonymous' ? request : undefined);
      const open = this.#connections.get(socket) ?? this.#follow(socket);
      open.push(response);
      this.count += 1;
      response.once('close', () => {
        open.splice(open.indexOf(response), 1);
        this.count -= 1;
        if (this.#withoutToken.delete(response)) this.#countWithoutToken -= 1;
        this.release(response);
        if (share === 'anonymous' && open.length === 0) idle.markIdle(socket);
      });
      if (share === 'anonymous') this.#addAnonymous(request, response);
      if (open.length > MAX_PIPELINED[share] || this.#streaming.has(socket)) disconnect(socket);
    });
  }

  /** Whether too many requests are in flight for this one. Those without a token never keep out one that has a token. */
  isOverloaded(response: ServerResponse): boolean {
    const ignored = this.#withoutToken.has(response) ? 0 : this.#countWithoutToken;
    return this.count - this.streams - ignored > this.#limits.openRequests;
  }

  /** Counts the calls of a batch as requests, until the returned function is called. */
  countCalls(batch: ServerResponse, calls: number): () => void {
    const withoutToken = this.#withoutToken.has(batch) ? calls : 0;
    this.count += calls;
    this.#countWithoutToken += withoutToken;
    return () => {
      this.count -= calls;
      this.#countWithoutToken -= withoutToken;
    };
  }

  isAnonymous(request: IncomingMessage): boolean {
    return this.#anonymous.has(request);
  }

  /** Moves a request out of the anonymous share of the budget, because the hook has allowed something for it. */
  markAuthorized(request: IncomingMessage): void {
    const anonymous = this.#anonymous.get(request);
    if (anonymous === undefined) return;
    this.unpin(request);
    this.#budget.release(anonymous.response, 'anonymous');
    this.#anonymous.delete(request);
  }

  /** Counts further bytes of an arriving body, until `release`. Beyond the budget, `refuse` may be called. */
  addToBody(response: ServerResponse, bytes: number, refuse: () => void): void {
    if (!response.req.socket.destroyed) this.#budget.hold(response, bytes, refuse, this.#shareOf(response));
  }

  /** Counts the buffers of an anonymous request whose body is still arriving after its response. */
  holdRefusedBody(request: IncomingMessage): void {
    const { socket, headers } = request;
    if (socket.destroyed) return;
    const release = () => {
      socket.off('close', release);
      this.#budget.release(request, 'anonymous');
    };
    request.once('end', release);
    socket.once('close', release);
    const bytes = Math.min(Number(headers['content-length'] ?? Number.POSITIVE_INFINITY), 2 * READ_BYTES);
    this.#budget.hold(request, bytes + measureHead(request), () => disconnect(socket), 'anonymous');
  }

  /** Stops counting what an eviction could free: the arriving body, or the unread response. */
  release(response: ServerResponse): void {
    this.#budget.release(response, this.#shareOf(response));
  }

  /**
   * Counts a request that is anonymous until `unpin`, its authorization or its response, even if its connection closes.
   * @throws HttpError 429 if their share of the budget is used up
   */
  pin(request: IncomingMessage, bodyBytes = 0): void {
    const anonymous = this.#anonymous.get(request);
    if (anonymous === undefined || anonymous.unpin !== null) return;
    anonymous.unpin = this.#budget.pin(anonymous.bytes + bodyBytes);
    if (anonymous.unpin === null) throw unavailable('too many requests are waiting for authorization', 429);
  }

  unpin(request: IncomingMessage): void {
    const anonymous = this.#anonymous.get(request);
    if (anonymous === undefined) return;
    anonymous.unpin?.();
    anonymous.unpin = null;
  }

  /** Sets how many bytes of a response are buffered. Beyond the budget, that closes the slowest connections. */
  reserve(response: ServerResponse, bytes: number): void {
    const { socket } = response.req;
    const anonymous = this.#anonymous.get(response.req);
    this.unpin(response.req);
    if (socket.destroyed) return;
    this.release(response);
    const evict = () => {
      for (const lost of this.#connections.get(socket) ?? []) this.release(lost);
      disconnect(socket);
    };
    this.#budget.hold(response, bytes + (anonymous?.bytes ?? 0), evict, this.#shareOf(response));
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
    if (this.#withoutToken.delete(response)) this.#countWithoutToken -= 1;
    this.streams += 1;
    response.once('close', () => {
      this.streams -= 1;
    });
  }

  /**
   * Starts a streaming response. If another request is pipelined behind it, the connection is closed instead.
   * @param stuckMs the client is disconnected if the buffer stays full for this long; null for never
   * @returns a sink whose buffered bytes count towards the `inFlightBytes` limit; null if the connection is closed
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
      this.release(response);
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

  #addAnonymous(request: IncomingMessage, response: ServerResponse): void {
    const bytes = REQUEST_BYTES + measureHead(request) + (HEADER_BYTES * request.rawHeaders.length) / 2;
    this.#anonymous.set(request, { response, bytes, unpin: null });
    this.#withoutToken.add(response);
    this.#countWithoutToken += 1;
    // While the request waits for its turn, Node.js buffers the start of its body.
    const { 'content-length': length = 0, 'transfer-encoding': encoding } = request.headers;
    this.reserve(response, encoding === undefined ? Math.min(Number(length), READ_BYTES) : READ_BYTES);
  }

  #shareOf({ req }: ServerResponse): Share {
    return this.#anonymous.has(req) ? 'anonymous' : 'authorized';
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

/** What the HTTP parser's callback returns to end the parsing of HTTP, as after an upgrade. */
const STOP_PARSING = 2;

/** Closes a connection. Node.js would still parse and dispatch all that it has read, which can be 2,000 requests. */
function disconnect(socket: Socket): void {
  const { parser } = socket as { parser?: { onIncoming: unknown } | null };
  if (parser) parser.onIncoming = () => STOP_PARSING;
  socket.destroy();
}
