import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type AnyStateMachine, createActor, createMachine } from 'xstate';
import { driverOf, pathsOf, takeWalk } from '../../../src/tools/paths/index.ts';
import { MORE } from '../../support/more.ts';

function createJob(outer: object, inner: object) {
  const polling = { after: { 1000: { target: 'polling', reenter: true }, ...inner } };
  return createMachine({
    id: 'job',
    initial: 'running',
    states: { running: { after: { ...outer }, initial: 'polling', states: { polling } }, timedOut: {} },
  });
}

it('no path and no walk takes a deadline that each poll starts again', () => {
  const machine = createJob({}, { 30000: '#job.timedOut' });
  expect(pathsOf(machine).unreached).toEqual(['timedOut']);
  const { events } = takeWalk({ machine }, [0, 0, 1, 2, 3], driverOf(machine), () => () => {});
  expect(events.map(({ type }) => type)).toEqual(Array(4).fill('xstate.after.1000.job.running.polling'));
});

it('the path to an outer deadline has all polls before it', () => {
  const { paths } = pathsOf(createJob({ 3000: 'timedOut' }, {}));
  expect(paths.at(-1)!.name).toBe('after 1 s, after 1 s, after 3 s');
});

it('a deadline of a week does not cut the search off', () => {
  const { paths, ...rest } = pathsOf(createJob({ 604800000: 'timedOut' }, {}));
  expect(rest).toMatchObject({ states: 2, unreached: [] });
  // The search has skipped most polls, so this path has not run.
  const { kind, steps } = paths.find(({ state }) => state.matches('timedOut'))!;
  const totalMs = steps.reduce((sum, step) => sum + (step.kind === 'wait' ? step.waitMs : 0), 0);
  expect([kind, totalMs]).toEqual(['abstract', 604_800_000]);
});

it('a cancelled timer needs no path if the wait that cancels it ends when it is due', () => {
  const { paths } = pathsOf({
    machine: createMachine({
      initial: 'open',
      states: {
        open: {
          after: { 5: 'closed' },
          initial: 'busy',
          states: { busy: { after: { 5: 'idle' } }, idle: {} },
        },
        closed: { on: { open: 'open' } },
      },
    }),
    all: true,
  });
  expect(paths.map(({ name }) => name)).toEqual(['open (ignored)', 'after 5 ms, open']);
});

it('a timer whose guard was false does not fire again', () => {
  const machine = createMachine({ after: { 5: { guard: () => false, actions() {} } } });
  expect(pathsOf({ machine, all: true }).paths.map(({ name }) => name)).toEqual([
    'after 5 ms',
    'abstract: after 5 ms [false]',
  ]);
});

it('merged zones keep the order of timers that start together', () => {
  const every = (ms: number) => ({
    initial: 'a',
    states: { a: { after: { [ms]: { target: 'a', reenter: true } } } },
  });
  const asking = { after: { 5000: 'late' }, initial: 'a', states: { a: { after: { 700: '#idle' } } } };
  const job = {
    initial: 'idle',
    states: { idle: { id: 'idle', after: { 300: 'asking' } }, asking, late: {} },
  };
  const machine = createMachine({
    type: 'parallel',
    states: { tick: every(1000), refresh: every(600_000), job },
  });
  expect(pathsOf(machine).unreached).toEqual(['job.late']);
});

it('the orders of many independent timers do not cut the search off', () => {
  const toasts = [...'abcdefg'].map((name) => [
    name,
    { initial: 'off', states: { off: { on: { [name]: 'on' } }, on: { after: { 3000: 'off' } } } },
  ]);
  const machine = createMachine({ type: 'parallel', states: Object.fromEntries(toasts) });
  expect(pathsOf({ machine, maxStates: 20_000 })).toMatchObject({ states: 128, cutOff: null });
});

/** The state values of a real actor, which may get `poke` at each millisecond, also between two timers. */
function exploreRealActor(machine: AnyStateMachine): Set<string> {
  const values = new Set<string>();
  const known = new Set<string>();
  const runs: boolean[][] = [[]];
  for (const pokes of runs) {
    const timers = new Set<{ leftMs: number; fire(): void }>();
    const clock = {
      setTimeout: (fire: () => void, leftMs: number) => [...timers.add({ fire, leftMs })].at(-1),
      clearTimeout: (timer: never) => void timers.delete(timer),
    };
    const actor = createActor(machine, { clock }).start();
    for (const isPoke of pokes) {
      const due = [...timers].find(({ leftMs }) => leftMs === 0);
      if (isPoke) actor.send({ type: 'poke' });
      else if (due === undefined) for (const timer of timers) timer.leftMs -= 1;
      else if (timers.delete(due)) due.fire();
    }
    const { left, right } = actor.getSnapshot().value;
    values.add(left + right);
    const events = Object.values(actor.system.getSnapshot()._scheduledEvents).map(({ id }) => id);
    const key = JSON.stringify([left, right, events, [...timers]]);
    if (!known.has(key)) runs.push([...pokes, false], [...pokes, true]);
    known.add(key);
  }
  return values;
}

it('the search checks exactly the states that a real actor can reach', async () => {
  const target = fc.constantFrom('a', 'b', 'c', 'd');
  const transition = fc.record({ target, reenter: fc.boolean() });
  const state = fc.record({
    after: fc.dictionary(fc.constantFrom('1', '2', '3', '5'), transition, { minKeys: 1, maxKeys: 2 }),
    on: fc.oneof({ arbitrary: fc.constant({}), weight: 4 }, fc.record({ poke: transition })),
  });
  const region = fc.record({
    initial: fc.constant('a'),
    states: fc.record({ a: state, b: state, c: state, d: state }),
  });
  const property = fc.property(region, region, (left, right) => {
    const machine: AnyStateMachine = createMachine({ type: 'parallel', states: { left, right } });
    const found = new Set<string>();
    pathsOf({ machine, invariants: { note: ({ value }) => found.add(value.left + value.right).size > 0 } });
    expect(found).toEqual(exploreRealActor(machine));
  });
  await fc.assert(property, { numRuns: 60 * MORE });
});
