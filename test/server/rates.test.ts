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
    on: { CANCEL: '.done' },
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
  expect(describeWait(waiting!, String)).toBe('waiting for its rate (2 in 1 second)');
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

it('gives back the start of an attempt that ends before it is committed', async () => {
  const { node, create, shown } = await start({ rate: { starts: 1, periodMs: HOUR_MS } });
  const cancel = async (n: number) => {
    await Promise.all([create('a', n), node.send('job', `a${n}`, { type: 'CANCEL' })]);
  };
  await cancel(1);
  await node.restart();
  await cancel(2);
  await create('a', 3);
  expect(shown()).toBe('a3@0');
});

it('keeps its count through deploys that give it a name, move it to another promise, and take the name away', async () => {
  let calls = 0;
  const rate = { starts: 2, periodMs: HOUR_MS };
  const build = (limitName?: string) => createJob({ rate, limitName }, async () => void calls++);
  await using node = await startTestNode({ actors: { a: build(), b: build() } });
  await node.create('a', '1', { input: {} as Job });
  await node.restart({ actors: { a: build('mail'), b: build('mail') } });
  for (const id of ['1', '2']) await node.create('b', id, { input: {} as Job });
  await node.advance(0);
  expect(calls).toBe(2);
  await node.advance(1.1 * HOUR_MS);
  await node.create('b', '3', { input: {} as Job });
  for (const limitName of ['mail', undefined]) {
    await node.restart({ actors: { a: build(limitName) } });
    await node.create('a', `${limitName}`, { input: {} as Job });
    await node.advance(0);
    expect(calls).toBe(4);
  }
});

it('counts one promise for each of its rates and names, and with the only name that it has', async () => {
  const send = fromPromise(async () => {});
  const build = (starts: number, limitName?: string) =>
    setup({ actors: { send } }).createMachine({
      meta: { sources: { send: { rate: { starts, periodMs: HOUR_MS }, limitName } } },
      initial: 'running',
      states: { running: { invoke: { src: 'send', onDone: 'done' } }, done: {} },
    });
  const actors = { a: build(1, 'a'), b: build(1, 'b'), c: build(2, 'c'), d: build(2) };
  await using node = await startTestNode({ actors });
  const done: string[] = [];
  for (const id of ['1', '2'])
    for (const type of ['a', 'b', 'c', 'd'] as const) {
      await node.create(type, id);
      if ((await node.get(type, id))!.value === 'done') done.push(type + id);
    }
  expect(done).toEqual(['a1', 'b1', 'c1', 'd1']);
});

it.each([
  [{ rate: { starts: 2, periodMs: 1000 } }, 'a rate of 2 in 1000 ms and no concurrency'],
  [{ concurrency: 4 }, 'no rate and a concurrency of 4'],
  [{ concurrency: 3, concurrencyKey: String }, 'no rate and a concurrency of 3 for each key'],
])('refuses a name with two limits: %j', async (other, text) => {
  const [a, b] = [{ concurrency: 3 }, other].map((options) => createJob({ ...options, limitName: 'mail' }));
  await expect(startTestNode({ actors: { a: a!, b: b! } })).rejects.toThrow(
    `the limit "mail" has no rate and a concurrency of 3 in a/send, but ${text} in b/send`,
  );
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
