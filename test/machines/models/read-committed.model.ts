import assert from 'node:assert/strict';
import { readCommittedMachine } from '../../../machines/handlers/read-committed.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof readCommittedMachine;

function model(budget: number, mostTime: number): Model<Machine> {
  return {
    machine: readCommittedMachine,
    inputs: [{ self: 'b', time: 1 }],
    *events({ value, context }) {
      if (value === 'running') {
        yield { type: 'commit' };
        yield { type: 'read', key: 'x', stored: 7 };
        yield { type: 'write', key: 'x', value: 1 };
        yield { type: 'write', key: 'y', value: 22 };
        return;
      }
      if (context.time < mostTime) yield { type: 'begin', budget };
      for (const stored of [null, { time: 1, node: 'b' }])
        for (const time of [1, 3])
          for (const node of ['a', 'b', 'c'])
            yield { type: 'merge', key: 'x', other: { time, node, value: 5 }, stored };
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/**
 * A transaction works on a copy, and stores only the last write of each key, at its commit. Their one stamp is above
 * every stamp that the replica has stored. A value of another node is stored exactly if its stamp is the higher one.
 */
const reference: Reference<Machine> = ({ self, time }) => {
  let highest = time;
  let running = { copy: new Map<string, unknown>(), reads: [] as unknown[], budget: 0 };
  return ({ event, after, effects }) => {
    const { copy, reads } = running;
    if (event.type === 'merge') {
      const { key, other, stored } = event;
      const wins = stored === null || `${other.time}${other.node}` > `${stored.time}${stored.node}`;
      if (wins) highest = Math.max(highest, other.time);
      return assert.deepEqual(
        [after.value, effects],
        ['idle', wins ? [{ type: 'store', key, stamped: other }] : []],
      );
    }
    if (event.type === 'commit') {
      highest += 1;
      const stores = [...copy].map(([key, value]) => ({
        type: 'store',
        key,
        stamped: { time: highest, node: self, value },
      }));
      return assert.deepEqual(
        [after.value, new Set(effects)],
        ['idle', new Set([...stores, { type: 'answer', reads }])],
      );
    }
    if (event.type === 'begin') running = { copy: new Map(), reads: [], budget: event.budget };
    else {
      const value = event.type === 'write' ? event.value : (copy.get(event.key) ?? event.stored);
      if (event.type === 'read') reads.push(value);
      else copy.set(event.key, value);
      running.budget -= JSON.stringify(value).length;
    }
    assert.deepEqual(
      [after.value, effects],
      running.budget < 0 ? ['idle', [{ type: 'abort' }]] : ['running', []],
    );
  };
};

export const readCommittedTests = chartTests<Machine>({
  machine: readCommittedMachine,
  worlds: [{ model: model(3, 4), states: 191 }],
  walks: [{ model: model(9, 1000), seed: 1, count: 20, steps: 40 }],
  reference,
});
