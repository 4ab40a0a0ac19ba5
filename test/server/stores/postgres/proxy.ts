import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';

/** A TCP proxy between workers and their database, which can add latency and do harm to commits. */
export class DatabaseProxy {
  /** The port of the server. A failover changes it. */
  target: number;
  /**
   * What becomes of the next commit. `cut` passes it on and breaks the connection. `drop` breaks the connection before.
   * `hold` keeps it back until `release`, even if its worker gives up.
   */
  onCommit: () => 'pass' | 'cut' | 'drop' | 'hold' = () => 'pass';
  /** The delay of each response of the database. */
  latencyMs = 0;
  /** The bytes per millisecond that each connection carries towards the database, and from it. */
  bandwidth = { up: Number.POSITIVE_INFINITY, down: Number.POSITIVE_INFINITY };
  /** Called with each chunk that a worker sends. */
  onRequest: (chunk: Buffer) => void = () => {};
  #stalledUntilMs = 0;
  readonly #server = createServer((client) => this.#serve(client));
  readonly #sockets = new Set<Socket>();
  readonly #held: (() => Promise<unknown>)[] = [];

  private constructor(target: number) {
    this.target = target;
  }

  static async start(target: number): Promise<DatabaseProxy> {
    const proxy = new DatabaseProxy(target);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get url(): string {
    return `postgres://app@127.0.0.1:${(this.#server.address() as AddressInfo).port}/postgres`;
  }

  /** Passes the held commits on, and waits for the responses of the database. @returns their number */
  async release(): Promise<number> {
    return (await Promise.all(this.#held.splice(0).map((send) => send()))).length;
  }

  /** The open connections pass nothing from now on, and do not end. That is what a host does that has lost its power. */
  silence(): void {
    for (const socket of this.#sockets) socket.removeAllListeners('data').removeAllListeners('close');
  }

  /** Holds all responses of the database back for this long. */
  stall(ms: number): void {
    this.#stalledUntilMs = performance.now() + ms;
  }

  /** Breaks the open connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  end(): void {
    this.#server.close();
    this.cut();
  }

  #serve(client: Socket): void {
    const server = connect({ port: this.target, host: '127.0.0.1', noDelay: true });
    let kept: Buffer[] | null = null;
    for (const socket of [client.setNoDelay(), server]) {
      this.#sockets.add(socket.on('error', () => {}));
      socket.on('close', () => this.#sockets.delete(socket));
    }
    let passed: Promise<unknown> = Promise.resolve();
    server.on('data', (data: Buffer) => {
      const chunk = throttle(server, data, this.bandwidth.down);
      const delayMs = Math.max(this.latencyMs, this.#stalledUntilMs - performance.now());
      passed = Promise.all([passed, delayMs > 0 && setTimeout(delayMs)]).then(() => client.write(chunk));
    });
    server.on('close', () => passed.then(() => client.destroy()));
    client.on('close', () => kept ?? server.end());
    client.on('data', (data: Buffer) => {
      const chunk = throttle(client, data, this.bandwidth.up);
      this.onRequest(chunk);
      if (kept !== null) return void kept.push(chunk);
      const harm = chunk.includes('commit_changes') ? this.onCommit() : 'pass';
      if (harm === 'pass' || harm === 'cut') server.write(chunk);
      if (harm === 'cut' || harm === 'drop') client.destroy();
      if (harm !== 'hold') return;
      const chunks = [chunk];
      kept = chunks;
      this.#held.push(async () => server.destroyed || once(server.end(Buffer.concat(chunks)), 'close'));
    });
  }
}

/** A slow link delivers steadily. Whole chunks with long gaps would look like outages. */
const SLICE_MS = 50;

/** Returns the part of the data that passes now, and stops reading from the socket while that is on the link. */
function throttle(socket: Socket, data: Buffer, bytesPerMs: number): Buffer {
  if (data.length < bytesPerMs) return data;
  const slice = data.subarray(0, SLICE_MS * bytesPerMs);
  socket.pause();
  if (slice.length < data.length) socket.unshift(data.subarray(slice.length));
  void setTimeout(slice.length / bytesPerMs).then(() => socket.resume());
  return slice;
}
