import { describe, expect, it } from 'vitest';
import { assign, setup } from 'xstate';
import { order } from '../../examples/order/order.ts';
import { DeterminismCheck } from '../../src/actors/determinism.ts';
import { MachineType } from '../../src/actors/machine-type.ts';
import { atAnotherTime } from '../../src/host/clock.ts';

let counter = 0;
const careless = setup({
  types: { context: {} as { value: unknown } },
  actions: {
    takeTime: assign({ value: () => Date.now() }),
    takeDate: assign({ value: () => new Date().getFullYear() * 1000 + new Date().getDate() }),
    roll: assign({ value: () => Math.random() }),
    count: assign({
      value: () => {
        counter += 1;
        return counter;
      },
    }),
    store: assign({ value: ({ event }) => event.value }),
  },
}).createMachine({
  id: 'careless',
  context: { value: null },
  on: {
    TIME: { actions: 'takeTime' },
    DATE: { actions: 'takeDate' },
    ROLL: { actions: 'roll' },
    COUNT: { actions: 'count' },
    STORE: { actions: 'store' },
  },
});

describe('the check of determinism', () => {
  it.each([
    ['TIME', 'takeTime'],
    ['DATE', 'takeDate'],
    ['ROLL', 'roll'],
    ['COUNT', 'count'],
  ])('finds %s, and names its action', (type, action) => {
    const fault = new DeterminismCheck(atAnotherTime).faultOf(
      new MachineType('careless', careless),
      'x',
      null,
      { type },
    );
    expect(fault).toMatch(
      new RegExp(`^the machine careless is not deterministic: after ${type}, context.value was .+ and`),
    );
    expect(fault).toContain(`The actions are ${action}.`);
  });

  it('refuses such an event each time', () => {
    const check = new DeterminismCheck(atAnotherTime);
    const type = new MachineType('careless', careless);
    for (let i = 0; i < 5; i += 1) expect(check.faultOf(type, 'x', null, { type: 'ROLL' })).not.toBeNull();
  });

  it('does not change an actor whose action modifies the context in place', () => {
    const machine = careless.provide({
      actions: { store: assign(({ context }) => Object.assign(context, { value: 1 })) },
    });
    const state = { value: {}, context: { value: 0 }, status: 'active' } as const;
    new DeterminismCheck(atAnotherTime).faultOf(new MachineType('careless', machine), 'x', state, {
      type: 'STORE',
    });
    expect(state.context).toEqual({ value: 0 });
  });

  it('accepts machines that depend on their events only', () => {
    const check = new DeterminismCheck(atAnotherTime);
    const type = new MachineType('careless', careless);
    expect(check.faultOf(type, 'x', null, { type: 'STORE', value: 7 })).toBeNull();
    expect(check.faultOf(new MachineType('order', order), 'x', null, { type: 'PAY', amount: 5 })).toBeNull();
    expect(new Date()).toBeInstanceOf(Date);
  });
});
