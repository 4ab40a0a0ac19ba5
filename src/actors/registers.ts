import type { Subject } from 'rxjs';
import { invariant } from '../../machines/assert.ts';
import type { Json } from '../../machines/json.ts';
import type {
  LoggedOperation,
  LookOperation,
  Outcome,
  UnloggedOperation,
} from '../../machines/operations.ts';
import type { RaftContext } from '../../machines/raft/context.ts';
import type { Entry, QueuedRead } from '../../machines/raft/events.ts';
import { membersReply } from '../../machines/raft/members-reply.ts';
import { membershipOf } from '../../machines/raft/membership.ts';
import type { Checkpoint, Membership, StateItem } from '../../machines/raft/types.ts';
import type { Result } from '../../machines/requests/events.ts';
import { type ActorState, storedState } from './actor-state.ts';
import type { ActorStore, ActorType, Published, Stored } from './actor-type.ts';
import { Audit } from './audit.ts';
import type { CellStep } from './cell.ts';
import { KeyRegisters } from './key-registers.ts';
import { ACTOR, MachineActors, partsOf } from './machine-actors.ts';
import type { MachineType } from './machine-type.ts';
import { MachineVersions } from './machine-versions.ts';
import { Origins } from './origins.ts';
import type { StateChange } from './ports.ts';
import { Repeats } from './repeats.ts';
import { type Solution, solutionActors } from './solution.ts';
import { Trail } from './trail.ts';

/** Prefixes of items of the replicated state: origins by their node, and named requests by the name of their series. */
const ORIGIN = 'origin/';
const REPEATS = 'once/';
/** The versions of the user's machines. */
const VERSIONS = 'versions';

/** A change of a key or an actor, by its name in the state; undefined for a deletion. */
export type RegisterChange = {
  readonly name: string;
  readonly index: number;
  readonly stored: Stored | undefined;
  /** Undefined for keys. */
  readonly published?: Published | undefined;
};

/**
 * The state machine that the log drives: a register for each key, and the actors of the user's machines. All of them are
 * virtual: between operations an actor is only its data, and its chart is created for each operation. So a million fit
 * into memory.
 */
export class Registers {
  #stored = new Map<string, Stored>();
  #origins = new Origins();
  #repeats = new Repeats();
  readonly versions: MachineVersions;
  readonly actors: MachineActors;
  readonly audit: Audit;
  /** The term of the last entry applied; 0 before the first one of this process. */
  appliedTerm = 0;
  /** Called before the first entry of each term is applied. */
  onTerm: ((term: number) => void) | null = null;
  /** Called when a checkpoint has replaced the state, or a later version of a machine has begun. */
  onRestore: (() => void) | null = null;
  /** Called with each change of a key or an actor. */
  onChange: ((change: RegisterChange) => void) | null = null;
  /** The types of actors, by the types of their operations. */
  readonly #types: ReadonlyMap<string, ActorType>;
  #appliedIndex = 0;
  #membership: Membership;
  /** The names of what has changed since the last `takeChanges`. */
  readonly #changed = new Set<string>();

  /**
   * @param steps emits each step; costs nothing without an observer
   * @param membership the members before the first entry
   * @param types the user's machines
   * @param solution applies the calls in the log
   */
  constructor(
    steps?: Subject<CellStep>,
    membership: Membership = membershipOf([]),
    types: ReadonlyMap<string, MachineType> = new Map(),
    solution?: Solution,
  ) {
    this.#membership = membership;
    this.versions = new MachineVersions(types);
    const store: ActorStore = {
      get: (name) => this.#stored.get(name),
      set: (name, stored, published) => this.#set(name, stored, published),
    };
    this.actors = new MachineActors(this.versions, store, steps);
    this.audit = new Audit(this.actors);
    const trail = new Trail(store);
    this.actors.onApplied = (applied) => {
      this.audit.record(applied);
      trail.record(applied);
    };
    const all: readonly ActorType[] = [
      new KeyRegisters(store, steps),
      this.actors,
      this.audit,
      trail,
      solutionActors(solution, store, steps),
    ];
    this.#types = new Map(all.flatMap((type) => type.operations.map((name) => [name, type])));
  }

  /** The index of the last entry applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** The incarnation of a node whose requests were applied last; null for none. */
  incarnationOf(node: string): number | null {
    return this.#origins.incarnationOf(node);
  }

  /** The members as of the last entry applied. */
  get membership(): Membership {
    return this.#membership;
  }

  /**
   * Applies committed entries, in the order of their indices.
   * @returns the outcomes of the operations that were applied for the first time
   */
  apply(firstIndex: number, entries: readonly Entry[]): readonly Result[] {
    invariant(firstIndex === this.#appliedIndex + 1, 'entries are applied in order, each once', () => ({
      firstIndex,
      appliedIndex: this.#appliedIndex,
    }));
    const results: Result[] = [];
    for (const { op, origin, number, term } of entries) {
      if (term !== this.appliedTerm) {
        this.appliedTerm = term;
        this.onTerm?.(term);
      }
      this.#appliedIndex += 1;
      if (op?.type === 'members') {
        this.#membership = op.membership;
        this.versions.follow(op.membership);
        this.#followUpgrade();
      }
      if (op === null || origin === null) continue;
      // A change of members is sent only once, so there are no copies.
      if (op.type !== 'members' && !this.#origins.admit(origin, number)) continue;
      const index = this.#appliedIndex;
      if (op.type === 'members') {
        const outcome: Outcome = { type: 'change_members_ok', membership: op.membership, index };
        results.push({ origin, number, index, outcome });
      } else results.push({ origin, number, ...this.#change(op, index) });
    }
    return results;
  }

  /**
   * Serves reads that the leader has confirmed at `index`.
   * @param context answers requests for the members of the cluster
   */
  read(index: number, reads: readonly QueuedRead[], context: RaftContext): readonly Result[] {
    invariant(
      this.#appliedIndex >= index,
      'a read is served from what was committed when it was confirmed',
      () => ({ index, appliedIndex: this.#appliedIndex }),
    );
    return reads.map(({ origin, number, op, bytes }) => ({
      origin,
      number,
      index: this.#appliedIndex,
      outcome:
        op.type === 'members' || op.type === 'change_members'
          ? membersReply(context, op, this.#appliedIndex)
          : this.#perform(op),
      room: bytes,
    }));
  }

  /** The current value of a key. The caller checks that this node is recent enough. */
  serve(key: Json): Extract<Outcome, { type: 'read_ok' }> {
    const outcome = this.#perform({ type: 'read', key });
    invariant(outcome.type === 'read_ok', 'a register answers a read with a value', () => outcome);
    return outcome;
  }

  /** The current state of an actor. The caller checks that this node is recent enough. */
  look(op: LookOperation): Outcome {
    return this.#perform(op);
  }

  /**
   * The items that have changed since the last call, in no particular order. A checkpoint therefore costs as much as
   * the changes, not as much as the state.
   */
  takeChanges(): readonly StateChange[] {
    const changes: StateChange[] = [];
    for (const name of this.#changed) changes.push([name, this.#stored.get(name)]);
    for (const [node, value] of this.#origins.takeChanges()) changes.push([ORIGIN + node, value]);
    for (const [series, value] of this.#repeats.takeChanges()) changes.push([REPEATS + series, value]);
    const versions = this.versions.takeChanges();
    if (versions !== null) changes.push([VERSIONS, versions]);
    this.#changed.clear();
    return changes;
  }

  /**
   * Replaces the state by a checkpoint.
   * @param items all items of the checkpoint
   */
  restore({ index, membership }: Checkpoint, items: Iterable<StateItem>): void {
    invariant(index >= this.#appliedIndex, 'the applied index never decreases', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    this.#stored = new Map();
    this.#origins = new Origins();
    this.#repeats = new Repeats();
    this.#changed.clear();
    this.#appliedIndex = index;
    this.#membership = membership;
    const repeats: StateItem[] = [];
    for (const [name, value] of items) {
      if (name === VERSIONS) this.versions.restore(value as never);
      else if (name.startsWith(ORIGIN)) this.#origins.restore(name.slice(ORIGIN.length), value);
      else if (name.startsWith(REPEATS)) repeats.push([name.slice(REPEATS.length), value]);
      else this.#stored.set(name, value as unknown as Stored);
    }
    this.#repeats.restore(repeats);
    this.onRestore?.();
  }

  /** The actors that wait for a timer or a promise. */
  *waitingActors(): Iterable<{
    readonly type: MachineType;
    readonly id: string;
    readonly state: ActorState;
  }> {
    for (const [name, [, value]] of this.#stored) {
      if (!name.startsWith(ACTOR)) continue;
      if (typeof value === 'string' && !/"(?:timers|invoked)":/.test(value)) continue;
      const state = storedState(value);
      if (state.timers === undefined && state.invoked === undefined) continue;
      const [actor, id] = partsOf(name.slice(ACTOR.length));
      const type = this.versions.find(actor);
      if (type !== null) yield { type, id, state: type.adopt(id, state) };
    }
  }

  /** All keys and actors that exist, by their names in the state. */
  entries(): ReadonlyMap<string, Stored> {
    return this.#stored;
  }

  #change(op: LoggedOperation, index: number): { readonly index: number; readonly outcome: Outcome } {
    if (op.type === 'forget') {
      this.#repeats.forget(op.through);
      return { index, outcome: { type: 'forget_ok' } };
    }
    if (op.type === 'compact') return { index, outcome: { type: 'forget_ok' } };
    if (op.type === 'declare') {
      this.versions.declare(op, this.#membership, this.#stored.size === 0);
      this.#followUpgrade();
      return { index, outcome: { type: 'declare_ok' } };
    }
    const apply = () => this.#perform(op);
    if (!('once' in op) || op.once === undefined) return { index, outcome: apply() };
    // A repetition may arrive through another node, with another clock.
    const request = { ...op, once: null, nowMs: null };
    const result = this.#repeats.apply(op.once, JSON.stringify(request), index, apply);
    const { outcome } = result;
    if (op.type !== 'send' || outcome.type !== 'send_ok' || outcome.actor.context !== null) return result;
    // A repetition for a large actor: only the index and what was emitted are those of the first time.
    const actor = this.actors.look({ type: 'look', actor: op.actor, id: op.id }).actor ?? outcome.actor;
    return { ...result, outcome: { ...outcome, actor } };
  }

  #followUpgrade(): void {
    if (this.versions.takeUpgrade(this.#appliedIndex)) this.onRestore?.();
  }

  #perform(op: LoggedOperation | UnloggedOperation): Outcome {
    const type = this.#types.get(op.type);
    invariant(type !== undefined, 'each operation belongs to a type of actors', () => op);
    return type.perform(op, this.#appliedIndex);
  }

  /** @param stored undefined deletes it */
  #set(name: string, stored: Stored | undefined, published?: Published): void {
    if (stored !== undefined) this.#stored.set(name, stored);
    else if (!this.#stored.delete(name)) return;
    this.#changed.add(name);
    this.onChange?.({ name, index: this.#appliedIndex, stored, published });
  }
}
