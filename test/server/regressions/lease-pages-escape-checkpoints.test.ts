import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import type { RaftSettings } from '../../../machines/raft/settings.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';
import { servedStateOf } from '../support/served-state.ts';

/**
 * Changed pages of leases could fill the heap or the disk without causing a checkpoint. And a state with many leases
 * counted as small, so a follower that was down for a moment needed a snapshot.
 *
 * Cause: the changed bytes of the server's state machine counted only the pages of keys.
 */

const LEASE_COUNT = 1500;

/** Starts a cluster whose nodes have a checkpoint with the leases from 1 to `LEASE_COUNT`. */
async function startWithLeases(settings: Partial<RaftSettings>, heapBytes?: number): Promise<RaftCluster> {
  const cluster = new RaftCluster(() => createMachine({}), settings, { heapBytes });
  await cluster.run();
  for (let id = 1; id <= LEASE_COUNT; id += 1)
    cluster.begin({ type: 'lease', action: 'grant', id: String(id), ttlMs: 600_000 });
  await cluster.run(500);
  for (const { node } of cluster.hosts) node?.raftReplica?.requestCheckpoint();
  // A requested checkpoint begins with the next entry.
  cluster.begin({ type: 'write', key: 'a', value: 0 });
  await cluster.run(500);
  for (const host of cluster.hosts) expect(servedStateOf(host).keys.leases.count).toBe(LEASE_COUNT);
  return cluster;
}

it('short entries that change many pages of leases cause a checkpoint', async () => {
  const maxChangedBytes = 20_000;
  // Changed pages may take a 128th of a small heap.
  const cluster = await startWithLeases({}, 128 * maxChangedBytes);
  for (let id = 1; id <= LEASE_COUNT; id += 100)
    cluster.begin({ type: 'lease', action: 'revoke', id: String(id) });
  await cluster.run(500);
  for (const host of cluster.hosts) {
    const { leases, changedBytes } = servedStateOf(host).keys;
    expect(leases.count).toBe(LEASE_COUNT - 15);
    expect(changedBytes).toBeLessThan(maxChangedBytes);
  }
});

it('a leader with many leases keeps the log for a follower that is down', async () => {
  const cluster = await startWithLeases({ checkpointEntries: 10, trailingEntries: 1, backlogShare: 1 });
  const follower = cluster.hosts.find((host) => host !== cluster.leader)!;
  follower.crash();
  await cluster.run();
  for (let value = 1; value <= 50; value += 1) {
    cluster.begin({ type: 'write', key: 'a', value });
    await cluster.run(20);
  }
  cluster.loses = ({ type }) => type === 'snapshot.request';
  follower.start();
  await cluster.run();
  expect(follower.node?.raftReplica?.state.readLocal('a').value).toBe(50);
});
