import {
  eventuallyAlways,
  handle,
  type Json,
  nodeTypes,
  protocol,
  type RegisterOperation,
  type Requests,
  rpc,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Strictly serializable transactions by optimistic concurrency control. The keys 0, 1, 2, … of lin-kv hold the writes of
 * each commit. A node reads them into its own registers, runs all waiting transactions, and commits by creating the next
 * key. Maelstrom's guide starts with the whole database in one key, but then every message grows with the data.
 *
 * Maelstrom never loses a message to or from a service, so the calls need no timeouts. They fail only for a missing key
 * or a failed comparison.
 */

type Registers = Record<string, Json>;
type Request = Requests['txn-rw-register'];
type Context = {
  waiting: Request[];
  /** The first of the waiting requests, with the values that they have read. */
  batch: Request[];
  /** What the batch has written. */
  writes: Registers;
  /** The number of commits that were applied to `registers`. */
  version: number;
  registers: Registers;
};

function execute({ registers, waiting }: Context) {
  const writes: Registers = {};
  const perform = ([f, key, value]: RegisterOperation): RegisterOperation => {
    const name = JSON.stringify(key);
    if (f === 'r') return [f, key, (name in writes ? writes[name] : registers[name]) ?? null];
    writes[name] = value;
    return [f, key, value];
  };
  const batch = waiting.map((request) => ({ ...request, txn: request.txn.map(perform) }));
  return { batch, writes };
}

const node = setup({
  types: nodeTypes<'txn-rw-register', Context>(),
  actors: { rpc },
  guards: { hasWaiting: ({ context }) => context.waiting.length > 0 },
  actions: {
    apply: assign(({ context }, writes: Registers) => ({
      registers: { ...context.registers, ...writes },
      version: context.version + 1,
    })),
    confirmBatch: handle(({ context, reply }) => {
      for (const request of context.batch) reply(request, { type: 'txn_ok', txn: request.txn });
    }),
    dropBatch: assign(({ context }) => ({ waiting: context.waiting.slice(context.batch.length), batch: [] })),
  },
}).createMachine({
  id: 'txn-rw-register',
  context: { waiting: [], batch: [], writes: {}, version: 0, registers: {} },
  on: { txn: { actions: assign({ waiting: ({ context, event }) => [...context.waiting, event] }) } },
  initial: 'idle',
  states: {
    idle: { always: { guard: 'hasWaiting', target: 'reading' } },
    reading: {
      invoke: {
        src: 'rpc',
        input: ({ context }) => ({ dest: 'lin-kv', body: { type: 'read', key: context.version } }),
        onDone: { target: 'idle', actions: { type: 'apply', params: ({ event }) => event.output.value } },
        // There is no later commit.
        onError: { target: 'committing', actions: assign(({ context }) => execute(context)) },
      },
    },
    committing: {
      invoke: {
        src: 'rpc',
        input: ({ context: { version, writes } }) => ({
          dest: 'lin-kv',
          body: { type: 'cas', key: version, from: null, to: writes, create_if_not_exists: true },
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
  tolerates: 2,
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
