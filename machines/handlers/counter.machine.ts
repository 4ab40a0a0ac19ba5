import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/** The sums of one writer's increments and of its decrements. Both only grow, so the higher sum is the later one. */
export type Totals = readonly [increments: number, decrements: number];

/** One replica of a PN-counter. A G-counter is the same without decrements. */
export type CounterContext = {
  /** The writer whose totals this replica changes. No other replica has this name. */
  readonly self: string;
  /** The latest known totals of each writer. */
  readonly totals: { readonly [writer: string]: Totals };
};

export type CounterEvent =
  /** A client adds an integer, which may be negative. */
  | { readonly type: 'add'; readonly delta: number }
  /** Another node reports the totals of a writer. They may be out of date. */
  | { readonly type: 'merge'; readonly writer: string; readonly totals: Totals }
  /** A client asks for the value. */
  | { readonly type: 'read' };

export type CounterEffect =
  /** The totals of a writer have changed: store them, and replicate them. */
  | { readonly type: 'store'; readonly writer: string; readonly totals: Totals }
  /** Answer the read with this value. */
  | { readonly type: 'answer'; readonly value: number }
  /** Refuse the addition. */
  | { readonly type: 'refuse' };

function totalsOf({ totals }: CounterContext, writer: string): Totals {
  return Object.hasOwn(totals, writer) ? (totals[writer] as Totals) : [0, 0];
}

function added(context: CounterContext, delta: number): Totals {
  const [increments, decrements] = totalsOf(context, context.self);
  return delta < 0 ? [increments, decrements - delta] : [increments + delta, decrements];
}

function maximum(one: Totals, other: Totals): Totals {
  return [Math.max(one[0], other[0]), Math.max(one[1], other[1])];
}

/** Adds exactly. Rounded sums would depend on the order of the writers, which differs between nodes. */
function sumOf({ totals }: CounterContext): number {
  return Number(Object.values(totals).reduce((sum, [up, down]) => sum + BigInt(up - down), 0n));
}

const { update, effects, guard } = chartActions<CounterContext, CounterEvent, CounterEffect>();

export const counterMachine = setup({
  types: {
    context: {} as CounterContext,
    events: {} as CounterEvent,
    emitted: {} as CounterEffect,
    input: {} as CounterContext,
  },
  actions: {
    addToOwnTotals: update('add', (context, { delta }) => ({
      totals: { ...context.totals, [context.self]: added(context, delta) },
    })),
    takeMaximum: update('merge', (context, { writer, totals }) => ({
      totals: { ...context.totals, [writer]: maximum(totalsOf(context, writer), totals) },
    })),
    store: effects('add', 'merge', (context, event) => {
      const writer = event.type === 'add' ? context.self : event.writer;
      return [{ type: 'store', writer, totals: totalsOf(context, writer) }];
    }),
    answerSum: effects((context) => [{ type: 'answer', value: sumOf(context) }]),
    refuse: effects(() => [{ type: 'refuse' }]),
  },
  guards: {
    /** A total would exceed 2^53 - 1, and lose its last digits. */
    overflows: guard('add', (context, { delta }) => !added(context, delta).every(Number.isSafeInteger)),
    /** The delta is not 0. */
    isChange: guard('add', (_context, { delta }) => delta !== 0),
    /** One of the totals is higher than this replica knows. */
    isNews: guard('merge', (context, { writer, totals }) => {
      const [increments, decrements] = totalsOf(context, writer);
      return totals[0] > increments || totals[1] > decrements;
    }),
  },
}).createMachine({
  id: 'counter',
  description: 'One replica of a counter: it adds to its own totals, and takes the maximum of all others.',
  context: ({ input }) => input,
  initial: 'counting',
  states: {
    counting: {
      description: 'Responds immediately, even during a partition. The value is the sum over all writers.',
      on: {
        add: [
          { guard: 'overflows', actions: 'refuse' },
          { guard: 'isChange', actions: ['addToOwnTotals', 'store'] },
        ],
        merge: { guard: 'isNews', actions: ['takeMaximum', 'store'] },
        read: { actions: 'answerSum' },
      },
    },
  },
});
