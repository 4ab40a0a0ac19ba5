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

/** The most statements in one message. */
const BATCH_MAX = 512;
/**
 * The approximate limit for the ids in one message, in characters. A single longer id still gets a message of its
 * own.
 */
const BATCH_CHARACTERS = 64 * 1024;

/**
 * The statements about tombstones for one peer, until it has acknowledged them. Only the latest one of each tombstone
 * is kept.
 */
class Outbox {
  readonly #waiting = new Map<string, Statement>();
  #batch: readonly Statement[] = [];
  #number = 0;

  get size(): number {
    return this.#waiting.size;
  }

  put(id: string, hash: string, stage: Stage): void {
    // A repeated statement goes to the end, so that a refused one does not delay others.
    this.#waiting.delete(id);
    this.#waiting.set(id, [id, hash, stage]);
  }

  delete(id: string): void {
    this.#waiting.delete(id);
  }

  clear(): void {
    this.#waiting.clear();
  }

  /** The next batch of statements, which replaces the previous one; null if there are none. */
  next(): { readonly number: number; readonly statements: readonly Statement[] } | null {
    const statements: Statement[] = [];
    let characters = 0;
    for (const statement of this.#waiting.values()) {
      characters += statement[0].length;
      if (statements.length === BATCH_MAX || (statements.length > 0 && characters > BATCH_CHARACTERS)) break;
      statements.push(statement);
    }
    if (statements.length === 0) return null;
    this.#number += 1;
    this.#batch = statements;
    return { number: this.#number, statements };
  }

  /** The peer has taken a batch, except for the refused ids. */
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

/** How many tombstones one sweep checks. */
const SWEEP_MAX = 4096;

/** The ports of `Tombstones`. */
type TombstonesHost = {
  readonly peers: readonly string[];
  readonly items: Items;
  /** The shortest time to keep a tombstone. */
  readonly graceMs: number;
  nowMs(): number;
  /** Whether all later writes of this node will be newer than this tombstone. */
  isPast(item: Item): boolean;
  /** The item was removed. */
  onDrop(item: Item): void;
  onStep(step: ActorStep): void;
};

type State = 'held' | 'ripe' | 'condemned';
/** The state of a tombstone's chart as a plain value. New tombstones have none. */
type Record = { readonly value: State; readonly context: TombstoneContext };

/** The tombstones of a node, until they are removed. Each is a virtual actor (tombstone.machine.ts). */
export class Tombstones {
  readonly #host: TombstonesHost;
  readonly #fresh: SnapshotFrom<typeof tombstoneMachine>;
  readonly #outboxes: ReadonlyMap<string, Outbox>;
  /** The tombstones that are not old enough yet, with the time of their creation, oldest first. */
  readonly #ageing = new Map<string, number>();
  readonly #records = new Map<string, Record>();

  constructor(host: TombstonesHost) {
    this.#host = host;
    this.#fresh = stepper.start({ peers: host.peers }).snapshot;
    this.#outboxes = new Map(host.peers.map((peer) => [peer, new Outbox()]));
  }

  /** How many tombstones are not old enough yet. */
  get ageing(): number {
    return this.#ageing.size;
  }

  /** The statements for a peer. */
  outbox(peer: string): Outbox {
    return this.#outboxes.get(peer) ?? new Outbox();
  }

  /** Notes that an item has changed. All statements about its previous content are dropped. */
  track(id: string, isTombstone: boolean): void {
    this.#records.delete(id);
    for (const outbox of this.#outboxes.values()) outbox.delete(id);
    this.#ageing.delete(id);
    if (isTombstone) this.#ageing.set(id, this.#host.nowMs());
  }

  /** Starts the removal of tombstones that are old enough. */
  sweep(): void {
    const { graceMs, items, isPast } = this.#host;
    const nowMs = this.#host.nowMs();
    let looked = 0;
    for (const [id, sinceMs] of this.#ageing) {
      if (sinceMs + graceMs > nowMs || looked === SWEEP_MAX) break;
      looked += 1;
      this.#ageing.delete(id);
      const text = items.text(id);
      if (text === null) continue;
      if (isPast(readItem(id, text))) this.#step(id, { type: 'ripened' });
      else this.#ageing.set(id, nowMs);
    }
  }

  /**
   * Takes statements of a peer.
   * @returns the ids of those that are refused, because this node does not have these tombstones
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
      // The peer agrees to the removal of a tombstone, and this node has already removed it.
    }
    return refused;
  }

  /** A peer has sent a write that this tombstone had deleted, so the peer does not have the tombstone. */
  doubt(id: string): void {
    this.#step(id, { type: 'doubted' });
    this.#ageing.set(id, this.#host.nowMs());
  }

  /** A node has restarted, so all statements must be made again. */
  startOver(): void {
    for (const outbox of this.#outboxes.values()) outbox.clear();
    for (const [id, { value }] of [...this.#records]) {
      this.#step(id, { type: 'doubted' });
      if (value !== 'held') this.#step(id, { type: 'ripened' });
    }
  }

  #step(id: string, event: EventFromLogic<typeof tombstoneMachine>): void {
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
    return record === undefined ? this.#fresh : stepper.machine.resolveState(record);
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
