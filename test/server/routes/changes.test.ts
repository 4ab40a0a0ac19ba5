import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { MemoryNode } from '../memory-node.ts';
import { startServer, type TestServer } from '../test-server.ts';
import { Watcher } from '../watcher.ts';

describe('watching keys', () => {
  let server: TestServer;
  const watchers: Watcher[] = [];
  const watch = async (path: string, lastId?: string) => {
    const watcher = new Watcher();
    watchers.push(watcher);
    return watcher.open(`${server.url}${path}`, lastId);
  };
  afterEach(async () => {
    for (const watcher of watchers.splice(0)) await watcher.close();
    await server.close();
  });

  it('sends the changes of one key from now on', async () => {
    server = await startServer();
    server.node.write('a', 0);
    const watcher = await watch('/kv/a');
    const [first, second, third] = [
      server.node.write('a', { n: 1 }),
      server.node.write('b', 2),
      server.node.write('a', undefined),
    ];
    await watcher.until(() => watcher.events.length === 2);
    expect(watcher.events).toEqual([
      { id: first, data: { value: { n: 1 } } },
      { id: third, data: { deleted: true } },
    ]);
    expect(second).toBe(third - 1);
  });

  it('sends the changes of all keys with a prefix, and their names', async () => {
    server = await startServer();
    const watcher = await watch('/kv?prefix=users%2F');
    server.node.write('users/1', 'Ada');
    server.node.write('orders/1', 'book');
    server.node.write('users/1', undefined);
    await watcher.until(() => watcher.events.length === 2);
    expect(watcher.events.map(({ data }) => data)).toEqual([
      { key: 'users/1', value: 'Ada' },
      { key: 'users/1', deleted: true },
    ]);
  });

  it('gives a watcher that is cut off at random points every change exactly once, in order', async () => {
    server = await startServer();
    const expected: number[] = [];
    const seen: number[] = [];
    let lastId = String(server.node.index);
    for (let round = 0; round < 40; round += 1) {
      // Some changes happen while the watcher is away, others while it reads.
      for (let count = 0; count < round % 4; count += 1) expected.push(server.node.write('a', round));
      server.node.write('other', round);
      const watcher = await watch(round % 2 === 0 ? '/kv/a' : '/kv?prefix=a', lastId);
      expect(watcher.status).toBe(200);
      for (let count = 0; count < round % 3; count += 1)
        expected.push(server.node.write('a', 'x'.repeat(round * 500)));
      const wanted = seen.length + ((round * 7) % (expected.length - seen.length + 1));
      await watcher.until(() => seen.length + watcher.events.length >= wanted);
      await watcher.close();
      seen.push(...watcher.events.map(({ id }) => id));
      lastId = watcher.lastId;
    }
    const last = await watch('/kv/a', lastId);
    await last.until(() => seen.length + last.events.length >= expected.length);
    expect([...seen, ...last.events.map(({ id }) => id)]).toEqual(expected);
  });

  it('responds with 410 when changes may be missing, and only then', async () => {
    server = await startServer({}, new MemoryNode(1000));
    const early = server.node.write('quiet', 1);
    for (let count = 0; count < 100; count += 1) server.node.write('busy', count);
    expect((await watch('/kv/busy', String(early))).status).toBe(410);
    expect((await watch('/kv?prefix=q', String(early))).status).toBe(410);
    // The key exists, and its last write is old: nothing was missed.
    const watcher = await watch('/kv/quiet', String(early));
    const late = server.node.write('quiet', 2);
    await watcher.until(() => watcher.events.length === 1);
    expect(watcher.events).toEqual([{ id: late, data: { value: 2 } }]);
    // A deleted key could have been written and deleted in between.
    expect((await watch('/kv/missing', String(early))).status).toBe(410);
  });

  it('ends all streams when a restore has replaced the state, and does not resume across it', async () => {
    server = await startServer();
    const watcher = await watch('/kv/a');
    const seen = server.node.write('a', 1);
    await watcher.until(() => watcher.events.length === 1);
    server.node.index += 100;
    server.node.state = { restoredAt: server.node.index };
    server.node.keys.restartHistory(server.node.index);
    await watcher.ended;
    expect((await watch('/kv/a', String(seen))).status).toBe(410);
    expect((await watch('/kv/a', String(server.node.index))).status).toBe(200);
  });

  it('advances the position of an idle watcher, so that it can resume later', async () => {
    server = await startServer({ limits: { keepAliveMs: 1 } }, new MemoryNode(1000));
    const watcher = await watch('/kv/missing');
    for (let count = 0; count < 100; count += 1) server.node.write('busy', count);
    await watcher.until(() => watcher.lastId === String(server.node.index));
    expect(watcher.events).toEqual([]);
    expect((await watch('/kv/missing', watcher.lastId)).status).toBe(200);
  });

  it('ends the streams of a node that is cut off from its cluster', async () => {
    server = await startServer({ limits: { keepAliveMs: 1 } });
    const watcher = await watch('/kv/a');
    server.node.state = { leader: null };
    await watcher.ended;
    server.node.failures = [{ code: 11, text: 'there is no leader' }];
    expect((await watch('/kv/a', watcher.lastId)).status).toBe(503);
  });

  it('ends its streams when it closes, and opens no more', async () => {
    server = await startServer({ limits: { drainMs: 60_000 } });
    const watcher = await watch('/kv/a');
    // The node listens for as long as a request is open.
    const sender = connect(Number(new URL(server.url).port), '127.0.0.1');
    sender.write(
      'PUT /kv/b HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\nexpect: 100-continue\r\n\r\n',
    );
    await once(sender, 'data');
    const closed = server.close();
    expect((await watch('/kv/a')).status).toBe(503);
    await watcher.ended;
    sender.destroy();
    await closed;
  });

  it('refuses an index that this node has not reached', async () => {
    server = await startServer();
    expect((await watch('/kv/a', '1000')).status).toBe(503);
    expect((await watch('/kv/a', 'x')).status).toBe(400);
  });

  it('disconnects a client that stops reading, although the history still has its changes', async () => {
    server = await startServer({ limits: { keepAliveMs: 20 } });
    const response = await fetch(`${server.url}/kv/a`, { headers: { accept: 'text/event-stream' } });
    server.node.write('a', 'x'.repeat(16e6));
    await expect.poll(() => server.node.keys.watches.size, { timeout: 60_000 }).toBe(0);
    expect((await response.text().catch(() => '')).length).toBeLessThan(16e6);
  });

  it('buffers no more than the history for a client that stops reading, then disconnects it', async () => {
    server = await startServer({ limits: { keepAliveMs: 20 } }, new MemoryNode(4_000_000));
    const abort = new AbortController();
    const response = await fetch(`${server.url}/kv/a?since=0`, {
      headers: { accept: 'text/event-stream' },
      signal: abort.signal,
    });
    for (let count = 0; count < 2000; count += 1) {
      server.node.write('a', 'x'.repeat(100_000));
      if (count % 20 === 0) await new Promise(setImmediate);
    }
    // Reads what was sent before the connection was closed.
    const chunks: Uint8Array[] = [];
    await (async () => {
      for await (const chunk of response.body ?? []) chunks.push(chunk as Uint8Array);
    })().catch(() => {});
    const text = Buffer.concat(chunks).toString();
    const ids = [...text.matchAll(/^id: (\d+)\ndata: .*\n\n/gm)].map(([, id]) => Number(id));
    expect(ids).toEqual(ids.map((_, position) => position + 1));
    expect(ids.length).toBeGreaterThan(0);
    expect(ids.length).toBeLessThan(2000);
  });
});
