// XState stops no child of a machine that fails, and none that has lost its place in `snapshot.children`. They stayed in
// the stored actor, so their promises were retried and their callbacks restarted, also after a failover.
import { expect, it } from 'vitest';
import { type AnyStateMachine, assign, fromCallback, fromPromise, sendTo, setup, spawnChild } from 'xstate';
import { parseDetails } from '../../../src/server/actors/model/record.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';

function fail(): never {
  throw new Error('bad job');
}

/** Each of these ends a worker when it gets `END`. */
const ENDINGS = {
  'throws in an action': { actions: fail },
  'throws in an assignment': { actions: assign(fail) },
  'throws after it has left a state': { target: '.idle', actions: fail },
  'throws after it has spawned a child': { actions: [spawnChild('listen', { systemId: 'late' }), fail] },
  'reaches its final state': { target: '.done' },
};

function createSupervisor(ending: object, running: Set<string>): AnyStateMachine {
  const listen = fromCallback(({ self }) => {
    running.add(self.id + self.sessionId);
    return () => running.delete(self.id + self.sessionId);
  });
  const charge = fromPromise(({ self, signal }) => {
    running.add(self.sessionId);
    signal.addEventListener('abort', () => running.delete(self.sessionId));
    return new Promise(() => {});
  });
  const helper = setup({ actors: { charge } }).createMachine({
    invoke: { src: 'charge' },
    after: { 60000: { actions: () => {} } },
  });
  const worker = setup({ actors: { listen, helper } }).createMachine({
    // Neither has an id, so the second replaces the first in `snapshot.children`.
    entry: [spawnChild('listen'), spawnChild('listen')],
    initial: 'busy',
    on: { END: ending as never },
    states: { busy: { invoke: { src: 'helper', systemId: 'helper' } }, idle: {}, done: { type: 'final' } },
  });
  const again = { target: 'working', reenter: true };
  return setup({ actors: { worker } }).createMachine({
    id: 'supervisor',
    initial: 'working',
    states: {
      working: {
        invoke: { id: 'worker', src: 'worker', onError: again, onDone: again },
        on: { END: { actions: sendTo('worker', { type: 'END' }) } },
      },
    },
  });
}

it.each(Object.entries(ENDINGS))('a child machine that %s leaves nothing running', async (_, ending) => {
  const running = new Set<string>();
  const owner = new MemoryOwner([createSupervisor(ending, running)]);
  await owner.create('supervisor/s');
  for (let count = 0; count < 3; count += 1) {
    const before = [...running];
    expect(await owner.send('supervisor/s', { type: 'END' })).toMatchObject({ status: 'active' });
    expect(before.filter((key) => running.has(key))).toEqual([]);
    expect(running.size).toBe(3);
  }
  await owner.failover();
  const { children, timers } = parseDetails(owner.rows.get('supervisor/s')![1]);
  expect([running.size, children?.length, timers?.length]).toEqual([3, 5, 1]);
  expect(owner.notices).toEqual([]);
});
