import { always, eventually, nodeTypes, protocol, reply, send, sometimes } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * Three-phase commit of one transaction (Skeen, "Nonblocking Commit Protocols", 1981). n1 coordinates. If it crashes, the
 * first participant that times out decides by its own state. That is safe only if a timeout means a crash. With BUG=1,
 * the network is not synchronous, so a slow message can look like a crash.
 */
const IS_SYNCHRONOUS = !process.env.BUG;

type Context = { rank: number; peers: string[]; responders: string[] };
type Message = { type: 'prepare' | 'yes' | 'no' | 'precommit' | 'ack' | 'commit' | 'abort' };

const node = setup({
  types: nodeTypes<never, Context, Message>(),
  guards: {
    isCoordinator: ({ context }) => context.rank === 0,
    canCommit: () => Math.random() < 0.9,
    allResponded: ({ context }) => context.responders.length === context.peers.length,
  },
  actions: {
    announce: send(
      ({ context }) => context.peers,
      (_, type: Message['type']) => ({ type }),
    ),
    countResponse: assign({ responders: ({ context, event }) => [...context.responders, event.src].sort() }),
    clearResponses: assign({ responders: [] }),
  },
  delays: {
    // Each participant waits longer than the one before it, so they take over one at a time.
    takeover: ({ context }) => 1000 * context.rank,
  },
}).createMachine({
  id: 'three-phase-commit',
  context: ({ input: { id, nodes } }) => ({
    rank: nodes.indexOf(id),
    peers: nodes.filter((name) => name !== id),
    responders: [],
  }),
  initial: 'undecided',
  states: {
    undecided: {
      on: { commit: 'committed', abort: 'aborted' },
      initial: 'working',
      states: {
        working: {
          always: { guard: 'isCoordinator', target: 'collecting' },
          on: {
            prepare: [
              { guard: 'canCommit', target: 'uncertain', actions: reply({ type: 'yes' }) },
              { target: '#aborted', actions: reply({ type: 'no' }) },
            ],
          },
          after: { takeover: { target: '#aborted', actions: { type: 'announce', params: 'abort' } } },
        },
        uncertain: {
          description: 'This participant has voted yes. No node can have committed yet.',
          on: { precommit: { target: 'committable', actions: reply({ type: 'ack' }) } },
          after: { takeover: { target: '#aborted', actions: { type: 'announce', params: 'abort' } } },
        },
        committable: {
          description: 'This participant knows that all have voted yes.',
          after: { takeover: { target: '#committed', actions: { type: 'announce', params: 'commit' } } },
        },
        collecting: {
          description: 'The coordinator waits for the votes.',
          entry: { type: 'announce', params: 'prepare' },
          exit: 'clearResponses',
          on: {
            yes: { actions: 'countResponse' },
            no: { target: '#aborted', actions: { type: 'announce', params: 'abort' } },
          },
          always: { guard: 'allResponded', target: 'confirming' },
          after: { 100: { target: '#aborted', actions: { type: 'announce', params: 'abort' } } },
        },
        confirming: {
          description: 'The coordinator commits when each participant is committable, or has crashed.',
          entry: { type: 'announce', params: 'precommit' },
          exit: 'clearResponses',
          on: { ack: { actions: 'countResponse' } },
          always: {
            guard: 'allResponded',
            target: '#committed',
            actions: { type: 'announce', params: 'commit' },
          },
          after: { 100: { target: '#committed', actions: { type: 'announce', params: 'commit' } } },
        },
      },
    },
    committed: { id: 'committed' },
    aborted: { id: 'aborted' },
  },
});

export default protocol({
  node,
  network: { lossy: false, ordered: true, synchronous: IS_SYNCHRONOUS },
  failures: 'crash-stop',
  tolerates: 1,
  properties: [
    always('no node commits while another aborts', (nodes) => {
      const states = Object.values(nodes).map(({ value }) => value);
      return !(states.includes('committed') && states.includes('aborted'));
    }),
    sometimes('every node commits', (nodes) => Object.values(nodes).every((one) => one.matches('committed'))),
    eventually('every running node decides', (nodes, { down }) =>
      Object.entries(nodes).every(([name, one]) => down.includes(name) || !one.matches('undecided')),
    ),
  ],
});
