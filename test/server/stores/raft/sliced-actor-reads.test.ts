import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine, fromCallback } from 'xstate';
import { runToEnd, SLICE_BUDGET } from '../../../../src/core/util/sliced.ts';
import type { ClusterNode } from '../../../../src/server/stores/raft/node.ts';
import { ActorTables } from '../../../../src/server/stores/raft/state/actor-tables.ts';
import { RaftCluster } from './raft-cluster.ts';

async function start(onInvoke = () => {}): Promise<RaftCluster> {
  const machine = createMachine({
    initial: 'idle',
    states: {
      idle: { on: { GO: 'busy' } },
      busy: { invoke: { src: fromCallback(onInvoke) }, on: { GO: 'idle' } },
    },
  });
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  for (const id of ['a', 'b']) await cluster.send(id, 'GO');
  return cluster;
}

it('a page of actors is read in slices, and shows the state at which the read began', async () => {
  const cluster = await start();
  const node = cluster.leader.node?.core as ClusterNode;
  const page = node.actors.list('t', {}, { after: null, limit: 10, withRows: false });
  expect([page.next().done, page.next().done]).toEqual([false, false]);
  await cluster.send('b', 'GO');
  expect(runToEnd(page).items.map(({ actor }) => actor.value)).toEqual(['busy', 'busy']);
});

it('a new leader serves keys while it searches for unfinished actors, and then recovers them', async () => {
  const onInvoke = vi.fn();
  const cluster = await start(onInvoke);
  const { listActorsToRecover } = ActorTables.prototype;
  let answeredMeanwhile: unknown[] = [];
  const spy = vi.spyOn(ActorTables.prototype, 'listActorsToRecover').mockImplementation(function* (
    this: ActorTables,
  ) {
    const answers = cluster.begin({ type: 'write', key: 'k', value: 1 });
    for (let slice = 0; slice < 1000 && answers.length === 0; slice += 1) yield SLICE_BUDGET;
    answeredMeanwhile = [...answers];
    return yield* listActorsToRecover.call(this);
  });
  onTestFinished(() => spy.mockRestore());
  await cluster.restart();
  await cluster.run();
  expect(answeredMeanwhile).toMatchObject([{ outcome: { type: 'write_ok' } }]);
  expect(onInvoke).toHaveBeenCalledTimes(4);
});
