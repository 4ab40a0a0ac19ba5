// An XState machine like those in many projects. Draw it: npx actorum charts examples/checkout.ts
import { assign, fromPromise, setup } from 'xstate';

export const checkout = setup({
  types: { context: {} as { attempts: number }, events: {} as { type: 'pay' } | { type: 'cancel' } },
  actors: { charge: fromPromise<string, { attempt: number }>(async () => 'receipt') },
  actions: {
    countAttempt: assign({ attempts: ({ context }) => context.attempts + 1 }),
    startAgain: assign({ attempts: 0 }),
  },
  guards: { mayRetry: ({ context }) => context.attempts < 3 },
}).createMachine({
  id: 'checkout',
  context: { attempts: 0 },
  initial: 'cart',
  states: {
    cart: { on: { pay: 'paying' } },
    paying: {
      entry: 'countAttempt',
      invoke: {
        src: 'charge',
        input: ({ context }) => ({ attempt: context.attempts }),
        onDone: 'paid',
        onError: 'failed',
      },
      after: { 10000: 'failed' },
    },
    failed: {
      on: { cancel: { target: 'cart', actions: 'startAgain' } },
      after: { 2000: { guard: 'mayRetry', target: 'paying' } },
    },
    paid: { type: 'final' },
  },
});
