import { describe, expect, it, vi } from 'vitest';
import { ERROR, type LeaseOperation, type RenewLeasesOperation } from '../../../../machines/operations.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { planRecovery } from '../../../../src/replica/raft/disaster-recovery.ts';
import type { RaftReplica } from '../../../../src/replica/raft/raft-replica.ts';
import { ReplicatedState } from '../../../../src/replica/raft/state-machine.ts';
import { LeaseTimer, MAX_OPEN_EXPIRIES } from '../../../../src/server/stores/raft/lease-timer.ts';
import { SOAK } from '../../../support/more.ts';

/** What becomes of a proposal. One that times out may still be applied. */
type Fate = 'succeeds' | 'is refused' | 'is lost' | 'loses its response';

/** A leader with leases of five seconds, whose clock and timer the test moves. */
function startLeader(count = 1, decideFate = (): Fate => 'succeeds') {
  const state = new ReplicatedState();
  const { leases } = state.keys;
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
  const stamp = (op: LeaseOperation | RenewLeasesOperation) => ({ ...op, nowMs: leases.clock.read() });
  const timer: LeaseTimer = new LeaseTimer(
    { state, raft: { snapshot: { context } } } as RaftReplica,
    { nowMs: () => nowMs, timers: { set: (_name, _ms, fire) => timers.push(fire), clear() {} } },
    (op, done) => {
      const stamped = { ...stamp(op), ...limits };
      const fate = decideFate();
      const fail = (code: typeof ERROR.timeout | typeof ERROR.temporarilyUnavailable) =>
        done({ outcome: { type: 'error', code, text: fate }, index: null });
      if (fate === 'is refused') return fail(ERROR.temporarilyUnavailable);
      uncommitted.push((isStamped) => {
        const results = fate === 'is lost' ? [] : apply(isStamped ? stamped : op);
        if (fate === 'succeeds') results.map(done);
        else fail(ERROR.timeout);
      });
    },
    ({ text }) => notices.push(text),
  );
  /** Lets time pass, and returns the number of leases. */
  const pass = (ms: number, { stepMs = 100, commits = true } = {}) => {
    for (const endMs = nowMs + ms; nowMs < endMs; ) {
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
  return { state, timers, limits, notices, apply, grant, elect, pass };
}

it.each([
  ['is paused', { stepMs: 60_000 }],
  ['applies nothing', { commits: false }],
])("a minute in which the leader %s counts as only one second of a lease's TTL", (_, options) => {
  const { pass, timers } = startLeader();
  expect([pass(60_000, options), pass(4000), pass(200), pass(100), timers]).toEqual([1, 1, 0, 0, []]);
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
  expect([pass(0), pass(1000)]).toEqual([1, 0]);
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
  const scans = vi.spyOn(state.keys.leases, 'listKeys').mockImplementation(function* () {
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
