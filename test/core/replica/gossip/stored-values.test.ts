import { expect, it } from 'vitest';
import { ERROR } from '../../../../machines/error-codes.ts';
import { createCorruptionError } from '../../../../src/core/storage/storage-error.ts';
import { ReplicaCluster } from '../../../support/replica-cluster.ts';

const DAMAGES = {
  missing: () => null,
  outdated: () => '[["n1@life0",1,"other",[["n1@life0",1]]]]',
  corrupt: () => {
    throw createCorruptionError('the record is corrupt');
  },
};
const write = (value: string) => ({ type: 'vv_write', key: 'k', value, context: [] }) as const;
const USES: Record<string, (cluster: ReplicaCluster) => void> = {
  read: (cluster) => cluster.submit('n1', 1, { type: 'vv_read', key: 'k' }),
  write: (cluster) => cluster.submit('n1', 1, write('b')),
  merge: (cluster) => cluster.submit('n2', 1, write('b')),
  refill: (cluster) => {
    cluster.disk('n2').replace(null);
    cluster.restart('n2');
  },
};

it.each(
  Object.entries(DAMAGES).flatMap(([damage, read]) =>
    Object.keys(USES).map((use) => ({ damage, read, use })),
  ),
)('a node stops without a result if a $use finds a record $damage', ({ read, use }) => {
  const cluster = new ReplicaCluster({ nodes: 2, seed: 1, syncMs: 2 });
  cluster.submit('n1', 1, write('a'));
  cluster.run(1500);
  cluster.restart('n1');
  cluster.run(1500);
  const stored = cluster.disk('n1').restored;
  const [failures, outcomes]: [string[], unknown[]] = [[], []];
  cluster.replica('n1').failures.subscribe(({ kind }) => failures.push(kind));
  cluster.onAnswer = (node, { outcome }) => node === 'n1' && outcomes.push(outcome);
  cluster.disk('n1').readItem = read;
  USES[use]!(cluster);
  cluster.run(3000);
  expect(failures).toEqual(['corrupt']);
  expect(outcomes).toMatchObject(use === 'read' || use === 'write' ? [{ code: ERROR.crash }] : []);
  expect(cluster.disk('n1').restored).toEqual(stored);
  expect(cluster.replica('n2').readiness.state === 'ready').toBe(use !== 'refill');
});
