import { expect, it, onTestFinished } from 'vitest';
import { DurableCluster } from './durable-cluster.ts';

// Real nodes. `slow-disks-stop-the-cluster.test.ts` explains the bug, and checks the times.

it('a leader whose disk has stalled hands over leadership, and the cluster serves writes', async () => {
  const cluster = new DurableCluster(['n1', 'n2', 'n3'], ['--allow-faults']);
  onTestFinished(() => cluster.destroy());
  await cluster.startAll();
  const leader = async () => (await cluster.until({ type: 'members' })).leader as string;
  // A node counts for a majority only after it has stored its first entries.
  await cluster.until(
    { type: 'members' },
    ({ match = {}, recovering }) =>
      !recovering && Object.values(match as object).filter((index) => index > 0).length === 3,
  );
  const slow = await leader();
  expect(await cluster.ask(slow, { type: 'inject', sync_delay_ms: 60_000 })).toEqual({ type: 'inject_ok' });
  while ((await leader()) === slow) await cluster.until({ type: 'write', key: 'x', value: 1 });
  expect(await cluster.until({ type: 'write', key: 'x', value: 2 })).toMatchObject({ type: 'write_ok' });
});
