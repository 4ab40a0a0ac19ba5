import { always, nodeTypes, protocol, reply } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Unique ids without messages or a disk: each start of a node draws a random prefix, and counts from there. */

type Context = { prefix: string; count: number };

const node = setup({ types: nodeTypes<'unique-ids', Context>() }).createMachine({
  id: 'unique-ids',
  context: () => ({ prefix: crypto.randomUUID(), count: 0 }),
  on: {
    generate: {
      actions: [
        assign({ count: ({ context }) => context.count + 1 }),
        reply(({ context }) => ({ type: 'generate_ok', id: `${context.prefix}-${context.count}` })),
      ],
    },
  },
});

export default protocol({
  node,
  workload: 'unique-ids',
  tolerates: 2,
  requests: [
    ['n1', { type: 'generate' }],
    ['n1', { type: 'generate' }],
    ['n2', { type: 'generate' }],
  ],
  properties: [
    always('no two nodes share a prefix', (nodes) => {
      const prefixes = Object.values(nodes).map(({ context }) => context.prefix);
      return new Set(prefixes).size === prefixes.length;
    }),
  ],
});
