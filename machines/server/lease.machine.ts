import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR } from '../error-codes.ts';
import type { ErrorOutcome } from '../operations.ts';

/**
 * A lease deletes its keys unless a client renews it in time. Grants, revocations and expiries go through the Raft log.
 * Most renewals do not: the leader keeps them in its memory, after a majority has confirmed that it leads. Three rules
 * keep a lease that was renewed only in memory from expiring early
 * (docs/storage.md#why-lease-renewals-stay-out-of-the-log):
 *
 * 1. The log entry of an expiry carries the due time from the leader's memory, so every replica checks against it.
 * 2. The leader does not renew an overdue lease in memory, because its expiry may be in the log already.
 * 3. The memory is lost with the leader's term, so the TTL starts again at the end of that term.
 *
 * All times are those of the replicated lease clock, which never runs faster than real time.
 */
export type LeaseContext = {
  /** How long the lease lasts after a renewal. */
  readonly ttlMs: number;
  /** The lease may expire after this time. */
  readonly dueMs: number;
};

export type LeaseEvent =
  /** A log entry that grants the lease is applied. */
  | { readonly type: 'grant'; readonly ttlMs: number; readonly nowMs: number }
  /** The grant took long to commit, so the leader restarts the TTL in its memory. No other node sees this event. */
  | { readonly type: 'grant.delayed'; readonly nowMs: number }
  /** A log entry that renews the lease is applied. */
  | { readonly type: 'renew'; readonly nowMs: number }
  /**
   * A client's renewal has reached the leader, and a majority has since confirmed that it leads. It bypasses the log,
   * so no other node sees this event.
   */
  | { readonly type: 'keepAlive'; readonly nowMs: number }
  /**
   * The leader has changed. `lastLoggedMs` is the latest time in the old leader's log entries, from which the lease
   * clock continues.
   */
  | { readonly type: 'term.ended'; readonly lastLoggedMs: number }
  /** A log entry that revokes the lease at a client's request is applied. */
  | { readonly type: 'revoke' }
  /**
   * A log entry that expires the lease is applied. `leaderDueMs` is the due time that the leader had in its memory when
   * it appended the entry, or 0. The lease survives if a renewal has moved its due time to `nowMs` or later.
   */
  | { readonly type: 'expire'; readonly nowMs: number; readonly leaderDueMs: number };

export type LeaseEffect =
  /** Store the lease in the replicated state, and in the index of due times. */
  | { readonly type: 'store'; readonly ttlMs: number; readonly dueMs: number }
  /** Keep the new due time only in the leader's memory. That is enough to acknowledge the renewal to the client. */
  | { readonly type: 'remember'; readonly ttlMs: number; readonly dueMs: number }
  /** Append the renewal to the log, because the leader may not handle it in memory. */
  | { readonly type: 'deferToLog' }
  /** Delete the lease and its keys, all in one revision. */
  | { readonly type: 'remove' }
  /** Respond to the request with an error. */
  | { readonly type: 'refuse'; readonly outcome: LeaseRefusal };

/** The error for a request that does not fit the state of its lease. */
export type LeaseRefusal = ErrorOutcome & { readonly reason: 'leaseExists' | 'leaseNotFound' };

/** The limits of a lease's TTL, which are etcd's. */
export const TTL_MS = { min: 2000, max: 9e12 } as const;

export const LEASE_NOT_FOUND = {
  type: 'error',
  code: ERROR.keyDoesNotExist,
  text: 'the lease has ended, or was never granted; grant a new one',
  reason: 'leaseNotFound',
} as const satisfies LeaseRefusal;

const LEASE_EXISTS: LeaseRefusal = {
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
    restartTtl: update('grant.delayed', 'renew', 'keepAlive', ({ ttlMs }, { nowMs }) => ({
      dueMs: nowMs + ttlMs,
    })),
    assumeRenewal: update('term.ended', ({ ttlMs }, { lastLoggedMs }) => ({ dueMs: lastLoggedMs + ttlMs })),
    store: effects(({ ttlMs, dueMs }) => [{ type: 'store', ttlMs, dueMs }]),
    remember: effects(({ ttlMs, dueMs }) => [{ type: 'remember', ttlMs, dueMs }]),
    deferToLog: effects(() => [{ type: 'deferToLog' }]),
    remove: effects(() => [{ type: 'remove' }]),
    refuseUnknown: effects(() => [{ type: 'refuse', outcome: LEASE_NOT_FOUND }]),
    refuseDuplicate: effects(() => [{ type: 'refuse', outcome: LEASE_EXISTS }]),
  },
  guards: {
    /**
     * More than a TTL has passed since the latest renewal. The comparison is strict because times are rounded down, so
     * a difference of exactly one TTL could be slightly less in real time.
     */
    isOverdue: guard('expire', 'keepAlive', ({ dueMs }, { nowMs }) => nowMs > dueMs),
    /** More than a TTL has passed since the latest renewal in the log, and since the latest in the leader's memory. */
    isOverdueAtLeader: guard(
      'expire',
      ({ dueMs }, { nowMs, leaderDueMs }) => nowMs > Math.max(dueMs, leaderDueMs),
    ),
  },
}).createMachine({
  id: 'lease',
  description: 'One lease. The log grants and ends it on every node, and the leader renews it in memory.',
  context: { ttlMs: 0, dueMs: 0 },
  initial: 'absent',
  states: {
    absent: {
      description: 'Never granted, revoked, or expired.',
      on: {
        grant: { target: 'granted', actions: ['startTtl', 'store'] },
        renew: { actions: 'refuseUnknown' },
        keepAlive: { actions: 'refuseUnknown' },
        revoke: { actions: 'refuseUnknown' },
      },
    },
    granted: {
      description:
        'Keys can be attached to the lease. A renewal that precedes the expiry in the log keeps it alive.',
      initial: 'held',
      on: {
        grant: { actions: 'refuseDuplicate' },
        renew: { target: '.held', actions: ['restartTtl', 'store'] },
        revoke: { target: 'absent', actions: 'remove' },
      },
      states: {
        held: {
          description:
            'The log has granted or renewed the lease in this term, so the leader may renew it in memory.',
          on: {
            'grant.delayed': {
              actions: ['restartTtl', 'remember'],
              description:
                "etcd's clients count from the response, so the wait for the commit is not part of the TTL.",
            },
            keepAlive: [
              {
                guard: 'isOverdue',
                actions: 'deferToLog',
                description: 'An expiry may be in the log already, so the log must decide which comes first.',
              },
              { actions: ['restartTtl', 'remember'] },
            ],
            expire: { guard: 'isOverdueAtLeader', target: '#lease.absent', actions: 'remove' },
            'term.ended': {
              target: 'inherited',
              actions: 'assumeRenewal',
              description:
                'The old leader may have renewed the lease at its last moment, so the TTL starts again.',
            },
          },
        },
        inherited: {
          description:
            "No leader has renewed the lease since an earlier term. Further changes of leader do not restart its TTL, so a dead client's lease ends.",
          on: {
            keepAlive: {
              actions: 'deferToLog',
              description: 'The next leader must learn from the log that the client is alive.',
            },
            expire: { guard: 'isOverdue', target: '#lease.absent', actions: 'remove' },
          },
        },
      },
    },
  },
});
