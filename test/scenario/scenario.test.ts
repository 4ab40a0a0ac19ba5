import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, fromPromise, sendTo, setup } from 'xstate';
import { order } from '../../examples/order/order.ts';
import { MachineType } from '../../src/actors/machine-type.ts';
import { always, check, eventually, replay, scenario } from '../../src/check/index.ts';
import { guessScenario } from '../../src/scenario/guess.ts';
import { CALM, simulateActors } from './simulate.ts';

/** An order whose timer is not cancelled when it is paid. */
const careless = createMachine({
  id: 'order',
  initial: 'open',
  after: { 86400000: '.cancelled' },
  states: { open: { on: { PAY: 'paid' } }, paid: {}, refunded: {}, cancelled: {} },
});
const PAY = { order: [{ type: 'PAY' }] };
const computing = (value: () => unknown) =>
  setup({ actions: { stamp: assign({ value }) } }).createMachine({
    id: 'order',
    context: {},
    on: { PAY: { actions: 'stamp' } },
  });
const paying = (machine: AnyStateMachine) => scenario({ actors: { order: machine }, events: PAY });

describe.each([
  [
    'a broken property',
    /paid is never followed by cancelled/,
    scenario({
      actors: { order: careless },
      events: PAY,
      properties: [
        always(
          'paid is never followed by cancelled',
          ({ order }) => !(order.was('paid') && order.matches('cancelled')),
        ),
      ],
    }),
  ],
  [
    'a state that never comes',
    /a refund/,
    scenario({
      actors: { order: careless },
      events: PAY,
      properties: [eventually('a refund', ({ order }) => order.matches('refunded'))],
    }),
  ],
  [
    'random numbers',
    /order is not deterministic: after PAY.*were \{"value":.* and \{"value":.*stamp/,
    paying(computing(() => Math.random())),
  ],
  [
    'the day of the week',
    /order is not deterministic: after PAY.*stamp/,
    paying(computing(() => new Date().getDay())),
  ],
  [
    'a context that is no JSON',
    /fails on PAY: the context.value is a Map/,
    paying(computing(() => new Map())),
  ],
])('one scenario shows %s', (_, message, model) => {
  it('in a check', () => expect(check(model).property).toMatch(message));
  it.each(['1', '3'])('in a simulation of %s nodes', (nodes) => {
    expect(simulateActors(model, 1, { ...CALM, nodes }).failure).toMatch(message);
  });
});

it('a trace of a check can be replayed', () => {
  const model = scenario({
    actors: { order: careless },
    events: PAY,
    properties: [always('alive', ({ order }) => !order.matches('cancelled'))],
  });
  const trace = check(model).violation?.trace ?? [];
  expect([replay(model, trace), replay(model, trace.slice(0, 1))]).toEqual(['alive', null]);
});

it('no tool runs a promise or an action of the machine', () => {
  const calls: string[] = [];
  const src = fromPromise(async () => calls.push('promise'));
  const states = {
    a: { on: { PAY: 'b' } },
    b: { entry: () => calls.push('action'), invoke: { src, onDone: 'a' } },
  };
  const model = paying(createMachine({ id: 'order', initial: 'a', states }));
  expect(check(model).verdict).toBe('holds');
  expect(simulateActors(model, 1, CALM)).toMatchObject({
    failure: null,
    judgement: { details: { unseen: [] } },
  });
  expect(calls).toEqual([]);
});

it('properties see an actor with a fixed id, which changes together with the sender', () => {
  const count = assign({ n: ({ context }) => context.n + 1 });
  const till = createMachine({ id: 'till', context: { n: 0 }, on: { RING: { actions: count as never } } });
  const ring = sendTo(({ system }) => system.get('till/main'), { type: 'RING' });
  const shop = createMachine({
    id: 'order',
    context: { n: 0 },
    on: { PAY: { actions: [count, ring] as never } },
  });
  const model = scenario({
    actors: { order: shop, till: { machine: till, id: 'main' } },
    events: PAY,
    properties: [always('equal', ({ order, till }) => order.context.n === till.context.n)],
  });
  expect(check(model)).toMatchObject({ verdict: 'holds', states: 7 });
  expect(simulateActors(model, 1, CALM)).toMatchObject({ failure: null, judgement: { valid: true } });
});

it('without a scenario, the fields of events and outputs are guessed, and lead to every state', () => {
  const guessed = guessScenario([new MachineType('order', order)]);
  expect(guessed.copy(null).events.map(({ event }) => event)).toContainEqual({ type: 'PAY', amount: 2 });
  expect(simulateActors(guessed, 1, { ...CALM, seconds: '20' })).toMatchObject({
    failure: null,
    judgement: { details: { unseen: [] } },
  });
});

it('guessed events pass a guard that compares with a string, and show a date in the context', () => {
  const PAY = {
    guard: ({ event }: { event: object }) => (event as { by?: string }).by === 'card',
    actions: assign({ at: () => new Date() }),
  };
  const guessed = guessScenario([new MachineType('order', createMachine({ on: { PAY: PAY as never } }))]);
  expect(simulateActors(guessed, 1, CALM).failure).toContain('the context.at is a Date');
});

it('an event for a type that the scenario lacks is a finding', () => {
  const actions = sendTo(({ system }) => system.get('stock/apples'), { type: 'TAKE' }) as never;
  expect(check(paying(createMachine({ on: { PAY: { actions } } }))).property).toContain(
    'the type "stock", which the scenario lacks',
  );
});

it.each([
  [{ events: { odrer: PAY.order } }, '"events" names "odrer"'],
  [{ events: { order: ['PAY'] } }, '"events" has "PAY" for "order"'],
  [{ events: {} }, 'the actors get no events'],
  [{ results: { pay: [{ output: 1 }] } }, '"results" names "pay"'],
  [{ results: { charge: [{ receipt: 1 }] } }, 'a result of charge is {"receipt":1}'],
  [{ actors: { order: {} } }, 'the actor "order" is no machine'],
  [{ actors: { order, other: careless } }, 'two machines "order"'],
  [{ actors: { order: createMachine({ context: { log: () => {} } }) } }, 'the context.log is a function'],
  [{ maxEvents: 0 }, '"maxEvents" of the scenario is 0'],
])('names the mistake in a scenario (%#)', (wrong, text) => {
  expect(() => scenario({ actors: { order }, events: PAY, ...wrong } as never)).toThrow(text);
});
