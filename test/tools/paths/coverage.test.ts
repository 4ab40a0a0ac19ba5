import { describe, expect, it } from 'vitest';
import {
  and,
  assign,
  createMachine,
  enqueueActions,
  fromPromise,
  not,
  or,
  sendParent,
  setup,
  stateIn,
} from 'xstate';
import {
  Coverage,
  coverageFaults,
  coverageTable,
  pathsOf,
  takePath,
  uncovered,
} from '../../../src/tools/paths/index.ts';
import { type LampEvent, lamp, lampModel } from './toys.ts';

const anything = () => () => {};

function reportOf(...events: LampEvent[]) {
  const coverage = new Coverage(lamp);
  takePath({ input: undefined, events }, coverage, anything);
  return coverage.report();
}

describe('coverage', () => {
  it('lists the states and transitions that no path covered, and guards with only one result', () => {
    const report = reportOf({ type: 'press' }, { type: 'dim', by: 4 });
    expect(uncovered(report)).toEqual([
      'never entered: broken',
      'never taken: (root) break',
      'never taken: on press',
      'never taken: on.bright look',
      'never taken: on.bright dim #2',
      'never taken: on.dimmed dim',
      'never taken: on.dimmed (always) [isDark]',
      'on.bright dim #1 [canDim] is never false',
      'on.dimmed (always) [isDark] is never true',
    ]);
    expect(report).toMatchObject({ chart: 'lamp', runs: 1, steps: 2, states: 6, transitions: 8, guards: 2 });
  });

  it('counts states that are left in the same step', () => {
    const report = reportOf({ type: 'press' }, { type: 'dim', by: 10 });
    expect(report.unentered).toEqual(['broken']);
    expect(report.untaken).not.toContain('on.dimmed (always) [isDark]');
  });

  it('is complete when every path is taken', () => {
    const coverage = new Coverage(lamp);
    for (const path of pathsOf(lampModel).paths) takePath(path, coverage, anything);
    expect(coverageFaults(coverage.report())).toEqual([]);
  });

  it('accepts reasons for uncovered parts, and rejects unnecessary ones', () => {
    const report = reportOf({ type: 'press' }, { type: 'press' }, { type: 'break' });
    const missing = uncovered(report);
    expect(coverageFaults(report)).toEqual(missing);
    const reasons = Object.fromEntries(missing.map((what) => [what, 'nobody dims it']));
    expect(coverageFaults(report, reasons)).toEqual([]);
    expect(coverageFaults(report, { ...reasons, 'never entered: off': 'it starts there' })).toEqual([
      'is covered, so remove its reason: never entered: off',
    ]);
    const table = coverageTable([{ report, paths: 1, walks: 0, reasons }]);
    expect(table).toContain('| lamp | 5 of 6 | 3 of 8 | 0 of 2 | 1 | 0 | 3 |');
    expect(table).toContain('lamp: never taken: on.bright dim #2 (nobody dims it)');
  });

  it('records both results of the guards that XState provides, with or without a name', () => {
    const door = setup({
      types: { context: {} as { isLocked: boolean } },
      guards: {
        isLocked: ({ context }) => context.isLocked,
        isFree: not('isLocked'),
        isOpen: stateIn('open'),
        mayTurn: or([and(['isFree', not('isOpen')]), 'isLocked']),
      },
    }).createMachine({
      context: { isLocked: false },
      initial: 'closed',
      on: {
        turn: { guard: 'mayTurn', actions: assign({ isLocked: ({ context }) => !context.isLocked }) },
        pull: { guard: 'isOpen', target: '.closed' },
      },
      states: {
        closed: {
          on: {
            push: { guard: 'isFree', target: 'open' },
            kick: { guard: not(not('isFree')), target: 'open' },
          },
        },
        open: {},
      },
    });
    const coverage = new Coverage(door);
    takePath({ input: undefined, events: [{ type: 'push' }] }, coverage, anything);
    expect(coverage.report().oneSided).toContain('closed push [isFree] is never false');
    for (const path of pathsOf(door).paths) takePath(path, coverage, anything);
    expect(coverage.report()).toMatchObject({ guards: 4, oneSided: [], untaken: [] });
  });

  it('tells apart the transitions of equal invocations, and an event that is named like their results', () => {
    const failing = (target: string, isTaken: boolean) => ({ target, guard: () => isTaken });
    const machine = setup({ actors: { work: fromPromise(async () => {}) } }).createMachine({
      initial: 'several',
      states: {
        several: {
          invoke: [
            { src: 'work', onError: failing('single', true) },
            { src: 'work', onError: failing('single', false) },
            { src: 'work', id: 'backup', onError: failing('single', false) },
          ],
        },
        single: {
          invoke: { src: 'work', id: 'only', onError: failing('several', true) },
          on: { error: failing('several', false) },
        },
      },
    });
    const coverage = new Coverage(machine);
    const events = [`0.${machine.id}.several`, 'only'].map((id) => ({ type: `xstate.error.actor.${id}` }));
    takePath({ input: undefined, events }, coverage, anything);
    expect(coverage.report()).toMatchObject({
      guards: 5,
      untaken: ['several work #2 error', 'several backup error', 'single error'],
    });
  });

  it('tells apart an invocation from one whose id is the name of its actor', () => {
    const onError = { target: 'failed', guard: () => true };
    const work = fromPromise(async () => {});
    const machine = setup({ actors: { work, fetch: work } }).createMachine({
      initial: 'busy',
      states: {
        busy: {
          invoke: [
            { src: 'work', id: 'fetch', onError },
            { src: 'work', id: 'backup', onError },
            { src: 'fetch', onError },
          ],
        },
        failed: {},
      },
    });
    expect(new Coverage(machine).report()).toMatchObject({
      guards: 3,
      untaken: ['busy fetch error (1)', 'busy backup error', 'busy fetch error (2)'],
    });
  });

  it('accepts actions that involve other actors, and executes no side effect', () => {
    const calls: string[] = [];
    const machine = createMachine({
      context: { child: null as unknown },
      on: {
        spawn: { actions: assign({ child: ({ spawn }) => spawn(createMachine({})) }) },
        report: { actions: sendParent({ type: 'hello' }) },
        call: { actions: enqueueActions(({ enqueue }) => enqueue(() => calls.push('called'))) },
      },
    });
    const { paths, states } = pathsOf(machine);
    const coverage = new Coverage(machine);
    for (const path of paths) takePath(path, coverage, anything);
    expect([states, coverageFaults(coverage.report()), calls]).toEqual([2, [], []]);
  });

  it('accepts a chart that reads random numbers and the time', () => {
    const machine = createMachine({
      context: () => ({ id: Math.random(), startedMs: performance.now() }),
      on: { draw: { actions: assign({ id: () => Math.random() }) } },
    });
    const coverage = new Coverage(machine);
    takePath({ input: undefined, events: [{ type: 'draw' }] }, coverage, anything);
    expect(coverageFaults(coverage.report())).toEqual([]);
  });

  it('throws an error if a chart of this project behaves differently in the stepper and in XState', () => {
    const count = Object.assign(assign({ calls: 1 }), { pureUpdate: () => ({ calls: 2 }) });
    const machine = createMachine(
      { context: { calls: 0 }, on: { call: { actions: 'count' } } },
      { actions: { count } },
    );
    const { step } = new Coverage(machine).start(undefined);
    expect(() => step({ type: 'call' })).toThrow("Actorum's stepper and XState disagree after call");
  });
});
