import type { DurableMeta } from 'actorum/node';
import { CronExpressionParser } from 'cron-parser';
import pg from 'pg';
import { assertEvent, assign, fromPromise, setup } from 'xstate';
import { z } from 'zod';

/** A subscription that is billed each month, and paid through webhooks. See examples/billing/README.md. */

export type Actors = { subscription: typeof subscription };

/** Midnight on the first of each month, in the customer's time zone. */
const SCHEDULE = process.env.BILLING_SCHEDULE ?? '0 0 1 * *';
const PRICE_CENTS = { basic: 900, pro: 2900 };

export const Input = z.object({
  customer: z.string().min(1),
  plan: z.enum(['basic', 'pro']),
  timeZone: z.enum(['UTC', ...Intl.supportedValuesOf('timeZone')]),
});
export const Payment = z.object({ invoice: z.int().positive(), cents: z.int().positive() });

type Context = z.infer<typeof Input> & {
  /** The time of the next invoice. */
  due: Date;
  /** What is still to pay of each invoice, by its number. */
  owedCents: Record<number, number>;
  invoices: number;
  isCancelled: boolean;
};
export type Invoice = { subscription: string; number: number; due: Date; cents: number };

/** It connects with its first query. Without a listener, the error of an idle connection would be uncaught. */
const database = new pg.Pool({ connectionString: process.env.DATABASE_URL });
database.on('error', (error) => process.emitWarning(error));

// A failover runs this again. `self.id` stays the same, so the second insert does nothing.
const writeInvoice = fromPromise<void, Invoice>(async ({ input, self }) => {
  await database.query('insert into invoices values ($1, $2, $3, $4, $5) on conflict (key) do nothing', [
    self.id,
    input.subscription,
    input.number,
    input.due,
    input.cents,
  ]);
});

export const subscription = setup({
  types: {
    context: {} as Context,
    input: {} as z.infer<typeof Input>,
    events: {} as { type: 'CANCEL' } | ({ type: 'PAID' } & z.infer<typeof Payment>),
  },
  schemas: { input: Input, events: { CANCEL: z.object({}), PAID: Payment } },
  actors: { writeInvoice },
  delays: { untilDue: ({ context }) => Math.max(0, context.due.getTime() - Date.now()) },
  guards: {
    isCancelled: ({ context }) => context.isCancelled,
    // The first invoice is paid at checkout, possibly before it is written.
    isBilled: ({ context, event }) => event.type === 'PAID' && event.invoice <= Math.max(1, context.invoices),
  },
  actions: {
    addInvoice: assign(({ context: { invoices, owedCents, plan, due, timeZone } }) => ({
      invoices: invoices + 1,
      owedCents: { ...owedCents, [invoices + 1]: (owedCents[invoices + 1] ?? 0) + PRICE_CENTS[plan] },
      // This counts from the last invoice, and not from now. So the months of an outage are billed, too.
      due: CronExpressionParser.parse(SCHEDULE, { currentDate: due, tz: timeZone }).next().toDate(),
    })),
    addPayment: assign(({ context: { owedCents }, event }) => {
      assertEvent(event, 'PAID');
      return { owedCents: { ...owedCents, [event.invoice]: (owedCents[event.invoice] ?? 0) - event.cents } };
    }),
    cancel: assign({ isCancelled: true }),
  },
}).createMachine({
  id: 'subscription',
  meta: {
    creation: 'explicit',
    indexes: { customer: ({ context }) => context.customer },
    sources: { writeInvoice: { retries: Number.POSITIVE_INFINITY, timeoutMs: 10_000 } },
  } satisfies DurableMeta,
  context: ({ input }) => ({ ...input, due: new Date(), owedCents: {}, invoices: 0, isCancelled: false }),
  on: {
    PAID: { guard: 'isBilled', actions: 'addPayment' },
    // It has no target, so that an invoice that is being written is still recorded.
    CANCEL: { actions: 'cancel' },
  },
  initial: 'billing',
  states: {
    billing: {
      invoke: {
        src: 'writeInvoice',
        input: ({ context, self }) => ({
          subscription: self.id,
          number: context.invoices + 1,
          due: context.due,
          cents: PRICE_CENTS[context.plan],
        }),
        onDone: { target: 'waiting', actions: 'addInvoice' },
      },
    },
    waiting: { always: { guard: 'isCancelled', target: 'cancelled' }, after: { untilDue: 'billing' } },
    // It is not final, because open invoices can still be paid.
    cancelled: {},
  },
});
