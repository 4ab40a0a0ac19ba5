import { map, take, toArray } from 'rxjs';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { connect, type Entry } from '../../src/client/index.ts';
import { FakeCluster, settled, virtualTime } from './fake-cluster.ts';

let nodes: FakeCluster;
const client = () => connect(nodes.urls, { fetch: nodes.fetch });

beforeEach(() => {
  virtualTime();
  nodes = new FakeCluster();
});
afterEach(() => {
  vi.useRealTimers();
});

/** The values of a watch, as they arrive, and its end. */
function record(watch: ReturnType<ReturnType<typeof client>['watch']>) {
  const seen = { entries: [] as Entry<unknown>[], end: undefined as unknown };
  const subscription = watch.subscribe({
    next: (entry) => seen.entries.push(entry),
    error: (error) => {
      seen.end = error;
    },
    complete: () => {
      seen.end = 'complete';
    },
  });
  return Object.assign(seen, { subscription });
}

test('a watch shows the present state of a key, and then its changes', async () => {
  nodes.write('x', 'α');
  const watched = record(client().watch('x'));
  await vi.advanceTimersByTimeAsync(100);
  nodes.write('y', 'other');
  nodes.write('x', 'βγ');
  nodes.write('x', undefined);
  await vi.advanceTimersByTimeAsync(100);
  expect(watched.entries).toEqual([
    { key: 'x', value: 'α', index: 1, cursor: '1' },
    { key: 'x', value: 'βγ', index: 3, cursor: '3' },
    { key: 'x', value: undefined, index: 4, cursor: '4' },
  ]);
});

test('a watch keeps its prefix if the caller reuses the object', async () => {
  nodes.write('a/1', 1);
  nodes.write('b/1', 2);
  const target = { prefix: 'a/' };
  const watch = client().watch(target);
  target.prefix = 'b/';
  const watched = record(watch);
  await vi.advanceTimersByTimeAsync(100);
  expect(watched.entries.map(({ key }) => key)).toEqual(['a/1']);
});

test('a watch is an observable and an async iterable', async () => {
  nodes.write('x', 1);
  const watch = client().watch<number>('x');
  const doubled = watch.pipe(
    map(({ value = 0 }) => 2 * value),
    take(2),
    toArray(),
  );
  const all = new Promise((resolve) => doubled.subscribe(resolve));
  const loop = async () => {
    for await (const { value } of watch) if (value === 2) return value;
  };
  const looped = loop();
  await vi.advanceTimersByTimeAsync(100);
  expect(nodes.streams.size).toBe(2);
  nodes.write('x', 2);
  expect(await settled(all)).toEqual([2, 4]);
  expect(await settled(looped)).toBe(2);
  await vi.advanceTimersByTimeAsync(1);
  expect(nodes.streams.size).toBe(0);
});

test('a watch ends with its subscription, its signal, and the client', async () => {
  const cluster = client();
  const controller = new AbortController();
  const [one, two, three] = [
    record(cluster.watch('x')),
    record(cluster.watch('x', { signal: controller.signal })),
    record(cluster.watch('x')),
  ];
  await vi.advanceTimersByTimeAsync(100);
  expect(nodes.streams.size).toBe(3);
  one.subscription.unsubscribe();
  controller.abort();
  await vi.advanceTimersByTimeAsync(1);
  expect([one.end, two.end, three.end, nodes.streams.size]).toEqual([undefined, 'complete', undefined, 1]);
  cluster.close();
  await vi.advanceTimersByTimeAsync(1);
  expect([three.end, nodes.streams.size]).toEqual(['complete', 0]);
});

test('a watch moves from a node that no longer has the changes to one that has them', async () => {
  const watched = record(client().watch('x', { since: 0 }));
  await vi.advanceTimersByTimeAsync(100);
  const [first] = nodes.streams;
  for (const url of nodes.urls) if (url !== first?.node) nodes.historyOf[url] = 2;
  nodes.cut();
  nodes.write('x', 1);
  nodes.write('x', 2);
  await vi.advanceTimersByTimeAsync(1000);
  expect(watched.entries.map(({ value }) => value)).toEqual([1, 2]);
  // Later it is the other way round. The others respond only when the first one has refused.
  for (const url of nodes.urls) nodes.historyOf[url] = url === first?.node ? 3 : 0;
  nodes.faultOf = ({ node }) => {
    if (node === first?.node) nodes.faultOf = () => undefined;
    return node === first?.node ? undefined : 'busy';
  };
  nodes.cut();
  nodes.write('x', 3);
  await vi.advanceTimersByTimeAsync(1000);
  expect(watched.entries.map(({ value }) => value)).toEqual([1, 2, 3]);
});

test.each(['busy', 'unrouted'] as const)('after a gap, a watch shows what differs (%s)', async (fault) => {
  for (const key of ['a/gone', 'a/changed', 'a/same']) nodes.write(key, 1);
  const [all, one] = [record(client().watch({ prefix: 'a/' })), record(client().watch('a/gone'))];
  await vi.advanceTimersByTimeAsync(100);
  for (const url of nodes.urls) nodes.historyOf[url] = 5;
  nodes.cut();
  nodes.write('a/gone', undefined);
  nodes.write('a/changed', 2);
  // The new list fails for longer than its deadline.
  nodes.faultOf = ({ headers }) => (headers.has('last-event-id') ? undefined : fault);
  await vi.advanceTimersByTimeAsync(12_000);
  nodes.faultOf = () => undefined;
  await vi.advanceTimersByTimeAsync(3000);
  nodes.write('a/new', 3);
  await vi.advanceTimersByTimeAsync(100);
  expect(all.entries.slice(3)).toEqual([
    { key: 'a/changed', value: 2, index: 5, cursor: '3' },
    { key: 'a/gone', value: undefined, index: 5, cursor: '3' },
    { key: 'a/new', value: 3, index: 6, cursor: '6' },
  ]);
  expect(one.entries.map(({ value }) => value)).toEqual([1, undefined]);
});

test.each([0, 1, 2])(
  'a watch that continues after a gap fails with status 410, with %i nodes down',
  async (count) => {
    for (const url of nodes.urls) nodes.historyOf[url] = 2;
    nodes.faultOf = ({ node }) => (nodes.urls.indexOf(node) < count ? 'refused' : undefined);
    const watched = record(client().watch('x', { since: 1 }));
    await vi.advanceTimersByTimeAsync(2000);
    expect(watched.end).toMatchObject({ status: 410, applied: false });
  },
);

test('an idle watch can resume although its last change has left the history', async () => {
  const watched = record(client().watch('x'));
  await vi.advanceTimersByTimeAsync(100);
  for (let i = 0; i < 10; i += 1) nodes.write('y', i);
  nodes.keepAlive();
  await vi.advanceTimersByTimeAsync(1);
  for (const url of nodes.urls) nodes.historyOf[url] = 10;
  nodes.cut();
  nodes.write('x', '\u2028id: 1');
  await vi.advanceTimersByTimeAsync(1000);
  expect(watched.entries.map(({ value }) => value)).toEqual([undefined, '\u2028id: 1']);
  expect(watched.end).toBeUndefined();
});

test('a silent connection is replaced', async () => {
  const watched = record(client().watch('x'));
  await vi.advanceTimersByTimeAsync(100);
  const [silent] = nodes.streams;
  await vi.advanceTimersByTimeAsync(60_000);
  expect(nodes.streams.size).toBe(1);
  expect(nodes.streams.has(silent as never)).toBe(false);
  nodes.write('x', 1);
  await vi.advanceTimersByTimeAsync(1);
  expect(watched.entries).toHaveLength(2);
});

test.each(Array.from({ length: 50 }, (_, i) => i))(
  'lost connections and slow lists hide no change and repeat none (seed %i)',
  async (seed) => {
    const prng = virtualTime(seed);
    const keys = ['a/1', 'a/2', 'a/3', 'b/1'];
    const change = () => nodes.write(prng.pick(keys), prng.chance(0.3) ? undefined : prng.below(1000));
    for (let i = 0; i < 6; i += 1) change();
    nodes.pageSize = 1;
    nodes.faultOf = () => (prng.chance(0.3) ? prng.pick(['refused', 'busy', 'cut'] as const) : undefined);
    const watched = record(client().watch({ prefix: 'a/' }));
    for (let i = 0; i < 40; i += 1) {
      await vi.advanceTimersByTimeAsync(prng.below(20));
      if (prng.chance(0.5)) change();
      if (prng.chance(0.2)) nodes.cut();
    }
    nodes.faultOf = () => undefined;
    await vi.advanceTimersByTimeAsync(5000);
    for (const key of keys.slice(0, 3)) {
      const indices = watched.entries.filter((entry) => entry.key === key).map(({ index }) => index);
      const written = nodes.log.flatMap((write, i) => (write.key === key ? [i + 1] : []));
      // The first one is the present state. It is missing if the key did not exist.
      const first = indices[0] ?? Number.POSITIVE_INFINITY;
      expect(indices).toEqual(written.filter((index) => index >= first));
      expect(watched.entries.findLast((entry) => entry.key === key)?.value).toBe(nodes.at(key).value);
    }
  },
);

test('a slow consumer applies back-pressure, keeps its connection, and can exit its loop while it waits', async () => {
  const cluster = client();
  const loop = cluster.watch('x', { since: 0 })[Symbol.asyncIterator]();
  const first = loop.next();
  await vi.advanceTimersByTimeAsync(100);
  nodes.write('x', 1);
  expect((await settled(first)).value).toMatchObject({ value: 1 });
  const [stream] = nodes.streams;
  nodes.write('x', 2);
  await vi.advanceTimersByTimeAsync(60_000);
  // The client has not read the second write, and the pause was no silence of the node.
  expect([cluster.index, ...nodes.streams]).toEqual([1, stream]);
  expect((await settled(loop.next())).value).toMatchObject({ value: 2 });
  const waiting = loop.next();
  await vi.advanceTimersByTimeAsync(100);
  await settled(loop.return?.() as Promise<unknown>);
  expect([(await waiting).done, nodes.streams.size]).toEqual([true, 0]);
});
