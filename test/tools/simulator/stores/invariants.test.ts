import { describe, expect, it } from 'vitest';
import type { WriteOperation } from '../../../../machines/operations.ts';
import { createRaftContext, type RaftContext } from '../../../../machines/raft/context.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { NO_BASE } from '../../../../machines/raft/log.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import {
  disjointQuorums,
  Invariants,
  type RaftView,
} from '../../../../src/tools/simulator/stores/invariants.ts';

const VOTERS = ['n1', 'n2', 'n3'];

/** Each invariant gets a state that violates only that invariant, so a check that never fails is detected. */

function entry(term: number, number: number): Entry {
  const origin = { node: 'n1', incarnation: 1, floor: 1 };
  return { term, op: { type: 'write', key: 'x', value: number }, origin, number, bytes: 10 };
}

const NOTHING = { checkpoint: null, incoming: null, votedFor: null };

function context(term: number, entries: readonly Entry[], commitIndex = 0, base = NO_BASE): RaftContext {
  const checkpoint = base.index === 0 ? null : { ...base, membership: membershipOf(VOTERS) };
  const restored = { ...NOTHING, term, entries, base, checkpoint };
  const fresh = createRaftContext({ input: { id: 'n1', voters: VOTERS, seed: 1, restored } });
  return { ...fresh, commitIndex };
}

function follower(term: number, entries: readonly Entry[], appliedIndex = 0): RaftView {
  return {
    context: context(term, entries, appliedIndex),
    isLeader: false,
    appliedIndex,
    values: () =>
      new Map(
        entries.slice(0, appliedIndex).map(({ op }, i) => ['kv/x', [i + 1, (op as WriteOperation).value]]),
      ),
  };
}

function leader(term: number, entries: readonly Entry[], appliedIndex = 0): RaftView {
  return { ...follower(term, entries, appliedIndex), isLeader: true };
}

/** A follower whose log begins after all of `gone`, of which it holds this value. */
function compacted(term: number, gone: readonly Entry[], value: number): RaftView {
  const base = { index: gone.length, term: gone.at(-1)?.term ?? 0 };
  return {
    context: context(term, [], base.index, base),
    isLeader: false,
    appliedIndex: base.index,
    values: () => new Map([['kv/x', [value, value]]]),
  };
}

/** Lets a node that has applied nothing yet apply these. */
function apply(invariants: Invariants, name: string, term: number, entries: readonly Entry[]): void {
  invariants.check(name, follower(term, entries));
  invariants.check(name, follower(term, entries, entries.length));
}

function member(term: number, membership: Membership): Entry {
  return { term, op: { type: 'members', membership }, origin: null, number: 0, bytes: 10 };
}

describe('the invariants of a simulation', () => {
  it('detect two leaders in one term', () => {
    const invariants = new Invariants();
    invariants.check('n1', leader(3, []));
    invariants.check('n2', leader(4, []));
    expect(() => invariants.check('n3', leader(3, []))).toThrow(/Election Safety.*n1 and n3/);
  });

  it('accept a late winner of an election that lacks an entry which a later term has committed', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 3, [entry(1, 1), entry(3, 2)]);
    invariants.check('n2', leader(2, []));
    expect(() => invariants.check('n3', leader(4, []))).toThrow(/Leader Completeness/);
  });

  it('detect two different entries with the same index and term', () => {
    const invariants = new Invariants();
    invariants.check('n1', follower(1, [entry(1, 1)]));
    expect(() => invariants.check('n2', follower(1, [entry(1, 2)]))).toThrow(/Log Matching/);
  });

  it('detect logs that match at an index but differ before it', () => {
    const invariants = new Invariants();
    invariants.check('n1', follower(2, [entry(1, 1), entry(2, 2)]));
    expect(() => invariants.check('n2', follower(2, [entry(2, 9), entry(2, 2)]))).toThrow(/Log Matching/);
  });

  it('detect two nodes that apply different entries at one index', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 1, [entry(1, 1)]);
    expect(() => apply(invariants, 'n2', 2, [entry(2, 2)])).toThrow(/State Machine Safety/);
  });

  it('detect a leader that lacks committed entries', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 1, [entry(1, 1)]);
    expect(() => invariants.check('n2', leader(2, []))).toThrow(/Leader Completeness/);
  });

  it('detect a commit index that decreases', () => {
    const invariants = new Invariants();
    invariants.check('n1', { ...follower(1, [entry(1, 1)]), context: context(1, [entry(1, 1)], 1) });
    expect(() => invariants.check('n1', follower(1, [entry(1, 1)]))).toThrow(/never goes back/);
  });

  it('allow a restarted node to relearn the commit index', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 1, [entry(1, 1)]);
    invariants.forget('n1');
    apply(invariants, 'n1', 1, [entry(1, 1)]);
    expect([invariants.committedCount, invariants.restores]).toEqual([1, 0]);
  });

  it('accept a snapshot whose registers match the log up to its index', () => {
    const entries = [entry(1, 1), entry(1, 2)];
    for (const [value, fault] of [
      [2, null],
      [1, /the state at an index/],
    ] as const) {
      const invariants = new Invariants();
      apply(invariants, 'n1', 1, entries);
      invariants.check('n2', follower(1, []));
      const install = () => invariants.check('n2', compacted(1, entries, value));
      if (fault === null) install();
      else expect(install).toThrow(fault);
      expect(invariants.restores).toBe(1);
    }
  });

  it('detect a restart from a checkpoint that differs from the applied state', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 1, [entry(1, 1), entry(1, 2)]);
    invariants.forget('n1');
    const wrong = { ...follower(1, [entry(1, 1), entry(1, 2)], 2), values: () => new Map([['"x"', 1]]) };
    expect(() => invariants.check('n1', wrong)).toThrow(/the state at an index/);
  });

  it('detect the compaction of an uncommitted entry', () => {
    const invariants = new Invariants();
    apply(invariants, 'n1', 1, [entry(1, 1)]);
    const { context: early, ...rest } = compacted(2, [entry(1, 1), entry(2, 2)], 1);
    expect(() => invariants.check('n2', { ...rest, context: early, appliedIndex: 1 })).toThrow(
      /committed entries are compacted/,
    );
  });

  it('detect two concurrent membership changes, but only in the log of a leader', () => {
    const three = { voters: VOTERS, outgoing: [], learners: [] };
    const changes = [
      member(1, { ...three, learners: ['n4'] }),
      member(1, { ...three, learners: ['n4', 'n5'] }),
    ];
    const invariants = new Invariants();
    invariants.check('n2', follower(1, changes));
    expect(() => invariants.check('n1', leader(1, changes))).toThrow(/one change of membership/);
  });

  it('detect successive memberships with disjoint quorums', () => {
    const [old, joint, next]: Membership[] = [
      { voters: ['n1', 'n2', 'n3'], outgoing: [], learners: [] },
      { voters: ['n3', 'n4', 'n5'], outgoing: ['n1', 'n2', 'n3'], learners: [] },
      { voters: ['n3', 'n4', 'n5'], outgoing: [], learners: [] },
    ] as never;
    const log = (...members: (Membership | undefined)[]) =>
      follower(
        1,
        members.map((one) => member(1, one!)),
      );
    new Invariants().check('n1', log(old, joint, next));
    expect(() => new Invariants().check('n1', log(old, next))).toThrow(/quorums of successive memberships/);
    expect(disjointQuorums(old!, next!)).not.toBeNull();
    expect(disjointQuorums(old!, joint!)).toBeNull();
  });
});

it('remembers a crashed leader whose term was durable, also after the loss of its disk', () => {
  const invariants = new Invariants();
  invariants.check('n1', leader(3, []));
  invariants.forget('n1', 3);
  invariants.check('n1', follower(0, []));
  invariants.forget('n1', 0);
  expect(() => invariants.check('n2', leader(3, []))).toThrow('Election Safety');
});
