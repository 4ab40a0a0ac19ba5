import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type ConnectOptions, connect } from '../../src/client/index.ts';
import { settled, virtualTime } from './fake-cluster.ts';

beforeEach(() => void virtualTime());
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const TOKEN = 'n1@a:1:s~';
const refuse = (fields: object, status = 503, headers = {}) =>
  Response.json({ applied: false, ...fields }, { status, headers: { 'retry-after': '1', ...headers } });

describe('a write to the conflict store', () => {
  /**
   * - `cut off`: the node knows that it lacks a majority. `unaware`: it does not know yet.
   * - `behind`: it has a majority, but refuses each token.
   */
  type State = 'healthy' | 'cut off' | 'unaware' | 'behind' | 'down' | 'silent';

  /** Returns a client that has made a write at the first node. Then the nodes take these states. */
  async function connectTo(states: readonly State[], options: ConnectOptions = {}) {
    const stored: string[] = [];
    const order: string[] = [];
    const refused: string[] = [];
    let isHealthy = true;
    const mode = { 'actorum-mode': 'vv' };
    const fetch = async (url: unknown, init: RequestInit = {}) => {
      const { host, pathname } = new URL(String(url));
      if (!order.includes(host)) order.push(host);
      const state = isHealthy ? 'healthy' : states[order.indexOf(host)];
      const headers = new Headers(init.headers);
      if (state === 'down') throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } });
      if (state === 'silent') return new Promise<never>(() => {});
      if (!pathname.startsWith('/kv/')) return Response.json({ attempts: [] });
      if (headers.has('idempotency-key')) return refuse({}, 400, mode);
      if (state === 'cut off' && headers.has('actorum-majority')) {
        refused.push(host);
        return refuse({ cutOff: true }, 503, mode);
      }
      if (state === 'behind' && headers.get('actorum-session')?.includes('@'))
        return refuse({ behind: true }, 503, mode);
      stored.push(state!);
      const status = state === 'cut off' || state === 'unaware' ? 202 : 200;
      return Response.json({ context: 'c' }, { status, headers: { ...mode, 'actorum-session': TOKEN } });
    };
    const client = connect(
      states.map((_, at) => `http://n${at}`),
      { fetch, ...options },
    );
    await settled(client.put('first', 0));
    expect(client.token).toBe(TOKEN);
    [isHealthy, stored.length] = [false, 0];
    return { client, stored, refused };
  }

  it.each<[State[], State[]]>([
    [
      ['cut off', 'healthy', 'healthy'],
      ['healthy', 'healthy'],
    ],
    [
      ['cut off', 'down', 'healthy'],
      ['healthy', 'healthy'],
    ],
    [
      ['cut off', 'silent', 'healthy'],
      ['healthy', 'healthy'],
    ],
    [
      ['cut off', 'cut off', 'cut off', 'cut off', 'healthy'],
      ['healthy', 'healthy'],
    ],
    [
      ['cut off', 'behind', 'behind'],
      ['cut off', 'cut off'],
    ],
    [
      ['down', 'behind', 'cut off'],
      ['cut off', 'cut off'],
    ],
    [
      ['down', 'behind', 'behind'],
      ['behind', 'behind'],
    ],
    [
      ['unaware', 'healthy', 'healthy'],
      ['unaware', 'healthy'],
    ],
    [
      ['unaware', 'behind', 'behind'],
      ['unaware', 'unaware'],
    ],
    [
      ['unaware', 'behind'],
      ['unaware', 'unaware'],
    ],
    [
      ['unaware', 'silent', 'silent'],
      ['unaware', 'unaware'],
    ],
    [['cut off'], ['cut off', 'cut off']],
    [
      ['cut off', 'cut off', 'cut off'],
      ['cut off', 'cut off'],
    ],
    [
      ['cut off', 'down', 'down'],
      ['cut off', 'cut off'],
    ],
    [
      ['cut off', 'silent', 'silent'],
      ['cut off', 'cut off'],
    ],
  ])('among %j, two writes are stored once each, at %j', async (states, expected) => {
    const { client, stored } = await connectTo(states);
    for (const key of ['a', 'b']) await settled(client.put(key, 1));
    expect(stored).toEqual(expected);
  });

  it.each<[State[], number]>([
    [['cut off'], 3],
    [['cut off', 'down', 'down'], 1],
    [['cut off', 'silent', 'silent'], 1],
    [['cut off', 'cut off', 'cut off'], 3],
  ])('among %j, settles after %i refusals', async (states, expected) => {
    const { client, refused } = await connectTo(states);
    // The first write finds out which nodes respond.
    await settled(client.put('a', 1));
    refused.length = 0;
    expect(await settled(client.put('b', 1))).toHaveProperty('underReplicated', true);
    expect(refused).toHaveLength(expected);
  });

  it.each<[State[], State]>([
    [['cut off', 'behind', 'behind'], 'cut off'],
    [['cut off', 'silent', 'silent'], 'cut off'],
    [['cut off', 'behind', 'healthy'], 'healthy'],
  ])('keeps the token of a session among %j', async (states, expected) => {
    const { client, stored } = await connectTo(states, { consistency: 'session' });
    expect(await settled(client.put('a', 1))).not.toHaveProperty('stale');
    expect(stored).toEqual([expected]);
  });
});

describe('a 503', () => {
  /** Refuses the key `bad` at `n1`, and returns when and where each key was asked for. */
  function connectTo(urls: string[], response: () => Response) {
    const asked: { key: string; host: string; atMs: number }[] = [];
    const startMs = performance.now();
    const fetch = async (url: unknown) => {
      const { host, pathname } = new URL(String(url));
      const key = pathname.slice('/kv/'.length);
      asked.push({ key, host, atMs: performance.now() - startMs });
      return key === 'bad' && host === asked[0]!.host ? response() : Response.json({ index: 1 });
    };
    return { client: connect(urls, { fetch, batch: false }), asked };
  }

  it.each([
    ['of a partial outage delays only its call', () => refuse({ partial: true }), false],
    ['for the whole node pauses all calls', () => refuse({}), true],
    [
      'from a proxy pauses all calls',
      () => Response.json({ partial: true }, { status: 503, headers: { 'retry-after': '1' } }),
      true,
    ],
  ])('%s', async (_, response, isPaused) => {
    const { client, asked } = connectTo(['http://n1'], response);
    const bad = client.put('bad', 1).catch((error) => error);
    await vi.advanceTimersByTimeAsync(100);
    await settled(client.put('good', 1));
    expect(asked.find(({ key }) => key === 'good')!.atMs >= 1000).toBe(isPaused);
    expect(await settled(bad)).toMatchObject({ status: 503, attempts: 5 });
  });

  it('of a partial outage sends its call to another node at once, and later calls follow', async () => {
    const { client, asked } = connectTo(['http://n1', 'http://n2'], () => refuse({ partial: true }));
    for (const key of ['bad', 'good']) await settled(client.put(key, 1));
    expect(asked.map(({ host }) => host === asked[0]!.host)).toEqual([true, false, false]);
    expect(asked[1]!.atMs).toBeLessThan(100);
  });
});

it.each([undefined, 7])(
  "the conflict store refuses a caller's idempotency key, in a session with the token %s",
  async (token) => {
    const mode = { 'actorum-mode': 'vv' };
    const stored: unknown[] = [];
    const fetch = async (_url: unknown, init: RequestInit = {}) => {
      if (new Headers(init.headers).has('idempotency-key')) return refuse({}, 400, mode);
      stored.push(init.body);
      return Response.json({ context: 'c' }, { headers: { ...mode, 'actorum-session': TOKEN } });
    };
    const session = connect('http://n1', { fetch }).session(token);
    const write = session.put('order', 1, { idempotencyKey: 'once' });
    await expect(settled(write)).rejects.toMatchObject({ status: 400, applied: false });
    expect(stored).toEqual([]);
  },
);
