import { expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

/**
 * After a restart of all nodes, the new leader applied its log again, and ran the effects of each old entry. So every
 * promise and every action since the last checkpoint ran once more.
 */
it('a leader that applies old entries runs only the promises that have not ended', async () => {
  const calls: string[] = [];
  const work = fromPromise(({ self }) => {
    calls.push(self.id);
    return self.id.includes('slow') ? new Promise(() => {}) : Promise.resolve(1);
  });
  const machine = createMachine({
    initial: 'idle',
    states: {
      idle: { on: { GO: 'working' } },
      working: { invoke: { src: work, onDone: { target: 'idle', actions: () => calls.push('mail') } } },
    },
  });
  const cluster = new RaftCluster(() => machine);
  await cluster.run();
  await cluster.send('quick', 'GO');
  await cluster.send('slow', 'GO');
  const [, mail, slow] = calls.splice(0);
  expect(mail).toBe('mail');
  await cluster.restart();
  expect(calls).toEqual([slow]);
});
