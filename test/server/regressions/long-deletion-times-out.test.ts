/** A request timed out at its deadline even while its own entry was being applied, so a large deletion got no result. */

import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

it.for(['leader', 'follower'])(
  'a %s responds to a deletion that takes longer than the deadline',
  async (role) => {
    const cluster = new RaftCluster(() => createMachine({}), {}, { sliceCost: 10 });
    await cluster.run();
    for (let i = 0; i < 100; i += 1) cluster.begin({ type: 'write', key: `k${i}`, value: i });
    await cluster.run(500);
    cluster.applyPauseMs = 100;
    const via = cluster.hosts.find((host) => host.leads === (role === 'leader'));

    const answers = cluster.begin(
      transactionOf({ type: 'delete', range: rangeOfPrefix('k'), returnsPrevious: false }),
      via,
    );

    await cluster.run(1000);
    expect(answers).toEqual([]);
    cluster.applyPauseMs = 0;
    await cluster.run(500);
    expect(answers).toMatchObject([{ outcome: { type: 'txn_ok' } }]);
  },
);
