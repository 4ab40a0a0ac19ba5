import { expect, it } from 'vitest';
import { Prng } from '../../../../src/core/util/prng.ts';
import { CALM, ReplicaCluster } from '../../../support/replica-cluster.ts';

function start(seed = 1): ReplicaCluster {
  const cluster = new ReplicaCluster({ nodes: 3, seed, syncMs: 30 });
  cluster.run(2000);
  return cluster;
}

function write(
  cluster: ReplicaCluster,
  node: string,
  value: string,
  copies: number,
  done: (count: number) => void,
) {
  const replica = cluster.replica(node);
  replica.submit([
    { client: 'c1', msgId: 1, bytes: 100, op: { type: 'vv_write', key: 'k', value, context: [] } },
  ]);
  replica.awaitCopies('vv', '"k"', { copies, timeoutMs: 5000 }, done);
  replica.endTurn();
}

it.each([1, 2, 3, 4])('confirms a write only when enough disks have it, despite faults (seed %d)', (seed) => {
  const [cluster, prng] = [start(seed), new Prng(seed)];
  cluster.networkFaults = { ...CALM, loss: 0.3, duplicate: 0.5, held: 0.3, heldMs: 300 };
  let confirmed = 0;
  for (let i = 0; i < 40; i += 1) {
    const [value, copies] = [`<${i}>`, prng.pick([2, 3])];
    write(cluster, prng.pick(cluster.names), value, copies, (count) => {
      const holders = cluster.names.filter((node) =>
        JSON.stringify(cluster.disk(node).restored).includes(value),
      );
      expect(count).toBe(copies);
      expect(holders.length).toBeGreaterThanOrEqual(copies);
      confirmed += 1;
    });
    if (i % 15 === 7) cluster.restart(prng.pick(cluster.names));
    cluster.run(prng.between(0, 60));
  }
  cluster.run(6000);
  expect(confirmed).toBeGreaterThan(25);
});

it.each(['cut off', 'full'])('does not count a node that is %s', (fault) => {
  const cluster = start();
  if (fault === 'full') cluster.full.add('n3');
  else cluster.cutOff('n3');
  const counts: number[] = [];
  write(cluster, 'n1', 'a', 3, (count) => counts.push(count));
  cluster.run(4900);
  expect(counts).toEqual([]);
  cluster.run(5000);
  expect(counts).toEqual([2]);
});
