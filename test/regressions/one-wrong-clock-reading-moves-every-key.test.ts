import { expect, it } from 'vitest';
import { ReplicaCluster } from '../support/replica-cluster.ts';

/**
 * The wall clock of n1 was an hour ahead for one moment, in which a client wrote one key. For the next hour,
 * n1 gave every write of every key a timestamp from that hour, also after restarts. So these writes won
 * against all later writes of other nodes, and acknowledged writes were lost.
 *
 * Cause: each timestamp of a node had to be later than its last one, for all keys. This is necessary only for
 * writes of the same key.
 */
const HOUR_MS = 3_600_000;

it('a clock that was wrong for a moment affects only the key written in that moment', () => {
  const cluster = new ReplicaCluster({ nodes: 3, seed: 1, syncMs: 2 });
  const stamps = new Map<number, number>();
  cluster.onAnswer = (_node, { msgId, outcome }) => {
    if (outcome.type === 'stamped') stamps.set(msgId!, outcome.ts);
  };
  const write = (node: string, msgId: number, key: string) => {
    cluster.submit(node, msgId, { type: 'kv_write', key, value: msgId, context: [] });
    cluster.run(1000);
    return stamps.get(msgId)!;
  };
  cluster.run(1000);
  write('n1', 1, 'other');
  cluster.offsetsMs.set('n1', HOUR_MS);
  const wrong = write('n1', 2, 'touched');
  cluster.offsetsMs.delete('n1');
  const other = write('n1', 3, 'other');
  cluster.restart('n1');
  cluster.run(1000);
  const fresh = write('n1', 4, 'fresh');
  for (const ts of [other, fresh]) expect(wrong - ts).toBeGreaterThan(3500);
  // Later writes of another node win again.
  write('n2', 5, 'other');
  write('n2', 6, 'fresh');
  expect(cluster.settle(10_000)).toBe(true);
  for (const name of cluster.names) {
    expect(cluster.replica(name).entry('"other"')?.value).toBe(5);
    expect(cluster.replica(name).entry('"fresh"')?.value).toBe(6);
  }
  // The key that was written then continues from that timestamp: a later write of n1 must win against an
  // earlier one of n1.
  const again = write('n1', 7, 'touched');
  expect(again).toBeGreaterThan(wrong);
  expect(again - wrong).toBeLessThan(0.001);
});
