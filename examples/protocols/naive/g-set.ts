import { type Json, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: a received set replaces the node's own. See docs/learn/g-set.md. */

type Context = { peers: string[]; elements: Json[] };
type Message = { type: 'gossip'; elements: Json[] };

const node = setup({ types: nodeTypes<'g-set', Context, Message>() }).createMachine({
  id: 'naive-g-set',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), elements: [] }),
  on: {
    add: {
      actions: [
        assign({ elements: ({ context, event }) => [...context.elements, event.element] }),
        send(
          ({ context }) => context.peers,
          ({ context }) => ({ type: 'gossip', elements: context.elements }),
        ),
        reply({ type: 'add_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.elements })) },
    gossip: { actions: assign({ elements: ({ event }) => event.elements }) },
  },
});

export default protocol({
  node,
  workload: 'g-set',
  requests: [
    ['n1', { type: 'add', element: 1 }],
    ['n2', { type: 'add', element: 2 }],
  ],
});
