import type { Subject } from 'rxjs';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item, PackedItem } from '../../../../machines/conflict-store/items.ts';
import { type GossipEffect, gossipMachine } from '../../../../machines/gossip/gossip.machine.ts';
import type { EventRange, GossipMessage, MessageOf, Metadata } from '../../../../machines/gossip/messages.ts';
import { merge, NO_VERSIONS, type Versions } from '../../../../machines/register/versions.ts';
import { type ActorStep, ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { ClusterMetadata } from './cluster-metadata.ts';
import type { GossipDependencies } from './dependencies.ts';
import { hashPosition } from './digest-trie.ts';
import { buildItemId, type Items, isTombstone, readItem, serializeItem, unpackItem } from './items.ts';
import { Membership } from './membership.ts';
import { NodeClock } from './node-clock.ts';
import { Pushes } from './pushes.ts';
import { type MergeResult, Rounds } from './rounds.ts';
import { TombstoneExchange } from './tombstone-exchange.ts';
import { Tombstones } from './tombstones.ts';

const stepper = createStepper(gossipMachine);

/** The items, the cluster metadata and the node clock with which a node starts: from its disk, or empty. */
type InitialState = { readonly items: Items; readonly metadata: Metadata; readonly clock: VersionVector };

/**
 * Holds a replica's items and replicates them to its peers. Local changes are pushed after each batch of input, and
 * periodic anti-entropy rounds make up for lost messages. A tombstone is garbage-collected once all nodes have it.
 * This class runs one chart for each peer, and passes messages and the charts' effects to the part that handles them.
 */
export class Gossip {
  readonly items: Items;
  readonly metadata: ClusterMetadata;
  readonly clock: NodeClock;
  readonly membership: Membership;
  readonly pushes: Pushes;
  readonly rounds: Rounds;
  readonly #deps: GossipDependencies;
  readonly #steps: Subject<ActorStep>;
  readonly #actorsByPeer = new Map<string, ChartActor<typeof gossipMachine>>();
  readonly #tombstones: Tombstones;
  readonly #exchange: TombstoneExchange;
  /** Counts the calls of `pushCorrection`, so that `#merge` can tell whether it has caused one. */
  #correctionCount = 0;
  /** True while merging items from a peer. Changes made by a merge are not pushed on to other peers. */
  #isMerging = false;
  #isSweepScheduled = false;
  /** True once the disk has failed. The node then stops gossiping. */
  #isStopped = false;

  constructor(deps: GossipDependencies, initialState: InitialState, steps: Subject<ActorStep>) {
    this.#deps = deps;
    this.#steps = steps;
    const { items } = initialState;
    this.items = items;
    this.membership = this.#createMembership(initialState.metadata);
    this.metadata = this.membership.metadata;
    this.clock = new NodeClock(initialState.clock, this.metadata, deps.onClock);
    const shared = { ...deps, items, clock: this.clock, mergeItems: this.#merge.bind(this) };
    this.pushes = new Pushes({
      ...shared,
      offer: (changed) => this.#offerPush(changed),
      send: (to, content) => this.membership.send(to, content),
    });
    this.rounds = new Rounds({ ...shared, isFull: () => this.#isFull }, this.membership);
    this.#tombstones = new Tombstones({
      items,
      graceMs: deps.graceMs,
      nowMs: deps.nowMs,
      mayDrop: deps.mayDrop,
      onDrop: deps.onDrop,
      onStep: (step) => {
        if (steps.observed) emit(steps, step);
      },
    });
    this.#exchange = new TombstoneExchange(this.#tombstones, this.membership);
    // The start of a tombstone's grace period is not stored, so the period begins again after a restart.
    for (const id of this.items.tombstoneIds) this.#tombstones.track(id, true);
  }

  #createMembership(metadata: Metadata): Membership {
    return new Membership(
      {
        ...this.#deps,
        onPeer: (name) => this.#startChart(name),
        onMembers: (others) => {
          this.#tombstones.setPeers(others);
          this.#scheduleSweep();
        },
        onEpochs: () => {
          this.#tombstones.restartAll();
          this.#scheduleSweep();
        },
        onPeerRun: (name) => {
          this.rounds.abandonSync(name);
          emit(this.#actorsByPeer.get(name)!.inbox, { type: 'peer.met' });
        },
      },
      metadata,
    );
  }

  /** Stops all periodic gossip and tombstone collection. */
  stop(): void {
    this.#isStopped = true;
  }

  start(): void {
    this.#scheduleSweep();
    this.membership.start();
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
    const isOwn = !this.#isMerging || this.pushes.has(id);
    if (isOwn && this.membership.hasPeers) this.pushes.queue(id, item);
  }

  /**
   * Adds a write event of this node to its clock. The next push names the event, so that the peers can add it to their
   * clocks without waiting for a full sync.
   */
  recordOwnEvent(range: EventRange): void {
    this.clock.advance(range.to);
    // The next push may name the event only if it also carries the change. It does not if the change comes from a
    // merge, or if the node has no peers.
    if (!this.#isMerging && this.membership.hasPeers) this.pushes.claimEvents(range);
    else this.pushes.dropClaim();
  }

  /**
   * Queues an item for the next push although its change comes from a merge. The replica calls this when it has turned
   * a peer's deleted write back into a tombstone, which the peers need too.
   */
  pushCorrection(id: string): void {
    this.#correctionCount += 1;
    this.pushes.queue(id, readItem(id, this.items.text(id)!));
  }

  deliver(message: GossipMessage): void {
    if (!this.membership.accept(message)) return;
    if (message.type === 'gossip.differ') this.#exchange.recordView(message);
    if ('items' in message && !this.#hasRoomFor(message.items)) this.#decline(message);
    else this.#handleMessage(message);
    this.rounds.startUrgentRound(message.from);
  }

  #handleMessage(message: GossipMessage): void {
    switch (message.type) {
      case 'gossip.hello':
        return this.membership.handleHello(message);
      case 'gossip.push':
        return this.pushes.receive(message);
      case 'gossip.stored':
        if (this.metadata.members.includes(message.from))
          this.pushes.receipts.receive(message.from, message.receipt);
        return;
      case 'gossip.compare':
        return this.rounds.handleRequest(message);
      case 'gossip.differ':
        return this.rounds.handleResponse(message);
      case 'gossip.synced':
        return this.rounds.handleSynced(message);
      case 'gossip.tell':
        return this.#exchange.handleAnnouncements(message);
      case 'gossip.told':
        return this.#exchange.handleAcknowledgement(message);
    }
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
   * (docs/reference/conflict-store.md#a-full-node).
   */
  #decline(message: Extract<GossipMessage, { items: unknown }>): void {
    const rest = { ...message, items: message.items.filter((item) => this.#hasRoomFor([item])) };
    if (rest.type === 'gossip.push') this.#merge(rest);
    else this.rounds.handleDeclined(rest);
  }

  /** Merges the items in a peer's message. */
  #merge({ items, from }: Pick<MessageOf<'gossip.push'>, 'items' | 'from'>): MergeResult {
    const previousCorrectionCount = this.#correctionCount;
    let changedCount = 0;
    this.#isMerging = true;
    for (const item of items.map(unpackItem)) {
      const id = buildItemId(item);
      const before = this.items.text(id);
      this.#deps.merge(item, from);
      if (this.items.text(id) !== before) changedCount += 1;
      else if (this.items.isSyncStopped(id) && serializeItem(item) !== before)
        this.#tombstones.restartCollection(id);
    }
    this.#isMerging = false;
    return { changedCount, hasCorrected: this.#correctionCount > previousCorrectionCount };
  }

  #startChart(name: string): void {
    const { id, seed, intervalMs, startDelayMs, replyTimeoutMs } = this.#deps;
    const actor = new ChartActor(`gossip ${name}`, stepper, this.#steps);
    this.#actorsByPeer.set(name, actor);
    this.rounds.addPeer(name, actor);
    listen(actor.outlet, (effect) => this.#executeEffect(name, effect));
    actor.start({
      intervalMs,
      startDelayMs,
      replyTimeoutMs,
      seed: (seed ^ hashPosition(`${id} ${name}`)) >>> 0,
    });
  }

  #offerPush(items: readonly PackedItem[]): void {
    for (const [name, { inbox }] of this.#actorsByPeer)
      if (this.rounds.replicatesTo(name)) emit(inbox, { type: 'items.changed', items });
  }

  #executeEffect(peer: string, effect: GossipEffect): void {
    switch (effect.type) {
      case 'hello':
        if (this.metadata.members.includes(peer)) this.membership.sendHello(peer);
        return;
      case 'push':
        return this.pushes.sendTo(peer, effect.items);
      case 'open':
      case 'ended':
      case 'ask':
      case 'respond':
        return this.rounds.execute(peer, effect);
      case 'tell':
        return this.#exchange.announce(peer);
      case 'timer.set':
        return this.#setTimer(peer, effect);
      case 'timer.clear':
        return this.#deps.timers.clear(`gossip ${peer} ${effect.timer}`);
    }
  }

  #setTimer(peer: string, { timer, ms }: Extract<GossipEffect, { type: 'timer.set' }>): void {
    const delayMs = timer === 'reply' ? this.rounds.extendTimeoutMs(peer, ms) : ms;
    this.#deps.timers.set(`gossip ${peer} ${timer}`, delayMs, () => {
      if (this.#isStopped) return;
      if (timer === 'reply') this.rounds.recordTimeout(peer);
      emit(this.#actorsByPeer.get(peer)!.inbox, { type: `${timer}.timeout` });
      this.#deps.endTurn();
    });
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
