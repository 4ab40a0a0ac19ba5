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
  /** The last index of the own log, the last one that a majority has, and the last one applied. */
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The applied index as clients know it. A restore makes it jump. */
  readonly revision: number;
  /** The revision at which the latest restore has ended; 0 without one. Lower ones belong to another cluster. */
  readonly restoredAt: number;
  /** The node holds a part of a backup, and serves no client. */
  readonly isRestoring: boolean;
  /** The last index that each other member has, as far as a leader knows; empty on all other nodes. */
  readonly match: { readonly [node: string]: number };
  /** Why the node cannot serve; null if it can. */
  readonly failure: string | null;
};

export type Invitation = { readonly cluster: string; readonly addresses: Addresses };

/** A running node, as its routes see it. */
export type ServedNode = {
  readonly id: string;
  /** How many requests have no answer yet. */
  readonly openRequests: number;
  /** Carries out an operation on the cluster. Resolves exactly once, with the outcome or an error. Never rejects. */
  request(op: ClientOperation, bytes: number): Promise<Answer>;
  /** Waits until this node has applied `index`. Resolves with false after `timeoutMs`. */
  reaches(index: number, timeoutMs: number): Promise<boolean>;
  /**
   * A page of this node's own state, by the UTF-8 bytes of the keys.
   * @param after the last key of the previous page; null for the first
   */
  list(prefix: string, after: string | null, limit: number): Iterable<StoredItem>;
  /** One key of this node's own state; null if it does not exist. */
  get(key: string): StoredItem | null;
  /** The whole state as it is now. Later changes do not alter it. The caller must close its items. */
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
  /** What a node that joins has to know: the name of the cluster, and where its nodes reach each other. */
  invitation(): Invitation;
};
