import { eventuallyAlways, handle, type Json, nodeTypes, protocol, reply } from 'actorum/protocol';
import { assign, not, setup } from 'xstate';

/**
 * Reliable broadcast over a star, whose hub is the first node. Every 50 ms, a node sends each neighbor one batch with its
 * new messages. It resends those that are not acknowledged, at growing intervals, so that a slow hub can catch up.
 */

const FIRST_RETRY_MS = 500;
const LAST_RETRY_MS = 4000;

type Link = { neighbor: string; unacknowledged: Json[] };
/** `messages` is sorted, so that a search need not visit all earlier messages. */
type Context = { messages: Json[]; unsent: Json[]; links: Link[]; retryMs: number };
type Message = { type: 'gossip'; messages: Json[] } | { type: 'gossip_ok'; messages: Json[] };

/** A `Set` compares objects by identity, so it gets their JSON. */
function toKey(message: Json): number | string {
  return typeof message === 'number' ? message : JSON.stringify(message);
}

function without(messages: Json[], others: Json[]): Json[] {
  const excluded = new Set(others.map(toKey));
  return messages.filter((message) => !excluded.has(toKey(message)));
}

/** Numbers come first. */
function compare(a: Json, b: Json): number {
  const [first, second] = [toKey(a), toKey(b)];
  if (typeof first !== typeof second) return typeof first === 'number' ? -1 : 1;
  return first < second ? -1 : Number(first > second);
}

/** Finds a message's place by binary search. */
function findPlace(messages: Json[], message: Json): number {
  let [low, high] = [0, messages.length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (compare(messages[middle]!, message) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Keeps the messages that are new, and queues them for all neighbors except their sender. */
function learn({ messages: known, unsent, links }: Context, received: Json[], src: string) {
  const messages = [...known];
  const fresh: Json[] = [];
  for (const message of received) {
    const place = findPlace(messages, message);
    if (place < messages.length && compare(messages[place]!, message) === 0) continue;
    messages.splice(place, 0, message);
    fresh.push(message);
  }
  return {
    messages,
    unsent: links.some((link) => link.neighbor !== src) ? unsent.concat(fresh) : unsent,
    links: links.map((link) =>
      link.neighbor === src ? link : { ...link, unacknowledged: link.unacknowledged.concat(fresh) },
    ),
  };
}

function dequeue(links: Link[], acknowledged: Json[], src: string): Link[] {
  return links.map((link) =>
    link.neighbor === src ? { ...link, unacknowledged: without(link.unacknowledged, acknowledged) } : link,
  );
}

const node = setup({
  types: nodeTypes<'broadcast', Context, Message>(),
  guards: {
    hasUnsent: ({ context }) => context.unsent.length > 0,
    hasUnacknowledged: ({ context }) => context.links.some((link) => link.unacknowledged.length > 0),
  },
  delays: { retry: ({ context }) => context.retryMs },
  actions: {
    sendNew: handle(({ context, send }) => {
      const unsent = new Set(context.unsent.map(toKey));
      for (const { neighbor, unacknowledged } of context.links) {
        const messages = unacknowledged.filter((message) => unsent.has(toKey(message)));
        if (messages.length > 0) send(neighbor, { type: 'gossip', messages });
      }
      return { unsent: [] };
    }),
    resend: handle(({ context, send }) => {
      for (const { neighbor, unacknowledged } of context.links)
        if (unacknowledged.length > 0) send(neighbor, { type: 'gossip', messages: unacknowledged });
    }),
    backOff: assign({ retryMs: ({ context }) => Math.min(2 * context.retryMs, LAST_RETRY_MS) }),
    resetBackoff: assign({ retryMs: FIRST_RETRY_MS }),
  },
}).createMachine({
  id: 'broadcast',
  context: ({ input: { id, nodes, stored } }) => {
    const neighbors = id === nodes[0] ? nodes.slice(1) : nodes.slice(0, 1);
    return {
      unsent: [],
      retryMs: FIRST_RETRY_MS,
      links: neighbors.map((neighbor) => ({ neighbor, unacknowledged: [] })),
      ...stored,
      messages: (stored.messages ?? []).toSorted(compare),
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
  type: 'parallel',
  states: {
    batches: {
      initial: 'idle',
      states: {
        idle: { always: { guard: 'hasUnsent', target: 'collecting' } },
        collecting: { after: { 50: { target: 'idle', actions: 'sendNew' } } },
      },
    },
    retries: {
      initial: 'idle',
      states: {
        idle: { always: { guard: 'hasUnacknowledged', target: 'waiting' } },
        waiting: {
          always: { guard: not('hasUnacknowledged'), target: 'idle', actions: 'resetBackoff' },
          after: { retry: { target: 'idle', actions: ['resend', 'backOff'] } },
        },
      },
    },
  },
});

export default protocol({
  node,
  workload: 'broadcast',
  durable: ['messages', 'links'],
  // A message travels only along the topology, so the others may depend on a node that is away.
  tolerates: 0,
  requests: [['n2', { type: 'broadcast', message: 7 }]],
  properties: [
    eventuallyAlways('every node has every message', (nodes) => {
      const lists = Object.values(nodes).map(({ context }) => context.messages);
      const all = new Set(lists.flat().map(toKey));
      return lists.every((messages) => messages.length === all.size);
    }),
  ],
});
