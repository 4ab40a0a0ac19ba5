import type { Observable } from 'rxjs';
import type { Membership } from '../../../../machines/raft/index.ts';
import type { FrozenItems, ReadObstacle, ReplayProgress } from '../../../core/replica/raft/index.ts';
import type { Tracer } from '../../../core/trace/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import type { Executor } from '../../actors/executor/executor.ts';
import type { Measurement } from '../../actors/step/actor-monitor.ts';
import type { PeerState } from '../../transport/peer-transport.ts';
import type { ClientOperation } from '../../wire/operations.ts';
import type { ProgressRelay } from '../progress-relay.ts';
import type { Invitation } from '../saved-invitation.ts';
import type { Compaction } from './compaction.ts';
import type { ClusterHealth } from './health.ts';
import type { KeyStore } from './keys/key-store.ts';
import type { NodeActors } from './node-actors.ts';

/** What a node knows about itself and its cluster. */
export type NodeStatus = {
  readonly leader: string | null;
  readonly role: 'leader' | 'candidate' | 'follower' | 'learner';
  readonly term: number;
  readonly membership: Membership;
  /** The index of the last entry in this node's log, whether committed or not. */
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /**
   * The applied log index as exposed to clients. After a backup is restored, an offset is added, so that new revisions
   * are higher than all revisions in the backup.
   */
  readonly revision: number;
  /**
   * The revision at which the latest restore or recovery finished, or 0 if there was none. Lower revisions come from
   * an earlier cluster.
   */
  readonly restoredAt: number;
  /** True while a backup is being restored. The node then refuses client requests. */
  readonly isRestoring: boolean;
  /** Why the node may not serve reads without asking the leader; null if it may. */
  readonly readObstacle: ReadObstacle | null;
  /** True while the node may not vote, because it may have lost log entries (docs/raft.md#recovering-nodes). */
  readonly isRecovering: boolean;
  /** The progress of a node that applies its log again after a start; otherwise null. */
  readonly replay: ReplayProgress | null;
  /** True if the node has applied none of the cluster's new entries for some seconds. Its streams must then end. */
  readonly isStalled: boolean;
  /**
   * Raft's `matchIndex`: the highest log index known to be replicated on each other member. Empty except on the leader.
   */
  readonly match: { readonly [node: string]: number };
  /** The reason why the node cannot serve requests, or null if it is healthy. */
  readonly failure: string | null;
};

/** The interface of a running Raft node that the HTTP routes use. */
export type ServedNode = {
  readonly id: string;
  /** The cluster id. Its random suffix is a secret that clients never see. */
  readonly clusterId: string;
  /** The number of client requests in flight. */
  readonly openRequests: number;
  /**
   * Executes an operation on the cluster. The promise never rejects: errors are returned as part of the result.
   * @param writer the caller of a write of keys. It is no part of that operation, which goes into the log
   */
  request(op: ClientOperation, bytes: number, timeoutMs?: number, writer?: string): Promise<StoreResponse>;
  /** Resolves to true once this node has applied log index `index`, or to false after `timeoutMs`. */
  reaches(index: number, timeoutMs: number): Promise<boolean>;
  /** This node's own copy of the keys. Call `awaitReadable` before reading it, and change it only through `request`. */
  readonly keys: Pick<
    KeyStore,
    'revision' | 'evaluate' | 'history' | 'leases' | 'watches' | 'scan' | 'readSlicer' | 'view' | 'query'
  >;
  /** Returns a point-in-time view of the entire replicated state. The caller must close `items`. */
  snapshot(): { readonly index: number; readonly items: FrozenItems };
  readonly actors: NodeActors;
  readonly progress: ProgressRelay;
  readonly executor: Executor;
  /** How far the leader's wall clock is ahead of this node's, in milliseconds. */
  readonly clockSkewMs: number;
  readonly notices: Observable<Notice>;
  /** Emits the reason why open streams must end: about once a second while `findStreamObstacle` returns one. */
  readonly interruptions: Observable<string>;
  /** Emits the reason why running backups must close their snapshots at once. */
  readonly backupAborts: Observable<string>;
  status(): NodeStatus;
  health(): ClusterHealth;
  /** Whether the cluster refuses new data, because no majority has disk space for it. */
  readonly isFull: boolean;
  /** Bootstraps a cluster whose nodes are waiting for `actorum admin init`. Returns false if it already exists. */
  init(): Promise<boolean>;
  /** Returns the disk space of deleted data to the file system, and reports the file sizes before and after. */
  compact(): Promise<Compaction>;
  /** Emits the duration of each disk sync, in milliseconds. */
  readonly syncs: Observable<number>;
  readonly measurements: Observable<Measurement>;
  /** Starts recording this node's state transitions and messages. Returns a function that stops the recording. */
  trace(tracer: Tracer): () => void;
  /** Returns the state of the connection to each peer. */
  peers(): readonly PeerState[];
  /** Returns the cluster name and the peer addresses, which a new node needs in order to join. */
  invitation(): Invitation;
};
