/**
 * During a shutdown or a join, no promise started until the last running one had ended, and all partitions moved
 * together. The tests asked only whether a promise ran twice, and the simulator's promises all end within moments.
 */
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, fromPromise, setup } from 'xstate';
import type { EmbeddedNode } from '../../../src/server/index.ts';
import { partitionOf } from '../../../src/server/stores/postgres/rows.ts';
import type { ClusterNode } from '../../../src/server/stores/raft/node.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';
import { PATIENT, range, worker } from '../stores/postgres/workers.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/** `ASK` and `PAY` invoke different sources. A call lasts until the test ends it. */
function createShop() {
  const started: string[] = [];
  const ends = new Map<string, () => void>();
  const call = () =>
    fromPromise<void, string>(({ input: id }) => {
      started.push(id);
      return new Promise((resolve) => ends.set(id, resolve));
    });
  const calling = (src: 'model' | 'charge') => ({
    invoke: { src, input: ({ context }: { context: { id: string } }) => context.id, onDone: 'idle' },
  });
  const machine = setup({ actors: { model: call(), charge: call() } }).createMachine({
    id: 't',
    context: ({ input }: { input: { id: string } }) => input,
    initial: 'idle',
    states: {
      idle: { on: { ASK: 'asking', PAY: 'paying' } },
      asking: calling('model'),
      paying: calling('charge'),
    },
  } as never) as unknown as AnyStateMachine;
  return { machine, started, end: (id: string) => ends.get(id)?.() };
}

it('a stopping leader runs short calls beside a long one, and hands over when that has ended', async () => {
  const { machine, started, end } = createShop();
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  const { leader } = cluster;
  await cluster.send('answer', 'ASK');
  const node = leader.node?.core as ClusterNode;
  node.handOver(() => {}, 60_000);
  cluster.begin({ type: 'send', actor: 't', id: 'checkout', event: '{"type":"PAY"}' });
  await cluster.run(200);
  expect([started, leader.leads]).toEqual([['answer', 'checkout'], true]);
  end('answer');
  await cluster.run(100);
  cluster.begin({ type: 'send', actor: 't', id: 'late', event: '{"type":"PAY"}' });
  await cluster.run(200);
  expect([started, leader.leads]).toEqual([['answer', 'checkout'], true]);
  end('checkout');
  await cluster.run(1000);
  expect([started, leader.leads]).toEqual([['answer', 'checkout', 'late'], false]);
});

it('a call that starts during a shutdown gets the whole timeout, too', async () => {
  const { machine, started, end } = createShop();
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  const { leader } = cluster;
  await cluster.send('answer', 'ASK');
  const node = leader.node?.core as ClusterNode;
  node.handOver(() => {}, 6000);
  await cluster.run(1500);
  for (const id of ['slow', 'endless'])
    cluster.begin({ type: 'send', actor: 't', id, event: '{"type":"PAY"}' });
  await cluster.run(3000);
  end('answer');
  await cluster.run(2500);
  expect([started, leader.leads]).toEqual([['answer', 'slow', 'endless'], true]);
  end('slow');
  await cluster.run(1900);
  expect([started, leader.leads]).toEqual([['answer', 'slow', 'endless', 'endless'], false]);
});

it('a shutdown takes at most half its timeout longer for such calls', async () => {
  const owner = new MemoryOwner([createShop().machine]);
  await owner.send('t/answer', { type: 'ASK' });
  await owner.advance(40_000);
  expect([owner.windDown(-29_000), owner.windDown(-30_000)]).toEqual([true, false]);
});

it.each([
  ['starts if it is much shorter', { event: 'PAY', recentMs: [2000], ageMs: 5000, leftMs: 5000 }, true],
  [
    'waits if it may outlast the other',
    { event: 'PAY', recentMs: [3000], ageMs: 5000, leftMs: 60_000 },
    false,
  ],
  ['waits if it may be interrupted', { event: 'PAY', recentMs: [2000], ageMs: 5000, leftMs: 3000 }, false],
  [
    'waits after one quick result',
    { event: 'PAY', recentMs: [4000, 10], ageMs: 5000, leftMs: 60_000 },
    false,
  ],
  [
    'starts long after one slow result',
    { event: 'PAY', recentMs: [3000, 10, 10, 10], ageMs: 5000, leftMs: 60_000 },
    true,
  ],
  ['waits if the other has just begun', { event: 'PAY', recentMs: [10], ageMs: 500, leftMs: 60_000 }, false],
  [
    'starts without any result while there is time',
    { event: 'ASK', recentMs: [], ageMs: 5000, leftMs: 60_000 },
    true,
  ],
  [
    'waits without any result if time is short',
    { event: 'ASK', recentMs: [], ageMs: 20_000, leftMs: 35_000 },
    false,
  ],
  [
    'waits without any result in the second half of the timeout',
    { event: 'PAY', recentMs: [], ageMs: 5000, leftMs: 29_000 },
    false,
  ],
])('beside a running call, a new one %s', async (_, { event, recentMs, ageMs, leftMs }, starts) => {
  const { machine, started, end } = createShop();
  const owner = new MemoryOwner([machine]);
  for (const ms of recentMs) {
    await owner.send('t/earlier', { type: event });
    await owner.advance(ms);
    end('earlier');
    await owner.settle();
  }
  await owner.send('t/answer', { type: 'ASK' });
  await owner.advance(ageMs);
  owner.windDown(leftMs);
  await owner.send('t/new', { type: event });
  expect(started.includes('new')).toBe(starts);
});

describe.skipIf(!hasPostgres)('a partition moves as soon as its own calls have ended', () => {
  /** Ids in different partitions, all of which an idle worker would give to a second one. */
  const [answer, ...others] = [
    ...new Map(range(40).map((id) => [partitionOf(`t/${id}`), String(id)])),
  ].flatMap(([partition, id]) => (partition >= 128 ? id : [])) as [string, ...string[]];
  const partitionsOf = async ({ url }: EmbeddedNode) =>
    ((await (await fetch(`${url}/health`)).json()) as { partitions: number }).partitions;

  async function startAnswer() {
    const shop = createShop();
    const { store, storeSchema } = await newSchema();
    const start = () => worker({ store, storeSchema, actors: { t: shop.machine }, stopTimeoutMs: 600_000 });
    const first = await start();
    await first.send('t', answer, { type: 'ASK' });
    await expect.poll(() => shop.started, PATIENT).toEqual([answer]);
    const callOthers = async (node: EmbeddedNode) => {
      await Promise.all(others.map((id) => node.send('t', id, { type: 'ASK' })));
      await expect.poll(() => shop.started.length, PATIENT).toBe(1 + others.length);
      others.forEach(shop.end);
    };
    return { ...shop, first, start, callOthers };
  }

  it('when a worker joins, and when one stops', async () => {
    const { first, start, callOthers, started, end } = await startAnswer();
    const second = await start();
    await expect.poll(() => partitionsOf(second), PATIENT).toBe(128);
    const stopped = first.stop();
    await expect.poll(() => partitionsOf(second), PATIENT).toBe(255);
    await callOthers(second);
    end(answer);
    await stopped;
    await expect.poll(() => partitionsOf(second), PATIENT).toBe(256);
    await second.send('t', answer, { type: 'PAY' });
    await expect.poll(() => started.length, PATIENT).toBe(2 + others.length);
    end(answer);
    expect(started.toSorted()).toEqual([answer, answer, ...others].toSorted());
  });

  it('unless the last worker stops, which serves all actors until its end', async () => {
    const { first, callOthers, end } = await startAnswer();
    const stopped = first.stop();
    await callOthers(first);
    expect(await partitionsOf(first)).toBe(256);
    end(answer);
    await stopped;
  });
});
