import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { startTestNode } from '../../src/server/testing/test-node/index.ts';
import { MORE } from '../support/more.ts';
import { hasPostgres } from '../support/postgres.ts';
import { Application, PERIOD_MS, PLAN } from './random-limits.ts';
import { PATIENT, workers } from './stores/postgres/workers.ts';

/** Through restarts and deploys, no limit is exceeded, and no job waits while its limit has room. */

it('limits hold and are used in full on Raft, and failing jobs starve no others', async () => {
  const property = fc.asyncProperty(PLAN, async (plan) => {
    const app = new Application(plan, 1000);
    await using node = await startTestNode({ actors: app.build(), promiseWaitMs: 0, logLevel: 'silent' });
    app.nowMs = node.now;
    await app.run({
      create: (type, id, input) => node.create(type, id, { input }),
      delete: (type, id) =>
        node.fetch(new Request(`http://localhost/actors/${type}/${id}`, { method: 'DELETE' })),
      deploy: (actors) => node.restart({ actors }),
      wait: (ms) => node.advance(ms),
      async settle(listIdle) {
        await node.advance(0);
        expect([...app.excesses, ...listIdle()]).toEqual([]);
      },
    });
    const listOpen = () => app.jobs.filter(({ fails, status }) => !fails && status !== 'done');
    // Each job that is ahead of another starts only once before it.
    for (let rounds = 0; rounds <= app.jobs.length && listOpen().length > 0; rounds += 1) {
      app.endCalls();
      await node.advance(1.1 * PERIOD_MS);
    }
    expect([app.excesses, listOpen()]).toEqual([[], []]);
  });
  await fc.assert(property, { seed: 1, numRuns: 8 * MORE, endOnFailure: true });
});

it.skipIf(!hasPostgres).for(await fc.sample(PLAN, { seed: 1, numRuns: 2 * MORE }))(
  'limits hold and are used in full on PostgreSQL, in run %#',
  async (plan) => {
    // The run is far shorter than the period and the backoff.
    const app = new Application(plan, PERIOD_MS);
    const { client, restart, sql } = await workers(1, app.build(), { logLevel: 'silent' });
    const countRetries = async () =>
      (await sql("select from $schema.actor_rows where details like '%retryMs%'")).length;
    await app.run({
      create: (type, id, input) => client.actor(type, id).create({ input }),
      delete: (type, id) => client.actor(type, id).delete(),
      deploy: restart,
      wait: async () => {},
      async settle(listIdle) {
        const failed = app.jobs.filter(({ status }) => status === 'backing off');
        await expect.poll(countRetries, PATIENT).toBe(failed.length);
        await expect.poll(listIdle, { ...PATIENT, interval: 5 }).toEqual([]);
        expect(app.excesses).toEqual([]);
      },
    });
  },
);
