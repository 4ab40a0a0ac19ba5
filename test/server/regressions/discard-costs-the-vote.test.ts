/**
 * After a follower had discarded its state for a snapshot, one more failure stopped a cluster of three for good.
 * Cause: the follower counted as a node that has lost its disk, which only a majority of the others can readmit.
 */

import { expect, it, onTestFinished, vi } from 'vitest';
import { HealthMonitor } from '../../../src/server/stores/raft/health.ts';
import { NetworkNode } from '../../../src/server/stores/raft/network-node.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

ignoreStalls();

/** Makes each disk count as full during a snapshot transfer. */
function fillDisks(): void {
  const { measureDisk } = HealthMonitor.prototype;
  const spy = vi.spyOn(HealthMonitor.prototype, 'measureDisk').mockImplementation(function (
    this: HealthMonitor,
  ) {
    return { ...measureDisk.call(this)!, isFull: this.describe().node === 'n3' };
  });
  onTestFinished(() => spy.mockRestore());
}

/** Drops the messages to a node that has discarded its state. @returns a function that lets them pass again */
function interruptTransfer(): () => void {
  const { deliver } = NetworkNode.prototype;
  const spy = vi.spyOn(NetworkNode.prototype, 'deliver').mockImplementation(function (
    this: NetworkNode,
    messages,
  ) {
    if (this.replica.raft.snapshot.context.snapshots.discardedFor === null) deliver.call(this, messages);
  });
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

it.for([
  { failed: 'n1', survivor: 'n2', role: 'leader' },
  { failed: 'n2', survivor: 'n1', role: 'other follower' },
])('the cluster serves if the $role fails for good after a discard', async ({ failed, survivor }) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  cluster.settings = { trailingEntries: 0, retainedBytes: 0, backlogShare: 0, maxMessageBytes: 20_000 };
  const succeed = (via: string, method: string, path: string, body?: unknown) =>
    expect.poll(() => cluster.ask(via, method, path, body)).toMatchObject({ status: 200 });
  await Promise.all(['n1', 'n2', 'n3'].map((id) => cluster.run(id)));
  await succeed('n1', 'POST', '/leader', { to: 'n1' });
  await cluster.ready('n3');
  await cluster.stop('n3');
  const value = 'x'.repeat(30_000);
  for (let key = 0; key < 5; key += 1) await succeed('n1', 'PUT', `/kv/${key}`, value);
  for (const id of ['n1', 'n2']) await succeed(id, 'POST', '/compact', {});
  fillDisks();
  const resumeTransfer = interruptTransfer();
  await cluster.run('n3');
  await expect
    .poll(() => cluster.node('n3').replica.raft.snapshot.context.snapshots.discardedFor)
    .not.toBeNull();

  await cluster.stopAbruptly(failed);
  for (const id of [survivor, 'n3']) {
    await expect.poll(() => cluster.node(id).health().leader).toBeNull();
    expect(cluster.node(id).health().warnings.join()).not.toMatch(/admin init|remove it/);
  }
  resumeTransfer();

  await succeed(survivor, 'PUT', '/kv/after', 1);
  await cluster.ready('n3');
  expect(Array.from(cluster.node('n3').keys.scan({ from: '', to: null }))).toHaveLength(6);
});
