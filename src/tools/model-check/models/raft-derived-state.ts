import type { Progress, RaftContext } from '../../../../machines/raft/context.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { termAt } from '../../../../machines/raft/log.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';

/**
 * The checks that the model checker and the simulator share. They use none of the chart's code for memberships, so a
 * bug in that code cannot hide itself.
 */

/** The latest membership in these entries. */
export function findMembership(entries: readonly Entry[]): Membership | undefined {
  const op = entries.findLast((entry) => entry.op?.type === 'members')?.op;
  return op?.membership as Membership | undefined;
}

/** Whether these nodes are a quorum: more than half of the voters and, in joint consensus, of the outgoing ones. */
export function isQuorumOf({ voters, outgoing }: Membership, nodes: readonly string[]): boolean {
  const isMajorityOf = (of: readonly string[]) =>
    of.filter((name) => nodes.includes(name)).length * 2 > of.length;
  return isMajorityOf(voters) && (outgoing.length === 0 || isMajorityOf(outgoing));
}

/**
 * Compares the fields that a node derives from its log with that log. This finds a wrong field at once, whereas the
 * write that it loses may need more elections than a search can afford.
 *
 * @param membershipAt reads the membership as of an index from the entries themselves
 * @throws InvariantViolation
 */
export function checkDerivedState(context: RaftContext, membershipAt: (index: number) => Membership): void {
  const { settings, log, commitIndex, membership, memberships, peers, leader, progress, snapshots } = context;
  const { id } = settings;
  const compare = (rule: string, index: number, found: Membership | undefined) => {
    const logged = membershipAt(index);
    // A node that joins does not know the first members.
    const isUnknown = found?.voters.length === 0 && logged === membershipAt(0);
    invariant(isUnknown || isSameMembership(logged, found), rule, () => ({ id, index, found, logged }));
  };
  // A node that has discarded its log keeps the members of its snapshot until the log has another membership.
  if (membership !== snapshots.discardedFor?.membership || log.length >= snapshots.discardedFor.index)
    compare('a node uses the latest membership in its log', log.length, membership);
  const committed = memberships.findLast(({ index }) => index <= commitIndex)?.membership;
  compare('a node remembers the committed membership', commitIndex, committed);
  const { checkpoint } = snapshots;
  if (checkpoint !== null) {
    const { index, term } = checkpoint;
    compare('a checkpoint has the members that are committed at its index', index, checkpoint.membership);
    invariant(term === termAt(log, index), 'a checkpoint has the term of its last entry', () => ({
      id,
      index,
      term,
    }));
  }

  const others = new Set([...membership.voters, ...membership.outgoing, ...membership.learners]);
  others.delete(id);
  const followers = leader === id ? Object.keys(progress) : peers;
  invariant(
    isSameSet([...others], peers) && isSameSet(peers, followers),
    'the peers of a node are the other members',
    () => ({ id, membership, peers, followers }),
  );
}

/** Checks that a quorum stands behind what a leader has decided in one step. @throws InvariantViolation */
export function checkQuorums(before: RaftContext, after: RaftContext): void {
  const { settings, leader, membership, progress, peers, commitIndex, reads } = after;
  if (leader !== settings.id) return;
  // Skip plain majorities. There, a wrong quorum soon causes visible harm, such as a stale read, which gives a clearer
  // trace.
  if (membership.outgoing.length + membership.learners.length === 0) return;
  const requireQuorum = (rule: string, agrees: (follower: Progress) => boolean) => {
    const nodes = [leader, ...peers.filter((peer) => agrees(progress[peer]!))];
    invariant(isQuorumOf(membership, nodes), rule, () => ({ nodes, membership }));
  };
  if (commitIndex > before.commitIndex)
    requireQuorum(
      'a leader commits only what a quorum has acknowledged',
      ({ match }) => match >= commitIndex,
    );
  const round = reads.round - reads.pending.length;
  if (round > before.reads.round - before.reads.pending.length)
    requireQuorum(
      'a leader serves only reads that a quorum has confirmed',
      ({ ackedRound }) => ackedRound >= round,
    );
}

function isSameMembership(one: Membership, other: Membership | undefined): boolean {
  const roles = ['voters', 'outgoing', 'learners'] as const;
  return other !== undefined && roles.every((role) => isSameSet(one[role], other[role]));
}

function isSameSet(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((name) => others.includes(name));
}
