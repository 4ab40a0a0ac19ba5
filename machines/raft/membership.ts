import { sameJson } from '../util/json.ts';
import type { ChangeMembersOperation } from './admin.ts';
import type { Entry, MembershipOperation } from './events.ts';
import { isLost, majority, reachedByMajority } from './quorum.ts';
import type { Membership, MembershipAt } from './types.ts';

/**
 * This file defines the members of a cluster, and which of them make a quorum (thesis chapter 4). While the voters
 * change, every decision needs a majority of the old voters and a majority of the new ones (joint consensus, section
 * 4.3). So the two groups cannot decide differently.
 */

/**
 * The fields of `RaftContext` that describe the cluster: the current membership, the other members, and all memberships
 * in the log. They always change together.
 */
export type Cluster = {
  readonly membership: Membership;
  readonly peers: readonly string[];
  readonly memberships: readonly MembershipAt[];
};

const NO_NODES: readonly string[] = [];

/** A membership with these voters and no learners. */
export function membershipOf(voters: readonly string[]): Membership {
  return { voters: voters.slice().sort(), outgoing: NO_NODES, learners: NO_NODES };
}

/** Whether the cluster is in joint consensus. */
export function isJoint({ outgoing }: Membership): boolean {
  return outgoing.length > 0;
}

/** Whether the node is an old or a new voter. */
export function isVoter({ voters, outgoing }: Membership, node: string): boolean {
  return voters.includes(node) || outgoing.includes(node);
}

/** Whether the node is a voter or a learner. */
export function isMember(membership: Membership, node: string): boolean {
  return isVoter(membership, node) || membership.learners.includes(node);
}

/** Old and new voters, sorted. */
export function allVoters({ voters, outgoing }: Membership): readonly string[] {
  return outgoing.length === 0 ? voters : union(voters, outgoing);
}

/** Voters and learners, sorted. */
export function membersOf(membership: Membership): readonly string[] {
  return union(allVoters(membership), membership.learners);
}

/** Whether the node is the only voter. */
export function isSoleVoter({ voters, outgoing }: Membership, node: string): boolean {
  return voters.length === 1 && voters[0] === node && outgoing.every((other) => other === node);
}

/**
 * Whether the nodes for which `agrees` holds can decide: a majority of the voters and, in joint consensus, also one
 * of the outgoing voters.
 */
export function isQuorum({ voters, outgoing }: Membership, agrees: (node: string) => boolean): boolean {
  return isMajority(voters, agrees) && (outgoing.length === 0 || isMajority(outgoing, agrees));
}

/** Whether so many voters have refused that no quorum is left. */
export function isQuorumLost({ voters, outgoing }: Membership, refuses: (node: string) => boolean): boolean {
  return (
    isLost(countNodes(voters, refuses), voters.length) ||
    (outgoing.length > 0 && isLost(countNodes(outgoing, refuses), outgoing.length))
  );
}

/**
 * Returns the highest value that a quorum has reached, where a value is a match index or a ReadIndex round.
 * @param reached the number that a voter has reached
 * @returns in joint consensus, the lower one of the two majorities
 */
export function reachedByQuorum({ voters, outgoing }: Membership, reached: (node: string) => number): number {
  const byVoters = reachedByMajority(voters.map(reached));
  return outgoing.length === 0 ? byVoters : Math.min(byVoters, reachedByMajority(outgoing.map(reached)));
}

/**
 * The membership after a change. If voters change, it is joint with the current one (thesis section 4.3). Learners
 * change at once.
 *
 * @param membership one that is not joint
 * @returns `membership` itself if the change changes nothing
 */
export function changeMembership(
  membership: Membership,
  { add, learners, remove }: ChangeMembersOperation,
): Membership {
  const { voters } = membership;
  const isKept = (node: string) => !remove.includes(node);
  const nextVoters = union(voters, add).filter(isKept);
  const nextLearners = union(membership.learners, learners).filter(
    (node) => isKept(node) && !nextVoters.includes(node),
  );
  const isSameVoters = sameJson(voters, nextVoters);
  if (isSameVoters && sameJson(membership.learners, nextLearners)) return membership;
  return { voters: nextVoters, outgoing: isSameVoters ? NO_NODES : voters, learners: nextLearners };
}

/** A cluster with this membership, which takes effect at `index`. */
export function clusterAt(id: string, index: number, membership: Membership): Cluster {
  return clusterOf(id, [{ index, membership }]);
}

/**
 * Updates the membership after the end of the log has changed. The latest membership in the log counts, committed or
 * not (thesis section 4.1). So it takes effect when its entry is appended, and the earlier one returns if that entry
 * is truncated.
 *
 * @param keptThrough the last index that was not truncated
 * @param appended the entries after it
 * @returns null if the membership stays the same
 */
export function followLog(
  id: string,
  memberships: readonly MembershipAt[],
  keptThrough: number,
  appended: readonly Entry[],
): Cluster | null {
  let changed: MembershipAt[] | null = null;
  if (memberships[memberships.length - 1]!.index > keptThrough) {
    changed = memberships.filter(({ index }, i) => i === 0 || index <= keptThrough);
  }
  for (let i = 0; i < appended.length; i += 1) {
    const op = appended[i]!.op;
    if (!isMembershipOperation(op)) continue;
    changed ??= memberships.slice();
    changed.push({ index: keptThrough + 1 + i, membership: op.membership });
  }
  return changed === null ? null : clusterOf(id, changed);
}

/** The membership as of `index`, which is not before the first one. */
export function membershipAt(memberships: readonly MembershipAt[], index: number): Membership {
  let found = memberships[0]!;
  for (const candidate of memberships) if (candidate.index <= index) found = candidate;
  return found.membership;
}

/**
 * Drops the memberships that compaction up to `base` makes obsolete. The one in effect at `base` and later ones stay.
 */
export function sinceBase(memberships: readonly MembershipAt[], base: number): readonly MembershipAt[] {
  return memberships.filter((_, i) => {
    const next = memberships[i + 1];
    return next === undefined || next.index > base;
  });
}

function clusterOf(id: string, memberships: readonly MembershipAt[]): Cluster {
  const { membership } = memberships[memberships.length - 1]!;
  return { membership, peers: membersOf(membership).filter((node) => node !== id), memberships };
}

function isMajority(nodes: readonly string[], agrees: (node: string) => boolean): boolean {
  return countNodes(nodes, agrees) >= majority(nodes.length);
}

function countNodes(nodes: readonly string[], holds: (node: string) => boolean): number {
  let total = 0;
  for (const node of nodes) if (holds(node)) total += 1;
  return total;
}

function union(some: readonly string[], others: readonly string[]): readonly string[] {
  return others.length === 0 ? some : [...new Set([...some, ...others])].sort();
}

/** Whether an entry with this operation changes the membership. */
export function isMembershipOperation(op: Entry['op']): op is MembershipOperation {
  return op?.type === 'members';
}
