// Unique ids: Ids that no other node issues, without a message or a write.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'unique-ids',
    description: 'Issues ids that consist of a unique prefix and a count.',
    initial: 'issuing',
    states: {
      issuing: {
        description: 'Answers at once. There is no other state, because the node never waits.',
        on: {
          generate: {
            actions: ['count', 'issue'],
          },
        },
      },
    },
  },
  {
    guards: {},
    actions: {
      count: () => {},
      issue: () => {},
    },
  },
);
