import type { IncomingMessage } from 'node:http';
import type { Server, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { NamedTimers } from '../../core/platform/index.ts';
import { peerOf } from '../transport/sockets.ts';
import type { ByteBudget } from './byte-budget.ts';
import { HEADER_LIMIT_BYTES, measureHead } from './headers.ts';

/** What a silent connection counts. */
const CONNECTION_BYTES = { tcp: 3 * 1024, tls: 12 * 1024 } as const;
/** Node.js does not report the arrival of unfinished headers, so their size is polled. */
const POLL_MS = 50;

type Connection = {
  /** With TLS, this is the encrypted socket until the first request. */
  socket: Socket;
  /** How many of the socket's bytes belong to earlier requests. */
  requestBytes: number;
  /** How many bytes of the next request the budget counts. */
  countedBytes: number;
  evict(): void;
};

/**
 * Limits the connections of a port that are waiting for a handshake or a request, and have shown no credentials. The
 * oldest are closed if they exceed their share of the budget, or if the port has no connection left for a new client.
 */
export class IdleConnections {
  readonly #budget: ByteBudget;
  readonly #connectionBytes: number;
  /** By the client's address, because a TLS server has two sockets for each connection. */
  readonly #all = new Map<string, Connection>();
  readonly #bySocket = new WeakMap<Socket, Connection>();
  readonly #idle = new Set<Connection>();
  readonly #timers = new NamedTimers();
  #isPolling = false;

  constructor(server: Server, budget: ByteBudget) {
    this.#budget = budget;
    this.#connectionBytes = CONNECTION_BYTES[server instanceof TlsServer ? 'tls' : 'tcp'];
    server.prependListener('connection', (socket) => {
      if (this.#all.size + 1 >= server.maxConnections) this.#idle.values().next().value?.evict();
      this.#follow(socket);
    });
    server.once('close', () => this.#timers.clearAll());
  }

  /** Stops counting a connection, because it has a request or has shown a certificate. */
  markBusy(socket: Socket, request?: IncomingMessage): void {
    const connection = this.#bySocket.get(socket) ?? this.#all.get(peerOf(socket));
    if (connection === undefined) return;
    this.#bySocket.set(socket, connection);
    connection.socket = socket;
    this.#release(connection);
    if (request === undefined) return;
    const headEnd = Math.min(socket.bytesRead, connection.requestBytes + measureHead(request));
    connection.requestBytes = headEnd + Number(request.headers['content-length'] ?? 0);
  }

  /** Counts a connection again, after the last response to an anonymous client. */
  markIdle(socket: Socket): void {
    const connection = this.#bySocket.get(socket);
    if (connection !== undefined && !socket.destroyed) this.#hold(connection);
  }

  #follow(socket: Socket): void {
    const peer = peerOf(socket);
    const evict = () => {
      this.#release(connection);
      connection.socket.destroy();
    };
    const connection: Connection = { socket, requestBytes: 0, countedBytes: 0, evict };
    this.#all.set(peer, connection);
    socket.once('close', () => {
      if (this.#all.get(peer) === connection) this.#all.delete(peer);
      this.#release(connection);
    });
    this.#hold(connection);
  }

  #hold(connection: Connection): void {
    this.#idle.add(connection);
    this.#budget.hold(connection, this.#connectionBytes, connection.evict, 'idle');
    if (!this.#isPolling) this.#scheduleCount();
  }

  #scheduleCount(): void {
    this.#isPolling = this.#idle.size > 0;
    if (this.#isPolling) this.#timers.set('count', POLL_MS, () => this.#countHeaders());
  }

  #release(connection: Connection): void {
    if (!this.#idle.delete(connection)) return;
    connection.countedBytes = 0;
    this.#budget.release(connection, 'idle');
  }

  #countHeaders(): void {
    for (const connection of this.#idle) {
      const { socket, requestBytes, countedBytes, evict } = connection;
      const bytes = Math.min(socket.bytesRead - requestBytes, HEADER_LIMIT_BYTES);
      if (bytes <= countedBytes) continue;
      connection.countedBytes = bytes;
      this.#budget.hold(connection, bytes - countedBytes, evict, 'idle');
    }
    this.#scheduleCount();
  }
}
