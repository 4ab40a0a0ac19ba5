import type { Json } from '../util/json.ts';

/** These types describe members, checkpoints and snapshots. The chart, the messages and the disk all use them. */

/** The members of the cluster. Each list is sorted, and has each node once. */
export type Membership = {
  /**
   * The voters. Every election and commit needs a majority of them. The list is empty only on a node that is joining a
   * cluster, and has not learnt its members yet.
   */
  readonly voters: readonly string[];
  /**
   * In joint consensus, the voters before the change: every decision also needs a majority of them. Otherwise empty.
   */
  readonly outgoing: readonly string[];
  /** Nodes that receive the log and do not vote. None of them is in the other lists. */
  readonly learners: readonly string[];
};

/** A membership, and the index of its entry in the log. */
export type MembershipAt = { readonly index: number; readonly membership: Membership };

/** The first entry of a term in a log. Its id identifies the run of the node that led the term: see `lineage.ts`. */
export type TermStart = readonly [term: number, index: number, id: number];

/**
 * A checkpoint is a copy of the applied state on disk, which allows the log up to its index to be truncated. This type
 * identifies one, and does not contain the state.
 */
export type Checkpoint = {
  /** The index of the last entry that was applied to the state. */
  readonly index: number;
  /** The term of that entry. */
  readonly term: number;
  /** The members as of that entry. */
  readonly membership: Membership;
  /** The first entries of the latest terms up to that entry, oldest first. Missing before format 26. */
  readonly lineage?: readonly TermStart[];
};

/**
 * A part of the applied state: a key, and a value that Raft does not look into. Two nodes may divide the same state
 * into different items, so a follower must get all chunks of a snapshot from one leader.
 */
export type StateItem = readonly [key: string, value: Json];

/**
 * A snapshot that a follower is receiving: the index and term of its checkpoint, the last key received (null for none),
 * and the term of the leader that sends it.
 */
export type IncomingSnapshot = {
  readonly index: number;
  readonly term: number;
  readonly after: string | null;
  readonly leaderTerm: number;
};

/**
 * Identifies an operator's request, and the node that has forwarded it to the leader of `term` and awaits the outcome.
 */
export type Requester = {
  readonly node: string;
  readonly term: number;
  readonly incarnation: number;
  /** The number of the request in that incarnation of the node. Copies have the same number. */
  readonly number: number;
};

/** The state that a node must keep on disk besides its log (paper figure 2). */
export type HardState = {
  readonly term: number;
  readonly votedFor: string | null;
  /** True while the node is recovering from lost log entries, so that a restart does not let it vote too early. */
  readonly recovering?: boolean;
};

/** The fields that a leader adds to an AppendEntries for a follower that has lost entries, or may have. */
export type RecoveryNotice = {
  /** The highest index that the follower had acknowledged. Set if the leader suspects that it lost entries. */
  readonly match?: number;
  /** The incarnation of the follower whose recovery is complete. Set once it has caught up, and may vote again. */
  readonly readmits?: number;
};
