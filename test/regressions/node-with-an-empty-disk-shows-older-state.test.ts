import { expect, it } from 'vitest';
import { ScriptedCluster } from '../core/maelstrom/golden/cluster.ts';

/**
 * Found by the simulator (`--workload ryw-kv --nemesis lost-disk@0.1`). n3 had answered a client, and was
 * restarted with an empty disk. It answered the client's next read from its empty state.
 *
 * Cause: an empty disk shows no earlier start. So the node assumed that it had never answered a client
 * before, until a message of the leader arrived. Now such a node forwards reads without a token to the
 * leader.
 */
it('a node with an empty disk never returns an older state to a client, even when it is partitioned', () => {
  const cluster = new ScriptedCluster({ nodes: ['n1', 'n2', 'n3'] }, () => {});
  cluster.lead('n1');
  const read = () => cluster.ask('c1', 'n3', { type: 'ryw_read', key: 'x', prefer_follower: true });
  expect(cluster.ask('c1', 'n3', { type: 'write', key: 'x', value: 'mine' })).toMatchObject({
    type: 'write_ok',
  });
  expect(read()).toMatchObject({ value: 'mine', served_by: 'n3' });
  const host = cluster.host('n3');
  host.crash();
  host.replaceDisk([]);
  cluster.isolate('n3');
  host.start();
  expect(read()).toMatchObject({ type: 'error', code: 11 });
  cluster.heal();
  cluster.advance(2000);
  expect(read()).toMatchObject({ value: 'mine' });
});
