import { describe, expect, it, vi } from 'vitest';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { runToEnd } from '../../../../src/core/util/sliced.ts';
import type { StoreResponse } from '../../../../src/server/actors/actor-service.ts';
import { LeaseTimer, MAX_OPEN_EXPIRIES } from '../../../../src/server/stores/raft/lease-timer.ts';
import { planRecovery } from '../../../../src/server/stores/raft/state/recovery-plan.ts';
import type { ServedReplica } from '../../../../src/server/stores/raft/state/served-state.ts';
import type { LeaseOperation, RenewLeasesOperation } from '../../../../src/server/wire/operations.ts';
import { SOAK } from '../../../support/more.ts';
import { createServerState } from '../../support/served-state.ts';

/** What becomes of a proposal. One that times out may still be applied. */
type Fate = 'succeeds' | 'is refused' | 'is lost' | 'loses its response';

/** A leader with leases of five seconds, whose clock and timer the test moves. */
function startLeader(count = 1, decideFate = (): Fate => 'succeeds') {
  const state = createServerState();
  const { leases } = state.stateMachine.keys;
  const context = { leader: 'n1', term: 1, settings: { id: 'n1' } };
  const uncommitted: ((isStamped: boolean) => void)[] = [];
  const timers: (() => void)[] = [];
  const limits = { deletionLimit: Number.MAX_SAFE_INTEGER };
  const notices: string[] = [];
  let nowMs = 0;
  const apply = (op: Entry['op']) => {
    const number = state.appliedIndex + 1;
    const origin = { node: 'n1', incarnation: 1, floor: number };
    const results = state.apply(number, [{ term: context.term, op, origin, number, bytes: 0 }]);
    timer.update();
    return results;
  };
  const stamp = (op: LeaseOperation | RenewLeasesOperation) => ({
    ...op,
    ...leases.createStamps(op, context.term),
  });
  const timer: LeaseTimer = new LeaseTimer(
    { state, stateMachine: state.stateMachine, raft: { snapshot: { context } } } as ServedReplica,
    { nowMs: () => nowMs, timers: { set: (_name, _ms, fire) => timers.push(fire), clear() {} } },
    (op, done) => {
      const fate = decideFate();
      const fail = (code: typeof ERROR.timeout | typeof ERROR.temporarilyUnavailable) =>
        done({ outcome: { type: 'error', code, text: fate }, index: null });
      if (fate === 'is refused') return fail(ERROR.temporarilyUnavailable);
      if (op.type === 'keep_alive') {
        uncommitted.push(() => {
          const outcome = fate === 'is lost' ? null : state.stateMachine.keys.read(op, 0);
          if (fate === 'succeeds' && outcome !== null) done({ outcome, index: 0 });
          else fail(ERROR.timeout);
        });
        return;
      }
      const stamped = { ...stamp(op), ...limits };
      uncommitted.push((isStamped) => {
        const results = fate === 'is lost' ? [] : apply(isStamped ? stamped : op);
        if (fate === 'succeeds') for (const result of results) done(result as StoreResponse);
        else fail(ERROR.timeout);
      });
    },
    ({ text }) => notices.push(text),
  );
  /** Lets time pass, and returns the number of leases. */
  const pass = (ms: number, { stepMs = 100, commits = true } = {}) => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += stepMs;
      timers.pop()?.();
      if (commits) for (const commit of uncommitted.splice(0)) commit(true);
    }
    return leases.count;
  };
  const elect = () => {
    context.term += 1;
    apply(null);
    // A new leader appends the open proposals before its clock runs.
    for (const commit of uncommitted.splice(0)) commit(false);
  };
  const grant = (id: string, ttlMs: number) => apply(stamp({ type: 'lease', action: 'grant', id, ttlMs }));
  for (let id = 1; id <= count; id += 1) grant(String(id), 5000);
  /** Renews a lease as a node does, and returns where the renewal is kept. */
  const renew = (id = '1') => {
    if (leases.keepAlive([id])[0] !== null) return 'memory';
    apply(stamp({ type: 'renew_leases', ids: [id] }));
    return 'log';
  };
  return { state, timers, limits, notices, apply, stamp, grant, elect, pass, renew };
}

it.each([
  ['is paused', { stepMs: 60_000 }],
  ['applies nothing', { commits: false }],
])("a minute in which the leader %s counts as only one second of a lease's TTL", (_, options) => {
  const { pass, timers } = startLeader();
  expect([pass(60_000, options), pass(4000), pass(200), pass(100), timers]).toEqual([1, 1, 0, 0, []]);
});

it.each([100, 1900, 4000])('the TTL of a grant that waits %i ms for the disks starts at its commit', (ms) => {
  const { state, apply, stamp, grant, pass } = startLeader(0);
  // This lease keeps the clock running.
  grant('1', 600_000);
  const entry = stamp({ type: 'lease', action: 'grant', id: '2', ttlMs: 2000 });
  pass(ms);
  apply(entry);
  expect(state.stateMachine.keys.leases.measure('2').remainingMs).toBe(2000);
  expect([pass(2000), pass(100)]).toEqual([2, 1]);
});

describe.each<Fate>(['is refused', 'is lost', 'loses its response'])('if a proposal %s', (fate) => {
  it('a lease still expires, and not early, whichever proposal is affected', () => {
    const proposals = vi.fn((): Fate => 'succeeds');
    expect(startLeader(1, proposals).pass(5100)).toBe(0);
    for (const failing of proposals.mock.calls.keys()) {
      let count = 0;
      const { pass } = startLeader(1, () => (count++ === failing ? fate : 'succeeds'));
      expect([pass(5000), pass(2200)], `proposal ${failing}`).toEqual([1, 0]);
    }
  });

  it('for each expiry of a full batch, later leases still expire', () => {
    const decideFate = vi.fn((): Fate => 'succeeds');
    const { pass } = startLeader(MAX_OPEN_EXPIRIES + 1, decideFate);
    pass(5000);
    decideFate.withImplementation(
      () => fate,
      () => pass(100),
    );
    expect(pass(2200)).toBe(0);
  });
});

it('a lease ends, and not early, although the leader changes every 300 ms', () => {
  const { elect, pass } = startLeader();
  let lastedMs = 300;
  for (; pass(300) === 1 && lastedMs < 60_000; lastedMs += 300) elect();
  expect(lastedMs).toBeGreaterThan(5000);
  expect(lastedMs).toBeLessThan(10_000);
});

it('a re-elected leader retries an expiry that was not committed before the election', () => {
  const { elect, pass } = startLeader();
  pass(5000);
  pass(100, { commits: false });
  elect();
  expect([pass(5000), pass(100)]).toEqual([1, 0]);
});

it('a lease that is kept alive adds one entry after an election, and ends a TTL after its last renewal', () => {
  const { state, elect, pass, renew } = startLeader();
  elect();
  expect(renew()).toBe('log');
  const { appliedIndex } = state;
  for (let i = 0; i < 100; i += 1) expect([pass(4000), renew()]).toEqual([1, 'memory']);
  expect(state.appliedIndex).toBe(appliedIndex);
  pass(1000);
  expect(state.stateMachine.keys.leases.measure('1')).toEqual({ ttlMs: 5000, remainingMs: 4000 });
  expect([pass(4000), pass(100)]).toEqual([1, 0]);
});

it.each([300, 2000, 4000, 60_000])(
  'renewals in memory count once if the leader then changes every %i ms',
  (termMs) => {
    const { apply, elect, pass, renew } = startLeader();
    for (let i = 0; i < 10; i += 1) expect([pass(4000), renew()]).toEqual([1, 'memory']);
    // This entry takes the time in the log far beyond the stored due time of the lease.
    apply({ type: 'lease', action: 'revoke', id: '404', nowMs: 40_000 });
    let lastedMs = 0;
    for (; lastedMs < 60_000; lastedMs += 100) {
      if (lastedMs % termMs === 0) elect();
      if (pass(100) === 0) break;
    }
    expect(lastedMs).toBeGreaterThanOrEqual(5000);
    expect(lastedMs).toBeLessThanOrEqual(5500);
  },
);

it('a lease whose expiry is in the log is not renewed in memory', () => {
  const { state, pass } = startLeader();
  pass(5000);
  pass(100, { commits: false });
  expect([
    state.stateMachine.keys.leases.keepAlive(['1']),
    pass(100),
    state.stateMachine.keys.leases.keepAlive(['1']),
  ]).toEqual([[null], 0, [0]]);
});

it('a lease that is granted again under the same id has none of its earlier renewals', () => {
  const { apply, grant, pass, renew } = startLeader();
  pass(1000);
  renew();
  apply({ type: 'lease', action: 'revoke', id: '1' });
  grant('1', 2000);
  expect([pass(2000), pass(100)]).toEqual([1, 0]);
});

it('a lease expires although its grant took longer than its TTL to be applied', () => {
  const { apply, pass } = startLeader();
  const grant = { type: 'lease', action: 'grant', id: '2', ttlMs: 2000, nowMs: 0 } as const;
  pass(2500);
  apply(grant);
  expect([pass(2000), pass(100)]).toEqual([2, 1]);
});

it('an inherited lease that is never renewed adds few entries', () => {
  const { state, elect, grant, pass } = startLeader(0);
  grant('1', 1e9);
  elect();
  pass(3_600_000, { stepMs: 500 });
  expect(state.appliedIndex).toBeLessThan(100);
});

it('the leader lists leases in the order in which they expire, and stores nothing for them afterwards', () => {
  const { state, elect, pass, renew } = startLeader(3);
  pass(1000);
  renew('1');
  expect(runToEnd(state.stateMachine.keys.leases.list(() => true)).names).toEqual(['2', '3', '1']);
  elect();
  renew('2');
  pass(5100);
  expect([...state.items.scan('lease')].map(([name]) => name)).toEqual(['lease-clock', 'lease-count']);
});

it('a short lease ends before a longer one that was granted earlier', () => {
  const { grant, pass } = startLeader();
  pass(1000);
  grant('2', 2000);
  expect([pass(2000), pass(100)]).toEqual([2, 1]);
});

it('an election reads the same number of items with any number of leases', () => {
  const [few, many] = [1, SOAK ? 150_000 : 300].map((count) => {
    const { state, elect, pass } = startLeader(count);
    const reads = vi.spyOn(state.items, 'get');
    elect();
    pass(1000);
    return reads.mock.calls.length;
  });
  expect(many).toBe(few);
});

it('leases that are due together expire in batches', () => {
  const { pass } = startLeader(MAX_OPEN_EXPIRIES + 7);
  expect([pass(5100), pass(100)]).toEqual([7, 0]);
});

it('an expiry for which a disk has no space delays no other, and is proposed again', () => {
  const { apply, grant, limits, pass } = startLeader();
  apply({ type: 'write', key: 'a', value: 1, lease: '1' });
  grant('2', 6000);
  limits.deletionLimit = 0;
  expect(pass(6100)).toBe(1);
  limits.deletionLimit = Number.MAX_SAFE_INTEGER;
  expect(pass(2000)).toBe(0);
});

it('a lease with too many keys is logged once, and counted again only after minutes', () => {
  const { state, notices, pass } = startLeader();
  const scans = vi.spyOn(state.stateMachine.keys.leases, 'listKeys').mockImplementation(function* () {
    yield 1;
    return { names: new Array(1_000_000), hasMore: true };
  });
  expect(pass(300_000)).toBe(1);
  expect(scans).toHaveBeenCalledTimes(2);
  expect(notices).toEqual([expect.stringContaining('the lease 1 cannot expire')]);
  scans.mockRestore();
  expect(pass(200_000)).toBe(0);
});

it('a recovery, which may have lost renewals, starts each TTL again', () => {
  const { apply, pass } = startLeader();
  pass(4000);
  for (const op of planRecovery([], 1000)) apply(op);
  expect([pass(5000), pass(100)]).toEqual([1, 0]);
});
