import { expect, it, vi } from 'vitest';
import { assign, enqueueActions, fromPromise, setup } from 'xstate';
import type { ClusterNode } from '../../src/stores/raft/node.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/**
 * Each step of a shared save is a log entry. When a leader failed before it had replicated the last one, the history
 * showed results that were never applied, and then the results of the repeated promises.
 */

it('the history has only the applied results after a leader has committed a part of a shared save', async () => {
  let calls = 0;
  const machine = setup({ actors: { call: fromPromise(async () => ++calls) } }).createMachine({
    context: { padding: 'x'.repeat(50_000), outputs: [] as number[] },
    on: {
      START: {
        actions: enqueueActions(({ enqueue }) => {
          for (const id of 'abc') enqueue.spawnChild('call', { id });
        }),
      },
      'xstate.done.actor.*': {
        actions: assign({ outputs: ({ context, event }) => [...context.outputs, event.output] }),
      },
    },
  });
  const cluster = new RaftCluster(() => machine);
  const getLeader = () => cluster.leader.node?.core as ClusterNode;
  const readOutputs = () =>
    [...(getLeader().actors.history('t', 'a', 0)?.steps() ?? [])].flatMap(
      ({ step }) => JSON.parse(step.cause).event.output ?? [],
    );
  await cluster.run();
  const { replica } = getLeader();
  const append = replica.append.bind(replica);
  vi.spyOn(replica, 'append').mockImplementation((term, entries) => append(term, entries.slice(0, 2)));

  await cluster.send('a', 'START');
  await cluster.run();
  expect(replica.state.tables.get('t/a')?.nextStep).toBe(3);
  expect(readOutputs()).toEqual([]);

  await cluster.restart();
  await cluster.run();
  expect(cluster.stored('a')[0]).toMatchObject({ context: { outputs: [4, 5, 6] } });
  expect(readOutputs()).toEqual([4, 5, 6]);
});
