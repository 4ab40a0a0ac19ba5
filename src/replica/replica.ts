import { Subject } from 'rxjs';
import type { Mode } from '../../machines/conflict-store/operations.ts';
import type { ClientAnswer, ClientRequest, NodeMessage } from '../../machines/maelstrom/events.ts';
import type { Workload } from '../../machines/operations.ts';
import type { RaftInput } from '../../machines/raft/context.ts';
import type { Entry } from '../../machines/raft/events.ts';
import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import type { Disk, DiskFailure, Ports, Restored } from '../runtime/ports.ts';
import type { WorkloadHandler } from './handler.ts';
import type { raftStepper } from './raft/raft-core.ts';
import type { RequestsSettings } from './raft/requests.ts';

/** The options of a node of the conflict store. */
export type StoreOptions = {
  /** The mode of plain requests until a client sets another one. */
  readonly mode: Mode;
  /** A new name for this node in version vectors. A node that finds an earlier name on its disk keeps that one. */
  readonly incarnationId: string;
  /** The state on the node's disk at its start, null if there was none. Left out for a node without a disk. */
  readonly restored?: Restored['store'];
  /** The interval between comparisons with each other node. */
  readonly gossipIntervalMs: number;
  /** The shortest time to keep a tombstone. */
  readonly tombstoneGraceMs: number;
};

/** The disk of a node, and what was on it. */
export type OpenedDisk = {
  readonly disk: Disk;
  readonly restored: Restored;
  /** The disk outlives the process. Otherwise the conflict store writes nothing to it. */
  readonly isDurable: boolean;
};

/** The options of a replica: those of its node, and the state on its disk. */
export type ReplicaOptions = {
  /** Selects the requests that the node accepts, and the fields of its replies. */
  readonly workload: Workload;
  /** Serves the workload, unless that is a key-value store. */
  readonly handler?: WorkloadHandler | undefined;
  /** Only for workloads without a log. */
  readonly store: StoreOptions;
  /** How long a follower that is behind the token of a read waits before it passes the read to the leader. */
  readonly rywWaitMs: number;
  /** The limits of open requests; the defaults suit the clients of Maelstrom. */
  readonly requests?: Partial<RequestsSettings>;
  /**
   * The seed of the election timeouts. All nodes may have the same seed, because the name of the node is added to it.
   */
  readonly seed: number;
  /**
   * An unsigned 32-bit integer, which should be different at each start. It marks the requests of this node in the log,
   * together with `incarnation`. The default is `seed`.
   */
  readonly nonce?: number;
  /** The number of this incarnation, higher than all earlier ones. Milliseconds since 1970 are suitable. */
  readonly incarnation: number;
  /** The node ignores the members in `init`, and waits until a leader adds it to a cluster. */
  readonly joins?: boolean;
  /**
   * This node has never run before. Only a simulator can know that; any other node with an empty disk may have lost
   * its data.
   */
  readonly isNew?: boolean;
  /** Replaces the raft chart. The simulator plants bugs in this way. */
  readonly raftStepper?: typeof raftStepper | undefined;
  readonly restored?: RaftInput['restored'];
  readonly settings?: RaftInput['settings'];
};

/** A node behind the I/O chart: a `Member`, or the node of `actorum serve` with its durable actors. */
export type NodeCore = Pick<Replica, 'answers' | 'start' | 'submit' | 'deliver' | 'endTurn'> & {
  readonly replica: Replica;
  /** Prepares a planned stop, and calls back. */
  handOver?(done: () => void): void;
  /** Called when the node exits. */
  stop?(): void;
};

export type NodeOptions = Omit<ReplicaOptions, 'incarnation' | 'restored'> & {
  /** Counts the deploys of changed machines in a simulation. */
  readonly build?: number;
  /** Creates the core of a node with durable actors. */
  readonly createCore?:
    | ((
        id: string,
        ids: readonly string[],
        storage: OpenedDisk,
        ports: Omit<Ports, 'disk'>,
        options: NodeOptions,
        streams: Streams,
      ) => NodeCore)
    | undefined;
  /**
   * Opens the storage of the node after `init`. Calls back once:
   * - with the storage,
   * - with a refusal, if the storage belongs to another node; the text says what to do,
   * - or with the failure of the disk.
   */
  readonly open: (
    nodeId: string,
    nodeIds: readonly string[],
    opened: (result: OpenedDisk | { readonly refusal: string } | DiskFailure) => void,
  ) => void;
};

/** A node has learnt of another leader. */
export type LeaderChange = {
  /** The node that has learnt it. */
  readonly node: string;
  /** Null while it knows of none. */
  readonly leader: string | null;
  readonly term: number;
};

/** The state of a node has reached a later index of the log. */
export type Applied = {
  readonly index: number;
  /** The entries up to `index` that were applied now; none when a snapshot has replaced the state. */
  readonly entries: readonly Entry[];
};

/** The subjects behind the streams of a node (`node.ts`), which its actors emit on. */
export class Streams {
  readonly steps = new Subject<ActorStep>();
  readonly leaderChanges = new Subject<LeaderChange>();
  readonly applied = new Subject<Applied>();
  readonly failures = new Subject<DiskFailure>();
  readonly notices = new Subject<Notice>();

  /** The node exits. */
  complete(): void {
    const { steps, leaderChanges, applied, failures, notices } = this;
    for (const subject of [steps, leaderChanges, applied, failures, notices]) subject.complete();
  }
}

/** The part of a node that serves one workload. It exists as soon as `init` has named the node. */
export type Replica = {
  /** Answers to clients. */
  readonly answers: Subject<readonly ClientAnswer[]>;
  /** Emits once, if the disk fails. All open requests have been answered, and the replica does nothing more. */
  readonly failures: Subject<DiskFailure>;
  /** The cluster has no other node. */
  readonly isAlone: boolean;
  start(): void;
  /** Takes requests of clients. */
  submit(requests: readonly ClientRequest[]): void;
  /** Takes messages of other nodes, in the order of their arrival. */
  deliver(messages: readonly NodeMessage[]): void;
  /** Ends the turn: sends everything that the events since the last turn have caused. */
  endTurn(): void;
  /** Calls back when all requests are answered that need no further message. */
  drain(completed: () => void): void;
};
