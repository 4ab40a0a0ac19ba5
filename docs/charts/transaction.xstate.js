// Transaction: One transaction over lists or registers, which takes effect completely or not at all.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'transaction',
    description: 'One transaction: it buffers its writes, and then publishes all of them or none.',
    initial: 'running',
    states: {
      running: {
        description: 'Takes its operations in order. No other transaction runs at the same time.',
        always: {
          guard: 'isTooLarge',
          target: 'aborted',
        },
        on: {
          read: {
            actions: 'recordRead',
          },
          write: {
            actions: 'bufferWrite',
          },
          append: {
            actions: 'bufferAppend',
          },
          commit: {
            target: 'committed',
            actions: 'publish',
          },
        },
      },
      committed: {
        type: 'final',
        description: 'Every later transaction sees all of its writes.',
      },
      aborted: {
        type: 'final',
        description: 'None of its writes happened. The client gets error 14.',
      },
    },
  },
  {
    guards: {
      isTooLarge: () => true,
    },
    actions: {
      recordRead: () => {},
      bufferWrite: () => {},
      bufferAppend: () => {},
      publish: () => {},
    },
  },
);
