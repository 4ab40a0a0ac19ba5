import { assign, fromPromise, sendTo, setup } from 'xstate';
import type { DurableMeta } from '../../src/server/index.ts';

/** The machines of the soak. `$SOAK_VERSION` stands for a build: each version keeps the amount under another name. */

const VERSION = Number(process.env.SOAK_VERSION ?? 1);
const fieldOf = (version: number) => `amount${version}`;

type Context = { id: string; seen: number[]; receipt: string | null; [amount: string]: unknown };

const migrationFrom =
  (version: number) =>
  ({ value, context }: { value: unknown; context: unknown }) => {
    const { [fieldOf(version)]: amount, ...rest } = context as Context;
    return { value, context: { ...rest, [fieldOf(version + 1)]: amount } };
  };

const migrations = Array.from({ length: VERSION - 1 }, (_, index) => [index + 1, migrationFrom(index + 1)]);

export const order = setup({
  types: {
    context: {} as Context,
    input: {} as { id: string },
    events: {} as { type: 'ADD' | 'PAY' | 'SHIP'; number: number },
  },
  actors: {
    charge: fromPromise<string, { id: string; amount: unknown }>(async ({ input, self, signal }) => {
      const body = JSON.stringify({ ...input, key: self.id });
      const answer = await fetch(process.env.SOAK_PAYMENTS as string, { method: 'POST', body, signal });
      const text = await answer.text();
      if (!answer.ok) throw new Error(text);
      return text;
    }),
  },
  actions: { note: assign({ seen: ({ context, event }) => [...context.seen, event.number] }) },
}).createMachine({
  id: 'order',
  version: String(VERSION),
  meta: {
    retention: '20s',
    ...(VERSION > 1 && { migrate: Object.fromEntries(migrations) }),
    sources: {
      charge: { retries: Number.POSITIVE_INFINITY, timeoutMs: 5000, backoffMs: 200, maxBackoffMs: 2000 },
    },
  } as DurableMeta,
  context: ({ input }) => ({ id: input.id, seen: [], receipt: null, [fieldOf(VERSION)]: 5 }),
  initial: 'open',
  states: {
    open: { on: { ADD: { actions: 'note' }, PAY: { target: 'charging', actions: 'note' } } },
    charging: {
      invoke: {
        src: 'charge',
        input: ({ context }) => ({ id: context.id, amount: context[fieldOf(VERSION)] }),
        onDone: { target: 'paid', actions: assign({ receipt: ({ event }) => event.output }) },
      },
    },
    paid: { on: { SHIP: { target: 'shipped', actions: 'note' } } },
    shipped: { after: { 500: 'closed' } },
    closed: {
      type: 'final',
      entry: sendTo(
        ({ system }) => system.get('ledger/all'),
        ({ context }) => ({ type: 'CLOSED', events: context.seen.length }),
      ),
    },
  },
});

/** Outlives the orders. So a lost last event, timer or message shows at the end. */
export const ledger = setup({
  types: {
    context: {} as { orders: number; events: number },
    events: {} as { type: 'CLOSED'; events: number },
  },
}).createMachine({
  id: 'ledger',
  context: { orders: 0, events: 0 },
  on: {
    CLOSED: {
      actions: assign(({ context, event }) => ({
        orders: context.orders + 1,
        events: context.events + event.events,
      })),
    },
  },
});
