import { Subject } from 'rxjs';
import type { Item } from '../../../machines/conflict-store/items.ts';
import { isGossip, type Metadata, type Summary } from '../../../machines/gossip/messages.ts';
import type { Json } from '../../../machines/json.ts';
import type { ClientRequest, ClientResponse, NodeMessage } from '../../../machines/maelstrom/events.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import { emit } from '../../runtime/chart-actor.ts';
import { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskFailure, Ports } from '../../runtime/ports.ts';
import type { Replica, ReplicaOptions, Streams } from '../replica.ts';
import { createMetadata, listMembers } from './cluster-metadata.ts';
import { Gossip } from './gossip.ts';
import { ItemJournal, readRecords, resumeCounting, type StoreCounters } from './item-journal.ts';
import { buildItemId } from './items.ts';

/** How long an anti-entropy round waits for the peer's reply, as a multiple of the gossip interval. */
const REPLY_TIMEOUT_INTERVALS = 4;
/** On a network, a round waits at least this long. With a short interval, a busy peer would otherwise never be in time. */
const MIN_REPLY_TIMEOUT_MS = 2000;
/** The delay before the first message to a peer. Under Maelstrom, a message to a node that has not started is an error. */
const START_DELAY_MS = 500;
/** The maximum number of responses that may wait for a disk sync. Further requests are rejected without being run. */
const MAX_HELD_BACK = 10_000;
export const OVERLOADED: ClientOutcome = {
  type: 'error',
  code: ERROR.temporarilyUnavailable,
  text: `${MAX_HELD_BACK} requests are waiting for the disk of this node already; try again later, or ask another node`,
};

/** An output of the replica: responses to clients, a message to a peer, or a callback. */
type Output =
  | { readonly done: () => void }
  | { readonly responses: readonly ClientResponse[] }
  | { readonly to: string; readonly body: { readonly [name: string]: Json } };

/**
 * A replica without a leader. It serves each request from its local state, and sends its changes to the other nodes
 * after each batch of input.
 *
 * If the node has a disk, every output waits until all earlier changes are durable. That includes peer messages,
 * because peers may remove a tombstone once this node confirms that it has stored it.
 */
export abstract class LeaderlessReplica implements Replica {
  readonly kind = 'conflict store';
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly failures = new Subject<DiskFailure>();
  /** Emits each item that has changed, before the change is durable. */
  readonly changes = new Subject<Item>();
  readonly isAlone: boolean;
  readonly #ports: Ports;
  protected readonly gossip: Gossip;
  readonly #queue: PersistFirst<Output>;
  /** Buffers changes for the disk. Null if the node has no disk, in which case outputs are sent without waiting. */
  protected readonly journal: ItemJournal | null;
  #onDrained: (() => void) | null = null;
  /** The number of client responses that are waiting for a disk sync. */
  #heldBack = 0;
  /** The metadata that survives restarts (node id, epoch, timestamps), as of start-up. This copy is never updated. */
  protected readonly counters: StoreCounters;

  constructor(
    id: string,
    cluster: readonly string[],
    ports: Ports,
    options: ReplicaOptions,
    { steps, notices }: Streams,
  ) {
    const { incarnationId, gossipIntervalMs, tombstoneGraceMs, restored, isServed = false } = options.store;
    this.isAlone = cluster.length === 1 && !isServed;
    this.#ports = ports;
    this.#queue = new PersistFirst(ports.disk, {
      release: (output) => this.#release(id, output),
      onSync: () => this.endTurn(),
      onFailure: (failure, waiting) => this.#fail(failure, waiting),
    });
    const counters = resumeCounting(restored ?? null, incarnationId, options.incarnation);
    this.counters = counters;
    this.journal = restored === undefined ? null : new ItemJournal(this.#queue);
    const { items, lineage } = readRecords(restored ?? null);
    const metadata = { ...(counters.cluster ?? createMetadata(cluster)), lineage };
    this.gossip = new Gossip(
      {
        id,
        startDelayMs: isServed ? 0 : START_DELAY_MS,
        intervalMs: gossipIntervalMs,
        replyTimeoutMs: Math.max(
          REPLY_TIMEOUT_INTERVALS * gossipIntervalMs,
          isServed ? MIN_REPLY_TIMEOUT_MS : 0,
        ),
        graceMs: tombstoneGraceMs,
        seed: options.seed,
        epoch: counters.epoch,
        timers: ports.timers,
        send: (to, body) => this.#send({ to, body }),
        nowMs: ports.nowMs,
        summarize: () => this.summarize(),
        onSync: (summary) => this.adopt(summary),
        mayDrop: (item) => this.mayDrop(item),
        merge: (item, from) => this.merge(item, from),
        onChange: (itemId, text, item) => {
          this.journal?.note(itemId, text);
          if (this.changes.observed) emit(this.changes, item);
        },
        onDrop: (item) => {
          this.journal?.note(buildItemId(item), null);
          this.forget(item);
        },
        onEpoch: (epoch) => this.journal?.count('epoch', epoch),
        onMetadata: (after, before) => this.keepMetadata(after, before),
        onClock: (clock) => this.journal?.count('clock', clock),
        onStranger: (name, theirs) => {
          const text = describeStranger(name, theirs, id, this.gossip.metadata.value);
          emit(notices, { kind: 'foreign message', text });
        },
        endTurn: () => this.endTurn(),
      },
      { items, metadata, clock: counters.clock },
      steps,
    );
    this.journal?.count('epoch', counters.epoch);
  }

  /** Executes a client request against this node's local state. */
  protected abstract operate(request: ClientRequest): ClientOutcome;
  /** Merges an item received from the peer `from` into the local state. */
  protected abstract merge(item: Item, from: string): void;
  /** Called after a tombstone has been garbage-collected. */
  protected forget(_item: Item): void {}

  /** Whether this node agrees to the removal of a tombstone that is old enough. */
  protected mayDrop(_item: Item): boolean {
    return false;
  }

  protected summarize(): Omit<Summary, 'clock' | 'size'> {
    return { isFilled: true, removedTs: null };
  }

  /** Called after a complete sync, with the peer's summary. */
  protected adopt(_summary: Summary): void {}

  protected keepMetadata(after: Metadata, before: Metadata): void {
    this.journal?.noteMetadata(after, before);
  }

  /** Calls back once all changes made so far are durable. */
  protected whenDurable(done: () => void): void {
    this.#send({ done });
  }

  /** The root digest used for anti-entropy. Nodes that have the same items have the same digest. */
  get digest(): string {
    return this.gossip.items.shared.digest('');
  }

  /** Returns all items stored on this node, including tombstones. */
  items(): Iterable<Item> {
    return this.gossip.items;
  }

  start(): void {
    this.gossip.start();
  }

  deliver(messages: readonly NodeMessage[]): void {
    for (const message of messages) if (isGossip(message)) this.gossip.deliver(message);
  }

  endTurn(): void {
    if (this.#queue.hasFailed) return;
    this.gossip.endTurn();
    this.journal?.endTurn();
    this.#queue.endTurn();
    if (this.#queue.isClear) this.#finishDraining();
  }

  /** Calls `completed` once all pending responses have been sent. This waits only for the disk, never for a peer. */
  drain(completed: () => void): void {
    this.#onDrained = completed;
    this.endTurn();
  }

  #finishDraining(): void {
    const completed = this.#onDrained;
    this.#onDrained = null;
    completed?.();
  }

  submit(requests: readonly ClientRequest[]): void {
    const isFull = this.#heldBack >= MAX_HELD_BACK;
    const responses = requests.map((request) => ({
      client: request.client,
      msgId: request.msgId,
      outcome: isFull ? OVERLOADED : this.operate(request),
      index: null,
    }));
    this.#heldBack += responses.length;
    this.#send({ responses });
  }

  /** Sends an output once all changes made so far are durable, because the output may depend on any of them. */
  #send(output: Output): void {
    this.#queue.put(output, this.journal?.latestSync ?? 0);
  }

  #release(id: string, output: Output): void {
    if ('responses' in output) {
      this.#heldBack -= output.responses.length;
      emit(this.responses, output.responses);
    } else if ('done' in output) output.done();
    else this.#ports.wire.send(id, output.to, output.body);
  }

  /**
   * Fails the waiting requests with an indefinite error, because their changes may or may not have reached the disk.
   */
  #fail(failure: DiskFailure, waiting: readonly Output[]): void {
    this.gossip.stop();
    const outcome = { type: 'error', code: ERROR.crash, text: failure.text } as const;
    const responses = waiting.flatMap((output) => ('responses' in output ? output.responses : []));
    emit(
      this.responses,
      responses.map((response) => ({ ...response, outcome })),
    );
    emit(this.failures, failure);
  }
}

function describeStranger(name: string, theirs: Metadata, id: string, own: Metadata): string {
  const describe = (metadata: Metadata) =>
    metadata.id === null
      ? `a new cluster of ${listMembers(metadata).join(', ')}`
      : `the cluster ${metadata.id}`;
  const advice =
    own.id === null ? 'start both with the same members' : 'check the addresses and data directories of both';
  return `${name} belongs to ${describe(theirs)}, and ${id} to ${describe(own)}, so they exchange no keys: ${advice}`;
}
