import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type ConnectOptions, connect, type RequestFailed } from '../../src/client/index.ts';
import { CallWindow, MAX_CALLS, type Ticket } from '../../src/client/window.ts';
import { MORE, soakOnly } from '../support/more.ts';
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

/**
 * A node with one queue for events. It refuses those that cannot start in time. It never responds for the id `stuck`,
 * responds with 503 for `outdated`, and with 429 for `blocked`, whose receiver is full.
 */
function createNode(options: ConnectOptions = {}) {
  const node = { stepMs: 20, freeAtMs: 0, numbers: [] as number[], open: 0, mostOpen: 0 };
  const refuse = (status: number, fields: object) =>
    Response.json({ applied: false, ...fields }, { status, headers: { 'retry-after': '1' } });
  const client = connect('http://node', {
    ...options,
    batch: false,
    timeoutMs: 30_000,
    async fetch(url, init) {
      if (String(url).includes('stuck')) return new Promise(() => {});
      const headers = { 'actorum-index': '1', etag: '"1"' };
      if (!String(url).includes('/actors/a/')) return Response.json({ index: 1, id: '1' }, { headers });
      await sleep(1);
      if (String(url).includes('outdated')) return refuse(503, { text: 'the database does not respond' });
      if (String(url).includes('blocked')) return refuse(429, { overloaded: true, blocked: true });
      const waitMs = Math.max(0, node.freeAtMs - performance.now()) + node.stepMs;
      const leftMs = Number(new Headers(init?.headers).get('actorum-timeout-ms'));
      if (waitMs > 0.7 * Math.min(5000, leftMs)) return refuse(429, { overloaded: true });
      node.freeAtMs = performance.now() + waitMs;
      node.numbers.push(JSON.parse(String(init?.body)).number);
      node.mostOpen = Math.max(node.mostOpen, ++node.open);
      await sleep(waitMs);
      node.open -= 1;
      return Response.json({ index: 1, status: 'active', value: 'idle', context: {}, emitted: [] });
    },
  });
  const send = (id: string | number, number = 0, call = {}) =>
    outcomeOf(client.session().actor('a', `${id}`).send({ type: 'ADD', number }, call));
  return { node, client, send };
}

/** Starts a call every `gapMs`, whether or not earlier ones have ended. */
async function offer(count: number, gapMs: number, start: (number: number) => Promise<string>) {
  const calls = [];
  for (let number = 0; number < count; number += 1) {
    calls.push(start(number));
    await vi.advanceTimersByTimeAsync(gapMs);
  }
  return calls;
}

it.each([
  { actors: 300, options: {}, open: 128 },
  { actors: 1, options: {}, open: 64 },
  { actors: 300, options: { maxOpenCalls: 150 }, open: 150 },
  { actors: 1, options: { maxOpenCalls: 1 }, open: 1 },
])('serves a long burst to $actors actors in order, $open calls at a time', async (given) => {
  const { node, send } = createNode(given.options);
  const calls = times(300, (number) => send(number % given.actors, number));
  expect(await tally(calls, 6500)).toEqual({ served: 300 });
  expect([node.mostOpen, node.numbers]).toEqual([given.open, times(300, (number) => number)]);
});

it('serves a long burst through one handle', async () => {
  const actor = createNode().client.actor('a', '1');
  const calls = times(400, () => outcomeOf(actor.send({ type: 'ADD' })));
  expect(await tally(calls, 8500)).toEqual({ served: 400 });
});

it.each([120, ...soakOnly(900)])(
  'serves an import with steps of %d ms, which the node often refuses',
  async (stepMs) => {
    const { node, send } = createNode();
    node.stepMs = stepMs;
    expect(await tally(times(100, send), 110 * stepMs + 3000)).toEqual({ served: 100 });
  },
);

it('serves an import and the calls that keep arriving behind it', async () => {
  const { node, send } = createNode();
  node.stepMs = 25;
  const calls = [...times(200, send), ...(await offer(400, 16, (number) => send(`later${number}`)))];
  expect(await tally(calls, 10_000)).toEqual({ served: 600 });
});

it('with a deadline, refuses an open loop, keeps the goodput, and recovers', async () => {
  const { node, send } = createNode({ deadlineMs: 5000 });
  node.stepMs = 50;
  const start = (number: number) => send(number % 100);
  await offer(300, 20, start);
  const steady = await offer(500, 20, start);
  await offer(50, 100, start);
  expect(await tally(await offer(20, 100, start), 1000)).toEqual({ served: 20 });
  const { served = 0, unknown } = await tally(steady, 0);
  expect([served > 190, unknown]).toEqual([true, undefined]);
});

it('fails a full queue within the default deadline of an outage, and then serves again', async () => {
  const { send } = createNode();
  const calls = times(500, (id) => send(`stuck${id}`));
  expect(await tally(calls, 4700)).toEqual({});
  expect(await tally(calls, 301)).toEqual({ unknown: 128, unsent: 372 });
  expect(await tally(times(50, send), 3100)).toEqual({ served: 50 });
  expect(vi.getTimerCount()).toBe(0);
});

it('tells the calls that it has not sent why the others have failed', async () => {
  const { client } = createNode({ maxOpenCalls: 2 });
  const calls = times(100, (id) => client.actor('a', `outdated${id}`).send({ type: 'ADD' }));
  expect(Object.keys(await tally(calls.map(outcomeOf), 11_000)).sort()).toEqual(['refused', 'unsent']);
  await expect(calls.at(-1)).rejects.toThrow(/not sent.*5000 ms.*503 the database does not respond/);
});

it('starts no retry that its deadline could interrupt', async () => {
  const refuse = () => Response.json({ applied: false }, { status: 503 });
  const calls = times(20, (number) => {
    const client = connect('http://node', { fetch: () => sleep(240).then(refuse) });
    return outcomeOf(client.put('x', 1, { deadlineMs: 1000 + 20 * number }));
  });
  expect(await tally(calls, 1500)).toEqual({ refused: 20 });
});

it('lets a call with a deadline wait through a stall', async () => {
  const { send } = createNode({ maxOpenCalls: 1 });
  const calls = [send('stuck', 0, { deadlineMs: 8000 }), send('a'), send('b', 0, { deadlineMs: 20_000 })];
  expect(await tally(calls, 11_000)).toEqual({ unknown: 1, unsent: 1, served: 1 });
});

it('counts the wait for an explicit deadline, a signal and close()', async () => {
  const { client, send } = createNode();
  const controller = new AbortController();
  const burst = times(500, send);
  expect(await tally([send('x', 0, { deadlineMs: 100 })], 105)).toEqual({ unsent: 1 });
  const aborted = send('y', 0, { signal: controller.signal });
  controller.abort();
  expect(await tally([aborted], 0)).toEqual({ unsent: 1 });
  client.close();
  expect(await tally(burst, 0)).toEqual({ served: 5, unknown: 128, unsent: 367 });
});

it('does not pass the places of aborted calls through the whole queue', async () => {
  const { send } = createNode();
  const controllers = times(500, () => new AbortController());
  const calls = controllers.map(({ signal }, id) => send(`stuck${id}`, 0, { signal }));
  for (const controller of controllers) {
    await vi.advanceTimersByTimeAsync(1);
    controller.abort();
  }
  expect(await tally(calls, 0)).toEqual({ unknown: 128, unsent: 372 });
  const other = [send('other', 0, { deadlineMs: 10_000 })];
  expect([await tally(other, 5400), await tally(other, 200)]).toEqual([{}, { served: 1 }]);
});

it('keeps the place of a call that is aborted while it waits for its batch', async () => {
  const client = connect('http://node', { maxOpenCalls: 3, fetch: () => new Promise(() => {}) });
  const controllers = times(20, () => new AbortController());
  const calls = [];
  for (const [id, { signal }] of controllers.entries()) {
    calls.push(outcomeOf(client.put(`k${id}`, 1, { signal })));
    await vi.advanceTimersByTimeAsync(0);
  }
  for (const controller of controllers) {
    controller.abort();
    await vi.advanceTimersByTimeAsync(0);
  }
  expect(await tally(calls, 0)).toEqual({ unknown: 3, unsent: 17 });
  client.close();
});

it('frees the place of an aborted call when its response arrives', async () => {
  const { node, send } = createNode({ maxOpenCalls: 1 });
  node.stepMs = 300;
  const controller = new AbortController();
  const calls = [send('a', 0, { signal: controller.signal }), send('b')];
  await vi.advanceTimersByTimeAsync(10);
  controller.abort();
  expect(await tally(calls, 0)).toEqual({ unknown: 1 });
  expect([await tally(calls, 600), node.mostOpen]).toEqual([{ unknown: 1, served: 1 }, 1]);
  expect(vi.getTimerCount()).toBe(0);
});

it('cancels an aborted call when its client is closed', async () => {
  const { client, send } = createNode();
  void send('stuck', 0, { deadlineMs: 100 });
  await vi.advanceTimersByTimeAsync(200);
  client.close();
  expect(vi.getTimerCount()).toBe(0);
});

it('gives a freed place of a key to its next call, while another one is still open', async () => {
  let count = 0;
  const fetch = () => sleep(count++ === 0 ? 900 : 10).then(() => Response.json({ index: 1 }));
  const client = connect('http://node', { batch: false, maxOpenCalls: 4, fetch });
  const calls = times(20, (number) => outcomeOf(client.put('x', number)));
  expect([await tally(calls, 300), await tally(calls, 700)]).toEqual([{ served: 19 }, { served: 20 }]);
});

it('restarts a default deadline while earlier calls complete, but only once for later ones', async () => {
  const fetch = (url: unknown) =>
    sleep(Number(String(url).split('/').at(-1))).then(() => Response.json({ index: 1 }));
  const client = connect('http://node', { batch: false, timeoutMs: 30_000, fetch });
  const put = (ms: number) => outcomeOf(client.put(`${ms}`, 1));
  expect(await tally([4000, 8000, 12_000, 16_000].map(put), 16_100)).toEqual({ served: 4 });
  expect(await tally([12_000, 8000, 4000].map(put), 10_100)).toEqual({ served: 2, unknown: 1 });
});

it('serves other actors beside a stuck one', async () => {
  const { client, send } = createNode();
  void times(300, () => send('stuck'));
  expect(await tally([send('other')], 22)).toEqual({ served: 1 });
  client.close();
});

it.each(['outdated', 'blocked'])('serves other calls while many for %s actors retry', async (kind) => {
  const { send } = createNode({ maxOpenCalls: 8 });
  const retried: Promise<string>[] = [];
  const others = await offer(150, 50, (id) => {
    retried.push(send(`${kind}${id}`));
    return send(id);
  });
  expect(await tally(others, 1500)).toEqual({ served: 150 });
  expect(await tally(retried, 5000)).toEqual({ refused: 150 });
});

it('retries a call ahead of a long queue', async () => {
  let failures = 1;
  const client = connect('http://node', {
    batch: false,
    maxOpenCalls: 2,
    async fetch() {
      await sleep(100);
      return failures-- > 0
        ? Response.json({ applied: false }, { status: 503 })
        : Response.json({ index: 1 });
    },
  });
  const calls = times(200, (id) => outcomeOf(client.put(`k${id}`, 1)));
  expect(await tally(calls, 11_000)).toEqual({ served: 200 });
});

it('lets reads, actors and leases pass a queue of writes', async () => {
  const { client } = createNode();
  void times(150, (id) => outcomeOf(client.put(`stuck${id}`, 1)));
  const lease = client.lease().then((granted) => granted.renew());
  const calls = [client.get('x'), client.actor('a', '1').send({ type: 'ADD' }), lease];
  expect(await tally(calls.map(outcomeOf), 22)).toEqual({ served: 3 });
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
  const refusals: (string | null)[] = [];
  const enter = () => window.enter({ lane: 'writes', target: 'x' });
  times(MAX_CALLS - 1, enter);
  for (const _ of [1, 2]) enter().acquire((refusal) => refusals.push(refusal), 0, true);
  expect(refusals).toEqual([null, expect.stringContaining('100000 calls')]);
});

it('keeps its limits, and loses no place, whatever the calls do', async () => {
  const step = fc.record({
    action: fc.constantFrom('enter', 'enter', 'retry', 'leaveSeries', 'end'),
    at: fc.nat(),
    length: fc.constantFrom(0, 1_000_000),
  });
  const property = fc.property(fc.array(step, { minLength: 30, maxLength: 80 }), (steps) => {
    const window = new CallWindow(6);
    let calls: { readonly ticket: Ticket; readonly target: string; length: number }[] = [];
    const end = (ticket: Ticket) => {
      ticket.end();
      calls = calls.filter((call) => call.ticket !== ticket);
    };
    for (const { action, at, length } of steps) {
      const call = calls[at % calls.length];
      if (action === 'enter') {
        const target = `${at % 3}`;
        const ticket = window.enter({ lane: 'writes', target, series: at % 5 === 0 ? target : undefined });
        calls.push({ ticket, target, length });
        ticket.acquire(() => {}, length, false);
      } else if (call !== undefined && action === 'end') end(call.ticket);
      else if (call?.ticket.hasPlace && action === 'leaveSeries') call.ticket.leaveSeries();
      else if (call?.ticket.hasPlace) {
        call.ticket.release('failed');
        call.length = length;
        call.ticket.acquire(() => {}, length, true);
      }
      const open = calls.filter(({ ticket }) => ticket.hasPlace);
      const mostOfTarget = Math.max(
        ...times(3, (id) => open.filter(({ target }) => target === `${id}`).length),
      );
      const large = open.filter((one) => one.length > 0).length;
      expect(open.length <= 6 && mostOfTarget <= 3 && large <= 4).toBe(true);
    }
    while (calls.length > 0) end(calls.find(({ ticket }) => ticket.hasPlace)!.ticket);
    expect(vi.getTimerCount()).toBe(0);
  });
  await fc.assert(property, { numRuns: 100 * MORE });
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
