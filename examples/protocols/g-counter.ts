import { eventuallyAlways, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * A grow-only counter (Shapiro et al., "Conflict-free Replicated Data Types", 2011). It has a count for each node, which
 * only that node increases. So the larger of two copies of a count is the later one.
 */

type Counts = Record<string, number>;
type Context = { id: string; peers: string[]; counts: Counts };
type Message = { type: 'gossip'; counts: Counts };

function increase(counts: Counts, id: string, amount: number): Counts {
  return { ...counts, [id]: (counts[id] ?? 0) + amount };
}

function merge(ours: Counts, theirs: Counts): Counts {
  const later = Object.entries(theirs).filter(([id, count]) => count > (ours[id] ?? 0));
  return { ...ours, ...Object.fromEntries(later) };
}

function sum(counts: Counts): number {
  return Object.values(counts).reduce((total, count) => total + count, 0);
}

export const node = setup({
  types: nodeTypes<'g-counter', Context, Message>(),
  actions: {
    gossip: send(
      ({ context }) => context.peers,
      ({ context }) => ({ type: 'gossip', counts: context.counts }),
    ),
  },
}).createMachine({
  id: 'g-counter',
  context: ({ input: { id, nodes, stored } }) => ({
    id,
    peers: nodes.filter((name) => name !== id),
    counts: {},
    ...stored,
  }),
  on: {
    add: {
      actions: [
        assign({ counts: ({ context, event }) => increase(context.counts, context.id, event.delta) }),
        reply({ type: 'add_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: sum(context.counts) })) },
    gossip: { actions: assign({ counts: ({ context, event }) => merge(context.counts, event.counts) }) },
  },
  initial: 'gossiping',
  states: {
    gossiping: { after: { 500: { target: 'gossiping', reenter: true, actions: 'gossip' } } },
  },
});

export default protocol({
  node,
  workload: 'g-counter',
  durable: ['counts'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'add', delta: 2 }],
    ['n2', { type: 'add', delta: 3 }],
  ],
  properties: [
    eventuallyAlways('all nodes have the same value', (nodes) => {
      const values = Object.values(nodes).map(({ context }) => sum(context.counts));
      return new Set(values).size === 1;
    }),
  ],
});
