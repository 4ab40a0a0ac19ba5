// Broadcast: How a node passes new messages along a tree, in batches.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'broadcast',
    description: 'Passes new messages along a tree: the first one at once, and later ones in batches.',
    initial: 'idle',
    on: {
      'message.arrived': {
        guard: 'mustPassOn',
        actions: 'addToBatch',
      },
    },
    states: {
      idle: {
        description: 'Has sent nothing lately, so the next message leaves at once.',
        always: {
          guard: 'hasBatch',
          target: 'batching',
          actions: ['pushBatch', 'clearBatch', 'setTimer'],
        },
      },
      batching: {
        description: 'Has just sent a batch, and collects the messages for the next one.',
        always: {
          guard: 'isBatchFull',
          actions: ['pushBatch', 'clearBatch', 'setTimer'],
        },
        on: {
          'batch.timeout': {
            target: 'idle',
          },
        },
      },
    },
  },
  {
    guards: {
      mustPassOn: () => true,
      hasBatch: () => true,
      isBatchFull: () => true,
    },
    actions: {
      addToBatch: () => {},
      clearBatch: () => {},
      pushBatch: () => {},
      setTimer: () => {},
    },
  },
);
