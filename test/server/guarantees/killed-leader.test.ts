/** The README's guarantees of `actorum serve`, each once, on three real processes whose leader is killed. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import type { counter } from '../../support/counter.ts';
import { leaderOf, ServedCluster } from '../served-cluster.ts';

const LEASE_MS = 4000;

type Client = ReturnType<typeof connect>;

/** Adds one to two keys in one transaction, unless either has changed since it was read. */
async function incrementBoth(client: Client): Promise<boolean> {
  const keys = await Promise.all([client.get<number>('a'), client.get<number>('b')]);
  const { succeeded } = await client.transaction({
    compare: keys.map((one) => ({ key: one.key, index: one.index })),
    success: keys.map((one) => ({ type: 'put', key: one.key, value: Number(one.value) + 1 })),
  });
  return succeeded;
}

it('transactions, leases, locks and actors keep their guarantees when the leader is killed', async () => {
  const nodes = await ServedCluster.start(['n1', 'n2', 'n3'], '--actors', 'test/support/counter.ts');
  const connectClient = () => connect(nodes.urls, { deadlineMs: 200_000 });
  const observer = connectClient();
  const workers = [connectClient(), connectClient()];
  onTestFinished(() => {
    for (const client of [observer, ...workers]) client.close();
    return nodes.end();
  });
  await observer.put('a', 0);
  await observer.put('b', 0);

  const tokens: number[] = [];
  let increments = 0;
  let events = 0;
  let isOver = false;
  const repeat = async (work: () => Promise<void>) => {
    while (!isOver) await work();
  };
  const load = workers.flatMap((client) => [
    repeat(async () => {
      if (await incrementBoth(client)) increments += 1;
    }),
    repeat(async () => {
      await client.actor<typeof counter>('counter', 'shared').send({ type: 'ADD' });
      events += 1;
    }),
    repeat(async () => {
      const lock = await client.lock('locks/report', { ttlMs: 200_000 });
      tokens.push(lock.token);
      await lock.release();
    }),
  ]);
  const awaitProgress = async () => {
    const countRounds = () => Math.min(increments, events, tokens.length);
    await expect.poll(countRounds, { timeout: 200_000 }).toBeGreaterThan(countRounds() + 3);
  };

  await awaitProgress();
  const grantedMs = performance.now();
  const lease = await observer.lease({ ttlMs: LEASE_MS, keepAlive: false });
  // On a stalled machine the lease may have ended already, which the assertion below allows.
  await observer.put('leased', true, { lease: lease.id }).catch(() => {});
  const leaseEnded = expect
    .poll(async () => (await observer.get('leased')).value, { timeout: 200_000 })
    .toBeUndefined()
    .then(() => performance.now());
  await nodes.stop(await leaderOf(nodes.urls), 'SIGKILL');
  await awaitProgress();
  isOver = true;
  await Promise.all(load);

  expect((await leaseEnded) - grantedMs, 'a lease never ends early').toBeGreaterThanOrEqual(LEASE_MS);
  expect(tokens, 'fencing tokens increase').toEqual([...new Set(tokens)].sort((a, b) => a - b));
  for (const key of ['a', 'b'])
    expect((await observer.get(key)).value, 'transactions are serializable').toBe(increments);
  const snapshot = await observer.actor<typeof counter>('counter', 'shared').getSnapshot();
  expect(snapshot?.context.count, 'an actor applies each event once').toBe(events);
});
