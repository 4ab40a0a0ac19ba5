// XState caches the transitions for each type of event, such as `xstate.done.actor.ID`. So a protocol's node with a child
// for each request kept the ids of all of them.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { createMachine, spawnChild } from 'xstate';
import { protocol } from '../../src/core/maelstrom/protocol/index.ts';
import { NodeActor } from '../../src/core/maelstrom/protocol/node-actor.ts';

const CHILDREN = 1000;
const ID_BYTES = 10_000;

function measureHeap(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc(); gc()');
  return process.memoryUsage().heapUsed;
}

it('retains no memory for a finished child', () => {
  const child = createMachine({ initial: 'done', states: { done: { type: 'final' } } });
  const serving = { on: { go: { actions: spawnChild(child, { id: ({ event }) => Object(event).id }) } } };
  const node = createMachine({ initial: 'serving', states: { serving } } as never);
  const actor = new NodeActor(protocol({ node, workload: 'echo' }), { isStrict: false });
  actor.step({ type: 'start', input: { id: 'n1', nodes: ['n1'], stored: {} }, lastCallId: 0 });
  const beforeBytes = measureHeap();
  for (let index = 0; index < CHILDREN; index += 1)
    actor.step({ type: 'message', src: 'c1', body: { type: 'go', id: `${index}`.padEnd(ID_BYTES) } });
  expect(measureHeap() - beforeBytes).toBeLessThan((CHILDREN * ID_BYTES) / 2);
  expect(actor.snapshot.children).toEqual({});
});
