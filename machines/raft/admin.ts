import type { Membership } from './types.ts';

/** Asks for the members of the cluster, and how much of the log each of them has. */
export type MembersOperation = {
  readonly type: 'members';
  /**
   * The receiving node responds at once, from what it knows. Otherwise the leader responds, after a majority has
   * confirmed that it leads.
   */
  readonly local: boolean;
};

/** Changes the members of the cluster. The lists are sorted, and no node is in two of them. */
export type ChangeMembersOperation = {
  readonly type: 'change_members';
  /** Learners that become voters. */
  readonly add: readonly string[];
  /** Nodes that become learners: they receive the log and do not vote. */
  readonly learners: readonly string[];
  readonly remove: readonly string[];
  /** The change applies only if the members have not changed after this index of the log; null for no condition. */
  readonly ifIndex: number | null;
};

/** Makes another node the leader. */
export type TransferLeadershipOperation = { readonly type: 'transfer_leadership'; readonly to: string };

/** Requests that a node sends to a leader only once, because the leader could not detect a copy in time. */
export type AtMostOnceOperation = ChangeMembersOperation | TransferLeadershipOperation;

/** The requests of operators. */
export type AdminOperation = MembersOperation | AtMostOnceOperation;

/** The outcome of a successful `AdminOperation`. */
export type AdminOutcome =
  | {
      readonly type: 'members_ok';
      readonly membership: Membership;
      readonly leader: string | null;
      /** The index of the log entry with this membership. */
      readonly index: number;
      /** The last index that each member has, as far as the leader knows; empty if this node does not lead. */
      readonly match: { readonly [node: string]: number };
      /** Members that have lost log entries and do not count now, as far as this node knows; left out for none. */
      readonly recovering?: readonly string[];
    }
  | { readonly type: 'change_members_ok'; readonly membership: Membership; readonly index: number }
  | { readonly type: 'transfer_leadership_ok' };

/** Whether this operation may be sent to a leader only once. */
export function isAtMostOnce(op: { readonly type: string }): op is AtMostOnceOperation {
  return op.type === 'change_members' || op.type === 'transfer_leadership';
}

/** Whether Raft itself responds to this request, without its state machine. */
export function isAdminOperation(op: { readonly type: string }): op is AdminOperation {
  return op.type === 'members' || isAtMostOnce(op);
}
