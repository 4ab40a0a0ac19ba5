import {
  always,
  eventually,
  type ProtocolInput,
  protocol,
  type SendEvent,
  sometimes,
} from 'actorum/protocol';
import { assign, emit, enqueueActions, setup } from 'xstate';

/**
 * Two-phase commit of one transaction (Gray, "Notes on Data Base Operating Systems", 1978). The node that gets `begin`
 * coordinates it. With BUG=1, the coordinator counts a duplicated vote twice.
 */
const COUNTS_DUPLICATES = Boolean(process.env.BUG);

type Phase = 'working' | 'collecting' | 'prepared' | 'committed' | 'aborted';
type Context = { peers: string[]; votes: string[]; phase: Phase };
type Type = 'begin' | 'prepare' | 'yes' | 'inquire' | 'commit' | 'abort';

const node = setup({
  types: {
    context: {} as Context,
    input: {} as ProtocolInput<Context>,
    emitted: {} as SendEvent,
    events: {} as { type: Type; src: string; msg_id?: number },
  },
  guards: {
    was: ({ context }, phase: Phase) => context.phase === phase,
    isNewVote: ({ context, event }) => COUNTS_DUPLICATES || !context.votes.includes(event.src),
    allVotedYes: ({ context }) => context.votes.length === context.peers.length,
  },
  actions: {
    store: assign((_, phase: Phase) => ({ phase })),
    countVote: assign({ votes: ({ context, event }) => [...context.votes, event.src].sort() }),
    reply: emit(({ event }, type: Type | 'begin_ok') => ({
      type: 'send',
      dest: event.src,
      body: { type, in_reply_to: event.msg_id },
    })),
    tellPeers: enqueueActions(({ context, enqueue }, type: Type) => {
      for (const dest of context.peers) enqueue.emit({ type: 'send', dest, body: { type } });
    }),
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
        begin: { target: 'collecting', actions: { type: 'reply', params: 'begin_ok' } },
        prepare: { target: 'prepared', actions: { type: 'reply', params: 'yes' } },
      },
      after: { 5000: 'aborted' },
    },
    collecting: {
      entry: [
        { type: 'store', params: 'collecting' },
        { type: 'tellPeers', params: 'prepare' },
      ],
      on: { yes: { guard: 'isNewVote', actions: 'countVote' } },
      always: { guard: 'allVotedYes', target: 'committed', actions: { type: 'tellPeers', params: 'commit' } },
      after: { 1000: { target: 'aborted', actions: { type: 'tellPeers', params: 'abort' } } },
    },
    prepared: {
      description: 'After its vote, a node must wait for the decision. Any peer may know it.',
      entry: { type: 'store', params: 'prepared' },
      on: { commit: 'committed', abort: 'aborted' },
      after: {
        2000: { target: 'prepared', reenter: true, actions: { type: 'tellPeers', params: 'inquire' } },
      },
    },
    committed: {
      entry: { type: 'store', params: 'committed' },
      on: { inquire: { actions: { type: 'reply', params: 'commit' } } },
    },
    aborted: {
      entry: { type: 'store', params: 'aborted' },
      on: { inquire: { actions: { type: 'reply', params: 'abort' } } },
    },
  },
});

export default protocol({
  node,
  durable: ['phase'],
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
