import { assign, raise, sendTo, setup } from 'xstate';

/** Machines for the tests of the PostgreSQL store. */

export const register = setup({
  types: { events: {} as { type: 'WRITE'; value: unknown } | { type: 'CAS'; from: unknown; value: unknown } },
}).createMachine({
  id: 'register',
  context: { value: 0 as unknown },
  on: {
    WRITE: { actions: assign(({ event }) => ({ value: event.value })) },
    CAS: {
      guard: ({ context, event }) => context.value === event.from,
      actions: assign(({ event }) => ({ value: event.value })),
    },
  },
});

/** Each ARM sets a timer, and each timer sends an event to another actor. */
export const alarm = setup({
  types: { events: {} as { type: 'ARM' | 'RING'; number: number; ms?: number } },
}).createMachine({
  id: 'alarm',
  context: { armed: [] as number[], rung: [] as number[] },
  on: {
    ARM: {
      actions: [
        assign({ armed: ({ context, event }) => [...context.armed, event.number] }),
        raise(({ event }) => ({ type: 'RING', number: event.number }), {
          delay: ({ event }) => event.ms ?? 200,
        }),
      ],
    },
    RING: {
      actions: [
        assign({ rung: ({ context, event }) => [...context.rung, event.number] }),
        sendTo(
          ({ system, event }) => system.get(`listener/${event.number % 3}`),
          ({ event }) => ({ type: 'HEAR', number: event.number }),
        ),
      ],
    },
  },
});

export const listener = setup({
  types: { events: {} as { type: 'HEAR'; number: number } },
}).createMachine({
  id: 'listener',
  context: { heard: [] as number[] },
  on: { HEAR: { actions: assign({ heard: ({ context, event }) => [...context.heard, event.number] }) } },
});
