import { expect, it } from 'vitest';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { isWildcard } from '../../../../machines/register/lineage.ts';
import { eventOf, read } from '../../../../machines/register/versions.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { MORE } from '../../../support/more.ts';
import { CALM, ReplicaCluster } from '../../../support/replica-cluster.ts';

/** Served nodes with one key, which clients read as they do over HTTP. */
class OneKey extends ReplicaCluster {
  constructor(seed: number) {
    super({ nodes: 3, seed, syncMs: 2, graceMs: 200, isServed: true });
    this.run(1500);
  }

  read(node: string) {
    const versions = this.replica(node).versions('"k"');
    const values = read(versions).map(({ value }) => value);
    return { versions, values, context: this.replica(node).contextOf(versions) };
  }

  write(node: string, value: Json, context: VersionVector = []): void {
    this.submit(node, 1, { type: 'vv_write', key: 'k', value, context });
    this.run(5);
  }
}

it.each(['at once', 'one by one'])('keeps no entry of a burst whose siblings were replaced %s', (manner) => {
  const cluster = new OneKey(1);
  for (let i = 0; i < 30; i += 1) cluster.write(cluster.names[i % 3]!, i);
  cluster.restart('n2');
  cluster.write('n2', 30);
  cluster.run(1000);
  if (manner === 'one by one')
    for (const slot of cluster.read('n1').versions) cluster.write('n1', 'moved', [eventOf(slot)]);
  cluster.write('n1', 'merged', cluster.read('n1').context);
  cluster.run(1000);
  for (const node of cluster.names) {
    const { versions, values, context } = cluster.read(node);
    expect([values, versions.length, context.length]).toEqual([['merged'], 4, 3]);
  }
  cluster.submit('n3', 1, { type: 'vv_delete', key: 'k', context: cluster.read('n3').context });
  cluster.run(3000);
  expect(cluster.names.map((node) => cluster.replica(node).size)).toEqual([0, 0, 0]);
});

it.each(Array.from({ length: 12 * MORE }, (_, seed) => seed))(
  'replaces exactly the values that were read, despite losses, restarts and restores (seed %d)',
  (seed) => {
    const [cluster, prng] = [new OneKey(seed), new Prng(seed)];
    const expected = new Set<Json>();
    const reads: { values: Json[]; context: VersionVector }[] = [{ values: [], context: [] }];
    for (const restored of cluster.names) {
      const copy = cluster.disk(restored).restored;
      cluster.networkFaults = { ...CALM, loss: 0.5, held: 0.2, heldMs: 200 };
      for (let i = 0; i < 30; i += 1) {
        const node = prng.pick(cluster.names);
        const { values, context } = prng.chance(0.5) ? reads[0]! : prng.pick(reads.slice(-6));
        const value = `${restored} ${i}`;
        cluster.write(node, value, context);
        expected.add(value);
        for (const replaced of values) expected.delete(replaced);
        const seen = cluster.read(node);
        const own = seen.versions.find(({ version }) => version?.value === value)!;
        reads.push(seen, { values: [value], context: own.version!.vc });
        if (prng.chance(0.1)) cluster.restart(node);
        cluster.run(prng.between(0, 40));
      }
      cluster.networkFaults = CALM;
      cluster.run(3000);
      for (const node of cluster.names) expect(new Set(cluster.read(node).values)).toEqual(expected);
      cluster.disk(restored).replace(copy);
      cluster.restart(restored);
    }
    expect(reads.some(({ context }) => context.some(([actor]) => isWildcard(actor)))).toBe(true);
  },
);
