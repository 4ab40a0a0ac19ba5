// Gossip: Replication between two nodes of the conflict store: it sends changes at once, and compares contents regularly.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'gossip',
    description: 'Keeps another node up to date: sends changes at once, and compares all items from time to time.',
    initial: 'waiting',
    on: {
      'start.timeout': {},
      'tick.timeout': {},
      'reply.timeout': {},
      'items.changed': {
        description: 'The other node may not have started yet. A comparison will find what it lacks.',
      },
      'step.asked': {},
      'step.answered': {},
      'peer.met': {
        target: '.acquainted',
      },
    },
    states: {
      waiting: {
        description: 'The other node may not have started yet, and a message to it would be an error.',
        entry: 'setStartTimer',
        exit: 'clearStartTimer',
        on: {
          'start.timeout': {
            target: 'handshaking',
          },
        },
      },
      handshaking: {
        description: 'Sends a hello to the other node from time to time, until it answers.',
        entry: ['sendHello', 'setTickTimer'],
        exit: 'clearTickTimer',
        on: {
          'tick.timeout': {
            target: 'handshaking',
            reenter: true,
            actions: 'drawWait',
          },
        },
      },
      acquainted: {
        description: 'The other node runs: sends changes to it, and answers its questions.',
        initial: 'idle',
        on: {
          'items.changed': {
            actions: 'push',
          },
          'step.asked': {
            actions: 'answer',
          },
        },
        states: {
          idle: {
            description: 'Waits for the next round of either node.',
            entry: ['drawWait', 'setTickTimer'],
            exit: 'clearTickTimer',
            on: {
              'tick.timeout': {
                target: 'comparing',
                actions: 'beginRound',
              },
              'step.asked': {
                actions: ['drawWait', 'answer', 'setTickTimer'],
                description: 'The other node has started a round, so this one can wait longer with its own.',
              },
            },
          },
          comparing: {
            description: 'Has sent digests or lists, and waits for the differences.',
            entry: ['open', 'setReplyTimer'],
            exit: 'clearReplyTimer',
            on: {
              'step.answered': [
                {
                  guard: 'isStale',
                },
                {
                  guard: 'isEndOfPart',
                  target: 'comparing',
                  reenter: true,
                  actions: ['beginRound', 'tell'],
                },
                {
                  guard: 'isEnd',
                  target: 'idle',
                  actions: 'tell',
                },
                {
                  guard: 'isRepair',
                  target: 'repairing',
                  actions: ['advance', 'ask'],
                },
                {
                  actions: ['advance', 'ask', 'setReplyTimer'],
                },
              ],
              'reply.timeout': {
                target: 'idle',
              },
            },
          },
          repairing: {
            description: 'Knows all differences of this round. The two nodes exchange the items.',
            entry: 'setReplyTimer',
            exit: 'clearReplyTimer',
            on: {
              'step.answered': [
                {
                  guard: 'isStale',
                },
                {
                  guard: 'isEndOfPart',
                  target: 'comparing',
                  actions: ['beginRound', 'tell'],
                },
                {
                  guard: 'isEnd',
                  target: 'idle',
                  actions: 'tell',
                },
                {
                  actions: ['advance', 'ask', 'setReplyTimer'],
                },
              ],
              'reply.timeout': {
                target: 'idle',
              },
            },
          },
        },
      },
    },
  },
  {
    guards: {
      isStale: () => true,
      isEndOfPart: () => true,
      isEnd: () => true,
      isRepair: () => true,
    },
    actions: {
      drawWait: () => {},
      beginRound: () => {},
      advance: () => {},
      sendHello: () => {},
      push: () => {},
      open: () => {},
      ask: () => {},
      answer: () => {},
      tell: () => {},
      setStartTimer: () => {},
      clearStartTimer: () => {},
      setTickTimer: () => {},
      clearTickTimer: () => {},
      setReplyTimer: () => {},
      clearReplyTimer: () => {},
    },
  },
);
