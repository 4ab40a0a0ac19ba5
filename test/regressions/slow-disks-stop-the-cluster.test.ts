import { describe, expect, it } from 'vitest';
import { soakOnly } from '../support/more.ts';
import { SlowDiskCluster, servedShare } from '../support/slow-disks.ts';

/**
 * Found with real processes: a cluster with slow disks elected no leader, and a leader with a slow disk was
 * never replaced.
 *
 * Causes:
 * - A vote waits for a sync of the candidate, and then for a sync of the voter. The candidate began a new
 *   election after 400 to 800 ms, however long the syncs took. So one node with syncs of a second could block
 *   elections in a cluster of three after the leader had failed. Now the timeout grows with each failed
 *   election (`drawElectionTimeout`).
 * - Followers responded to a new leader only after their first sync. If that took longer than an election
 *   timeout, the leader stepped down. Now they acknowledge the leader at once (`EffectRouter`).
 * - The leader's disk was not compared with the others. Now a leader transfers its leadership if its disk has
 *   stalled and the disks of a majority have not (`hasStalledDisk`).
 */

const SEEDS = [1, ...soakOnly(2, 3, 4, 5)];

describe.each(SEEDS)('seed %i', (seed) => {
  it.each([
    { name: 'every disk', syncMs: [500, 500, 500], limitMs: 10_000 },
    { name: 'every disk', syncMs: [1000, 1000, 1000], limitMs: 20_000 },
    { name: 'one of three disks', syncMs: [1000, 1, 1], limitMs: 10_000 },
  ])('a leader is elected, and replaced after a failure, if a sync of $name takes $syncMs.0 ms', (disks) => {
    const cluster = new SlowDiskCluster(seed, disks.syncMs);
    for (const _election of ['first', 'second']) {
      cluster.runUntilServing(disks.limitMs);
      const { leader } = cluster;
      expect(leader).toBeDefined();
      cluster.run(1000);
      if (leader !== undefined) cluster.dead.add(leader);
    }
  });

  it.each([
    { syncMs: 1000, of: 'a second' },
    { syncMs: 3_600_000, of: 'an hour' },
  ])(
    'a leader whose syncs take $of transfers its leadership once, and every write succeeds',
    ({ syncMs }) => {
      const cluster = new SlowDiskCluster(seed, [1, 1, 1]);
      cluster.runUntilServing(5000);
      const first = cluster.leader!;
      cluster.slowDown(first, syncMs);
      const writes = cluster.load(5000, 20);
      cluster.run(1000);
      expect(cluster.leader).not.toBe(first);
      expect(cluster.leaders).toHaveLength(2);
      expect(servedShare(writes)).toBe(1);
    },
  );

  it('every write succeeds while syncs of the leader take 350 ms', () => {
    const cluster = new SlowDiskCluster(seed, [1, 1, 1]);
    cluster.runUntilServing(5000);
    cluster.slowDown(cluster.leader!, 350);
    const writes = cluster.load(5000, 20);
    cluster.run(1000);
    expect(servedShare(writes)).toBe(1);
  });

  it('a leader stays if the disks of a majority are as slow as its own', () => {
    const cluster = new SlowDiskCluster(seed, [1, 1, 1]);
    cluster.runUntilServing(5000);
    const first = cluster.leader!;
    const other = cluster.names.find((name) => name !== first)!;
    for (const name of [first, other]) cluster.slowDown(name, 600);
    cluster.load(10_000, 50);
    expect(cluster.leaders.map(({ node }) => node)).toEqual([first]);
  });

  it('if two of five disks are slow, no node with a slow disk stays leader', () => {
    const cluster = new SlowDiskCluster(seed, [1, 1, 1, 1, 1]);
    cluster.runUntilServing(5000);
    const first = cluster.leader!;
    const slow = [first, cluster.names.find((name) => name !== first)!];
    for (const name of slow) cluster.slowDown(name, 1000);
    cluster.load(10_000, 50);
    expect(cluster.leaders).toHaveLength(2);
    expect(slow).not.toContain(cluster.leader);
  });
});
