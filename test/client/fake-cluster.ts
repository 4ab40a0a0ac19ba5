import { vi } from 'vitest';
import { Prng } from '../../src/core/util/prng.ts';

/**
 * - `refused`: nothing listens. `busy`: 503, not applied. `unrouted`: a proxy returns 404.
 * - `lost`: the request never arrives. `late`: it is applied after two seconds, without a response.
 * - `cut`: it is applied, and the connection breaks before the response. `unsure`: it is applied, with status 504.
 * - `abandoned`: it is applied, and a proxy returns 408.
 */
export const FAULTS = ['refused', 'busy', 'unrouted', 'lost', 'late', 'cut', 'unsure', 'abandoned'] as const;
export type Fault = (typeof FAULTS)[number];

export type Asked = {
  readonly node: string;
  readonly method: string;
  readonly path: string;
  readonly headers: Headers;
};
type Write = { readonly key: string; readonly value: unknown };
type Stream = { readonly node: string; readonly matches: (key: string) => boolean; readonly body: Body };
type Body = ReadableStreamDefaultController<Uint8Array>;

/** Nodes behind `fetch`, in one process, that follow the contract of `actorum serve` and fail as a test demands. */
export class FakeCluster {
  readonly urls = ['http://n1', 'http://n2', 'http://n3'];
  /** The applied writes. The index of a write is its place, from 1. Deleted keys have the value undefined. */
  readonly log: Write[] = [];
  readonly asked: Asked[] = [];
  readonly streams = new Set<Stream>();
  /** The index from which a node has its state; all of it by default. */
  readonly appliedBy: Record<string, number> = {};
  /** The oldest index after which a node still has all changes; 0 by default. */
  readonly historyOf: Record<string, number> = {};
  pageSize = 100;
  faultOf: (asked: Asked) => Fault | undefined = () => undefined;
  /** The responses to the writes of each client, from the oldest that it may retry. */
  readonly #series = new Map<string, { floor: number; readonly answers: Map<number, Response> }>();

  readonly fetch = async (url: unknown, init: RequestInit = {}): Promise<Response> => {
    const { origin: node, pathname, search } = new URL(String(url));
    const { method = 'GET', signal } = init;
    const asked = { node, method, path: pathname + search, headers: new Headers(init.headers) };
    this.asked.push(asked);
    const body = typeof init.body === 'string' ? init.body : '';
    const answer = () => (pathname === '/batch' ? this.#batch(node, body) : this.#answer(asked, body));
    await delay(1);
    switch (this.faultOf(asked)) {
      case 'refused':
        throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED', message: 'refused' } });
      case 'busy':
        return refusal(503, 'there is no leader', false);
      case 'unrouted':
        return new Response('no route', { status: 404 });
      case 'lost':
        return silence(signal);
      case 'late':
        void delay(2000).then(() => void answer());
        return silence(signal);
      case 'cut':
        answer();
        throw new TypeError('fetch failed', { cause: { code: 'ECONNRESET', message: 'read ECONNRESET' } });
      case 'unsure':
        answer();
        return refusal(504, 'no response from the leader', 'unknown');
      case 'abandoned':
        answer();
        return new Response('timeout', { status: 408 });
      case undefined:
        signal?.throwIfAborted();
        return asked.headers.get('Accept') === 'text/event-stream' ? this.#stream(asked, signal) : answer();
    }
  };

  /** The value of a key at an index, and the index of its latest write. */
  at(key: string, index = this.log.length): { readonly value: unknown; readonly written: number } {
    const written = this.log.slice(0, index).findLastIndex((write) => write.key === key) + 1;
    return { value: this.log[written - 1]?.value, written };
  }

  /** Applies a write of another client. */
  write(key: string, value: unknown): number {
    this.log.push({ key, value });
    const index = this.log.length;
    for (const { matches, body } of this.streams) if (matches(key)) send(body, index, { key, value });
    return index;
  }

  /** Forgets the responses to all writes, as nodes do an hour after a client's last write. */
  expireResults(): void {
    this.#series.clear();
  }

  /** Shows all streams how far they are, as nodes do every 15 seconds. */
  keepAlive(): void {
    const text = `: keep-alive\nid: ${this.log.length}\n\n`;
    for (const { body } of this.streams) body.enqueue(new TextEncoder().encode(text));
  }

  /** Breaks the connections of all streams. */
  cut(): void {
    for (const { body } of this.streams) body.error(new TypeError('terminated'));
    this.streams.clear();
  }

  async #batch(node: string, text: string): Promise<Response> {
    const calls: (Asked & { readonly body?: string })[] = JSON.parse(text);
    const answers = calls.map(async (call) => {
      const answer = this.#answer({ ...call, node, headers: new Headers(call.headers) }, call.body ?? '');
      return {
        status: answer.status,
        headers: Object.fromEntries(answer.headers),
        body: await answer.json(),
      };
    });
    return Response.json(await Promise.all(answers));
  }

  #answer({ node, method, path, headers }: Asked, body: string): Response {
    if (method === 'GET') return path.startsWith('/kv?') ? this.#list(path) : this.#read(node, path, headers);
    const [, client, name] = /^(.+)-(\d+)$/.exec(headers.get('Idempotency-Key') ?? '') ?? [];
    if (client === undefined) return this.#write(method, keyIn(path), headers, body);
    const number = Number(name);
    const series = this.#series.get(client) ?? { floor: 0, answers: new Map() };
    this.#series.set(client, series);
    const first = series.answers.get(number);
    if (first !== undefined) return first.clone();
    if (number < series.floor) return refusal(409, 'the request has already had its response', false);
    const answer = this.#write(method, keyIn(path), headers, body);
    series.answers.set(number, answer);
    series.floor = Math.max(series.floor, Number(headers.get('Idempotency-Floor')));
    for (const earlier of series.answers.keys()) if (earlier < series.floor) series.answers.delete(earlier);
    return answer.clone();
  }

  #write(method: string, key: string, headers: Headers, body: string): Response {
    const { value, written } = this.at(key);
    const expected = headers.get('If-Match');
    const isTaken = headers.get('If-None-Match') === '*' && value !== undefined;
    if (isTaken || (expected !== null && expected !== `"${written}"`)) {
      return refusal(412, `the key was last written at index ${written}`, false);
    }
    return Response.json({ index: this.write(key, method === 'DELETE' ? undefined : JSON.parse(body)) });
  }

  #read(node: string, path: string, headers: Headers): Response {
    const least = headers.get('Actorum-Index');
    const applied = Math.min(this.log.length, this.appliedBy[node] ?? this.log.length);
    const index = least === null ? this.log.length : applied;
    if (Number(least) > index) return refusal(503, `index ${least} is not applied yet`, false);
    const { value, written } = this.at(keyIn(path), index);
    const shown = { 'Actorum-Index': String(index), ETag: `W/"${written}"` };
    if (value !== undefined) return Response.json(value, { headers: shown });
    return Response.json({ code: 404, text: 'no such key', applied: false }, { status: 404, headers: shown });
  }

  #list(path: string): Response {
    const query = new URLSearchParams(path.slice(3));
    const [prefix, after] = [query.get('prefix') ?? '', query.get('after') ?? ''];
    if (Number(query.get('limit')) > 1000) return refusal(400, 'limit must be at most 1000', false);
    const size = Math.min(this.pageSize, Number(query.get('limit') ?? this.pageSize));
    const keys = [...new Set(this.log.map(({ key }) => key))].sort();
    const index = Number(query.get('at') ?? this.log.length);
    const all = keys
      .filter((key) => key.startsWith(prefix) && key > after && this.at(key, index).value !== undefined)
      .map((key) => ({ key, value: this.at(key, index).value, index: this.at(key, index).written }));
    const items = all.slice(0, size);
    const next = all.length > size ? items.at(-1)?.key : null;
    return Response.json({ items, next, index }, { headers: { 'Actorum-Index': String(this.log.length) } });
  }

  #stream({ node, path, headers }: Asked, signal: RequestInit['signal']): Response {
    const after = Number(headers.get('Last-Event-ID'));
    if (after < (this.historyOf[node] ?? 0))
      return refusal(410, `the changes after ${after} are gone`, false);
    const prefix = new URLSearchParams(path.slice(3)).get('prefix');
    const matches = (key: string) => (prefix === null ? key === keyIn(path) : key.startsWith(prefix));
    const events = new ReadableStream<Uint8Array>({
      start: (body) => {
        const stream = { node, matches, body };
        this.streams.add(stream);
        signal?.addEventListener('abort', () => {
          if (this.streams.delete(stream)) body.error(signal.reason);
        });
        this.log.forEach((write, i) => {
          if (i >= after && matches(write.key)) send(body, i + 1, write);
        });
      },
    });
    return new Response(events, { headers: { 'content-type': 'text/event-stream' } });
  }
}

/** Replaces timers and random numbers, until `vi.useRealTimers()`. */
export function virtualTime(seed = 1): Prng {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance', 'Date'],
  });
  const prng = new Prng(seed);
  vi.spyOn(crypto, 'getRandomValues').mockImplementation((bits) => {
    if (bits instanceof Uint32Array) bits[0] = prng.below(2 ** 32);
    return bits;
  });
  return prng.fork();
}

/** Lets virtual time pass until the promise is settled. */
export async function settled<T>(promise: PromiseLike<T>): Promise<T> {
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  promise.then(end, end);
  while (!isOver) await vi.advanceTimersByTimeAsync(10);
  return promise;
}

const delay = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** No response, until the client gives up. */
export function silence(signal: RequestInit['signal']): Promise<never> {
  return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
}

function refusal(status: number, text: string, applied: false | 'unknown'): Response {
  return Response.json({ code: status, text, applied }, { status });
}

/** Sends an event in two parts, which may cut a character. */
function send(body: Body, index: number, { key, value }: Write): void {
  const data = JSON.stringify(value === undefined ? { key, deleted: true } : { key, value });
  const bytes = new TextEncoder().encode(`id: ${index}\ndata: ${data}\n\n`);
  const middle = bytes.findIndex((byte) => byte > 127) + 1 || 20;
  body.enqueue(bytes.slice(0, middle));
  body.enqueue(bytes.slice(middle));
}

function keyIn(path: string): string {
  return decodeURIComponent(path.slice('/kv/'.length));
}
