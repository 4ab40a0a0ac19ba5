import type { EventFromLogic, SnapshotFrom } from 'xstate';
import type { Item } from '../../../machines/conflict-store/items.ts';
import type { Stage, Statement } from '../../../machines/gossip/messages.ts';
import {
  type TombstoneContext,
  type TombstoneEffect,
  tombstoneMachine,
} from '../../../machines/gossip/tombstone.machine.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import { type Items, readItem } from './items.ts';

/** The maximum number of tombstone announcements (`Statement`) in one message. The rest wait for the next one. */
const MAX_BATCH_STATEMENTS = 512;
/** The approximate limit on the total length of the tombstone ids in one message. A longer id is sent alone. */
const MAX_BATCH_CHARACTERS = 64 * 1024;

/**
 * The tombstone announcements ("I have this tombstone", "all nodes have it") that one peer has not acknowledged yet.
 * Only the latest announcement for each tombstone is kept.
 */
class Outbox {
  readonly #waiting = new Map<string, Statement>();
  #batch: readonly Statement[] = [];
  #number = 0;

  put(id: string, hash: string, stage: Stage): void {
    // Move the entry to the end of the queue, so that an entry the peer keeps rejecting cannot block the others.
    this.#waiting.delete(id);
    this.#waiting.set(id, [id, hash, stage]);
  }

  delete(id: string): void {
    this.#waiting.delete(id);
  }

  clear(): void {
    this.#waiting.clear();
  }

  /**
   * Returns the next batch to send, or null if the queue is empty. Once a new batch is returned, acknowledgements of
   * earlier batches are ignored.
   */
  next(): { readonly number: number; readonly statements: readonly Statement[] } | null {
    const statements: Statement[] = [];
    let characters = 0;
    for (const statement of this.#waiting.values()) {
      characters += statement[0].length;
      if (
        statements.length === MAX_BATCH_STATEMENTS ||
        (statements.length > 0 && characters > MAX_BATCH_CHARACTERS)
      )
        break;
      statements.push(statement);
    }
    if (statements.length === 0) return null;
    this.#number += 1;
    this.#batch = statements;
    return { number: this.#number, statements };
  }

  /** Handles the peer's acknowledgement of batch `number`: dequeues its entries, and requeues those in `refused`. */
  acknowledge(number: number, refused: readonly string[]): void {
    if (number !== this.#number) return;
    const again = new Set(refused);
    for (const statement of this.#batch) {
      const [id, hash, stage] = statement;
      if (this.#waiting.get(id) !== statement) continue;
      if (again.has(id)) this.put(id, hash, stage);
      else this.#waiting.delete(id);
    }
    this.#batch = [];
  }
}

const stepper = createStepper(tombstoneMachine);

/** The maximum number of tombstones that one call to `sweep` checks. The rest wait for the next call. */
const MAX_SWEPT = 4096;

/** The settings and callbacks that `Tombstones` needs from `Gossip`. */
type TombstonesHost = {
  readonly items: Items;
  /** The minimum time that a tombstone is kept before it may be garbage-collected. */
  readonly graceMs: number;
  nowMs(): number;
  /** Reports whether this node no longer needs the tombstone for its own future writes, or to recognize old ones. */
  isPast(item: Item): boolean;
  /** Called after a tombstone was removed. */
  onDrop(item: Item): void;
  onStep(step: ActorStep): void;
};

type State = 'held' | 'ripe' | 'condemned';
/** The saved state of one tombstone's statechart. It is first saved when the statechart receives an event. */
type Record = { readonly value: State; readonly context: TombstoneContext };

const snapshotOf = (value: State) =>
  stepper.machine.resolveState({ value, context: stepper.start({ peers: [] }).snapshot.context });
const SNAPSHOTS = { held: snapshotOf('held'), ripe: snapshotOf('ripe'), condemned: snapshotOf('condemned') };

/**
 * Garbage-collects a node's tombstones. Each tombstone runs its own statechart; tombstone.machine.ts has the protocol.
 */
export class Tombstones {
  readonly #host: TombstonesHost;
  #fresh = stepper.start({ peers: [] }).snapshot;
  #outboxes: ReadonlyMap<string, Outbox> = new Map();
  /** Maps the id of each tombstone in its grace period to the time at which that period began. Ordered oldest first. */
  readonly #ageing = new Map<string, number>();
  readonly #records = new Map<string, Record>();
  /** The tombstones that `startOver` has left for later. Each starts over before it takes any other event. */
  readonly #outdated = new Set<string>();

  constructor(host: TombstonesHost) {
    this.#host = host;
  }

  /** Sets the other members, all of which must agree to a removal. The agreements so far are void. */
  setPeers(peers: readonly string[]): void {
    this.#fresh = stepper.start({ peers }).snapshot;
    this.#outboxes = new Map(peers.map((peer) => [peer, this.outbox(peer)]));
    for (const [id, { value }] of this.#records)
      this.#records.set(id, { value, context: this.#fresh.context });
    this.startOver();
  }

  get needsSweep(): boolean {
    return this.#ageing.size > 0 || this.#outdated.size > 0;
  }

  /** Returns the queue of tombstone announcements that `peer` has not acknowledged yet. */
  outbox(peer: string): Outbox {
    return this.#outboxes.get(peer) ?? new Outbox();
  }

  /**
   * Records that an item has changed. This cancels any garbage collection in progress for the item, and starts a new
   * grace period if the item is now a tombstone.
   */
  track(id: string, isTombstone: boolean): void {
    this.#records.delete(id);
    this.#outdated.delete(id);
    for (const outbox of this.#outboxes.values()) outbox.delete(id);
    this.#ageing.delete(id);
    if (isTombstone) this.#ageing.set(id, this.#host.nowMs());
  }

  /** Starts the removal of tombstones whose grace period has passed. */
  sweep(): void {
    const { graceMs, items, isPast } = this.#host;
    const nowMs = this.#host.nowMs();
    this.#restartSome();
    let looked = 0;
    for (const [id, sinceMs] of this.#ageing) {
      if (sinceMs + graceMs > nowMs || looked === MAX_SWEPT) break;
      looked += 1;
      this.#ageing.delete(id);
      const text = items.text(id);
      if (text === null) continue;
      if (isPast(readItem(id, text))) this.#step(id, { type: 'ripened' });
      else this.#ageing.set(id, nowMs);
    }
  }

  /**
   * Records a peer's announcements of how far it has got in garbage-collecting each tombstone.
   * @returns the ids of the announcements rejected because this node does not have the same tombstone
   */
  take(from: string, statements: readonly Statement[]): string[] {
    const { items } = this.#host;
    const refused: string[] = [];
    for (const [id, hash, stage] of statements) {
      const own = items.hash(id);
      if (own === hash) {
        this.#step(id, { type: 'stated', from, stage });
      } else if (own !== null || stage === 'ripe') {
        refused.push(id);
      }
      // Otherwise the peer is ready to remove a tombstone that this node has already removed, so there is nothing to
      // do.
    }
    return refused;
  }

  /**
   * Restarts garbage collection of a tombstone. Called when a peer sends a write that the tombstone deleted, which
   * shows that the peer does not have the tombstone.
   */
  doubt(id: string): void {
    this.#step(id, { type: 'doubted' });
    this.#ageing.set(id, this.#host.nowMs());
  }

  /** Restarts garbage collection of all tombstones. Called when any node restarts, as it may have lost its progress. */
  startOver(): void {
    for (const outbox of this.#outboxes.values()) outbox.clear();
    for (const [id, { value }] of this.#records) {
      // A condemned tombstone must take part in the next comparison. While a node is away, all others stay ripe.
      if (value === 'condemned') this.#restart(id);
      else this.#outdated.add(id);
    }
    this.#restartSome();
  }

  #restartSome(): void {
    let left = MAX_SWEPT;
    for (const id of this.#outdated) {
      this.#restart(id);
      left -= 1;
      if (left === 0) return;
    }
  }

  #restart(id: string): void {
    const wasRipe = this.#records.get(id)?.value !== 'held';
    this.#outdated.delete(id);
    this.#step(id, { type: 'doubted' });
    if (wasRipe) this.#step(id, { type: 'ripened' });
  }

  #step(id: string, event: EventFromLogic<typeof tombstoneMachine>): void {
    if (this.#outdated.has(id)) {
      this.#restart(id);
      // A node without peers has dropped it at once.
      if (!this.#records.has(id)) return;
    }
    const { snapshot, effects } = stepper.step(this.#activate(id), event);
    const { context, value } = snapshot;
    if (snapshot.status === 'done') this.#records.delete(id);
    else this.#records.set(id, { value: value as State, context });
    this.#host.onStep({
      actor: `tombstone ${id}`,
      chart: tombstoneMachine.id,
      event,
      before: null,
      snapshot,
      effects,
    });
    for (const effect of effects) this.#carryOut(id, effect);
  }

  #activate(id: string): SnapshotFrom<typeof tombstoneMachine> {
    const record = this.#records.get(id);
    return record === undefined ? this.#fresh : stepper.at(SNAPSHOTS[record.value], record.context);
  }

  #carryOut(id: string, effect: TombstoneEffect): void {
    const { items } = this.#host;
    switch (effect.type) {
      case 'state':
        return this.#state(id, effect.stage);
      case 'set.aside':
        return items.setAside(id);
      case 'put.back':
        for (const outbox of this.#outboxes.values()) outbox.delete(id);
        return items.putBack(id);
      case 'drop': {
        const text = items.text(id);
        items.delete(id);
        if (text !== null) this.#host.onDrop(readItem(id, text));
      }
    }
  }

  #state(id: string, stage: Stage): void {
    const hash = this.#host.items.hash(id);
    if (hash === null) return;
    for (const outbox of this.#outboxes.values()) outbox.put(id, hash, stage);
  }
}
