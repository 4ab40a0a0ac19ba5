import assert from 'node:assert/strict';
import { gSetMachine } from '../../../machines/handlers/g-set.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof gSetMachine;

function model(): Model<Machine> {
  return {
    machine: gSetMachine,
    inputs: [undefined],
    events: () => [{ type: 'add' }, { type: 'merge' }],
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** The first event stores the element, and no later one changes anything. */
const reference: Reference<Machine> = () => {
  let isFirst = true;
  return ({ after, effects }) => {
    assert.deepEqual([after.value, effects], ['present', isFirst ? [{ type: 'store', element: null }] : []]);
    isFirst = false;
  };
};

export const gSetTests = chartTests<Machine>({
  machine: gSetMachine,
  worlds: [{ model: model(), states: 2 }],
  walks: [{ model: model(), seed: 1, count: 20, steps: 30 }],
  reference,
});
