import { setImmediate, setTimeout } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ActorStore } from '../../../src/server/actors/owner/store.ts';
import { TimerPoller } from '../../../src/server/actors/owner/timers.ts';
import { inBatches } from '../../../src/server/stores/postgres/reads.ts';
import { Schedule, simulatedTimers } from '../../../src/tools/simulator/schedule.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { ownNodes } from '../own-nodes.ts';
import { DatabaseProxy } from '../stores/postgres/proxy.ts';
import { ACTORS, freezeClockDuringSteps, PATIENT, range, write } from '../stores/postgres/workers.ts';

/**
 * With the database 20 ms away, most events failed for good after one short stall.
 *
 * Cause: each repeated request read its response with a round trip of its own, which caused more repetitions. Other work
 * also took a round trip for each item.
 */

const COUNT = 120;
/** The statements that a worker sends by the clock, whatever its load is. */
const PERIODIC = /renew|sweep|find_messages|as mark|pg_stat_activity/;

describe.skipIf(!hasPostgres)('a worker', () => {
  it('needs far fewer round trips than items', async () => {
    const { server, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    onTestFinished(() => proxy.end());
    const { client, urls } = await ownNodes(ACTORS, 1, { store: proxy.url, storeSchema });
    // For five seconds after a takeover, an owner also commits the attempts of messages.
    const settled = setTimeout(5500);
    async function expectFewTrips(what: string, work: () => Promise<unknown>) {
      let trips = 0;
      proxy.onRequest = (chunk) => {
        if (chunk.includes('begin isolation') && !PERIODIC.test(String(chunk))) trips += 1;
      };
      await work();
      expect.soft(trips, what).toBeLessThan(COUNT / 3);
    }
    const actors = range(COUNT).map((id) => client.actor('register', String(id)));
    const sendAll = (key: string) =>
      Promise.all(actors.map((one) => one.send(write(one.id + key.repeat(2500)), { idempotencyKey: key })));
    const first = await sendAll('a');
    await sendAll('b');
    proxy.latencyMs = 20;
    freezeClockDuringSteps();

    await expectFewTrips('repeated events', async () => expect(await sendAll('a')).toEqual(first));
    await expectFewTrips('discards', () => client.actors('register').discard({ all: true }));
    await settled;
    await expectFewTrips('duplicates from SQL', async () => {
      await server.sql(`select ${storeSchema}.send('listener', 'l', jsonb_build_object('type', 'HEAR', 'number', n / 2), (n / 2)::text)
        from generate_series(0, ${COUNT - 1}) n`);
      await expect.poll(() => server.sql(`select from ${storeSchema}.outbox`), PATIENT).toEqual([]);
      expect((await client.actor('listener', 'l').getSnapshot())?.context.heard).toEqual(range(COUNT / 2));
    });
    await expectFewTrips('streams', async () => {
      const { status, body } = await fetch(`${urls[0]}/actors`, {
        method: 'POST',
        headers: { accept: 'text/event-stream' },
        body: JSON.stringify({ actors: actors.map(({ id }) => ({ type: 'register', id, since: 0 })) }),
      });
      expect(status).toBe(200);
      await body?.cancel();
    });
  });
});

it('reads that arrive one by one share a query while the database is slow', async () => {
  const sizes: number[] = [];
  let answer = () => {};
  const answered = new Promise<void>((resolve) => {
    answer = resolve;
  });
  const read = inBatches((items: readonly number[]) => {
    sizes.push(items.length);
    return answered.then(() => items);
  });
  const results = [];
  for (const item of range(50)) {
    results.push(read(item));
    await setImmediate();
  }
  answer();
  expect(await Promise.all(results)).toEqual(range(50));
  expect(sizes).toEqual([1, 1, 1, 47]);
});

it('polls for timers do not accumulate in a slow store, and none is lost', () => {
  const schedule = new Schedule();
  const polls: Parameters<ActorStore['dueTimers']>[2][] = [];
  const store: Partial<ActorStore> = { dueTimers: (_nowMs, _limit, done) => void polls.push(done) };
  const deps = { timers: simulatedTimers(schedule, (run) => run()), wallMs: () => schedule.nowMs };
  const poller = new TimerPoller(store as never, deps as never, {} as never);
  for (const dueMs of range(10)) {
    poller.pollAt(dueMs);
    schedule.runNext(schedule.nowMs + 1000);
  }
  expect(polls).toHaveLength(1);
  polls[0]?.([], null);
  schedule.runNext(schedule.nowMs + 1000);
  expect(polls).toHaveLength(2);
});
