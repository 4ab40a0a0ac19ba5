import { invariant } from '../util/assert.ts';
import type { RandomState } from '../util/random.ts';
import { drawElectionTimeout, type ElectionTimeout } from './election-timeout.ts';
import type { Entry, QueuedRead } from './events.ts';
import { emptyLog, type Log, type LogBase, lastIndex, logOf, slice } from './log.ts';
import { clusterAt, followLog, membershipOf } from './membership.ts';
import { DEFAULT_LIMITS, type RaftSettings } from './settings.ts';
import type { Checkpoint, IncomingSnapshot, Membership, MembershipAt } from './types.ts';

/**
 * For each node, the latest client request from it that the leader has appended. A node numbers the requests that it
 * forwards in increasing order, which helps the leader to detect duplicates.
 */
export type LatestRequests = {
  readonly [node: string]: { readonly incarnation: number; readonly number: number };
};

/**
 * What a leader knows about its own copy of the log. It writes to its disk in parallel with replication, so it tracks
 * its own progress like a follower's (thesis section 10.2.1).
 */
export type OwnLog = {
  /** The last index that the leader has asked its disk to write. It may not be durable yet. */
  readonly writtenIndex: number;
  /** The last index that is durable on the leader's disk, and so counts towards a majority; 0 for none. */
  readonly durableIndex: number;
  /**
   * The written index and the commit index at the last quorum check, if a write was pending then and the disk has
   * completed none since; otherwise null. The leader uses it to detect that its disk has stalled.
   */
  readonly unconfirmed: { readonly writtenIndex: number; readonly commitIndex: number } | null;
  /** The latest client request from each node that this leader has appended, to detect duplicates quickly. */
  readonly requests: LatestRequests;
};

/**
 * The mode in which a leader replicates its log to one follower, as in etcd. In `probing`, the leader looks for the
 * last entry that both logs share, with one message at a time. In `replicating`, it has found that entry, and pipelines
 * entries without waiting for responses. In `snapshot`, the follower needs entries that the leader has truncated, and
 * receives a snapshot instead.
 */
export type ReplicationState = 'probing' | 'replicating' | 'snapshot';

/**
 * The deadline for the leader's next message to a follower. `now` is the end of this turn, `soon` is when the batch
 * timer fires, and `later` is the next heartbeat.
 */
export type Due = 'now' | 'soon' | 'later';

/** What a leader knows of one follower (thesis section 10.2.1; the shape follows etcd's tracker). */
export type Progress = {
  readonly state: ReplicationState;
  /**
   * The match index: the follower's log equals the leader's up to here. It decreases only if the follower loses or
   * discards entries.
   */
  readonly match: number;
  /** The next index: the first entry that the leader sends next. It is always above `match`. */
  readonly next: number;
  /**
   * True while the leader waits for the response to a probe or a snapshot chunk. Until then it only repeats that one.
   */
  readonly paused: boolean;
  /** The AppendEntries messages that await a response, oldest first, each with its last index and its size in bytes. */
  readonly inflight: readonly { readonly last: number; readonly bytes: number }[];
  /**
   * The congestion window: the leader sends more entries only while fewer bytes than this are unacknowledged. It is
   * null until the follower rejects a message while it has a large backlog.
   */
  readonly windowBytes: number | null;
  /** True if the follower has responded since the leader's last quorum check (CheckQuorum). */
  readonly active: boolean;
  /**
   * True if the follower responded in the interval before the last quorum check. Each check resets `active`, so this
   * field tells a healthy follower, whose next response is still on its way, from a silent one.
   */
  readonly wasActive: boolean;
  /** How many more quorum checks a lagging follower may miss before the leader abandons its snapshot transfer. */
  readonly grace: number;
  readonly due: Due;
  /**
   * True if the follower was part of the latest majority that committed an entry or confirmed reads. The leader sends
   * to such followers at once, and batches its messages to the others: see `planAppends`.
   */
  readonly quick: boolean;
  /**
   * While this is above 0, the leader sends the follower each new commit index at once, instead of batching it. The
   * follower asks for that while its clients wait for entries to be applied. Each quorum check subtracts one.
   */
  readonly eagerChecks: number;
  /** The latest ReadIndex round that the follower has acknowledged. */
  readonly ackedRound: number;
  /** The latest ReadIndex round that the leader has sent to the follower. */
  readonly sentRound: number;
  /** The highest commit index that the leader has sent to the follower, capped at the last entry of that message. */
  readonly sentCommit: number;
  /** The snapshot that the follower is receiving; null for none. */
  readonly snapshot: SnapshotProgress | null;
  /**
   * Set if the follower has lost acknowledged entries, or the leader suspects it; otherwise null. See `recovery.ts`.
   */
  readonly recovery: Recovery | null;
};

/** The leader's record of a follower that has lost entries which it had acknowledged, for example with its disk. */
export type Recovery = {
  /** The follower's incarnation that reported the loss; 0 while the leader only suspects a loss. */
  readonly incarnation: number;
  /**
   * The index of the no-op that the leader appended when it learnt of the loss. The follower counts towards quorums
   * again when this entry is committed and the follower has it. It is 0 while the loss is only suspected, and after the
   * recovery.
   */
  readonly since: number;
};

/** The leader's record of a snapshot transfer: which checkpoint it is sending, and how much the follower has of it. */
export type SnapshotProgress = {
  readonly checkpoint: Checkpoint;
  /** The last key of the chunks that the follower has acknowledged; null before the first chunk. */
  readonly after: string | null;
};

/**
 * A ReadIndex round is a batch of reads for which the leader confirms its leadership with a majority once (thesis
 * section 6.4).
 */
export type ReadRound = {
  readonly round: number;
  /** The commit index when the round began. The leader must have applied it before it serves these reads. */
  readonly index: number;
  readonly reads: readonly QueuedRead[];
};

/** The reads of a leader that are not confirmed yet. */
export type Reads = {
  /** The number of the latest ReadIndex round; 0 before the first. */
  readonly round: number;
  /** The rounds that a majority has not acknowledged yet, oldest first. */
  readonly pending: readonly ReadRound[];
  /** The reads that wait for the next round to start. */
  readonly waiting: readonly QueuedRead[];
};

/** An AppendEntries to send: `count` entries after `prevIndex`. */
export type PlannedAppend = { readonly to: string; readonly prevIndex: number; readonly count: number };

/**
 * A snapshot chunk that the leader is to send to `to`. It has the items of the checkpoint that follow the key `after`.
 */
export type PlannedChunk = {
  readonly to: string;
  readonly checkpoint: Checkpoint;
  readonly after: string | null;
};

/**
 * A decision lists the work that a transition has to do, such as messages to send and entries to write. An action
 * either changes the context or emits effects. So the action that changes the context leaves its decision in
 * `context.decided`, and the following actions of the transition turn it into effects. A new decision replaces the
 * whole previous one, so no work is done twice.
 */
export type Decision = {
  readonly appends: readonly PlannedAppend[];
  /** The log is to be written to disk from this index to its end; 0 if there is nothing to write. */
  readonly persistFrom: number;
  /** The entries from this index to the commit index are to be applied; 0 if there is nothing to apply. */
  readonly applyFrom: number;
  /** The ReadIndex rounds whose reads can now be served, because a majority has confirmed the leader. */
  readonly confirmed: readonly ReadRound[];
  readonly chunks: readonly PlannedChunk[];
  /** The followers whose snapshot transfer has just ended, complete or not. */
  readonly ended: readonly string[];
  /** The checkpoint to take once the newly committed entries are applied; null for none. */
  readonly checkpoint: Checkpoint | null;
  /** True if the leader has postponed a message to a follower, and must start the batch timer. */
  readonly startsBatch: boolean;
  /** The last entry that was truncated from the beginning of the log; 0 for none. */
  readonly compactThrough: number;
  /** True if the message just handled came from a leader that this node was not following yet. */
  readonly isNewLeader: boolean;
  /** The node whose recovery from lost entries has just begun, or ended (`isOver`), to be reported; null for none. */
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

/**
 * The reason why a node ignored an event. A `stale` message has an earlier term. A `disruptive` one is a candidate's
 * request while the leader is alive. An `unexpected` event has no meaning in the node's current state.
 */
export type DropReason = 'stale' | 'disruptive' | 'unexpected';

/**
 * The part of a node's context that concerns stored state: its own checkpoints, the snapshot that it is receiving from
 * the leader, and whether it is recovering from a lost log.
 */
export type Snapshots = {
  /** The latest durable checkpoint, between the log's base and the commit index; null for none. */
  readonly checkpoint: Checkpoint | null;
  /** The checkpoint that is being written; null for none. */
  readonly checkpointing: Checkpoint | null;
  /** The size of the state in the latest checkpoint that this node has written; 0 if unknown. */
  readonly stateBytes: number;
  /** The bytes of the entries that were applied since the latest checkpoint was started. */
  readonly appliedBytes: number;
  /** True if a checkpoint has been requested, so the node takes it without waiting for the usual interval. */
  readonly isRequested: boolean;
  /** The snapshot that this node is receiving; null for none. */
  readonly incoming: IncomingSnapshot | null;
  /**
   * The latest snapshot for which this node has deleted its own log and state, because its disk had no room for both;
   * null if it never has. See `discard.ts`.
   */
  readonly discardedFor: Checkpoint | null;
  /**
   * This node's incarnation number while it is recovering; otherwise 0. A node is recovering if it may lack entries
   * that it acknowledged before a restart. It does not vote then: see `recovery.ts`.
   */
  readonly recovering: number;
};

/** The state of one Raft node, apart from its role. Fields that matter only to a candidate or a leader say so. */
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
   * The members of the cluster are those of the latest membership in the log, committed or not (thesis section 4.1). A
   * node that has discarded its log to make room for a snapshot starts with the members of that snapshot.
   */
  readonly membership: Membership;
  /** All members except this node, sorted. As a leader, it sends its log to them. */
  readonly peers: readonly string[];
  /**
   * All memberships in the log, oldest first. The last one is in effect. If its entry is truncated, the one before it
   * takes effect again.
   */
  readonly memberships: readonly MembershipAt[];
  /** The last committed entry that this node knows of. It never decreases. All entries up to it are applied. */
  readonly commitIndex: number;
  /**
   * The latest term in which this node gave up its own pre-vote in favour of another candidate; null if it never has.
   */
  readonly deferredIn: number | null;
  /** As a candidate: the responses of the voters. Otherwise empty. */
  readonly votes: { readonly [node: string]: boolean };
  /**
   * As a candidate in a cluster's first election: the incarnation of each voter that has granted its pre-vote with an
   * empty disk. The vote request returns that number, which tells the voter that it has lost no data.
   */
  readonly bootstrapVoters: { readonly [node: string]: number };
  /** As a leader: how much of its own log is written and durable. Otherwise without meaning. */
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
  /** As a leader during a leadership transfer: the voter that is to lead next. Otherwise null. */
  readonly transferee: string | null;
  readonly snapshots: Snapshots;
  readonly decided: Decision;
  /** How many messages this node has ignored, and why. */
  readonly dropped: { readonly [reason in DropReason]: number };
};

/** The input of the chart. */
export type RaftInput = {
  readonly id: string;
  /** The initial voters. A membership in the log replaces them. The list is empty for a node that joins a cluster. */
  readonly voters: readonly string[];
  /** Seeds the election timeouts: an unsigned 32-bit integer, which must differ between nodes. */
  readonly seed: RandomState;
  /**
   * A number that identifies this run of the node, and differs from all earlier runs. If it is given and `restored` is
   * not, the node assumes that it may have lost its disk, and does not vote until it knows otherwise. If it is left
   * out, the node trusts that its log was always empty.
   */
  readonly incarnation?: number;
  readonly restored?: RestoredState;
  readonly settings?: Partial<Omit<RaftSettings, 'id'>>;
};

/** What the node found on its disk. */
export type RestoredState = {
  readonly term: number;
  readonly votedFor: string | null;
  /** The index and term of the last entry that compaction has removed; both 0 if it has removed none. */
  readonly base: LogBase;
  /** The entries after the base. */
  readonly entries: readonly Entry[];
  /** The latest durable checkpoint; null only if the base is 0. Its index is in the log, or is the base. */
  readonly checkpoint: Checkpoint | null;
  /** The size of the state in that checkpoint. Default: 0. */
  readonly stateBytes?: number;
  /** The snapshot that the node was receiving; null for none. */
  readonly incoming: IncomingSnapshot | null;
  /** The latest snapshot for which the node deleted its own log and state to make room; left out if it never has. */
  readonly discardedFor?: Checkpoint;
  /** True if the node had lost acknowledged entries, and had not got all of them back when it stopped. */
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
 * Whether the node starts as recovering. An empty disk may be a lost one, so a node without restored state does,
 * unless it knows that it is new. The only voter is exempt if it may start a cluster, because no other node could have
 * the entries that it has lost.
 */
function mayLackEntries({ incarnation, voters, restored, settings }: RaftInput): boolean {
  if (restored !== undefined) return restored.recovering === true;
  if (incarnation === undefined || settings?.bootstrap === 'new') return false;
  return voters.length !== 1 || settings?.bootstrap === 'never';
}
