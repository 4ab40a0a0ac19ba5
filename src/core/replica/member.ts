import type { ClientRequest, NodeMessage } from '../../../machines/maelstrom/events.ts';
import { emit, listen } from '../runtime/chart-actor.ts';
import type { Ports } from '../runtime/ports.ts';
import { ClusterIdentity, hashMembers } from './cluster-identity.ts';
import type { ConflictStoreReplica } from './gossip/conflict-store-replica.ts';
import { foreignMessageNotice } from './notices.ts';
import type { RaftReplica } from './raft/raft-replica.ts';
import type { NodeCore, NodeOptions, NodeStreams, OpenedDisk, Replica, ReplicaOptions } from './replica.ts';

/** The arguments with which a node creates its `Member`, once it knows its name and has opened its disk. */
export type MemberParts = [
  id: string,
  initialMembers: readonly string[],
  opened: OpenedDisk,
  ports: Omit<Ports, 'disk'>,
  options: NodeOptions,
  streams: NodeStreams,
];

type CreateReplica = (
  id: string,
  initialMembers: readonly string[],
  ports: Ports,
  options: ReplicaOptions,
  streams: NodeStreams,
) => Member['replica'];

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

  constructor(parts: MemberParts, createReplica: CreateReplica) {
    const [id, initialMembers, { disk, restored, isDurable }, ports, options, streams] = parts;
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
    this.replica = createReplica(id, initialMembers, { ...ports, disk, wire }, replicaOptions, streams);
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
