import assert from 'node:assert/strict';
import { uniqueIdsMachine } from '../../../machines/handlers/unique-ids.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof uniqueIdsMachine;

function model(most: number): Model<Machine> {
  return {
    machine: uniqueIdsMachine,
    inputs: [{ prefix: 'n1' }, { prefix: 'n11' }],
    events: ({ context }) => (context.issued < most ? [{ type: 'generate' }] : []),
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** Each request gets one id: the prefix, and the number of the request. */
const reference: Reference<Machine> = ({ prefix }) => {
  let requests = 0;
  return ({ effects }) => {
    requests += 1;
    assert.deepEqual(effects, [{ type: 'issue', id: `${prefix}-${requests}` }]);
  };
};

export const uniqueIdsTests = chartTests<Machine>({
  machine: uniqueIdsMachine,
  worlds: [{ model: model(3), states: 8 }],
  walks: [{ model: model(30), seed: 1, count: 20, steps: 30 }],
  reference,
});
