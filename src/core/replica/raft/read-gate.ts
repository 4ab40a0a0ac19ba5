import type { RaftContext } from '../../../../machines/raft/context.ts';
import { termAt } from '../../../../machines/raft/log.ts';
import { isMember } from '../../../../machines/raft/membership.ts';
import { isRecovering } from '../../../../machines/raft/recovery.ts';
import type { ReplicatedState } from './replicated-state.ts';

/** Why a node may not serve reads from its own state. */
export type ReadObstacle =
  /** The node was removed, or has not been added yet. */
  | 'notMember'
  /** The node may have lost its log, for example because it started with an empty disk, and is receiving the data. */
  | 'recovering'
  /** The node has not caught up since it started. Until then it has only the state of its last checkpoint. */
  | 'starting'
  /** The cluster is in the middle of a restore, so its state holds only a part of the backup. */
  | 'restoring';

/**
 * The error messages for the cases in which a node refuses a local read instead of letting it wait, because the cause
 * will not pass soon. The caller puts the node's name before each text.
 */
export const READ_REFUSALS = {
  notMember: 'is not a member of the cluster; add it, or ask another node',
  recovering: 'is still receiving the data of the cluster; ask another node',
} as const;

/** The term of a leader, and its commit index. */
type LeaderPosition = { readonly term: number; readonly commitIndex: number };

/**
 * Decides whether a node may serve reads from its own state, without asking the leader. The gate opens when the node
 * has caught up with a leader once, and stays open during elections and partitions.
 *
 * Checking the session's token is not enough. A new session has the token 0, which even an empty node has applied.
 */
export class ReadGate {
  readonly #state: ReplicatedState;
  readonly #getRaftContext: () => RaftContext;
  /**
   * The leader's term and commit index that this node must reach before it serves local reads. The target is fixed at
   * the first contact with a leader, so that a steady stream of writes cannot keep moving it.
   */
  #catchUpTarget: LeaderPosition | 'unknown' | 'removed' = 'unknown';

  constructor(state: ReplicatedState, getRaftContext: () => RaftContext) {
    this.#state = state;
    this.#getRaftContext = getRaftContext;
  }

  /** The reason why the gate is closed; null if it is open. */
  get obstacle(): ReadObstacle | null {
    const context = this.#getRaftContext();
    const target = this.#catchUpTarget;
    // A node that is recovering from a leader counts as a member, even if its own log does not say so yet. A leader
    // sends data only to members, and the entry that adds this node may be the last to arrive.
    if (isRecovering(context) && context.leader !== null) return 'recovering';
    if (target === 'removed' || !isMember(context.membership, context.settings.id)) return 'notMember';
    if (isRecovering(context)) return 'recovering';
    if (target === 'unknown' || !this.#hasApplied(target)) return 'starting';
    return this.#state.stateMachine.isRestoring ? 'restoring' : null;
  }

  /**
   * Records the leader's term and commit index as the point that this node must catch up with, unless one is already
   * set. Call it after Raft has handled an `append.request`, and when this node is elected.
   */
  followLeader({ term, commitIndex }: LeaderPosition): void {
    const context = this.#getRaftContext();
    if (term !== context.term) return;
    if (isRecovering(context) || !isMember(context.membership, context.settings.id))
      this.#catchUpTarget = 'unknown';
    else if (typeof this.#catchUpTarget === 'string') this.#catchUpTarget = { term, commitIndex };
  }

  /**
   * Stops local reads until a leader contacts this node again, because a peer has reported that the node was removed. A
   * node that was cut off during its removal never finds that entry in its own log. Does nothing if it has a leader.
   */
  markRemoved(): void {
    if (this.#getRaftContext().leader === null) this.#catchUpTarget = 'removed';
  }

  #hasApplied({ term, commitIndex }: LeaderPosition): boolean {
    const { log } = this.#getRaftContext();
    const { appliedIndex } = this.#state;
    if (appliedIndex < commitIndex || appliedIndex < log.base.index) return false;
    // A new leader's commit index may be far behind until it has committed an entry of its own term (paper section 8).
    return termAt(log, appliedIndex) >= term;
  }
}
