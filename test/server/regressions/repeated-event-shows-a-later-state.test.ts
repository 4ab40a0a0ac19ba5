import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/**
 * The cluster did not remember the state in the response to an event. A client that repeated its event got the present
 * state: for a lease, the token of the next holder.
 */
it('a retried event gets its original response', async () => {
  const machine = createMachine({
    context: { token: 0 },
    on: { NEXT: { actions: assign({ token: ({ context }) => context.token + 1 }) } },
  });
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  const once = { clientId: 'ann', number: 0, ackedBelow: 0 };
  const first = await cluster.send('a', 'NEXT', once);
  expect(await cluster.send('a', 'NEXT')).toMatchObject({
    outcome: { view: expect.stringContaining('"token":2') },
  });
  expect(await cluster.send('a', 'NEXT', once)).toEqual(first);
});
