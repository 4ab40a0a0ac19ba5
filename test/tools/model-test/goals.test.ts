import { describe, expect, it } from 'vitest';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { failingSteps } from './support.ts';

const DAY_MS = 86_400_000;

describe('a basic goal', () => {
  const createOrder = (pollMs: number) =>
    createMachine({
      id: 'order',
      initial: 'unpaid',
      states: {
        unpaid: { on: { pay: 'tracking' }, after: { [DAY_MS]: 'expired' } },
        tracking: { after: { [pollMs]: { target: 'tracking', reenter: true } } },
        expired: {},
      },
    });
  const testOrder = (pollMs: number, options: object = {}) => {
    const machine = createOrder(pollMs);
    return testModel({ machine, implementation: machine, ...options });
  };

  it('is in `uncovered` with its reason if no path can reach it', async () => {
    const { uncovered, report } = await testOrder(2000);
    expect(uncovered).toEqual([
      `goal unpaid pay from unpaid, then a wait for the cancelled timer "xstate.after.${DAY_MS}.order.unpaid"`,
    ]);
    expect(report).toContain('No path reaches these goals, because more than 10,000 timers fire in one step');
    expect((await testOrder(DAY_MS / 4)).uncovered).toEqual([]);
  });

  it('is in `uncovered` if `maxSteps` leaves it out', async () => {
    expect((await testOrder(DAY_MS / 4, { maxSteps: 6 })).uncovered).toContain(
      'the basic goals beyond maxSteps',
    );
  });

  it('gets the wait that a guard with a clock needs on its way', async () => {
    const machine = setup({ actors: { load: fromPromise(async () => {}) } }).createMachine({
      context: { stoppedMs: 0 },
      initial: 'loading',
      states: {
        loading: {
          invoke: { src: 'load', onDone: 'loaded', onError: 'loaded' },
          on: { stop: { target: 'resting', actions: assign({ stoppedMs: () => Date.now() }) } },
        },
        resting: {
          on: { retry: { guard: ({ context }) => Date.now() - context.stoppedMs > 5000, target: 'loading' } },
        },
        loaded: {},
      },
    });
    expect((await testModel({ machine, implementation: machine })).uncovered).toEqual([]);
  });

  it('does not hide an error of the test', async () => {
    let [calls, brokenCall] = [0, 0];
    const canSend = () => {
      if (++calls === brokenCall) throw new Error('canSend is broken');
      return true;
    };
    await testOrder(DAY_MS / 4, { canSend });
    // The search asks first, and the planner last.
    [calls, brokenCall] = [0, calls];
    await expect(testOrder(DAY_MS / 4, { canSend })).rejects.toThrow('canSend is broken');
  });
});

it('the report lists the guards that had only one result', async () => {
  const machine = setup({
    types: { events: {} as { type: 'submit'; name: string } },
    guards: { isValid: ({ event }) => event.name !== '' },
  }).createMachine({
    initial: 'editing',
    states: { editing: { on: { submit: { guard: 'isValid', target: 'sent' } } }, sent: {} },
  });
  const reportFor = async (...names: string[]) => {
    const events = names.map((name) => ({ type: 'submit', name }) as const);
    return (await testModel({ machine, implementation: machine, events })).report;
  };
  expect(await reportFor('Ada')).toMatch(/never false.*: "editing submit \[isValid\]"/);
  expect(await reportFor('')).toContain('never true: "editing submit [isValid]"');
  expect(await reportFor('Ada', '')).not.toMatch(/never (true|false)/);
});

it('a test without a step is an error, unless the start takes every transition', async () => {
  const machine = createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } });
  for (const options of [{ canSend: () => false }, { steps: [] }])
    await expect(testModel({ machine, implementation: machine, ...options })).rejects.toThrow(
      'No path has a step',
    );
  const table = createMachine({ initial: 'deciding', states: { deciding: { always: 'done' }, done: {} } });
  expect(await testModel({ machine: table, implementation: table })).toMatchObject({
    steps: 0,
    uncovered: [],
  });
});

it.for(['after', 'flush', 'cancel'])(
  'an ignored event directly follows the transition "%s"',
  async (leaky) => {
    const fire = { target: 'idle', actions: assign({ fired: ({ context }) => context.fired + 1 }) };
    const machine = createMachine({
      context: { fired: 0 },
      initial: 'idle',
      states: {
        idle: { on: { call: 'pending' } },
        pending: { after: { 100: fire }, on: { cancel: 'idle', flush: fire } },
      },
    });
    /** One way to end leaves the call pending, and a later `cancel` clears it. */
    class Debounce {
      fired = 0;
      #isPending = false;
      #timer: NodeJS.Timeout | undefined;

      send({ type }: { type: string }): void {
        if (type !== 'call') return this.#end(type);
        this.#isPending = true;
        this.#timer ??= setTimeout(() => this.#end('after'), 100);
      }

      #end(cause: string): void {
        if (this.#isPending && cause !== 'cancel') this.fired += 1;
        this.#isPending = cause === leaky && this.#timer !== undefined;
        clearTimeout(this.#timer);
        this.#timer = undefined;
      }
    }
    const failure = await testModel({
      machine,
      maxValues: { fired: 0 },
      start: () => new Debounce(),
      read: ({ fired }) => fired,
      expected: ({ context }) => context.fired,
    }).catch((error) => error);
    expect(failingSteps(failure)).toBe(`call, ${leaky === 'after' ? 'wait 100 ms' : leaky}, flush (ignored)`);
  },
);

it('the steps grow in proportion to the length of a chart', async () => {
  const countSteps = async (length: number) => {
    const toPage = (index: number) => `page${Math.max(0, Math.min(index, length - 1))}`;
    const pages = Array.from({ length }, (_, i) => [
      toPage(i),
      { on: { next: toPage(i + 1), back: toPage(i - 1) } },
    ]);
    const machine = createMachine({ initial: 'page0', states: Object.fromEntries(pages) });
    return (await testModel({ machine, implementation: machine })).steps;
  };
  expect(await countSteps(150)).toBeLessThan(13 * (await countSteps(15)));
});
