import { always, eventually, scenario, sometimes } from 'actorum/testing';
import { assign, emit, fromPromise, setup } from 'xstate';

/**
 * An order with payment and refund. Run it on a cluster:
 *
 *     npx actorum serve --actors examples/order/order.ts
 *     curl -X POST http://127.0.0.1:7070/actors/order/o-17 -d '{"type": "PAY", "amount": 5}'
 */

type OrderEvent =
  { type: 'PAY'; amount: number } | { type: 'SHIP' } | { type: 'CANCEL' } | { type: 'RETURN' };

/** Stands for a payment provider. `key` is the same when the call is repeated, so a real one would pay once. */
async function pay(key: string, amount: number): Promise<{ receipt: string }> {
  if (amount > 1000) throw new Error('the card allows at most 1000');
  return { receipt: key };
}

export const order = setup({
  types: {
    context: {} as { id: string; amount: number; receipt: string | null; problem: string | null },
    events: {} as OrderEvent,
    input: {} as { id: string },
    emitted: {} as { type: 'paid' | 'refunded'; amount: number },
  },
  actors: {
    charge: fromPromise(({ input, self }: { input: { amount: number }; self: { id: string } }) =>
      pay(self.id, input.amount),
    ),
    refund: fromPromise(({ input, self }: { input: { amount: number }; self: { id: string } }) =>
      pay(self.id, -input.amount),
    ),
  },
  delays: { timeToRetry: 60 * 1000, timeToPay: 30 * 60 * 1000, timeToReturn: 14 * 24 * 60 * 60 * 1000 },
  guards: {
    isPositive: ({ event }) => event.type === 'PAY' && Number.isFinite(event.amount) && event.amount > 0,
  },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({ id: input.id, amount: 0, receipt: null, problem: null }),
  initial: 'open',
  states: {
    open: {
      on: {
        PAY: {
          guard: 'isPositive',
          target: 'charging',
          actions: assign({ amount: ({ event }) => event.amount, problem: null }),
        },
      },
      after: { timeToPay: 'expired' },
    },
    charging: {
      invoke: {
        src: 'charge',
        id: 'charge',
        input: ({ context }) => ({ amount: context.amount }),
        onDone: {
          target: 'paid',
          actions: [
            assign({ receipt: ({ event }) => event.output.receipt }),
            emit(({ context }) => ({ type: 'paid', amount: context.amount })),
          ],
        },
        onError: {
          target: 'open',
          actions: assign({ amount: 0, problem: ({ event }) => (event.error as Error).message }),
        },
      },
    },
    paid: { on: { SHIP: 'shipped', CANCEL: 'refunding' } },
    shipped: { on: { RETURN: 'refunding' }, after: { timeToReturn: 'closed' } },
    refunding: {
      invoke: {
        src: 'refund',
        id: 'refund',
        input: ({ context }) => ({ amount: context.amount }),
        onDone: {
          target: 'refunded',
          actions: emit(({ context }) => ({ type: 'refunded', amount: context.amount })),
        },
        onError: 'refundFailed',
      },
    },
    refundFailed: { after: { timeToRetry: 'refunding' } },
    refunded: { type: 'final' },
    closed: { type: 'final' },
    expired: { type: 'final' },
  },
});

/** What `actorum check`, `sim` and `test` try, and what must hold. They never call the payment provider. */
export default scenario({
  actors: { order },
  events: { order: [{ type: 'PAY', amount: 5 }, { type: 'SHIP' }, { type: 'CANCEL' }, { type: 'RETURN' }] },
  results: { charge: [{ output: { receipt: 'r-1' } }, { error: { message: 'declined' } }] },
  properties: [
    always('an order is paid at most once', ({ order }) => order.timesEmitted('paid') <= 1),
    always('a paid order ends only with its goods or a refund', ({ order }) => {
      if (order.status !== 'done' || !order.was('paid')) return true;
      return order.was('shipped') || order.timesEmitted('refunded') === 1;
    }),
    eventually(
      'an order is paid or expires',
      ({ order }) => order.matches('paid') || order.matches('expired'),
    ),
    sometimes(
      'returned goods are refunded',
      ({ order }) => order.was('shipped') && order.matches('refunded'),
    ),
  ],
});
