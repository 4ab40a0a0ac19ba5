import { Subject } from 'rxjs';
import { countOf, type VectorEntry, type VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item } from '../../../../machines/conflict-store/items.ts';
import type {
  Mode,
  StoreOperation,
  StoreOutcome,
  VectorPairs,
} from '../../../../machines/conflict-store/operations.ts';
import { ERROR } from '../../../../machines/error-codes.ts';
import { isGossip, itemId, type Metadata } from '../../../../machines/gossip/messages.ts';
import type { ClientRequest, ClientResponse, NodeMessage } from '../../../../machines/maelstrom/events.ts';
import type { NodeOutcome } from '../../../../machines/operations.ts';
import { includes } from '../../../../machines/register/lineage.ts';
import type { LwwEntry } from '../../../../machines/register/lww-entry.ts';
import { contextOf, eventOf, read, type Versions } from '../../../../machines/register/versions.ts';
import { canonical, type Json } from '../../../../machines/util/json.ts';
import { emit } from '../../runtime/chart-actor.ts';
import { PersistFirst } from '../../runtime/persist-first.ts';
import type { DiskFailure, Ports } from '../../runtime/ports.ts';
import type { NodeStreams, Replica, ReplicaOptions } from '../replica.ts';
import { type ClusterMetadata, createMetadata, listCurrentMembers } from './cluster-metadata.ts';
import { ConflictRegisters } from './conflict-registers.ts';
import { DeletedWrites } from './deleted-writes.ts';
import { Gossip } from './gossip.ts';
import { ItemJournal, readRecords, restoreCounters, type StoreCounters, Timestamps } from './item-journal.ts';
import { buildItemId } from './items.ts';
import { assessCatchUp, type PeerProgress, type Readiness } from './readiness.ts';
import type { CopyRequest } from './receipts.ts';
import { checkContextLimit, checkWriteLimits } from './siblings-limit.ts';
import { TokenWaits } from './token-waits.ts';

type VersionWrite = { readonly key: Json; readonly value: Json; readonly context: VectorPairs };
type EntryChange = Extract<StoreOperation, { type: 'kv_write' | 'kv_delete' }>;
type WriteReplyType = Extract<StoreOutcome, { type: 'versioned' }>['reply'];

/**
 * The highest version counter that a tombstone may have if a single-node cluster is to garbage-collect it. After the
 * removal, all new counters must start above the tombstone's, so a huge one would use up the range of counters.
 */
const MAX_DROPPED_COUNTER = 2 ** 40;
/** How long an anti-entropy round waits for the peer's reply, as a multiple of the gossip interval. */
const REPLY_TIMEOUT_INTERVALS = 4;
/**
 * The minimum time that a node of `actorum serve` waits for a reply in an anti-entropy round. Without it, a short
 * gossip interval would make the timeout too short for a busy peer.
 */
const MIN_REPLY_TIMEOUT_MS = 2000;
/** The delay before the first message to a peer. Under Maelstrom, a message to a node that has not started is an error. */
const START_DELAY_MS = 500;
/** The maximum number of responses that may wait for a disk sync. Further requests are rejected without being run. */
const MAX_WAITING_RESPONSES = 10_000;
export const OVERLOADED_ERROR: NodeOutcome = {
  type: 'error',
  code: ERROR.temporarilyUnavailable,
  text: `${MAX_WAITING_RESPONSES} requests are waiting for the disk of this node already; try again later, or ask another node`,
};

/** An output of the replica: responses to clients, a message to a peer, or a callback. */
type Output =
  | { readonly done: () => void }
  | { readonly responses: readonly ClientResponse[] }
  | { readonly to: string; readonly body: { readonly [name: string]: Json } };

/**
 * The replica of the conflict store (`lww-kv`), whose registers use timestamps or version vectors. It has no leader: it
 * serves each request from its local state, and sends its changes to the other nodes after each batch of input.
 *
 * If the node has a disk, every output waits until all earlier changes are durable. That includes peer messages,
 * because peers may remove a tombstone once this node confirms that it has stored it.
 */
export class ConflictStoreReplica implements Replica {
  readonly kind = 'conflict store';
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly failures = new Subject<DiskFailure>();
  /** Emits each item that has changed, before the change is durable. */
  readonly changes = new Subject<Item>();
  readonly isAlone: boolean;
  readonly tokenWaits: TokenWaits;
  readonly #ports: Ports;
  readonly #gossip: Gossip;
  readonly #outputQueue: PersistFirst<Output>;
  /** Buffers changes for the disk. Null if the node has no disk, in which case outputs are sent without waiting. */
  readonly #journal: ItemJournal | null;
  #failure: DiskFailure | null = null;
  #onDrained: (() => void) | null = null;
  /** The number of client responses that are waiting for a disk sync. */
  #waitingResponseCount = 0;
  /** The stored metadata (epoch, counters, timestamps, cluster id) as of start-up. This copy is never updated. */
  readonly #initialCounters: StoreCounters;
  readonly #nodeId: string;
  readonly #incarnationId: string;
  readonly #secret: string | undefined;
  readonly #deletedWrites: DeletedWrites;
  /** The latest write event (incarnation and counter) issued from this data directory; null before the first write. */
  #latestEvent: VectorEntry | null;
  /** Whether this run of the node has accepted a write, and so has recorded itself in the lineage. */
  #hasWritten = false;
  /** Whether this node has caught up with its cluster at least once since it started empty or became a member. */
  #isFilled: boolean;
  /**
   * The progress of catching up with the peers since this node started or became a member: `open` while it is behind,
   * `saving` while it records on disk that it has caught up, and then `done`.
   */
  #catchUpState: 'open' | 'saving' | 'done' = 'open';
  readonly #registers: ConflictRegisters;
  /** The mode for `kv_read`, `kv_write` and `kv_delete`. The `vv_` operations always use version vectors. */
  #mode: Mode;
  readonly #timestamps: Timestamps;

  constructor(
    id: string,
    cluster: readonly string[],
    ports: Ports,
    options: ReplicaOptions,
    streams: NodeStreams,
  ) {
    const { incarnationId, restored, isServed } = options.store;
    this.isAlone = cluster.length === 1 && !isServed;
    this.#ports = ports;
    this.#outputQueue = new PersistFirst(ports.disk, {
      release: (output) => this.#release(id, output),
      onSync: () => this.endTurn(),
      onFailure: (failure, waiting) => this.#fail(failure, waiting),
    });
    const counters = restoreCounters(restored ?? null, incarnationId, options.incarnation);
    this.#initialCounters = counters;
    this.#journal = restored === undefined ? null : new ItemJournal(this.#outputQueue, ports.disk);
    this.#mode = options.store.mode;
    this.#nodeId = id;
    this.#incarnationId = incarnationId;
    this.#secret = options.store.secret;
    this.#timestamps = new Timestamps(counters);
    this.#isFilled = counters.isFilled;
    this.#gossip = this.#createGossip(cluster, options, streams);
    this.tokenWaits = new TokenWaits(
      this.#gossip,
      { ...ports, endTurn: () => this.endTurn() },
      streams.steps,
    );
    this.#journal?.recordCounter('epoch', counters.epoch);
    const owner = { node: id, cluster: isServed ? null : cluster, incarnationId, floor: counters.floor };
    this.#latestEvent = this.#parentPosition;
    const persistFloor = (floor: number) => {
      this.#journal?.recordCounter('floor', floor);
      const from = this.#latestEvent === null ? [] : [this.#latestEvent];
      this.#latestEvent = [`${id}@${incarnationId}`, floor];
      if (this.#tracksEvents) this.#gossip.recordOwnEvent({ from, to: [this.#latestEvent] });
    };
    this.#registers = new ConflictRegisters(this.#gossip, owner, persistFloor, options.seed, streams.steps);
    this.#deletedWrites = new DeletedWrites(this.#gossip, this.#timestamps, ports.timers, (text) =>
      emit(streams.notices, { kind: 'deleted keys', text }),
    );
  }

  #createGossip(
    cluster: readonly string[],
    options: ReplicaOptions,
    { steps, notices }: NodeStreams,
  ): Gossip {
    const id = this.#nodeId;
    const { gossipIntervalMs, tombstoneGraceMs, restored, isServed } = options.store;
    const { items, lineage } = readRecords(restored ?? null, this.#journal);
    const { cluster: stored, signingKeys } = this.#initialCounters;
    const metadata = { ...(stored ?? createMetadata(cluster)), lineage, ...(signingKeys && { signingKeys }) };
    return new Gossip(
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
        epoch: this.#initialCounters.epoch,
        timers: this.#ports.timers,
        send: (to, body) => this.#send({ to, body }),
        nowMs: this.#ports.nowMs,
        wallMs: () => Math.floor(this.#ports.wallMs()),
        summarize: () => ({ isFilled: this.#isFilled, removedTs: this.#timestamps.removedTs }),
        hasRoomFor: options.store.hasRoomFor ?? (() => true),
        onSync: ({ removedTs }) => this.#raiseRemovedTs(removedTs),
        mayDrop: (item) => this.#mayDrop(item),
        merge: (item, from) => this.#merge(item, from),
        onChange: (item) => {
          if (this.changes.observed) emit(this.changes, item);
        },
        onDrop: (item) => this.#onTombstoneRemoved(item),
        onEpoch: (epoch) => this.#journal?.recordCounter('epoch', epoch),
        onMetadata: (after, before) => this.#persistMetadata(after, before),
        onClock: (clock) => this.#journal?.recordCounter('clock', clock),
        onForeignNode: (name, foreignMetadata) => {
          const text = describeForeignNode(name, foreignMetadata, id, this.#gossip.metadata.value);
          emit(notices, { kind: 'foreign message', text });
        },
        endTurn: () => this.endTurn(),
      },
      { items, metadata, clock: this.#initialCounters.clock },
      steps,
    );
  }

  /** The root digest used for anti-entropy. Nodes that have the same items have the same digest. */
  get digest(): string {
    return this.#gossip.items.shared.digest('');
  }

  /** Returns all items stored on this node, including tombstones. */
  items(): Iterable<Item> {
    return this.#gossip.items;
  }

  start(): void {
    this.#gossip.start();
    if (this.#tracksEvents) this.resync();
  }

  deliver(messages: readonly NodeMessage[]): void {
    for (const message of messages) if (isGossip(message)) this.#gossip.deliver(message);
  }

  endTurn(): void {
    this.tokenWaits.endTurn();
    if (this.#catchUpState === 'open' && this.#tracksEvents) this.#checkCatchUp();
    if (this.#outputQueue.hasFailed) return;
    this.#gossip.pushes.flush();
    this.#journal?.endTurn();
    this.#outputQueue.endTurn();
    if (this.#outputQueue.isClear) this.#finishDraining();
  }

  /** Calls `onDrained` once all pending responses have been sent. This waits only for the disk, never for a peer. */
  drain(onDrained: () => void): void {
    this.#onDrained = onDrained;
    this.endTurn();
  }

  #finishDraining(): void {
    const onDrained = this.#onDrained;
    this.#onDrained = null;
    onDrained?.();
  }

  submit(requests: readonly ClientRequest[]): void {
    const isFull = this.#waitingResponseCount >= MAX_WAITING_RESPONSES;
    const responses = requests.map((request) => ({
      client: request.client,
      msgId: request.msgId,
      outcome: isFull ? OVERLOADED_ERROR : this.execute(request),
      index: null,
    }));
    // Fail the whole batch if the disk has failed, because one of these requests may have read a corrupt record.
    if (this.#failure !== null) return this.#failResponses(responses, this.#failure);
    this.#waitingResponseCount += responses.length;
    this.#send({ responses });
  }

  /**
   * Waits until `request.copies` nodes, at least two, have the current state of a key on disk. Call it between a write
   * and `endTurn`.
   * @param done called with the number of nodes that are known to have it. After a timeout, that is fewer than
   * requested
   */
  awaitCopies(mode: Mode, name: string, request: CopyRequest, done: (copies: number) => void): void {
    this.#gossip.pushes.receipts.wait(itemId(mode, name), request, done);
  }

  shortenCopyWaits(): void {
    this.#gossip.pushes.receipts.stopRetries();
  }

  /** Calls `done` once all changes made so far are durable. */
  afterDurable(done: () => void): void {
    this.#send({ done });
  }

  /** Sends an output once all changes made so far are durable, because the output may depend on any of them. */
  #send(output: Output): void {
    this.#outputQueue.put(output, this.#journal?.latestSync ?? 0);
  }

  #release(id: string, output: Output): void {
    if ('responses' in output) {
      this.#waitingResponseCount -= output.responses.length;
      emit(this.responses, output.responses);
    } else if ('done' in output) output.done();
    else this.#ports.wire.send(id, output.to, output.body);
  }

  /**
   * Fails the waiting requests with an indefinite error, because their changes may or may not have reached the disk.
   */
  #fail(failure: DiskFailure, waiting: readonly Output[]): void {
    this.#gossip.stop();
    this.#failure = failure;
    const responses = waiting.flatMap((output) => ('responses' in output ? output.responses : []));
    this.#failResponses(responses, failure);
    emit(this.failures, failure);
  }

  #failResponses(responses: readonly ClientResponse[], { text }: DiskFailure): void {
    const outcome = { type: 'error', code: ERROR.crash, text } as const;
    emit(
      this.responses,
      responses.map((response) => ({ ...response, outcome })),
    );
  }

  /**
   * Whether this node identifies each write by an event, and keeps a node clock of the events that it has merged. A
   * node with a data directory and peers must do so, to recognize deleted writes after a start from an old copy of a
   * directory.
   */
  get #tracksEvents(): boolean {
    return this.#journal !== null && !this.isAlone;
  }

  /**
   * The number of nodes among which the size limit of a key's siblings is divided. A single node of `actorum serve`
   * counts as two, because it may get peers later.
   */
  get #nodeCount(): number {
    return this.isAlone ? 1 : Math.max(2, this.metadata.members.length);
  }

  get metadata(): ClusterMetadata {
    return this.#gossip.metadata;
  }

  /** Whether this node has merged the write with this event, according to its node clock. */
  hasSeen(event: VectorEntry): boolean {
    return this.#gossip.clock.hasSeen(event);
  }

  /**
   * Adds this node's latest write to the events of a session token, and drops the events that this write implies. Call
   * it right after the session's write, before any other write becomes the latest.
   */
  addLatestWrite(events: VersionVector): VersionVector {
    const latest = this.#latestEvent;
    if (latest === null) return events;
    return [...events.filter((event) => !includes(latest, event, this.metadata.value.lineage)), latest];
  }

  get peers(): readonly PeerProgress[] {
    return this.#gossip.rounds.progress;
  }

  /** Reports whether this node has caught up with its cluster, or why not. Only a node with a disk tracks this. */
  get readiness(): Readiness {
    const { members, value } = this.metadata;
    const { foreignNodes } = this.#gossip.membership;
    if (!members.includes(this.#nodeId)) return { state: 'outside' };
    if (2 * foreignNodes.length > members.length) return { state: 'foreign', peers: foreignNodes };
    if (this.#catchUpState === 'done') return { state: 'ready' };
    const readiness = assessCatchUp(this.#isFilled, this.peers);
    if (readiness.state !== 'ready') return readiness;
    // The node has synced with its peers, but still waits for the first member to choose the cluster id, or for its own
    // disk to record that it has caught up.
    return { state: 'syncing', peers: value.id === null ? members.slice(0, 1) : [], total: 0 };
  }

  /** Starts a new full sync with every peer immediately. `peers` shows when each is complete. */
  resync(): void {
    this.#gossip.rounds.resync();
  }

  #checkCatchUp(): void {
    const { metadata } = this;
    if (!metadata.members.includes(this.#nodeId)) return;
    if (assessCatchUp(this.#isFilled, this.peers).state !== 'ready') return;
    // A new cluster gets its id here, after this node has synced with its peers without learning one. Only the first
    // member may choose the id, so that there cannot be two.
    if (metadata.members[0] === this.#nodeId) this.#foundCluster();
    if (metadata.value.id === null) return;
    this.#setFilled(true);
    this.#catchUpState = 'saving';
    this.afterDurable(() => {
      if (this.#catchUpState === 'saving') this.#catchUpState = 'done';
    });
  }

  /**
   * Gives the cluster an id and a signing key, unless it has them. The key is added first, so that every peer that
   * learns the id also has the key.
   */
  #foundCluster(): void {
    const { id, signingKeys } = this.metadata.value;
    const name = id ?? this.#incarnationId;
    if (this.#secret !== undefined && signingKeys?.[name] === undefined)
      this.metadata.addSigningKey(name, this.#secret);
    if (id === null) this.metadata.setClusterId(name);
  }

  #setFilled(isFilled: boolean): void {
    if (isFilled === this.#isFilled) return;
    this.#isFilled = isFilled;
    this.#journal?.recordCounter('isFilled', isFilled);
  }

  #persistMetadata(after: Metadata, before: Metadata): void {
    this.#journal?.recordMetadata(after, before);
    if (countOf(after.memberships, this.#nodeId) === countOf(before.memberships, this.#nodeId)) return;
    // This node was added or removed, so it must catch up again: peers send it no writes while it is not a member.
    this.#setFilled(false);
    this.#catchUpState = 'open';
    this.resync();
  }

  /** The last write event that an earlier run issued from this data directory; null if there was none. */
  get #parentPosition(): VectorEntry | null {
    const { life, floor } = this.#initialCounters;
    return life === null || floor === 0 ? null : [`${this.#nodeId}@${life}`, floor];
  }

  /**
   * Records this run of the node in the lineage, as the successor of the directory's previous run. This happens just
   * before its first write, so that restarts without writes do not make the lineage grow.
   */
  #beginWriting(): void {
    if (this.#hasWritten || !this.#tracksEvents) return;
    this.#hasWritten = true;
    this.#journal?.recordCounter('life', this.#incarnationId);
    if (this.#parentPosition !== null)
      this.metadata.addIncarnation(`${this.#nodeId}@${this.#incarnationId}`, this.#parentPosition);
  }

  /** Returns a key's last-writer-wins entry, or null if it has none. The entry may not be durable yet. */
  entry(name: string): LwwEntry | null {
    return this.#gossip.items.entry(name);
  }

  /** Returns a key's versions in version-vector mode. They may not be durable yet. */
  versions(name: string): Versions {
    return this.#gossip.currentVersions(name);
  }

  /** Returns the shortest causal context that covers a key's versions. Pass it a fresh result of `versions`. */
  contextOf(versions: Versions): VersionVector {
    return contextOf(versions, this.metadata.value.lineage, (event) => this.hasSeen(event));
  }

  /** The number of stored keys, summed over the `lww` and `vv` modes, including tombstones. */
  get size(): number {
    return this.#gossip.items.size;
  }

  /** Whether all changes are on disk, including those of this turn. */
  get isDurable(): boolean {
    return this.#outputQueue.isDurable(this.#journal?.latestSync ?? 0);
  }

  /** The estimated heap memory, in bytes, that the indexes of all keys take. */
  get keyBytes(): number {
    return this.#gossip.items.keyBytes;
  }

  /** Whether a key has a value or a tombstone. */
  has(mode: Mode, name: string): boolean {
    return this.#gossip.items.has(itemId(mode, name));
  }

  /** Whether a key has several values in version-vector mode. */
  hasConflict(name: string): boolean {
    return this.#gossip.items.hasConflict(name);
  }

  /** Yields the keys that have a value in the given mode, as canonical JSON, in no particular order. */
  names(mode: Mode): Generator<string, void> {
    return this.#gossip.items.names(mode);
  }

  #merge(received: Item, from: string): void {
    const item = this.#deletedWrites.filter(received, from);
    if (item.kind === 'lww') this.#registers.mergeEntry(item.name, item.entry);
    else if (item.kind === 'vv') this.#registers.mergeVersions(item.name, item.versions);
    if (item !== received) this.#gossip.pushCorrection(buildItemId(item));
  }

  /**
   * Whether this node agrees to garbage-collect a tombstone whose grace period has passed. It agrees only if new writes
   * to the key will still be ordered after the deletion, and if it can still recognize the deleted writes.
   */
  #mayDrop(item: Item): boolean {
    if (item.kind === 'lww') return this.#ports.wallMs() / 1000 > item.entry.ts;
    if (this.isAlone) return item.versions.every(({ count }) => count <= MAX_DROPPED_COUNTER);
    // Keep the tombstone until the node clock includes its events. After the removal, only the clock shows that those
    // writes were deleted.
    return !this.#tracksEvents || item.versions.every((slot) => this.hasSeen(eventOf(slot)));
  }

  #onTombstoneRemoved(item: Item): void {
    this.#registers.onTombstoneRemoved(item);
    if (item.kind === 'lww') this.#raiseRemovedTs(item.entry.ts);
  }

  #raiseRemovedTs(ts: number | null): void {
    if (ts === null || ts <= (this.#timestamps.removedTs ?? -1)) return;
    this.#timestamps.recordRemoval({ ts });
    this.#journal?.recordCounter('removedTs', ts);
  }

  /** Applies a request at once. Unlike `submit`, it sends no response, and its outcome may not be durable yet. */
  execute({ client, op: opaque, bytes }: ClientRequest): NodeOutcome {
    const op = opaque as StoreOperation;
    switch (op.type) {
      case 'set_mode':
        this.#mode = op.mode;
        return { type: 'mode.set' };
      case 'kv_merge':
        return { type: 'merged', updated: this.#mergeEntries(op.entries) };
      case 'kv_write':
        if (this.#tracksEvents)
          this.#gossip.pushes.prepareWrite(itemId(this.#mode, canonical(op.key)), bytes);
        if (this.#mode === 'vv') return this.#writeVersion('write_ok', client, op, bytes);
        return this.#putEntry('write_ok', op);
      case 'kv_delete':
        if (this.#mode === 'vv') return this.#deleteVersions('kv_delete_ok', client, op.key, op.context);
        return this.#putEntry('kv_delete_ok', op);
      case 'kv_read':
        return this.#mode === 'vv' ? this.#readSiblings('kv_read_ok', op.key) : this.#readEntry(op.key);
      case 'vv_write':
        return this.#writeVersion('vv_write_ok', client, op, bytes);
      case 'vv_delete':
        return this.#deleteVersions('vv_delete_ok', client, op.key, op.context);
      case 'vv_read':
        return this.#readSiblings('vv_read_ok', op.key);
      default:
        op satisfies never;
        throw new Error(`a request of type ${opaque.type} does not belong to this workload`);
    }
  }

  #putEntry(reply: 'write_ok' | 'kv_delete_ok', op: EntryChange): NodeOutcome {
    const name = canonical(op.key);
    const deleted = op.type === 'kv_delete';
    const value = deleted ? null : op.value;
    const nowMs = this.#ports.wallMs();
    const ts = op.supersedes
      ? this.#timestamps.issueAbove(nowMs, this.entry(name), op.afterTs)
      : this.#timestamps.issue(nowMs, () => this.entry(name));
    this.#journal?.recordCounter('lastTs', this.#timestamps.lastTs);
    if (!this.#tracksEvents) this.#registers.put(name, { ts, deleted, value });
    else {
      this.#beginWriting();
      // Issue an event even for a deletion, whose tombstone does not store it, because a session token must name it.
      const event = this.#registers.issueEvent();
      this.#registers.put(name, deleted ? { ts, deleted, value } : { ts, deleted, value, event });
      // Push the key's entry even if this write has lost to a later timestamp and changed nothing. A peer that learns
      // of this write's event must also have the winning entry.
      this.#gossip.pushes.queueShared(itemId('lww', name));
    }
    return { type: 'stamped', reply, ts };
  }

  #readEntry(key: Json): NodeOutcome {
    const outcome = this.#registers.readEntry(canonical(key));
    if (outcome.type === 'entry') return { type: 'entry', key, value: outcome.value, ts: outcome.ts };
    if (read(this.versions(canonical(key))).length > 0) return createOtherModeError(key, 'vv');
    return { type: 'error', code: ERROR.keyDoesNotExist, text: 'Key not found' };
  }

  /** Merges last-writer-wins entries, and returns the number of keys that changed. */
  #mergeEntries(entries: readonly (readonly [key: string, entry: LwwEntry])[]): number {
    return entries.filter(([key, entry]) => this.#registers.mergeEntry(canonical(key), entry)).length;
  }

  #writeVersion(
    reply: WriteReplyType,
    client: string,
    { key, value, context }: VersionWrite,
    bytes: number,
  ): NodeOutcome {
    const name = canonical(key);
    const { lineage } = this.metadata.value;
    const versions = this.versions(name);
    const refusal =
      this.#checkContext(versions, context) ??
      checkWriteLimits(versions, bytes, context, this.#nodeCount, lineage);
    if (refusal !== null) return refusal;
    this.#beginWriting();
    return { type: 'versioned', reply, vc: this.#registers.write(name, value, context, client) };
  }

  #deleteVersions(reply: WriteReplyType, client: string, key: Json, context: VectorPairs): NodeOutcome {
    const name = canonical(key);
    const refusal = this.#checkContext(this.versions(name), context);
    if (refusal !== null) return refusal;
    this.#beginWriting();
    const vc = this.#registers.remove(name, context, client);
    return { type: 'versioned', reply, vc };
  }

  /**
   * Returns an error if a write's causal context names too many unknown writers, and otherwise null. A node with the
   * cluster's signing key skips the check: it accepts only signed contexts, which cannot name made-up writers.
   */
  #checkContext(versions: Versions, context: VersionVector): NodeOutcome | null {
    return this.metadata.hasClusterKey ? null : checkContextLimit(versions, context, this.#nodeCount);
  }

  #readSiblings(reply: 'kv_read_ok' | 'vv_read_ok', key: Json): NodeOutcome {
    const name = canonical(key);
    const values = this.#registers.readVersions(name);
    if (values.length === 0 && this.entry(name)?.deleted === false) return createOtherModeError(key, 'lww');
    return { type: 'siblings', reply, key, values };
  }
}

/** The error for a read that would call a key missing, although the key's other register has a value. */
function createOtherModeError(key: Json, mode: Mode): NodeOutcome {
  const request = mode === 'vv' ? 'vv_read' : 'kv_read after set_mode lww';
  const text = `the key ${canonical(key).slice(0, 60)} has a value only in mode ${mode}; read it with ${request}`;
  return { type: 'error', code: ERROR.preconditionFailed, text };
}

function describeForeignNode(
  name: string,
  foreignMetadata: Metadata,
  id: string,
  ownMetadata: Metadata,
): string {
  const describe = (metadata: Metadata) =>
    metadata.id === null
      ? `a new cluster of ${listCurrentMembers(metadata).join(', ')}`
      : `the cluster ${metadata.id}`;
  const advice =
    ownMetadata.id === null
      ? 'start both with the same members'
      : 'check the addresses and data directories of both';
  return `${name} belongs to ${describe(foreignMetadata)}, and ${id} to ${describe(ownMetadata)}, so they exchange no keys: ${advice}`;
}
