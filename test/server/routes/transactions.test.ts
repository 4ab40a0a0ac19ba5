import { once } from 'node:events';
import { firstValueFrom, take, toArray } from 'rxjs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type ConnectOptions, connect, type Watch } from '../../../src/client/index.ts';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';
import { createHook } from '../../../src/server/http/authorization.ts';
import { canGrow } from '../../../src/server/stores/raft/growth-gate.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { askPlainly } from '../plain-request.ts';
import { startServer } from '../test-server.ts';

ignoreStalls();

const LONG = { ttlMs: 600_000 };

function clientOf(url: string, options: ConnectOptions = {}) {
  const client = connect(url, { deadlineMs: 60_000, timeoutMs: 60_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

async function start(options: Parameters<typeof startServer>[0] = {}) {
  const server = await startServer(options);
  onTestFinished(() => server.close());
  const ask = (method: string, path: string, body?: unknown) =>
    askPlainly(server.url + path, method, JSON.stringify(body), {});
  return { ...server, ask, client: clientOf(server.url) };
}

const put = (key: string, value: unknown = 1) => ({ type: 'put', key, value }) as const;
const first = <T>(count: number, watch: Watch<T>) => firstValueFrom(watch.pipe(take(count), toArray()));

describe('transactions', () => {
  it('take the branch that their comparisons choose, and read their own writes', async () => {
    const { client } = await start();
    const job = await client.put('open/1', { a: 1, b: 2 });
    const move = {
      compare: [
        { key: 'open/1', index: job.index },
        { key: 'open/1', value: { b: 2, a: 1 } },
        { prefix: 'taken/', version: 0 },
      ],
      success: [{ type: 'delete', prefix: 'open/' }, put('taken/1'), { type: 'get', prefix: '' }],
      failure: [{ type: 'get', key: 'open/1' }],
    } as const;
    const item = { key: 'taken/1', value: 1, index: 2, created: 2, version: 1, lease: null };
    expect(await client.transaction(move)).toEqual({
      succeeded: true,
      results: [{ deleted: 1 }, {}, { items: [item], count: 1 }],
      index: 2,
    });
    expect(await client.transaction(move)).toMatchObject({ succeeded: false, results: [{ items: [] }] });
  });

  it('count their own writes in a read that has a limit', async () => {
    const { client } = await start();
    await client.put('a', 1);
    const { results } = await client.transaction({
      success: [{ type: 'delete', key: 'a' }, put('b'), put('c'), { type: 'get', prefix: '', limit: 1 }],
    });
    expect(results.at(-1)).toMatchObject({ items: [{ key: 'b' }], count: 2 });
  });

  it('name what is malformed, and change nothing', async () => {
    const { ask, node } = await start();
    const bodies: [unknown, string][] = [
      [{ sucess: [] }, 'sucess is unknown'],
      [{ success: [put('a'), { type: 'put', key: 'b' }] }, 'success.1.value is missing'],
      [{ success: [{ type: 'delete', prefix: '' }] }, 'success.0.prefix is ""'],
      [{ success: [put('\ud800')] }, 'success.0.key'],
      [{ failure: Array(129).fill(put('a')) }, 'at most 128'],
      [{ compare: [{ key: 'a' }], success: [put('a')] }, 'compare.0 must have exactly one'],
    ];
    for (const [body, text] of bodies)
      expect(await ask('POST', '/txn', body)).toMatchObject({
        status: 400,
        body: { text: expect.stringContaining(text) },
      });
    expect((await ask('DELETE', '/kv')).status).toBe(400);
    expect((await ask('POST', '/leases', { ttlMs: 5 })).status).toBe(400);
    expect(node.requests).toEqual([]);
  });

  it('that only read return no more than those that write', async () => {
    const { ask, node } = await start();
    node.write('a', 'x'.repeat(1e6));
    const read = (count: number) =>
      ask('POST', '/txn', { success: Array(count).fill({ type: 'get', key: 'a' }) });
    expect([(await read(4)).status, (await read(5)).status]).toEqual([200, 409]);
  });

  it('with large results trigger a checkpoint, so that neither memory nor a replay holds many', async () => {
    const cluster = await EmbeddedCluster.start(['n1']);
    const client = clientOf(cluster.url('n1'));
    const { index } = await client.put('jobs/1', 'x'.repeat(1e6));
    const success = [put('seen'), { type: 'get', prefix: 'jobs/' }] as const;
    for (let i = 0; i < 7; i += 1) await client.transaction({ success }, { idempotencyKey: `k${i}` });
    await expect.poll(() => cluster.checkpointIndex('n1'), { timeout: 30_000 }).toBeGreaterThan(index);
  });

  it('need disk space if they store what they read, but not if they only delete', async () => {
    const { client, node } = await start();
    await client.transaction({
      success: [
        { type: 'get', prefix: '' },
        { type: 'delete', key: 'a' },
      ],
    });
    await client.deletePrefix('a');
    expect(node.requests.map(canGrow)).toEqual([true, false]);
  });

  it('need the right to write if either branch writes', async () => {
    const { url } = await start({ tokens: [{ text: 'reader', rights: 'read' }] });
    const client = clientOf(url, { token: 'reader' });
    expect((await client.transaction({ success: [{ type: 'get', key: 'a' }] })).succeeded).toBe(true);
    await expect(client.transaction({ failure: [put('a')] })).rejects.toMatchObject({ status: 403 });
  });

  it('offer no way around the authorize hook, and neither do prefixes and leases', async () => {
    const { client, node, ask } = await start({
      hook: createHook(({ key }) => key !== 'a/secret', new ActorTypes([]).codec),
    });
    const lease = await client.lease(LONG);
    await node.request({ type: 'write', key: 'a/secret', value: 1, lease: lease.id });
    const attempts = [
      () => client.transaction({ compare: [{ key: 'a/secret', value: 1 }] }),
      () => client.transaction({ failure: [{ type: 'get', key: 'a/secret' }] }),
      () => client.transaction({ success: [put('a/open'), put('a/secret')] }),
      () => client.deletePrefix('a/'),
      () => lease.revoke(),
    ];
    for (const attempt of attempts) await expect(attempt()).rejects.toMatchObject({ status: 403 });
    expect((await ask('GET', `/leases/${lease.id}`)).status).toBe(403);
    expect(node.index).toBe(2);
  });
});

describe('lists and watches', () => {
  it('all pages of a list show one moment, also for keys that are not text', async () => {
    const { client, node } = await start();
    const keys = Array.from({ length: 250 }, (_, i) => `jobs/\udcff${100 + i}`);
    for (const key of keys) node.write(key, 'old');
    const listed = [];
    for await (const { key, value } of client.list({ prefix: 'jobs/' })) {
      node.write(keys.at(-listed.push([key, value]))!, listed.length % 2 === 0 ? 'new' : undefined);
      node.write(`${key}/added`, 'new');
    }
    expect(listed).toEqual(keys.map((key) => [key, 'old']));
  });

  it('a watch continues after each cursor: among the initial values, and within a transaction', async () => {
    const { client } = await start();
    const target = { prefix: 'jobs/' };
    for (const name of 'cab') await client.put(`jobs/${name}`, name);
    const entries = [];
    for await (const event of client.watch(target, { markSynced: true })) {
      if ('synced' in event) {
        expect([entries.length, event.index]).toEqual([3, 3]);
        await client.transaction({ success: [put('jobs/d'), put('jobs/a')] });
        await client.deletePrefix('jobs/');
      } else if (entries.push(event) === 9) break;
    }
    expect(entries.map(({ key, index }) => key.slice(5) + index).join(' ')).toBe(
      'a2 b3 c1 d4 a4 a5 b5 c5 d5',
    );
    for (const [i, { cursor }] of entries.entries())
      expect(await first(8 - i, client.watch(target, { since: cursor }))).toEqual(entries.slice(i + 1));
  });

  it('a watch of a large deletion has one cursor for each key, and continues in the middle', async () => {
    const { client, node } = await start();
    const target = { prefix: 'jobs/' };
    for (let i = 0; i < 300; i += 1) node.write(`jobs/${i}`, i);
    const { index } = await client.deletePrefix('jobs/');
    const entries = await first(300, client.watch(target, { since: index - 1 }));
    expect(new Set(entries.map(({ cursor }) => cursor)).size).toBe(300);
    expect(await first(20, client.watch(target, { since: entries[279]?.cursor }))).toEqual(
      entries.slice(280),
    );
  });
});

describe('locks', () => {
  it('have one holder at a time, with rising tokens', async () => {
    const { client } = await start();
    const tokens: number[] = [];
    await client.lock('count/other', LONG);
    const add = async () => {
      const lock = await client.lock('count', LONG);
      tokens.push(lock.token);
      await client.put('n', ((await client.get<number>('n')).value ?? 0) + 1);
      await lock.release();
    };
    await Promise.all(Array.from({ length: 8 }, add));
    expect((await client.get('n')).value).toBe(8);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  });

  it('leave the queue when their signal aborts, and notify a holder that has lost its key', async () => {
    const { client } = await start();
    const lock = await client.lock('l', LONG);
    const controller = new AbortController();
    const waiting = client.lock('l', { ...LONG, signal: controller.signal });
    await first(2, client.watch({ prefix: 'l/' }));
    const { index: since } = await client.transaction({});
    controller.abort();
    await expect(waiting).rejects.toThrow('aborted');
    expect(await first(1, client.watch({ prefix: 'l/' }, { since }))).toMatchObject([{ value: undefined }]);
    expect((await client.transaction({ compare: [lock.isHeld] })).succeeded).toBe(true);
    await Promise.all([once(lock.signal, 'abort'), client.deletePrefix('l/')]);
    expect((await client.transaction({ compare: [lock.isHeld] })).succeeded).toBe(false);
  });
});

it('idempotency keys, leases and the history survive a restart, and a lease then deletes its keys together', async () => {
  const cluster = await EmbeddedCluster.start(['n1']);
  const client = clientOf(cluster.url('n1'));
  const idempotencyKey = 'k';
  const lease = await client.lease({ ...LONG, idempotencyKey });
  const register = { success: ['up/a', 'up/b'].map((key) => ({ ...put(key), lease: lease.id })) };
  const answer = await client.transaction(register, { idempotencyKey });
  await cluster.stop('n1');
  await cluster.run('n1');
  expect((await client.lease({ ...LONG, idempotencyKey })).id).toBe(lease.id);
  expect(await client.transaction(register, { idempotencyKey })).toEqual(answer);
  expect((await cluster.ask('n1', 'GET', `/leases/${lease.id}`)).body).toMatchObject({
    ...LONG,
    keys: ['up/a', 'up/b'],
  });
  await lease.revoke();
  const indexes = (await first(4, client.watch({ prefix: 'up/' }, { since: 0 }))).map(({ index }) => index);
  expect(indexes).toEqual([answer.index, answer.index, client.index, client.index]);
  await expect(client.put('up/c', 1, { lease: lease.id })).rejects.toMatchObject({ status: 404 });
});
