import { expect, it } from 'vitest';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * A node of the conflict store logged a warning when it became ready.
 *
 * Cause: that notice had the same kind as the reasons for not being ready.
 */

const PATIENT = { timeout: 60_000 };

it('a node warns while it waits for its peers, and not when it is ready', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  await cluster.run('n1', '--workload', 'lww-kv');
  await expect.poll(() => cluster.log('n1'), PATIENT).toContain('warn: n1 started without data');
  await cluster.run('n2', '--workload', 'lww-kv');
  await expect.poll(() => cluster.log('n1'), PATIENT).toContain('n1 has caught up');
  expect(cluster.log('n1')).toContain('info: n1 has caught up');
});
