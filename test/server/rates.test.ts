import { expect, it, onTestFinished } from 'vitest';
import { fromPromise, setup } from 'xstate';
import { ActorTypes } from '../../src/server/actors/model/actor-types.ts';
import { startTestNode } from '../../src/server/testing/test-node/index.ts';
import { describeWait } from '../../src/server/util/wait-text.ts';
import { RaftCluster } from './stores/raft/raft-cluster.ts';

/** The `rate` of a source on Raft, in virtual time. */

type Job = { readonly tenant: string; readonly n: number };
const HOUR_MS = 3_600_000;

function createJob(options: object, run: (job: Job) => Promise<void> = async () => {}) {
  const send = fromPromise<void, Job>(({ input }) => run(input));
  return setup({ types: { context: {} as Job, input: {} as Job }, actors: { send } }).createMachine({
    id: 'job',
    meta: { sources: { send: options } },
    context: ({ input }) => input,
    initial: 'running',
    states: {
      running: { invoke: { src: 'send', input: ({ context }) => context, onDone: 'done', onError: 'done' } },
      done: {},
    },
  });
}

async function start(options: object, run: (job: Job) => Promise<void> = async () => {}) {
  const starts: string[] = [];
  const job = createJob(options, (one) => {
    starts.push(`${one.tenant}${one.n}@${node.now() - beganMs}`);
    return run(one);
  });
  const node = await startTestNode({ actors: { job }, promiseWaitMs: 1, logLevel: 'silent' });
  onTestFinished(() => node.stop());
  const beganMs = node.now();
  const create = async (tenant: string, ...numbers: number[]) => {
    for (const n of numbers) await node.create('job', `${tenant}${n}`, { input: { tenant, n } });
  };
  return { node, create, shown: () => starts.join(' ') };
}

it('starts the oldest invocations as soon as a sliding window allows, and says why the others wait', async () => {
  const rate = { starts: 2, periodMs: 1000 };
  const { node, create, shown } = await start({ rate });
  await create('a', 1);
  await node.advance(600);
  await create('a', 2, 3, 4, 5);
  const [waiting] = (await node.get('job', 'a3'))!.invocations;
  expect(waiting).toMatchObject({ waitsFor: 'rate', rate, limit: null, attempts: 0 });
  expect(describeWait(waiting!, String)).toMatch(/^waiting for its rate \(2 in 1(\.0+)? s\)$/);
  await node.advance(5000);
  expect(shown()).toBe('a1@0 a2@600 a3@1000 a4@1600 a5@2000');
});

it('counts for each key, and counts a retry', async () => {
  const rate = { starts: 1, periodMs: 1000 };
  const options = { rate, concurrencyKey: ({ tenant }: Job) => tenant, retries: 1, backoffMs: () => 10 };
  const { node, create, shown } = await start(options, async ({ tenant }) => {
    if (tenant === 'b') throw new Error('down');
  });
  await create('a', 1, 2);
  await node.advance(100);
  await create('b', 1);
  await node.advance(5000);
  expect(shown()).toBe('a1@0 b1@100 a2@1000 b1@1100');
});

it('does not wait for the end of long attempts, unless a concurrency does', async () => {
  const rate = { starts: 1, periodMs: 1000 };
  const { node, create, shown } = await start({ rate, concurrency: 3 }, () => new Promise(() => {}));
  await create('a', 1, 2, 3, 4);
  await node.advance(5000);
  expect(shown()).toBe('a1@0 a2@1500 a3@2550');
  expect(describeWait((await node.get('job', 'a4'))!.invocations[0]!, String)).toContain(
    'or a slot (concurrency 3)',
  );
});

it('holds through a restart, also for deleted actors, and leaves the rest of the rate usable', async () => {
  const { node, create, shown } = await start({ rate: { starts: 3, periodMs: HOUR_MS } });
  await create('a', 1, 2);
  await node.fetch(new Request('http://localhost/actors/job/a1', { method: 'DELETE' }));
  await node.advance(HOUR_MS / 2);
  await node.restart();
  await create('a', 3, 4);
  await node.advance(HOUR_MS / 2 - 1);
  expect(shown()).toBe('a1@0 a2@0 a3@1800000');
  await node.advance(HOUR_MS / 40);
  expect(shown()).toContain('a4@');
});

it.each([
  25,
  { starts: 25 },
  { starts: 0.5, periodMs: 1000 },
  { starts: 1, periodMs: '1s' },
  { starts: 1, periodMs: 1e9 },
  { starts: 1, periodMs: 1, burst: 2 },
  null,
])('refuses the rate %j', (rate) => {
  expect(() => new ActorTypes([{ name: 'job', machine: createJob({ rate }) }])).toThrow(
    expect.objectContaining({
      message: expect.stringMatching(/^meta.sources.send.rate of job is (25|null|\{ starts: )/),
      hint: expect.stringContaining('{ starts, periodMs }, with whole numbers'),
    }),
  );
});

it('a queue keeps its order through leaders whose clocks are ever further behind', async () => {
  const started = new Set<number>();
  const gate = Promise.withResolvers<void>();
  const job = createJob({ concurrency: 1 }, ({ n }) => {
    started.add(n);
    return gate.promise;
  });
  const cluster = new RaftCluster(() => job);
  await cluster.run();
  for (const n of [0, 1, 2, 3]) {
    const { leader } = cluster;
    leader.clockOffsetMs = 4000 - 2400 * n + (n === 0 ? 0 : 2400);
    cluster.begin({ type: 'create', actor: 't', id: `j${n}`, input: JSON.stringify({ n }) });
    await cluster.run(100);
    if (n === 0) continue;
    leader.crash();
    leader.clockOffsetMs = 0;
    leader.start();
    await cluster.run(2000);
  }
  gate.resolve();
  await cluster.run();
  expect([...started]).toEqual([0, 1, 2, 3]);
});
