import { expect, it, onTestFinished, vi } from 'vitest';
import { NetworkNode } from '../../../src/server/stores/raft/network-node.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

// A node receives chunks before its HTTP port is open, also when it restarts after a discard. If its disk failed
// meanwhile, it reported no failure. So `actorum serve` refused all requests, and never exited.

it('a node reports a failure that occurs while it opens its ports', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  const start = vi.spyOn(NetworkNode.prototype, 'start').mockImplementationOnce(function (this: NetworkNode) {
    start.mockRestore();
    this.start();
    queueMicrotask(() => this.replica.halt('planted'));
  });
  onTestFinished(() => start.mockRestore());

  await cluster.run('n1');

  expect(cluster.failure('n1')).toBe('planted');
  expect(cluster.log('n1')).toContain('planted');
});
