import assert from 'node:assert/strict';
import { counterMachine } from '../../../machines/handlers/counter.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof counterMachine;

function model(deltas: readonly number[], most: number): Model<Machine> {
  return {
    machine: counterMachine,
    inputs: [{ self: 'a', totals: {} }],
    *events({ context }) {
      yield { type: 'read' };
      if ((context.totals.a ?? []).every((total) => total < most))
        for (const delta of deltas) yield { type: 'add', delta };
      // Every object has a property with the name of this writer.
      for (const totals of [
        [1, 0],
        [0, 2],
        [3, 1],
      ] as const)
        yield { type: 'merge', writer: 'constructor', totals };
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** The value is the sum of the accepted deltas, plus the highest totals that the other writer has reported. */
const reference: Reference<Machine> = () => {
  const own = { up: 0, down: 0 };
  const other = { up: 0, down: 0 };
  return ({ event, effects }) => {
    if (event.type === 'read') {
      return assert.deepEqual(effects, [
        { type: 'answer', value: own.up - own.down + other.up - other.down },
      ]);
    }
    const [writer, known] = event.type === 'add' ? ['a', own] : [event.writer, other];
    const [up, down] =
      event.type === 'add'
        ? [own.up + Math.max(0, event.delta), own.down + Math.max(0, -event.delta)]
        : [Math.max(other.up, event.totals[0]), Math.max(other.down, event.totals[1])];
    if (Math.max(up, down) >= 2 ** 53) return assert.deepEqual(effects, [{ type: 'refuse' }]);
    const isSame = up === known.up && down === known.down;
    assert.deepEqual(effects, isSame ? [] : [{ type: 'store', writer, totals: [up, down] }]);
    Object.assign(known, { up, down });
  };
};

export const counterTests = chartTests<Machine>({
  machine: counterMachine,
  worlds: [{ model: model([-1, 0, 1], 2), states: 83 }],
  walks: [{ model: model([-7, 5, 2 ** 52, -(2 ** 52)], 2 ** 53), seed: 1, count: 20, steps: 30 }],
  reference,
});
