import type { EventFromLogic, SnapshotFrom } from 'xstate';
import type { Item } from '../../../../machines/conflict-store/items.ts';
import type { Stage, Statement } from '../../../../machines/gossip/messages.ts';
import {
  type TombstoneContext,
  type TombstoneEffect,
  tombstoneMachine,
} from '../../../../machines/gossip/tombstone.machine.ts';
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
class AnnouncementQueue {
  readonly #pendingStatements = new Map<string, Statement>();
  #sentBatch: readonly Statement[] = [];
  #batchNumber = 0;

  put(id: string, hash: string, stage: Stage): void {
    // Move the entry to the end of the queue, so that an entry the peer keeps rejecting cannot block the others.
    this.#pendingStatements.delete(id);
    this.#pendingStatements.set(id, [id, hash, stage]);
  }

  delete(id: string): void {
    this.#pendingStatements.delete(id);
  }

  clear(): void {
    this.#pendingStatements.clear();
  }

  /**
   * Returns the next batch to send, or null if the queue is empty. Once a new batch is returned, acknowledgements of
   * earlier batches are ignored.
   */
  nextBatch(): { readonly number: number; readonly statements: readonly Statement[] } | null {
    const statements: Statement[] = [];
    let characters = 0;
    for (const statement of this.#pendingStatements.values()) {
      characters += statement[0].length;
      if (
        statements.length === MAX_BATCH_STATEMENTS ||
        (statements.length > 0 && characters > MAX_BATCH_CHARACTERS)
      )
        break;
      statements.push(statement);
    }
    if (statements.length === 0) return null;
    this.#batchNumber += 1;
    this.#sentBatch = statements;
    return { number: this.#batchNumber, statements };
  }

  /** Handles the peer's acknowledgement of batch `number`: dequeues its entries, and requeues those in `refused`. */
  acknowledge(number: number, refused: readonly string[]): void {
    if (number !== this.#batchNumber) return;
    const refusedIds = new Set(refused);
    for (const statement of this.#sentBatch) {
      const [id, hash, stage] = statement;
      if (this.#pendingStatements.get(id) !== statement) continue;
      if (refusedIds.has(id)) this.put(id, hash, stage);
      else this.#pendingStatements.delete(id);
    }
    this.#sentBatch = [];
  }
}

const stepper = createStepper(tombstoneMachine);

/** The maximum number of tombstones that one call to `sweep` checks. The rest wait for the next call. */
const MAX_TOMBSTONES_PER_SWEEP = 4096;

/** The settings and callbacks that `Tombstones` needs from `Gossip`. */
type TombstonesDependencies = {
  readonly items: Items;
  /** The minimum time that a tombstone is kept before it may be garbage-collected. */
  readonly graceMs: number;
  nowMs(): number;
  /** Reports whether this node no longer needs the tombstone for its own future writes, or to recognize old ones. */
  mayDrop(item: Item): boolean;
  /** Called after a tombstone was removed. */
  onDrop(item: Item): void;
  onStep(step: ActorStep): void;
};

type TombstoneState = 'held' | 'expired' | 'stable';
/** The saved state of one tombstone's statechart. It is first saved when the statechart receives an event. */
type SavedTombstone = { readonly value: TombstoneState; readonly context: TombstoneContext };

const snapshotOf = (value: TombstoneState) =>
  stepper.machine.resolveState({ value, context: stepper.start({ peers: [] }).snapshot.context });
const SNAPSHOTS_BY_STATE = {
  held: snapshotOf('held'),
  expired: snapshotOf('expired'),
  stable: snapshotOf('stable'),
};

/**
 * Garbage-collects a node's tombstones. Each tombstone runs its own statechart; tombstone.machine.ts has the protocol.
 */
export class Tombstones {
  readonly #deps: TombstonesDependencies;
  #initialSnapshot = stepper.start({ peers: [] }).snapshot;
  #queuesByPeer: ReadonlyMap<string, AnnouncementQueue> = new Map();
  /** Maps the id of each tombstone in its grace period to the time at which that period began. Ordered oldest first. */
  readonly #graceStartMsById = new Map<string, number>();
  readonly #savedStates = new Map<string, SavedTombstone>();
  /**
   * The tombstones whose collection `restartAll` has not restarted yet, because it works in batches. Each is restarted
   * before it handles any other event.
   */
  readonly #idsToRestart = new Set<string>();

  constructor(deps: TombstonesDependencies) {
    this.#deps = deps;
  }

  /**
   * Sets the other members, all of which must agree before a tombstone is removed. Earlier agreements are discarded.
   */
  setPeers(peers: readonly string[]): void {
    this.#initialSnapshot = stepper.start({ peers }).snapshot;
    this.#queuesByPeer = new Map(peers.map((peer) => [peer, this.queueFor(peer)]));
    for (const [id, { value }] of this.#savedStates)
      this.#savedStates.set(id, { value, context: this.#initialSnapshot.context });
    this.restartAll();
  }

  get needsSweep(): boolean {
    return this.#graceStartMsById.size > 0 || this.#idsToRestart.size > 0;
  }

  /** Returns the queue of tombstone announcements that `peer` has not acknowledged yet. */
  queueFor(peer: string): AnnouncementQueue {
    return this.#queuesByPeer.get(peer) ?? new AnnouncementQueue();
  }

  /**
   * Records that an item has changed. This cancels any garbage collection in progress for the item, and starts a new
   * grace period if the item is now a tombstone.
   */
  track(id: string, isTombstone: boolean): void {
    this.#savedStates.delete(id);
    this.#idsToRestart.delete(id);
    for (const queue of this.#queuesByPeer.values()) queue.delete(id);
    this.#graceStartMsById.delete(id);
    if (isTombstone) this.#graceStartMsById.set(id, this.#deps.nowMs());
  }

  /** Starts the removal of tombstones whose grace period has passed. */
  sweep(): void {
    const { graceMs, items, mayDrop } = this.#deps;
    const nowMs = this.#deps.nowMs();
    this.#restartNextBatch();
    let checkedTombstoneCount = 0;
    for (const [id, sinceMs] of this.#graceStartMsById) {
      if (sinceMs + graceMs > nowMs || checkedTombstoneCount === MAX_TOMBSTONES_PER_SWEEP) break;
      checkedTombstoneCount += 1;
      this.#graceStartMsById.delete(id);
      const text = items.text(id);
      if (text === null) continue;
      if (mayDrop(readItem(id, text))) this.#step(id, { type: 'grace.ended' });
      else this.#graceStartMsById.set(id, nowMs);
    }
  }

  /**
   * Records a peer's announcements of how far it has got in garbage-collecting each tombstone.
   * @returns the ids of the announcements rejected because this node does not have the same tombstone
   */
  handleStatements(from: string, statements: readonly Statement[]): string[] {
    const { items } = this.#deps;
    const refused: string[] = [];
    for (const [id, hash, stage] of statements) {
      const ownHash = items.hash(id);
      if (ownHash === hash) {
        this.#step(id, { type: 'stated', from, stage });
      } else if (ownHash !== null || stage === 'expired') {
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
  restartCollection(id: string): void {
    this.#step(id, { type: 'reset' });
    this.#graceStartMsById.set(id, this.#deps.nowMs());
  }

  /** Restarts garbage collection of all tombstones. Called when any node restarts, as it may have lost its progress. */
  restartAll(): void {
    for (const queue of this.#queuesByPeer.values()) queue.clear();
    for (const [id, { value }] of this.#savedStates) {
      // A stable tombstone is excluded from anti-entropy, so restart it at once: the restarted node may need it in the
      // next round. The others can wait for a later batch. They may be many, because none becomes stable while a node
      // is down.
      if (value === 'stable') this.#restart(id);
      else this.#idsToRestart.add(id);
    }
    this.#restartNextBatch();
  }

  #restartNextBatch(): void {
    let remaining = MAX_TOMBSTONES_PER_SWEEP;
    for (const id of this.#idsToRestart) {
      this.#restart(id);
      remaining -= 1;
      if (remaining === 0) return;
    }
  }

  #restart(id: string): void {
    const wasExpired = this.#savedStates.get(id)?.value !== 'held';
    this.#idsToRestart.delete(id);
    this.#step(id, { type: 'reset' });
    if (wasExpired) this.#step(id, { type: 'grace.ended' });
  }

  #step(id: string, event: EventFromLogic<typeof tombstoneMachine>): void {
    if (this.#idsToRestart.has(id)) {
      this.#restart(id);
      // On a node without peers, the restart has already removed the tombstone, so there is no chart left to step.
      if (!this.#savedStates.has(id)) return;
    }
    const { snapshot, effects } = stepper.step(this.#loadSnapshot(id), event);
    const { context, value } = snapshot;
    if (snapshot.status === 'done') this.#savedStates.delete(id);
    else this.#savedStates.set(id, { value: value as TombstoneState, context });
    this.#deps.onStep({
      actor: `tombstone ${id}`,
      chart: tombstoneMachine.id,
      event,
      before: null,
      snapshot,
      effects,
    });
    for (const effect of effects) this.#executeEffect(id, effect);
  }

  #loadSnapshot(id: string): SnapshotFrom<typeof tombstoneMachine> {
    const savedState = this.#savedStates.get(id);
    return savedState === undefined
      ? this.#initialSnapshot
      : stepper.at(SNAPSHOTS_BY_STATE[savedState.value], savedState.context);
  }

  #executeEffect(id: string, effect: TombstoneEffect): void {
    const { items } = this.#deps;
    switch (effect.type) {
      case 'state':
        return this.#announce(id, effect.stage);
      case 'sync.stopped':
        return items.stopSync(id);
      case 'sync.resumed':
        for (const queue of this.#queuesByPeer.values()) queue.delete(id);
        return items.resumeSync(id);
      case 'drop': {
        const text = items.text(id);
        items.delete(id);
        if (text !== null) this.#deps.onDrop(readItem(id, text));
      }
    }
  }

  #announce(id: string, stage: Stage): void {
    const hash = this.#deps.items.hash(id);
    if (hash === null) return;
    for (const queue of this.#queuesByPeer.values()) queue.put(id, hash, stage);
  }
}
