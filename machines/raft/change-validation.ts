import { ERROR } from '../error-codes.ts';
import type { ErrorOutcome } from '../operations.ts';
import { invariant } from '../util/assert.ts';
import type { ChangeMembersOperation } from './admin.ts';
import type { RaftContext } from './context.ts';
import { lastIndex, termAt } from './log.ts';
import { changeMembership, isJoint, isVoter, membersOf } from './membership.ts';
import { isLost } from './quorum.ts';
import { isRecoverySettled, recoveringMembers } from './recovery.ts';
import type { Membership, MembershipAt } from './types.ts';

/**
 * This file decides whether a leader accepts a membership change or a leadership transfer, and words the error for the
 * operator if it does not.
 */

/** The maximum number of voters and learners. Each member slows writes, so a request for more is probably a mistake. */
export const MAX_MEMBERS = 50;

/** Checks whether the leader can make a change of members now. Returns the first refusal, or null if it can. */
export function validateChange(context: RaftContext, change: ChangeMembersOperation): ErrorOutcome | null {
  return (
    checkLeaderIsReady(context) ??
    checkIfIndex(context, change) ??
    checkNewMembership(context.membership, change) ??
    checkLearnersAreCaughtUp(context, change) ??
    checkNewMajority(context, change)
  );
}

/** Explains why the leader cannot transfer its leadership to the node `to`. The chart calls it only to refuse. */
export function explainTransferRefusal(context: RaftContext, to: string): ErrorOutcome {
  const { membership } = context;
  if (isVoter(membership, to)) {
    if (recoveringMembers(context).includes(to))
      return refuseTemporarily(`${to} is recovering; it can lead when it has the whole log`);
    const reason = checkLeaderIsReady(context);
    invariant(reason !== null, 'a leader that serves transfers its leadership to any voter', () => to);
    return reason;
  }
  const isLearner = membership.learners.includes(to);
  return refuse(
    isLearner
      ? `${to} is a learner; only a voter can lead`
      : `${to} is not a member; the members are ${formatNodes(membersOf(membership))}`,
  );
}

/** Returns a temporary refusal while the leader is new, is handing over, or has not completed an earlier change. */
function checkLeaderIsReady(context: RaftContext): ErrorOutcome | null {
  const { term, log, commitIndex, membership, memberships, transferee, settings } = context;
  if (transferee !== null)
    return refuseTemporarily(`${settings.id} is transferring its leadership to ${transferee}`);
  if (termAt(log, commitIndex) !== term) {
    return refuseTemporarily(
      `${settings.id} has just become the leader and has not committed an entry of its term yet`,
    );
  }
  const { index } = latestMembership(memberships);
  if (isJoint(membership)) {
    const { voters, outgoing } = membership;
    return refuseTemporarily(
      `a change is in progress, from ${formatNodes(outgoing)} to ${formatNodes(voters)} (index ${index})`,
    );
  }
  if (index > commitIndex) return refuseTemporarily(`a change is in progress (index ${index})`);
  const isLeaving = !isVoter(membership, settings.id);
  return isLeaving ? refuseTemporarily(`${settings.id} has been removed and is about to step down`) : null;
}

function checkIfIndex(
  { memberships }: RaftContext,
  { ifIndex }: ChangeMembersOperation,
): ErrorOutcome | null {
  const { index } = latestMembership(memberships);
  if (ifIndex === null || index <= ifIndex) return null;
  const text = `"if_index" is ${ifIndex}, but the members have changed at index ${index}`;
  return { type: 'error', code: ERROR.preconditionFailed, text };
}

function checkNewMembership(membership: Membership, change: ChangeMembersOperation): ErrorOutcome | null {
  const { voters, learners } = membership;
  for (const node of change.add) {
    if (voters.includes(node) || learners.includes(node)) continue;
    return refuse(`${node} is not a learner; add it to "learners" first, so that it can catch up`);
  }
  for (const node of change.learners) {
    if (voters.includes(node)) return refuse(`${node} is a voter; remove it before you add it as a learner`);
  }
  const newMembership = changeMembership(membership, change);
  if (newMembership.voters.length === 0)
    return refuse(`the change would remove every voter; at least one of ${formatNodes(voters)} must stay`);
  const size = membersOf({ ...newMembership, outgoing: [] }).length;
  return size <= MAX_MEMBERS
    ? null
    : refuse(`the change would make ${size} members; a cluster has at most ${MAX_MEMBERS}`);
}

/**
 * Refuses to promote a learner that is silent, is recovering, or is too far behind the leader's log. As a voter it
 * would delay commits until it had caught up (thesis section 4.2.1).
 */
function checkLearnersAreCaughtUp(
  context: RaftContext,
  { add }: ChangeMembersOperation,
): ErrorOutcome | null {
  const { membership, memberships, progress, log, commitIndex, settings } = context;
  for (const node of add) {
    const learner = progress[node];
    if (!membership.learners.includes(node) || learner === undefined) continue;
    if (!learner.active)
      return refuseTemporarily(`${node} does not respond to the leader, so it cannot become a voter now`);
    // A recovering node does not vote, so promoting it could leave the cluster without a majority.
    if (!isRecoverySettled(learner.recovery))
      return refuseTemporarily(`${node} cannot vote yet; it does not have the whole log of its cluster`);
    const requiredIndex = Math.max(
      commitIndex - settings.promotionLagEntries,
      latestMembership(memberships).index,
    );
    if (learner.match >= requiredIndex) continue;
    return refuseTemporarily(
      `${node} is too far behind to vote; it has the log up to index ${learner.match} of ${lastIndex(log)}`,
    );
  }
  return null;
}

/**
 * Refuses a change unless a majority of the new voters is available. The new voters take effect as soon as the leader
 * appends their entry. Without a majority of them, the cluster could commit nothing, not even a change that undoes this
 * one, and a recovering voter could never be readmitted. etcd has the same rule (`--strict-reconfig-check`).
 */
function checkNewMajority(context: RaftContext, change: ChangeMembersOperation): ErrorOutcome | null {
  const newMembership = changeMembership(context.membership, change);
  if (!isJoint(newMembership)) return null;
  const unavailableVoters = newMembership.voters.filter((node) => !canVote(context, node));
  if (!isLost(unavailableVoters.length, newMembership.voters.length)) return null;
  return refuseTemporarily(
    `the voters ${formatNodes(newMembership.voters)} would have no majority without ${formatNodes(unavailableVoters)}, which must first respond to the leader and catch up`,
  );
}

/**
 * Whether the leader knows that the node runs and has lost no entries. A `match` of 0 means that the node has not
 * acknowledged an entry to this leader yet.
 */
function canVote({ settings, progress }: RaftContext, node: string): boolean {
  if (node === settings.id) return true;
  const { active, wasActive, match, recovery } = progress[node]!;
  return (active || wasActive) && match > 0 && isRecoverySettled(recovery);
}

function latestMembership(memberships: readonly MembershipAt[]): MembershipAt {
  return memberships[memberships.length - 1]!;
}

function refuseTemporarily(text: string): ErrorOutcome {
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

function refuse(text: string): ErrorOutcome {
  return { type: 'error', code: ERROR.abort, text };
}

function formatNodes(nodes: readonly string[]): string {
  return nodes.join(', ');
}
