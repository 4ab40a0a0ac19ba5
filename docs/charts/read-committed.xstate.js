// Read-committed transactions: One replica that commits transactions alone, also in a partition.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'read-committed',
    description: 'One replica: it commits transactions alone, and merges the committed values of other nodes.',
    initial: 'idle',
    states: {
      idle: {
        description: 'Holds only committed values. Of two values of a key, it keeps the higher stamp.',
        on: {
          begin: {
            target: 'running',
            actions: 'openBuffer',
          },
          merge: {
            guard: 'hasHigherStamp',
            actions: ['advanceClock', 'storeOther'],
          },
        },
      },
      running: {
        description: 'One transaction buffers its writes. It needs no other node, so a partition cannot stop it.',
        always: {
          guard: 'isTooLarge',
          target: 'idle',
          actions: 'abort',
        },
        on: {
          read: {
            actions: 'recordRead',
          },
          write: {
            actions: 'bufferWrite',
          },
          commit: {
            target: 'idle',
            actions: ['tickClock', 'publish'],
          },
        },
      },
    },
  },
  {
    guards: {
      isTooLarge: () => true,
      hasHigherStamp: () => true,
    },
    actions: {
      openBuffer: () => {},
      recordRead: () => {},
      bufferWrite: () => {},
      tickClock: () => {},
      publish: () => {},
      abort: () => {},
      advanceClock: () => {},
      storeOther: () => {},
    },
  },
);
