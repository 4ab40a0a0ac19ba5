import { always, eventually, scenario, sometimes } from 'actorum/testing';
import { assign, setup } from 'xstate';

/** A token bucket for each user: five requests at once, then one a second. See README.md. */

const CAPACITY = 5;

export const limiter = setup({
  types: { context: {} as { tokens: number }, events: {} as { type: 'TAKE'; cost: number } },
  actions: {
    take: assign({ tokens: ({ context, event }) => context.tokens - event.cost }),
    refill: assign({ tokens: ({ context }) => Math.min(CAPACITY, context.tokens + 1) }),
  },
  guards: {
    hasEnough: ({ context, event }) => event.cost > 0 && event.cost <= context.tokens,
    isFull: ({ context }) => context.tokens === CAPACITY,
  },
  delays: { refillTime: 1000 },
}).createMachine({
  id: 'limiter',
  context: { tokens: CAPACITY },
  initial: 'full',
  states: {
    // A full bucket has no timer, so an idle user causes no work.
    full: { on: { TAKE: { guard: 'hasEnough', target: 'refilling', actions: 'take' } } },
    refilling: {
      always: { guard: 'isFull', target: 'full' },
      after: { refillTime: { target: 'refilling', reenter: true, actions: 'refill' } },
      // Without a target, the timer keeps running.
      on: { TAKE: { guard: 'hasEnough', actions: 'take' } },
    },
  },
});

export default scenario({
  actors: { limiter },
  events: { limiter: [1, 3, -1].map((cost) => ({ type: 'TAKE' as const, cost })) },
  properties: [
    always(
      'the bucket stays within its bounds',
      ({ limiter: { context } }) => context.tokens >= 0 && context.tokens <= CAPACITY,
    ),
    eventually(
      'the bucket is full again',
      ({ limiter }) => limiter.was('refilling') && limiter.matches('full'),
    ),
    sometimes('the bucket is empty', ({ limiter }) => limiter.context.tokens === 0),
  ],
});
