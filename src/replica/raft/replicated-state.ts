import type { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import { outcomeOf } from '../../../machines/durable/changes.ts';
import { type CommitOperation, decodeChange } from '../../../machines/durable/encoding.ts';
import type { Json } from '../../../machines/json.ts';
import {
  ERROR,
  isAtMostOnce,
  type LoggedOperation,
  type Outcome,
  type ReadActorOperation,
  SCRUB,
  SCRUB_OK,
} from '../../../machines/operations.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import type { Entry, QueuedRead } from '../../../machines/raft/events.ts';
import { membersReply } from '../../../machines/raft/members-reply.ts';
import { membershipOf } from '../../../machines/raft/membership.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Result } from '../../../machines/requests/events.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import type { SnapshotReader, StateChange } from '../../runtime/ports.ts';
import { KeyStore } from '../../server/stores/raft/keys/key-store.ts';
import {
  ActorTables,
  type AppliedChange,
  isDeletedSince,
} from '../../server/stores/raft/state/actor-tables.ts';
import {
  applyRestore,
  RESTORING_ERROR,
  type RestoreStatus,
  readRestoreStatus,
} from '../../server/stores/raft/state/backup.ts';
import { IdempotencyRecords } from '../../server/stores/raft/state/idempotency.ts';
import { hasActorData } from '../../server/wire/idempotency.ts';
import { runToEnd, type Sliced } from '../../util/sliced.ts';
import type { KeyItem } from '../../wire/key-page.ts';
import { applyRecovery } from './disaster-recovery.ts';
import { Origins } from './origins.ts';
import { JSON_KEY_PREFIX, STRING_KEY_PREFIX } from './registers/key-items.ts';
import { CACHE_CHARACTERS, StateItems } from './state-items.ts';

/** The prefix of each node's deduplication record (see `Origins`). */
const ORIGIN_PREFIX = 'origin/';

/** The read cache's share of a small heap. Parsed values can take eight times the size that it counts. */
const CACHE_HEAP_SHARE = 1 / 32;

const NO_ACTORS_ERROR = {
  type: 'error',
  code: ERROR.notSupported,
  text: 'the leader runs no durable actors',
} as const;

/** The callbacks through which `ReplicatedState` talks to the runtime that executes durable actors. */
export type ActorHooks = {
  /** Called before the first entry of each term is applied. */
  onTerm(term: number): void;
  /** Called after a committed change to an actor has been applied. */
  onCommit(change: AppliedChange, index: number, term: number): void;
  /** Called when a restore from a backup begins, starts to abort, or ends. */
  onRestore(): void;
  /** Reads an actor. Returns null if the read is asynchronous; its result is then reported later. */
  read(op: ReadActorOperation, result: Omit<Result, 'outcome'>): Outcome | null;
};

/**
 * The Raft state machine. It holds a register for each key and the data of durable actors, all stored in `items`. A
 * register is kept as plain data; its statechart is instantiated only for the duration of an operation.
 */
export class ReplicatedState {
  readonly items: StateItems;
  readonly keys: KeyStore;
  readonly actorTables: ActorTables;
  idempotency: IdempotencyRecords;
  #origins = new Origins();
  /** The term of the last applied entry; 0 until this process has applied an entry. */
  appliedTerm = 0;
  /** The hooks into the durable-actor runtime; null if this node runs no durable actors. */
  actorHooks: ActorHooks | null = null;
  /** Called with the log index of a scrub entry, while `items` are as of that entry. */
  onScrub: (index: number) => void = () => {};
  #appliedIndex = 0;
  #restoreStatus: RestoreStatus;
  #membership: Membership;

  /**
   * @param steps receives every statechart transition, for tracing
   * @param membership the cluster's membership before the first log entry
   * @param historyBytes the size of the history of keys
   * @param heapBytes the limit of the heap
   */
  constructor(
    steps?: Subject<ActorStep>,
    membership: Membership = membershipOf([]),
    historyBytes = 0,
    heapBytes = Number.POSITIVE_INFINITY,
  ) {
    this.#membership = membership;
    this.items = new StateItems(Math.min(CACHE_CHARACTERS, Math.ceil(CACHE_HEAP_SHARE * heapBytes)));
    this.#restoreStatus = readRestoreStatus(this.items);
    this.actorTables = new ActorTables(this.items);
    this.idempotency = new IdempotencyRecords(this.items);
    this.keys = new KeyStore(this.items, historyBytes, steps);
    this.keys.deletedBytes.heapBytes = heapBytes;
  }

  /** The index of the last entry applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /**
   * The applied index as clients see it, in ETags, tokens and streams. It equals `appliedIndex` until a restore
   * or a recovery, which raises it above every revision that an earlier cluster has used.
   */
  get revision(): number {
    return this.#appliedIndex + this.#restoreStatus.offset;
  }

  get restoreStatus(): RestoreStatus {
    return this.#restoreStatus;
  }

  /** True while a backup is being restored. The state is then incomplete and must not be shown to clients. */
  get isRestoring(): boolean {
    return this.#restoreStatus.phase !== 'over';
  }

  /** Returns the incarnation (run number) of the node's most recently applied request, or null if there is none. */
  incarnationOf(node: string): number | null {
    return this.#origins.incarnationOf(node);
  }

  /** The cluster's membership as of the last applied entry. */
  get membership(): Membership {
    return this.#membership;
  }

  /**
   * Applies committed entries without a pause. For tests only.
   * @returns the results of the operations, excluding duplicates of operations that were applied earlier
   */
  apply(firstIndex: number, entries: readonly Entry[]): readonly Result[] {
    return entries.flatMap((entry, offset) => runToEnd(this.applyEntry(firstIndex + offset, entry)) ?? []);
  }

  /**
   * Applies the next committed entry. While it pauses, readers see the state before the entry.
   * @returns the result of its request; null if it has none, or repeats a request that was applied earlier
   */
  *applyEntry(index: number, { op, origin, number, term }: Entry): Sliced<Result | null> {
    invariant(index === this.#appliedIndex + 1, 'entries are applied in order, each once', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    if (term !== this.appliedTerm) {
      this.appliedTerm = term;
      this.actorHooks?.onTerm(term);
    }
    if (op !== null && op.type !== 'members' && op.type !== 'recovery' && op.type !== 'commit') {
      const isFirstOccurrence = origin !== null && this.#origins.admit(origin, number);
      const result = isFirstOccurrence
        ? { origin, number, ...(yield* this.#applyOperation(op, index)) }
        : null;
      this.#appliedIndex = index;
      return result;
    }
    // Skip actor commits during a restore. The actor runtime stopped when the restore began, so no client has seen
    // their results.
    if (op?.type === 'commit' && !this.isRestoring) yield* this.#applyActorCommit(op, index, term);
    if (op?.type === 'recovery' && op.action === 'skip') yield* this.keys.leases.renewAll();
    this.#appliedIndex = index;
    if (op?.type === 'recovery') {
      applyRecovery(this, op, this.revision);
      this.#restoreStatus = readRestoreStatus(this.items);
      this.keys.restartHistory(this.revision);
    }
    if (op?.type !== 'members') return null;
    // Membership changes are never retried, so they need no check for duplicates.
    const { membership } = op;
    this.#membership = membership;
    return origin && { origin, number, index, outcome: { type: 'change_members_ok', membership, index } };
  }

  /**
   * Executes reads after the leader has confirmed its leadership with `index` as the read index.
   * @param context the Raft state, used to serve membership queries
   */
  read(index: number, reads: readonly QueuedRead[], context: RaftContext): readonly Result[] {
    invariant(
      this.#appliedIndex >= index,
      'a read is served from what was committed when it was confirmed',
      () => ({ index, appliedIndex: this.#appliedIndex }),
    );
    const results: Result[] = [];
    for (const read of reads) {
      const { origin, number, bytes } = read;
      const outcome = this.#serveRead(read, context);
      if (outcome !== null) results.push({ origin, number, index: this.revision, outcome, capacity: bytes });
    }
    return results;
  }

  #serveRead({ origin, number, op, bytes }: QueuedRead, context: RaftContext): Outcome | null {
    if (op.type === 'members' || isAtMostOnce(op)) return membersReply(context, op, this.#appliedIndex);
    if (this.isRestoring) return RESTORING_ERROR;
    if (op.type !== 'read_actor') return this.keys.read(op, this.revision);
    if (this.actorHooks === null) return NO_ACTORS_ERROR;
    return this.actorHooks.read(op, { origin, number, index: this.revision, capacity: bytes });
  }

  /** Returns the local value of a key. The caller must check the `ReadGate` and the session's token. */
  readLocal(key: Json): Extract<Outcome, { type: 'read_ok' }> {
    const outcome = this.keys.read({ type: 'read', key }, this.revision);
    invariant(outcome.type === 'read_ok', 'a register responds to a read with a value', () => outcome);
    return outcome;
  }

  /**
   * Returns the items changed since the last call. A checkpoint writes only these, so its cost does not depend on the
   * total size of the state.
   */
  takeChanges(): readonly StateChange[] {
    for (const [node, value] of this.#origins.takeChanges()) this.items.set(ORIGIN_PREFIX + node, value);
    this.idempotency.flush();
    this.keys.flush();
    return this.items.takeChanges();
  }

  /** Like `load`, without a pause. For tests only. */
  restore(reader: SnapshotReader): void {
    runToEnd(this.load(reader));
  }

  /**
   * Replaces the state with a checkpoint. While it pauses, readers see the earlier state. Takes ownership of `reader`
   * and keeps it open for later reads.
   */
  *load(reader: SnapshotReader): Sliced {
    const { index, membership } = reader.checkpoint;
    invariant(index >= this.#appliedIndex, 'the applied index never decreases', () => ({
      index,
      appliedIndex: this.#appliedIndex,
    }));
    const indexes = yield* this.keys.loadIndexes(this.items.preview(reader));
    this.items.reset(reader);
    this.#restoreStatus = readRestoreStatus(this.items);
    this.#origins = new Origins();
    this.idempotency = new IdempotencyRecords(this.items);
    this.#appliedIndex = index;
    this.#membership = membership;
    for (const [name, value] of this.items.scan(ORIGIN_PREFIX))
      this.#origins.restore(name.slice(ORIGIN_PREFIX.length), value);
    this.keys.reload(indexes);
  }

  /** Returns all registers, keyed by name. For tests only, because it loads every register into memory. */
  values(): ReadonlyMap<string, readonly [written: number, value: Json]> {
    const values = new Map<string, readonly [number, Json]>();
    for (const { key, written, value } of this.keys.scan({ from: '', to: null }))
      values.set(STRING_KEY_PREFIX + key, [written, value]);
    for (const [name, [written, value]] of this.items.scan<KeyItem>(JSON_KEY_PREFIX))
      values.set(name, [written, value]);
    return values;
  }

  *#applyOperation(
    op: LoggedOperation,
    logIndex: number,
  ): Sliced<{ readonly index: number; readonly outcome: Outcome }> {
    const index = logIndex + this.#restoreStatus.offset;
    if (op.type === 'restore') {
      if (op.action === 'load') yield op.records.length;
      const { phase, floor } = this.#restoreStatus;
      this.idempotency.flush();
      const outcome = yield* applyRestore(this, op, logIndex);
      this.#appliedIndex = logIndex;
      this.#restoreStatus = readRestoreStatus(this.items);
      if (this.#restoreStatus.floor !== floor || this.#restoreStatus.phase !== phase)
        this.keys.restartHistory(this.revision);
      if (this.#restoreStatus.phase !== phase) this.actorHooks?.onRestore();
      return { index: this.revision, outcome };
    }
    if (this.isRestoring) return { index, outcome: RESTORING_ERROR };
    if (op.type === SCRUB) {
      this.onScrub(logIndex);
      return { index, outcome: { type: SCRUB_OK } };
    }
    if (op.type === 'expire_keys') {
      yield* this.idempotency.expireRecords(op.minute, index);
      return { index, outcome: { type: 'expire_keys_ok' } };
    }
    const work = this.keys.apply(op, index, this.appliedTerm);
    if (!('idempotencyKey' in op) || op.idempotencyKey === undefined) return { index, outcome: yield* work };
    // Each attempt of a grant proposes another random id.
    const hashedOp = op.type === 'lease' && op.action === 'grant' ? { ...op, id: null } : op;
    // Do not change how the request is serialized here: idempotency records on disk store a hash of this string.
    const request = JSON.stringify({
      ...hashedOp,
      nowMs: undefined,
      deletionLimit: undefined,
      idempotencyKey: null,
    });
    return yield* this.idempotency.apply(op.idempotencyKey, request, index, work);
  }

  /**
   * Stores the result of an actor's step, which the leader has already computed. No user code runs here, so the outcome
   * is the same whichever version of the application is deployed.
   */
  *#applyActorCommit(op: CommitOperation, logIndex: number, term: number): Sliced {
    const index = logIndex + this.#restoreStatus.offset;
    const decodedChange = decodeChange(op);
    if (decodedChange.row === null || decodedChange.discarded !== undefined)
      this.keys.deletedBytes.addBytes(
        this.actorTables.estimateDeletion(
          decodedChange.name,
          decodedChange.row === null ? 'remove' : 'discard',
        ),
      );
    const change = yield* this.actorTables.apply(decodedChange, index);
    this.#appliedIndex = logIndex;
    const { name, request } = change;
    if (request !== undefined) {
      const { idempotencyKey, hash, retentionMs } = request;
      const options = { retentionMs, isNewKey: op.isNewKey };
      const outcome = outcomeOf(change);
      const actor = hasActorData(outcome, () => !isDeletedSince(this.items, name, index)) ? name : undefined;
      this.idempotency.record(idempotencyKey, { index, outcome, hash, actor }, options);
    }
    this.actorHooks?.onCommit(change, index, term);
  }
}
