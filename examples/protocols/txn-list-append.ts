import {
  always,
  eventuallyAlways,
  handle,
  type Json,
  type ListOperation,
  nodeTypes,
  protocol,
  type Requests,
  rpc,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Strictly serializable transactions over a shared log (Balakrishnan et al., "Tango", 2013). The keys 0, 1, 2, … of
 * lin-kv are its entries, and each is written once. Every node applies them in order to its own copy of the lists. At
 * the end of the log, it proposes its waiting transactions as the next entry.
 *
 * Maelstrom never loses a message to or from a service, so the calls need no timeouts. They fail only for a missing key
 * or a failed comparison.
 */

type Lists = Record<string, Json[]>;
type Request = Requests['txn-list-append'];
type Entry = { proposer: string; requests: Request[] };
type Context = {
  /** Differs after a restart, so that a node does not reply again while it replays the log. */
  proposer: string;
  waiting: Request[];
  /** The number of entries that were applied to `lists`. */
  applied: number;
  lists: Lists;
};

function execute(before: Lists, requests: Request[]) {
  const lists = { ...before };
  const perform = ([f, key, value]: ListOperation): ListOperation => {
    const name = JSON.stringify(key);
    if (f === 'r') return [f, key, lists[name] ?? null];
    lists[name] = [...(lists[name] ?? []), value];
    return [f, key, value];
  };
  const results = requests.map((request) => ({ request, txn: request.txn.map(perform) }));
  return { lists, results };
}

const node = setup({
  types: nodeTypes<'txn-list-append', Context>(),
  actors: { rpc },
  guards: { hasWaiting: ({ context }) => context.waiting.length > 0 },
  actions: {
    apply: handle(({ context, reply }, entry: Entry) => {
      const { lists, results } = execute(context.lists, entry.requests);
      const own = entry.proposer === context.proposer ? results : [];
      for (const { request, txn } of own) reply(request, { type: 'txn_ok', txn });
      return { lists, applied: context.applied + 1, waiting: context.waiting.slice(own.length) };
    }),
  },
}).createMachine({
  id: 'txn-list-append',
  context: () => ({ proposer: crypto.randomUUID(), waiting: [], applied: 0, lists: {} }),
  on: { txn: { actions: assign({ waiting: ({ context, event }) => [...context.waiting, event] }) } },
  initial: 'idle',
  states: {
    idle: { always: { guard: 'hasWaiting', target: 'reading' } },
    reading: {
      invoke: {
        src: 'rpc',
        input: ({ context }) => ({ dest: 'lin-kv', body: { type: 'read', key: context.applied } }),
        onDone: { target: 'idle', actions: { type: 'apply', params: ({ event }) => event.output.value } },
        // The log ends here.
        onError: 'proposing',
      },
    },
    proposing: {
      description: 'Whatever the outcome, the next read shows which proposal has won.',
      invoke: {
        src: 'rpc',
        input: ({ context: { applied, proposer, waiting } }) => {
          const entry: Entry = { proposer, requests: waiting };
          return {
            dest: 'lin-kv',
            body: { type: 'cas', key: applied, from: null, to: entry, create_if_not_exists: true },
          };
        },
        onDone: 'reading',
        onError: 'reading',
      },
    },
  },
});

export default protocol({
  node,
  workload: 'txn-list-append',
  tolerates: 2,
  requests: [
    ['n1', { type: 'txn', txn: [['append', 0, 1]] }],
    ['n2', { type: 'txn', txn: [['append', 0, 2]] }],
  ],
  properties: [
    eventuallyAlways('no transaction waits', (nodes) =>
      Object.values(nodes).every((one) => one.matches('idle')),
    ),
    always('nodes agree on the order of list 0', (nodes) => {
      const lists = Object.values(nodes).map(({ context }) => context.lists[0] ?? []);
      return lists.every((a) =>
        lists.every((b) =>
          a.every((value, i) => i >= b.length || JSON.stringify(b[i]) === JSON.stringify(value)),
        ),
      );
    }),
  ],
});
