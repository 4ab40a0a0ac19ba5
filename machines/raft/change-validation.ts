import { invariant } from '../assert.ts';
import { type ChangeMembersOperation, ERROR, type Outcome } from '../operations.ts';
import type { RaftContext } from './context.ts';
import { lastIndex, termAt } from './log.ts';
import { changeMembership, isJoint, isVoter, membersOf } from './membership.ts';
import { isLost } from './quorum.ts';
import { isSettled, recoveringMembers } from './recovery.ts';
import type { Membership, MembershipAt } from './types.ts';

/** The reasons for which a leader refuses a change of members or a leadership transfer, as errors for the client. */

type Refusal = Extract<Outcome, { type: 'error' }>;

/** More nodes would make every write slower. A request for more is probably a mistake. */
export const MAX_MEMBERS = 50;

/** The first reason against a change; null if the leader can make it. */
export function rejectionOf(context: RaftContext, change: ChangeMembersOperation): Refusal | null {
  return (
    temporaryRejection(context) ??
    ifIndexRejection(context, change) ??
    changeRejection(context.membership, change) ??
    learnerRejection(context, change) ??
    majorityRejection(context, change)
  );
}

/** The reason against a leadership transfer to that node. */
export function rejectionOfTransfer(context: RaftContext, to: string): Refusal {
  const { membership } = context;
  if (isVoter(membership, to)) {
    if (recoveringMembers(context).includes(to))
      return refuseForNow(`${to} has lost log entries; it can lead when it has all of them again`);
    const reason = temporaryRejection(context);
    invariant(reason !== null, 'a leader that serves transfers its leadership to any voter', () => to);
    return reason;
  }
  const isLearner = membership.learners.includes(to);
  return refuse(
    isLearner
      ? `${to} is a learner; only a voter can lead`
      : `${to} is not a member; the members are ${list(membersOf(membership))}`,
  );
}

/** The reason for which no change is possible at the moment. */
function temporaryRejection(context: RaftContext): Refusal | null {
  const { term, log, commitIndex, membership, memberships, transferee, settings } = context;
  if (transferee !== null)
    return refuseForNow(`${settings.id} is transferring its leadership to ${transferee}`);
  if (termAt(log, commitIndex) !== term) {
    return refuseForNow(
      `${settings.id} has just become the leader and has not committed an entry of its term yet`,
    );
  }
  const { index } = latest(memberships);
  if (isJoint(membership)) {
    const { voters, outgoing } = membership;
    return refuseForNow(
      `a change is in progress, from ${list(outgoing)} to ${list(voters)} (index ${index})`,
    );
  }
  if (index > commitIndex) return refuseForNow(`a change is in progress (index ${index})`);
  const isLeaving = !isVoter(membership, settings.id);
  return isLeaving ? refuseForNow(`${settings.id} has been removed and is about to step down`) : null;
}

function ifIndexRejection({ memberships }: RaftContext, { ifIndex }: ChangeMembersOperation): Refusal | null {
  const { index } = latest(memberships);
  if (ifIndex === null || index <= ifIndex) return null;
  const text = `"if_index" is ${ifIndex}, but the members have changed at index ${index}`;
  return { type: 'error', code: ERROR.preconditionFailed, text };
}

function changeRejection(membership: Membership, change: ChangeMembersOperation): Refusal | null {
  const { voters, learners } = membership;
  for (const node of change.add) {
    if (voters.includes(node) || learners.includes(node)) continue;
    return refuse(`${node} is not a learner; add it to "learners" first, so that it can catch up`);
  }
  for (const node of change.learners) {
    if (voters.includes(node)) return refuse(`${node} is a voter; remove it before you add it as a learner`);
  }
  const next = changeMembership(membership, change);
  if (next.voters.length === 0)
    return refuse(`the change would remove every voter; at least one of ${list(voters)} must stay`);
  const size = membersOf({ ...next, outgoing: [] }).length;
  return size <= MAX_MEMBERS
    ? null
    : refuse(`the change would make ${size} members; a cluster has at most ${MAX_MEMBERS}`);
}

/**
 * A voter that is far behind delays the cluster: commits may have to wait until it has caught up (thesis section
 * 4.2.1).
 */
function learnerRejection(context: RaftContext, { add }: ChangeMembersOperation): Refusal | null {
  const { membership, memberships, progress, log, commitIndex, settings } = context;
  for (const node of add) {
    const known = progress[node];
    if (!membership.learners.includes(node) || known === undefined) continue;
    if (!known.active)
      return refuseForNow(`${node} does not respond to the leader, so it cannot become a voter now`);
    // A voter that may not vote could leave the cluster without a majority.
    if (!isSettled(known.recovery))
      return refuseForNow(`${node} cannot vote yet; it does not have the whole log of its cluster`);
    const needed = Math.max(commitIndex - settings.promotionLagEntries, latest(memberships).index);
    if (known.match >= needed) continue;
    return refuseForNow(
      `${node} is too far behind to vote; it has the log up to index ${known.match} of ${lastIndex(log)}`,
    );
  }
  return null;
}

/**
 * New voters decide as soon as the leader appends them. Without a majority they could not even undo the change, and a
 * recovering voter could never be readmitted. etcd has the same rule (`--strict-reconfig-check`).
 */
function majorityRejection(context: RaftContext, change: ChangeMembersOperation): Refusal | null {
  const next = changeMembership(context.membership, change);
  if (!isJoint(next)) return null;
  const absent = next.voters.filter((node) => !canVote(context, node));
  if (!isLost(absent.length, next.voters.length)) return null;
  return refuseForNow(
    `the voters ${list(next.voters)} would have no majority without ${list(absent)}, which must first respond to the leader and catch up`,
  );
}

/** Whether the leader knows that the node runs and has lost no entries. A `match` of 0 means that it knows nothing. */
function canVote({ settings, progress }: RaftContext, node: string): boolean {
  if (node === settings.id) return true;
  const { active, wasActive, match, recovery } = progress[node]!;
  return (active || wasActive) && match > 0 && isSettled(recovery);
}

function latest(memberships: readonly MembershipAt[]): MembershipAt {
  return memberships[memberships.length - 1]!;
}

function refuseForNow(text: string): Refusal {
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

function refuse(text: string): Refusal {
  return { type: 'error', code: ERROR.abort, text };
}

function list(nodes: readonly string[]): string {
  return nodes.join(', ');
}
