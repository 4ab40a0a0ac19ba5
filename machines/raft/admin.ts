import type { Membership } from './types.ts';

/** An operator's request for the members of the cluster, and for how much of the log each of them has. */
export type MembersOperation = {
  readonly type: 'members';
  /**
   * If true, the receiving node responds at once from its own state, which may be stale. Otherwise the leader responds,
   * after a majority has confirmed that it still leads.
   */
  readonly local: boolean;
};

/** An operator's request to change the members of the cluster. The lists are sorted, and no node is in two of them. */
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

/** An operator's request to make the node `to` the leader. */
export type TransferLeadershipOperation = { readonly type: 'transfer_leadership'; readonly to: string };

/**
 * These are the requests that a node forwards to the leader only once, and never retries. They take effect before any
 * log entry is applied, so the deduplication of applied entries would come too late for them.
 */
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
      /** The match index of each member, as far as the leader knows. It is empty if this node is not the leader. */
      readonly match: { readonly [node: string]: number };
      /**
       * The members that have lost log entries, and do not count towards a quorum until they have caught up. The list
       * has those that this node knows of, and is left out if there are none.
       */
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
