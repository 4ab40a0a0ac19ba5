import { describe, expect, it } from 'vitest';
import { cancel, createMachine, fromCallback, fromPromise, raise, sendTo, setup } from 'xstate';
import { order } from '../../examples/order/order.ts';
import type { ActorState, ActorStep, Refusal } from '../../src/actors/actor-state.ts';
import { MachineType } from '../../src/actors/machine-type.ts';

const type = new MachineType('order', order);
const at = (index: number, nowMs = 0) => ({ index, nowMs });

function taken(step: ActorStep | Refusal | null): ActorStep {
  if (step === null || 'text' in step) return expect.fail(step?.text ?? 'nothing happened');
  // A disk returns the same state.
  expect(JSON.parse(JSON.stringify(step.state))).toEqual(step.state);
  return step;
}

const paying = () => taken(type.send('o-1', null, { type: 'PAY', amount: 5 }, at(3, 100))).state;
const paid = () =>
  taken(type.settle('o-1', paying(), 'charge', 3, { output: { receipt: 'r' } }, at(4))).state;

describe('a type of replicated actors', () => {
  it('creates an actor with its first event', () => {
    expect(paying()).toEqual({
      value: 'charging',
      context: { id: 'o-1', amount: 5, receipt: null, problem: null },
      status: 'active',
      invoked: { charge: { src: 'charge', since: 3, input: { amount: 5 } } },
    } satisfies ActorState);
  });

  it('refuses an event that the state does not take, and says what it takes', () => {
    expect(type.send('o-1', paid(), { type: 'PAY', amount: 5 }, at(5))).toEqual({
      text: 'order o-1 is paid: it takes SHIP, CANCEL, not PAY',
      value: 'paid',
      takes: ['SHIP', 'CANCEL'],
    });
    expect(type.send('o-2', null, { type: 'PAY', amount: 0 }, at(5))).toMatchObject({
      text: 'order o-2 is open: a condition refuses this PAY',
    });
  });

  it('takes the result of a promise once, and only in the state that waits for it', () => {
    const step = taken(type.settle('o-1', paying(), 'charge', 3, { output: { receipt: 'r' } }, at(4)));
    expect(step).toMatchObject({
      state: { value: 'paid', context: { receipt: 'r' } },
      emitted: [{ type: 'paid', amount: 5 }],
    });
    expect(type.settle('o-1', step.state, 'charge', 3, { output: {} }, at(5))).toBeNull();
    // The state was left and entered again since.
    expect(type.settle('o-1', paying(), 'charge', 2, { output: {} }, at(5))).toBeNull();
    const failed = taken(type.settle('o-1', paying(), 'charge', 3, { error: { message: 'no' } }, at(4, 50)));
    expect(failed.state).toMatchObject({ value: 'open', context: { amount: 0, problem: 'no' } });
    expect(Object.values(failed.state.timers ?? {})).toMatchObject([{ dueMs: 50 + 30 * 60 * 1000 }]);
  });

  it('fires a timer once, and not after its state was left', () => {
    const { state } = taken(type.send('o-1', paid(), { type: 'SHIP' }, at(6, 500)));
    const [[timer, { dueMs }] = ['', { dueMs: 0 }]] = Object.entries(state.timers ?? {});
    expect(type.fire('o-1', state, timer, dueMs - 1, at(7, dueMs))).toBeNull();
    const over = taken(type.fire('o-1', state, timer, dueMs, at(7, dueMs))).state;
    expect(over).toMatchObject({ value: 'closed', status: 'done' });
    expect(over.timers).toBeUndefined();
    expect(type.fire('o-1', over, timer, dueMs, at(8, dueMs))).toBeNull();
    expect(type.send('o-1', over, { type: 'SHIP' }, at(9))).toMatchObject({
      text: 'order o-1 is done: it takes no events',
    });
    const left = taken(type.send('o-1', state, { type: 'RETURN' }, at(7))).state;
    expect(type.fire('o-1', left, timer, dueMs, at(8, dueMs))).toBeNull();
  });

  it('sends events to other actors by their names, now or later', () => {
    const machine = setup({}).createMachine({
      id: 'seller',
      on: {
        SELL: {
          actions: [
            sendTo(({ system }) => system.get('stock/all'), { type: 'TAKE' }),
            sendTo(({ system }) => system.get('stock/all'), { type: 'COUNT' }, { delay: 5, id: 'count' }),
          ],
        },
      },
    });
    const seller = new MachineType('seller', machine);
    const { state, sent } = taken(seller.send('s', null, { type: 'SELL' }, at(5, 1)));
    expect(sent).toEqual([{ to: 'stock/all', event: { type: 'TAKE' } }]);
    expect(taken(seller.fire('s', state, 'count', 6, at(6))).sent).toEqual([
      { to: 'stock/all', event: { type: 'COUNT' } },
    ]);
  });

  it('delivers what an actor sends to itself, in the same step', () => {
    const machine = setup({}).createMachine({
      id: 'echo',
      initial: 'quiet',
      states: {
        quiet: {
          on: { CALL: { target: 'called', actions: sendTo(({ self }) => self, { type: 'ANSWER' }) } },
        },
        called: { on: { ANSWER: 'answered' } },
        answered: {},
      },
    });
    const echo = new MachineType('echo', machine);
    expect(taken(echo.send('e', null, { type: 'CALL' }, at(1))).state.value).toBe('answered');
  });

  it('refuses all events of an actor that is done, also those that its root state takes', () => {
    const machine = setup({}).createMachine({
      id: 'job',
      initial: 'open',
      on: { RESTART: '.open' },
      states: { open: { on: { END: 'over' } }, over: { type: 'final' } },
    });
    const job = new MachineType('job', machine);
    const { state } = taken(job.send('j', null, { type: 'END' }, at(1)));
    expect(job.send('j', state, { type: 'RESTART' }, at(2))).toMatchObject({
      text: 'job j is done: it takes no events',
    });
  });

  it('fails when a promise fails and no transition handles that, and says why', () => {
    const machine = setup({ actors: { work: fromPromise(async () => 1) } }).createMachine({
      on: { GO: { actions: () => {} } },
      invoke: { id: 'work', src: 'work' },
    });
    const worker = new MachineType('worker', machine);
    const { state } = taken(worker.send('w', null, { type: 'GO' }, at(1)));
    const failed = taken(worker.settle('w', state, 'work', 1, { error: { message: 'no paper' } }, at(2)));
    expect(failed.state).toMatchObject({ status: 'error', output: 'worker has failed: no paper' });
    expect(worker.send('w', failed.state, { type: 'GO' }, at(3))).toMatchObject({
      text: 'worker has failed: no paper',
    });
  });

  it('refuses what cannot be replicated, with its state and the reason', () => {
    const withCallback = setup({ actors: { tick: fromCallback(() => {}) } }).createMachine({
      id: 'clock',
      initial: 'on',
      states: { on: { invoke: { src: 'tick' } } },
    });
    expect(() => new MachineType('clock', withCallback)).toThrow(
      'clock invokes tick in its state clock.on, which is a callback or an observable',
    );
    const withDate = setup({}).createMachine({
      id: 'dated',
      context: { at: new Date(0) },
      on: { GO: { actions: cancel('x') } },
    });
    expect(() => new MachineType('dated', withDate)).toThrow(
      'in the first state of dated, the context.at is a Date, which is no JSON: keep its data in plain fields',
    );
  });

  it('refuses an event that would give an actor too many timers', () => {
    const actions = Array.from({ length: 300 }, () => raise({ type: 'GO' }, { delay: 5 }));
    const type = new MachineType('busy', createMachine({ on: { GO: { actions: actions as never } } }));
    expect(type.send('b', null, { type: 'GO' }, at(1))).toMatchObject({
      text: 'busy b fails on GO: it has more than 256 timers at once',
    });
  });
});
