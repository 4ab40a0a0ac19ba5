// A round of anti-entropy had a fixed timeout. If one of its messages needed longer, the response was ignored, and the
// next round sent the same message again.
import { expect, it } from 'vitest';
import { canonical } from '../../machines/util/json.ts';
import { ReplicaCluster } from '../support/replica-cluster.ts';

it('replicas that differ widely converge over a link that needs several timeouts for one message', () => {
  const cluster = new ReplicaCluster({ nodes: 2, seed: 1 });
  const keys = Array.from({ length: 2000 }, (_, number) => `k${number}`);
  cluster.run(1500);
  cluster.cut.add('n1 n2').add('n2 n1');
  for (const [number, key] of keys.entries())
    cluster.submit(`n${1 + (number % 2)}`, 1, { type: 'kv_write', key, value: number, context: [] });
  cluster.run(100);
  cluster.bandwidth = 20;
  cluster.cut.clear();
  const listMissing = () =>
    cluster.names.flatMap((node) =>
      keys.filter((key) => cluster.replica(node).entry(canonical(key)) === null),
    );
  for (let seconds = 0; seconds < 300 && listMissing().length > 0; seconds += 10) cluster.run(10_000);
  expect(listMissing()).toHaveLength(0);
});
