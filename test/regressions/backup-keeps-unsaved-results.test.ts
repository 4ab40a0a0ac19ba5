import { expect, it, vi } from 'vitest';
import { assign, enqueueActions, fromPromise, setup } from 'xstate';
import type { BackupRecord } from '../../src/protocol/backup.ts';
import { backupPages } from '../../src/replica/raft/backup.ts';
import type { ClusterNode } from '../../src/stores/raft/node.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/**
 * A Raft backup had the deferred steps whose save was never committed, and PostgreSQL showed them after a restore.
 *
 * Cause: only the Raft store's reads of the history left them out.
 */

const getLeader = (cluster: RaftCluster) => cluster.leader.node?.core as ClusterNode;

/** Checks that the backup's history has no gaps and ends at the actor's index. Returns the records and the outputs. */
function readBackup(cluster: RaftCluster) {
  const pages = backupPages(getLeader(cluster).replica.state.items.freeze(null));
  const records = [...pages].flat().map((line) => JSON.parse(line) as BackupRecord);
  const steps = records.filter((record) => 'history' in record).sort((a, b) => a.number - b.number);
  expect(steps.map(({ number }) => number)).toEqual([...steps.keys()]);
  expect(steps.slice(1).map(({ before }) => before)).toEqual(steps.slice(0, -1).map(({ index }) => index));
  expect(records.filter((record) => 'actor' in record)).toMatchObject([
    { index: steps.at(-1)?.index, steps: [0, steps.length] },
  ]);
  return { records, outputs: steps.flatMap(({ step: [cause] }) => JSON.parse(cause).event.output ?? []) };
}

it.each([3, 40])('a backup omits the committed part of a shared save of %i results', async (count) => {
  let calls = 0;
  const machine = setup({ actors: { call: fromPromise(async () => ++calls) } }).createMachine({
    context: { padding: 'x'.repeat(50_000), outputs: [] as number[] },
    on: {
      START: {
        actions: enqueueActions(({ enqueue }) => {
          for (let id = 0; id < count; id += 1) enqueue.spawnChild('call', { id: `c${id}` });
        }),
      },
      'xstate.done.actor.*': {
        actions: assign({ outputs: ({ context, event }) => [...context.outputs, event.output] }),
      },
    },
  });
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  const { replica } = getLeader(cluster);
  const append = replica.append.bind(replica);
  vi.spyOn(replica, 'append').mockImplementation((term, entries) =>
    append(term, entries.slice(0, count - 1)),
  );
  await cluster.send('a', 'START');
  await cluster.run();
  expect(replica.state.tables.get('t/a')?.nextStep).toBe(count);
  expect(readBackup(cluster).outputs).toEqual([]);

  await cluster.restart();
  await cluster.run();
  const { records, outputs } = readBackup(cluster);
  expect(outputs).toHaveLength(count);
  expect(cluster.stored('a')[0]).toMatchObject({ context: { outputs } });

  const restored = new RaftCluster(() => machine);
  await restored.run();
  restored.begin({ type: 'restore', id: 'r', action: 'load', part: 0, records });
  await restored.run();
  restored.begin({ type: 'restore', id: 'r', action: 'end', parts: 1, floor: 1e6 });
  await restored.run();
  expect([...(getLeader(restored).actors.history('t', 'a', 0)?.steps() ?? [])]).toHaveLength(count + 1);
  expect(readBackup(restored).outputs).toEqual(outputs);
});

it('a backup lets other tasks run while it searches a long history', async () => {
  const machine = setup({}).createMachine({ meta: { history: 100 }, on: { '*': { actions: () => {} } } });
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  for (let count = 0; count < 30; count += 1) {
    await cluster.send('a', 'x'.repeat(100_000));
    await cluster.run();
  }
  const [first] = backupPages(getLeader(cluster).replica.state.items.freeze(null));
  expect(first).toEqual([]);
  readBackup(cluster);
});
