import { expect, it } from 'vitest';
import { assign, fromPromise, log, setup, spawnChild } from 'xstate';
import { MachineCluster } from '../actors/machine-cluster.ts';

/** Each of these mistakes in a machine ended or blocked nodes, made them disagree, or lost a promise without a word. */
const machine = setup({
  actors: { huge: fromPromise(async () => 'x'.repeat(2e7)) },
  delays: { unknown: ({ event }) => event.seconds * 1000 },
}).createMachine({
  context: { list: [] },
  initial: 'idle',
  states: {
    idle: {
      on: {
        LOOP: 'ping',
        WAIT: 'waiting',
        LOAD: 'loading',
        MAIL: { actions: () => Promise.reject(new Error('no mail')) },
        TURN: { actions: assign({ list: ({ event }) => event.list.reverse() }) },
        LOG: { actions: log('hello') },
        SPAWN: { actions: spawnChild('huge') },
      },
    },
    ping: { always: 'pong' },
    pong: { always: 'ping' },
    waiting: { after: { unknown: 'idle' } },
    loading: { invoke: { src: 'huge' } },
  },
});

it.each([
  ['LOOP', 'Infinite loop'],
  ['WAIT', 'is NaN, which is no number'],
  ['LOAD', 'at most 1048576 are allowed'],
  ['MAIL', 'has failed: Error: no mail'],
  ['TURN', '"list":[2,1]'],
  ['LOG', 'hello'],
  ['SPAWN', 'spawns an actor without an id'],
])('after %s, the nodes agree, also one that gets the log later', async (type, text) => {
  const cluster = new MachineCluster(['n1', 'n2', 'n3'], () => machine);
  await cluster.run();
  cluster.hosts[2]?.crash();
  await cluster.run();
  const answer = await cluster.send('a', { type, list: [1, 2] });
  cluster.hosts[2]?.start();
  await cluster.run();
  const [first, ...others] = cluster.look('a');
  expect(others).toEqual([first, first]);
  expect(JSON.stringify([answer, first, cluster.notices])).toContain(text);
});
