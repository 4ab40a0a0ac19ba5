import { eventuallyAlways, type Json, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/** Wrong on purpose: a node sends each message only once. See docs/learn/broadcast.md. */

type Context = { peers: string[]; messages: Json[] };
type Message = { type: 'gossip'; message: Json };

function learn({ messages }: Context, message: Json) {
  return { messages: [...new Set([...messages, message])] };
}

const node = setup({ types: nodeTypes<'broadcast', Context, Message>() }).createMachine({
  id: 'naive-broadcast',
  context: ({ input }) => ({ peers: input.nodes.filter((name) => name !== input.id), messages: [] }),
  on: {
    broadcast: {
      actions: [
        assign(({ context, event }) => learn(context, event.message)),
        send(
          ({ context }) => context.peers,
          ({ event }) => ({ type: 'gossip', message: event.message }),
        ),
        reply({ type: 'broadcast_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', messages: context.messages })) },
    gossip: { actions: assign(({ context, event }) => learn(context, event.message)) },
  },
});

export default protocol({
  node,
  workload: 'broadcast',
  requests: [['n2', { type: 'broadcast', message: 7 }]],
  properties: [
    eventuallyAlways('every node has every message', (nodes) => {
      const lists = Object.values(nodes).map(({ context }) => context.messages);
      const all = new Set(lists.flat());
      return lists.every((messages) => messages.length === all.size);
    }),
  ],
});
