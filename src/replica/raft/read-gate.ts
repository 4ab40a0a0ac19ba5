import type { RaftContext } from '../../../machines/raft/context.ts';
import { termAt } from '../../../machines/raft/log.ts';
import { isMember } from '../../../machines/raft/membership.ts';
import { isRecovering } from '../../../machines/raft/recovery.ts';
import type { ReplicatedState } from './replicated-state.ts';

/** Why a node may not serve reads from its own state. */
export type ReadObstacle =
  /** The node was removed, or has not been added yet. */
  | 'notMember'
  /** The node has started with an empty disk, and is receiving the data. */
  | 'recovering'
  /** The node has not caught up since it started. Until then it has only the state of its last checkpoint. */
  | 'starting'
  /** The cluster has loaded a part of a backup. */
  | 'restoring';

/** The errors for the obstacles that are not worth waiting for. Each text follows the name of the node. */
export const READ_REFUSALS = {
  notMember: 'is not a member of the cluster; add it, or ask another node',
  recovering: 'is still receiving the data of the cluster; ask another node',
} as const;

/** The term of a leader, and its commit index. */
type LeaderPosition = { readonly term: number; readonly commitIndex: number };

/**
 * Decides whether a node may serve reads without asking the leader. A session's token alone does not decide that: a
 * new session has the token 0, which an empty node has applied, too.
 *
 * The gate opens when the node has caught up with a leader once. It stays open during elections and partitions.
 */
export class ReadGate {
  readonly #state: ReplicatedState;
  readonly #getRaftContext: () => RaftContext;
  /**
   * The position that the node must have applied. It is fixed at the first contact, so that further writes cannot
   * postpone it.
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
    // A leader sends its data only to members, and the membership that says so may be the last part to arrive.
    if (isRecovering(context) && context.leader !== null) return 'recovering';
    if (target === 'removed' || !isMember(context.membership, context.settings.id)) return 'notMember';
    if (isRecovering(context)) return 'recovering';
    if (target === 'unknown' || !this.#hasApplied(target)) return 'starting';
    return this.#state.stateMachine.isRestoring ? 'restoring' : null;
  }

  /** Records a leader's position. Call it after Raft has handled an `append.request`, and when this node is elected. */
  followLeader({ term, commitIndex }: LeaderPosition): void {
    const context = this.#getRaftContext();
    if (term !== context.term) return;
    if (isRecovering(context) || !isMember(context.membership, context.settings.id))
      this.#catchUpTarget = 'unknown';
    else if (typeof this.#catchUpTarget === 'string') this.#catchUpTarget = { term, commitIndex };
  }

  /**
   * Closes the gate until a leader contacts this node again. A node that has missed its removal cannot learn of it from
   * its log.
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
