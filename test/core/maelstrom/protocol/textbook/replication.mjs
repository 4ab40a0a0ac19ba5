import {
  always,
  eventually,
  eventuallyAlways,
  protocol,
  reply,
  rpc,
  send,
  sometimes,
} from 'actorum/protocol';
import { assign, createMachine } from 'xstate';
import { contextsOf, countIn, createNode, peers, union } from './common.mjs';

/** Calls both peers. Its output is the first reply, which makes a majority with the caller. */
const quorumCall = createMachine({
  context: ({ input }) => input,
  initial: 'calling',
  states: {
    calling: {
      invoke: [0, 1].map((index) => ({
        src: rpc,
        input: ({ context }) => ({ dest: context.peers[index], body: context.body }),
        onDone: { target: 'answered', actions: assign({ answer: ({ event }) => event.output }) },
      })),
    },
    answered: { type: 'final' },
  },
  output: ({ context }) => context.answer,
});

/**
 * Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems", 1995. n1 writes version 1, and reads
 * while that write is in flight. When its read has returned, n2 reads.
 */
export function abd(flaw) {
  const adopt = assign({
    version: ({ context, event }) => Math.max(context.version, (event.output ?? event).version),
  });
  const node = createNode(
    { version: 0, result: null },
    {
      on: {
        write: { actions: [assign({ version: 1 }), send(peers, { type: 'store', version: 1 })] },
        query: { actions: reply(({ context }) => ({ type: 'query_ok', version: context.version })) },
        store: { actions: [adopt, reply({ type: 'store_ok' })] },
      },
      initial: 'idle',
      states: {
        idle: { on: { read: 'querying' } },
        querying: {
          invoke: {
            src: quorumCall,
            input: ({ context }) => ({ peers: context.peers, body: { type: 'query' } }),
            onDone: {
              target: flaw === 'no write-back' ? 'returned' : 'writingBack',
              actions: [adopt, assign({ result: ({ context }) => context.version })],
            },
          },
        },
        writingBack: {
          invoke: {
            src: quorumCall,
            input: ({ context }) => ({
              peers: context.peers,
              body: { type: 'store', version: context.result },
            }),
            onDone: 'returned',
          },
        },
        returned: { entry: send(({ context }) => (context.id === 'n1' ? 'n2' : []), { type: 'read' }) },
      },
    },
  );
  return protocol({
    node,
    durable: ['version'],
    requests: [
      ['n1', { type: 'write' }],
      ['n1', { type: 'read' }],
    ],
    properties: [
      always(
        'a later read is not older',
        (nodes) => countIn(nodes, 'returned') < 2 || nodes.n2.context.result >= nodes.n1.context.result,
      ),
      sometimes('both reads return', (nodes) => countIn(nodes, 'returned') === 2),
    ],
  });
}

/** The observed-remove set of Shapiro et al., "A Comprehensive Study of CRDTs", 2011, with one element. */
export function observedRemoveSet(flaw) {
  const merge = assign(({ context, event }) => {
    const removed = union(context.removed, flaw === 'tombstones that stay local' ? [] : event.removed);
    return { removed, tags: union(context.tags, event.tags).filter((tag) => !removed.includes(tag)) };
  });
  const node = createNode(
    { tags: [], removed: [] },
    {
      on: {
        add: { actions: assign({ tags: ({ context }) => union(context.tags, crypto.randomUUID()) }) },
        remove: {
          actions: assign(({ context }) => ({ tags: [], removed: union(context.removed, context.tags) })),
        },
        gossip: { actions: merge },
      },
      initial: 'gossiping',
      states: {
        gossiping: {
          entry: send(peers, ({ context: { tags, removed } }) => ({ type: 'gossip', tags, removed })),
          after: { 500: { target: 'gossiping', reenter: true } },
        },
      },
    },
  );
  return protocol({
    node,
    durable: ['tags', 'removed'],
    requests: [
      ['n1', { type: 'add' }],
      ['n2', { type: 'add' }],
      ['n2', { type: 'remove' }],
    ],
    properties: [
      eventuallyAlways(
        'convergence',
        (nodes) => union(contextsOf(nodes).map(({ tags }) => tags.join())).length === 1,
      ),
    ],
  });
}

/** Fetch-and-increment from compare-and-set: Herlihy, "Wait-Free Synchronization", 1991. Registers alone cannot do it. */
export function fetchAndIncrement(flaw) {
  const createUpdate = ({ ticket }) =>
    flaw === 'a plain write'
      ? { type: 'write', key: 'next', value: ticket + 1 }
      : { type: 'cas', key: 'next', from: ticket, to: ticket + 1, create_if_not_exists: true };
  const node = createNode(
    { ticket: 0 },
    {
      initial: 'reading',
      states: {
        reading: {
          invoke: {
            src: rpc,
            input: { dest: 'lin-kv', body: { type: 'read', key: 'next' } },
            onDone: { target: 'updating', actions: assign({ ticket: ({ event }) => event.output.value }) },
            onError: 'updating',
          },
        },
        updating: {
          invoke: {
            src: rpc,
            input: ({ context }) => ({ dest: 'lin-kv', body: createUpdate(context) }),
            onDone: 'served',
            onError: 'reading',
          },
        },
        served: { type: 'final' },
      },
    },
  );
  const listTickets = (nodes) =>
    Object.values(nodes).flatMap(({ status, context }) => (status === 'done' ? context.ticket : []));
  const properties = [
    always('tickets are distinct', (nodes) => union(listTickets(nodes)).length === countIn(nodes, 'served')),
    eventually('all are served', (nodes) => countIn(nodes, 'served') === Object.keys(nodes).length),
  ];
  return protocol({ node, properties });
}
