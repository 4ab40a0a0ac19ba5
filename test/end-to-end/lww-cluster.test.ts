import { afterEach, expect, it } from 'vitest';
import { SOAK } from '../support/more.ts';
import { PipedCluster } from './cluster.ts';
import type { Body } from './node-process.ts';

let cluster: PipedCluster;

afterEach(() => cluster.killAll());

const ARGS = ['--workload', 'lww-kv', '--gossip-interval-ms', '50'];

async function start(names: readonly string[], ...args: readonly string[]): Promise<PipedCluster> {
  cluster = new PipedCluster(names, [...ARGS, ...args]);
  await cluster.startAll();
  return cluster;
}

async function startProcesses(names: readonly string[], ...args: readonly string[]): Promise<PipedCluster> {
  cluster = new PipedCluster(names, [...ARGS, ...args]);
  cluster.needsProcesses = true;
  await cluster.startAll();
  return cluster;
}

const read = (key = 'x') => ({ type: 'vv_read', key });
const write = (value: unknown, context: unknown = {}, key = 'x') => ({
  type: 'vv_write',
  key,
  value,
  context,
});
const valuesOf = (body: Body): unknown[] =>
  (body.values as { value: unknown }[]).map(({ value }) => value).sort();
const vcsOf = (body: Body): object[] => (body.values as { vc: object }[]).map(({ vc }) => vc);

it('writes of one client on both sides of a partition have different events, and both values survive', async () => {
  const { ask, until } = bound(await start(['n1', 'n2']));
  cluster.cut('n1', 'n2');
  const here = await ask('c1', 'n1', write('here'));
  const there = await ask('c1', 'n2', write('there'));
  expect(here.vc).not.toEqual(there.vc);
  cluster.heal();
  const isWhole = (body: Body) => valuesOf(body).length === 2;
  const [one, two] = [await until('c1', 'n1', read(), isWhole), await until('c1', 'n2', read(), isWhole)];
  expect(one).toEqual(two);
  expect(valuesOf(one)).toEqual(['here', 'there']);
  expect(one.conflict).toBe(true);
  // A client that has read both values can replace both, at either node.
  const context = Object.assign({}, ...vcsOf(one)) as object;
  await ask('c2', 'n2', write('both', context));
  expect(valuesOf(await until('c1', 'n1', read(), (body) => valuesOf(body).length === 1))).toEqual(['both']);
});

it('a killed node restarts empty, gets all data from its peer, and uses no event twice', async () => {
  const { ask, until } = bound(await startProcesses(['n1', 'n2'], '--mode', 'vv'));
  const first = await ask('c1', 'n1', write('before'));
  await until('c1', 'n2', read(), (body) => valuesOf(body).length === 1);
  await cluster.kill('n1');
  await cluster.start('n1');
  const second = await ask('c1', 'n1', write('after'));
  expect(Object.keys(second.vc as object)).not.toEqual(Object.keys(first.vc as object));
  const whole = await until('c1', 'n1', read(), (body) => valuesOf(body).length === 2);
  expect(valuesOf(whole)).toEqual(['after', 'before']);
  expect(await until('c1', 'n2', read(), (body) => valuesOf(body).length === 2)).toEqual(whole);
  // The mode belongs to the node, and is set by its arguments.
  expect(await ask('c1', 'n1', { type: 'kv_read', key: 'x' })).toMatchObject({
    conflict: true,
  });
});

it.runIf(SOAK)(
  'a context with events that a node has not received yet is applied when they arrive',
  async () => {
    const { ask, until } = bound(await start(['n1', 'n2']));
    cluster.cut('n1', 'n2');
    const { vc } = await ask('c1', 'n1', write('first'));
    await ask('c1', 'n2', write('second', vc));
    expect(valuesOf(await ask('c1', 'n2', read()))).toEqual(['second']);
    cluster.heal();
    expect(valuesOf(await until('c1', 'n1', read(), (body) => !valuesOf(body).includes('first')))).toEqual([
      'second',
    ]);
    expect(valuesOf(await ask('c1', 'n2', read()))).toEqual(['second']);
  },
);

it('a brief clock jump affects only the timestamps of the key that was written during it', async () => {
  const { ask } = bound(await start(['n1'], '--mode', 'lww', '--allow-faults'));
  const stampOf = async (key: string, offsetMs: number) => {
    await ask('c1', 'n1', { type: 'inject', clock_offset_ms: offsetMs });
    return (await ask('c1', 'n1', { type: 'write', key, value: 1 })).ts as number;
  };
  const wrong = await stampOf('x', 3_600_000);
  expect(await stampOf('y', 0)).toBeLessThan(wrong);
  expect(await stampOf('x', 0)).toBeGreaterThan(wrong);
});

it('a key refuses the 101st write without a context', async () => {
  const { ask } = bound(await start(['n1'], '--mode', 'vv'));
  for (let value = 0; value < 100; value += 1) await ask('c1', 'n1', write(value));
  expect(await ask('c1', 'n1', write(100))).toMatchObject({ type: 'error', code: 11 });
  expect(valuesOf(await ask('c1', 'n1', read()))).toHaveLength(100);
});

it.runIf(SOAK)('a deletion reaches all nodes, and does not delete a concurrent write', async () => {
  const { ask, until } = bound(await start(['n1', 'n2', 'n3'], '--tombstone-grace-ms', '0'));
  const { vc } = await ask('c1', 'n1', write('old'));
  await until('c1', 'n2', read(), (body) => valuesOf(body).length === 1);
  cluster.cut('n2', 'n1');
  cluster.cut('n2', 'n3');
  await ask('c2', 'n2', write('new', vc));
  await ask('c1', 'n1', { type: 'vv_delete', key: 'x', context: vc });
  expect(valuesOf(await ask('c1', 'n1', read()))).toEqual([]);
  cluster.heal();
  for (const name of ['n1', 'n2', 'n3']) {
    expect(valuesOf(await until('c1', name, read(), (body) => valuesOf(body).includes('new')))).toEqual([
      'new',
    ]);
  }
});

it('a node replies to all requests and exits when its input ends, even without its peers', async () => {
  const { ask } = bound(await startProcesses(['n1', 'n2']));
  await cluster.kill('n2');
  await ask('c1', 'n1', write('alone'));
  expect(await cluster.end('n1')).toBe(0);
});

function bound(one: PipedCluster): Pick<PipedCluster, 'ask' | 'until'> {
  return { ask: one.ask.bind(one), until: one.until.bind(one) };
}
