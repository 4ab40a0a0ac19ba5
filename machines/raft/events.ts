import type { ErrorOutcome, Opaque } from '../operations.ts';
import type { AdminOperation, AdminOutcome, AtMostOnceOperation, ChangeMembersOperation } from './admin.ts';
import type { Checkpoint, HardState, Membership, RecoveryNotice, Requester, StateItem } from './types.ts';

/**
 * The events of the raft chart: the messages between nodes, timeouts, and requests. A message's body on the wire is
 * its event without `from`, which is the `src` of the envelope.
 */

/** One incarnation of a node. */
export type Incarnation = {
  readonly node: string;
  /** Differs each time the node starts. The numbers are not ordered. */
  readonly incarnation: number;
};

/**
 * Where requests come from: the node that received them from clients. A request may reach the leader more than once,
 * because nodes repeat requests and networks duplicate messages. All copies have the same origin and number, so they
 * are applied once (thesis section 6.3). The requests of one message share this object.
 */
export type Origin = Incarnation & {
  /** All requests with lower numbers are settled. The origin never sends them again. */
  readonly floor: number;
  /**
   * The incarnation of this node before this one. The log applies requests of a new incarnation only if they name the
   * latest. So a late message of an earlier one cannot take its place. Left out if there is none, and once the log has
   * requests of this incarnation.
   */
  readonly previous?: number;
};

/** Changes the members of the cluster. It takes effect as soon as it is in a node's log. */
export type MembershipOperation = { readonly type: 'members'; readonly membership: Membership };

/** An entry of the log. */
export type Entry = {
  /** The term of the leader that created it. */
  readonly term: number;
  /** A command of the state machine, or a membership; null for the no-op with which a leader begins its term. */
  readonly op: Opaque | MembershipOperation | null;
  /** Null for entries of the leader itself. */
  readonly origin: Origin | null;
  /** The number of the request at its origin, from 1. Without an origin 0, or a random number in the first entry. */
  readonly number: number;
  /** Its approximate size in a message. */
  readonly bytes: number;
};

/**
 * The fields of every message between nodes: the sender, and its current term.
 * @inline
 */
type Header = { readonly from: string; readonly term: number };

/** AppendEntries (paper figure 2). It is also the heartbeat, and confirms reads by `round` (thesis section 6.4). */
export type AppendRequest = Header &
  RecoveryNotice & {
    readonly type: 'append.request';
    readonly prevIndex: number;
    readonly prevTerm: number;
    readonly entries: readonly Entry[];
    readonly commitIndex: number;
    /** The round of reads that waits for a majority; 0 for none. */
    readonly round: number;
  };

/** The response to an AppendRequest, sent once the entries are durable. */
export type AppendResponse = Header & {
  readonly type: 'append.response';
  readonly success: boolean;
  /** On success, the last index up to which the logs are equal. Otherwise the `prevIndex` that did not match. */
  readonly index: number;
  /**
   * On failure, where the leader looks next: the term of the follower's entry at `prevIndex`, and the first index of
   * that term. If the follower's log is shorter, term 0 and the index after its last entry.
   */
  readonly conflict: { readonly term: number; readonly index: number } | null;
  /** The round of the request that this responds to. */
  readonly round: number;
  /** The follower's incarnation, if it has lost entries and does not have all of them again. */
  readonly recovering?: number;
  /** On failure, the index of the snapshot for which the follower has discarded its log, until its log reaches it. */
  readonly awaited?: number;
};

/**
 * A candidate with an empty log sends its incarnation, and each response repeats it. The candidate may have lost its disk,
 * and must not count late responses to an earlier incarnation. Left out otherwise.
 * @inline
 */
type Nonce = { readonly nonce?: number };

/** Asks whether the receiver would vote for the sender in the next term (thesis section 9.6). It uses up no vote. */
export type PreVoteRequest = Header &
  Nonce & {
    readonly type: 'prevote.request';
    readonly lastIndex: number;
    readonly lastTerm: number;
  };
/** The response to a PreVoteRequest. */
export type PreVoteResponse = Header &
  Nonce & {
    readonly type: 'prevote.response';
    readonly granted: boolean;
    /** The voter's incarnation, if it grants the pre-vote while it is recovering: in the first election of a cluster. */
    readonly recovering?: number;
  };

/** RequestVote (paper figure 2). */
export type VoteRequest = Header &
  Nonce & {
    readonly type: 'vote.request';
    readonly lastIndex: number;
    readonly lastTerm: number;
    /**
     * The leader itself asked for this election, so followers vote even though they have a live leader (thesis section
     * 4.2.3).
     */
    readonly transfer: boolean;
    /**
     * The `recovering` of the receiver's pre-vote. It proves that this request is meant for the receiver's current
     * incarnation, and is not a late copy from the first election.
     */
    readonly readmits?: number;
  };
/** The response to a VoteRequest, sent once the vote is durable. */
export type VoteResponse = Header & Nonce & { readonly type: 'vote.response'; readonly granted: boolean };

/** TimeoutNow (thesis section 3.10): the leader asks its successor to start an election at once. */
export type CampaignRequest = Header & { readonly type: 'campaign.request' };

/**
 * InstallSnapshot (paper figure 13): one chunk of the leader's checkpoint. The follower needs entries that the leader
 * has truncated. Chunks are addressed by key, so the follower can say where to continue after a restart.
 */
export type SnapshotRequest = Header & {
  readonly type: 'snapshot.request';
  readonly checkpoint: Checkpoint;
  /** The last key of the previous chunk; null for the first chunk. */
  readonly after: string | null;
  /** The items that follow `after`, in ascending order of their keys' code units. */
  readonly items: readonly StateItem[];
  /** The last key of this chunk; null for the last chunk. */
  readonly next: string | null;
  /** The round of reads that waits for a majority; 0 for none. */
  readonly round: number;
};

/** The response to a SnapshotRequest, sent once the chunk is durable. */
export type SnapshotResponse = Header & {
  readonly type: 'snapshot.response';
  /** The index and the term of the checkpoint that it is about. */
  readonly index: number;
  readonly snapshotTerm: number;
  /** If not done, the key after which to continue; null for the beginning. */
  readonly next: string | null;
  /** The follower has the whole snapshot: its log and state are the leader's up to `index`. */
  readonly done: boolean;
  /** The round of the request that this responds to. */
  readonly round: number;
  /** The follower's incarnation, if it has lost entries and does not have all of them again. */
  readonly recovering?: number;
};

/** Client requests that a node forwards to the leader of `term`. */
export type ForwardRequest = Header & {
  readonly type: 'forward.request';
  /** The entries to append. They are of that term. */
  readonly entries: readonly Entry[];
  /** The reads, which do not enter the log. */
  readonly reads: readonly QueuedRead[];
  /** The calls; left out for none. The cluster format fixes the field's name. */
  readonly actors?: readonly LeaderCall[];
  /** Reads or watches at the sender wait for entries to be applied, so it asks for each commit index at once. */
  readonly awaitsCommit?: true;
};

/**
 * A request that the leader's application executes outside the log. All its copies have the same origin and number, in
 * every term.
 */
export type LeaderCall = {
  readonly origin: Origin;
  readonly number: number;
  readonly op: Opaque;
  /**
   * How much of a node's time limit the request had used up when it was forwarded, in whole milliseconds: by waiting at
   * its origin, or because its client waits less.
   */
  readonly ageMs: number;
};

/**
 * An operator's request for the leader of `term`. It is sent only once, so a refusal is final. A change of members
 * takes effect before it is applied, which would be too late to detect a copy.
 */
export type AdminRequest = Header & {
  readonly type: 'admin.request';
  readonly incarnation: number;
  readonly floor: number;
  readonly number: number;
  readonly op: AtMostOnceOperation;
};

/**
 * The leader's response to a read of a large value. The node fetches the value once it has capacity for this many bytes, so
 * that heartbeats and small responses do not queue behind large values.
 */
export type LargeValue = { readonly type: 'read_large'; readonly bytes: number };

/** The leader's response to the node that has forwarded a request. */
export type LeaderOutcome = Opaque | LargeValue;

/** The outcome of a forwarded request, and the index at which it was applied or read. */
export type ForwardedOutcome = {
  readonly number: number;
  readonly index: number;
  readonly outcome: LeaderOutcome;
};

/** The outcomes of requests that were forwarded to the leader of `term`. */
export type ForwardResponse = Header & {
  readonly type: 'forward.response';
  readonly incarnation: number;
  readonly outcomes: readonly ForwardedOutcome[];
};

/**
 * Tells a node that its requests cannot be applied, because the log has requests of another incarnation of it. The node
 * then begins a new one, and sends them again.
 */
export type ForwardRefusal = Header & {
  readonly type: 'forward.refusal';
  /** The incarnation of the receiver whose requests were applied last. */
  readonly incarnation: number;
  /** The sender has applied the log up to this index. */
  readonly index: number;
};

/** The messages between nodes. */
export type PeerMessage =
  | AppendRequest
  | AppendResponse
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | CampaignRequest
  | SnapshotRequest
  | SnapshotResponse
  | ForwardRequest
  | ForwardResponse
  | ForwardRefusal
  | AdminRequest;

/** The messages that the raft chart handles. The others belong to the requests chart. */
export type RaftMessage = Exclude<
  PeerMessage,
  ForwardRequest | ForwardResponse | ForwardRefusal | AdminRequest
>;

/** A message as the chart emits it. Its node adds the sender. */
export type MessageBody<M extends PeerMessage = RaftMessage> = M extends PeerMessage
  ? Omit<M, 'from'>
  : never;

/** The events of the raft chart. */
export type RaftEvent =
  | RaftMessage
  /** A message has a later term. This event comes before the message itself. */
  | {
      readonly type: 'term.seen';
      readonly from: string;
      readonly term: number;
      readonly by: PeerMessage['type'];
      /** The message is a vote request of a leadership transfer. */
      readonly transfer: boolean;
    }
  /** A message has an earlier term. This event comes instead of the message. */
  | {
      readonly type: 'message.stale';
      readonly from: string;
      readonly term: number;
      readonly by: PeerMessage['type'];
    }
  /** No leader was heard for an election timeout, or no candidate has won within it. */
  | { readonly type: 'election.timeout' }
  /** It is time for the next heartbeat. */
  | { readonly type: 'heartbeat.timeout' }
  /** It is time for the leader to check that a majority has responded since the last check. */
  | { readonly type: 'quorum.timeout' }
  /** It is time to send the entries and commit indexes that the leader has postponed to form a larger batch. */
  | { readonly type: 'batch.timeout' }
  /** A leadership transfer has taken too long. */
  | { readonly type: 'transfer.timeout' }
  /** Client requests for the leader of `term`, from the node `from`, which may be this one; or that leader's own entries. */
  | {
      readonly type: 'requests.proposed';
      readonly from: string;
      readonly term: number;
      /** The entries to append. They are of that term. */
      readonly entries: readonly Entry[];
      readonly reads: readonly QueuedRead[];
      /** That node asks for each commit index at once. */
      readonly awaitsCommit?: true;
    }
  /** The log is durable up to its entry at `index`, which is of `term`. */
  | { readonly type: 'log.durable'; readonly index: number; readonly term: number }
  /** The node needs a checkpoint soon, to free disk space or memory, or to shorten its next start. */
  | { readonly type: 'checkpoint.requested' }
  /**
   * The checkpoint at `index` is durable. The more `stateBytes` it has, the longer the log may grow until the next one,
   * and the more of it a leader keeps for a follower that is down. With `freeBytes`, the node has a disk with that much
   * space. The log for followers is then limited to it, and evicted from memory. `freeBytesByPeer` has the space
   * that other nodes have last reported.
   */
  | {
      readonly type: 'checkpoint.durable';
      readonly index: number;
      readonly stateBytes?: number;
      readonly freeBytes?: number;
      readonly freeBytesByPeer?: { readonly [node: string]: number };
    }
  /** The checkpoint at `index` was not written, because the disk has no space for it. */
  | { readonly type: 'checkpoint.skipped'; readonly index: number }
  /** The disk no longer has the checkpoint that `to` is receiving. */
  | { readonly type: 'snapshot.unavailable'; readonly to: string }
  /** An operator wants `to` to lead. `by` is the node that gets the outcome. */
  | { readonly type: 'transfer.requested'; readonly to: string; readonly by?: Requester }
  /** An operator wants to change the members of the cluster. */
  | {
      readonly type: 'change.requested';
      readonly by: Requester;
      /** See `Origin`. */
      readonly floor: number;
      readonly change: ChangeMembersOperation;
    }
  /** All events that arrived together have been handled. The leader now sends one batch to each follower. */
  | { readonly type: 'turn.ended' };

/** A node has one timer of each name. Setting it again replaces it. */
export type TimerName = 'election' | 'heartbeat' | 'batch' | 'quorum' | 'transfer';

/** A read that waits at the leader. */
export type QueuedRead = {
  readonly origin: Origin;
  /** The number of the request at its origin. */
  readonly number: number;
  /** A change of members that changes nothing, and a transfer to the leader itself, are handled like reads. */
  readonly op: Opaque | AdminOperation;
  /** For a read of a large value: the number of bytes that the forwarding node has reserved for the response. */
  readonly bytes?: number;
  /** The read waits for a round, because its message does not confirm the leader: see `confirmForwarded`. */
  readonly needsRound?: true;
};

/** The effects of the raft chart. The node carries them out in order. */
export type RaftEffect =
  /** Send a message to the node `to`. */
  | { readonly type: 'send'; readonly to: string; readonly message: MessageBody }
  /** Make this durable, and respond with `log.durable` if it has entries. Effects that depend on it wait. */
  | {
      readonly type: 'persist';
      readonly hardState: HardState | null;
      /** `entries` replace the end of the log, from index `from` on. */
      readonly log: { readonly from: number; readonly entries: readonly Entry[] } | null;
      /** The identity of the cluster, which the node has just learnt. The chart itself never writes it. */
      readonly cluster?: string;
    }
  /**
   * Write the applied state in the background, and respond with `checkpoint.durable` or `checkpoint.skipped`. When this
   * effect is carried out, the entries up to `checkpoint.index` are applied, and no others.
   */
  | { readonly type: 'checkpoint'; readonly checkpoint: Checkpoint }
  /** Truncate the beginning of the log on disk, up to the entry at `through`, which is of `term`. */
  | { readonly type: 'compact'; readonly through: number; readonly term: number }
  /** Send `to` the chunk of the checkpoint that follows the key `after`, or respond with `snapshot.unavailable`. */
  | {
      readonly type: 'snapshot.send';
      readonly to: string;
      readonly term: number;
      readonly round: number;
      readonly checkpoint: Checkpoint;
      readonly after: string | null;
    }
  /** `to` gets no more chunks, so the reader of its checkpoint can be closed. */
  | { readonly type: 'snapshot.end'; readonly to: string }
  /**
   * Write a chunk of the leader's checkpoint to disk, beside the state in use. The first chunk (`after` is null) replaces
   * all chunks of an earlier snapshot.
   */
  | {
      readonly type: 'snapshot.stage';
      readonly checkpoint: Checkpoint;
      readonly after: string | null;
      readonly items: readonly StateItem[];
      readonly next: string | null;
    }
  /**
   * The chunks on disk become the checkpoint of this node, and its log is empty and begins after it. The disk does this
   * completely or not at all.
   */
  | { readonly type: 'snapshot.install'; readonly checkpoint: Checkpoint }
  /** Remove the chunks of an unfinished snapshot from the disk. */
  | { readonly type: 'snapshot.abandon' }
  /** Replace the applied state by the checkpoint on disk. */
  | { readonly type: 'state.restore'; readonly checkpoint: Checkpoint }
  /** Start a timer, whose event comes after `ms` milliseconds. */
  | { readonly type: 'timer.set'; readonly timer: TimerName; readonly ms: number }
  /** Stop a timer. */
  | { readonly type: 'timer.clear'; readonly timer: TimerName }
  /** Apply these committed entries. Each entry is applied once, in order. */
  | { readonly type: 'apply'; readonly firstIndex: number; readonly entries: readonly Entry[] }
  /** Serve these reads from the applied state, which has reached at least `index`. */
  | { readonly type: 'reads.confirmed'; readonly index: number; readonly reads: readonly QueuedRead[] }
  /** Respond to an operator's request that does not enter the log. Most of these responses are refusals. */
  | {
      readonly type: 'request.settled';
      readonly origin: Incarnation;
      readonly number: number;
      readonly index: number;
      readonly outcome: AdminOutcome | ErrorOutcome;
    }
  /** `node`, which may be this one, has lost entries that it had acknowledged, or has them again. Tell the operator. */
  | { readonly type: 'recovery'; readonly node: string; readonly isOver: boolean }
  /** This node has learnt of another leader; null if it knows of none. */
  | { readonly type: 'leader.changed'; readonly leader: string | null; readonly term: number };
