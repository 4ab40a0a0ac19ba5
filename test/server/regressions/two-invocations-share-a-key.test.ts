import { expect, it } from 'vitest';
import { type AnyActorLogic, createMachine, fromPromise } from 'xstate';
import { Scenario } from '../../../src/server/testing/scenario/scenario.ts';
import { MemoryOwner } from '../actors/memory-owner.ts';
import { simulateActors } from '../testing/scenario/simulate.ts';

/**
 * The billing example lost an invoice: its promise got the `self.id` of the first invoice, so the insert did nothing.
 *
 * Cause: a step's token ends with its number in base 36, and the creation of an actor appended the letter "c". That is
 * also a digit. So the creation in step N shared its token with step 36 N + 12.
 */

const createCaller = (src: AnyActorLogic) =>
  createMachine({
    id: 't',
    initial: 'calling',
    states: { calling: { invoke: { id: 'call', src }, on: { AGAIN: { target: 'calling', reenter: true } } } },
  });

it('an invocation that starts with its actor shares its idempotency key with no later one', async () => {
  const keys: string[] = [];
  const machine = createCaller(fromPromise(async ({ self }) => void keys.push(self.id)));
  // Attempts and results take numbers, too. Ignored events move the later steps to other numbers.
  for (const ignored of [0, 1, 2]) {
    const owner = new MemoryOwner([machine]);
    keys.length = 0;
    await owner.create('t/a');
    for (let count = 0; count < ignored; count += 1) await owner.send('t/a', { type: 'OTHER' });
    for (let count = 0; count < 40; count += 1) await owner.send('t/a', { type: 'AGAIN' });
    expect(keys).toHaveLength(41);
    expect(keys.filter((key, position) => keys.indexOf(key) < position)).toEqual([]);
  }
});

it('the simulator finds no duplicate idempotency key', () => {
  const scenario = new Scenario({
    actors: { t: createCaller(fromPromise(async () => {})) },
    events: { t: [{ type: 'AGAIN' }] },
    results: { call: [{ output: null }] },
  });
  for (const seed of [6, 7]) {
    const options = { nodes: '1', 'time-limit': '1', rate: '100', nemesis: 'none' };
    expect(simulateActors(scenario, seed, options).failure, `seed ${seed}`).toBeNull();
  }
});
