import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { fromPromise, setup } from 'xstate';
import type { NodeOptions } from '../../../../src/server/index.ts';
import { hasPostgres } from '../../../support/postgres.ts';
import { PATIENT, range, workers } from './workers.ts';

/** The `concurrency` and the `rate` of a source, with several workers. */

type Job = { readonly tenant: string; readonly n: number };

async function start(count: number, options: object, more: NodeOptions = {}) {
  const started: Job[] = [];
  const startsMs: number[] = [];
  const running = new Set<Job>();
  const seen = { most: 0, ended: 0, isOpen: false };
  const run = fromPromise<void, Job>(async ({ input, signal }) => {
    const job = { ...input };
    started.push(job);
    startsMs.push(performance.now());
    running.add(job);
    signal.addEventListener('abort', () => running.delete(job));
    seen.most = Math.max(seen.most, [...running].filter(({ tenant }) => tenant === job.tenant).length);
    do await new Promise((done) => setTimeout(done, 5));
    while (!seen.isOpen && !signal.aborted);
    if (running.delete(job)) seen.ended += 1;
  });
  const job = setup({ types: { context: {} as Job, input: {} as Job }, actors: { run } }).createMachine({
    meta: { sources: { run: options } },
    context: ({ input }) => input,
    initial: 'running',
    states: {
      running: { invoke: { src: 'run', input: ({ context }) => context, onDone: 'done' } },
      done: {},
    },
  });
  const cluster = await workers(count, { job }, { logLevel: 'silent', ...more });
  const create = (tenant: string, n: number) =>
    cluster.client.actor('job', `${tenant}-${n}`).create({ input: { tenant, n } });
  const orderOf = (tenant: string) => started.filter((one) => one.tenant === tenant).map(({ n }) => n);
  const finish = async (jobs: number) => {
    seen.isOpen = true;
    await expect.poll(() => seen.ended, PATIENT).toBe(jobs);
    await expect.poll(() => cluster.sql('select from $schema.permits'), PATIENT).toEqual([]);
  };
  return { ...cluster, create, orderOf, finish, seen, running, startsMs };
}

describe.skipIf(!hasPostgres)('a rate', () => {
  it('counts for all workers, in every window, and through their restarts', async () => {
    const rate = { starts: 4, periodMs: 400 };
    const { create, finish, restart, startsMs, sql } = await start(2, { rate });
    await Promise.all(range(12).map((n) => create('ann', n)));
    // No attempt ends, so only the timer of the rate starts the later ones.
    await expect.poll(() => startsMs.length, PATIENT).toBeGreaterThan(rate.starts);
    await restart();
    await finish(12);
    const gapsMs = startsMs.slice(rate.starts).map((ms, at) => ms - startsMs[at]!);
    expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(rate.periodMs);
    await expect.poll(() => sql('select from $schema.starts'), PATIENT).toEqual([]);
  });

  it('counts for each key, and remembers finished jobs after a restart', async () => {
    const options = { rate: { starts: 2, periodMs: 3_600_000 }, concurrencyKey: ({ tenant }: Job) => tenant };
    const { create, finish, restart, orderOf, seen } = await start(1, options);
    await create('ann', 0);
    await finish(1);
    await restart();
    for (const n of [1, 2]) for (const tenant of ['ann', 'ben']) await create(tenant, n);
    await expect.poll(() => seen.ended, PATIENT).toBe(4);
    expect([orderOf('ann'), orderOf('ben')]).toEqual([
      [0, 1],
      [1, 2],
    ]);
  });

  it('is not used up by permits that wait for a slot when their worker stops', async () => {
    const options = { rate: { starts: 8, periodMs: 3_600_000 } };
    const { create, finish, restart, running, startsMs } = await start(1, options, { maxPromises: 2 });
    await Promise.all(range(7).map((n) => create('ann', n)));
    await expect.poll(() => running.size, PATIENT).toBe(1);
    await restart();
    await finish(7);
    expect(startsMs).toHaveLength(8);
  });

  it('is named by a read only if it holds the invocation, and the concurrency otherwise', async () => {
    const rate = { starts: 2, periodMs: 3_600_000 };
    const { create, client, seen } = await start(1, { rate, concurrency: 1 });
    for (const n of range(3)) await create('ann', n);
    const waiting = () =>
      expect.poll(async () => (await client.actor('job', 'ann-2').getSnapshot())?.invocations, PATIENT);
    await waiting().toMatchObject([{ waitsFor: 'slot', limit: { option: 'concurrency' } }]);
    seen.isOpen = true;
    await waiting().toMatchObject([{ waitsFor: 'rate', rate, limit: null }]);
  });

  it('follows a deploy that shortens its period', async () => {
    const options = { rate: { starts: 1, periodMs: 86_400_000 } };
    const { create, finish, restart, orderOf } = await start(1, options);
    await create('ann', 0);
    await finish(1);
    await create('ann', 1);
    options.rate = { starts: 1, periodMs: 100 };
    await restart();
    await finish(2);
    expect(orderOf('ann')).toEqual([0, 1]);
  });

  it('keeps many starts in few rows, and counts each for a whole period', async () => {
    const periodMs = 86_400_000;
    const { create, finish, sql } = await start(1, { rate: { starts: 100_000, periodMs } });
    let beforeMs = 0;
    for (const n of range(4)) {
      beforeMs = Date.now();
      await create('ann', n);
      await finish(n + 1);
    }
    const rows = await sql('select count, until_ms from $schema.starts order by until_ms');
    expect(rows.length).toBeLessThanOrEqual(2);
    expect(rows.reduce((sum, { count }) => sum + count, 0)).toBe(4);
    expect(rows.at(-1)!.until_ms).toBeGreaterThanOrEqual(beforeMs + periodMs);
  });
});

describe.skipIf(!hasPostgres)('a limit on concurrency', () => {
  it('counts for all workers, and keeps the order of each key through their restarts', async () => {
    const options = { concurrency: 1, concurrencyKey: ({ tenant }: Job) => tenant };
    const { create, orderOf, finish, seen, running, restart, client } = await start(2, options);
    const tenants = ['ann', 'ben'];
    for (const n of range(12)) for (const tenant of tenants) await create(tenant, n);
    await expect.poll(() => running.size, PATIENT).toBe(2);
    await restart();
    // A deleted actor gives up its place.
    await client.actor('job', 'ann-11').delete();
    await finish(23);
    expect(seen.most).toBe(1);
    expect(tenants.map((tenant) => orderOf(tenant).filter((n, at, all) => n !== all[at - 1]))).toEqual([
      range(11),
      range(12),
    ]);
  });

  it("orders a key by the database's clock, also through a restart", async () => {
    const { create, finish, orderOf, restart } = await start(1, { concurrency: 1, concurrencyKey: () => '' });
    const { now } = Date;
    let behindMs = 0;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - behindMs);
    onTestFinished(() => clock.mockRestore());
    for (const n of range(6)) {
      behindMs = 500 * n;
      await create('ann', n);
    }
    await restart();
    await finish(6);
    expect([...new Set(orderOf('ann'))]).toEqual(range(6));
  });

  it('is reached and not exceeded without keys', async () => {
    const { create, finish, seen, running } = await start(2, { concurrency: 3 });
    await Promise.all(range(16).map((n) => create('ann', n)));
    await expect.poll(() => running.size, PATIENT).toBe(3);
    await finish(16);
    expect(seen.most).toBe(3);
  });

  it('costs a source without one no statement', async () => {
    const { create, finish, restart, sql } = await start(1, { concurrencyKey: ({ tenant }: Job) => tenant });
    await Promise.all(range(8).map((n) => create('ann', n)));
    await restart();
    await finish(8);
    expect(await sql('select distinct permit_calls::int from $schema.sessions')).toEqual([
      { permit_calls: 0 },
    ]);
  });
});
