import { expect, it } from 'vitest';
import { assign, createActor, createMachine, fromPromise, spawnChild } from 'xstate';
import { getShortestPaths } from 'xstate/graph';
import { checkout } from '../../../examples/checkout.ts';
import { driverOf, pathsOf, takePath } from '../../../src/tools/paths/index.ts';

const wizard = createMachine({
  context: { edits: 0 },
  initial: 'intro',
  states: {
    intro: { on: { next: 'form' } },
    form: {
      entry: assign({ edits: ({ context }) => context.edits + 1 }),
      on: { next: 'review' },
    },
    review: { on: { back: { guard: ({ context }) => context.edits < 3, target: 'form' }, send: 'sent' } },
    sent: { on: { next: 'closed' } },
    closed: {},
  },
});
const inForm = wizard.resolveState({ value: 'form', context: { edits: 1 } });
const isSent = ({ value }: { value: unknown }) => value === 'sent';

it.each([{ toState: isSent }, { fromState: inForm, toState: isSent }])(
  'gives the paths of xstate/graph (%#)',
  (options) => {
    const ours = pathsOf({ machine: wizard, ...options });
    const theirs = getShortestPaths(wizard, options);
    expect(ours.paths.map(({ events, state }) => [events, state.context])).toEqual(
      theirs.map(({ steps, state }) => [steps.slice(1).map(({ event }) => event), state.context]),
    );
    expect([ours.paths.length, ours.unreached, ours.report]).toEqual([3, [], '']);
  },
);

it('covers what follows `fromState`, and misses nothing before it', () => {
  const { paths, unreached, report } = pathsOf({ machine: wizard, fromState: inForm });
  expect([unreached, report]).toEqual([[], '']);
  expect(paths.map(({ kind, start }) => [kind, start.state.context])).toEqual(
    paths.map(() => ['real', { edits: 1 }]),
  );
  const values: unknown[] = [];
  takePath(paths[0]!, driverOf(wizard), () => (step) => void values.push(step.after.value));
  expect(values).toEqual(paths[0]!.steps.map(({ state }) => state.value));
});

it('starts the timers and the invocations of `fromState`', () => {
  const fromState = checkout.resolveState({ value: 'paying', context: { attempts: 3 } });
  const { paths } = pathsOf({ machine: checkout, fromState });
  expect(paths[0]!.start).toMatchObject({
    actions: [],
    started: [{ actor: 'charge', input: { attempt: 3 } }],
  });
  expect(paths.filter(({ kind }) => kind === 'real').map(({ steps }) => steps[0]!.kind)).toEqual(
    expect.arrayContaining(['result', 'failure', 'wait']),
  );
});

it('keeps the history of `fromState`', () => {
  const open = {
    initial: 'a',
    on: { leave: 'away' },
    states: { a: { on: { go: 'b' } }, b: {}, past: { type: 'history' as const } },
  };
  const machine = createMachine({ initial: 'open', states: { open, away: { on: { back: 'open.past' } } } });
  const actor = createActor(machine).start();
  for (const type of ['go', 'leave']) actor.send({ type });
  const { paths } = pathsOf({
    machine,
    fromState: actor.getSnapshot(),
    toState: (state) => state.matches('open'),
  });
  expect(paths.map(({ state }) => state.value)).toEqual([{ open: 'b' }]);
});

it('reaches `toState` on an abstract path if data is missing, and says if no path does', () => {
  const machine = createMachine({
    initial: 'a',
    states: { a: { on: { go: { guard: ({ event }) => event.isValid, target: 'b' } } }, b: {} },
  });
  expect(pathsOf({ machine, toState: (state) => state.matches('b') }).paths).toMatchObject([
    { kind: 'abstract' },
  ]);
  expect(
    pathsOf({ machine: wizard, toState: ({ context }) => context.edits !== Math.min(3, context.edits) }),
  ).toMatchObject({
    paths: [],
    unreached: ['no path reaches a state for which `toState` is true'],
  });
});

it('refuses a start that it cannot copy', () => {
  const machine = createMachine({
    entry: spawnChild(
      fromPromise(async () => {}),
      { id: 'job' },
    ),
  });
  expect(() => pathsOf({ machine, fromState: createActor(machine).getSnapshot() })).toThrow(
    'spawned child "job"',
  );
  expect(() => pathsOf({ machine, fromState: 'a' as never })).toThrow(
    'fromState is "a"; it takes a snapshot',
  );
  expect(() => pathsOf({ machine: wizard, fromState: inForm, inputs: [1] })).toThrow('fromState and inputs');
});

it('refuses a `toState` that reads a clock', () => {
  expect(() => pathsOf({ machine: wizard, toState: () => performance.now() > 1000 })).toThrow(
    'toState reads a clock',
  );
});

it('reports what `toState` throws on a state that only the chart reaches', () => {
  const machine = createMachine({
    initial: 'locked',
    states: { locked: { on: { open: { guard: () => false, target: 'open' } } }, open: {} },
  });
  const toState = ({ value }: { value: unknown }) => {
    if (value === 'open') throw new Error('no such door');
    return false;
  };
  expect(pathsOf({ machine, toState }).report).toContain('on a state of the chart, it throws: no such door');
});
