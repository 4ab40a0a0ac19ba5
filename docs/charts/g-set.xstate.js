// Grow-only set: One element of a set that every node can add to.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'g-set',
    description: 'One element of a grow-only set: absent until a client or another node adds it.',
    context: {
      element: null,
    },
    initial: 'absent',
    states: {
      absent: {
        description: 'Reads at this node do not return the element.',
        on: {
          add: {
            target: 'present',
          },
          merge: {
            target: 'present',
          },
        },
      },
      present: {
        description: 'Every read at this node returns the element. Duplicates change nothing.',
        entry: 'store',
        on: {
          add: {},
          merge: {},
        },
      },
    },
  },
  {
    guards: {},
    actions: {
      store: () => {},
    },
  },
);
