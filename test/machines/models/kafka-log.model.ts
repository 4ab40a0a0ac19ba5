import assert from 'node:assert/strict';
import { kafkaLogMachine } from '../../../machines/handlers/kafka-log.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof kafkaLogMachine;

function model(most: number): Model<Machine> {
  return {
    machine: kafkaLogMachine,
    inputs: [undefined],
    *events({ context }) {
      if (context.end < most) yield { type: 'send' };
      yield { type: 'list' };
      for (let offset = 0; offset <= most; offset += 1) {
        yield { type: 'poll', offset, limit: 2 };
        yield { type: 'commit', offset };
      }
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** A log is an array, and its committed offset is the highest of all commits. */
const reference: Reference<Machine> = () => {
  const offsets: number[] = [];
  const commits: number[] = [];
  return ({ event, after, effects }) => {
    const expected: object[] = [];
    if (event.type === 'send') expected.push({ type: 'append', offset: offsets.push(offsets.length) - 1 });
    if (event.type === 'commit') commits.push(event.offset);
    const committed = commits.length === 0 ? null : Math.max(...commits);
    if (event.type === 'list' && committed !== null) expected.push({ type: 'report', offset: committed });
    const polled = event.type === 'poll' ? offsets.slice(event.offset).slice(0, event.limit) : [];
    if (polled.length > 0)
      expected.push({ type: 'deliver', from: polled[0], until: Math.max(...polled) + 1 });
    assert.deepEqual(effects, expected);
    assert.deepEqual(after.context, { end: offsets.length, committed });
    assert.equal(after.value, committed === null ? 'uncommitted' : 'committed');
  };
};

export const kafkaLogTests = chartTests<Machine>({
  machine: kafkaLogMachine,
  worlds: [{ model: model(3), states: 20 }],
  walks: [{ model: model(6), seed: 1, count: 20, steps: 30 }],
  reference,
});
