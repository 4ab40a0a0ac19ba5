import { expect, it } from 'vitest';
import type { LeaseOperation } from '../../../machines/operations.ts';
import type { RaftReplica } from '../../../src/replica/raft/raft-replica.ts';
import { ReplicatedState } from '../../../src/replica/raft/state-machine.ts';
import { LeaseTimer } from '../../../src/stores/raft/lease-timer.ts';

/** A leader with a lease of five seconds, whose clock and timer the test moves. */
function startLeader() {
  const state = new ReplicatedState();
  const context = { leader: 'n1', term: 1, settings: { id: 'n1' } };
  const proposed: LeaseOperation[] = [];
  const timers: (() => void)[] = [];
  let nowMs = 0;
  const timer = new LeaseTimer(
    { state, raft: { snapshot: { context } } } as RaftReplica,
    { nowMs: () => nowMs, timers: { set: (_name, _ms, fire) => timers.push(fire), clear() {} } },
    (op) => proposed.push(op),
  );
  const apply = (op: LeaseOperation | null) => {
    const number = state.appliedIndex + 1;
    state.apply(number, [
      { term: context.term, op, origin: { node: 'n1', incarnation: 1, floor: 1 }, number, bytes: 0 },
    ]);
    timer.update();
  };
  const pass = (ms: number, stepMs = 100) => {
    for (const endMs = nowMs + ms; nowMs < endMs; timers.pop()?.()) nowMs += stepMs;
    return proposed.splice(0);
  };
  apply({ type: 'lease', action: 'grant', id: '7', ttlMs: 5000 });
  return { context, leases: state.keys.leases, timers, apply, pass };
}

it('a pause of the leader, or a jump of its clock, does not use up a lease', () => {
  const { pass } = startLeader();
  expect([...pass(60_000, 60_000), ...pass(4400)]).toEqual([]);
  expect(pass(100)).toMatchObject([{ action: 'expire', id: '7' }]);
});

it("a new term gives a lease its whole TTL, and voids the old term's expiry", () => {
  const { context, leases, timers, apply, pass } = startLeader();
  const [late] = pass(5000) as [LeaseOperation];
  context.term = 2;
  apply(null);
  apply(late);
  expect([pass(4900), leases.list()]).toEqual([[], ['7']]);
  apply(pass(100)[0] as LeaseOperation);
  expect([pass(100), leases.list(), timers]).toEqual([[], [], []]);
});
