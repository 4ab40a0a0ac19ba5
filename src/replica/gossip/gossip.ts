import type { Subject } from 'rxjs';
import type { Item } from '../../../machines/conflict-store/items.ts';
import { type GossipEffect, gossipMachine } from '../../../machines/gossip/gossip.machine.ts';
import type { Content, GossipMessage, MessageOf } from '../../../machines/gossip/messages.ts';
import type { Json } from '../../../machines/json.ts';
import { type ActorStep, ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';
import { answer, itemBytes, MESSAGE_BYTES, startComparison } from './anti-entropy.ts';
import { hashPosition } from './digest-trie.ts';
import { buildItemId, Items, isTombstone, isTombstoneText, readItem, serializeItem } from './items.ts';
import { Link } from './link.ts';
import { Tombstones } from './tombstones.ts';

const stepper = createStepper(gossipMachine);

/** The delay before the first message to a peer, which gives the peer time to start. */
const START_DELAY_MS = 500;

/** The settings and callbacks that `Gossip` needs from its replica. */
export type GossipHost = {
  readonly id: string;
  /** The ids of all nodes in the cluster, including this one. */
  readonly cluster: readonly string[];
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
  /** This node's wall-clock time, in milliseconds since 1970. */
  wallMs(): number;
  /** Merges an item received from a peer into the local state. Must call `Gossip.keep` if that changes the item. */
  merge(item: Item, from: string): void;
  /** Called when an item changes, with its new serialized text. */
  onChange(id: string, text: string): void;
  /** Called when a tombstone is garbage-collected. The host must never reuse the tombstone's version counters. */
  onDrop(item: Item): void;
  /** Called when this node increases its epoch (restart number). The host must persist the new value. */
  onEpoch(epoch: number): void;
  /** Flushes pending messages and disk writes. Called after a timer has fired. */
  endTurn(): void;
};

type Peer = {
  readonly name: string;
  readonly link: Link;
  readonly actor: ChartActor<typeof gossipMachine>;
  /** The epoch (restart number) of every node, as last reported by this peer. */
  view: readonly number[];
};

/**
 * Holds a replica's items and replicates them to its peers. Local changes are pushed after each batch of input, and
 * periodic anti-entropy rounds make up for lost messages. A tombstone is garbage-collected once all nodes have it.
 */
export class Gossip {
  readonly items = new Items();
  /**
   * The number of messages ignored because they were stale, came from an unknown node, or were sent by or to a node
   * before its last restart.
   */
  passedOver = 0;
  readonly #host: GossipHost;
  readonly #peers = new Map<string, Peer>();
  readonly #tombstones: Tombstones;
  /** The items changed locally since the last `endTurn`, keyed by id. `endTurn` pushes them to the peers. */
  readonly #changed = new Map<string, Item>();
  #epoch: number;
  /** True while merging items from a peer. Changes made by a merge are not pushed on to other peers. */
  #isMerging = false;
  #sweeps = false;
  /** True once the disk has failed. The node then stops gossiping. */
  #stopped = false;

  constructor(host: GossipHost, steps: Subject<ActorStep>) {
    this.#host = host;
    this.#epoch = host.epoch;
    for (const name of host.cluster) {
      if (name === host.id) continue;
      const actor = new ChartActor(`gossip ${name}`, stepper, steps);
      const peer = { name, link: new Link(), actor, view: [] };
      this.#peers.set(name, peer);
      listen(actor.outlet, (effect) => this.#carryOut(peer, effect));
    }
    this.#tombstones = new Tombstones({
      peers: [...this.#peers.keys()],
      items: this.items,
      graceMs: host.graceMs,
      nowMs: host.nowMs,
      isPast: (item) => this.#isPast(item),
      onDrop: host.onDrop,
      onStep: (step) => {
        if (steps.observed) emit(steps, step);
      },
    });
  }

  /** Loads the items that were read from disk. Each tombstone's grace period starts over. */
  restore(items: Iterable<readonly [id: string, text: string]>): void {
    for (const [id, text] of items) {
      this.items.set(id, text);
      if (isTombstoneText(id, text)) this.#tombstones.track(id, true);
    }
  }

  /** Stops all periodic gossip and tombstone collection. */
  stop(): void {
    this.#stopped = true;
  }

  start(): void {
    this.#scheduleSweep();
    const { id, seed, intervalMs, replyTimeoutMs } = this.#host;
    for (const { name, actor } of this.#peers.values()) {
      actor.start({
        intervalMs,
        startDelayMs: START_DELAY_MS,
        replyTimeoutMs,
        seed: (seed ^ hashPosition(`${id} ${name}`)) >>> 0,
      });
    }
  }

  /**
   * Stores a changed item.
   * @returns true if the item has a change from this node that is not pushed yet; false if it only came from a peer
   */
  keep(item: Item): boolean {
    const id = buildItemId(item);
    const text = serializeItem(item);
    this.items.set(id, text);
    this.#host.onChange(id, text);
    this.#tombstones.track(id, isTombstone(item));
    this.#scheduleSweep();
    // If a merge changes an item that is already queued for pushing, push the merged version.
    const isOwn = !this.#isMerging || this.#changed.has(id);
    if (isOwn && item.kind !== 'crdt' && this.#peers.size > 0) this.#changed.set(id, item);
    return isOwn;
  }

  /** Pushes the items changed locally since the last call to every peer that this node has heard from. */
  endTurn(): void {
    if (this.#changed.size === 0) return;
    const chunks = this.#chunks(this.#changed);
    this.#changed.clear();
    for (const { actor } of this.#peers.values()) {
      for (const items of chunks) actor.inbox.next({ type: 'items.changed', items });
    }
  }

  /** Sends CRDT items to one peer, even if this node has not heard from that peer yet. */
  push(to: string, ids: readonly string[]): void {
    const found = ids.map((id) => [id, readItem(id, this.items.text(id) as string)] as const);
    const peer = this.#peers.get(to) as Peer;
    for (const items of this.#chunks(found)) this.#send(peer, { type: 'gossip.push', items });
  }

  #chunks(items: Iterable<readonly [id: string, item: Item]>): Item[][] {
    const chunks: Item[][] = [];
    let room = 0;
    for (const [id, item] of items) {
      const bytes = itemBytes(id, this.items.text(id) ?? '');
      if (bytes > room) {
        chunks.push([]);
        room = MESSAGE_BYTES;
      }
      room -= bytes;
      chunks.at(-1)?.push(item);
    }
    return chunks;
  }

  deliver(message: GossipMessage): void {
    const peer = this.#peers.get(message.from);
    if (peer === undefined) {
      this.passedOver += 1;
      return;
    }
    const { taken, isNewIncarnation, needsHello, outlivedBy } = peer.link.receive(message, this.#epoch);
    if (outlivedBy !== null) this.#raiseEpoch(outlivedBy + 1);
    if (outlivedBy !== null || isNewIncarnation) this.#tombstones.startOver();
    if (isNewIncarnation) peer.actor.inbox.next({ type: 'peer.met' });
    if (needsHello) this.#send(peer, { type: 'gossip.hello' });
    // Merge CRDT items even from stale messages. Rejecting stale messages only matters for tombstone collection, and
    // CRDTs have no tombstones.
    const isCrdt = message.type === 'gossip.push' && message.items[0]?.kind === 'crdt';
    if (taken || isCrdt) this.#take(peer, message);
    else this.passedOver += 1;
  }

  #raiseEpoch(epoch: number): void {
    this.#epoch = epoch;
    this.#host.onEpoch(epoch);
  }

  #take(peer: Peer, message: GossipMessage): void {
    switch (message.type) {
      case 'gossip.hello':
        return;
      case 'gossip.push':
        this.#merge(message);
        return;
      case 'gossip.compare': {
        this.#merge(message);
        const { round, step } = message;
        const found = answer(this.items, message, round);
        return peer.actor.inbox.next({ type: 'step.asked', round, step, answer: found });
      }
      case 'gossip.differ':
        return this.#takeAnswer(peer, message);
      case 'gossip.tell': {
        if (!isSameView(message.view, this.#view())) return;
        const refused = this.#tombstones.take(peer.name, message.statements);
        return this.#send(peer, { type: 'gossip.told', number: message.number, refused });
      }
      case 'gossip.told':
        return this.#tombstones.outbox(peer.name).acknowledge(message.number, message.refused);
    }
  }

  #takeAnswer(peer: Peer, message: MessageOf<'gossip.differ'>): void {
    peer.view = message.view;
    const received = this.#merge(message);
    const { round, step, cut } = message;
    const found = answer(this.items, message, round);
    peer.actor.inbox.next({ type: 'step.answered', round, step, answer: found, received, cut });
  }

  /** Merges the items in a peer's message, and returns the number of local items that changed. */
  #merge({ items, from }: Pick<MessageOf<'gossip.push'>, 'items' | 'from'>): number {
    let changed = 0;
    this.#isMerging = true;
    for (const item of items) {
      const id = buildItemId(item);
      const before = this.items.text(id);
      this.#host.merge(item, from);
      if (this.items.text(id) !== before) changed += 1;
      else if (this.items.isAside(id) && serializeItem(item) !== before) this.#tombstones.doubt(id);
    }
    this.#isMerging = false;
    return changed;
  }

  #carryOut(peer: Peer, effect: GossipEffect): void {
    switch (effect.type) {
      case 'hello':
        return this.#send(peer, { type: 'gossip.hello' });
      case 'push':
        return this.#send(peer, { type: 'gossip.push', items: effect.items });
      case 'open':
        return this.#send(peer, {
          type: 'gossip.compare',
          round: effect.round,
          step: 0,
          ...startComparison(this.items),
        });
      case 'ask': {
        const { round, step, findings } = effect;
        return this.#send(peer, { type: 'gossip.compare', round, step, ...findings });
      }
      case 'answer': {
        const { round, step, findings } = effect;
        return this.#send(peer, { type: 'gossip.differ', round, step, view: this.#view(), ...findings });
      }
      case 'tell':
        return this.#tell(peer);
      case 'timer.set':
        return this.#host.timers.set(`gossip ${peer.name} ${effect.timer}`, effect.ms, () => {
          if (this.#stopped) return;
          peer.actor.inbox.next({ type: `${effect.timer}.timeout` });
          this.#host.endTurn();
        });
      case 'timer.clear':
        return this.#host.timers.clear(`gossip ${peer.name} ${effect.timer}`);
    }
  }

  /**
   * Sends a peer the next batch of tombstone announcements ("I have this tombstone"). Does nothing until this node and
   * the peer agree on the epoch (restart number) of every node in the cluster.
   */
  #tell(peer: Peer): void {
    const view = this.#view();
    if (!isComplete(view) || !isSameView(view, peer.view)) return;
    const batch = this.#tombstones.outbox(peer.name).next();
    if (batch === null) return;
    peer.link.raiseFence();
    this.#send(peer, { type: 'gossip.tell', view, ...batch });
  }

  #send({ name, link }: Peer, content: Content): void {
    const body = { ...link.fields(this.#epoch), ...content };
    this.#host.send(name, body as { readonly [name: string]: Json });
  }

  /** Returns the latest known epoch (restart number) of every node, ordered by node name; 0 if it is unknown. */
  #view(): readonly number[] {
    const { id, cluster } = this.#host;
    return [...cluster]
      .sort()
      .map((name) => (name === id ? this.#epoch : (this.#peers.get(name)?.link.theirEpoch ?? 0)));
  }

  #isPast(item: Item): boolean {
    if (item.kind === 'lww') return this.#host.wallMs() / 1000 > item.entry.ts;
    if (item.kind === 'crdt') return false;
    // In a single-node cluster, new version counters start above those of all removed tombstones. Keep tombstones with
    // huge counters, because removing them could exhaust the counter range.
    return this.#peers.size > 0 || item.versions.every(({ count }) => count <= MAX_DROPPED_COUNT);
  }

  #scheduleSweep(): void {
    if (this.#sweeps || this.#tombstones.ageing === 0) return;
    this.#sweeps = true;
    this.#host.timers.set('gossip sweep', this.#host.intervalMs, () => {
      this.#sweeps = false;
      if (this.#stopped) return;
      this.#tombstones.sweep();
      this.#scheduleSweep();
      this.#host.endTurn();
    });
  }
}

/** A single-node cluster never garbage-collects a tombstone that has a version counter above this value. */
const MAX_DROPPED_COUNT = 2 ** 40;

function isComplete(view: readonly number[]): boolean {
  return view.every((epoch) => epoch > 0);
}

function isSameView(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((epoch, i) => epoch === b[i]);
}
