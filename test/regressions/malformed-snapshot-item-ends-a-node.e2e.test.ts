import { expect, it, onTestFinished } from 'vitest';
import { hashMembers } from '../../src/core/replica/cluster-identity.ts';
import { DurableCluster } from '../end-to-end/durable-cluster.ts';

/**
 * A snapshot with an item such as `["origin/n2", 7]` ended the follower with a TypeError.
 *
 * Cause: the follower checked only that items were JSON. It wrote them to its disk, and then failed to restore them.
 */
const MALFORMED = [
  ['origin/n2', 7],
  ['origin/n2', [1, 1, 7]],
  ['once/a', [1, 1, [7]]],
  ['outbox/1', [1, [0, {}]]],
  ['key/"x"', null],
  ['actors/order/1', [1, null]],
  ['actors/order/1', [1, '{"value":']],
  ['actors/order/1', [1, { value: 'a', context: {}, status: 'active', timers: { t: null } }]],
];

it('a node drops snapshots with malformed items, and installs the next correct one', async () => {
  const voters = ['n1', 'n2', 'n3'];
  const cluster = new DurableCluster(voters, []);
  onTestFinished(() => cluster.destroy());
  await cluster.start('n1');
  const send = (item: unknown, learners: readonly string[]) => {
    const checkpoint = { index: 5, term: 1, membership: { voters, outgoing: [], learners } };
    const chunk = { term: 1, checkpoint, after: null, items: [item], next: null, round: 0 };
    cluster.tell('n2', 'n1', { type: 'snapshot.request', ...chunk, cluster: hashMembers(voters) });
  };
  for (const item of MALFORMED) send(item, ['malformed']);
  send(['key/"x"', [5, 'value', 5, 1]], ['correct']);
  await expect
    .poll(() => cluster.sent.has('snapshot.response') || cluster.log('n1'), { timeout: 60_000 })
    .toBe(true);
  expect(await cluster.ask('n1', { type: 'members', local: true })).toMatchObject({ learners: ['correct'] });
});
