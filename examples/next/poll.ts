import { assign, setup } from 'xstate';

export const poll = setup({
  types: { context: {} as { votes: number }, events: {} as { type: 'VOTE' } },
  actions: { count: assign({ votes: ({ context }) => context.votes + 1 }) },
  delays: { oneDay: 24 * 60 * 60 * 1000 },
}).createMachine({
  id: 'poll',
  context: { votes: 0 },
  initial: 'open',
  states: {
    open: { on: { VOTE: { actions: 'count' } }, after: { oneDay: 'closed' } },
    closed: { type: 'final' },
  },
});
