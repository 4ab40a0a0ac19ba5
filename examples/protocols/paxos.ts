import { handle, type Json, nodeTypes, protocol, type ReplyTo, type Requests, reply } from 'actorum/protocol';
import { assertEvent, assign, setup } from 'xstate';

/**
 * A linearizable register for each key (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018). The states
 * are the proposer, and the handlers at the root are the acceptor. With BUG=1, a crash erases what a node has accepted.
 */
const FORGETS = Boolean(process.env.BUG);

type Proposal = { ballot: number; value: Json };
/** What an acceptor knows of one key. */
type Slot = { promised: number; accepted: Proposal };
type Request = Requests['lin-kv'];
type Message = { key: Json; ballot: number } & (
  | { type: 'prepare' }
  | { type: 'promise'; accepted: Proposal }
  | { type: 'accept'; value: Json }
  | { type: 'accepted' }
);
type Context = {
  id: string;
  nodes: readonly string[];
  slots: Record<string, Slot>;
  /** The latest ballot of this proposer. No two nodes use the same one. */
  ballot: number;
  request: Request | null;
  votes: string[];
  /** The proposal with the highest ballot among the promises. */
  latest: Proposal;
};

const NOTHING: Proposal = { ballot: 0, value: null };
/** Maelstrom's error codes. After `timeout`, the request may still take effect. */
const ERROR = { timeout: 0, unavailable: 11, missingKey: 20, wrongValue: 22 };

function slotOf({ slots }: Context, key: Json): Slot {
  return slots[JSON.stringify(key)] ?? { promised: 0, accepted: NOTHING };
}

/** The register's next value, and the reply to the client. */
function apply(request: Request, value: Json): { value: Json; result: ReplyTo<Request> } {
  if (request.type === 'write') return { value: request.value, result: { type: 'write_ok' } };
  if (value === null) return { value, result: { type: 'error', code: ERROR.missingKey } };
  if (request.type === 'read') return { value, result: { type: 'read_ok', value } };
  if (JSON.stringify(request.from) !== JSON.stringify(value))
    return { value, result: { type: 'error', code: ERROR.wrongValue } };
  return { value: request.to, result: { type: 'cas_ok' } };
}

const node = setup({
  types: nodeTypes<'lin-kv', Context, Message>(),
  guards: {
    isNotOutbid: ({ context, event }) =>
      'ballot' in event && event.ballot >= slotOf(context, event.key).promised,
    isNewVote: ({ context, event }) =>
      'ballot' in event && event.ballot === context.ballot && !context.votes.includes(event.src),
    hasMajority: ({ context }) => context.votes.length > context.nodes.length / 2,
  },
  actions: {
    promise: handle('prepare', ({ context, event, send }) => {
      const { src, key, ballot } = event;
      const { accepted } = slotOf(context, key);
      send(src, { type: 'promise', key, ballot, accepted });
      return { slots: { ...context.slots, [JSON.stringify(key)]: { promised: ballot, accepted } } };
    }),
    accept: handle('accept', ({ context, event, send }) => {
      const { src, key, ballot, value } = event;
      send(src, { type: 'accepted', key, ballot });
      return {
        slots: { ...context.slots, [JSON.stringify(key)]: { promised: ballot, accepted: { ballot, value } } },
      };
    }),
    sendPrepare: handle(({ context, event, send }) => {
      assertEvent(event, ['read', 'write', 'cas']);
      const { id, nodes } = context;
      const highest = Math.max(context.ballot, slotOf(context, event.key).promised);
      const ballot = (Math.floor(highest / nodes.length) + 1) * nodes.length + nodes.indexOf(id);
      send(nodes, { type: 'prepare', key: event.key, ballot });
      return { request: event, ballot };
    }),
    adoptLatest: assign(({ context, event }) => {
      assertEvent(event, 'promise');
      return event.accepted.ballot > context.latest.ballot ? { latest: event.accepted } : {};
    }),
    sendAccept: handle(({ context: { nodes, request, ballot, latest }, send }) => {
      if (request === null) return;
      const { value } = apply(request, latest.value);
      send(nodes, { type: 'accept', key: request.key, ballot, value });
    }),
    complete: handle(({ context: { request, latest }, reply }) => {
      if (request !== null) reply(request, apply(request, latest.value).result);
    }),
    fail: reply(
      ({ context }) => context.request,
      (_, code: number) => ({ type: 'error', code }),
    ),
    refuse: reply({ type: 'error', code: ERROR.unavailable }),
    countVote: assign({ votes: ({ context, event }) => [...context.votes, event.src].sort() }),
    clearVotes: assign({ votes: [] }),
    clearRequest: assign({ request: null, latest: NOTHING }),
  },
}).createMachine({
  id: 'paxos',
  context: ({ input: { id, nodes, stored } }) => ({
    id,
    nodes,
    slots: {},
    ballot: 0,
    request: null,
    votes: [],
    latest: NOTHING,
    ...stored,
  }),
  on: {
    prepare: { guard: 'isNotOutbid', actions: 'promise' },
    accept: { guard: 'isNotOutbid', actions: 'accept' },
    read: { actions: 'refuse' },
    write: { actions: 'refuse' },
    cas: { actions: 'refuse' },
  },
  initial: 'idle',
  states: {
    idle: { entry: 'clearRequest', on: { read: 'preparing', write: 'preparing', cas: 'preparing' } },
    preparing: {
      entry: 'sendPrepare',
      exit: 'clearVotes',
      on: { promise: { guard: 'isNewVote', actions: ['countVote', 'adoptLatest'] } },
      always: { guard: 'hasMajority', target: 'accepting' },
      after: { 300: { target: 'idle', actions: { type: 'fail', params: ERROR.unavailable } } },
    },
    accepting: {
      entry: 'sendAccept',
      exit: 'clearVotes',
      on: { accepted: { guard: 'isNewVote', actions: 'countVote' } },
      always: { guard: 'hasMajority', target: 'idle', actions: 'complete' },
      after: { 300: { target: 'idle', actions: { type: 'fail', params: ERROR.timeout } } },
    },
  },
});

export default protocol({
  node,
  workload: 'lin-kv',
  durable: FORGETS ? ['ballot'] : ['ballot', 'slots'],
  tolerates: 'minority',
  requests: [
    ['n1', { type: 'write', key: 0, value: 1 }],
    ['n2', { type: 'read', key: 0 }],
  ],
});
