import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Entry } from '../../../machines/raft/events.ts';
import {
  clusterAt,
  followLog,
  isQuorum,
  isQuorumLost,
  isSoleVoter,
  isVoter,
  membershipOf,
  membersOf,
  reachedByQuorum,
} from '../../../machines/raft/membership.ts';
import type { Membership } from '../../../machines/raft/types.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 11 });

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
const some = (minLength: number) => fc.subarray(NAMES, { minLength });

const membership: fc.Arbitrary<Membership> = fc
  .tuple(some(1), fc.oneof(fc.constant<string[]>([]), some(1)), some(0))
  .map(([voters, outgoing, others]) => ({
    voters,
    outgoing,
    learners: others.filter((name) => !voters.includes(name) && !outgoing.includes(name)),
  }));

const most = (nodes: readonly string[], agreeing: readonly string[]) =>
  2 * nodes.filter((node) => agreeing.includes(node)).length > nodes.length;

describe('a quorum', () => {
  it('is more than half of the voters and, while the membership is joint, more than half of the outgoing voters', async () => {
    await fc.assert(
      fc.property(membership, some(0), (members, agreeing) => {
        const { voters, outgoing } = members;
        const expected = most(voters, agreeing) && (outgoing.length === 0 || most(outgoing, agreeing));
        expect(isQuorum(members, (node) => agreeing.includes(node))).toBe(expected);
      }),
    );
  });

  it('is lost exactly when the remaining nodes cannot form one', async () => {
    await fc.assert(
      fc.property(membership, some(0), (members, refusing) => {
        const isLeft = (node: string) => !refusing.includes(node);
        expect(isQuorumLost(members, (node) => refusing.includes(node))).toBe(!isQuorum(members, isLeft));
      }),
    );
  });

  it('of a joint membership shares a node with every quorum of the old one and of the new one (4.3)', async () => {
    await fc.assert(
      fc.property(some(1), some(1), some(0), (voters, outgoing, nodes) => {
        fc.pre(isQuorum({ voters, outgoing, learners: [] }, (node) => nodes.includes(node)));
        // If a quorum of either membership had no node in common with these nodes, the remaining nodes would
        // be a quorum.
        for (const single of [membershipOf(voters), membershipOf(outgoing)]) {
          expect(isQuorum(single, (node) => !nodes.includes(node))).toBe(false);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('determines the highest index that all its members have reached, and ignores learners', async () => {
    const reached = fc.dictionary(fc.constantFrom(...NAMES), fc.nat({ max: 9 }));
    await fc.assert(
      fc.property(membership, reached, (members, numbers) => {
        const of = (node: string) => numbers[node] ?? 0;
        const highest = Array.from({ length: 10 }, (_, number) => number).findLast((number) =>
          isQuorum(members, (node) => of(node) >= number),
        );
        expect(reachedByQuorum(members, of)).toBe(highest);
        const withLearnersAhead = (node: string) => (isVoter(members, node) ? of(node) : 99);
        expect(reachedByQuorum(members, withLearnersAhead)).toBe(highest);
      }),
    );
  });

  it('is a single node exactly when that node is the only voter', async () => {
    await fc.assert(
      fc.property(membership, fc.constantFrom(...NAMES), (members, node) => {
        expect(isSoleVoter(members, node)).toBe(
          isQuorum(members, (other) => other === node) &&
            membersOf({ ...members, learners: [] }).length === 1,
        );
      }),
    );
  });
});

describe('the membership of a log', () => {
  const entry = (term: number, members: Membership | null): Entry => ({
    term,
    op: members === null ? null : { type: 'members', membership: members },
    origin: null,
    number: 0,
    bytes: 60,
  });
  const entries = fc.array(fc.option(membership, { freq: 2 }), { maxLength: 6 });

  it('is the latest one in the log, after any appends and truncations', async () => {
    const actions = fc.array(fc.tuple(fc.nat({ max: 20 }), entries), { maxLength: 8 });
    await fc.assert(
      fc.property(membership, actions, (first, steps) => {
        let log: Entry[] = [];
        let cluster = clusterAt('a', 0, first);
        for (const [cut, appended] of steps) {
          const kept = Math.min(cut, log.length);
          const after = appended.map((members) => entry(1, members));
          log = [...log.slice(0, kept), ...after];
          cluster = followLog('a', cluster.memberships, kept, after) ?? cluster;
          const all = log.flatMap(({ op }, i) =>
            op?.type === 'members' ? [{ index: i + 1, membership: op.membership }] : [],
          );
          expect(cluster.memberships).toEqual([{ index: 0, membership: first }, ...all]);
          expect(cluster.membership).toEqual(all.at(-1)?.membership ?? first);
          expect(cluster.peers).toEqual(
            NAMES.filter((name) => name !== 'a' && membersOf(cluster.membership).includes(name)),
          );
        }
      }),
    );
  });

  it('does not change when neither the truncated nor the appended entries contain one', () => {
    const { memberships } = clusterAt('a', 0, membershipOf(['a', 'b']));
    const [joined] = [followLog('a', memberships, 3, [entry(1, membershipOf(['a', 'b', 'c']))])];
    expect(joined?.memberships.map(({ index }) => index)).toEqual([0, 4]);
    expect(followLog('a', joined?.memberships ?? [], 4, [entry(2, null)])).toBeNull();
    expect(followLog('a', joined?.memberships ?? [], 3, [])?.membership.voters).toEqual(['a', 'b']);
  });
});
