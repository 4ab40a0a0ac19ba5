/** The solutions of broadcast and g-set encoded all their elements as JSON to find out whether a received one was new. */
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Json } from '../../machines/util/json.ts';
import { NodeActor } from '../../src/core/maelstrom/protocol/node-actor.ts';
import { SOLUTIONS } from '../../src/core/maelstrom/solutions.ts';

function start(workload: 'broadcast' | 'g-set', field: string, stored = {}) {
  const actor = new NodeActor(SOLUTIONS[workload], { isStrict: false });
  actor.step({ type: 'start', input: { id: 'n1', nodes: ['n0', 'n1'], stored }, lastCallId: 0 });
  return {
    gossip: (values: Json[]) =>
      actor.step({ type: 'message', src: 'n0', body: { type: 'gossip', [field]: values } }),
    list: (): Json[] => actor.snapshot.context[field],
  };
}

const toTexts = (values: readonly Json[]) => values.map((value) => JSON.stringify(value)).sort();

describe.each([
  ['broadcast', 'messages'],
  ['g-set', 'elements'],
] as const)('%s', (workload, field) => {
  it('keeps each value once, of whatever type', async () => {
    const value = fc.constantFrom<Json>(-1, 1, 2, 10, '1', 'a', null, true, [1], { a: 1 }, { a: 2 });
    await fc.assert(
      fc.property(fc.array(fc.array(value)), (batches) => {
        const node = start(workload, field);
        for (const batch of batches) node.gossip(batch);
        expect(toTexts(node.list())).toEqual([...new Set(toTexts(batches.flat()))]);
      }),
    );
  });

  it('encodes only a few of its objects when it gets a new one', () => {
    const node = start(workload, field);
    node.gossip(Array.from({ length: 1000 }, (_, number) => ({ number })));
    const stringify = vi.spyOn(JSON, 'stringify');
    onTestFinished(() => stringify.mockRestore());
    node.gossip([{ number: 500.5 }]);
    expect(stringify.mock.calls.length).toBeLessThan(50);
    expect(node.list()).toHaveLength(1001);
  });
});

it('broadcast finds the messages that an earlier version has stored in the order of their arrival', () => {
  const node = start('broadcast', 'messages', { messages: [3, 1, 2] });
  node.gossip([1, 2, 3]);
  expect(node.list()).toEqual([1, 2, 3]);
});
