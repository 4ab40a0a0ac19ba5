import { setTimeout } from 'node:timers/promises';
import { assign, fromCallback, fromPromise, sendTo, setup } from 'xstate';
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

class PoolClosed extends Error {}

/** Applications close their connections on SIGTERM. Calls then fail with an error that they do not retry. */
let isPoolClosed = false;
process.once('SIGTERM', () => {
  isPoolClosed = true;
});

const charge = fromPromise<string, { id: string; amount: unknown }>(async ({ input, self, signal }) => {
  const body = JSON.stringify({ ...input, key: self.id });
  const response = await fetch(process.env.SOAK_PAYMENTS!, { method: 'POST', body, signal });
  const text = await response.text();
  if (isPoolClosed) throw new PoolClosed('the pool is closed');
  if (!response.ok) throw new Error(text);
  return text;
});

const sources = {
  charge: {
    retries: Number.POSITIVE_INFINITY,
    retryIf: (error: unknown) => !(error instanceof PoolClosed),
    timeoutMs: 5000,
    backoffMs: 200,
    maxBackoffMs: 2000,
  },
};

export const order = setup({
  types: {
    context: {} as Context,
    input: {} as { id: string },
    events: {} as { type: 'ADD' | 'PAY' | 'SHIP'; number: number },
  },
  actors: { charge },
  actions: { note: assign({ seen: ({ context, event }) => [...context.seen, event.number] }) },
}).createMachine({
  id: 'order',
  version: String(VERSION),
  meta: {
    retention: '20s',
    ...(VERSION > 1 && { migrate: Object.fromEntries(migrations) }),
    sources,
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

/** Always has open work: a callback, and a timer or a promise. Each period must be charged under one key. */
export const subscription = setup({
  types: { context: {} as { id: string; period: number }, input: {} as { id: string } },
  actors: {
    charge,
    heartbeat: fromCallback<{ type: string }, string>(({ input }) => {
      const beat = () => fetch(`${process.env.SOAK_PAYMENTS}/${input}`, { method: 'HEAD' }).catch(() => {});
      const timer = setInterval(beat, 2000);
      return () => clearInterval(timer);
    }),
  },
}).createMachine({
  id: 'subscription',
  meta: { sources },
  context: ({ input }) => ({ id: input.id, period: 0 }),
  invoke: { src: 'heartbeat', input: ({ context }) => context.id },
  initial: 'waiting',
  states: {
    waiting: { after: { 3000: 'charging' } },
    charging: {
      invoke: {
        src: 'charge',
        input: ({ context }) => ({ id: `${context.id}/${context.period}`, amount: 5 }),
        onDone: { target: 'waiting', actions: assign({ period: ({ context }) => context.period + 1 }) },
      },
    },
  },
});

/** Needs 16 MB for a second. One fits into the heap, but all of a backlog together do not. */
export const report = setup({
  actors: {
    render: fromPromise(async () => {
      const rows = new Array(2_000_000).fill(1);
      await setTimeout(1000);
      return rows.length;
    }),
  },
}).createMachine({
  id: 'report',
  meta: { retention: '20s' },
  initial: 'rendering',
  states: { rendering: { invoke: { src: 'render', onDone: 'rendered' } }, rendered: { type: 'final' } },
});
