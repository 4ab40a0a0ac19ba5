import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import { startNode } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';

ignoreStalls();

const counter = createMachine({
  context: { count: 0 },
  on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
});
const dataDir = mkdtempSync(join(tmpdir(), 'fetch-'));
const node = await startNode({
  dataDir,
  http: '127.0.0.1:0',
  allowHost: 'app.example.com',
  actors: { counter },
  stepTimeoutMs: STEP_TIMEOUT_MS,
  authorize: ({ headers }) => headers.cookie === 'user=ann',
});
afterAll(async () => {
  await node.stop();
  rmSync(dataDir, { recursive: true });
});

const ANN = { cookie: 'user=ann' };
const ask = (path: string, init: RequestInit = {}) =>
  node.fetch(
    new Request(`https://app.example.com${path}`, { ...init, headers: { ...ANN, ...init.headers } }),
  );
const countStreams = async () =>
  Number(/^actorum_watchers (\d+)/m.exec(await (await ask('/metrics')).text())?.[1]);

describe('node.fetch', () => {
  it('responds as the HTTP port does', async () => {
    await ask('/kv/a%2F%2Fb', { method: 'PUT', body: '"grüße"' });
    const requests: [string, RequestInit][] = [
      ['/kv/a%2F%2Fb', {}],
      ['/kv/a%2F%2Fb', { method: 'HEAD' }],
      ['/kv?prefix=a%2F', {}],
      ['/kv/a%2F%2Fb', { headers: { cookie: 'user=ben' } }],
      ['/kv/a%2F%2Fb', { headers: { origin: 'https://other.example.com' } }],
      ['/kv/a%2F%2Fb', { method: 'DELETE', headers: { 'if-match': '"999"' } }],
      ['/actors/counter/a', { method: 'POST', body: '{' }],
      ['/actors/counter/a', { method: 'POST', body: '' }],
      ['/nothing', {}],
    ];
    const show = async (response: Response) => [
      response.status,
      ...['etag', 'content-type', 'content-length'].map((name) => response.headers.get(name)),
      await response.text(),
    ];
    for (const [path, init] of requests) {
      const direct = await fetch(node.url + path, { ...init, headers: { ...ANN, ...init.headers } });
      expect([path, await show(await ask(path, init))]).toEqual([path, await show(direct)]);
    }
  });

  it('serves the client, with its batches and streams', async () => {
    const cluster = connect<{ counter: typeof counter }>('https://app.example.com', {
      headers: ANN,
      deadlineMs: 60_000,
      fetch: (...request) => node.fetch(new Request(...request)),
    });
    onTestFinished(() => cluster.close());
    const add = () => cluster.actor('counter', 'b').send({ type: 'ADD' });
    await add();
    const counts: number[] = [];
    for await (const { context } of cluster.actor('counter', 'b')) {
      if (counts.push(context.count) === 1) await Promise.all([add(), add(), add()]);
      if (context.count === 4) break;
    }
    expect(counts).toEqual([1, 2, 3, 4]);
  });

  it.for(['cancel', 'abort'])('closes a stream at a call of %s', async (how) => {
    await node.send('counter', 'c', { type: 'ADD' });
    await expect.poll(countStreams, { timeout: 60_000, interval: 200 }).toBe(0);
    const stop = new AbortController();
    const response = await ask('/actors/counter/c', {
      headers: { accept: 'text/event-stream' },
      signal: stop.signal,
    });
    const reader = response.body!.getReader();
    await reader.read();
    expect(await countStreams()).toBe(1);
    if (how === 'cancel') await reader.cancel();
    else stop.abort();
    await expect.poll(countStreams, { timeout: 60_000, interval: 200 }).toBe(0);
  });

  it('streams a backup to its end', async () => {
    const direct = await fetch(`${node.url}/backup`, { headers: ANN });
    const lines = async (response: Response) => [response.status, (await response.text()).split('\n').length];
    expect(await lines(await ask('/backup'))).toEqual(await lines(direct));
  });

  it('refuses an endless body, an unknown host, and what is no fresh request', async () => {
    const body = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(65_536)) });
    expect((await ask('/kv/a', { method: 'PUT', body, duplex: 'half' })).status).toBe(413);
    const foreign = await node.fetch(new Request('http://other.example.com/kv/a', { headers: ANN }));
    expect(await foreign.text()).toContain('allowHost');
    const used = new Request('http://localhost/kv/a', { method: 'PUT', body: '1' });
    await used.text();
    await expect(node.fetch(used)).rejects.toThrow('request.clone()');
    await expect(node.fetch('/kv/a' as never)).rejects.toThrow('a web Request');
    await expect(ask('/kv/a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ name: 'AbortError' });
  });
});

it('names startTestNode at once when timers are faked', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  await expect(startNode({ dataDir })).rejects.toThrow('use startTestNode');
  await expect(node.send('counter', 'd', { type: 'ADD' })).rejects.toThrow('use startTestNode');
});
