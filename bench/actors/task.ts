import { assign, setup } from 'xstate';

/** A machine with a guard and an action, which takes any number of events. */
export const counter = setup({
  types: { context: {} as { total: number }, events: {} as { type: 'ADD'; amount: number } },
  guards: { isPositive: ({ event }) => event.amount > 0 },
  actions: { add: assign({ total: ({ context, event }) => context.total + event.amount }) },
}).createMachine({
  id: 'counter',
  context: { total: 0 },
  initial: 'counting',
  states: { counting: { on: { ADD: { guard: 'isPositive', actions: 'add' } } } },
});

/** The number of keys, and of counters. */
export const NAMES = 10_000;

/** What the clients in a node do. */
export type Phase = { readonly kind: 'write' | 'add'; readonly clients: number; readonly forMs: number };

/** Latencies in milliseconds. */
export type PhaseResult = { readonly latencies: readonly number[] };
