import { always, handle, nodeTypes, protocol, type RequestEvent, reply, sometimes } from 'actorum/protocol';
import { assertEvent, assign, setup } from 'xstate';

/**
 * Paxos for a single value (Lamport, "Paxos Made Simple", 2001, section 2.2). The states are the proposer, and the
 * handlers at the root are the acceptor. Each proposer tries once. With BUG=1, a proposer ignores what the acceptors have
 * accepted.
 *
 * The network does not duplicate, and all properties are about single states, so `check` can use its symbolic search.
 */
const IGNORES_ACCEPTED = Boolean(process.env.BUG);

type Proposal = { ballot: number; value: string };
type Message =
  | { type: 'prepare'; ballot: number }
  | { type: 'promise'; accepted: Proposal | null }
  | { type: 'accept'; proposal: Proposal }
  | { type: 'accepted' };
type Context = {
  nodes: readonly string[];
  /** The highest ballot that this acceptor has seen, and the last proposal that it has accepted. */
  promised: number;
  accepted: Proposal | null;
  /** No two proposers have the same ballot. */
  ballot: number;
  /** The value to propose, with the ballot in which an acceptor has accepted it. The client's value has ballot 0. */
  candidate: Proposal | null;
  /** A count is enough, because no reply arrives twice. */
  votes: number;
};

const node = setup({
  types: nodeTypes<RequestEvent<'propose', { value: string }>, Context, Message>(),
  guards: {
    isNewBallot: ({ context, event }) => event.type === 'prepare' && event.ballot > context.promised,
    isNotOutbid: ({ context, event }) => event.type === 'accept' && event.proposal.ballot >= context.promised,
    hasMajority: ({ context }) => context.votes > context.nodes.length / 2,
  },
  actions: {
    promise: handle('prepare', ({ context, event, send }) => {
      send(event.src, { type: 'promise', accepted: context.accepted });
      return { promised: event.ballot };
    }),
    accept: handle('accept', ({ event, send }) => {
      send(event.src, { type: 'accepted' });
      return { promised: event.proposal.ballot, accepted: event.proposal };
    }),
    sendPrepare: handle('propose', ({ context: { nodes, ballot }, event, send }) => {
      send(nodes, { type: 'prepare', ballot });
      return { candidate: { ballot: 0, value: event.value } };
    }),
    adoptLatest: assign(({ context: { candidate }, event }) => {
      assertEvent(event, 'promise');
      const isLater = (event.accepted?.ballot ?? 0) > (candidate?.ballot ?? 0);
      return isLater && !IGNORES_ACCEPTED ? { candidate: event.accepted } : {};
    }),
    sendAccept: handle(({ context: { nodes, ballot, candidate }, send }) => {
      if (candidate === null) return;
      const proposal = { ballot, value: candidate.value };
      send(nodes, { type: 'accept', proposal });
      return { candidate: proposal };
    }),
    countVote: assign({ votes: ({ context }) => context.votes + 1 }),
    clearVotes: assign({ votes: 0 }),
  },
}).createMachine({
  id: 'synod',
  context: ({ input: { id, nodes, stored } }) => ({
    nodes,
    promised: 0,
    accepted: null,
    ballot: nodes.indexOf(id) + 1,
    candidate: null,
    votes: 0,
    ...stored,
  }),
  on: {
    prepare: { guard: 'isNewBallot', actions: 'promise' },
    accept: { guard: 'isNotOutbid', actions: 'accept' },
  },
  initial: 'idle',
  states: {
    idle: { on: { propose: { target: 'preparing', actions: reply({ type: 'propose_ok' }) } } },
    preparing: {
      entry: 'sendPrepare',
      exit: 'clearVotes',
      on: { promise: { actions: ['countVote', 'adoptLatest'] } },
      always: { guard: 'hasMajority', target: 'accepting' },
    },
    accepting: {
      entry: 'sendAccept',
      exit: 'clearVotes',
      on: { accepted: { actions: 'countVote' } },
      always: { guard: 'hasMajority', target: 'decided' },
    },
    decided: {},
  },
});

export default protocol({
  node,
  network: { duplicating: false },
  durable: ['promised', 'accepted'],
  safetyOnly: true,
  requests: [
    ['n1', { type: 'propose', value: 'a' }],
    ['n2', { type: 'propose', value: 'b' }],
  ],
  properties: [
    always('all decisions agree', (nodes) => {
      const decided = Object.values(nodes).filter((one) => one.matches('decided'));
      return new Set(decided.map(({ context }) => context.candidate?.value)).size <= 1;
    }),
    sometimes('both proposers decide', ({ n1, n2 }) => [n1, n2].every((one) => one?.matches('decided'))),
  ],
});
