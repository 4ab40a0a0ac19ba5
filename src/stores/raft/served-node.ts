import type { Observable } from 'rxjs';
import type { Json } from '../../../machines/json.ts';
import type { ClientOperation } from '../../../machines/operations.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Measurement } from '../../actors/actor-monitor.ts';
import type { Answer } from '../../actors/actor-service.ts';
import type { Notice } from '../../protocol/notice.ts';
import type { FrozenItems } from '../../replica/raft/state-items.ts';
import type { Tracer } from '../../trace/tracer.ts';
import type { Addresses, PeerState } from '../../transport/peer-transport.ts';
import type { Change } from './change-history.ts';
import type { NodeActors } from './node-actors.ts';

/** A key of the store. Keys of the HTTP interface are strings; other clients may use any JSON. */
export type StoredItem = {
  readonly key: string;
  readonly value: Json;
  /** The index of the latest write. */
  readonly index: number;
};

/** What a node knows about itself and its cluster. */
export type NodeStatus = {
  readonly leader: string | null;
  readonly role: 'leader' | 'candidate' | 'follower' | 'learner';
  readonly term: number;
  readonly membership: Membership;
  /**
   * The last index in this node's log. `commitIndex` is the last committed one, and `appliedIndex` the last applied.
   */
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The applied index as clients see it. After a restore, it has an offset added. */
  readonly revision: number;
  /** The revision at which the latest restore ended; 0 without one. Lower revisions belong to the old cluster. */
  readonly restoredAt: number;
  /** True while a backup is being restored. The node then refuses client requests. */
  readonly isRestoring: boolean;
  /** On the leader, the last index that each other member is known to have; empty on all other nodes. */
  readonly match: { readonly [node: string]: number };
  /** Why the node cannot serve; null if it can. */
  readonly failure: string | null;
};

export type Invitation = { readonly cluster: string; readonly addresses: Addresses };

/** The interface of a running Raft node that the HTTP routes use. */
export type ServedNode = {
  readonly id: string;
  /** How many requests have no answer yet. */
  readonly openRequests: number;
  /** Carries out an operation on the cluster. Resolves exactly once, with the outcome or an error. Never rejects. */
  request(op: ClientOperation, bytes: number): Promise<Answer>;
  /** Waits until this node has applied `index`. Resolves with false after `timeoutMs`. */
  reaches(index: number, timeoutMs: number): Promise<boolean>;
  /**
   * Lists keys from this node's local state, in UTF-8 order.
   * @param after the last key of the previous page; null for the first
   */
  list(prefix: string, after: string | null, limit: number): Iterable<StoredItem>;
  /** Reads a key from this node's local state; null if it does not exist. */
  get(key: string): StoredItem | null;
  /** A point-in-time view of the whole state. The caller must close `items`. */
  snapshot(): { readonly index: number; readonly items: FrozenItems };
  /**
   * The changes of all keys, in the order of the log. Emits null when a snapshot of the leader has replaced the
   * state, so that changes were skipped.
   */
  readonly changes: Observable<Change | null>;
  readonly actors: NodeActors;
  /** How far the clock of the leader is ahead of this node's, in milliseconds. */
  readonly clockSkewMs: number;
  readonly notices: Observable<Notice>;
  status(): NodeStatus;
  /** How long each sync of the disk has taken, in milliseconds. */
  readonly syncs: Observable<number>;
  readonly measurements: Observable<Measurement>;
  /** Records all steps and messages of this node, until the returned function is called. */
  trace(tracer: Tracer): () => void;
  /** The connections to the other nodes. */
  peers(): readonly PeerState[];
  /** What a joining node needs: the cluster's name and the peer addresses. */
  invitation(): Invitation;
};
