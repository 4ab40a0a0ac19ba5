import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type ConnectOptions, connect, type RequestFailed } from '../../src/client/index.ts';
import { type Admission, CallWindow, MAX_CALLS } from '../../src/client/window.ts';
import { soakOnly } from '../support/more.ts';
import { FakeCluster } from './fake-cluster.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const times = <T>(length: number, make: (number: number) => T) => Array.from({ length }, (_, at) => make(at));
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'served',
    ({ applied, attempts }: RequestFailed) => applied || (attempts === 0 ? 'unsent' : 'refused'),
  );

/** Advances the virtual time, and counts the outcomes of the calls that have ended by then. */
async function tally(calls: readonly Promise<string>[], ms: number) {
  const counts: Record<string, number> = {};
  for (const call of calls) void call.then((outcome) => (counts[outcome] = (counts[outcome] ?? 0) + 1));
  await vi.advanceTimersByTimeAsync(ms);
  return { ...counts };
}

/** A node with one queue for events. It refuses those that cannot start in time, and never responds for `stuck`. */
function createNode(options: ConnectOptions = {}) {
  const node = { stepMs: 20, limitMs: 4000, freeAtMs: 0, numbers: [] as number[] };
  const client = connect('http://node', {
    ...options,
    batch: false,
    timeoutMs: 30_000,
    async fetch(url, init) {
      if (String(url).includes('stuck')) return new Promise(() => {});
      if (!String(url).includes('/actors/a/')) return Response.json({ index: 1, id: '1' });
      const waitMs = Math.max(0, node.freeAtMs - performance.now()) + node.stepMs;
      if (waitMs > node.limitMs || String(url).includes('full')) {
        await sleep(4000);
        return Response.json(
          { applied: false, overloaded: true },
          { status: 429, headers: { 'retry-after': '1' } },
        );
      }
      node.freeAtMs = performance.now() + waitMs;
      node.numbers.push(JSON.parse(String(init?.body)).number);
      await sleep(waitMs);
      return Response.json({ index: 1, status: 'active', value: 'idle', context: {}, emitted: [] });
    },
  });
  const send = (id: string | number, number = 0, call = {}) =>
    outcomeOf(client.session().actor('a', `${id}`).send({ type: 'ADD', number }, call));
  return { node, client, send };
}

it.each([20, ...soakOnly(1, 600)])(
  'serves a long burst of many sessions to %d actors, each in order',
  async (actors) => {
    const { node, send } = createNode();
    expect(
      await tally(
        times(600, (number) => send(number % actors, number)),
        12_100,
      ),
    ).toEqual({ served: 600 });
    expect(node.numbers.filter((number) => number % actors === 0)).toEqual(
      times(600 / actors, (at) => at * actors),
    );
  },
);

it.each([400, 900])('serves a burst of steps of %d ms to one actor, in order', async (stepMs) => {
  const { node, send } = createNode();
  node.stepMs = stepMs;
  const calls = times(30, (number) => send('slow', number));
  expect(await tally(calls, 1000)).not.toEqual({});
  // After slow commits, a node reserves half of a request's time for the next one.
  node.limitMs = 2500;
  expect(await tally(calls, 30 * stepMs - 999)).toEqual({ served: 30 });
  expect(node.numbers).toEqual(times(30, (number) => number));
});

it('starts a call that was refused alone before the calls that have waited for it', async () => {
  const { node, send } = createNode();
  Object.assign(node, { stepMs: 400, limitMs: 1500 });
  const calls = times(8, (number) => send('slow', number));
  expect(await tally(calls, 10_000)).toEqual({ served: 8 });
  expect(node.numbers).toEqual(times(8, (number) => number));
});

it('requeues a burst of slow steps that follows fast ones', async () => {
  const { node, send } = createNode();
  expect(await tally([send('slow', 0)], 21)).toEqual({ served: 1 });
  Object.assign(node, { stepMs: 900, limitMs: 2500 });
  const calls = times(30, (number) => send('slow', number + 1));
  expect(await tally(calls, 60_000)).toEqual({ served: 30 });
  expect(node.numbers).toEqual(times(31, (number) => number));
});

it('lets the calls of a target go on when a requeued one ends, and tells an overtaken one', () => {
  const window = new CallWindow();
  const started: number[] = [];
  const tickets = times(18, () => window.enter({ lane: 'writes', target: 'x' }));
  const acquire = (at: number) => tickets[at]!.acquire(() => started.push(at));
  times(18, acquire);
  vi.advanceTimersByTime(1);
  const serve = (at: number) => {
    tickets[at]!.release(true);
    tickets[at]!.end();
  };
  for (const at of [...times(11, (at) => at), 12]) serve(at);
  for (const at of [14, 11, 13]) {
    expect(tickets[at]!.requeue()).toBe(true);
    acquire(at);
  }
  expect(tickets[15]!.requeue()).toBe(true);
  expect(started).toHaveLength(16);
  tickets[15]!.end();
  expect(started.slice(16)).toEqual([11, 13, 14, 16]);
  expect([11, 13].map((at) => tickets[at]!.isOvertaken)).toEqual([true, false]);
});

it('serves a long burst through one handle', async () => {
  const actor = createNode().client.actor('a', '1');
  expect(
    await tally(
      times(400, () => outcomeOf(actor.send({ type: 'ADD' }))),
      8100,
    ),
  ).toEqual({ served: 400 });
});

it('serves an import in which each response is followed by several calls', async () => {
  const { send } = createNode();
  const jobs = times(500, async (id) =>
    [await send(id), ...(await Promise.all(times(3, () => send(id))))].join(),
  );
  expect(await tally(jobs, 41_000)).toEqual({ 'served,served,served,served': 500 });
});

it('serves a bounded number of callers, also when their calls suddenly become slow', async () => {
  const { node, send } = createNode();
  node.stepMs = 1;
  const callers = times(200, async (id) => {
    const first = await send(id);
    if (id === 100) node.stepMs = 200;
    return [first, await send(id), await send(id)].join();
  });
  expect(await tally(callers, 100_000)).toEqual({ 'served,served,served': 200 });
});

it.each([[1, {}], [100, {}], ...soakOnly<[[number, object]]>([100, { deadlineMs: 5000 }])])(
  'refuses an open loop to %d actors with %o, keeps the goodput, and recovers',
  async (actors, options) => {
    const { node, send } = createNode(options);
    node.stepMs = 50;
    const offer = async (count: number, gapMs: number) => {
      const calls = [];
      for (let number = 0; number < count; number += 1) {
        calls.push(send(number % actors));
        await vi.advanceTimersByTimeAsync(gapMs);
      }
      return calls;
    };
    await offer(500, 20);
    const steady = await offer(1000, 20);
    await offer(20, 100);
    expect(await tally(await offer(50, 100), 1000)).toEqual({ served: 50 });
    const { served = 0, unsent = 0 } = await tally(steady, 0);
    expect(served).toBeGreaterThan(380);
    expect(served + unsent).toBeGreaterThan(990);
  },
);

it('fails a full queue within the default deadline of an outage, and then serves again', async () => {
  const { send } = createNode();
  expect(
    await tally(
      times(500, (id) => send(`stuck${id}`)),
      5001,
    ),
  ).toEqual({ unknown: 32, unsent: 468 });
  expect(await tally(times(50, send), 1100)).toEqual({ served: 50 });
  expect(vi.getTimerCount()).toBe(0);
});

it('counts the wait for an explicit deadline, a signal and close()', async () => {
  const { client, send } = createNode();
  const controller = new AbortController();
  const burst = times(500, send);
  expect(await tally([send('x', 0, { deadlineMs: 100 })], 101)).toEqual({ unsent: 1 });
  const aborted = send('y', 0, { signal: controller.signal });
  controller.abort();
  expect(await tally([aborted], 0)).toEqual({ unsent: 1 });
  client.close();
  expect(await tally(burst, 0)).toEqual({ served: 5, unknown: 37, unsent: 458 });
});

it('serves others beside stuck actors, whose own calls end in time', async () => {
  const { send } = createNode();
  const stuck = times(300, (number) => send(`stuck${number % 3}`));
  expect(await tally([send('other')], 21)).toEqual({ served: 1 });
  void times(400, send);
  expect(await tally(stuck, 5000)).toEqual({ unknown: 12, unsent: 288 });
});

it('frees the places of calls that keep retrying', async () => {
  const { client, send } = createNode();
  await tally(
    times(32, (id) => send(`full${id}`, 0, { deadlineMs: 600_000 })),
    10_000,
  );
  expect(await tally([send('other')], 21)).toEqual({ served: 1 });
  client.close();
});

it('lets reads, actors and leases pass a queue of writes', async () => {
  const { client } = createNode();
  void times(100, (id) => outcomeOf(client.put(`stuck${id}`, 1)));
  const lease = client.lease().then((granted) => granted.renew());
  const calls = [client.get('x'), client.actor('a', '1').send({ type: 'ADD' }), lease];
  expect(await tally(calls.map(outcomeOf), 21)).toEqual({ served: 3 });
  client.close();
});

it('lets a read pass a queue of lists', async () => {
  const { client } = createNode();
  void times(100, (id) => outcomeOf(Promise.resolve(client.list({ prefix: `stuck${id}` }))));
  await vi.advanceTimersByTimeAsync(1);
  expect(await tally([outcomeOf(client.get('x'))], 21)).toEqual({ served: 1 });
  client.close();
});

it('retries the write of a lock for its TTL', async () => {
  const client = connect('http://node', {
    fetch: async (url) =>
      String(url).endsWith('/txn') ? new Promise(() => {}) : Response.json({ index: 1, id: '1' }),
  });
  const lock = [outcomeOf(client.lock('x', { ttlMs: 20_000 }))];
  expect([await tally(lock, 19_000), await tally(lock, 1001)]).toEqual([{}, { unknown: 1 }]);
  client.close();
});

it('bounds the queue', () => {
  const window = new CallWindow();
  const admissions: Admission[] = [];
  const enter = () => window.enter({ lane: 'writes', target: 'x' });
  const [first] = times(MAX_CALLS - 1, enter);
  for (const _ of [1, 2]) enter().acquire((admission) => admissions.push(admission));
  expect(admissions).toEqual([{ countedMs: 0 }, { refusal: expect.stringContaining('100000 calls') }]);
  first!.end();
  expect(window.size).toBe(MAX_CALLS);
});

function createClients() {
  const { urls, fetch } = new FakeCluster();
  return [connect(urls, { fetch }), connect(urls, { fetch })] as const;
}

it('runs the updates of one key in order, each in one round, however long the queue takes', async () => {
  const [client] = createClients();
  const seen: number[][] = [];
  const updates = times(100, (number) =>
    client.session().update<number>('x', async (count = 0) => {
      seen.push([number, count]);
      await sleep(100);
      return count + 1;
    }),
  );
  expect(await tally(updates.map(outcomeOf), 11_000)).toEqual({ served: 100 });
  expect(seen).toEqual(times(100, (number) => [number, number]));
});

it('lets the function of an update make calls, even an update of its own key', async () => {
  const [client] = createClients();
  const updates = times(100, (id) =>
    client.update<number>(
      `x${id}`,
      async (count) => count ?? (await client.update(`x${id}`, () => 1)).value!,
    ),
  );
  expect(await tally(updates.map(outcomeOf), 4000)).toEqual({ served: 100 });
});

it('ends an update at its deadline, whether it loses each round or its function hangs', async () => {
  const [client, rival] = createClients();
  const lose = vi.fn(() => rival.put('x', 1).then(() => 2));
  const losing = client.update('x', lose, { deadlineMs: 2000 });
  const hanging = client.update('y', () => new Promise(() => {}), { deadlineMs: 2000 });
  expect(await tally([losing, hanging].map(outcomeOf), 2001)).toEqual({ refused: 2 });
  await expect(losing).rejects.toMatchObject({ type: 'update', status: 412 });
  await expect(hanging).rejects.toThrow('its function has not returned in time. It was not applied');
  // Without pauses, there would be 500 rounds.
  expect(lose.mock.calls.length).toBeLessThan(250);
});

it('ends an update whose function hangs after a slow call has restarted its deadline', async () => {
  const { urls, fetch } = new FakeCluster();
  const client = connect(urls, {
    batch: false,
    timeoutMs: 30_000,
    fetch: (url, init) => sleep(2100).then(() => fetch(url, init)),
  });
  const calls = [client.put('x', 1), client.update('y', () => new Promise(() => {}))];
  expect(await tally(calls.map(outcomeOf), 7200)).toEqual({ served: 1, refused: 1 });
});

it.each([
  [20_000, 'served'],
  [100_000, 'refused'],
])('with default options, an update that loses for %d ms is %s', async (ms, outcome) => {
  const [client, rival] = createClients();
  const endMs = performance.now() + ms;
  const update = client.update('x', async () => {
    if (performance.now() < endMs) await rival.put('x', 1);
    await sleep(200);
    return 2;
  });
  expect(await tally([outcomeOf(update)], 66_000)).toEqual({ [outcome]: 1 });
});
