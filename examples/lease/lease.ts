import { always, scenario, sometimes } from 'actorum/testing';
import { assign, setup } from 'xstate';

/** A lease with fencing tokens, and a document that refuses the writes of earlier holders. See README.md. */

export const lease = setup({
  types: {
    context: {} as { holder: string | null; token: number; ms: number },
    events: {} as
      | { type: 'ACQUIRE'; holder: string; ms: number }
      | { type: 'RENEW' | 'RELEASE'; token: number },
  },
  guards: {
    hasTerm: ({ event }) => event.type === 'ACQUIRE' && event.ms > 0,
    hasToken: ({ context, event }) => 'token' in event && event.token === context.token,
  },
  delays: { term: ({ context }) => context.ms },
}).createMachine({
  id: 'lease',
  context: { holder: null, token: 0, ms: 0 },
  initial: 'free',
  states: {
    free: {
      entry: assign({ holder: null }),
      on: {
        ACQUIRE: {
          guard: 'hasTerm',
          target: 'held',
          actions: assign(({ context, event: { holder, ms } }) => ({ holder, ms, token: context.token + 1 })),
        },
      },
    },
    held: {
      after: { term: 'free' },
      on: {
        // Entering the state again restarts its timer.
        RENEW: { guard: 'hasToken', target: 'held', reenter: true },
        RELEASE: { guard: 'hasToken', target: 'free' },
      },
    },
  },
});

/** Stands for the storage that the lease protects. It knows only the highest token that it has seen. */
export const document = setup({
  types: {
    context: {} as { text: string; token: number; highest: number },
    events: {} as { type: 'WRITE'; text: string; token: number },
  },
  guards: { isCurrent: ({ context, event }) => event.token >= context.highest },
}).createMachine({
  id: 'document',
  context: { text: '', token: 0, highest: 0 },
  on: {
    WRITE: {
      guard: 'isCurrent',
      actions: assign(({ context, event: { text, token } }) => ({
        text,
        token,
        highest: Math.max(context.highest, token),
      })),
    },
  },
});

/** Holders pause for any time, so their events arrive in any order. */
export default scenario({
  actors: { lease, document },
  events: {
    lease: [
      { type: 'ACQUIRE', holder: 'ann', ms: 10_000 },
      { type: 'ACQUIRE', holder: 'ben', ms: 10_000 },
      { type: 'RENEW', token: 1 },
      { type: 'RELEASE', token: 1 },
    ],
    document: [
      { type: 'WRITE', text: 'first', token: 1 },
      { type: 'WRITE', text: 'second', token: 2 },
    ],
  },
  properties: [
    always(
      'an earlier holder never overwrites a later one',
      ({ document: { context } }) => context.token === context.highest,
    ),
    always(
      'a free lease has no holder',
      ({ lease }) => lease.matches('free') === (lease.context.holder === null),
    ),
    sometimes('the lease passes to a second holder', ({ lease }) => lease.context.token === 2),
  ],
});
