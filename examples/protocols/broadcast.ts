import { eventuallyAlways, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, enqueueActions, setup } from 'xstate';

/**
 * Reliable broadcast over a star, whose hub is the first node. Every 50 ms, a node sends each neighbor one batch with
 * all messages that this neighbor has not acknowledged. So one timer does both the batching and the retries.
 */

type Link = { neighbor: string; unacknowledged: number[] };
type Context = { messages: number[]; links: Link[] };
type Message = { type: 'gossip'; messages: number[] } | { type: 'gossip_ok'; messages: number[] };

function without(messages: number[], others: number[]): number[] {
  const excluded = new Set(others);
  return messages.filter((message) => !excluded.has(message));
}

/** Keeps the messages that are new, and queues them for all neighbors except their sender. */
function learn({ messages, links }: Context, received: number[], src: string): Context {
  const fresh = without(received, messages);
  return {
    messages: [...messages, ...fresh],
    links: links.map((link) =>
      link.neighbor === src ? link : { ...link, unacknowledged: [...link.unacknowledged, ...fresh] },
    ),
  };
}

function dequeue(links: Link[], acknowledged: number[], src: string): Link[] {
  return links.map((link) =>
    link.neighbor === src ? { ...link, unacknowledged: without(link.unacknowledged, acknowledged) } : link,
  );
}

const node = setup({
  types: nodeTypes<'broadcast', Context, Message>(),
  guards: {
    hasUnacknowledged: ({ context }) => context.links.some((link) => link.unacknowledged.length > 0),
  },
  actions: {
    sendBatches: enqueueActions(({ context, enqueue }) => {
      for (const { neighbor, unacknowledged } of context.links)
        if (unacknowledged.length > 0) enqueue(send(neighbor, { type: 'gossip', messages: unacknowledged }));
    }),
  },
}).createMachine({
  id: 'broadcast',
  context: ({ input: { id, nodes, stored } }) => {
    const neighbors = id === nodes[0] ? nodes.slice(1) : nodes.slice(0, 1);
    return {
      messages: [],
      links: neighbors.map((neighbor) => ({ neighbor, unacknowledged: [] })),
      ...stored,
    };
  },
  on: {
    broadcast: {
      actions: [
        assign(({ context, event }) => learn(context, [event.message], event.src)),
        reply({ type: 'broadcast_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', messages: context.messages })) },
    gossip: {
      actions: [
        assign(({ context, event }) => learn(context, event.messages, event.src)),
        reply(({ event }) => ({ type: 'gossip_ok', messages: event.messages })),
      ],
    },
    gossip_ok: {
      actions: assign({ links: ({ context, event }) => dequeue(context.links, event.messages, event.src) }),
    },
  },
  initial: 'idle',
  states: {
    idle: { always: { guard: 'hasUnacknowledged', target: 'batching' } },
    batching: { after: { 50: { target: 'idle', actions: 'sendBatches' } } },
  },
});

export default protocol({
  node,
  workload: 'broadcast',
  durable: ['messages', 'links'],
  requests: [['n2', { type: 'broadcast', message: 7 }]],
  properties: [
    eventuallyAlways('every node has every message', (nodes) => {
      const lists = Object.values(nodes).map(({ context }) => context.messages);
      const all = new Set(lists.flat());
      return lists.every((messages) => messages.length === all.size);
    }),
  ],
});
