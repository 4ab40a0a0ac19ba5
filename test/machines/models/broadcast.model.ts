import assert from 'node:assert/strict';
import { broadcastMachine } from '../../../machines/handlers/broadcast.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof broadcastMachine;

function model(batchSize: number, messages: readonly string[]): Model<Machine> {
  return {
    machine: broadcastMachine,
    // A single node, a leaf and a hub.
    inputs: [[], ['a'], ['a', 'b']].map((neighbors) => ({ neighbors, batchMs: 50, batchSize })),
    *events({ value }) {
      if (value === 'batching') yield { type: 'batch.timeout' };
      for (const from of [null, 'a', 'b'])
        for (const message of messages) yield { type: 'message.arrived', message, from };
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** Each neighbor has a queue. The queues leave when no timer runs or the batch is full, and that starts the timer. */
const reference: Reference<Machine> = ({ neighbors, batchMs, batchSize }) => {
  const queues = neighbors.map((to) => ({ to, messages: [] as string[] }));
  let waiting = 0;
  let hasTimer = false;
  return ({ event, after, effects }) => {
    if (event.type === 'batch.timeout') hasTimer = false;
    else if ([null, ...neighbors].includes(event.from)) {
      const others = queues.filter(({ to }) => to !== event.from);
      for (const { messages } of others) messages.push(event.message);
      waiting += Math.min(1, others.length);
    }
    if (waiting >= (hasTimer ? batchSize : 1)) {
      const pushes = queues
        .filter(({ messages }) => messages.length > 0)
        .map(({ to, messages }) => ({ type: 'push', to, messages: messages.splice(0) }));
      assert.deepEqual(effects, [...pushes, { type: 'timer.set', ms: batchMs }]);
      [waiting, hasTimer] = [0, true];
    } else assert.deepEqual(effects, []);
    assert.equal(after.value, hasTimer ? 'batching' : 'idle');
  };
};

export const broadcastTests = chartTests<Machine>({
  machine: broadcastMachine,
  worlds: [{ model: model(3, ['1']), states: 19 }],
  walks: [{ model: model(5, ['1', '2', '3']), seed: 1, count: 20, steps: 30 }],
  reference,
});
