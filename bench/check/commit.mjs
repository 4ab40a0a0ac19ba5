import { always, protocol, send } from 'actorum/protocol';
import { assign, createMachine } from 'xstate';

/** Two-phase commit (Gray and Lamport, "Consensus on Transaction Commit", 2006). n1 coordinates. */

const decide = (type) => ({
  target: 'decided',
  actions: send(({ context }) => context.participants, { type }),
});
const tossCoin = () => Math.random() < 0.5;
const OBEY = { commit: 'committed', abort: 'aborted' };

const node = createMachine({
  id: 'commit',
  context: ({ input: { id, nodes } }) => ({ id, participants: nodes.slice(1), votes: [] }),
  initial: 'starting',
  states: {
    starting: { always: [{ guard: ({ context }) => context.id === 'n1', target: 'collecting' }, 'working'] },
    collecting: {
      on: {
        yes: {
          actions: assign({
            votes: ({ context, event }) => [...new Set([...context.votes, event.src])].sort(),
          }),
        },
      },
      always: {
        guard: ({ context }) => context.votes.length === context.participants.length,
        target: 'ready',
      },
      after: { 100: decide('abort') },
    },
    ready: { after: { 100: [{ guard: tossCoin, ...decide('abort') }, decide('commit')] } },
    decided: {},
    working: {
      on: OBEY,
      after: {
        100: [
          { guard: tossCoin, target: 'aborted' },
          { target: 'prepared', actions: send('n1', { type: 'yes' }) },
        ],
      },
    },
    prepared: { on: OBEY },
    committed: {},
    aborted: {},
  },
});

export default protocol({
  node,
  properties: [
    always('agreement', (nodes) => {
      const states = Object.values(nodes).map(({ value }) => value);
      return !(states.includes('committed') && states.includes('aborted'));
    }),
  ],
});
