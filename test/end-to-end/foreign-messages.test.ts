import { afterEach, expect, it } from 'vitest';
import { hashMembers } from '../../src/core/replica/cluster-identity.ts';
import { DurableCluster } from './durable-cluster.ts';

/**
 * Whole nodes that receive messages from outside their cluster. `foreign-message-stops-the-cluster.test.ts`
 * explains the bug.
 */

let cluster: DurableCluster;
afterEach(() => cluster.destroy());

it('no message of a client, another cluster or a broken node stops a cluster or changes a value', async () => {
  const names = ['n1', 'n2', 'n3'];
  cluster = new DurableCluster(names, [], { needsProcesses: false });
  await cluster.startAll();
  await cluster.until({ type: 'write', key: 'x', value: 'mine' });
  const origin = { node: 'n9', incarnation: 1, floor: 1 };
  const op = { type: 'write', key: 'x', value: 'theirs' };
  const entries = [{ term: 9, op, origin, number: 1, bytes: 64 }];
  const place = { prevIndex: 0, prevTerm: 0, commitIndex: 1, round: 0 };
  for (const name of names) {
    cluster.tell('c1', name, { type: 'append.request', term: 9, ...place, entries });
    cluster.tell('n9', name, { type: 'append.request', term: 9, ...place, entries, cluster: 'other' });
    const term = Number.MAX_SAFE_INTEGER;
    cluster.tell('n9', name, { type: 'vote.response', term, granted: false, cluster: hashMembers(names) });
  }
  await cluster.until({ type: 'write', key: 'y', value: 1 });
  expect((await cluster.until({ type: 'read', key: 'x' })).value).toBe('mine');
  expect(cluster.log('n1')).toMatch(/another cluster/);
  expect(cluster.log('n1')).toMatch(/its term is 9007199254740991/);
});
