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
  /** The initial mode for `kv_` requests. A client can change it with `set_mode`. */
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

/** A node's disk, and the state that was read from it at start-up. */
export type OpenedDisk = {
  readonly disk: Disk;
  readonly restored: Restored;
  /** True if the disk outlives the process. If false, the conflict store does not write to it. */
  readonly isDurable: boolean;
};

/** The options of a replica: those of its node, and the state on its disk. */
export type ReplicaOptions = {
  /** Selects the requests that the node accepts, and the fields of its replies. */
  readonly workload: Workload;
  /** The handler of the workload; omitted for the key-value workloads. */
  readonly handler?: WorkloadHandler | undefined;
  /** Used only by leaderless workloads. */
  readonly store: StoreOptions;
  /** How long a follower waits to catch up with a read-your-writes token before it forwards the read to the leader. */
  readonly rywWaitMs: number;
  /** The limits of open requests; the defaults suit the clients of Maelstrom. */
  readonly requests?: Partial<RequestsSettings>;
  /** Seeds the election timeouts. Nodes may share a seed, because each one mixes in its own name. */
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
   * True if this node has never run before. Only the simulator can know that: a real node with an empty disk may have
   * lost its data.
   */
  readonly isNew?: boolean;
  /** Replaces the raft chart. The simulator plants bugs in this way. */
  readonly raftStepper?: typeof raftStepper | undefined;
  readonly restored?: RaftInput['restored'];
  readonly settings?: RaftInput['settings'];
};

/** What the Maelstrom I/O chart drives: a `Member`, or a `ClusterNode`, which adds durable actors. */
export type NodeCore = Pick<Replica, 'answers' | 'start' | 'submit' | 'deliver' | 'endTurn'> & {
  readonly replica: Replica;
  /** Prepares a graceful stop by transferring leadership, and then calls `done`. */
  handOver?(done: () => void): void;
  /** Called when the node exits. */
  stop?(): void;
};

export type NodeOptions = Omit<ReplicaOptions, 'incarnation' | 'restored'> & {
  /** In a simulation, the number of deploys so far. It selects the version of the machines that the node runs. */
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

/** Emitted when a node's known leader changes. */
export type LeaderChange = {
  /** The node that has observed the change. */
  readonly node: string;
  /** The new leader; null if the node knows none. */
  readonly leader: string | null;
  readonly term: number;
};

/** Emitted when a node has applied the log up to `index`. */
export type Applied = {
  readonly index: number;
  /** The newly applied entries; empty when a snapshot has replaced the state. */
  readonly entries: readonly Entry[];
};

/** The event streams of a node. Its components emit on them, and traces, logs and metrics subscribe. */
export class Streams {
  readonly steps = new Subject<ActorStep>();
  readonly leaderChanges = new Subject<LeaderChange>();
  readonly applied = new Subject<Applied>();
  readonly failures = new Subject<DiskFailure>();
  readonly notices = new Subject<Notice>();

  /** Completes all streams when the node exits. */
  complete(): void {
    const { steps, leaderChanges, applied, failures, notices } = this;
    for (const subject of [steps, leaderChanges, applied, failures, notices]) subject.complete();
  }
}

/** The part of a node that serves one workload. It is created once the node knows its name. */
export type Replica = {
  readonly answers: Subject<readonly ClientAnswer[]>;
  /** Emits once, if the disk fails. By then all open requests are answered, and the replica has stopped. */
  readonly failures: Subject<DiskFailure>;
  /** True in a single-node cluster. */
  readonly isAlone: boolean;
  start(): void;
  /** Accepts client requests. Their answers are emitted on `answers`. */
  submit(requests: readonly ClientRequest[]): void;
  /** Accepts messages from other nodes, in the order of their arrival. */
  deliver(messages: readonly NodeMessage[]): void;
  /** Ends the turn (one batch of input): sends all messages and disk writes that the batch has caused. */
  endTurn(): void;
  /** Calls back once every request that can finish without another peer message has been answered. */
  drain(completed: () => void): void;
};
