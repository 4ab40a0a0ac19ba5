import { expect, it } from 'vitest';
import lease from '../../examples/lease/lease.ts';
import order from '../../examples/order/order.ts';
import limiter from '../../examples/rate-limiter/rate-limiter.ts';
import seats from '../../examples/seats/seats.ts';
import todo from '../../examples/todo/todo.ts';
import type { TrailEntry, TrailPage } from '../../src/actors/trail.ts';
import { Dice } from '../../src/kit/dice.ts';
import { Scenario } from '../../src/scenario/scenario.ts';
import { randomMachine } from '../accelerate/random-machine.ts';
import { Tape } from '../accelerate/tape.ts';
import { Calls, EVENT_TYPES } from '../accelerate/user-functions.ts';
import { compareTrailWithLoneActors } from '../actors/lone-actor.ts';
import { simulateActors } from '../scenario/simulate.ts';
import { MORE } from '../support/more.ts';

const seeds = (count: number) => Array.from({ length: count * MORE }, (_, i) => i + 1);

it.each(seeds(1))(
  'orders survive a minute of kills and partitions, and subscribers see every state (seed %i)',
  (seed) => {
    const nemesis = 'kill:leader@0.15,kill-all@0.05,partition@0.15,client-loss:0.02';
    const { failure, judgement, history } = simulateActors(order, seed, {
      nodes: '3',
      seconds: '60',
      ops: '40',
      concurrency: '10',
      'checkpoint-entries': '20',
      'max-delay-ms': '30',
      nemesis,
    });
    expect(failure).toBeNull();
    expect(judgement.details.unseen).toEqual([]);
    expect(history.filter(({ f }) => f === 'watch').length).toBeGreaterThan(40);
  },
);

it.each(Object.entries({ order, seats, lease, limiter, todo }))(
  '%s keeps its properties under every fault',
  (_, model) => {
    for (const seed of seeds(4)) expect(simulateActors(model, seed).failure, `seed ${seed}`).toBeNull();
  },
);

it('a seed repeats a run', () => {
  expect(simulateActors(order, 3).history).toEqual(simulateActors(order, 3).history);
});

it(
  'random machines on a cluster with faults equal lone XState actors',
  () => {
    let compared = 0;
    for (const seed of seeds(20)) {
      const dice = new Dice(seed);
      // A limit of calls stops machines that never come to rest. It must hold for each step alone.
      const calls = new Calls();
      const machine = randomMachine(
        new Tape(Uint8Array.from({ length: 600 }, () => dice.below(256))),
        calls,
        true,
      );
      for (const name of ['transition', 'getInitialSnapshot'] as const) {
        const usual = machine[name].bind(machine) as (...args: unknown[]) => unknown;
        machine[name] = ((...args: unknown[]) => {
          calls.take();
          try {
            return usual(...args);
          } finally {
            calls.take();
          }
        }) as never;
      }
      const events = { random: EVENT_TYPES.flatMap((type) => [0, 1, 2].map((v) => ({ type, v }))) };
      const options = {
        nodes: '3',
        seconds: '5',
        'max-delay-ms': '10',
        ops: '20',
        nemesis: 'kill@0.3,partition@0.2,loss:0.05',
        'checkpoint-entries': '20',
      };
      const { failure, history } = simulateActors(
        new Scenario({ actors: { random: machine }, events }, true),
        seed,
        options,
      );
      expect(failure, `seed ${seed}`).toBeNull();
      const pages = history.filter(({ f, type }) => f === 'trail' && type === 'ok');
      const trail = pages.flatMap(({ value }) =>
        (value as TrailPage).entries.map((text) => JSON.parse(text) as TrailEntry),
      );
      compared += compareTrailWithLoneActors(machine, trail, `seed ${seed}`);
    }
    expect(compared).toBeGreaterThan(100);
  },
  120_000 * MORE,
);
