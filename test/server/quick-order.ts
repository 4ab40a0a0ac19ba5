import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { fromPromise } from 'xstate';
import { order } from '../../examples/order/order.ts';

/** The example with short delays, and a payment provider that notes the key of each call in the file $CHARGES. */
export const quickOrder = order.provide({
  delays: { timeToPay: 700, timeToReturn: 700 },
  actors: {
    charge: fromPromise(async ({ input, self }: { input: { amount: number }; self: { id: string } }) => {
      appendFileSync(process.env.CHARGES!, `${self.id}\n`);
      await setTimeout(300);
      if (input.amount > 1000) throw new Error('declined');
      return { receipt: self.id };
    }),
  },
});
