import {
  always,
  eventually,
  nodeTypes,
  protocol,
  type RequestEvent,
  reply,
  send,
  sometimes,
} from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Two-phase commit of one transaction (Gray, "Notes on Data Base Operating Systems", 1978). The node that gets `begin`
 * coordinates it. With BUG=1, the coordinator counts a duplicated vote twice.
 */
const COUNTS_DUPLICATES = Boolean(process.env.BUG);

type Phase = 'working' | 'collecting' | 'prepared' | 'committed' | 'aborted';
type Context = { peers: string[]; votes: string[]; phase: Phase };
type Message = { type: 'prepare' | 'yes' | 'inquire' | 'commit' | 'abort' };

const peers = ({ context }: { context: Context }) => context.peers;

const node = setup({
  types: nodeTypes<RequestEvent<'begin'>, Context, Message>(),
  guards: {
    was: ({ context }, phase: Phase) => context.phase === phase,
    isNewVote: ({ context, event }) => COUNTS_DUPLICATES || !context.votes.includes(event.src),
    allVotedYes: ({ context }) => context.votes.length === context.peers.length,
  },
  actions: {
    store: assign((_, phase: Phase) => ({ phase })),
    countVote: assign({ votes: ({ context, event }) => [...context.votes, event.src].sort() }),
  },
}).createMachine({
  id: 'two-phase-commit',
  context: ({ input }) => ({
    peers: input.nodes.filter((name) => name !== input.id),
    votes: [],
    phase: input.stored.phase ?? 'working',
  }),
  initial: 'recovering',
  states: {
    recovering: {
      description: 'A coordinator that crashed before its decision aborts.',
      always: [
        { guard: { type: 'was', params: 'working' }, target: 'working' },
        { guard: { type: 'was', params: 'prepared' }, target: 'prepared' },
        { guard: { type: 'was', params: 'committed' }, target: 'committed' },
        { target: 'aborted' },
      ],
    },
    working: {
      description: 'Until it has voted, a node may abort on its own.',
      on: {
        begin: { target: 'collecting', actions: reply({ type: 'begin_ok' }) },
        prepare: { target: 'prepared', actions: reply({ type: 'yes' }) },
      },
      after: { 5000: 'aborted' },
    },
    collecting: {
      entry: [{ type: 'store', params: 'collecting' }, send(peers, { type: 'prepare' })],
      on: { yes: { guard: 'isNewVote', actions: 'countVote' } },
      always: { guard: 'allVotedYes', target: 'committed', actions: send(peers, { type: 'commit' }) },
      after: { 1000: { target: 'aborted', actions: send(peers, { type: 'abort' }) } },
    },
    prepared: {
      description: 'After its vote, a node must wait for the decision. Any peer may know it.',
      entry: { type: 'store', params: 'prepared' },
      on: { commit: 'committed', abort: 'aborted' },
      after: { 2000: { target: 'prepared', reenter: true, actions: send(peers, { type: 'inquire' }) } },
    },
    committed: {
      entry: { type: 'store', params: 'committed' },
      on: { inquire: { actions: reply({ type: 'commit' }) } },
    },
    aborted: {
      entry: { type: 'store', params: 'aborted' },
      on: { inquire: { actions: reply({ type: 'abort' }) } },
    },
  },
});

export default protocol({
  node,
  durable: ['phase'],
  // A participant that has voted waits for the coordinator.
  tolerates: 0,
  requests: [['n1', { type: 'begin' }]],
  properties: [
    always('no node commits while another aborts', (nodes) => {
      const states = Object.values(nodes).map(({ value }) => value);
      return !(states.includes('committed') && states.includes('aborted'));
    }),
    sometimes('every node commits', (nodes) => Object.values(nodes).every((one) => one.matches('committed'))),
    eventually('every node decides', (nodes) =>
      Object.values(nodes).every((one) => one.matches('committed') || one.matches('aborted')),
    ),
  ],
});
