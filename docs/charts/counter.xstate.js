// Counter: One replica of a counter that every node can change.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'counter',
    description: 'One replica of a counter: it adds to its own totals, and takes the maximum of all others.',
    initial: 'counting',
    states: {
      counting: {
        description: 'Answers at once, also in a partition. The value is the sum over all writers.',
        on: {
          add: [
            {
              guard: 'overflows',
              actions: 'refuse',
            },
            {
              guard: 'isChange',
              actions: ['addToOwnTotals', 'store'],
            },
          ],
          merge: {
            guard: 'isNews',
            actions: ['takeMaximum', 'store'],
          },
          read: {
            actions: 'answerSum',
          },
        },
      },
    },
  },
  {
    guards: {
      overflows: () => true,
      isChange: () => true,
      isNews: () => true,
    },
    actions: {
      addToOwnTotals: () => {},
      takeMaximum: () => {},
      store: () => {},
      answerSum: () => {},
      refuse: () => {},
    },
  },
);
