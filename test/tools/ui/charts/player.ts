import {
  and,
  assign,
  createMachine,
  emit,
  enqueueActions,
  fromPromise,
  not,
  sendTo,
  setup,
  stateIn,
} from 'xstate';

/** Machines as other projects write them, with every feature that a drawing shows. */

const LIMIT = 3;

/** Regions, actors, delays, history, tags, inline functions, and names with spaces. */
export const player = setup({
  types: { context: {} as { volume: number; song: string } },
  actors: { load: fromPromise(async () => 'a song'), ads: fromPromise(async () => 1) },
  delays: { patience: 10_000, fade: ({ context }) => context.volume * 10 },
  guards: { isLoud: ({ context }) => context.volume > LIMIT },
  actions: { track: (_, _params: { as: string }) => {} },
}).createMachine({
  id: 'music player',
  description: 'Plays songs, and remembers where it was.',
  context: { volume: 1, song: '' },
  type: 'parallel',
  states: {
    playback: {
      initial: 'stopped',
      states: {
        stopped: { on: { PLAY: 'loading', RESUME: 'playing.last' }, after: { fade: 'off' } },
        off: { type: 'final' },
        loading: {
          tags: ['busy', 'hidden'],
          invoke: {
            src: 'load',
            onDone: { target: 'playing', actions: assign({ song: ({ event }) => event.output }) },
            onError: 'it failed',
          },
          after: { patience: 'it failed' },
        },
        playing: {
          id: 'playing',
          initial: 'normal',
          entry: [{ type: 'track', params: { as: 'play' } }, () => performance.mark('playing')],
          on: { STOP: 'stopped', PLAY: undefined },
          onDone: 'stopped',
          states: {
            normal: { on: { FASTER: 'fast' }, after: { 180000: 'over' } },
            fast: { on: { SLOWER: 'normal' }, after: { 90000: 'over' } },
            last: { type: 'history', history: 'deep', target: 'fast' },
            over: { type: 'final' },
          },
        },
        'it failed': {
          invoke: [{ src: 'load', id: 'again', onDone: '#playing' }, { src: 'ads' }],
          after: { 1500: 'stopped' },
          on: {
            NUDGE: { actions: sendTo('again', { type: 'HURRY' }) },
            RETRY: { target: 'loading', guard: and([not('isLoud'), ({ context }) => context.song !== '']) },
          },
        },
      },
    },
    volume: {
      initial: 'normal',
      states: {
        normal: {
          on: {
            MUTE: 'muted',
            LOUDER: {
              guard: ({ context }) => context.volume < LIMIT,
              actions: [assign({ volume: ({ context }) => context.volume + 1 }), emit({ type: 'changed' })],
            },
          },
        },
        muted: {
          always: { guard: stateIn('playback.off'), target: 'normal' },
          on: {
            MUTE: 'normal',
            '*': { actions: enqueueActions(({ enqueue }) => enqueue.raise({ type: 'MUTE' })) },
          },
        },
      },
    },
  },
});

/** A machine without an id, in a list. */
export const others = [createMachine({ initial: 'a', states: { a: { on: { GO: 'b' } }, b: {} } })];

export const notAMachine = { count: 1 };
