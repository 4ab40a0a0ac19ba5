import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { always, protocol } from '../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../src/tools/model-check/index.ts';
import { startTestCluster } from '../../../src/tools/simulator/test-cluster.ts';

/** The accelerator calls `pureUpdate` in place of the action, so a wrong one stands for a mistake of the accelerator. */
function createProtocol(accelerated: number) {
  const set = Object.assign(assign({ value: 1 }), { pureUpdate: () => ({ value: accelerated }) });
  const node = createMachine({ context: { value: 0 }, after: { 10: { actions: set as never } } });
  return protocol({ node, properties: [always('anything', () => true)] });
}

function simulate(accelerated: number) {
  const cluster = startTestCluster(createProtocol(accelerated));
  cluster.advance(100);
  return cluster.finish();
}

it('sim and check repeat steps in stock XState, and take the blame for a difference', () => {
  const ours = expect.stringContaining('This is a bug of Actorum, and not of the chart');
  expect(simulate(2)).toEqual({ valid: false, text: ours });
  expect(check(createProtocol(2))).toMatchObject({ verdict: 'violated', property: ours });
  expect(simulate(1).valid).toBe(true);
  expect(check(createProtocol(1)).verdict).toBe('holds');
});

it('XState itself steps a machine whose `transition` has a wrapper', () => {
  const wrapped = createProtocol(2);
  const { node } = wrapped.roles[0]!;
  const { transition } = node;
  node.transition = (...args) => transition(...args);
  expect(check(wrapped).verdict).toBe('holds');
});
