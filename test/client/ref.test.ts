import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { useSelector } from '@xstate/react';
import * as fc from 'fast-check';
import { parseHTML } from 'linkedom';
import { createElement } from 'react';
import { createRoot } from 'react-dom/client';
import { firstValueFrom, from } from 'rxjs';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import {
  type ActorRefFrom,
  assign,
  createActor,
  createMachine,
  emit,
  setup,
  toPromise,
  waitFor,
} from 'xstate';
import { withoutTypes } from '../../machines/util/json-text.ts';
import { type ConnectOptions, connect, type RefusedEvent } from '../../src/client/index.ts';
import { plainText, revive, richText } from '../../src/client/wire/rich-json.ts';
import { NamedTimers } from '../../src/core/platform/clock.ts';
import { StreamDisclosure } from '../../src/server/http/disclosure.ts';
import { type EmbeddedNode, startNode } from '../../src/server/index.ts';
import { ownNodes, sharedStore } from '../server/own-nodes.ts';
import { MORE } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';

ignoreStalls();

const lamp = createMachine({
  id: 'lamp',
  initial: 'new',
  output: { hours: 3 },
  states: {
    new: { on: { GO: 'off' } },
    off: {
      tags: 'dark',
      meta: { label: 'Off' },
      initial: 'cold',
      states: { cold: { tags: 'safe', meta: { degrees: 20 } } },
      on: { GO: 'on', 'dim.*': { actions: () => {} } },
    },
    on: { type: 'final' },
  },
});
const notes = setup({
  types: {
    context: {} as { items: unknown[] },
    events: {} as { type: 'ADD'; item: unknown } | { type: 'BREAK' } | { type: 'UNKNOWN' },
    emitted: {} as { type: 'added'; item: unknown },
  },
}).createMachine({
  id: 'notes',
  context: { items: [] },
  initial: 'open',
  states: {
    open: {
      on: {
        ADD: {
          actions: [
            assign({ items: ({ context, event }) => [...context.items, event.item] }),
            emit(({ event }) => ({ type: 'added', item: event.item })),
          ],
        },
        BREAK: 'breaking',
      },
    },
    breaking: {
      after: {
        1: {
          actions: () => {
            throw new Error('a bug');
          },
        },
      },
    },
  },
});
const actors = {
  lamp,
  notes,
  forgetful: createMachine({ ...notes.config, meta: { history: 0 } } as never),
  echo: createMachine({ on: { A: { actions: emit(({ event }) => event) } } }),
  explicit: createMachine({ meta: { creation: 'explicit' }, context: ({ input }) => input as object }),
};

const dataDir = mkdtempSync(join(tmpdir(), 'actorum-ref-'));
let node: EmbeddedNode<typeof actors>;
beforeAll(async () => {
  node = await startNode({
    ...(await sharedStore(dataDir)),
    http: '127.0.0.1:0',
    actors,
    logLevel: 'silent',
  });
});
afterAll(async () => {
  await node?.stop();
  rmSync(dataDir, { recursive: true, force: true });
});

/** A client with a network that the test can cut. */
function client(url = node.url, options: ConnectOptions = {}) {
  const net = {
    isDown: false,
    losesAnswers: false,
    asked: [] as string[],
    streams: new Set<AbortController>(),
    /** The text that has arrived on all streams. */
    heard: '',
  };
  const overhear = () =>
    new TransformStream({
      transform(bytes, stream) {
        net.heard += Buffer.from(bytes);
        stream.enqueue(bytes);
      },
    });
  const cluster = connect(url, {
    deadlineMs: 60_000,
    timeoutMs: 60_000,
    async fetch(address, init) {
      if (net.isDown) throw new TypeError('fetch failed');
      const path = new URL(String(address)).pathname;
      net.asked.push(`${init?.method} ${path}`);
      const own = new AbortController();
      init?.signal?.addEventListener('abort', () => own.abort());
      own.signal.addEventListener('abort', () => net.streams.delete(own));
      if (path === '/actors') net.streams.add(own);
      const response = await fetch(address, { ...init, signal: own.signal });
      if (path === '/actors') return new Response(response.body?.pipeThrough(overhear()), response);
      if (!net.losesAnswers) return response;
      net.losesAnswers = false;
      throw new TypeError('fetch failed');
    },
    ...options,
  });
  onTestFinished(() => cluster.close());
  const cut = () => {
    net.isDown = true;
    for (const stream of net.streams) stream.abort();
  };
  return { cluster, net, cut };
}

const eventually = <T>(get: () => T) => expect.poll(get, { timeout: 30_000, interval: 25 });

test('the stock useSelector, waitFor and toPromise work, with one read and one stream', async () => {
  const { window, document } = parseHTML('<html><body></body></html>');
  vi.stubGlobal('window', window);
  onTestFinished(() => void vi.unstubAllGlobals());
  await node.send('lamp', 'a', { type: 'GO' });
  const { cluster, net } = client();
  const ref = await cluster.actor<typeof lamp>('lamp', 'a').ref();
  // A component that was written for a local actor.
  const Lamp = ({ actor }: { actor: ActorRefFrom<typeof lamp> }) =>
    `${useSelector(actor, (s) => s.matches('off'))} ${useSelector(ref.connection, (c) => c.status)}`;
  const box = document.createElement('p');
  const root = createRoot(box);
  root.render(createElement(Lamp, { actor: ref }));
  await eventually(() => box.textContent).toBe('true connected');
  expect(net.asked).toEqual(['GET /actors/lamp/a', 'POST /actors']);
  expect(ref.getSnapshot()).toBe(ref.getSnapshot());
  const ends = [waitFor(ref, (s) => s.matches('on')).then(({ value }) => value), toPromise(ref)];
  ref.send({ type: 'GO' });
  expect(await Promise.all(ends)).toEqual(['on', { hours: 3 }]);
  await eventually(() => box.textContent).toBe('false closed');
  root.unmount();
  expect(net.streams.size).toBe(0);
  expect(await toPromise(await cluster.actor('lamp', 'a').ref()), 'when it is done already').toEqual({
    hours: 3,
  });
  const { unsubscribe } = cluster.actor('lamp', 'a').subscribe({ next() {} });
  unsubscribe();
  // React looks at the window once more.
  await new Promise((resolve) => setTimeout(resolve, 20));
});

test('a snapshot behaves like that of a local actor', async () => {
  const local = createActor(lamp).start();
  local.send({ type: 'GO' });
  const actor = client().cluster.actor<typeof lamp>('lamp', 'b');
  const answers = (
    s: Pick<ReturnType<typeof local.getSnapshot>, 'matches' | 'hasTag' | 'getMeta' | 'can'>,
  ) => [
    ['off', 'on', 'off.cold', 'off.hot', { off: 'cold' }].map((state) => s.matches(state as never)),
    ['dark', 'safe', 'other'].map((tag) => s.hasTag(tag)),
    ['GO', 'STOP'].map((type) => s.can({ type })),
    s.getMeta(),
  ];
  const remote = [
    await actor.send({ type: 'GO' }),
    (await actor.ref()).getSnapshot(),
    ...(await actor.history()),
  ];
  for (const snapshot of remote) expect(answers(snapshot)).toEqual(answers(local.getSnapshot()));
  expect(['dim.up', 'dimmer'].map((type) => remote[0]?.can({ type }))).toEqual([true, false]);
});

test('dates and maps survive in both directions, and plain clients get plain JSON', async () => {
  const item = new Map<unknown, unknown>([[new Date(5), new Set([7n, Number.NaN, [undefined], 'a\tb'])]]);
  const actor = client().cluster.actor<typeof notes>('notes', 'rich');
  const ref = await actor.ref();
  const added = new Promise((resolve) => ref.on('added', resolve));
  expect((await actor.send({ type: 'ADD', item })).context.items).toEqual([item]);
  expect(await added).toEqual({ type: 'added', item });
  expect(ref.getSnapshot().context.items).toEqual([item]);
  expect((await actor.history()).at(-1)?.event).toEqual({ type: 'ADD', item });
  expect((await actor.pause()).context.items).toEqual([item]);
  expect((await waitFor(ref, (s) => s.isPaused)).status).toBe('active');
  expect((await node.resume('notes', 'rich')).context.items).toEqual([item]);
  for (const path of ['', '/history']) {
    const text = await (await fetch(`${node.url}/actors/notes/rich${path}`)).text();
    expect(text).toContain('"items":[[["1970-01-01T00:00:00.005Z",["7",null,[null],"a\\tb"]]]]');
    expect(text).not.toContain('$types');
  }
});

test('any value round-trips through rich JSON, which is its plain JSON plus type annotations', async () => {
  const options = { withDate: true, withMap: true, withSet: true, withBigInt: true };
  const key = fc.constantFrom('a', '', '$types', '0', '\t', 'length');
  const leaves = [
    fc.string(),
    fc.integer(),
    fc.constantFrom(null, 1 / 0, 0 / 0, /a\/b/gi, new Uint8Array([1, 2])),
  ];
  await fc.assert(
    fc.property(fc.anything({ ...options, key, values: leaves }), (value) => {
      for (const event of [{ value }, { $types: value }]) {
        const text = richText(event);
        expect(revive(JSON.parse(text))).toEqual(event);
        expect(withoutTypes(text)).toBe(plainText(event));
      }
    }),
    { numRuns: 300 * MORE },
  );
});

test('an AggregateError keeps its errors in an event and in a snapshot', async () => {
  const item = new AggregateError([new RangeError('too far'), new Date(5)], 'all failed');
  const actor = client().cluster.actor<typeof notes>('notes', 'errors');
  const { errors } = (await actor.send({ type: 'ADD', item })).context.items[0] as AggregateError;
  expect(errors).toMatchObject([{ name: 'RangeError', message: 'too far' }, new Date(5)]);
});

test.each([
  [['Date', 'item']],
  [['Map', '__proto__']],
  [['Set', 'constructor', 'prototype']],
  [['Function', 'item']],
  [['Date']],
  [['$types', '[]']],
  [7],
])('a node refuses the type %j, which does not fit the body', async (entry) => {
  const answer = await fetch(`${node.url}/actors/notes/wrong`, {
    method: 'POST',
    headers: { 'content-type': 'application/vnd.actorum+json' },
    body: JSON.stringify({ type: 'ADD', item: 'x', $types: [entry] }),
  });
  expect([answer.status, await answer.text()]).toEqual([400, expect.stringContaining('does not fit')]);
});

test('a node rejects values that are expensive to parse, and accepts their usual forms', async () => {
  const actor = client().cluster.actor<typeof notes>('notes', 'costly');
  for (const item of [/a/, 10n ** 1000n, new URL(`https://${'a.'.repeat(200)}example/`)])
    await expect(actor.send({ type: 'ADD', item })).rejects.toMatchObject({ status: 400 });
  const long = 'a'.repeat(500);
  const item = [-(10n ** 999n), new URL(`https://a.example/${long}`), new URL(`data:,${long}`)];
  expect((await actor.send({ type: 'ADD', item })).context.items).toEqual([item]);
});

test("an event's own field $types stays data", async () => {
  const actor = client().cluster.actor('echo', 'a');
  const plain = { type: 'A', n: '1', $types: [['BigInt', 'n']] };
  const events = [plain, { ...plain, $types: { at: new Date(1) } }];
  const answers = [await actor.send(plain), await node.send('echo', 'a', events[1] as never)];
  expect(answers.flatMap(({ emitted }) => emitted)).toEqual(events);
  expect((await actor.history()).map(({ event }) => event)).toEqual(events);
  const answer = await fetch(`${node.url}/actors/echo/a/history?limit=1`);
  expect(await answer.json()).toMatchObject({ items: [{ event: plain, emitted: [plain] }] });
});

test('a queued event gets its sequence number only when it is sent, so the cluster still deduplicates it', async () => {
  const sent: string[] = [];
  const { cluster } = client(node.url, {
    batch: false,
    fetch(address, init) {
      const headers = new Headers(init?.headers);
      sent.push(`${headers.get('idempotency-key')?.split('-')[1]} from ${headers.get('idempotency-floor')}`);
      return fetch(address, init);
    },
  });
  const actor = cluster.actor<typeof notes>('notes', 'queue');
  await Promise.all([1, 2, 3].map((item) => actor.send({ type: 'ADD', item })));
  expect(sent).toEqual(['1 from 1', '2 from 2', '3 from 3']);
});

test('events keep their order through an outage, each is applied once, and no snapshot is missed', async () => {
  const { cluster, net, cut } = client();
  const ref = await cluster.actor<typeof notes>('notes', 'outage').ref();
  const [lengths, refused] = [[] as number[], [] as RefusedEvent<typeof notes>[]];
  ref.select(({ context }) => context.items.length).subscribe((length) => lengths.push(length));
  ref.onRefused((one) => refused.push(one));
  await eventually(() => ref.connection.getSnapshot().status).toBe('connected');
  cut();
  await node.send('notes', 'outage', { type: 'ADD', item: 'other' });
  ref.send({ type: 'ADD', item: 1 });
  ref.send({ type: 'UNKNOWN' });
  for (const item of [2, 3]) ref.send({ type: 'ADD', item });
  await eventually(ref.connection.getSnapshot).toEqual({ status: 'reconnecting', pending: 4 });
  Object.assign(net, { isDown: false, losesAnswers: true });
  await eventually(ref.connection.getSnapshot).toEqual({ status: 'connected', pending: 0 });
  await eventually(() => lengths).toEqual([1, 2, 3, 4]);
  expect(ref.getSnapshot().context.items).toEqual(['other', 1, 2, 3]);
  expect(refused).toMatchObject([
    { event: { type: 'UNKNOWN' }, error: { status: 409, accepts: ['ADD', 'BREAK'] } },
  ]);
});

test.each(['shows its result', 'is stopped'])('an event is pending until the ref %s', async (ending) => {
  let openStream = () => {};
  const opened = new Promise<void>((resolve) => {
    openStream = resolve;
  });
  const { cluster } = client(node.url, {
    async fetch(address, init) {
      if (String(address).endsWith('/actors')) await opened;
      return fetch(address, init);
    },
  });
  const actor = cluster.actor<typeof notes>('notes', ending);
  const ref = await actor.ref();
  const whenIdle: unknown[] = [];
  ref.send({ type: 'ADD', item: 1 });
  ref.connection.subscribe(({ pending }) => pending === 0 && whenIdle.push(ref.getSnapshot().context.items));
  // The handle sends this after the response to the first event.
  await actor.send({ type: 'ADD', item: 2 });
  expect(ref.connection.getSnapshot().pending).toBe(1);
  if (ending === 'is stopped') ref.stop();
  openStream();
  await eventually(() => whenIdle).toEqual([ending === 'is stopped' ? [] : [1]]);
});

test('a node stops preparing the streams of a client that has left', async () => {
  const { urls, ask } = await ownNodes(actors);
  const { open } = StreamDisclosure;
  const leaving = new AbortController();
  let left: Promise<unknown> | undefined;
  const spy = vi.spyOn(StreamDisclosure, 'open').mockImplementation(async (...given) => {
    leaving.abort();
    left ??= ask('PUT', '/actors/lamp/a', {});
    await left;
    return open(...given);
  });
  onTestFinished(() => spy.mockRestore());
  const subscribe = (type: string, signal: AbortSignal | null) => {
    const actors = Array.from({ length: 500 }, (_, id) => ({ type, id: `${id}` }));
    return fetch(`${urls[0]}/actors`, { method: 'POST', body: JSON.stringify({ actors }), signal });
  };
  await expect(subscribe('lamp', leaving.signal)).rejects.toThrow();
  // A later request of the same size shows that the first has had its time.
  await (await subscribe('notes', null)).body?.cancel();
  expect(spy.mock.calls.filter(([{ type }]) => type.name === 'lamp').length).toBeLessThan(500);
});

test('100 actors share their connections, each with its own cursor', async () => {
  const { cluster, net, cut } = client();
  const ids = Array.from({ length: 100 }, (_, i) => `many/${i}`);
  // A busy node may refuse some of 100 calls. Another client repeats them, so that they do not count as requests.
  const writer = client().cluster;
  await Promise.all(ids.map((id) => writer.actor('notes', id).create()));
  const refs = await Promise.all(ids.map((id) => cluster.actor<typeof notes>('notes', id).ref()));
  const seen = refs.map((ref) => {
    const items: unknown[] = [];
    ref.on('added', ({ item }) => items.push(item));
    return items;
  });
  const add = (round: number) =>
    Promise.all(ids.map((id) => writer.actor('notes', id).send({ type: 'ADD', item: id + round })));
  await add(1);
  await eventually(() => seen.flat().length).toBe(100);
  await eventually(() => net.streams.size).toBeLessThan(3);
  expect(net.asked.length).toBeLessThan(10);
  cut();
  await add(2);
  net.isDown = false;
  // The refusal of one actor leaves the others alone.
  const gone = new Promise((error) => cluster.actor('gone', 'a', { since: 1 }).subscribe({ error }));
  expect(await gone).toMatchObject({ status: 404 });
  await add(3);
  await eventually(() => seen).toEqual(ids.map((id) => [id + 1, id + 2, id + 3]));
  await eventually(() => net.streams.size).toBeLessThan(3);
  for (const ref of refs) ref.stop();
  expect(net.streams.size).toBe(0);
});

test('a ref shows a failure, continues after the repair, and ends with the deletion', async () => {
  const ref = await client().cluster.actor<typeof notes>('notes', 'failing').ref();
  const calls: unknown[] = [];
  const observer = {
    next: ({ status }: { status: string }) => calls.push(status),
    complete: () => calls.push('end'),
  };
  ref.subscribe({ ...observer, error: (error) => calls.push(error) });
  ref.send({ type: 'BREAK' });
  await expect(toPromise(ref)).rejects.toThrow('a bug');
  await node.replace('notes', 'failing', { value: 'open' });
  await node.delete('notes', 'failing');
  await eventually(() => calls).toEqual(['active', expect.any(Error), 'active', 'stopped', 'end']);
  expect(ref.getSnapshot()).toMatchObject({ value: 'open', context: { items: [] } });
});

test('a ref creates its actor, unless the type or the caller disables that', async () => {
  const { cluster } = client();
  await expect(cluster.actor('lamp', 'c').ref({ create: false })).rejects.toMatchObject({ status: 404 });
  await expect(cluster.actor('explicit', 'c').ref()).rejects.toThrow('ref({ input }) creates it');
  const both = [1, 2].map(() => cluster.actor('explicit', 'c').ref({ input: { at: new Date(1) } }));
  for (const ref of await Promise.all(both)) expect(ref.getSnapshot().context).toEqual({ at: new Date(1) });
  expect((await both[0])?.getSnapshot().getMeta()).toEqual({});
});

test('after a gap, a ref resumes from the current snapshot, and a missing actor gets no 410 for the deletion of another', async () => {
  const { set } = NamedTimers.prototype;
  const timers = vi.spyOn(NamedTimers.prototype, 'set').mockImplementation(function (
    this: NamedTimers,
    name,
    ms,
    then,
  ) {
    return set.call(this, name, /keep.(actors )?alive/.test(name) ? 50 : ms, then);
  });
  onTestFinished(() => timers.mockRestore());
  const own = await ownNodes(actors);
  const { cluster, net, cut } = client(own.urls[0]);
  const ref = await cluster.actor('forgetful', 'a').ref();
  const missing = firstValueFrom(from(cluster.actor('lamp', 'missing', { since: 0 }))).catch(
    (error) => error,
  );
  await eventually(() => ref.connection.getSnapshot().status).toBe('connected');
  // Both stores remember only the latest deletion among many names, and this name is among them.
  await own.ask('PUT', '/actors/lamp/1151570', {});
  const deletion = await own.ask('DELETE', '/actors/lamp/1151570');
  // A keep-alive advances the cursor of the missing actor, which comes second in the stream.
  const reached = () => Number([...net.heard.matchAll(/^reached: 1 (\d+)/gm)].at(-1)?.[1] ?? 0);
  await eventually(reached).toBeGreaterThanOrEqual(deletion.body.index);
  cut();
  for (const item of [1, 2]) await own.ask('POST', '/actors/forgetful/a', { type: 'ADD', item });
  await own.forgetRecentSteps();
  await own.restart();
  const lengths: number[] = [];
  ref.subscribe(({ context }) => lengths.push(context.items.length));
  net.isDown = false;
  await waitFor(ref, ({ context }) => context.items.length === 2);
  ref.send({ type: 'ADD', item: 3 });
  await waitFor(ref, ({ context }) => context.items.length === 3);
  expect(lengths).toEqual([2, 3]);
  await own.ask('PUT', '/actors/lamp/missing', {});
  expect(await missing).toMatchObject({ value: 'new' });
});

test('a plain client waits for a state, a tag or the end', async () => {
  const get = async (query: string, id = 'w') => {
    const answer = await fetch(`${node.url}/actors/lamp/${id}?${query}`);
    return { ...((await answer.json()) as object), code: answer.status };
  };
  const { index } = await node.create('lamp', 'w');
  expect(await get('state=new')).toMatchObject({ code: 200, value: 'new', index });
  expect(await get('state=on&wait=5')).toMatchObject({ code: 412, value: 'new', applied: false });
  expect(await get('wait=5', 'nobody')).toMatchObject({ code: 412 });
  const waits = [`state=off.cold&since=${index}`, `tag=safe&since=${index}`, 'status=done', 'wait=1m'].map(
    (query) => get(query),
  );
  for (let i = 0; i < 2; i += 1) await node.send('lamp', 'w', { type: 'GO' });
  const [off, done] = [
    { code: 200, value: { off: 'cold' } },
    { code: 200, output: { hours: 3 } },
  ];
  expect(await Promise.all(waits)).toMatchObject([off, off, done, done]);
  expect(await get(`tag=dark&since=${index}`), 'a state that has passed').toMatchObject(off);
  expect(await get('tag=dark')).toMatchObject({ code: 409, value: 'on', status: 'done' });
  expect(await get('state=of')).toMatchObject({
    code: 400,
    text: expect.stringContaining('new, off, off.cold, on'),
  });
  for (const query of ['tag=x', 'status=x', 'wait=soon', 'wait=1h'])
    expect(await get(query)).toMatchObject({ code: 400 });
});

test('the types of a ref and of an embedded node are inferred from the machine', () => {
  // Only the compiler reads this function.
  const typed = async () => {
    const ref = await connect().actor<typeof notes>('notes', 'a').ref();
    // @ts-expect-error: the machine has no such event
    ref.send({ type: 'ADDD' });
    // @ts-expect-error: the machine has no such state
    useSelector(ref, (s) => s.matches('opn'));
    // @ts-expect-error: the context has no such field
    await waitFor(ref, (s) => s.context.itemz);
    // @ts-expect-error: the node has no such type
    await node.send('note', 'a', { type: 'BREAK' });
    // @ts-expect-error: the event needs an item
    await node.send('notes', 'a', { type: 'ADD' });
    // @ts-expect-error: the output has no such field
    (await toPromise(await connect().actor<typeof counted>('counted', 'a').ref())).minutes;
  };
  const counted = setup({ types: { output: {} as { hours: number } } }).createMachine({
    output: { hours: 1 },
  });
  expect(typed).toBeTypeOf('function');
});
