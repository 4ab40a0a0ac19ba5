import { describe, expect, it } from 'vitest';
import {
  type AnyActorRef,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  assign,
  createMachine,
  enqueueActions,
  fromObservable,
  fromPromise,
  fromTransition,
  sendParent,
  sendTo,
  spawnChild,
} from 'xstate';
import { driverOf, pathsOf, takePath } from '../../../src/tools/paths/index.ts';

/** Whatever a step reads is exact, or counts as missing data. `stock-actor.test.ts` has the random machines. */

type Args = Pick<AnyMachineSnapshot, 'context'>;

const create = (config: object, implementations = {}): AnyStateMachine =>
  createMachine(config as never, implementations);
const endsOf = (model: Parameters<typeof pathsOf>[0]) =>
  Object.fromEntries(pathsOf(model).paths.map(({ name, state }) => [name, state.value]));

describe.each([
  ['Date', () => Date.now()],
  ['performance', () => performance.now()],
])('the clock of %s', (_, now) => {
  const stamp = assign({ since: () => now() });
  const isOlder =
    (ms: number) =>
    ({ context }: Args) =>
      now() - context.since >= ms;
  const createHolder = (held: object) =>
    create({
      context: { since: 0 },
      initial: 'free',
      states: { free: { on: { take: { target: 'held', actions: stamp } } }, held, late: {} },
    });

  it('moves with the waits', () => {
    const poll = [
      { guard: isOlder(29_500), target: 'late' },
      { target: 'held', reenter: true },
    ];
    const { paths, unreached } = pathsOf(createHolder({ after: { 1000: poll } }));
    expect([unreached, paths.map(({ kind, steps }) => [kind, steps.length])]).toEqual([[], [['real', 31]]]);
  });

  it('gives an event the wait that its guard needs, also when the path is taken again', () => {
    const isInWindow = (args: Args) => isOlder(45_000)(args) && !isOlder(90_000)(args);
    const machine = createHolder({ on: { use: { guard: isInWindow, target: 'late' } } });
    const path = pathsOf(machine).paths.find(({ state }) => state.value === 'late')!;
    expect(path).toMatchObject({
      kind: 'real',
      name: 'take, use at 45 s',
      steps: [{}, { waitMs: 45_000 }, {}],
    });
    const values: unknown[] = [];
    takePath(path, driverOf(machine), () => (step) => void values.push(step.after.value));
    expect(values).toEqual(['held', 'late']);
  });

  it('runs while the invariants must hold', () => {
    const invariants = {
      valid: (state: AnyMachineSnapshot) => state.value !== 'held' || !isOlder(1000)(state),
    };
    const check = (ms: number) => pathsOf({ machine: createHolder({ after: { [ms]: 'late' } }), invariants });
    expect(check(1000).unreached).toEqual([]);
    expect(() => check(1001)).toThrow('"valid" does not hold at 1 s\nafter: take');
  });

  it('has the time of an earlier event that reads no clock', () => {
    const write = assign({ isStale: isOlder(1000) });
    const createWriter = (ms: number) =>
      createHolder({
        after: { [ms]: 'late' },
        initial: 'idle',
        states: {
          idle: { on: { save: 'saving' } },
          saving: { after: { 300: { target: 'saved', actions: write } } },
          saved: {},
        },
      });
    const invariants = { fresh: ({ context }: Args) => !context.isStale };
    expect(pathsOf({ machine: createWriter(999), invariants }).unreached).toEqual([]);
    expect(() => pathsOf({ machine: createWriter(1200), invariants })).toThrow(
      'take, save at 700 ms, after 300 ms at 1 s',
    );
  });

  it('finds a step that throws only later', () => {
    const actions = assign((args: Args) => (isOlder(5000)(args) ? JSON.parse('expired') : {}));
    expect(() => pathsOf(createHolder({ on: { use: { actions } } }))).toThrow('A step throws at 5 s');
  });

  it('leaves a search with timestamps complete', () => {
    const note = assign({ log: () => [{ text: `saved at ${now()}`, date: new Date() }] });
    const machine = create({
      context: { log: [] },
      initial: 'a',
      states: { a: { after: { 70: { target: 'a', reenter: true, actions: note } } } },
    });
    expect(pathsOf({ machine, all: true, invariants: { holds: () => true } })).toMatchObject({
      states: 2,
      report: '',
    });
  });

  it('blames no state that needs more steps than the search has taken, and says so', () => {
    const poll = [
      { guard: isOlder(1e9), target: 'late' },
      { target: 'held', reenter: true },
    ];
    const { unreached, report } = pathsOf(createHolder({ after: { 1000: poll } }));
    expect([unreached, report]).toEqual([[], expect.stringContaining('has not tried all times')]);
  });
});

describe('the snapshot of a child', () => {
  const upload = fromPromise(async () => 'stored');
  const createParent = (
    child: unknown,
    count: number,
    isReady: (snapshots: AnyMachineSnapshot[]) => boolean,
    on = {},
  ) =>
    create(
      {
        context: ({ spawn }: { spawn(src: string): AnyActorRef }) => ({
          refs: Array.from({ length: count }, () => spawn('child')),
        }),
        initial: 'busy',
        states: {
          busy: {
            on: {
              ...on,
              check: {
                guard: ({ context }: Args) =>
                  isReady(context.refs.map((ref: AnyActorRef) => ref.getSnapshot())),
                target: 'ready',
              },
            },
          },
          ready: {},
        },
      },
      { actors: { child } },
    );
  const findReady = (model: Parameters<typeof pathsOf>[0]) => {
    const { paths, unreached, report } = pathsOf(model);
    expect(unreached, report).toEqual([]);
    return paths.find(({ state }) => state.value === 'ready')!;
  };
  const neverFails = { errors: { child: [] } };

  it('has its result, even if the machine does not wait for it', () => {
    const machine = createParent(upload, 3, (all) => all.map(({ output }) => output).join() === 'b,,a');
    const { kind, state } = findReady({ machine, outputs: { child: ['a', 'b'] }, ...neverFails });
    expect([kind, state.context.refs.map((ref: AnyActorRef) => ref.getSnapshot().status)]).toEqual([
      'real',
      ['done', 'active', 'done'],
    ]);
  });

  it('does not multiply the states if the machine never looks at it', () => {
    expect(
      pathsOf({
        machine: create({ invoke: Array(20).fill({ src: 'child' }) }, { actors: { child: upload } }),
        ...neverFails,
      }).cutOff,
    ).toBeNull();
  });

  it('may have a context that grows, if the machine does not read it', () => {
    const createWaiter = (ticks: number) => {
      const count = { target: 'on', reenter: true, actions: assign({ n: ({ context }) => context.n + 1 }) };
      const on = {
        after: { 10: [{ guard: ({ context }: Args) => context.n === ticks, target: 'end' }, count] },
      };
      const src = create({ context: { n: 1 }, initial: 'on', states: { on, end: { type: 'final' } } });
      return create({ initial: 'busy', states: { busy: { invoke: { src, onDone: 'ready' } }, ready: {} } });
    };
    expect(findReady({ machine: createWaiter(20), invariants: { holds: () => true } }).steps).toHaveLength(
      20,
    );
    expect(findReady(createWaiter(1e9))).toMatchObject({ kind: 'real', name: 'done' });
  });

  it('has its error', () => {
    const machine = createParent(upload, 1, ([one]) => one!.error === 'full', { 'xstate.error.actor.*': {} });
    expect(findReady({ machine, errors: { child: ['offline', 'full'] } }).kind).toBe('real');
  });

  it('is the one of each state on a path', () => {
    const machine = createParent(upload, 1, ([one]) => one!.status === 'done');
    const { start, steps } = findReady({ machine, ...neverFails });
    const states = [start, ...steps, start].map(({ state }) => state);
    expect(states.map((state) => state.context.refs[0].getSnapshot().status)).toEqual([
      'active',
      'done',
      'done',
      'active',
    ]);
  });

  const add = { actions: sendTo(({ context }) => context.refs[0], { type: 'add' }) };
  const counter = create({
    context: { n: 0 },
    on: { add: { actions: assign({ n: ({ context }) => (context.n + 1) % 4 }) } },
  });

  it.each([
    ['machine', counter],
    ['reducer', fromTransition(({ n }) => ({ n: (n + 1) % 4 }), { n: 0 })],
  ])('follows the events that a %s gets, also in invariants', (_, child) => {
    const machine = createParent(child, 1, ([one]) => one!.context.n === 3, { add });
    expect(findReady(machine).name).toBe('add, add, add, check');
    const below = (most: number) => ({
      low: ({ context }: Args) => context.refs[0].getSnapshot().context.n < most,
    });
    expect(pathsOf({ machine, invariants: below(4) }).report).toBe('');
    expect(() => pathsOf({ machine, invariants: below(3) })).toThrow('after: add, add, add\n');
  });

  it.each([
    ['a result without an example', upload, 'output', 'the result of "child"'],
    ['a machine that only the application drives', counter, 'context', 'which waits for "add"'],
    [
      'a machine with a request',
      create({ invoke: { id: 'load', src: upload } }),
      'context',
      'which waits for "load"',
    ],
    [
      'an observable',
      fromObservable(() => ({ subscribe: () => ({ unsubscribe() {} }) })),
      'context',
      'the state of the child',
    ],
  ] as const)('is missing data for %s', (_, child, field, data) => {
    const machine = createParent(child, 1, ([one]) => one![field]?.n === 3);
    expect(findReady({ machine, ...neverFails }).kind).toBe('abstract');
    expect(() => pathsOf({ machine, ...neverFails, invariants: { holds: () => true } })).toThrow(data);
  });

  it('belongs to each state that a step passes through', () => {
    const echo = create({
      context: { n: 0 },
      initial: 'on',
      states: {
        on: {
          on: {
            ask: { actions: [assign({ n: ({ context }) => context.n + 1 }), sendParent({ type: 'again' })] },
            end: 'off',
          },
        },
        off: { type: 'final' },
      },
    });
    const ask = [assign({ n: ({ context }) => context.n + 1 }), sendTo('echo', { type: 'ask' })];
    const again = [
      { guard: ({ context }: Args) => context.n < 3, actions: ask },
      { actions: sendTo('echo', { type: 'end' }) },
    ];
    const machine = create({ context: { n: 0 }, invoke: { id: 'echo', src: echo }, on: { again } });
    const agrees = ({ context, children }: AnyMachineSnapshot) =>
      children.echo.getSnapshot().context.n === context.n;
    const { paths } = pathsOf({ machine, invariants: { agrees }, events: () => [{ type: 'again' }] });
    expect(paths.at(-1)!.state.context).toEqual({ n: 3 });
  });

  it('is noticed if a child changes it in place', () => {
    const child = create({
      context: () => ({ list: [] }),
      on: { add: { actions: assign(({ context }) => ({ size: context.list.push(1) })) } },
    });
    expect(pathsOf(createParent(child, 1, () => true, { add })).report).toContain(
      'changes context.list in place',
    );
  });
});

it('the system has an actor until it ends', () => {
  const start = enqueueActions(({ system, enqueue }) => {
    if (!system.get('job')) enqueue(spawnChild('job', { id: 'job', systemId: 'job' }) as never);
  });
  const leave = { guard: ({ context }: Args) => context.isGone, target: 'left' };
  const look = assign({ isGone: ({ system }) => system.get('job') === undefined });
  const states = {
    idle: { on: { go: 'busy' } },
    busy: { entry: start, on: { leave: { target: 'leaving', actions: look } } },
    leaving: { always: [leave, 'busy'] },
    left: {},
  };
  const machine = create(
    { context: {}, initial: 'idle', states },
    { actors: { job: fromPromise(async () => {}) } },
  );
  expect(endsOf({ machine, errors: { job: [] } })).toEqual({
    'go, leave': 'busy',
    'go, job done, leave': 'left',
  });
});

describe('a failure about time names the waits of earlier steps', () => {
  const isValid = ({ context }: Args) => Date.now() < context.until;
  const createLease = (held: object) =>
    create({
      context: () => ({ until: Date.now() + 3000 }),
      initial: 'asking',
      states: {
        asking: { on: { grant: 'held' }, after: { 500: 'free' } },
        held: { after: { 2800: 'free' }, ...held },
        free: {},
      },
    });

  it('for an invariant', () => {
    const invariants = { valid: (state: AnyMachineSnapshot) => !state.matches('held') || isValid(state) };
    expect(() => pathsOf({ machine: createLease({}), invariants })).toThrow(
      'does not hold at 3 s\nafter: grant at 201 ms\n',
    );
  });

  it('for a step that throws', () => {
    const actions = assign((args: Args) => {
      if (!isValid(args)) throw new Error('expired');
      return {};
    });
    expect(() => pathsOf(createLease({ on: { use: { actions } } }))).toThrow(
      'expired\nafter: grant at 201 ms, use at 3 s\n',
    );
  });
});

it('the time is missing data if it decides what a function in `events` returns', () => {
  const machine = create({
    context: () => ({ since: Date.now(), isLate: false }),
    on: {
      use: {
        guard: ({ context }: Args) => Date.now() - context.since > 500,
        actions: assign({ isLate: true }),
      },
    },
  });
  const invariants = { early: ({ context }: Args) => !context.isLate };
  const use = { type: 'use' };
  const check = (events: (state: AnyMachineSnapshot) => (typeof use)[]) => () =>
    pathsOf({ machine, events, invariants });
  expect(check((state) => (state.can(use) ? [use] : []))).toThrow('the time in the function `events`');
  expect(check(() => [use])).toThrow('"early" does not hold');
  expect(
    pathsOf({ machine, events: () => [{ ...use, at: Date.now() }], maxStates: 20 }).report,
  ).not.toContain('events');
});
