import type { AdminOperation, AdminOutcome } from './admin.ts';
import type { RaftContext } from './context.ts';
import { isJoint } from './membership.ts';
import { recoveringMembers } from './recovery.ts';
import type { MembershipAt } from './types.ts';

/**
 * Responds to a `members` request, or a change or transfer that changes nothing. A leader adds how much of the log
 * each member has. The response contains only a membership that is certain to stay.
 */
export function membersReply(context: RaftContext, op: AdminOperation, appliedIndex: number): AdminOutcome {
  const { memberships, leader } = context;
  const { membership, index } = findDecidedMembership(memberships, appliedIndex);
  if (op.type === 'transfer_leadership') return { type: 'transfer_leadership_ok' };
  if (op.type !== 'members') return { type: 'change_members_ok', membership, index };
  const recovering = recoveringMembers(context);
  const reply = { type: 'members_ok', membership, leader, index, match: matchIndexes(context) } as const;
  return recovering.length === 0 ? reply : { ...reply, recovering };
}

/** The last index that each member has on its disk, as far as a leader knows; empty for all other nodes. */
export function matchIndexes(context: RaftContext): { readonly [node: string]: number } {
  const { leader, settings, ownLog, peers, progress } = context;
  if (leader !== settings.id) return {};
  const peerMatches = peers.map((peer) => [peer, progress[peer]?.match ?? 0] as const);
  return Object.fromEntries([[settings.id, ownLog.durableIndex], ...peerMatches]);
}

/**
 * Returns the latest membership that no future leader can undo. That is one whose entry is applied, or one that follows
 * a joint membership, because a leader ends joint consensus only after the joint entry is committed. The second case
 * matters for a removed node, which may never learn that its removal was committed.
 */
function findDecidedMembership(memberships: readonly MembershipAt[], appliedIndex: number): MembershipAt {
  const isDecided = ({ index }: MembershipAt, position: number) => {
    const previous = memberships[position - 1];
    return index <= appliedIndex || (previous !== undefined && isJoint(previous.membership));
  };
  return memberships.findLast(isDecided) ?? memberships[0]!;
}
