import { expect, it } from 'vitest';
import { vectorOf } from '../../machines/clocks/version-vector.ts';
import type { NodeOutcome } from '../../machines/operations.ts';
import { MAX_SIBLINGS } from '../../src/core/replica/gossip/siblings-limit.ts';
import { ReplicaCluster } from '../support/replica-cluster.ts';

/**
 * Found by a review: after 5,000 writes without a context to one key in vv mode, each write to it took 30 to 85 ms. It
 * stayed so after a client had resolved the conflict.
 *
 * Cause: the number of versions was not limited, only their size. A write costs time for each version of its key, and the
 * version vector keeps an entry for each.
 */
it('a key accepts a limited number of versions, and keeps every acknowledged one', () => {
  const cluster = new ReplicaCluster({ nodes: 3, seed: 1 });
  const write = (node: string, value: string, context: readonly (readonly [string, number])[]): NodeOutcome =>
    cluster.request(node, { type: 'vv_write', key: 'x', value, context });
  const read = (node: string) =>
    cluster
      .replica(node)
      .versions('"x"')
      .flatMap(({ version }) => version ?? []);

  // Each node accepts writes up to the limit while it is alone.
  for (const name of cluster.names) cluster.cutOff(name);
  const acknowledged: string[] = [];
  for (const node of cluster.names) {
    for (let count = 0; count < MAX_SIBLINGS + 20; count += 1) {
      const outcome = write(node, `${node} ${count}`, []);
      if (outcome.type === 'versioned') acknowledged.push(`${node} ${count}`);
      else expect(outcome).toMatchObject({ type: 'error', code: 11 });
    }
  }
  expect(acknowledged).toHaveLength(3 * MAX_SIBLINGS);

  cluster.cut.clear();
  expect(cluster.settle(10_000)).toBe(true);
  for (const node of cluster.names) {
    expect(
      read(node)
        .map(({ value }) => value)
        .sort(),
    ).toEqual(acknowledged.toSorted());
  }

  // The error tells the client to resolve the conflict. That frees capacity for new versions.
  const context = vectorOf(read('n1').flatMap(({ vc }) => vc));
  expect(write('n1', 'resolved', context)).toMatchObject({ type: 'versioned' });
  expect(read('n1').map(({ value }) => value)).toEqual(['resolved']);
  expect(write('n1', 'another', [])).toMatchObject({ type: 'versioned' });
});
