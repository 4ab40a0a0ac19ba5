import { always, scenario, sometimes } from 'actorum/testing';
import { assign, enqueueActions, sendTo, setup } from 'xstate';

/** Seat reservation without double booking: a booking holds all of its seats, or none. See README.md. */

export const seat = setup({
  types: {
    context: {} as { booking: string | null },
    events: {} as { type: 'TAKE' | 'RELEASE'; booking: string; attempt: number },
  },
  actions: {
    respond: sendTo(
      ({ system, event }) => system.get(`booking/${event.booking}`),
      ({ context, event }) => ({
        type: context.booking === event.booking ? 'GRANTED' : 'DENIED',
        attempt: event.attempt,
      }),
    ),
  },
  guards: { isOwner: ({ context, event }) => context.booking === event.booking },
}).createMachine({
  id: 'seat',
  context: { booking: null },
  initial: 'free',
  states: {
    free: {
      on: {
        TAKE: { target: 'taken', actions: [assign({ booking: ({ event }) => event.booking }), 'respond'] },
      },
    },
    taken: {
      on: {
        TAKE: { actions: 'respond' },
        RELEASE: { guard: 'isOwner', target: 'free', actions: assign({ booking: null }) },
      },
    },
  },
});

export const booking = setup({
  types: {
    context: {} as { id: string; seats: readonly string[]; attempt: number; granted: number },
    events: {} as
      | { type: 'HOLD'; seats: readonly string[] }
      | { type: 'GRANTED' | 'DENIED'; attempt: number }
      | { type: 'CONFIRM' | 'CANCEL' },
    input: {} as { id: string },
  },
  actions: {
    tellSeats: enqueueActions(({ context, system, enqueue }, type: 'TAKE' | 'RELEASE') => {
      const event = { type, booking: context.id, attempt: context.attempt };
      for (const id of context.seats) enqueue.sendTo(system.get(`seat/${id}`), event);
    }),
  },
  guards: {
    hasAllSeats: ({ context }) => context.granted === context.seats.length,
    // The responses to an earlier attempt may still be in flight.
    isCurrent: ({ context, event }) => 'attempt' in event && event.attempt === context.attempt,
  },
  delays: { timeToConfirm: 10 * 60 * 1000 },
}).createMachine({
  id: 'booking',
  context: ({ input }) => ({ id: input.id, seats: [], attempt: 0, granted: 0 }),
  initial: 'empty',
  states: {
    empty: {
      entry: [{ type: 'tellSeats', params: 'RELEASE' }, assign({ seats: [], granted: 0 })],
      on: {
        HOLD: {
          target: 'asking',
          actions: assign(({ context, event }) => ({ seats: event.seats, attempt: context.attempt + 1 })),
        },
      },
    },
    asking: {
      entry: { type: 'tellSeats', params: 'TAKE' },
      always: { guard: 'hasAllSeats', target: 'held' },
      on: {
        GRANTED: { guard: 'isCurrent', actions: assign({ granted: ({ context }) => context.granted + 1 }) },
        DENIED: { guard: 'isCurrent', target: 'empty' },
      },
    },
    held: { on: { CONFIRM: 'confirmed', CANCEL: 'empty' }, after: { timeToConfirm: 'empty' } },
    confirmed: { type: 'final' },
  },
});

/** Ann and Ben both want the seat in the middle. */
export default scenario({
  actors: { ann: booking, ben: booking, left: seat, middle: seat, right: seat },
  events: ({ left, middle, right }) => ({
    ann: [{ type: 'HOLD', seats: [left, middle] }, { type: 'CONFIRM' }, { type: 'CANCEL' }],
    ben: [{ type: 'HOLD', seats: [right, middle] }, { type: 'CONFIRM' }],
  }),
  maxEvents: 3,
  properties: [
    always('no seat is booked twice', ({ ann, ben }) =>
      [ann, ben].some((one) => one.matches('empty') || one.matches('asking')),
    ),
    always(
      'a booking that fails holds no seat',
      ({ ben, right }, inFlight) => inFlight.length > 0 || ben.matches('empty') === right.matches('free'),
    ),
    sometimes(
      'Ben gets the seat that Ann gave up',
      ({ ann, ben }) => ann.was('held') && ben.matches('confirmed'),
    ),
  ],
});
