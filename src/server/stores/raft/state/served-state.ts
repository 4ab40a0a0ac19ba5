import type { Subject } from 'rxjs';
import { ERROR } from '../../../../../machines/error-codes.ts';
import type { QueuedRead } from '../../../../../machines/raft/index.ts';
import type { OperationKind, Result } from '../../../../../machines/requests/index.ts';
import { invariant, type Json, lengthOf } from '../../../../../machines/util/index.ts';
import {
  applyRecovery,
  CACHE_CHARACTERS,
  type CheckableStateMachine,
  type CommandResult,
  type ItemReader,
  type RaftReplica,
  type RestoreStatus,
  readRestoreStatus,
  StateItems,
} from '../../../../core/replica/raft/index.ts';
import { KEY_TABLE_PREFIXES, type KeyTable } from '../../../../core/replica/raft/registers/index.ts';
import type { ActorStep } from '../../../../core/runtime/index.ts';
import type { Sliced } from '../../../../core/util/index.ts';
import { outcomeOfChange } from '../../../wire/actor-changes.ts';
import { type CommitOperation, decodeChange } from '../../../wire/actor-encoding.ts';
import { hasActorData, hashPayload } from '../../../wire/idempotency.ts';
import {
  type ClientOperation,
  type ClientOutcome,
  type IdempotencyKey,
  isForOwner,
  isPlainKey,
  type KeyOperation,
  type LoggedOperation,
  type Outcome,
  type ReadActorOperation,
  type RestoreOperation,
  SCRUB,
  SCRUB_OK,
  type Stamps,
  type TrimKeysOperation,
  type UnloggedOperation,
} from '../../../wire/operations.ts';
import { servedOperations } from '../../../wire/served-shapes.ts';
import { listSteps } from '../../../wire/transactions.ts';
import { HISTORY_BYTES } from '../keys/history.ts';
import { KeyStore } from '../keys/key-store.ts';
import { LEASE_COUNTERS } from '../keys/lease-items.ts';
import { LEASE_PAGE_PREFIX } from '../keys/lease-table.ts';
import { ACTOR_PREFIXES, isDeletedSince } from './actor-items.ts';
import { ActorTables, type AppliedChange } from './actor-tables.ts';
import { applyRestore, RESTORING_ERROR } from './backup.ts';
import { IdempotencyRecords } from './idempotency.ts';
import { applyRetention, applyTrim } from './idempotency-trims.ts';
import type { ServedCommand, ServedRecovery } from './recovery-plan.ts';

/**
 * The hash of the state covers keys, leases and actors, with their indexes. The other items are buffered until a
 * checkpoint, or contain error messages, which may differ between versions.
 */
export const HASHED_PREFIXES = [
  ...KEY_TABLE_PREFIXES,
  LEASE_PAGE_PREFIX,
  ...LEASE_COUNTERS,
  ...ACTOR_PREFIXES,
];

/** The read cache's share of a small heap. Parsed values can take eight times the size that it counts. */
const CACHE_HEAP_SHARE = 1 / 32;
const READS_HEAP_SHARE = 1 / 4;

const NO_ACTORS_ERROR = {
  type: 'error',
  code: ERROR.notSupported,
  text: 'the leader runs no durable actors',
} as const;

const NO_ROOM_TO_TRIM = {
  type: 'error',
  code: ERROR.temporarilyUnavailable,
  reason: 'noRoomToDelete',
  text: 'the disks have no space to rewrite idempotency records before the next checkpoint',
} as const;

/** The callbacks through which `ServedState` talks to the runtime that executes durable actors. */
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

export type ServedStateOptions = {
  /** The size limit of the key history, the same on all nodes. Default: `HISTORY_BYTES`. */
  readonly historyBytes?: number;
  /** The limit of the heap, which bounds the read cache and deletions. Default: none. */
  readonly heapBytes?: number | undefined;
  /** Returns the total of `DeletedBytes` that a majority has capacity for. Default, or undefined: no limit. */
  readonly findDeletionLimit?: () => number | undefined;
};

export type ServedReplica = RaftReplica<ServedState>;

/**
 * The state machine of `actorum serve`. It has the same registers as a Maelstrom node, and adds their history, leases,
 * transactions, idempotency records, durable actors and restores.
 */
export class ServedState implements CheckableStateMachine {
  readonly items: StateItems;
  readonly keys: KeyStore;
  readonly keyTable: KeyTable;
  readonly hashedPrefixes = HASHED_PREFIXES;
  readonly maxReadBytes: number;
  readonly actorTables: ActorTables;
  idempotency: IdempotencyRecords;
  /** The hooks into the durable-actor runtime; null if this node runs no durable actors. */
  actorHooks: ActorHooks | null = null;
  /** Called with the log index of a scrub entry, while `items` are as of that entry. */
  onScrub: (index: number) => void = () => {};
  readonly #findDeletionLimit: ServedStateOptions['findDeletionLimit'];
  #appliedIndex = 0;
  #term = 0;
  #restoreStatus: RestoreStatus;

  /** @param steps receives every statechart transition, for tracing */
  constructor(options: ServedStateOptions = {}, steps?: Subject<ActorStep>) {
    const { historyBytes = HISTORY_BYTES, heapBytes = Number.POSITIVE_INFINITY } = options;
    this.items = new StateItems(Math.min(CACHE_CHARACTERS, Math.ceil(CACHE_HEAP_SHARE * heapBytes)));
    this.maxReadBytes = READS_HEAP_SHARE * heapBytes;
    this.#restoreStatus = readRestoreStatus(this.items);
    this.actorTables = new ActorTables(this.items);
    this.idempotency = new IdempotencyRecords(this.items);
    this.keys = new KeyStore(this.items, historyBytes, steps);
    this.keys.deletedBytes.heapBytes = heapBytes;
    this.keyTable = this.keys.table;
    this.#findDeletionLimit = options.findDeletionLimit;
  }

  get revision(): number {
    return this.#appliedIndex + this.#restoreStatus.offset;
  }

  get changedBytes(): number {
    return this.keys.changedBytes;
  }

  get restoreStatus(): RestoreStatus {
    return this.#restoreStatus;
  }

  /** True while a backup is being restored. The state is then incomplete and must not be shown to clients. */
  get isRestoring(): boolean {
    return this.#restoreStatus.phase !== 'over';
  }

  kindOf(op: ClientOperation): OperationKind | undefined {
    return servedOperations.kindOf(op) ?? (isForOwner(op) ? 'call' : undefined);
  }

  *apply(command: ServedCommand | null, index: number, term: number): Sliced<CommandResult | null> {
    if (term !== this.#term) {
      this.#term = term;
      this.actorHooks?.onTerm(term);
    }
    let result: CommandResult | null = null;
    if (command?.type === 'commit') yield* this.#applyActorCommit(command, index, term);
    else if (command?.type === 'recovery') yield* this.#applyRecovery(command, index);
    else if (command?.type === 'restore') result = yield* this.#applyRestore(command, index);
    else if (command !== null) result = yield* this.#applyRequest(command, index, term);
    this.#appliedIndex = index;
    return result;
  }

  read(query: UnloggedOperation, source?: QueuedRead): Outcome | null {
    if (this.isRestoring) return RESTORING_ERROR;
    if (query.type !== 'read_actor') return this.keys.read(query, this.revision);
    if (this.actorHooks === null) return NO_ACTORS_ERROR;
    invariant(source !== undefined, 'a session reads only keys');
    const { origin, number, bytes = 0 } = source;
    return this.actorHooks.read(query, { origin, number, index: this.revision, capacity: bytes });
  }

  flush(): void {
    this.idempotency.flush();
    this.keys.flush();
  }

  *load(checkpoint: ItemReader, index: number): Sliced<() => void> {
    const switchKeys = yield* this.keys.load(checkpoint);
    return () => {
      this.#restoreStatus = readRestoreStatus(this.items);
      this.idempotency = new IdempotencyRecords(this.items);
      this.#appliedIndex = index;
      switchKeys();
    };
  }

  /** Adds the time of the lease clock to a command about leases, and the cluster's free space to one that can delete. */
  stamp(command: ServedCommand, term: number): ServedCommand {
    const isAboutLeases = command.type === 'lease' || command.type === 'renew_leases';
    const deletionLimit = canDelete(command) ? this.#findDeletionLimit?.() : undefined;
    if (!isAboutLeases && deletionLimit === undefined) return command;
    const stamps: Stamps = {
      ...(isAboutLeases && this.keys.leases.createStamps(command, term)),
      ...(deletionLimit !== undefined && { deletionLimit }),
    };
    return { ...command, ...stamps };
  }

  sizeOf(outcome: ClientOutcome): number {
    if (outcome.type === 'txn_ok') return outcome.result.length;
    if (outcome.type === 'send_ok') return outcome.view.length + outcome.emitted.length;
    if (outcome.type === 'read_actor_ok') return outcome.view?.length ?? 0;
    return outcome.type === 'read_ok' ? lengthOf(outcome.value) : 0;
  }

  fitsHeap(command: ServedCommand): boolean {
    return this.keys.deletedBytes.fitsHeap(command as Stamps);
  }

  onCheckpoint(): void {
    this.keys.deletedBytes.markSaved();
  }

  takeNotificationCost(): number {
    return this.keys.watches.takeCost();
  }

  listValues() {
    return this.keyTable.listValues();
  }

  validate(): void {
    this.keys.validate();
  }

  *#applyRequest(
    op: Exclude<LoggedOperation, RestoreOperation>,
    logIndex: number,
    term: number,
  ): Sliced<CommandResult> {
    const index = logIndex + this.#restoreStatus.offset;
    if (this.isRestoring) return { index, outcome: RESTORING_ERROR };
    if (op.type === SCRUB) {
      this.onScrub(logIndex);
      return { index, outcome: { type: SCRUB_OK } };
    }
    if (op.type === 'expire_keys') {
      yield* this.idempotency.expireRecords(op.minute, index);
      return { index, outcome: { type: 'expire_keys_ok' } };
    }
    if (op.type === 'retain_keys') {
      applyRetention(this.items, op, index);
      return { index, outcome: { type: 'expire_keys_ok' } };
    }
    if (op.type === 'trim_keys') return { index, outcome: yield* this.#trimKeys(op) };
    const work = this.keys.apply(op, index, term);
    if (!('idempotencyKey' in op) || op.idempotencyKey === undefined) return { index, outcome: yield* work };
    return yield* this.idempotency.apply(
      op.idempotencyKey,
      describeRequest(op, op.idempotencyKey),
      index,
      work,
      () => JSON.stringify(withoutVaryingFields(op)),
    );
  }

  *#trimKeys(op: TrimKeysOperation & Stamps): Sliced<Outcome> {
    if (!this.keys.deletedBytes.addIfFits(op.bytes, op)) return NO_ROOM_TO_TRIM;
    this.idempotency.flush();
    yield* this.items.isolate(applyTrim(this.items, op));
    return { type: 'expire_keys_ok' };
  }

  *#applyRestore(op: RestoreOperation, logIndex: number): Sliced<CommandResult> {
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

  *#applyRecovery(op: ServedRecovery, logIndex: number): Sliced {
    if (op.action === 'skip') yield* this.keys.leases.renewAll();
    this.#appliedIndex = logIndex;
    if (op.action === 'renumberActor') this.actorTables.renumber(op.name, this.revision);
    else applyRecovery(this.items, this.keyTable, op, this.revision);
    this.#restoreStatus = readRestoreStatus(this.items);
    this.keys.restartHistory(this.revision);
  }

  /**
   * Stores the result of an actor's step, which the leader has already computed. No user code runs here, so the outcome
   * is the same whichever version of the application is deployed.
   */
  *#applyActorCommit(op: CommitOperation, logIndex: number, term: number): Sliced {
    // The actor runtime stopped when the restore began, so no client has seen the result.
    if (this.isRestoring) return;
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
      const outcome = outcomeOfChange(change);
      const actor = hasActorData(outcome, () => !isDeletedSince(this.items, name, index)) ? name : undefined;
      this.idempotency.record(idempotencyKey, { index, outcome, hash, actor }, options);
    }
    this.actorHooks?.onCommit(change, index, term);
  }
}

function canDelete(op: ServedCommand): boolean {
  if (op.type === 'txn') return listSteps(op).some(({ type }) => type === 'delete');
  if (op.type === 'lease') return op.action !== 'grant';
  return op.type === 'delete' || op.type === 'purge' || op.type === 'trim_keys';
}

/**
 * Returns the text that is equal for a request and its retries. Do not change it: idempotency records store its hash.
 * Under a key that the caller has chosen, a retry may have another `If-Match` and another order of fields, as for actors.
 */
function describeRequest(op: KeyOperation, key: IdempotencyKey): string {
  const request = withoutVaryingFields(op);
  if (!isPlainKey(key)) return JSON.stringify(request);
  return JSON.stringify({ ...request, ifIndex: undefined }, (name, part: Json) =>
    name === 'value' && typeof part === 'object' && part !== null ? { hash: hashPayload(part) } : part,
  );
}

/** Formats up to 21 have hashed the JSON of this under every key, and their records and backups still have that hash. */
function withoutVaryingFields(op: KeyOperation): object {
  // Each attempt of a grant proposes another random id.
  const stable = op.type === 'lease' && op.action === 'grant' ? { ...op, id: null } : op;
  return { ...stable, nowMs: undefined, deletionLimit: undefined, idempotencyKey: null };
}
