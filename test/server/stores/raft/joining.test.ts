import { expect, it } from 'vitest';
import { joinCluster } from '../../../../src/server/stores/raft/joining.ts';
import { startAdminCluster } from '../../../core/replica/admin-cluster.ts';

it('a joining node reports its wait every five seconds, and not at each attempt', async () => {
  const { cluster, transport } = startAdminCluster();
  cluster.isolate('n4');
  const startMs = cluster.nowMs;
  let lines = 0;
  const tell = () => {
    lines += 1;
    if (lines === 2) cluster.heal();
  };
  await joinCluster('n2', transport, {
    id: 'n4',
    wasAdded: false,
    tell,
    signal: new AbortController().signal,
  });
  expect(lines).toBe(2);
  expect(cluster.nowMs - startMs).toBeGreaterThan(5000);
});
