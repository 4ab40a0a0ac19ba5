import assert from 'node:assert/strict';
import { transactionMachine } from '../../../machines/handlers/transaction.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof transactionMachine;

function model(budget: number): Model<Machine> {
  return {
    machine: transactionMachine,
    inputs: [{ budget }],
    *events({ status }) {
      if (status !== 'active') return;
      yield { type: 'commit' };
      for (const [key, stored] of [
        ['x', null],
        ['y', [1]],
      ] as const) {
        yield { type: 'read', key, stored };
        yield { type: 'write', key, value: null };
        yield { type: 'append', key, value: 2, stored };
      }
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** A transaction works on a copy of the database. It publishes the copy at its commit, and nothing before. */
const reference: Reference<Machine> = ({ budget }) => {
  const copy = new Map<string, unknown>();
  const reads: unknown[] = [];
  let length = 0;
  return ({ event, after, effects }) => {
    if (event.type === 'commit') {
      const published = effects.map((effect) => [effect.reads, effect.writes.toSorted()]);
      return assert.deepEqual([after.value, published], ['committed', [[reads, [...copy].sort()]]]);
    }
    let value =
      event.type === 'write' ? event.value : copy.has(event.key) ? copy.get(event.key) : event.stored;
    if (event.type === 'append') value = [value ?? [], event.value].flat();
    if (event.type === 'read') reads.push(value);
    else copy.set(event.key, value);
    length += JSON.stringify(value).length;
    assert.deepEqual([after.value, effects], [length > budget ? 'aborted' : 'running', []]);
  };
};

export const transactionTests = chartTests<Machine>({
  machine: transactionMachine,
  worlds: [{ model: model(7), states: 118 }],
  walks: [{ model: model(60), seed: 1, count: 20, steps: 30 }],
  reference,
});
