import { nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: the larger of two totals wins. See docs/learn/g-counter.md. */

type Context = { peers: string[]; total: number };
type Message = { type: 'gossip'; total: number };

const node = setup({ types: nodeTypes<'g-counter', Context, Message>() }).createMachine({
  id: 'naive-g-counter',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), total: 0 }),
  on: {
    add: {
      actions: [
        assign({ total: ({ context, event }) => context.total + event.delta }),
        send(
          ({ context }) => context.peers,
          ({ context }) => ({ type: 'gossip', total: context.total }),
        ),
        reply({ type: 'add_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.total })) },
    gossip: { actions: assign({ total: ({ context, event }) => Math.max(context.total, event.total) }) },
  },
});

export default protocol({
  node,
  workload: 'g-counter',
  requests: [
    ['n1', { type: 'add', delta: 2 }],
    ['n2', { type: 'add', delta: 3 }],
  ],
});
