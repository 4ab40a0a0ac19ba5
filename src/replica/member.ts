import type { ClientRequest, NodeMessage } from '../../machines/maelstrom/events.ts';
import { emit, listen } from '../runtime/chart-actor.ts';
import type { Ports } from '../runtime/ports.ts';
import { ClusterIdentity, hashMembers } from './cluster-identity.ts';
import { ConflictStoreReplica } from './gossip/conflict-store-replica.ts';
import { foreignMessageNotice } from './notices.ts';
import { RaftReplica } from './raft/raft-replica.ts';
import { RegisterStore } from './raft/registers/register-store.ts';
import type { StateMachine } from './raft/state-machine.ts';
import type { NodeCore, NodeOptions, NodeStreams, OpenedDisk, Replica, ReplicaOptions } from './replica.ts';

/** Creates the core of a node that runs one of the key-value stores. */
export function createMember(...parts: ConstructorParameters<typeof Member>): Member {
  return new Member(...parts);
}

/**
 * One member of a cluster. It wraps the node's replica, adds the cluster id to outgoing peer messages, and checks the
 * id on incoming ones. Client requests come from `Node` (under Maelstrom) or from the HTTP routes of `actorum serve`.
 */
export class Member implements NodeCore {
  readonly replica: RaftReplica | ConflictStoreReplica;
  readonly #identity: ClusterIdentity;
  readonly #streams: NodeStreams;
  /** The last node from another cluster that we warned about. Used to avoid repeating the warning. */
  #lastForeignSender: string | null = null;

  /**
   * Creates the member, with the kind of replica that `options.workload` needs.
   * @param initialMembers the names of the cluster's initial members
   * @param stateMachine what Raft replicates. Default: one register for each key
   */
  constructor(
    id: string,
    initialMembers: readonly string[],
    { disk, restored, isDurable }: OpenedDisk,
    ports: Omit<Ports, 'disk'>,
    options: NodeOptions,
    streams: NodeStreams,
    stateMachine?: StateMachine,
  ) {
    const { joins, store } = options;
    const identity = new ClusterIdentity(
      restored.raft?.cluster ?? (joins === true ? null : hashMembers(initialMembers)),
      (cluster) => disk.write({ type: 'persist', hardState: null, log: null, cluster }),
    );
    const wire: Ports['wire'] = {
      send: (src, dest, body) => ports.wire.send(src, dest, identity.addClusterId(body)),
    };
    const replicaOptions: ReplicaOptions = {
      ...options,
      incarnation: restored.incarnation,
      ...(restored.raft === null ? {} : { restored: restored.raft }),
      store: isDurable ? { ...store, restored: restored.store } : store,
    };
    const parts = [id, initialMembers, { ...ports, disk, wire }, replicaOptions, streams] as const;
    this.replica =
      options.workload === 'lww-kv'
        ? new ConflictStoreReplica(...parts)
        : new RaftReplica(...parts, stateMachine ?? new RegisterStore(streams.steps));
    this.#identity = identity;
    this.#streams = streams;
    listen(streams.applied, ({ index, entries }) => {
      const [firstEntry] = entries;
      if (index === entries.length && firstEntry?.origin === null) identity.completeId(firstEntry.number);
    });
  }

  /** Starts the replica. Subscribe to its streams before calling this, or early events are missed. */
  start(): void {
    this.replica.start();
  }

  get clusterId(): string {
    return this.#identity.id;
  }

  get responses(): Replica['responses'] {
    return this.replica.responses;
  }

  submit(requests: readonly ClientRequest[]): void {
    this.replica.submit(requests);
  }

  endTurn(): void {
    this.replica.endTurn();
  }

  /** Passes peer messages to the replica, and drops those from another cluster. */
  deliver(messages: readonly NodeMessage[]): void {
    const replica: Replica = this.replica;
    replica.deliver(messages.filter((message) => this.#isFromOwnCluster(message)));
  }

  #isFromOwnCluster(message: NodeMessage & { readonly cluster?: string }): boolean {
    if (this.#identity.acceptsMessage(message)) return true;
    // Warn once for consecutive messages from one sender. A joining node does not warn, because it has no cluster id
    // yet.
    if (this.#identity.isKnown && message.from !== this.#lastForeignSender) {
      this.#lastForeignSender = message.from;
      emit(this.#streams.notices, foreignMessageNotice(message.from, message.cluster));
    }
    return false;
  }
}
