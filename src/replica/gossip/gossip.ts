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
  /** All nodes of the cluster, this one included. */
  readonly cluster: readonly string[];
  /** The interval between comparisons with each other node. */
  readonly intervalMs: number;
  /** How long a comparison waits for an answer. */
  readonly replyTimeoutMs: number;
  /** The shortest time to keep a tombstone. */
  readonly graceMs: number;
  readonly seed: number;
  /** The number of this incarnation, higher than all earlier ones. Milliseconds since 1970 are suitable. */
  readonly epoch: number;
  readonly timers: Timers;
  /** Sends a message, as soon as all earlier changes are durable. */
  send(to: string, body: { readonly [name: string]: Json }): void;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Milliseconds since 1970 by the clock of this node. */
  wallMs(): number;
  /** Merges an item from a peer into its register. The register calls `Gossip.keep` if it changes. */
  merge(item: Item, from: string): void;
  /** Called when an item changes, with its new serialized text. */
  onChange(id: string, text: string): void;
  /** Called when a tombstone is removed. Its event numbers must not be used again. */
  onDrop(item: Item): void;
  /** Called when this node raises its epoch, which must then be persisted. */
  onEpoch(epoch: number): void;
  /** Ends the replica's turn after a timer has fired, so that the resulting messages are sent. */
  endTurn(): void;
};

type Peer = {
  readonly name: string;
  readonly link: Link;
  readonly actor: ChartActor<typeof gossipMachine>;
  /** The epochs of all nodes, as the peer has last reported them. */
  view: readonly number[];
};

/**
 * Holds a replica's items, and replicates them to its peers. Changes are pushed at the end of each turn. Periodic
 * comparisons (anti-entropy) repair lost messages. Tombstones are removed when all nodes have them.
 */
export class Gossip {
  readonly items = new Items();
  /**
   * How many messages were ignored: duplicates, late ones, those to or from an earlier incarnation, and those of
   * unknown nodes.
   */
  passedOver = 0;
  readonly #host: GossipHost;
  readonly #peers = new Map<string, Peer>();
  readonly #tombstones: Tombstones;
  /** The items that this node has changed in this turn, by id. `endTurn` pushes them. */
  readonly #changed = new Map<string, Item>();
  #epoch: number;
  /** True while items from a peer are merged. Such changes are not pushed on to other peers. */
  #isMerging = false;
  #sweeps = false;
  /** The disk has failed: this node sends nothing more. */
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

  /** Restores the items from the disk. The age of tombstones starts from zero again. */
  restore(items: Iterable<readonly [id: string, text: string]>): void {
    for (const [id, text] of items) {
      this.items.set(id, text);
      if (isTombstoneText(id, text)) this.#tombstones.track(id, true);
    }
  }

  /** Sends nothing from now on. */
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

  /** Stores a changed item. Returns whether this node itself has changed it in this turn. */
  keep(item: Item): boolean {
    const id = buildItemId(item);
    const text = serializeItem(item);
    this.items.set(id, text);
    this.#host.onChange(id, text);
    this.#tombstones.track(id, isTombstone(item));
    this.#scheduleSweep();
    // If a peer changes an item after this node did in the same turn, the merged item is sent.
    const isOwn = !this.#isMerging || this.#changed.has(id);
    if (isOwn && item.kind !== 'crdt' && this.#peers.size > 0) this.#changed.set(id, item);
    return isOwn;
  }

  /** Sends the registers that have changed in this turn to all peers that this node has heard from. */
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
    // The epoch checks only protect the removal of tombstones. CRDTs have no tombstones, so their items are always
    // merged.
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

  /** @returns how many items have changed */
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

  /** Sends the pending tombstone statements to a peer, once both agree on the epochs of all nodes. */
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

  /** The epochs of all nodes as this one knows them, in the order of their names; 0 for an unknown one. */
  #view(): readonly number[] {
    const { id, cluster } = this.#host;
    return [...cluster]
      .sort()
      .map((name) => (name === id ? this.#epoch : (this.#peers.get(name)?.link.theirEpoch ?? 0)));
  }

  #isPast(item: Item): boolean {
    if (item.kind === 'lww') return this.#host.wallMs() / 1000 > item.entry.ts;
    if (item.kind === 'crdt') return false;
    // A single-node cluster continues counting above a removed tombstone's event numbers. So it keeps tombstones with
    // huge numbers, or it could run out of numbers.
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

/** A single-node cluster never removes a tombstone that has an event number above this. */
const MAX_DROPPED_COUNT = 2 ** 40;

function isComplete(view: readonly number[]): boolean {
  return view.every((epoch) => epoch > 0);
}

function isSameView(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((epoch, i) => epoch === b[i]);
}
