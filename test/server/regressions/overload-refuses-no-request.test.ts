// An overloaded node queued each request until its deadline, so calls ended as unknown. The client gave each attempt up
// after a second and repeated it, which added to the load.
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type RequestFailed } from '../../../src/client/index.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { ownNodes } from '../own-nodes.ts';

const MODULE = 'test/server/support/slow.ts';
const add = (ms: number) => ({ type: 'ADD', ms });

describe.each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])('on %s', (store) => {
  it('a write that cannot start in time is refused, and is never applied', async () => {
    const { store: url, storeSchema } = store === 'Raft' ? {} : await newSchema();
    const { client, ask } = await ownNodes(MODULE, 1, url === undefined ? {} : { store: url, storeSchema });
    const send = (id: string, ms: number, timeoutMs: number) =>
      ask('POST', `/actors/slow/${id}`, add(ms), { 'actorum-timeout-ms': `${timeoutMs}` });
    expect(await send('a', 0, -1)).toMatchObject({ status: 400 });

    const blocker = client.actor('slow', 'blocker').send(add(1500));
    await sleep(200);
    expect((await send('hasty', 0, 0)).body).toMatchObject({ code: 11, applied: false });
    await blocker;
    expect(await client.actor('slow', 'hasty').getSnapshot()).toBeUndefined();

    const calls: ReturnType<typeof send>[] = [];
    let refusal: Awaited<ReturnType<typeof send>> | undefined;
    while (refusal === undefined && calls.length < 2000) {
      const call = send(`a${calls.length}`, 40, 2000);
      calls.push(call);
      void call.then((response) => {
        if (response.body.text?.startsWith('overloaded')) refusal = response;
      });
      await sleep(10);
    }
    expect(refusal).toMatchObject({ status: 429, body: { applied: false, overloaded: true } });
    const statuses = (await Promise.all(calls)).map(({ status }) => status);
    const stored = new Set((await client.actors('slow')).map(({ id }) => id));
    expect(
      statuses.filter((status, id) => status !== 504 && stored.has(`a${id}`) !== (status === 200)),
    ).toEqual([]);
  });
});

it('a client waits for a slow call without repeating it, and the other calls of its batch do not wait', async () => {
  const { urls } = await ownNodes(MODULE);
  const paths: string[] = [];
  let readyCount = 0;
  const client = connect(urls, {
    deadlineMs: 60_000,
    timeoutMs: 1500,
    fetch(url, init) {
      if (String(url).includes('/ready')) readyCount += 1;
      else paths.push(new URL(String(url)).pathname);
      return fetch(url, init);
    },
  });
  onTestFinished(() => client.close());
  const order: string[] = [];
  await Promise.all([
    client
      .actor('slow', 'a')
      .send(add(2500))
      .then(() => order.push('event')),
    client.put('key', 1).then(() => order.push('key')),
  ]);
  expect([order, paths, readyCount > 0]).toEqual([['key', 'event'], ['/batch'], true]);
});

it('a client repeats a call whose response a healthy node has lost', async () => {
  const { urls } = await ownNodes(MODULE);
  let writes = 0;
  const client = connect(urls, {
    deadlineMs: 60_000,
    timeoutMs: 200,
    async fetch(url, init) {
      const response = await fetch(url, init);
      return init?.method === 'POST' && ++writes === 1 ? new Promise(() => {}) : response;
    },
  });
  onTestFinished(() => client.close());
  expect(await client.actor('slow', 'a').send(add(0))).toMatchObject({ context: { count: 1 } });
});

it('an overload delays only the refused call, which fails as not applied before its deadline', async () => {
  const timeouts: number[] = [];
  const client = connect('http://node', {
    batch: false,
    async fetch(url, init) {
      if (String(url).endsWith('/calm')) return Response.json({ index: 1 });
      timeouts.push(Number(new Headers(init?.headers).get('actorum-timeout-ms')));
      const body = { code: 11, text: 'overloaded', applied: false, overloaded: true };
      return Response.json(body, { status: 429, headers: { 'retry-after': '100' } });
    },
  });
  onTestFinished(() => client.close());
  const failure: RequestFailed = await client.put('busy', 1, { deadlineMs: 90_000 }).catch((error) => error);
  expect(failure).toMatchObject({ applied: false, status: 429, attempts: 1, isTransient: true });
  expect(timeouts).toEqual([expect.closeTo(90_000, -4)]);
  await client.put('calm', 1, { deadlineMs: 50_000 });
});

it('events that queue up in one actor object succeed or are not sent, and keep their order', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const sent: number[] = [];
  const client = connect('http://node', {
    deadlineMs: 5000,
    async fetch(_url, init) {
      sent.push(JSON.parse(String(init?.body)).number);
      await new Promise((resolve) => setTimeout(resolve, 50));
      return Response.json({ index: sent.length, status: 'active', value: 'idle', context: {}, emitted: [] });
    },
  });
  const actor = client.actor('slow', 'a');
  const ends: Promise<unknown>[] = [];
  for (let number = 0; number < 1000; number += 1) {
    ends.push(actor.send({ type: 'ADD', number }).then(Boolean, ({ applied }: RequestFailed) => applied));
    await vi.advanceTimersByTimeAsync(20);
  }
  await vi.advanceTimersByTimeAsync(5000);
  expect(new Set(await Promise.all(ends))).toEqual(new Set([true, false]));
  expect(sent.length).toBeGreaterThan(400);
  expect(sent).toEqual(sent.toSorted((a, b) => a - b));
});
