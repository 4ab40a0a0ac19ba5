// Kafka-style log: The offsets of one append-only log.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'kafka-log',
    description: 'One append-only log: it assigns offsets, and remembers how far consumers have read.',
    context: {
      end: 0,
      committed: null,
    },
    initial: 'uncommitted',
    on: {
      send: {
        actions: ['append', 'advanceEnd'],
      },
      poll: {
        guard: 'hasMessages',
        actions: 'deliver',
      },
    },
    states: {
      uncommitted: {
        description: 'No consumer has committed an offset. Lists of offsets leave this key out.',
        on: {
          commit: {
            target: 'committed',
            actions: 'recordCommit',
          },
          list: {},
        },
      },
      committed: {
        description: 'Has a committed offset, which never decreases.',
        on: {
          commit: {
            guard: 'isHigher',
            actions: 'recordCommit',
          },
          list: {
            actions: 'report',
          },
        },
      },
    },
  },
  {
    guards: {
      hasMessages: () => true,
      isHigher: () => true,
    },
    actions: {
      append: () => {},
      advanceEnd: () => {},
      deliver: () => {},
      recordCommit: () => {},
      report: () => {},
    },
  },
);
