import type { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import { type ActorChange, outcomeOf } from '../../../machines/durable/changes.ts';
import { type CommitOperation, decodeChange } from '../../../machines/durable/encoding.ts';
import type { Json } from '../../../machines/json.ts';
import {
  decodeIdempotencyKey,
  ERROR,
  type LoggedOperation,
  type Outcome,
  type ReadActorOperation,
  type StepLogOperation,
  type UnloggedOperation,
} from '../../../machines/operations.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import type { Entry, QueuedRead } from '../../../machines/raft/events.ts';
import { membersReply } from '../../../machines/raft/members-reply.ts';
import { membershipOf } from '../../../machines/raft/membership.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Result } from '../../../machines/requests/events.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import type { SnapshotReader, StateChange } from '../../runtime/ports.ts';
import { handlerActors, VALUE, type WorkloadHandler } from '../handler.ts';
import {
  decodeRegister,
  encodeRegister,
  type RegisterItem,
  type RegisterStore,
  type RegisterType,
  type StoredRegister,
} from '../register-type.ts';
import { ActorTables } from './actor-tables.ts';
import { applyRestore, RESTORING, type RestoreStatus, readRestoreStatus } from './backup.ts';
import { IdempotencyRecords } from './idempotency.ts';
import { KeyRegisters, OTHER_KEYS, STRING_KEYS } from './key-registers.ts';
import { Origins } from './origins.ts';
import { StateItems } from './state-items.ts';

/** The prefixes of two kinds of items: the `Origins` record of each node, and the step log of a cluster under test. */
const ORIGIN = 'origin/';
export const STEP_LOG = 'steps/';

const NO_ACTORS = {
  type: 'error',
  code: ERROR.notSupported,
  text: 'the leader runs no durable actors',
} as const;

/** A change of a key, by its name in the state; `stored` is undefined for a deletion. */
export type RegisterChange = {
  readonly name: string;
  readonly index: number;
  readonly stored: StoredRegister | undefined;
};

/** The part of a node that runs durable actors. `ReplicatedState` only copies their data. */
export type ActorHooks = {
  /** Called before the first entry of each term is applied. */
  onTerm(term: number): void;
  /** Called when a change is applied. */
  onCommit(change: ActorChange, index: number, term: number): void;
  /** Called when the restore of a backup begins or ends. */
  onRestore(): void;
  read(op: ReadActorOperation | StepLogOperation): Outcome;
};

/**
 * The state machine that the log drives: a register for each key, and the data of durable actors. Registers are virtual:
 * between operations a register is only its data, and its chart is created for each operation. All of it is stored in `items`.
 */
export class ReplicatedState {
  readonly items: StateItems;
  readonly tables: ActorTables;
  idempotency: IdempotencyRecords;
  #origins = new Origins();
  /** The term of the last entry applied; 0 before the first one of this process. */
  appliedTerm = 0;
  /** Null in a node without durable actors. */
  actors: ActorHooks | null = null;
  /** Called with each change of a key. */
  onChange: ((change: RegisterChange) => void) | null = null;
  /** The kinds of registers, by the types of their operations. */
  readonly #types: ReadonlyMap<string, RegisterType>;
  #appliedIndex = 0;
  #restore: RestoreStatus;
  #membership: Membership;

  /**
   * @param steps emits each step; costs nothing without an observer
   * @param membership the members before the first entry
   * @param handler applies the calls in the log
   */
  constructor(
    steps?: Subject<ActorStep>,
    membership: Membership = membershipOf([]),
    handler?: WorkloadHandler,
  ) {
    this.#membership = membership;
    this.items = new StateItems();
    this.#restore = readRestoreStatus(this.items);
    this.tables = new ActorTables(this.items);
    this.idempotency = new IdempotencyRecords(this.items);
    const store: RegisterStore = {
      get: (name) => this.register(name),
      set: (name, stored) => this.#set(name, stored),
    };
    const all: readonly RegisterType[] = [
      new KeyRegisters(store, steps),
      handlerActors(handler, store, steps),
    ];
    this.#types = new Map(all.flatMap((type) => type.operations.map((name) => [name, type])));
  }

  /** The index of the last entry applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /**
   * The applied index as clients see it, in ETags, tokens and streams. It equals `appliedIndex` until a backup is
   * restored. A restore raises it above all indexes that the backup's cluster has used.
   */
  get revision(): number {
    return this.#appliedIndex + this.#restore.offset;
  }

  get restoreStatus(): RestoreStatus {
    return this.#restore;
  }

  /** Whether a restore is under way. The state then holds a part of a backup, which no client may see. */
  get isRestoring(): boolean {
    return this.#restore.phase !== 'over';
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
        this.actors?.onTerm(term);
      }
      this.#appliedIndex += 1;
      if (op?.type === 'members') this.#membership = op.membership;
      // Skip steps during a restore. Their owner was closed when the restore began, so no client has seen them.
      if (op?.type === 'commit' && !this.isRestoring) this.#commit(op, term);
      if (op === null || op.type === 'commit' || origin === null) continue;
      // Skip duplicates. A change of members needs no check, because it is sent only once.
      if (op.type !== 'members' && !this.#origins.admit(origin, number)) continue;
      const index = this.#appliedIndex;
      if (op.type === 'members') {
        const outcome: Outcome = { type: 'change_members_ok', membership: op.membership, index };
        results.push({ origin, number, index, outcome });
      } else results.push({ origin, number, ...this.#change(op) });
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
      index: this.revision,
      outcome:
        op.type === 'members' || op.type === 'change_members'
          ? membersReply(context, op, this.#appliedIndex)
          : this.isRestoring
            ? RESTORING
            : this.#perform(op),
      room: bytes,
    }));
  }

  /** The current value of a key. The caller checks that this node is recent enough. */
  serve(key: Json): Extract<Outcome, { type: 'read_ok' }> {
    if (this.isRestoring) return { type: 'read_ok', value: null };
    const outcome = this.#perform({ type: 'read', key });
    invariant(outcome.type === 'read_ok', 'a register answers a read with a value', () => outcome);
    return outcome;
  }

  /**
   * The items that have changed since the last call, in no particular order. A checkpoint therefore costs as much as
   * the changes, not as much as the state.
   */
  takeChanges(): readonly StateChange[] {
    for (const [node, value] of this.#origins.takeChanges()) this.items.set(ORIGIN + node, value);
    this.idempotency.flush();
    return this.items.takeChanges();
  }

  /** Replaces the state by a checkpoint, which it keeps open. */
  restore(reader: SnapshotReader): void {
    const { index, membership } = reader.checkpoint;
    invariant(index >= this.#appliedIndex, 'the applied index never decreases', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    this.items.reset(reader);
    this.#restore = readRestoreStatus(this.items);
    this.#origins = new Origins();
    this.idempotency = new IdempotencyRecords(this.items);
    this.#appliedIndex = index;
    this.#membership = membership;
    for (const [name, value] of this.items.scan(ORIGIN))
      this.#origins.restore(name.slice(ORIGIN.length), value);
  }

  /** The items of all registers, by their names. It reads them all, so it is only for tests. */
  values(): ReadonlyMap<string, RegisterItem> {
    return new Map(
      [STRING_KEYS, OTHER_KEYS, VALUE].flatMap((prefix) => [...this.items.scan<RegisterItem>(prefix)]),
    );
  }

  /** A register by its name in the state; undefined if it does not exist. */
  register(name: string): StoredRegister | undefined {
    const item = this.items.get<RegisterItem>(name);
    return item && decodeRegister(item);
  }

  #change(op: LoggedOperation): { readonly index: number; readonly outcome: Outcome } {
    const index = this.revision;
    if (op.type === 'restore') {
      const { phase } = this.#restore;
      this.idempotency.flush();
      const outcome = applyRestore(this.items, this.tables, op, this.#appliedIndex);
      this.#restore = readRestoreStatus(this.items);
      if (this.#restore.phase !== phase) this.actors?.onRestore();
      return { index: this.revision, outcome };
    }
    if (this.isRestoring) return { index, outcome: RESTORING };
    if (op.type === 'forget') {
      this.idempotency.forget(op.minute, index);
      return { index, outcome: { type: 'forget_ok' } };
    }
    const apply = () => this.#perform(op);
    if (!('once' in op) || op.once === undefined) return { index, outcome: apply() };
    // Do not change this text: idempotency records on disk hold its hash.
    const request = JSON.stringify({ ...op, once: null, nowMs: null });
    return this.idempotency.apply(decodeIdempotencyKey(op.once), request, index, apply);
  }

  /** Copies the result of a step. No code of the user runs here, so no deploy can change it. */
  #commit(op: CommitOperation, term: number): void {
    const change = decodeChange(op);
    const { request, cause } = change;
    const index = this.revision;
    this.tables.apply(change, index);
    if (request !== undefined)
      this.idempotency.record(request.idempotencyKey, request.hash, index, outcomeOf(change));
    if (cause !== undefined) this.items.add(STEP_LOG + index, [index, JSON.stringify([index, op])]);
    this.actors?.onCommit(change, index, term);
  }

  #perform(op: LoggedOperation | UnloggedOperation): Outcome {
    if (op.type === 'look' || op.type === 'step_log') return this.actors?.read(op) ?? NO_ACTORS;
    const type = this.#types.get(op.type);
    invariant(type !== undefined, 'each operation belongs to a type of actors', () => op);
    return type.perform(op, this.revision);
  }

  /** @param stored undefined deletes it */
  #set(name: string, stored: StoredRegister | undefined): void {
    const item = stored && encodeRegister(stored);
    if (this.items.get(name) !== undefined) this.items.set(name, item);
    else if (item !== undefined) this.items.add(name, item);
    else return;
    this.onChange?.({ name, index: this.revision, stored });
  }
}
