import { eventuallyAlways, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * A counter that can also decrease: the difference of two grow-only counters (Shapiro et al., "Conflict-free Replicated
 * Data Types", 2011).
 */

type Counts = Record<string, number>;
type Context = { id: string; peers: string[]; added: Counts; subtracted: Counts };
type Message = { type: 'gossip'; added: Counts; subtracted: Counts };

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

function balance({ added, subtracted }: Context): number {
  return sum(added) - sum(subtracted);
}

const node = setup({
  types: nodeTypes<'pn-counter', Context, Message>(),
  actions: {
    gossip: send(
      ({ context }) => context.peers,
      ({ context }) => ({ type: 'gossip', added: context.added, subtracted: context.subtracted }),
    ),
  },
}).createMachine({
  id: 'pn-counter',
  context: ({ input: { id, nodes, stored } }) => ({
    id,
    peers: nodes.filter((name) => name !== id),
    added: {},
    subtracted: {},
    ...stored,
  }),
  on: {
    add: {
      actions: [
        assign(({ context: { id, added, subtracted }, event: { delta } }) =>
          delta < 0
            ? { subtracted: increase(subtracted, id, -delta) }
            : { added: increase(added, id, delta) },
        ),
        reply({ type: 'add_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: balance(context) })) },
    gossip: {
      actions: assign(({ context, event }) => ({
        added: merge(context.added, event.added),
        subtracted: merge(context.subtracted, event.subtracted),
      })),
    },
  },
  initial: 'gossiping',
  states: {
    gossiping: { after: { 500: { target: 'gossiping', reenter: true, actions: 'gossip' } } },
  },
});

export default protocol({
  node,
  workload: 'pn-counter',
  durable: ['added', 'subtracted'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'add', delta: 2 }],
    ['n2', { type: 'add', delta: -3 }],
  ],
  properties: [
    eventuallyAlways('all nodes have the same value', (nodes) => {
      const values = Object.values(nodes).map(({ context }) => balance(context));
      return new Set(values).size === 1;
    }),
  ],
});
