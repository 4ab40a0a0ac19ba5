import { nodeTypes, protocol, reply } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: every node counts from 1. See docs/learn/unique-ids.md. */

type Context = { count: number };

const node = setup({ types: nodeTypes<'unique-ids', Context>() }).createMachine({
  id: 'naive-unique-ids',
  context: { count: 0 },
  on: {
    generate: {
      actions: [
        assign({ count: ({ context }) => context.count + 1 }),
        reply(({ context }) => ({ type: 'generate_ok', id: context.count })),
      ],
    },
  },
});

export default protocol({
  node,
  workload: 'unique-ids',
  requests: [
    ['n1', { type: 'generate' }],
    ['n2', { type: 'generate' }],
  ],
});
