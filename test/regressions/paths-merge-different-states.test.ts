/** `pathsOf` compared contexts as JSON and ignored history, so it never explored what followed a second vote in a set. */

import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { pathsOf } from '../../src/tools/paths/index.ts';

class Ballot {}

function createCycle(n: number): object {
  const cycle = { n, self: {} };
  cycle.self = cycle;
  return cycle;
}

it.each<[string, (n: number) => unknown]>([
  ['the members of a set', (n) => new Set([n])],
  ['the order of a set', (n) => new Set([n, 1 - n])],
  ['a set in a map', (n) => new Map([['votes', new Set([n])]])],
  ['a bigint', BigInt],
  ['a date', (n) => new Date(n)],
  ['an error', (n) => new Error(String(n))],
  ['a regular expression', (n) => new RegExp(String(n))],
  ['a class', (n) => [{}, new Ballot()][n]],
  ['a type', (n) => [1, '1'][n]],
  ['an infinite number', (n) => [null, Number.POSITIVE_INFINITY][n]],
  ['an undefined field', (n) => [{}, { vote: undefined }][n]],
  ['a circular object', createCycle],
])('distinguishes contexts by %s, and merges equal ones', (_, create) => {
  const machine = createMachine({
    context: { value: create(0) },
    on: { change: { actions: assign({ value: () => create(1) }) } },
  });
  expect(pathsOf(machine).states).toBe(2);
});

it('resumes in each state that a history state can remember', () => {
  // There are more of them than contexts are explored.
  const steps = Array.from({ length: 12 }, (_, i) => [`step${i}`, { on: { next: `step${(i + 1) % 12}` } }]);
  const states = { ...Object.fromEntries(steps), last: { type: 'history' } };
  const machine = createMachine({
    initial: 'working',
    states: {
      working: { initial: 'step0', states, on: { pause: 'paused' } },
      paused: { on: { resume: 'working.last' } },
    },
  });
  const resumed = pathsOf({ machine, all: true }).paths.flatMap((path) =>
    path.kind === 'real'
      ? path.steps
          .filter(
            (step, index) =>
              step.kind === 'event' &&
              step.event.type === 'resume' &&
              path.events[index - 1]?.type === 'pause',
          )
          .slice(0, 1)
      : [],
  );
  expect(new Set(resumed.map(({ state }) => Object(state.value).working))).toEqual(
    new Set(steps.map(([name]) => name)),
  );
});
