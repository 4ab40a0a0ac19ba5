import { invariant } from '../assert.ts';
import type { RandomState } from '../random.ts';
import { drawElectionTimeout, type ElectionTimeout } from './election-timeout.ts';
import type { Entry, QueuedRead } from './events.ts';
import { emptyLog, type Log, type LogBase, lastIndex, logOf, slice } from './log.ts';
import { clusterAt, followLog, membershipOf } from './membership.ts';
import { DEFAULT_LIMITS, type RaftSettings } from './settings.ts';
import type { Checkpoint, IncomingSnapshot, Membership, MembershipAt } from './types.ts';

/** The latest request that a leader has received from each node. */
export type LatestRequests = {
  readonly [node: string]: { readonly incarnation: number; readonly number: number };
};

/** The leader's own copy of the log. */
export type OwnLog = {
  /** The leader has passed the log to its disk up to this index. */
  readonly writtenIndex: number;
  /** The leader's disk has its entries up to this index, so they count towards a majority; 0 for none. */
  readonly durableIndex: number;
  /** The log at the last check of the quorum, if the disk has confirmed nothing since; otherwise null. */
  readonly unconfirmed: { readonly writtenIndex: number; readonly commitIndex: number } | null;
  /** The latest client requests in the log. */
  readonly requests: LatestRequests;
};

/**
 * How a leader sends its log to a follower, as in etcd. `probing`: it looks for the entry at which the logs diverge,
 * with one message at a time. `replicating`: the logs agree up to there, and entries leave without waiting for
 * responses. `snapshot`: the follower needs truncated entries, and receives a checkpoint instead.
 */
export type ReplicationState = 'probing' | 'replicating' | 'snapshot';

/**
 * When a follower gets its next message at the latest: `now` is the end of this turn, `soon` is when the batch timer fires,
 * `later` is the next heartbeat.
 */
export type Due = 'now' | 'soon' | 'later';

/** What a leader knows of one follower (thesis section 10.2.1; the shape follows etcd's tracker). */
export type Progress = {
  readonly state: ReplicationState;
  /** The follower's log equals the leader's up to this index. It decreases only if the follower loses or discards entries. */
  readonly match: number;
  /** The first index to send next. Always above `match`. */
  readonly next: number;
  /** The follower has not responded to the latest probe or chunk, so the leader sends no other. */
  readonly paused: boolean;
  /** Sent and unacknowledged messages, oldest first: the last index of each, and its bytes. */
  readonly inflight: readonly { readonly last: number; readonly bytes: number }[];
  /** The congestion window: fewer unacknowledged bytes than this allow another message. Null until a rejection sets it. */
  readonly windowBytes: number | null;
  /** The follower has responded since the last check of the quorum. */
  readonly active: boolean;
  /** The value of `active` at the last check of the quorum. The follower's next response may still be on its way. */
  readonly wasActive: boolean;
  /** How many more quorum checks the follower may miss while it catches up. See `graceAfterCheck`. */
  readonly grace: number;
  readonly due: Due;
  /** The follower was in the latest majority, so it gets entries and rounds of reads at once: see `planAppends`. */
  readonly quick: boolean;
  /**
   * The number of remaining quorum checks during which the follower gets each commit index at once. The follower asks
   * for this while its clients wait for the commit index.
   */
  readonly eagerChecks: number;
  /** The latest round of reads that the follower has acknowledged. */
  readonly ackedRound: number;
  /** The latest round of reads that the follower has been sent. */
  readonly sentRound: number;
  /** The highest commit index that the follower has been sent, as far as it had the entries. */
  readonly sentCommit: number;
  /** The snapshot that the follower is receiving; null for none. */
  readonly snapshot: SnapshotProgress | null;
  /** The follower has lost entries, or may have: see `recovery.ts`. Null while nothing indicates that. */
  readonly recovery: Recovery | null;
};

/** A follower that has lost entries which it had acknowledged. */
export type Recovery = {
  /** The follower's incarnation that reported the loss; 0 while the leader only suspects a loss. */
  readonly incarnation: number;
  /** The follower counts again when it has this entry, and the others have committed it; 0 while suspected. */
  readonly since: number;
};

/** How far a follower has received a snapshot. */
export type SnapshotProgress = {
  readonly checkpoint: Checkpoint;
  /** The follower has the chunks up to this key; null for none. */
  readonly after: string | null;
};

/** A round of reads: the leader confirms them together (ReadIndex, thesis section 6.4). */
export type ReadRound = {
  readonly round: number;
  /** The commit index when the round began. The leader must have applied it before it serves these reads. */
  readonly index: number;
  readonly reads: readonly QueuedRead[];
};

/** The reads of a leader that are not confirmed yet. */
export type Reads = {
  /** The latest round; 0 before the first. */
  readonly round: number;
  /** Rounds without a majority yet, oldest first. */
  readonly pending: readonly ReadRound[];
  /** Reads that belong to no round yet. */
  readonly waiting: readonly QueuedRead[];
};

/** An AppendEntries to send: `count` entries after `prevIndex`. */
export type PlannedAppend = { readonly to: string; readonly prevIndex: number; readonly count: number };

/** A chunk of a snapshot to send: the one after the key `after`. */
export type PlannedChunk = {
  readonly to: string;
  readonly checkpoint: Checkpoint;
  readonly after: string | null;
};

/**
 * What the latest update has decided. The effects of the same transition carry it out. Each update replaces the whole
 * decision, so an effect never sees an earlier one.
 */
export type Decision = {
  readonly appends: readonly PlannedAppend[];
  /** The first entry to write, with all after it; 0 for none. */
  readonly persistFrom: number;
  /** The first entry to apply, with all after it up to the commit index; 0 for none. */
  readonly applyFrom: number;
  /** Rounds of reads that a majority has confirmed. */
  readonly confirmed: readonly ReadRound[];
  readonly chunks: readonly PlannedChunk[];
  /** Followers that receive no more chunks. */
  readonly ended: readonly string[];
  /** The checkpoint to take, after the entries above are applied; null for none. */
  readonly checkpoint: Checkpoint | null;
  /** The leader has postponed a message to a follower, so it must start the batch timer. */
  readonly startsBatch: boolean;
  /** The last entry that was truncated from the beginning of the log; 0 for none. */
  readonly compactThrough: number;
  /** The message came from a leader that this node did not know. */
  readonly isNewLeader: boolean;
  /** A node has lost entries, or has them again; null for none. */
  readonly recovery: { readonly node: string; readonly isOver: boolean } | null;
};

const EMPTY_LIST: readonly never[] = [];

/** Creates a decision with the given fields, and empty values for all others. */
export function decide({
  appends = EMPTY_LIST,
  persistFrom = 0,
  applyFrom = 0,
  confirmed = EMPTY_LIST,
  chunks = EMPTY_LIST,
  ended = EMPTY_LIST,
  checkpoint = null,
  startsBatch = false,
  compactThrough = 0,
  isNewLeader = false,
  recovery = null,
}: Partial<Decision>): Decision {
  return {
    appends,
    persistFrom,
    applyFrom,
    confirmed,
    chunks,
    ended,
    checkpoint,
    startsBatch,
    compactThrough,
    isNewLeader,
    recovery,
  };
}

export const NOTHING_DECIDED = decide({});

/** Why the node ignored a message. */
export type DropReason = 'stale' | 'disruptive' | 'unexpected';

/** The node's own checkpoints, the snapshot that it is receiving, and whether it is recovering from a lost log. */
export type Snapshots = {
  /** The latest durable checkpoint, between the log's base and the commit index; null for none. */
  readonly checkpoint: Checkpoint | null;
  /** The checkpoint that is being written; null for none. */
  readonly checkpointing: Checkpoint | null;
  /** The size of the state in the latest checkpoint that this node has written; 0 if unknown. */
  readonly stateBytes: number;
  /** The bytes of the entries that were applied since the latest checkpoint was started. */
  readonly appliedBytes: number;
  /** Whether the next checkpoint is due before its interval is over. */
  readonly isRequested: boolean;
  /** The snapshot that this node is receiving; null for none. */
  readonly incoming: IncomingSnapshot | null;
  /** The latest snapshot for which this node has discarded its log and its state; null for none. See `discard.ts`. */
  readonly discardedFor: Checkpoint | null;
  /**
   * While this node is recovering, its incarnation; otherwise 0. A node recovers if it may lack entries that an earlier
   * incarnation had acknowledged.
   */
  readonly recovering: number;
};

/** Everything that a node knows. Some fields have a meaning only for a candidate or a leader, and say so. */
export type RaftContext = {
  readonly settings: RaftSettings;
  readonly electionTimeout: ElectionTimeout;
  /** The latest known term. It never decreases, and is durable before other nodes can learn of it. */
  readonly term: number;
  /**
   * The candidate that got this node's vote in `term`. Like the term, it is durable before other nodes can learn of it.
   */
  readonly votedFor: string | null;
  /** The leader of `term`; null while this node does not know it. */
  readonly leader: string | null;
  readonly log: Log;
  /**
   * The members of the cluster: the latest membership in the log, committed or not (thesis section 4.1). A node that has
   * discarded its log starts with the members of its snapshot.
   */
  readonly membership: Membership;
  /** All members except this node, sorted. As a leader, it sends its log to them. */
  readonly peers: readonly string[];
  /** All memberships in the log, in order. The last one counts, until its entry is truncated. */
  readonly memberships: readonly MembershipAt[];
  /** The last committed entry that this node knows of. It never decreases. All entries up to it are applied. */
  readonly commitIndex: number;
  /** The latest term in which this node has let another candidate go first; null for none. */
  readonly deferredIn: number | null;
  /** As a candidate: the responses of the voters. Otherwise empty. */
  readonly votes: { readonly [node: string]: boolean };
  /** As a candidate in the first election: the incarnation of each recovering voter that has granted its pre-vote. */
  readonly bootstrapVoters: { readonly [node: string]: number };
  /** As a leader: its own copy of the log. Otherwise without meaning. */
  readonly ownLog: OwnLog;
  /** As a leader: what it knows of each follower. Otherwise empty. */
  readonly progress: { readonly [node: string]: Progress };
  /** As a leader: the reads that are not confirmed yet. Otherwise empty. */
  readonly reads: Reads;
  /**
   * As a leader: the number of the latest operator's request from each incarnation of a node, to detect copies.
   * Otherwise empty.
   */
  readonly adminRequests: { readonly [incarnation: string]: number };
  /** As a leader that hands over: the voter that is to lead next. Otherwise null. */
  readonly transferee: string | null;
  readonly snapshots: Snapshots;
  readonly decided: Decision;
  /** How many messages this node has ignored, and why. */
  readonly dropped: { readonly [reason in DropReason]: number };
};

/** The input of the chart. */
export type RaftInput = {
  readonly id: string;
  /** The voters that `init` names. A membership in the log replaces them. Empty for a node that joins a cluster. */
  readonly voters: readonly string[];
  /** Seeds the election timeouts: an unsigned 32-bit integer, which must differ between nodes. */
  readonly seed: RandomState;
  /**
   * The number of this incarnation, different from all earlier ones. With it, a node without `restored` does not vote until
   * it knows that it has lost nothing. Left out, the node trusts that its log was always empty.
   */
  readonly incarnation?: number;
  readonly restored?: RestoredState;
  readonly settings?: Partial<Omit<RaftSettings, 'id'>>;
};

/** What the node found on its disk. */
export type RestoredState = {
  readonly term: number;
  readonly votedFor: string | null;
  /** The last entry before the log: its index and term; both 0 if nothing was truncated. */
  readonly base: LogBase;
  /** The entries after the base. */
  readonly entries: readonly Entry[];
  /** The latest durable checkpoint; null only if the base is 0. Its index is in the log, or is the base. */
  readonly checkpoint: Checkpoint | null;
  /** The size of the state in that checkpoint. Default: 0. */
  readonly stateBytes?: number;
  /** The snapshot that the node was receiving; null for none. */
  readonly incoming: IncomingSnapshot | null;
  /** The latest snapshot for which the node has discarded its log and its state; left out for none. */
  readonly discardedFor?: Checkpoint;
  /** The node had lost entries, and has not got all of them back. */
  readonly recovering?: boolean;
  /** The identity of the cluster; left out if the node has not learnt it yet. */
  readonly cluster?: string;
};

export const NO_ADMIN_REQUESTS: RaftContext['adminRequests'] = {};

export const NOTHING_OWN: OwnLog = { writtenIndex: 0, durableIndex: 0, unconfirmed: null, requests: {} };

export const NO_READS: Reads = { round: 0, pending: [], waiting: [] };

export function createRaftContext({ input }: { input: RaftInput }): RaftContext {
  const { id, seed, restored, incarnation = 0 } = input;
  const settings = { id, incarnation, ...DEFAULT_LIMITS, ...input.settings };
  const log = restored === undefined ? emptyLog() : logOf(restored.entries, restored.base);
  const { index, membership } = restored?.checkpoint ?? { index: 0, membership: membershipOf(input.voters) };
  const term = restored?.term ?? 0;
  invariant(
    log.base.index <= index && index <= lastIndex(log),
    'a restored checkpoint lies within the log',
    () => ({ base: log.base.index, checkpoint: index, lastIndex: lastIndex(log) }),
  );
  const clusterAtCheckpoint = clusterAt(id, index, membership);
  const cluster =
    followLog(id, clusterAtCheckpoint.memberships, index, slice(log, index + 1, lastIndex(log))) ??
    clusterAtCheckpoint;
  const discardedFor = restored?.discardedFor ?? null;
  const members =
    discardedFor !== null && lastIndex(log) === 0
      ? clusterAt(id, discardedFor.index, discardedFor.membership)
      : cluster;
  return {
    settings,
    electionTimeout: drawElectionTimeout({ settings, membership: members.membership, term, log }, seed >>> 0),
    term,
    votedFor: restored?.votedFor ?? null,
    leader: null,
    log,
    membership: members.membership,
    peers: members.peers,
    memberships: cluster.memberships,
    commitIndex: index,
    deferredIn: null,
    votes: {},
    bootstrapVoters: {},
    ownLog: NOTHING_OWN,
    progress: {},
    reads: NO_READS,
    adminRequests: NO_ADMIN_REQUESTS,
    transferee: null,
    snapshots: {
      checkpoint: restored?.checkpoint ?? null,
      checkpointing: null,
      stateBytes: restored?.stateBytes ?? 0,
      appliedBytes: 0,
      isRequested: false,
      incoming: restored?.incoming ?? null,
      discardedFor,
      recovering: mayLackEntries(input) ? Math.max(1, incarnation) : 0,
    },
    decided: NOTHING_DECIDED,
    dropped: { stale: 0, disruptive: 0, unexpected: 0 },
  };
}

/**
 * Whether the node starts as recovering. An empty disk may be a lost one, so a node without restored state does. The
 * only voter of a new cluster is exempt, because no other node could have the entries that it has lost.
 */
function mayLackEntries({ incarnation, voters, restored }: RaftInput): boolean {
  if (restored !== undefined) return restored.recovering === true;
  return incarnation !== undefined && voters.length !== 1;
}
