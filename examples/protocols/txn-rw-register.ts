import {
  eventuallyAlways,
  nodeTypes,
  protocol,
  type RegisterOperation,
  type Requests,
  reply,
  rpc,
} from 'actorum/protocol';
import { assign, enqueueActions, setup } from 'xstate';

/**
 * Strictly serializable transactions by optimistic concurrency control, as in Maelstrom's guide. The whole database is
 * one value in lin-kv. A node reads it, runs all waiting transactions, and commits them with one compare-and-set.
 *
 * Maelstrom never loses a message to or from a service, so the calls need no timeouts.
 */

type Registers = Record<string, number>;
type Request = Requests['txn-rw-register'];
type Context = {
  waiting: Request[];
  /** The first of the waiting requests, with the values that they have read. */
  batch: Request[];
  before: Registers;
  after: Registers;
};

function execute(before: Registers, requests: Request[]) {
  const after = { ...before };
  const perform = ([f, key, value]: RegisterOperation): RegisterOperation => {
    if (f === 'r') return [f, key, after[key] ?? null];
    after[key] = value;
    return [f, key, value];
  };
  const batch = requests.map((request) => ({ ...request, txn: request.txn.map(perform) }));
  return { batch, before, after };
}

const node = setup({
  types: nodeTypes<'txn-rw-register', Context>(),
  actors: { rpc },
  guards: { hasWaiting: ({ context }) => context.waiting.length > 0 },
  actions: {
    confirmBatch: enqueueActions(({ context, enqueue }) => {
      for (const request of context.batch) enqueue(reply(request, { type: 'txn_ok', txn: request.txn }));
    }),
    dropBatch: assign(({ context }) => ({ waiting: context.waiting.slice(context.batch.length), batch: [] })),
  },
}).createMachine({
  id: 'txn-rw-register',
  context: { waiting: [], batch: [], before: {}, after: {} },
  on: { txn: { actions: assign({ waiting: ({ context, event }) => [...context.waiting, event] }) } },
  initial: 'idle',
  states: {
    idle: { always: { guard: 'hasWaiting', target: 'reading' } },
    reading: {
      invoke: {
        src: 'rpc',
        input: { dest: 'lin-kv', body: { type: 'read', key: 'database' } },
        onDone: {
          target: 'committing',
          actions: assign(({ context, event }) => execute(event.output.value, context.waiting)),
        },
        // The database does not exist yet.
        onError: { target: 'committing', actions: assign(({ context }) => execute({}, context.waiting)) },
      },
    },
    committing: {
      invoke: {
        src: 'rpc',
        input: ({ context: { before, after } }) => ({
          dest: 'lin-kv',
          body: { type: 'cas', key: 'database', from: before, to: after, create_if_not_exists: true },
        }),
        onDone: { target: 'idle', actions: ['confirmBatch', 'dropBatch'] },
        // Another node has committed since the read.
        onError: 'reading',
      },
    },
  },
});

export default protocol({
  node,
  workload: 'txn-rw-register',
  requests: [
    [
      'n1',
      {
        type: 'txn',
        txn: [
          ['r', 0, null],
          ['w', 1, 1],
        ],
      },
    ],
    [
      'n2',
      {
        type: 'txn',
        txn: [
          ['r', 1, null],
          ['w', 0, 1],
        ],
      },
    ],
  ],
  properties: [
    eventuallyAlways('no transaction waits', (nodes) =>
      Object.values(nodes).every((one) => one.matches('idle')),
    ),
  ],
});
