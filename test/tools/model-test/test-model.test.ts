import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  createActor,
  createMachine,
  emit,
  fromCallback,
  fromPromise,
  sendTo,
} from 'xstate';
import { checkout } from '../../../examples/checkout.ts';
import { CheckoutForm } from '../../../examples/checkout-page/checkout-form.ts';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { mutantsOf, pathsOf } from '../../../src/tools/paths/index.ts';
import { CHECKOUT_BUGS, FORM, failingSteps, loadForm, pastedOptions, testForm } from './support.ts';

const create = (config: object, implementations: object = {}): AnyStateMachine =>
  createMachine(config as never, implementations as never);
const failureOf = (test: Promise<unknown>) => test.catch((error) => error) as Promise<Error>;
const readDoc = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const request = fromPromise(async () => {
  throw new Error('a real actor has run');
});
const toggle = create({
  initial: 'off',
  states: { off: { on: { flip: 'on' } }, on: { on: { flip: 'off' } } },
});

afterEach(() => void vi.useRealTimers());

describe('the checkout form', () => {
  it('passes, and the result says what was covered', async () => {
    const { covered, uncovered, cutOff, report, steps } = await testForm(CheckoutForm);
    expect([uncovered, cutOff]).toEqual([[], null]);
    expect(covered).toEqual(expect.arrayContaining(['state paid', 'transition cart pay']));
    expect(report).toMatch(`Tested 4 of 4 states and 6 of 6 transitions, in`);
    expect(steps).toBeLessThan(300);
  });

  it.for(CHECKOUT_BUGS)('fails with %s, on steps that can be pasted', async ([, correct, wrong]) => {
    expect(FORM).toContain(correct);
    const Form = await loadForm(FORM.replace(correct, wrong));
    const failure = await failureOf(testForm(Form));
    expect(readDoc('examples/checkout-page/README.md')).toContain(`\`${failingSteps(failure)}\``);
    expect(failingSteps(await failureOf(testForm(Form, pastedOptions(failure))))).toBe(failingSteps(failure));
    expect(await testForm(CheckoutForm, pastedOptions(failure))).toMatchObject({ paths: 1 });
  });

  it('fails with the text that the guide shows', async () => {
    const { message } = await failureOf(
      testForm(await loadForm(FORM.replace('clearTimeout(this.#timer);', ''))),
    );
    expect(readDoc('docs/test-your-machines.md')).toContain(message);
  });

  it("passes under the runner's fake timers, and in concurrent tests", async () => {
    vi.useFakeTimers();
    const results = await Promise.all([testForm(CheckoutForm), testForm(CheckoutForm)]);
    expect([results[0], vi.getTimerCount()]).toEqual([results[1], 0]);
  });

  it('takes the steps of pathsOf, and a scenario without numbers of calls', async () => {
    for (const { steps } of pathsOf({ machine: checkout, all: true }).paths)
      await testForm(CheckoutForm, { steps });
    const steps = [
      { kind: 'event', event: { type: 'pay' } },
      { kind: 'result', actor: 'charge' },
    ];
    const { covered, report } = await testForm(CheckoutForm, { steps });
    expect(covered).toContain('state paid');
    expect(report).toMatch('Only the given `steps` were taken');
    const misspelt = { send() {}, steps: [{ kind: 'event', event: { type: 'pya' } }] };
    expect((await testForm(CheckoutForm, misspelt)).report).toMatch('No state handles the event "pya".');
    await expect(testForm(CheckoutForm, { steps: steps.toReversed() })).rejects.toThrow(
      'The machine cannot take step 1 of `steps`: the machine has no open call of "charge"; it has none',
    );
  });

  it('keeps to `maxSteps`, and says if that is too few', async () => {
    const { steps, uncovered, report } = await testForm(CheckoutForm, { maxSteps: 3 });
    expect([steps <= 3, uncovered.length > 0]).toEqual([true, true]);
    expect(report).toContain('3 steps are too few for the basic goals');
  });
});

describe('the world', () => {
  const retrying = create(
    {
      context: { id: null, at: null },
      initial: 'idle',
      states: {
        idle: { on: { drop: 'flashing' } },
        flashing: { after: { 0: 'waiting' } },
        waiting: {
          after: {
            backoff: {
              target: 'idle',
              actions: assign(() => ({ id: crypto.randomUUID(), at: Temporal.Now.instant().toString() })),
            },
          },
        },
      },
    },
    { delays: { backoff: () => 1000 + 1000 * Math.random() } },
  );
  const createRetrier = (jitterMs: number) => ({
    shown: { value: 'idle', id: null as unknown, at: null as unknown },
    async send() {
      if (this.shown.value !== 'idle') return;
      this.shown.value = 'flashing';
      await new Promise((resolve) => setTimeout(resolve));
      this.shown.value = 'waiting';
      await sleep(1000 + jitterMs * Math.random());
      this.shown = { value: 'idle', id: crypto.randomUUID(), at: Temporal.Now.instant().toString() };
    },
  });
  const testRetrier = (jitterMs: number) =>
    testModel({
      machine: retrying,
      start: () => createRetrier(jitterMs),
      read: ({ shown }) => shown,
      expected: ({ value, context }) => ({ value, ...context }),
    });

  it('has the jitter, the ids and the time of the machine, and fires a delay of 0', async () => {
    expect((await testRetrier(1000)).uncovered).toEqual([]);
    expect(failingSteps(await failureOf(testRetrier(500)))).toMatch(/^drop, wait [^,]*$/);
  });

  it('runs an actor that the test starts itself', async () => {
    const { uncovered } = await testModel({
      machine: checkout,
      start({ stubs }) {
        const charge = fromPromise<string, { attempt: number }>(({ input }) => stubs.charge(input));
        return createActor(checkout.provide({ actors: { charge } })).start();
      },
      canSend: ({ status }) => status === 'active',
      read: (actor) => actor.getSnapshot().context,
      expected: ({ context }) => context,
    });
    expect(uncovered).toEqual([]);
  });

  it('awaits real input and output, and stops each instance', async () => {
    const counts = { started: 0, stopped: 0 };
    const { paths } = await testModel({
      machine: toggle,
      start: async () => ({
        isOn: false,
        number: counts.started++,
        text: await readFile(import.meta.filename),
      }),
      async send(app) {
        await readFile(import.meta.filename);
        app.isOn = !app.isOn;
      },
      read: ({ isOn }) => (isOn ? 'on' : 'off'),
      stop: () => counts.stopped++,
    });
    expect(counts).toEqual({ started: paths, stopped: paths });
  });

  it('lets a method wait for its request, and pass its failure on', async () => {
    const invoke = { src: 'save', onDone: 'idle', onError: 'idle' };
    const machine = create(
      { initial: 'idle', states: { idle: { on: { save: 'busy' } }, busy: { invoke } } },
      { actors: { save: request } },
    );
    const test = (afterwards: () => void) =>
      testModel({
        machine,
        start: ({ stubs }) => ({
          pending: null as Promise<unknown> | null,
          async send() {
            this.pending ??= stubs.save!().finally(() => (this.pending = null));
            await this.pending;
            afterwards();
          },
        }),
        read: ({ pending }) => (pending ? 'busy' : 'idle'),
      });
    await test(() => {});
    const cause = new Error('broken');
    const failure = await failureOf(
      test(() => {
        throw cause;
      }),
    );
    expect([failingSteps(failure), failure.cause]).toEqual(['save, save done', cause]);
  });

  it('awaits the real input of `send` while a timer or a call is pending', { timeout: 30_000 }, async () => {
    const send = async (form: CheckoutForm, { type }: { type: 'pay' | 'cancel' }) => {
      await readFile(import.meta.filename);
      form[type]();
    };
    expect((await testForm(CheckoutForm, { send })).uncovered).toEqual([]);
    const failure = await failureOf(
      testForm(await loadForm(FORM.replace('this.#attempts = 0;', '')), { send }),
    );
    expect(failure.message).toMatch('They differ in the input of "charge"');
    expect(await testForm(CheckoutForm, { send, ...pastedOptions(failure) })).toMatchObject({ paths: 1 });
  });

  it('fails with the path to an unhandled rejection, which the test runner does not get', async () => {
    const Form = await loadForm(FORM.replace('() => isCurrent() && this.#fail(),', ''));
    const failure = await failureOf(testForm(Form));
    expect(failingSteps(failure)).toBe('pay, charge error');
    expect(failure.message).toMatch('nothing catches it: simulated failure of charge');
    const ringing = (actions: () => unknown) => create({ on: { ring: { actions } } });
    const implementation = ringing(() => Promise.reject(new Error('broken')));
    expect(failingSteps(await failureOf(testModel({ machine: ringing(() => {}), implementation })))).toBe(
      'ring',
    );
  });

  it('pairs the calls of one step by their inputs', async () => {
    const panel = (input: string) => ({
      initial: 'loading',
      states: { loading: { invoke: { src: 'load', input, onDone: 'shown', onError: 'shown' } }, shown: {} },
    });
    const machine = create(
      { type: 'parallel', states: { a: panel('a'), b: panel('b') } },
      { actors: { load: request } },
    );
    const test = (names: string[]) =>
      testModel({
        machine,
        start({ stubs }) {
          const value: Record<string, string> = { a: 'loading', b: 'loading' };
          const show = (name: string) => () => (value[name] = 'shown');
          for (const name of names) stubs.load!(name as never).then(show(name), show(name));
          return value;
        },
        read: (value) => value,
      });
    await test(['b', 'a']);
    await expect(test(['a'])).rejects.toThrow(
      `The machine calls "load" with 'b', and the implementation does not`,
    );
    await expect(test(['a', 'c'])).rejects.toThrow(
      /the input of "load":\n +machine: +'b'\n +implementation: 'c'/,
    );
    await expect(test(['a', 'b', 'b'])).rejects.toThrow(`The implementation calls "load" with 'b'`);
  });

  it('compares a callback only if the implementation takes its stub', async () => {
    const machine = create(
      { invoke: { src: 'listen' }, on: { ping: {} } },
      { actors: { listen: fromCallback(() => {}) } },
    );
    await testModel({ machine, start: () => null, send() {}, read: () => ({}) });
    await expect(
      testModel({ machine, start: ({ stubs }) => stubs.listen, send() {}, read: () => ({}) }),
    ).rejects.toThrow('The machine calls "listen"');
  });

  it('keeps the examples from an implementation that changes them', async () => {
    const add = { actions: assign({ item: ({ event }) => event.item }) };
    const events = [{ type: 'add', item: { count: 1 } }];
    const failure = testModel({
      machine: create({ context: { item: null }, on: { add } }),
      events,
      start: () => ({ item: null }),
      send: (app, { item }) => Object.assign(app, { item: Object.assign(item, { count: 2 }) }),
      read: (app) => app,
      expected: ({ context }) => context,
    });
    await expect(failure).rejects.toThrow(/at item\.count:\n +machine: +1\n +implementation: 2/);
    expect(events[0]!.item).toEqual({ count: 1 });
  });
});

describe('a machine as the implementation', () => {
  it('passes against itself, and each mutant fails', async () => {
    const options = { machine: checkout, read: (actor: never) => Object(actor).getSnapshot().value };
    await testModel({ ...options, implementation: checkout });
    for (const { name, machine } of mutantsOf(checkout))
      await expect(testModel({ machine: checkout, implementation: machine }), name).rejects.toThrow(
        'differs',
      );
  });

  it('ends the newer call, if an event to itself has restarted an invocation within a step', async () => {
    const retry = sendTo(({ self }) => self, { type: 'retry' });
    const loading = {
      invoke: { src: 'load', onDone: 'shown' },
      on: { retry: { target: 'loading', reenter: true } },
    };
    const machine = create(
      {
        initial: 'idle',
        states: { idle: { on: { go: { target: 'loading', actions: retry } } }, loading, shown: {} },
      },
      { actors: { load: fromPromise(() => new Promise(() => {})) } },
    );
    const { uncovered } = await testModel({
      machine,
      implementation: machine,
      outputs: { load: [1] },
      errors: { load: [] },
    });
    expect(uncovered).toEqual([]);
  });

  it('must emit the same events', async () => {
    const emitting = (level: number) => create({ on: { ring: { actions: emit({ type: 'alarm', level }) } } });
    await expect(testModel({ machine: emitting(1), implementation: emitting(2) })).rejects.toThrow(
      'their emitted events at [0].level',
    );
  });

  it('gets through the ticks of a child to a long timeout', async () => {
    const poller = create({
      initial: 'a',
      states: { a: { after: { 1000: { target: 'a', reenter: true } } } },
    });
    const session = (timeoutMs: number) =>
      create({
        invoke: { src: poller },
        initial: 'active',
        states: { active: { after: { [timeoutMs]: 'locked' } }, locked: { on: { unlock: 'active' } } },
      });
    const test = (timeoutMs: number) =>
      testModel({ machine: session(600_000), implementation: session(timeoutMs), maxSteps: 12 });
    expect((await test(600_000)).uncovered).toEqual([]);
    expect(failingSteps(await failureOf(test(600_001)))).toBe('wait 10 min');
  });
});

describe('what is not covered', () => {
  it('a search that is cut off does not throw', async () => {
    const add = { actions: assign({ count: ({ context }) => context.count + 1 }) };
    const full = { guard: ({ context }: never) => Object(context).count > 5000, target: 'full' };
    const machine = create({
      context: { count: 0 },
      initial: 'a',
      states: { a: { on: { add }, always: full }, full: {} },
    });
    const { cutOff, uncovered, report } = await testModel({
      machine,
      implementation: machine,
      maxStates: 20,
    });
    expect(uncovered).toEqual(['state full', 'transition a (always)']);
    expect([cutOff, report]).toEqual(Array(2).fill(expect.stringContaining('"count" has the most values')));
  });

  it('invariants that the search could not check everywhere, and the progress of a stub', async () => {
    const add = { actions: assign({ count: ({ context }) => context.count + 1 }) };
    const invoke = { src: 'listen', id: 'listen', onSnapshot: { actions() {} } };
    const { uncovered } = await testModel({
      machine: create(
        { context: { count: 0 }, invoke, on: { add } },
        { actors: { listen: fromCallback(() => {}) } },
      ),
      invariants: { 'is small': ({ context }) => context.count < 100 },
      maxStates: 20,
      start: () => ({ count: 0 }),
      send: (app) => app.count++,
      read: ({ count }) => count,
      expected: ({ context }) => context.count,
    });
    expect(uncovered).toContain('the invariants in some states');
  });

  it('missing data and a failure without onError are reported', async () => {
    const submit = { guard: ({ event }: never) => Object(event).form.isValid, target: 'b' };
    const machine = create(
      { initial: 'a', invoke: { src: 'load' }, states: { a: { on: { submit } }, b: {} } },
      { actors: { load: request } },
    );
    const { uncovered, report } = await testModel({ machine, implementation: machine });
    expect(uncovered).toEqual([
      'state b',
      'transition a submit',
      expect.stringContaining('stops the machine'),
    ]);
    expect(report).toContain('the field "form" of the event "submit" (`events`)');
  });

  it('`canSend` and a function in `events` also hold while a failure is shortened', async () => {
    const machine = create({ initial: 'a', states: { a: { on: { one: 'b' } }, b: { on: { two: 'a' } } } });
    const events = (state: { value: unknown }) => [{ type: state.value === 'a' ? 'one' : 'two' }];
    for (const options of [
      { canSend: (state: never, event: never) => Object(state).can(event) },
      { events },
    ]) {
      const failure = testModel({
        machine,
        start: () => ({ value: 'a' }),
        send: (app, { type }) => Object.assign(app, { value: type === 'one' ? 'b' : 'wrong' }),
        read: ({ value }) => value,
        ...(options as object),
      });
      expect(failingSteps(await failureOf(failure))).toBe('one, two');
    }
  });

  it('a failure names its input, and its data can be pasted', async () => {
    const data = {
      when: new Date(0),
      tags: new Set(["it's"]),
      'a-b': [1n, undefined],
      error: new TypeError('x'),
    };
    const failure = await failureOf(
      testModel({
        machine: toggle,
        inputs: [1, 2],
        events: [{ type: 'flip', data }],
        start: ({ input }) => ({ input, isOn: false }),
        send: (app) => Object.assign(app, { isOn: app.input === 1 && !app.isOn }),
        read: ({ isOn }) => (isOn ? 'on' : 'off'),
      }),
    );
    expect(pastedOptions(failure)).toEqual({
      inputs: [2],
      steps: [{ kind: 'event', event: { type: 'flip', data } }],
    });
  });
});

it.for<[object, string]>([
  [{ machine: undefined }, 'testModel got no machine'],
  [{ start: undefined }, 'give `start`, `implementation` or `browser`'],
  [{ read: undefined }, 'nothing to compare'],
  [{ implementation: toggle }, 'start and implementation each say how'],
  [{ all: true }, 'testModel has no option "all"'],
  [{ maxSteps: 0 }, 'maxSteps is 0; it takes a number from 1'],
  [{ steps: [{ type: 'flip' }] }, `step 1 is {"type":"flip"}; a step is { kind: 'event', event }`],
  [{ outputs: { typo: [] } }, 'outputs names the unknown actor "typo"'],
  [{ routes: {} }, 'give `browser`, too'],
  [{}, 'has no method `send`'],
  [{ read() {}, expected() {} }, '`expected` returns undefined in every state'],
  [
    { read: () => 'on', stop: () => Promise.reject(new Error('closed')) },
    'differs from the machine at its start',
  ],
  [
    { machine: create({ context: ({ input }: never) => ({ id: Object(input).user.id }) }) },
    'the input (`inputs`)',
  ],
  [
    { invariants: { 'is off': ({ value }: never) => value === 'off' } },
    'The invariant "is off" does not hold',
  ],
])('refuses %j', async ([options, text]) => {
  await expect(
    testModel({ machine: toggle, start: () => ({}), read: () => 'off', ...options }),
  ).rejects.toThrow(text);
});
