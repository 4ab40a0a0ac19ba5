import { expect, it } from 'vitest';
import * as xstate from 'xstate';
import todo from '../../../../examples/app/src/list.ts';
import lease from '../../../../examples/lease/lease.ts';
import order from '../../../../examples/order/order.ts';
import seats from '../../../../examples/seats/seats.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { Scenario } from '../../../../src/server/testing/scenario/scenario.ts';
import { EVENTS, randomSystem, World } from '../../../core/runtime/accelerate/random-system.ts';
import { Tape } from '../../../core/runtime/accelerate/tape.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import notes from '../../support/long-context.ts';
import { CALM, simulateActors } from '../scenario/simulate.ts';

const seeds = (count: number) => Array.from({ length: count * MORE }, (_, i) => i + 1);

/** Runs seeds until one has reached every state and taken every event. Any change of timing moves that seed. */
function simulateUntilCovered(
  model: Parameters<typeof simulateActors>[0],
  firstSeed: number,
  options: Record<string, string>,
) {
  let covering: ReturnType<typeof simulateActors> | undefined;
  for (let seed = firstSeed; seed < firstSeed + (covering === undefined ? 40 : 1) * MORE; seed += 1) {
    const run = simulateActors(model, seed, options);
    expect(run.failure, `seed ${seed}`).toBeNull();
    if ((run.verdict.details.unseen as string[]).length === 0) covering = run;
  }
  return covering ?? expect.unreachable('no seed covers the machines');
}

it('orders survive kills and partitions, and subscribers see every state', () => {
  const { history } = simulateUntilCovered(order, 21, {
    nodes: '3',
    'time-limit': SOAK ? '60' : '10',
    rate: '40',
    concurrency: '10',
    'checkpoint-entries': '20',
    'max-delay-ms': '30',
    nemesis: 'kill:leader@0.15,kill-all@0.05,partition@0.15,client-loss:0.02',
  });
  expect(history.filter(({ f }) => f === 'watch').length).toBeGreaterThan(15);
});

it.each(Object.entries({ order, seats, lease, todo }))(
  '%s keeps its properties under every fault',
  (_, model) => {
    for (const seed of seeds(SOAK ? 2 : 1))
      expect(simulateActors(model, seed).failure, `seed ${seed}`).toBeNull();
  },
);

it('long contexts are rebuilt from their deltas under faults', () => {
  const nemesis = 'kill:leader@0.3,partition@0.3,duplicate:0.05';
  const options = { nodes: '3', 'time-limit': '4', rate: '60', 'checkpoint-entries': '20', nemesis };
  simulateUntilCovered(notes, 1, options);
});

it('goodput returns after slow links and bursts', () => {
  const options = { ...CALM, 'time-limit': '4', rate: '10', nemesis: 'slow-link@0.5,burst:100@0.5' };
  for (const seed of seeds(1))
    expect(simulateActors(order, seed, options).failure, `seed ${seed}`).toBeNull();
});

it('a seed repeats a run', () => {
  expect(simulateActors(order, 3).history).toEqual(simulateActors(order, 3).history);
});

/**
 * Seeds whose short runs of order find the planted bugs, and meet a later version and an edit. A change of the
 * simulator can move them: `npm run mutants -- --only actor-run` detects that.
 */
const DEPLOY_SEEDS = [3, 6, 24];

it.each(Object.entries({ order, seats }))(
  '%s survives deploys, rollbacks and changes of leader',
  (_, model) => {
    const nemesis = 'deploy@2,partition:leader@0.5,kill:leader@0.3,transfer@0.5,duplicate:0.1';
    const options = {
      nodes: '3',
      'time-limit': SOAK ? '10' : '4',
      rate: '100',
      concurrency: '20',
      'max-delay-ms': '30',
      'sync-ms': '20',
      nemesis,
    };
    if (model === seats && !SOAK) {
      // Its first seed checks the outbox. The runs of order check the rollbacks.
      expect(simulateActors(model, 1, options).failure, 'seed 1').toBeNull();
      return;
    }
    let hasMetLaterVersion = false;
    let hasEdited = false;
    for (const seed of SOAK ? seeds(3) : DEPLOY_SEEDS) {
      const { failure, history } = simulateActors(model, seed, options);
      expect(failure, `seed ${seed}`).toBeNull();
      hasMetLaterVersion ||= JSON.stringify(history).includes('deploy the later code');
      hasEdited ||= /xstate\.after\.\w+~\d/.test(JSON.stringify(history));
    }
    expect([hasMetLaterVersion, hasEdited]).toEqual([true, true]);
  },
);

it('events between actors wait as dead letters through deploys, and all arrive', () => {
  const options = { nodes: '3', 'time-limit': '4', rate: '60', 'max-delay-ms': '10', nemesis: 'deploy@3' };
  let kept = 0;
  for (let seed = 1; seed <= MORE || (kept === 0 && seed <= 10); seed += 1) {
    const { failure, verdict } = simulateActors(seats, seed, options);
    expect(failure, `seed ${seed}`).toBeNull();
    kept += (verdict.details.actors as { kept: number }).kept;
  }
  expect(kept).toBeGreaterThan(0);
});

it('promises that wait, time out and are retried all end, through kills and deploys', () => {
  const machine = xstate.setup({ actors: { call: xstate.fromPromise(async () => {}) } }).createMachine({
    id: 'job',
    meta: { sources: { call: { concurrency: 2, timeoutMs: 1, retries: Infinity } } },
    initial: 'idle',
    states: {
      idle: { on: { GO: 'busy' } },
      busy: { invoke: { src: 'call', onDone: 'idle', onError: 'late' } },
      late: { on: { GO: 'busy' } },
    },
  });
  const results = { call: [{ output: null }] };
  const scenario = new Scenario({ actors: { job: machine }, events: { job: [{ type: 'GO' }] }, results });
  const options = {
    nodes: '3',
    'time-limit': SOAK ? '8' : '4',
    rate: '30',
    'max-delay-ms': '10',
    nemesis: 'kill:leader@0.2,deploy@0.2',
  };
  const runs = (SOAK ? seeds(2) : [2, 3]).map((seed) => simulateActors(scenario, seed, options));
  expect(runs.filter(({ failure }) => failure !== null)).toEqual([]);
  // Only a timeout leads to the state "late".
  expect(runs.map(({ verdict }) => verdict.details.unseen)).toContainEqual([]);
});

it('timers keep their order with the events of other actors', () => {
  const pay = xstate.sendTo(({ system }) => system.get('bill/shared'), { type: 'PAY' });
  const shop = xstate.createMachine({ id: 'shop', on: { BUY: { actions: pay } } });
  const reminders = Object.fromEntries([1, 2, 4, 8, 16].map((ms) => [ms, { actions: () => {} }]));
  const open = {
    after: { ...reminders, 40: { target: 'open', reenter: true } },
    on: { PAY: { actions: () => {} } },
  };
  const bill = xstate.createMachine({ id: 'bill', initial: 'open', states: { open } });
  const scenario = new Scenario({ actors: { shop, bill }, events: { shop: [{ type: 'BUY' }] } });
  const nemesis = 'kill:leader@0.3,executor-dies@1';
  const options = {
    nodes: '3',
    'time-limit': '3',
    rate: '100',
    concurrency: '20',
    'max-delay-ms': '10',
    'sync-ms': '20',
    nemesis,
  };
  for (const seed of seeds(1))
    expect(simulateActors(scenario, seed, options).failure, `seed ${seed}`).toBeNull();
});

it('no invocation outlives a child machine that fails', () => {
  const fail = () => {
    throw new Error('bad job');
  };
  const job = xstate.setup({ actors: { call: xstate.fromPromise(async () => {}) } }).createMachine({
    invoke: [{ src: 'call' }, { src: xstate.fromCallback(() => {}) }],
    on: { FAIL: { actions: xstate.assign(fail) } },
  });
  const boss = xstate.setup({ actors: { job } }).createMachine({
    id: 'boss',
    initial: 'working',
    states: {
      working: {
        invoke: { id: 'job', src: 'job', onError: { target: 'working', reenter: true } },
        on: { FAIL: { actions: xstate.sendTo('job', { type: 'FAIL' }) } },
      },
    },
  });
  const options = { actors: { boss }, events: { boss: [{ type: 'FAIL' }] } };
  const scenario = new Scenario(options, {
    outputs: {},
    errors: {},
    failures: [],
    bugs: [],
    unreached: [],
    alwaysThrows: false,
  });
  const { failure, verdict } = simulateActors(scenario, 1, { ...CALM, nemesis: 'kill:leader@0.5' });
  expect([failure, verdict.details.unseen]).toEqual([null, []]);
});

it('random machines with children pass under every fault', () => {
  for (const seed of seeds(3)) {
    const prng = new Prng(seed);
    const tape = new Tape(Uint8Array.from({ length: 8000 }, () => prng.below(256)));
    const options = {
      actors: { m0: randomSystem(xstate, tape, new World(), [], undefined, 1) },
      events: { m0: EVENTS.map((type) => ({ type })) },
    };
    const scenario = new Scenario(options, {
      outputs: {},
      errors: {},
      failures: [],
      bugs: [],
      unreached: [],
      alwaysThrows: false,
    });
    expect(
      simulateActors(scenario, seed, { 'time-limit': '2', rate: '10' }).failure,
      `seed ${seed}`,
    ).toBeNull();
  }
});

it.each(Object.entries({ order, ...(SOAK && { seats }) }))(
  '%s loses nothing when executors hang and die',
  (_, model) => {
    const nemesis = 'executor-hangs@1,executor-dies@3,kill@0.3,duplicate:0.05';
    for (const seed of seeds(1)) {
      const { failure, stats } = simulateActors(model, seed, { nodes: '3', 'time-limit': '4', nemesis });
      expect(failure, `seed ${seed}`).toBeNull();
      expect(stats.faults['executor-dies']).toBeGreaterThan(0);
    }
  },
);

it.each(['partition:leader@2', 'kill:leader@1.5', 'executor-dies@3'])(
  'no callback is suspended, and all run again, after %s',
  (nemesis) => {
    const device = xstate.createMachine({
      id: 'device',
      initial: 'off',
      states: { off: { on: { WATCH: 'on' } }, on: { invoke: { src: xstate.fromCallback(() => {}) } } },
    });
    const scenario = new Scenario({ actors: { device }, events: { device: [{ type: 'WATCH' }] } });
    const options = { nodes: '3', 'time-limit': '15', rate: '5', 'max-delay-ms': '10', nemesis };
    for (const seed of seeds(1))
      expect(simulateActors(scenario, seed, options).failure, `seed ${seed}`).toBeNull();
  },
);

it('a deploy restarts a node that is paused during its leadership transfer', () => {
  expect(simulateActors(order, 9733, { 'time-limit': '2', rate: '10' }).failure).toBeNull();
});
