import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR, type Outcome } from '../operations.ts';

/**
 * A lease deletes its keys unless it is renewed in time. Grants, renewals and expiries all go through the log, so a
 * deposed leader can neither renew nor expire a lease. Only the countdown is local to the leader. Leases never read a
 * wall clock, and nodes never exchange times.
 */
export type LeaseContext = {
  /** How long the lease lasts after a renewal. */
  readonly ttlMs: number;
  /** The index of the grant or of the latest renewal. */
  readonly renewed: number;
  /** When the leader next proposes the expiry, on its own monotonic clock. */
  readonly dueMs: number;
};

export type LeaseEvent =
  /** The log grants the lease at `index`. */
  | { readonly type: 'grant'; readonly ttlMs: number; readonly index: number }
  /** The log renews the lease at `index`. */
  | { readonly type: 'renew'; readonly index: number }
  /** The log ends the lease at a client's request. */
  | { readonly type: 'revoke' }
  /** The leader of `proposedTerm` has seen no renewal after `renewed`. The leader of `term` has appended this entry. */
  | {
      readonly type: 'expire';
      readonly renewed: number;
      readonly proposedTerm: number;
      readonly term: number;
    }
  /** This node leads, and was just elected or has just applied a grant or a renewal. */
  | { readonly type: 'countdown.started'; readonly nowMs: number }
  /** This node no longer leads. */
  | { readonly type: 'leadership.lost' }
  /** The leader looks at its clock. */
  | { readonly type: 'time.passed'; readonly nowMs: number };

export type LeaseEffect =
  /** Store the lease in the replicated state. */
  | { readonly type: 'store' }
  /** Delete the lease and its keys, all in one revision. */
  | { readonly type: 'remove' }
  /** Answer the entry with an error. */
  | { readonly type: 'refuse'; readonly outcome: Outcome }
  /** Append an `expire` entry to the log. */
  | { readonly type: 'propose.expiry'; readonly renewed: number };

/** The limits of a lease's TTL, which are etcd's. */
export const TTL_MS = { min: 2000, max: 9e12 } as const;
/** The leader proposes an expiry again after this time, because an overloaded node refuses requests. */
export const RETRY_MS = 2000;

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
    recordGrant: update('grant', (_context, { ttlMs, index }) => ({ ttlMs, renewed: index })),
    recordRenewal: update('renew', (_context, { index }) => ({ renewed: index })),
    allowFullTtl: update('countdown.started', ({ ttlMs }, { nowMs }) => ({ dueMs: nowMs + ttlMs })),
    scheduleRetry: update('time.passed', (_context, { nowMs }) => ({ dueMs: nowMs + RETRY_MS })),
    store: effects(() => [{ type: 'store' }]),
    remove: effects(() => [{ type: 'remove' }]),
    proposeExpiry: effects(({ renewed }) => [{ type: 'propose.expiry', renewed }]),
    refuseUnknown: effects(() => [{ type: 'refuse', outcome: LEASE_NOT_FOUND }]),
    refuseDuplicate: effects(() => [{ type: 'refuse', outcome: LEASE_EXISTS }]),
  },
  guards: {
    /** The countdown has run out. */
    isDue: guard('time.passed', ({ dueMs }, { nowMs }) => nowMs >= dueMs),
    /** Neither a renewal nor a new leader has come between the proposal and its entry. */
    isCurrent: guard(
      'expire',
      ({ renewed }, event) => event.renewed === renewed && event.proposedTerm === event.term,
    ),
  },
}).createMachine({
  id: 'lease',
  description:
    'One lease, as seen by one node. The log determines whether it exists, and the leader tracks its expiry.',
  context: { ttlMs: 0, renewed: 0, dueMs: 0 },
  initial: 'absent',
  states: {
    absent: {
      description: 'Never granted, revoked, or expired.',
      on: {
        grant: { target: 'granted', actions: ['recordGrant', 'store'] },
        renew: { actions: 'refuseUnknown' },
        revoke: { actions: 'refuseUnknown' },
      },
    },
    granted: {
      description: 'Keys can be attached to the lease.',
      initial: 'untimed',
      on: {
        grant: { actions: 'refuseDuplicate' },
        renew: { target: '.untimed', actions: ['recordRenewal', 'store'] },
        revoke: { target: 'absent', actions: 'remove' },
        expire: { guard: 'isCurrent', target: 'absent', actions: 'remove' },
      },
      states: {
        untimed: {
          description: 'This node is not counting down. On a follower, the lease stays in this state.',
          on: { 'countdown.started': { target: 'counting', actions: 'allowFullTtl' } },
        },
        counting: {
          description: 'This node is the leader, and waits for a full TTL.',
          on: {
            'time.passed': {
              guard: 'isDue',
              target: 'expiring',
              actions: ['scheduleRetry', 'proposeExpiry'],
            },
            'leadership.lost': { target: 'untimed' },
          },
        },
        expiring: {
          description:
            'The expiry has been proposed. A renewal that precedes it in the log still keeps the lease alive.',
          on: {
            'time.passed': { guard: 'isDue', actions: ['scheduleRetry', 'proposeExpiry'] },
            'leadership.lost': { target: 'untimed' },
          },
        },
      },
    },
  },
});
