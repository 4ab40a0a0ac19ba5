import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/**
 * This chart decides when a worker on PostgreSQL acquires and releases partitions of the actors. A worker has a session
 * with a lease, which is timed by the database's clock. A partition belongs to at most one session, and gets a new
 * epoch with each owner. The database refuses a commit from another session or epoch, so safety does not depend on
 * clocks (Burrows 2006, Chubby, 2.4 and 2.8).
 *
 * The chart has one SQL statement in flight at a time. The worker retries it until it gets a response, or until the
 * lease has ended. So each statement may also reach the database a second time, and late.
 */

/** A partition, and the epoch in which a session owns it. */
export type Claim = readonly [partition: number, epoch: number];

/**
 * What the database reports when a worker renews its lease. The worker computes its share of the partitions from it.
 */
export type Renewal = {
  /** The number of all partitions. `free` is how many of them have no owner. */
  readonly total: number;
  readonly free: number;
  /**
   * The number of sessions that share the partitions. `rank` is how many of them are older than this session, or null
   * if this one is leaving.
   */
  readonly sessions: number;
  readonly rank: number | null;
  /** The partitions that the database lists as owned by this worker's session. */
  readonly owned: readonly number[];
};

export type OwnershipContext = {
  /** The partitions whose actors this worker runs. */
  readonly held: readonly Claim[];
  /** The held partitions that this worker is giving up. */
  readonly surplus: readonly Claim[];
  /**
   * True if a tick has arrived since the latest renewal began. The worker renews as soon as no statement is in flight.
   */
  readonly isDue: boolean;
  readonly isStopping: boolean;
};

export type OwnershipEvent =
  /** The timer has fired, or another worker has joined or has released partitions. */
  | { readonly type: 'tick' }
  | { readonly type: 'joined' }
  | { readonly type: 'join.failed' }
  /**
   * The database has renewed the lease. `busy` lists the partitions with running invocations, which the worker lets
   * finish before it releases those partitions.
   */
  | ({ readonly type: 'renewed'; readonly busy?: readonly number[] } & Renewal)
  /** The session has acquired partitions. `claims` are all that it owns now, including the earlier ones. */
  | { readonly type: 'acquired'; readonly claims: readonly Claim[] }
  /** The partitions that the worker is releasing have no uncommitted steps any more. */
  | { readonly type: 'drained' }
  | { readonly type: 'released' }
  /**
   * The worker's session is over. The database has refused one of its statements, or has confirmed none for the length
   * of the lease. Or the worker cannot run actors, because its clock is wrong or its executor does not start.
   */
  | { readonly type: 'lost' }
  | { readonly type: 'stop' };

export type OwnershipEffect =
  /** Begin a new session, and end the earlier one of this process. */
  | { readonly type: 'join' }
  /** Extend the lease, and end the sessions whose leases have expired. */
  | { readonly type: 'renew' }
  /** Claim unowned partitions, until the session owns `share` of them in total. */
  | { readonly type: 'acquire'; readonly share: number }
  /** Begin to run the actors of these partitions. */
  | { readonly type: 'adopt'; readonly claims: readonly Claim[] }
  /** Begin no more steps in these partitions, and wait for their commits. */
  | { readonly type: 'drain'; readonly claims: readonly Claim[] }
  /**
   * Stop the invocations in these partitions, unload their actors, and mark the partitions as unowned in the database.
   * If `isLast` is true, end the worker's session, too.
   */
  | { readonly type: 'release'; readonly claims: readonly Claim[]; readonly isLast: boolean }
  /** Stop all invocations, and discard all that is not committed. */
  | { readonly type: 'abandon' }
  | { readonly type: 'wait' };

/** The number of partitions that a session should have. The shares of all sessions add up to the total. */
export function shareOf({ total, sessions, rank }: Renewal): number {
  return rank === null ? 0 : Math.floor(total / sessions) + (rank < total % sessions ? 1 : 0);
}

/**
 * Chooses the partitions that a worker gives up to get down to its share, and prefers those that are not busy. It can
 * release the `idle` ones now, and the `waiting` ones when their invocations have finished.
 */
export function splitSurplus(
  held: readonly Claim[],
  share: number,
  busy: readonly number[] = [],
): { readonly idle: readonly Claim[]; readonly waiting: readonly Claim[] } {
  const isBusy = ([partition]: Claim) => busy.includes(partition);
  const isIdle = (claim: Claim) => !isBusy(claim);
  const surplus = [...held.filter(isBusy), ...held.filter(isIdle)].slice(share);
  return { idle: surplus.filter(isIdle), waiting: surplus.filter(isBusy) };
}

const { update, effects, guard } = chartActions<OwnershipContext, OwnershipEvent, OwnershipEffect>();

const includesClaim = (claims: readonly Claim[], [partition]: Claim) =>
  claims.some(([claimed]) => claimed === partition);

export const ownershipMachine = setup({
  types: {
    context: {} as OwnershipContext,
    events: {} as OwnershipEvent,
    emitted: {} as OwnershipEffect,
  },
  actions: {
    noteTick: update(() => ({ isDue: true })),
    clearTick: update(() => ({ isDue: false })),
    noteStop: update(() => ({ isStopping: true })),
    hold: update('acquired', (_context, { claims }) => ({ held: claims })),
    chooseSurplus: update('renewed', ({ held }, renewal) => ({
      surplus: splitSurplus(held, shareOf(renewal), renewal.busy).idle,
    })),
    chooseAll: update(({ held }) => ({ surplus: held })),
    forgetSurplus: update(({ held, surplus }) => ({
      held: held.filter((claim) => !includesClaim(surplus, claim)),
    })),
    clearSurplus: update(() => ({ surplus: [] })),
    forgetAll: update(() => ({ held: [], surplus: [] })),
    join: effects(() => [{ type: 'join' }]),
    renew: effects(() => [{ type: 'renew' }]),
    acquire: effects('renewed', (_context, renewal) => [{ type: 'acquire', share: shareOf(renewal) }]),
    adopt: effects('acquired', ({ held }, { claims }) => [
      { type: 'adopt', claims: claims.filter((claim) => !includesClaim(held, claim)) },
    ]),
    drain: effects(({ surplus }) => [{ type: 'drain', claims: surplus }]),
    release: effects(({ surplus }) => [{ type: 'release', claims: surplus, isLast: false }]),
    endSession: effects(({ surplus }) => [{ type: 'release', claims: surplus, isLast: true }]),
    abandon: effects(() => [{ type: 'abandon' }]),
    wait: effects(() => [{ type: 'wait' }]),
  },
  guards: {
    isDue: guard(({ isDue }) => isDue),
    isStopping: guard(({ isStopping }) => isStopping),
    isLastRelease: guard(({ isStopping, held, surplus }) => isStopping && surplus.length === held.length),
    /**
     * The database no longer lists a partition that this worker holds. A live session loses one only if the database
     * has gone back in time, as after a restore.
     */
    lacksHeld: guard('renewed', ({ held }, { owned }) =>
      held.some(([partition]) => !owned.includes(partition)),
    ),
    /**
     * The worker is below its share while partitions are free, or the session owns partitions that the worker does not
     * know of. A late copy of `acquire` can cause the second case.
     */
    mayAcquire: guard(
      'renewed',
      ({ held }, renewal) =>
        renewal.owned.length > held.length || (renewal.free > 0 && held.length < shareOf(renewal)),
    ),
    /**
     * The worker holds more than its share, and at least one surplus partition has no running invocation. The worker
     * can release that partition even while others are busy.
     */
    mayRelease: guard(
      'renewed',
      ({ held }, renewal) => splitSurplus(held, shareOf(renewal), renewal.busy).idle.length > 0,
    ),
  },
}).createMachine({
  id: 'ownership',
  description: 'One worker on PostgreSQL, and the partitions that it owns.',
  context: { held: [], surplus: [], isDue: false, isStopping: false },
  initial: 'joining',
  on: {
    tick: { actions: 'noteTick' },
    stop: { actions: 'noteStop' },
  },
  states: {
    joining: {
      description: 'Asks the database for a session.',
      entry: 'join',
      on: { joined: 'member', 'join.failed': 'outside' },
    },
    outside: {
      description: 'Has no session, and runs no actors.',
      entry: 'wait',
      always: { guard: 'isStopping', target: 'stopped' },
      on: { tick: 'joining' },
    },
    member: {
      description: 'Has a lease, and runs the actors of its partitions.',
      initial: 'renewing',
      on: { lost: { target: 'outside', actions: ['abandon', 'forgetAll'] } },
      states: {
        renewing: {
          description: 'Renews its lease, and checks whether it owns its fair share of partitions.',
          entry: ['clearTick', 'renew'],
          on: {
            renewed: [
              { guard: 'lacksHeld', target: '#ownership.outside', actions: ['abandon', 'forgetAll'] },
              { guard: 'mayAcquire', target: 'acquiring', actions: 'acquire' },
              { guard: 'mayRelease', target: 'draining', actions: 'chooseSurplus' },
              { target: 'serving' },
            ],
          },
        },
        serving: {
          description: 'Waits for the next renewal.',
          entry: 'wait',
          always: [
            { guard: 'isStopping', target: 'draining', actions: 'chooseAll' },
            { guard: 'isDue', target: 'renewing' },
          ],
        },
        acquiring: {
          description: 'Claims unowned partitions, each with a new epoch.',
          on: { acquired: { target: 'serving', actions: ['adopt', 'hold'] } },
        },
        draining: {
          description:
            'Waits for pending commits on the partitions it is releasing, so that no request is left in doubt.',
          entry: 'drain',
          on: {
            drained: [
              { guard: 'isLastRelease', target: 'leaving', actions: 'forgetSurplus' },
              { target: 'releasing', actions: 'forgetSurplus' },
            ],
          },
        },
        releasing: {
          description: 'Releases the drained partitions to other workers.',
          entry: 'release',
          on: { released: { target: 'serving', actions: 'clearSurplus' } },
        },
        leaving: {
          description: 'Ends its session, which releases all its partitions.',
          entry: 'endSession',
          on: { released: { target: '#ownership.stopped', actions: ['abandon', 'forgetAll'] } },
        },
      },
    },
    stopped: { description: 'Owns no partitions, and never rejoins.', type: 'final' },
  },
});
