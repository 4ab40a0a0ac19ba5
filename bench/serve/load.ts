import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { monotonicMs } from '../../src/host/clock.ts';

/** A request in the words of one system. */
export type HttpRequest = { readonly method: string; readonly path: string; readonly body?: string };

/**
 * A connection that sends one request at a time. It does no more than needed, because the clients share the processors
 * with the nodes.
 */
export class Connection {
  readonly #socket: Socket;
  #text = '';
  #settle: ((status: number) => void) | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket.setNoDelay();
    socket.setEncoding('latin1').on('data', (text: string) => this.#read(text));
    socket.on('error', () => {}).on('close', () => this.#end(0));
  }

  static async open(url: string): Promise<Connection> {
    const { hostname, port } = new URL(url);
    const socket = connect(Number(port), hostname);
    await once(socket, 'connect');
    return new Connection(socket);
  }

  /** Resolves with the status of the answer; 0 if the connection was closed. */
  ask({ method, path, body = '' }: HttpRequest): Promise<number> {
    return new Promise((resolve) => {
      this.#settle = resolve;
      const length = body === '' ? '' : `Content-Length: ${body.length}\r\n`;
      if (this.#socket.destroyed) this.#end(0);
      else this.#socket.write(`${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${length}\r\n${body}`);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(text: string): void {
    this.#text += text;
    const end = this.#text.indexOf('\r\n\r\n');
    if (end < 0) return;
    const length = /\r\ncontent-length: (\d+)/i.exec(this.#text)?.[1];
    // Errors of etcd have no length, and come in chunks.
    const isWhole =
      length === undefined
        ? this.#text.includes('\r\n0\r\n', end)
        : this.#text.length >= end + 4 + Number(length);
    if (isWhole) this.#end(Number(this.#text.slice(9, 12)));
  }

  #end(status: number): void {
    this.#text = '';
    this.#settle?.(status);
    this.#settle = null;
  }
}

export type Speed = { readonly perSecond: number; readonly p50Ms: number; readonly p99Ms: number };
export type Load = Speed & {
  /** All answers, those while warming up included. */
  readonly answers: number;
};

/**
 * Sends requests over many connections, each as soon as the one before is answered.
 * @param warmUpMs this time is not measured
 * @throws Error if a request fails
 */
export async function measureLoad(
  urls: readonly string[],
  connections: number,
  warmUpMs: number,
  forMs: number,
  next: () => HttpRequest,
): Promise<Load> {
  const open = await Promise.all(
    Array.from({ length: connections }, (_, i) => Connection.open(urls[i % urls.length] as string)),
  );
  const fromMs = monotonicMs() + warmUpMs;
  const untilMs = fromMs + forMs;
  const latencies: number[] = [];
  let answers = 0;
  const work = async (connection: Connection) => {
    for (let beganMs = monotonicMs(); beganMs < untilMs; ) {
      const request = next();
      const status = await connection.ask(request);
      // Not every key exists when it is read.
      if (status !== 200 && status !== 404)
        throw new Error(`${request.method} ${request.path} was answered with ${status}`);
      answers += 1;
      const endedMs = monotonicMs();
      if (beganMs >= fromMs && endedMs <= untilMs) latencies.push(endedMs - beganMs);
      beganMs = endedMs;
    }
  };
  try {
    await Promise.all(open.map(work));
  } finally {
    for (const connection of open) connection.close();
  }
  return { answers, ...speedOf(latencies, forMs) };
}

/** @param latencies of all operations within `forMs`; the list is sorted in place */
export function speedOf(latencies: number[], forMs: number): Speed {
  latencies.sort((a, b) => a - b);
  const at = (share: number) => latencies[Math.floor(latencies.length * share)] ?? Number.NaN;
  return { perSecond: (latencies.length * 1000) / forMs, p50Ms: at(0.5), p99Ms: at(0.99) };
}
