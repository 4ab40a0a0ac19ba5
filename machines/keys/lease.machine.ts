import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR, type Outcome } from '../operations.ts';

/**
 * A lease deletes its keys unless it is renewed in time. Grants, renewals and expiries all go through the log, so a
 * deposed leader can neither renew nor expire a lease. All times are those of the replicated lease clock, which never
 * runs faster than real time.
 */
export type LeaseContext = {
  /** How long the lease lasts after a renewal. */
  readonly ttlMs: number;
  /** The lease may expire after this time. */
  readonly dueMs: number;
};

export type LeaseEvent =
  /** The log grants the lease. */
  | { readonly type: 'grant'; readonly ttlMs: number; readonly nowMs: number }
  /** The log renews the lease. */
  | { readonly type: 'renew'; readonly nowMs: number }
  /** The log ends the lease at a client's request. */
  | { readonly type: 'revoke' }
  /** A leader has found the lease in the index of due times, and has appended this entry. */
  | { readonly type: 'expire'; readonly nowMs: number };

export type LeaseEffect =
  /** Store the lease in the replicated state, and in the index of due times. */
  | { readonly type: 'store'; readonly ttlMs: number; readonly dueMs: number }
  /** Delete the lease and its keys, all in one revision. */
  | { readonly type: 'remove' }
  /** Respond to the entry with an error. */
  | { readonly type: 'refuse'; readonly outcome: Outcome };

/** The limits of a lease's TTL, which are etcd's. */
export const TTL_MS = { min: 2000, max: 9e12 } as const;

export const LEASE_NOT_FOUND = {
  type: 'error',
  code: ERROR.keyDoesNotExist,
  text: 'the lease has ended, or was never granted; grant a new one',
  reason: 'leaseNotFound',
} as const satisfies Outcome;

const LEASE_EXISTS: Outcome = {
  type: 'error',
  code: ERROR.abort,
  text: 'a lease with this id exists; choose another id',
  reason: 'leaseExists',
};

const { update, effects, guard } = chartActions<LeaseContext, LeaseEvent, LeaseEffect>();

export const leaseMachine = setup({
  types: { context: {} as LeaseContext, events: {} as LeaseEvent, emitted: {} as LeaseEffect },
  actions: {
    startTtl: update('grant', (_context, { ttlMs, nowMs }) => ({ ttlMs, dueMs: nowMs + ttlMs })),
    restartTtl: update('renew', ({ ttlMs }, { nowMs }) => ({ dueMs: nowMs + ttlMs })),
    store: effects(({ ttlMs, dueMs }) => [{ type: 'store', ttlMs, dueMs }]),
    remove: effects(() => [{ type: 'remove' }]),
    refuseUnknown: effects(() => [{ type: 'refuse', outcome: LEASE_NOT_FOUND }]),
    refuseDuplicate: effects(() => [{ type: 'refuse', outcome: LEASE_EXISTS }]),
  },
  guards: {
    /** More than a TTL has passed since the latest renewal. Times are rounded down, so exactly one is not enough. */
    isOverdue: guard('expire', ({ dueMs }, { nowMs }) => nowMs > dueMs),
  },
}).createMachine({
  id: 'lease',
  description:
    'One lease. All its events come from the log, so it is the same on every node, whichever leads.',
  context: { ttlMs: 0, dueMs: 0 },
  initial: 'absent',
  states: {
    absent: {
      description: 'Never granted, revoked, or expired.',
      on: {
        grant: { target: 'granted', actions: ['startTtl', 'store'] },
        renew: { actions: 'refuseUnknown' },
        revoke: { actions: 'refuseUnknown' },
      },
    },
    granted: {
      description:
        'Keys can be attached to the lease. A renewal that precedes the expiry in the log keeps it alive.',
      on: {
        grant: { actions: 'refuseDuplicate' },
        renew: { actions: ['restartTtl', 'store'] },
        revoke: { target: 'absent', actions: 'remove' },
        expire: { guard: 'isOverdue', target: 'absent', actions: 'remove' },
      },
    },
  },
});
