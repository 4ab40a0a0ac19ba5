import type { Subject } from 'rxjs';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item, PackedItem } from '../../../../machines/conflict-store/items.ts';
import { type GossipEffect, gossipMachine } from '../../../../machines/gossip/gossip.machine.ts';
import {
  type Content,
  type EventRange,
  type Findings,
  type GossipMessage,
  isNothing,
  type MessageOf,
  type Metadata,
  type Summary,
} from '../../../../machines/gossip/messages.ts';
import { type Json, sameJson } from '../../../../machines/json.ts';
import { merge, NO_VERSIONS, type Versions } from '../../../../machines/register/versions.ts';
import { type ActorStep, ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';
import type { Growth } from '../replica.ts';
import { computeReply, itemBytes, MESSAGE_BYTES, PeerSync, startComparison } from './anti-entropy.ts';
import { ClusterMetadata } from './cluster-metadata.ts';
import { hashPosition } from './digest-trie.ts';
import {
  buildItemId,
  type Items,
  isTombstone,
  packItem,
  readItem,
  serializeItem,
  unpackItem,
} from './items.ts';
import { chooseEpochAfter, PeerLink } from './link.ts';
import { NodeClock } from './node-clock.ts';
import type { PeerProgress } from './readiness.ts';
import { Receipts } from './receipts.ts';
import { Tombstones } from './tombstones.ts';

const stepper = createStepper(gossipMachine);

/** A peer is unreachable if it has sent nothing for this long, or for two reply timeouts if that is longer. */
const UNREACHABLE_AFTER_MS = 5000;
/**
 * The maximum factor by which the reply timeout grows for a peer on a slow link. With a timeout of one second, this
 * lets a full message pass through a link of 8 kB/s.
 */
const MAX_PATIENCE = 32;
/** The time after start-up at which a peer that has not sent any message yet counts as unreachable. */
const FIRST_CONTACT_TIMEOUT_MS = 1500;

/** How long a write that needs copies on other nodes waits for their confirmations before it is pushed again. */
const PUSH_RETRY_MS = 500;

/** The settings and callbacks that `Gossip` needs from its replica. */
export type GossipDependencies = {
  readonly id: string;
  /** The delay before the first message to a peer, which gives the peer time to start. */
  readonly startDelayMs: number;
  /** The interval between anti-entropy rounds with each peer. */
  readonly intervalMs: number;
  /** How long an anti-entropy round waits for the peer's reply. */
  readonly replyTimeoutMs: number;
  /** The minimum time that a tombstone is kept before it may be garbage-collected. */
  readonly graceMs: number;
  readonly seed: number;
  /** A number that increases every time the node starts, such as the start time in milliseconds since 1970. */
  readonly epoch: number;
  readonly timers: Timers;
  /** Sends a message, as soon as all earlier changes are durable. */
  send(to: string, body: { readonly [name: string]: Json }): void;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Milliseconds since 1970. */
  wallMs(): number;
  /**
   * Returns the replica's part of the state that this node reports in anti-entropy responses: whether it has ever
   * caught up with its peers' data, and the highest timestamp of a garbage-collected tombstone.
   */
  summarize(): Pick<Summary, 'isFilled' | 'removedTs'>;
  hasRoomFor(growth: Growth): boolean;
  /** Called when a full sync with a peer is complete, with the state that the peer reported for that sync. */
  onSync(summary: Pick<Summary, 'removedTs'>): void;
  /** Returns whether this node agrees to garbage-collect a tombstone whose grace period has passed. */
  mayDrop(item: Item): boolean;
  /**
   * Merges an item received from a peer into the local state. Must call `Gossip.storeItem` if that changes the item.
   */
  merge(item: Item, from: string): void;
  onChange(item: Item): void;
  /** Called when a tombstone is garbage-collected. The replica must never reuse the tombstone's version counters. */
  onDrop(item: Item): void;
  /** Called when this node increases its epoch (restart number). The replica must persist the new value. */
  onEpoch(epoch: number): void;
  /** Called when the cluster's metadata or this node's clock changes. The replica must persist the new value. */
  onMetadata(after: Metadata, before: Metadata): void;
  onClock(clock: VersionVector): void;
  /** Called when a node of another cluster contacts this one, but only once for each run of that node. */
  onForeignNode(name: string, metadata: Metadata): void;
  /** Flushes pending messages and disk writes. Called after a timer has fired. */
  endTurn(): void;
};

/** The items, the cluster metadata and the node clock with which a node starts: from its disk, or empty. */
type InitialState = { readonly items: Items; readonly metadata: Metadata; readonly clock: VersionVector };

type Peer = {
  readonly name: string;
  readonly link: PeerLink;
  readonly actor: ChartActor<typeof gossipMachine>;
  /** The epoch (restart number) of every node, as last reported by this peer. */
  epochView: readonly number[];
  /** The digest of the cluster metadata in the peer's latest hello message, which this node has merged. */
  mergedDigest: string | null;
  /** The time at which the peer's latest message was accepted; null before the first. */
  lastHeardMs: number | null;
  /**
   * The unbroken range of the peer's write events that its most recent pushes have delivered; null before the first.
   */
  pushedRange: EventRange | null;
  /** The full anti-entropy sync with this peer that is in progress; null if there is none. */
  sync: PeerSync | null;
  /** The time at which the latest complete sync started. */
  syncedAtMs: number;
  /** Whether the next anti-entropy round with this peer should start at once, instead of after the usual interval. */
  needsUrgentSync: boolean;
  synced: PeerProgress['synced'];
  size: number;
  /** The monotonic time at which the two nodes last completed a comparison of all items, whichever had started it. */
  comparedMs: number;
  /** This node's wall-clock time when it began its latest round with the peer, for estimating the clock skew. */
  openedWallMs: number;
  clockSkewMs: number;
  space: PeerProgress['space'];
  /** Whether this node, for lack of space, has refused an item from the peer's response. It then skips one round. */
  wasDeclined: boolean;
  /**
   * The factor by which the reply timeout for this peer is extended. It doubles whenever a response arrives after its
   * timeout, and returns to 1 when a sync is complete.
   */
  patience: number;
  /** The earliest request to this peer that has timed out, until a response to it or to a later one arrives. */
  timedOut: { readonly round: number; readonly step: number } | null;
};

/**
 * Holds a replica's items and replicates them to its peers. Local changes are pushed after each batch of input, and
 * periodic anti-entropy rounds make up for lost messages. A tombstone is garbage-collected once all nodes have it.
 */
export class Gossip {
  readonly items: Items;
  readonly metadata: ClusterMetadata;
  readonly clock: NodeClock;
  readonly receipts: Receipts;
  readonly #deps: GossipDependencies;
  readonly #steps: Subject<ActorStep>;
  /** The other members, and the nodes outside the membership that have contacted this one. */
  readonly #peers = new Map<string, Peer>();
  /** The nodes of other clusters that have contacted this one. */
  readonly #foreignNodes = new Map<string, { readonly epoch: number; heardMs: number }>();
  /** The peer from which this node copies all items after it has started empty; null until it has chosen one. */
  #refillSource: Peer | null = null;
  #startedMs = 0;
  readonly #tombstones: Tombstones;
  /** The items changed locally since the last `endTurn`, keyed by id. `endTurn` pushes them to the peers. */
  readonly #changedItems = new Map<string, Item>();
  /** The total size of the client requests behind `#changedItems`, as an estimate of the size of the next push. */
  #writtenBytes = 0;
  /** Counts the calls of `pushCorrection`, so that `#compare` can tell whether a merge has caused one. */
  #correctionCount = 0;
  /** The range of this node's write events that the next push delivers completely; null if it cannot claim any. */
  #issuedRange: EventRange | null = null;
  /** The receipt number with which peers must confirm the push that is being sent; null if no write waits for it. */
  #receipt: number | null = null;
  #epoch: number;
  /** True while merging items from a peer. Changes made by a merge are not pushed on to other peers. */
  #isMerging = false;
  #isSweepScheduled = false;
  /** True once the disk has failed. The node then stops gossiping. */
  #isStopped = false;

  constructor(deps: GossipDependencies, initialState: InitialState, steps: Subject<ActorStep>) {
    this.#deps = deps;
    this.#steps = steps;
    this.#epoch = deps.epoch;
    this.items = initialState.items;
    this.metadata = new ClusterMetadata(initialState.metadata, (after, before) =>
      this.#applyMetadata(after, before),
    );
    this.clock = new NodeClock(initialState.clock, this.metadata, deps.onClock);
    this.receipts = new Receipts({
      timers: deps.timers,
      retryMs: PUSH_RETRY_MS,
      push: (id) => this.pushShared(id),
      endTurn: deps.endTurn,
    });
    this.#tombstones = new Tombstones({
      items: this.items,
      graceMs: deps.graceMs,
      nowMs: deps.nowMs,
      mayDrop: deps.mayDrop,
      onDrop: deps.onDrop,
      onStep: (step) => {
        if (steps.observed) emit(steps, step);
      },
    });
    // The start of a tombstone's grace period is not stored, so the period begins again after a restart.
    for (const id of this.items.tombstoneIds) this.#tombstones.track(id, true);
  }

  /** Stops all periodic gossip and tombstone collection. */
  stop(): void {
    this.#isStopped = true;
  }

  start(): void {
    this.#scheduleSweep();
    this.#startedMs = this.#deps.nowMs();
    this.#applyMembers();
  }

  /** Starts a new full sync with every peer immediately. Earlier syncs no longer count in `progress`. */
  resync(): void {
    for (const peer of this.#peers.values()) {
      peer.sync = null;
      peer.synced = null;
    }
    this.requestSync();
  }

  /** Starts a full sync with each peer as soon as possible. A sync that is already running continues instead. */
  requestSync(): void {
    for (const peer of this.#peers.values()) {
      peer.needsUrgentSync = true;
      this.#startUrgentRound(peer);
    }
  }

  /**
   * The monotonic time up to which this node is in sync with all members. It has exchanged with each of them all items
   * that either side had before this time.
   */
  get syncedAtMs(): number {
    return Math.min(...this.#otherMembers.map((name) => this.#peers.get(name)!.syncedAtMs));
  }

  /** Describes the replication with each other member: whether it is reachable, how long ago they synced, and more. */
  get progress(): PeerProgress[] {
    return this.#otherMembers.map((name) => {
      const { lastHeardMs, synced, size, space, comparedMs, clockSkewMs } = this.#peers.get(name)!;
      const lagMs = this.#deps.nowMs() - comparedMs;
      return { name, contact: this.#assessContact(lastHeardMs), synced, size, space, lagMs, clockSkewMs };
    });
  }

  /** The nodes of other clusters that have contacted this one recently. */
  get foreignNodes(): string[] {
    const recentNodes = [...this.#foreignNodes].filter(
      ([, { heardMs }]) => this.#assessContact(heardMs) === 'reachable',
    );
    return recentNodes.map(([name]) => name);
  }

  #assessContact(heardMs: number | null): PeerProgress['contact'] {
    const { nowMs, replyTimeoutMs } = this.#deps;
    if (heardMs === null)
      return nowMs() - this.#startedMs < FIRST_CONTACT_TIMEOUT_MS ? 'unknown' : 'unreachable';
    return nowMs() - heardMs < Math.max(UNREACHABLE_AFTER_MS, 2 * replyTimeoutMs)
      ? 'reachable'
      : 'unreachable';
  }

  get #otherMembers(): string[] {
    return this.metadata.members.filter((name) => name !== this.#deps.id);
  }

  #applyMetadata(after: Metadata, before: Metadata): void {
    if (!sameJson(after.memberships, before.memberships)) this.#applyMembers();
    this.#deps.onMetadata(after, before);
    for (const peer of this.#peers.values()) if (peer.link.peerEpoch > 0) this.#sendHello(peer);
  }

  #applyMembers(): void {
    for (const name of this.#otherMembers) if (!this.#peers.has(name)) this.#addPeer(name);
    this.#tombstones.setPeers(this.#otherMembers);
    this.#scheduleSweep();
  }

  #addPeer(name: string): Peer {
    const { id, seed, intervalMs, startDelayMs, replyTimeoutMs } = this.#deps;
    const peer: Peer = {
      name,
      link: new PeerLink(),
      actor: new ChartActor(`gossip ${name}`, stepper, this.#steps),
      epochView: [],
      mergedDigest: null,
      lastHeardMs: null,
      pushedRange: null,
      sync: null,
      syncedAtMs: Number.NEGATIVE_INFINITY,
      needsUrgentSync: false,
      synced: null,
      size: 0,
      comparedMs: this.#deps.nowMs(),
      openedWallMs: 0,
      clockSkewMs: 0,
      space: 'free',
      wasDeclined: false,
      patience: 1,
      timedOut: null,
    };
    this.#peers.set(name, peer);
    listen(peer.actor.outlet, (effect) => this.#executeEffect(peer, effect));
    peer.actor.start({
      intervalMs,
      startDelayMs,
      replyTimeoutMs,
      seed: (seed ^ hashPosition(`${id} ${name}`)) >>> 0,
    });
    return peer;
  }

  /**
   * Whether this node pushes its changes to a peer and starts anti-entropy rounds with it. Normally both must be
   * members. A removed node continues until one sync with the peer is complete, because it may have the only copy of a
   * write.
   */
  #replicatesTo({ name, synced }: Peer): boolean {
    const { members } = this.metadata;
    const { id } = this.#deps;
    return (
      members.includes(name) &&
      (members.includes(id) || (this.metadata.hasEverBeenMember(id) && synced === null))
    );
  }

  #startUrgentRound(peer: Peer): void {
    const isIdle = () => peer.actor.snapshot.matches({ acquainted: 'idle' });
    if (peer.needsUrgentSync && this.#replicatesTo(peer) && isIdle())
      emit(peer.actor.inbox, { type: 'round.requested' });
  }

  /**
   * Returns a key's versions as clients see them. This omits stored versions that have turned out to be overwritten,
   * because the node has since learnt which runs of a writer continue which (the lineage).
   */
  currentVersions(name: string): Versions {
    const stored = this.items.versions(name);
    return stored.length < 2 ? stored : merge(stored, NO_VERSIONS, this.metadata.value.lineage);
  }

  /** Stores a changed item. Unless the change comes from a peer, the item is also queued for the next push. */
  storeItem(item: Item): void {
    const id = buildItemId(item);
    this.items.set(id, serializeItem(item));
    this.#deps.onChange(item);
    this.#tombstones.track(id, isTombstone(item));
    this.#scheduleSweep();
    // If a merge changes an item that is already queued for pushing, push the merged version.
    const isOwn = !this.#isMerging || this.#changedItems.has(id);
    if (isOwn && this.#peers.size > 0) this.#changedItems.set(id, item);
  }

  /**
   * Called before a write. If the write might not fit into one message with the changes that are already queued, this
   * pushes those first. A push that is split into several messages does not advance the peers' clocks, so sessions at
   * those peers would have to wait for a full sync.
   * @param bytes the size of the request. Requests may fill half of a message; the rest is for vectors and siblings
   */
  prepareWrite(id: string, bytes: number): void {
    if (this.#changedItems.has(id)) return;
    if (this.#writtenBytes + bytes > MESSAGE_BYTES / 2) this.endTurn();
    this.#writtenBytes += bytes;
  }

  /**
   * Adds a write event of this node to its clock. The next push names the event, so that the peers can add it to their
   * clocks without waiting for a full sync.
   */
  recordOwnEvent({ from, to }: EventRange): void {
    this.clock.advance(to);
    // The next push may name the event only if it also carries the change. It does not if the change comes from a
    // merge, or if the node has no peers.
    const isPushed = !this.#isMerging && this.#peers.size > 0;
    this.#issuedRange = isPushed ? { from: this.#issuedRange?.from ?? from, to } : null;
  }

  /**
   * Queues an item for the next push although its change comes from a merge. The replica calls this when it has turned
   * a peer's deleted write back into a tombstone, which the peers need too.
   */
  pushCorrection(id: string): void {
    this.#correctionCount += 1;
    this.#changedItems.set(id, readItem(id, this.items.text(id)!));
  }

  /**
   * Queues an item for the next push, even if it has not changed. Returns false if the item is no longer replicated,
   * like a tombstone that all nodes have.
   */
  pushShared(id: string): boolean {
    if (this.items.shared.get(id) === null) return false;
    const text = this.#changedItems.has(id) ? null : this.items.text(id);
    if (text !== null) this.#changedItems.set(id, readItem(id, text));
    return true;
  }

  /** Pushes the items changed locally since the last call to every peer that this node has heard from. */
  endTurn(): void {
    this.#writtenBytes = 0;
    if (this.#changedItems.size === 0) return;
    const chunks = this.#splitIntoMessages(this.#changedItems);
    this.#changedItems.clear();
    // If the push needs several messages, none of them names the range of write events. A peer that received only one
    // would otherwise believe that it had all of these writes.
    if (chunks.length > 1) this.#issuedRange = null;
    for (const items of chunks) {
      this.#receipt = this.receipts.isWaiting ? this.receipts.request(items.map(([id]) => id)) : null;
      for (const peer of this.#peers.values())
        if (this.#replicatesTo(peer)) emit(peer.actor.inbox, { type: 'items.changed', items });
    }
    this.#issuedRange = null;
  }

  #splitIntoMessages(items: Iterable<readonly [id: string, item: Item]>): PackedItem[][] {
    const chunks: PackedItem[][] = [];
    let remainingBytes = 0;
    for (const [id, item] of items) {
      const bytes = itemBytes(id, this.items.text(id) ?? '');
      if (bytes > remainingBytes) {
        chunks.push([]);
        remainingBytes = MESSAGE_BYTES;
      }
      remainingBytes -= bytes;
      chunks.at(-1)?.push(packItem(item));
    }
    return chunks;
  }

  deliver(message: GossipMessage): void {
    const peer = this.#identifySender(message);
    if (peer === null) return;
    const { isAccepted, isNewIncarnation, needsHello, higherOwnEpoch } = peer.link.receive(
      message,
      this.#epoch,
    );
    if (higherOwnEpoch !== null) this.#raiseEpoch(higherOwnEpoch);
    if (higherOwnEpoch !== null || isNewIncarnation) {
      this.#tombstones.restartAll();
      this.#scheduleSweep();
    }
    if (isNewIncarnation) {
      peer.sync = null;
      emit(peer.actor.inbox, { type: 'peer.met' });
    }
    if (isAccepted || isNewIncarnation) peer.lastHeardMs = this.#deps.nowMs();
    if (needsHello) this.#sendHello(peer);
    if (!isAccepted) return;
    if ('items' in message && !this.#hasRoomFor(message.items)) this.#decline(peer, message);
    else this.#handleMessage(peer, message);
    this.#startUrgentRound(peer);
  }

  get #isFull(): boolean {
    return !this.#deps.hasRoomFor({ addsKey: true, hasValue: true });
  }

  #hasRoomFor(items: readonly PackedItem[]): boolean {
    const fits = (item: Item) =>
      this.#deps.hasRoomFor({ addsKey: !this.items.has(buildItemId(item)), hasValue: !isTombstone(item) });
    return !this.#isFull || items.map(unpackItem).every(fits);
  }

  /**
   * Handles a message with items for which this node has no space. It merges those that fit, but sends no confirmation
   * and lets no sync complete, so that neither node concludes that this one has the others
   * (docs/conflict-store.md#a-full-node).
   */
  #decline(peer: Peer, message: Extract<GossipMessage, { items: unknown }>): void {
    const rest = { ...message, items: message.items.filter((item) => this.#hasRoomFor([item])) };
    if (rest.type === 'gossip.differ') {
      peer.sync = null;
      peer.wasDeclined = true;
      return this.#handleResponse(peer, rest);
    }
    this.#merge(rest);
    if (rest.type === 'gossip.compare') this.#postponeRound(peer);
  }

  /**
   * Returns the peer that has sent a message. Returns null if the sender is not known to belong to this cluster, or has
   * metadata that this node has not merged. The two then exchange their metadata in hello messages.
   */
  #identifySender(message: GossipMessage): Peer | null {
    const { from, epoch, digest } = message;
    if (from === this.#deps.id) return null;
    const peer = this.#peers.get(from);
    const foreignNode = this.#foreignNodes.get(from);
    if (foreignNode?.epoch === epoch) foreignNode.heardMs = this.#deps.nowMs();
    if (message.type === 'gossip.hello' && epoch > 0) return this.#identifyHelloSender(message);
    const isMerged = digest === this.metadata.digest || digest === peer?.mergedDigest;
    if (peer !== undefined && isMerged) return peer;
    this.#sendHello(peer ?? { name: from, link: new PeerLink() });
    return null;
  }

  #identifyHelloSender({ from, epoch, metadata }: MessageOf<'gossip.hello'>): Peer | null {
    if (!this.metadata.isForeign(metadata)) {
      this.#foreignNodes.delete(from);
      return this.#peers.get(from) ?? this.#addPeer(from);
    }
    // Respond only once, or two nodes of different clusters would respond to each other forever.
    if (this.#foreignNodes.get(from)?.epoch === epoch) return null;
    this.#foreignNodes.set(from, { epoch, heardMs: this.#deps.nowMs() });
    this.#deps.onForeignNode(from, metadata);
    this.#sendHello({ name: from, link: new PeerLink() });
    return null;
  }

  #sendHello(peer: Pick<Peer, 'name' | 'link'>): void {
    this.#send(peer, { type: 'gossip.hello', metadata: this.metadata.value });
  }

  #handleHello(peer: Peer, { metadata, digest }: MessageOf<'gossip.hello'>): void {
    const previousDigest = this.metadata.digest;
    peer.mergedDigest = digest;
    if (digest === previousDigest) return;
    this.metadata.merge(metadata);
    // Send this node's metadata, which differs from the peer's. If the merge has changed it, all peers already got it.
    if (this.metadata.digest === previousDigest) this.#sendHello(peer);
  }

  #raiseEpoch(knownEpoch: number): void {
    this.#epoch = chooseEpochAfter(knownEpoch, `${this.#deps.seed} ${this.#deps.epoch}`);
    this.#deps.onEpoch(this.#epoch);
  }

  #handleMessage(peer: Peer, message: GossipMessage): void {
    switch (message.type) {
      case 'gossip.hello':
        return this.#handleHello(peer, message);
      case 'gossip.synced':
        peer.comparedMs = this.#deps.nowMs();
        this.clock.advance(message.clock);
        return this.#deps.onSync(message);
      case 'gossip.push':
        this.#handlePush(peer, message);
        if (message.receipt !== undefined)
          this.#send(peer, { type: 'gossip.stored', receipt: message.receipt });
        return;
      case 'gossip.stored':
        if (this.metadata.members.includes(peer.name)) this.receipts.receive(peer.name, message.receipt);
        return;
      case 'gossip.compare': {
        const { round, step } = message;
        if (this.#isRefilling) return this.#postponeRound(peer);
        const { found } = this.#compare(message);
        if (step === 0 && message.ranges[0]?.[0] === '' && isNothing(found))
          peer.comparedMs = this.#deps.nowMs();
        return emit(peer.actor.inbox, { type: 'step.asked', round, step, response: found });
      }
      case 'gossip.differ':
        return this.#handleResponse(peer, message);
      case 'gossip.tell': {
        if (!isSameView(message.view, this.#listEpochs())) return;
        const refused = this.#tombstones.handleStatements(peer.name, message.statements);
        return this.#send(peer, { type: 'gossip.told', number: message.number, refused });
      }
      case 'gossip.told':
        return this.#tombstones.queueFor(peer.name).acknowledge(message.number, message.refused);
    }
  }

  /**
   * Merges the items of a push, and adds its write events to the node clock. If an earlier push is missing, the clock
   * stays as it is until a full sync has filled the gap.
   */
  #handlePush(peer: Peer, message: MessageOf<'gossip.push'>): void {
    const { span: range } = message;
    const isInClock = range !== undefined && this.#continuesClock(peer, range);
    this.#merge(message);
    if (isInClock) this.clock.advance(range.to);
  }

  /** Records the range of write events in a push, and returns whether this node has all earlier events of the peer. */
  #continuesClock(peer: Peer, range: EventRange): boolean {
    const { pushedRange } = peer;
    const isContiguous = pushedRange !== null && sameJson(pushedRange.to, range.from);
    peer.pushedRange = isContiguous ? { from: pushedRange.from, to: range.to } : range;
    return this.clock.covers(this.clock.vector, peer.pushedRange.from);
  }

  #handleResponse(peer: Peer, message: MessageOf<'gossip.differ'>): void {
    peer.epochView = message.view;
    this.#handleSummary(peer, message);
    const { round, step, cut } = message;
    // A response that arrives after its timeout shows that the link is slow rather than lossy. Double the timeout,
    // because the next round would send as much data, and be late again.
    if (round === peer.timedOut?.round && step === peer.timedOut.step + 1)
      peer.patience = Math.min(MAX_PATIENCE, 2 * peer.patience);
    if (peer.timedOut !== null && (round > peer.timedOut.round || step > peer.timedOut.step))
      peer.timedOut = null;
    const { found, received } = this.#compare(message);
    emit(peer.actor.inbox, { type: 'step.replied', round, step, response: found, received, cut });
  }

  /** Merges the items in an anti-entropy message. Returns the content of the reply, and how many items have changed. */
  #compare(message: MessageOf<'gossip.compare' | 'gossip.differ'>): { found: Findings; received: number } {
    const previousCorrectionCount = this.#correctionCount;
    const received = this.#merge(message);
    const found = computeReply(this.items, message, message.round);
    // If the merge has turned a deleted write back into a tombstone, mark the round as incomplete. The push of that
    // tombstone may be lost, so the sync needs another round.
    return {
      found: { ...found, cut: found.cut || this.#correctionCount > previousCorrectionCount },
      received,
    };
  }

  #handleSummary(peer: Peer, { round, step, summary, cut }: MessageOf<'gossip.differ'>): void {
    const { sync } = peer;
    peer.size = summary.size;
    if (!summary.isFull) peer.space = 'free';
    else if (peer.space === 'free') peer.space = 'full';
    if (sync === null || round !== peer.actor.snapshot.context.round) return;
    // Estimate the clock skew. The peer read its wall clock between this node's request and now, so only a reading
    // outside that interval counts as skew, and a network delay never does.
    if (step === 1)
      peer.clockSkewMs =
        Math.max(0, summary.wallMs - this.#deps.wallMs()) + Math.min(0, summary.wallMs - peer.openedWallMs);
    sync.peerSummary ??= summary;
    if (cut && summary.isFilled && !this.#isRefilling && this.#lacksData) this.#refillSource = peer;
    // Abandon the sync if the peer's version vector has gone back. The peer has then lost data, so it may now lack
    // items in the ranges that were already compared.
    if (!this.clock.covers(summary.clock, sync.peerSummary.clock)) peer.sync = null;
  }

  get #lacksData(): boolean {
    return !this.#deps.summarize().isFilled && !this.progress.some(({ synced }) => synced === 'filled');
  }

  /**
   * Whether this node started empty and is copying all items from one peer (`#refillSource`). It postpones all other
   * anti-entropy rounds meanwhile, because they would transfer the same items again.
   */
  get #isRefilling(): boolean {
    const source = this.#refillSource;
    return source !== null && source.sync !== null && source.timedOut === null && this.#lacksData;
  }

  /**
   * Skips an anti-entropy round by sending only a hello, so that the round times out as if its message were lost. The
   * hello shows the peer that this node is still reachable.
   */
  #postponeRound(peer: Peer): void {
    this.#sendHello(peer);
  }

  #openRound(peer: Peer, round: number): void {
    if (!this.#replicatesTo(peer)) return;
    const mustWait = peer.wasDeclined || (this.#isRefilling && peer !== this.#refillSource);
    peer.wasDeclined = false;
    if (mustWait) return this.#postponeRound(peer);
    peer.openedWallMs = this.#deps.wallMs();
    peer.sync ??= new PeerSync(this.clock.vector, this.#deps.nowMs());
    this.#send(peer, {
      type: 'gossip.compare',
      round,
      step: 0,
      ...startComparison(this.items, peer.sync.range),
    });
  }

  #endRound(peer: Peer, isTruncated: boolean): void {
    const { sync } = peer;
    if (sync === null || sync.peerSummary === null) return;
    sync.endRound(isTruncated);
    peer.needsUrgentSync = !sync.isComplete;
    if (!sync.isComplete) return;
    peer.sync = null;
    peer.patience = 1;
    peer.comparedMs = this.#deps.nowMs();
    peer.syncedAtMs = sync.startedAtMs;
    if (peer.synced !== 'filled') peer.synced = sync.peerSummary.isFilled ? 'filled' : 'unfilled';
    this.clock.advance(sync.peerSummary.clock);
    this.#deps.onSync(sync.peerSummary);
    if (this.clock.covers(sync.peerSummary.clock, sync.clock)) return;
    const { removedTs } = this.#deps.summarize();
    this.#send(peer, { type: 'gossip.synced', clock: sync.clock, removedTs });
  }

  /** Merges the items in a peer's message, and returns the number of local items that changed. */
  #merge({ items, from }: Pick<MessageOf<'gossip.push'>, 'items' | 'from'>): number {
    let changedItemCount = 0;
    this.#isMerging = true;
    for (const item of items.map(unpackItem)) {
      const id = buildItemId(item);
      const before = this.items.text(id);
      this.#deps.merge(item, from);
      if (this.items.text(id) !== before) changedItemCount += 1;
      else if (this.items.isSyncStopped(id) && serializeItem(item) !== before)
        this.#tombstones.restartCollection(id);
    }
    this.#isMerging = false;
    return changedItemCount;
  }

  #executeEffect(peer: Peer, effect: GossipEffect): void {
    switch (effect.type) {
      case 'hello':
        if (this.metadata.members.includes(peer.name)) this.#sendHello(peer);
        return;
      case 'push':
        return this.#send(peer, {
          type: 'gossip.push',
          items: effect.items,
          ...(this.#issuedRange && { span: this.#issuedRange }),
          ...(this.#receipt !== null && { receipt: this.#receipt }),
        });
      case 'open':
        return this.#openRound(peer, effect.round);
      case 'ended':
        return this.#endRound(peer, effect.cut);
      case 'ask': {
        const { round, step, findings } = effect;
        return this.#send(peer, { type: 'gossip.compare', round, step, ...findings });
      }
      case 'respond': {
        const { round, step, findings } = effect;
        const summary = {
          clock: this.clock.vector,
          ...this.#deps.summarize(),
          size: this.items.size,
          isFull: this.#isFull,
          wallMs: this.#deps.wallMs(),
        };
        return this.#send(peer, {
          type: 'gossip.differ',
          round,
          step,
          view: this.#listEpochs(),
          summary,
          ...findings,
        });
      }
      case 'tell':
        return this.#announceTombstones(peer);
      case 'timer.set':
        return this.#setTimer(peer, effect);
      case 'timer.clear':
        return this.#deps.timers.clear(`gossip ${peer.name} ${effect.timer}`);
    }
  }

  #setTimer(peer: Peer, { timer, ms }: Extract<GossipEffect, { type: 'timer.set' }>): void {
    this.#deps.timers.set(`gossip ${peer.name} ${timer}`, timer === 'reply' ? peer.patience * ms : ms, () => {
      if (this.#isStopped) return;
      const { round, step } = peer.actor.snapshot.context;
      if (timer === 'reply') peer.timedOut ??= { round, step };
      if (timer === 'reply' && peer.space === 'full') peer.space = 'declining';
      emit(peer.actor.inbox, { type: `${timer}.timeout` });
      this.#deps.endTurn();
    });
  }

  /**
   * Sends a peer the next batch of tombstone announcements ("I have this tombstone"). Does nothing until this node and
   * the peer agree on the epoch (restart number) of every node in the cluster.
   */
  #announceTombstones(peer: Peer): void {
    const view = this.#listEpochs();
    if (!areAllEpochsKnown(view) || !isSameView(view, peer.epochView)) return;
    const batch = this.#tombstones.queueFor(peer.name).nextBatch();
    if (batch === null) return;
    peer.link.raiseFence();
    this.#send(peer, { type: 'gossip.tell', view, ...batch });
  }

  #send({ name, link }: Pick<Peer, 'name' | 'link'>, content: Content): void {
    const body = { ...link.headerFields(this.#epoch), digest: this.metadata.digest, ...content };
    this.#deps.send(name, body as { readonly [name: string]: Json });
  }

  /** Returns the latest known epoch (restart number) of every node, ordered by node name; 0 if it is unknown. */
  #listEpochs(): readonly number[] {
    const { id } = this.#deps;
    return this.metadata.members.map((name) =>
      name === id ? this.#epoch : (this.#peers.get(name)?.link.peerEpoch ?? 0),
    );
  }

  #scheduleSweep(): void {
    if (this.#isSweepScheduled || !this.#tombstones.needsSweep) return;
    this.#isSweepScheduled = true;
    this.#deps.timers.set('gossip sweep', this.#deps.intervalMs, () => {
      this.#isSweepScheduled = false;
      if (this.#isStopped) return;
      this.#tombstones.sweep();
      this.#scheduleSweep();
      this.#deps.endTurn();
    });
  }
}

function areAllEpochsKnown(view: readonly number[]): boolean {
  return view.every((epoch) => epoch > 0);
}

function isSameView(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((epoch, i) => epoch === b[i]);
}
