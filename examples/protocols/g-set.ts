import { eventuallyAlways, type Json, nodeTypes, protocol, reply, send } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * A grow-only set (Shapiro et al., "Conflict-free Replicated Data Types", 2011). Nodes gossip their whole sets. A union
 * is the same in any order and after any repetition, so no message needs an acknowledgement.
 */

/** The elements are sorted by their JSON, so equal sets are equal lists. */
type Context = { peers: string[]; elements: Json[] };
type Message = { type: 'gossip'; elements: Json[] };

/** Finds the place of an element's JSON by binary search. */
function findPlace(elements: Json[], text: string): number {
  let [low, high] = [0, elements.length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (JSON.stringify(elements[middle]) < text) low = middle + 1;
    else high = middle;
  }
  return low;
}

function union(ours: Json[], theirs: Json[]): Json[] {
  const all = [...ours];
  let place = -1;
  for (const element of theirs) {
    const text = JSON.stringify(element);
    // A peer's set is sorted, too, so most of its elements need no search.
    place += 1;
    if (JSON.stringify(all[place]) === text) continue;
    place = findPlace(all, text);
    if (JSON.stringify(all[place]) !== text) all.splice(place, 0, element);
  }
  return all.length === ours.length ? ours : all;
}

const node = setup({
  types: nodeTypes<'g-set', Context, Message>(),
  actions: {
    gossip: send(
      ({ context }) => context.peers,
      ({ context }) => ({ type: 'gossip', elements: context.elements }),
    ),
  },
}).createMachine({
  id: 'g-set',
  context: ({ input: { id, nodes, stored } }) => ({
    peers: nodes.filter((name) => name !== id),
    elements: [],
    ...stored,
  }),
  on: {
    add: {
      actions: [
        assign({ elements: ({ context, event }) => union(context.elements, [event.element]) }),
        reply({ type: 'add_ok' }),
      ],
    },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.elements })) },
    gossip: {
      actions: assign({ elements: ({ context, event }) => union(context.elements, event.elements) }),
    },
  },
  initial: 'gossiping',
  states: {
    gossiping: { after: { 500: { target: 'gossiping', reenter: true, actions: 'gossip' } } },
  },
});

export default protocol({
  node,
  workload: 'g-set',
  durable: ['elements'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'add', element: 1 }],
    ['n2', { type: 'add', element: 2 }],
  ],
  properties: [
    eventuallyAlways('all nodes have the same set', (nodes) => {
      const sets = Object.values(nodes).map(({ context }) => JSON.stringify(context.elements));
      return new Set(sets).size === 1;
    }),
  ],
});
