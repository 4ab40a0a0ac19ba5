import type { Subject } from 'rxjs';
import type { ReadOperation, RegisterOperation } from '../../../../../machines/operations.ts';
import type { Bytes, KeyRange, KeyState, KeyValue } from '../../../../../machines/register/index.ts';
import { LEASE_NOT_FOUND } from '../../../../../machines/server/index.ts';
import { invariant } from '../../../../../machines/util/index.ts';
import type { ItemReader, StateItems } from '../../../../core/replica/raft/index.ts';
import {
  KeyRegisters,
  KeyTable,
  type KeyWrite,
  LONG_PAGE,
  nameOfKey,
  stringKeyOf,
} from '../../../../core/replica/raft/registers/index.ts';
import type { ActorStep } from '../../../../core/runtime/index.ts';
import { costOf, runToEnd, type Sliced, Slicer } from '../../../../core/util/index.ts';
import { bytesToText, encodeKey, type KeyItem, leaseOf } from '../../../../core/wire/index.ts';
import type {
  CompactOperation,
  KeepAliveOperation,
  KeyOperation,
  LeaseOperation,
  Outcome,
  PurgeOperation,
  ReadLeaseOperation,
  Stamps,
} from '../../../wire/operations.ts';
import { type KeyTransaction, MAX_STEPS, type TransactionResult } from '../../../wire/transactions.ts';
import { DeletedBytes, estimateLargePage } from './deleted-bytes.ts';
import { KeyHistory } from './history.ts';
import { CompactedError, KeyView } from './key-view.ts';
import { NO_TERM } from './lease-items.ts';
import { LEASE_PAGE_PREFIX, type LeasedKey, LeaseTable } from './lease-table.ts';
import { Leases } from './leases.ts';
import {
  checkRevision,
  estimateResult,
  JSON_RESULT,
  planTransaction,
  type ResultFormat,
  refuseDeletion,
  refuseTransaction,
  type TransactionPlan,
  type TransactionRefusal,
} from './transaction.ts';
import { KeyWatches } from './watches.ts';

/** Writing a key costs as much as reading this many keys. */
const WRITE_COST = 2;

/** The most deletions between two pauses. */
const MAX_RUN_LENGTH = 64;

/**
 * The limit for the pages that the puts of one transaction change, because they stay in memory until the next
 * checkpoint. Only nested transactions have enough puts to exceed it.
 */
const MAX_REWRITTEN_BYTES = MAX_STEPS * LONG_PAGE.length;
const SCATTERED_PUTS_REFUSAL = refuseTransaction(
  'tooLarge',
  `the puts of the transaction change more than ${MAX_REWRITTEN_BYTES} bytes of stored keys; split it into parts of at most ${MAX_STEPS} puts`,
);

type KeyRead = ReadOperation | ReadLeaseOperation | KeepAliveOperation;
type KeyMutation = Exclude<KeyOperation, KeyRead> & Stamps;

/** Adds a history, leases, transactions and watches to a `KeyTable`. Every write goes through a register. */
export class KeyStore {
  readonly table: KeyTable;
  readonly leases: Leases;
  readonly deletedBytes: DeletedBytes;
  readonly #getHistory = () => this.#history;
  readonly watches = new KeyWatches(this.#getHistory);
  /** Runs the reads of this node's clients. */
  readonly readSlicer = new Slicer();
  /** What `changedBytes` was when the latest checkpoint began. */
  flushedBytes = 0;
  /** Called when a lease has too many keys to expire, with the number of those that were counted. */
  onRefusedExpiry: (id: string, keys: number) => void = () => {};
  readonly #items: StateItems;
  readonly #leaseTable: LeaseTable;
  readonly #registers: KeyRegisters;
  readonly #historyBytes: number;
  #history: KeyHistory;
  /** The revision of the operation in progress. */
  #writeRevision = 0;
  /** The keys that the operation in progress has written or deleted. They may be more than the history holds. */
  readonly #writtenKeys: Bytes[] = [];
  /** The keys that have just been deleted, and are still in their pages. */
  readonly #deletedKeys: Bytes[] = [];
  /** Those of them that their leases still list. */
  readonly #deletedLeasedKeys: LeasedKey[] = [];

  /** @param historyBytes the size of the history; 0 for none */
  constructor(items: StateItems, historyBytes: number, steps?: Subject<ActorStep>, keysPerPage?: number) {
    this.table = new KeyTable(items, keysPerPage);
    this.#leaseTable = new LeaseTable(items, keysPerPage);
    this.#items = items;
    this.#historyBytes = historyBytes;
    this.#history = this.#createHistory();
    this.#registers = new KeyRegisters(items, steps);
    this.leases = new Leases(items, this.#leaseTable, steps);
    this.deletedBytes = new DeletedBytes(items);
  }

  get history(): KeyHistory {
    return this.#history;
  }

  /** The revision of the latest change to a key. Before the first change it is 1, as in etcd. */
  get revision(): number {
    return Math.max(1, this.#history.revision);
  }

  /** The number of string keys. */
  get count(): number {
    return this.table.keyCount;
  }

  /** The size of the pages and blocks that the next checkpoint will write again. */
  get changedBytes(): number {
    return this.table.changedBytes + this.#leaseTable.pages.changedBytes;
  }

  /** About the space that a `purge` would free. */
  get unpurgedBytes(): number {
    return this.table.values.wastedBytes;
  }

  /** Serves a read at this revision, which is the latest. */
  read(op: KeyRead, index: number): Outcome {
    if (op.type === 'read')
      return this.#registers.perform(op, index, this.table.find(nameOfKey(op.key))).outcome;
    if (op.type === 'keep_alive') return { type: 'keep_alive_ok', ttlsMs: this.leases.keepAlive(op.ids) };
    return this.leases.has(op.id)
      ? { type: 'read_lease_ok', ...this.leases.measure(op.id) }
      : LEASE_NOT_FOUND;
  }

  /** Applies an entry with this revision and term. While it pauses, readers see the keys as they were before it. */
  *apply(op: KeyMutation, index: number, term = NO_TERM): Sliced<Outcome> {
    this.#writeRevision = index;
    const outcome = yield* this.#dispatch(op, term);
    this.watches.publish(this.#writtenKeys.splice(0));
    return outcome;
  }

  /** Runs a read on a view of this node's own state, which is fixed when the work begins. */
  *view<T>(work: (keys: KeyView) => Sliced<T>): Sliced<T | TransactionRefusal> {
    const items = this.#items.freeze();
    try {
      return yield* work(new KeyView(items, this.table.pages.freeze(items), this.#getHistory));
    } catch (error) {
      if (error instanceof CompactedError) return refuseTransaction('compacted', error.message);
      throw error;
    } finally {
      items.close();
    }
  }

  /** Evaluates a read-only transaction on a fixed view of this node's own state. */
  query(transaction: KeyTransaction, format = JSON_RESULT): Sliced<TransactionResult | TransactionRefusal> {
    return this.view((keys) => this.evaluate(keys, transaction, format));
  }

  /** Evaluates a read-only transaction on a view. */
  *evaluate(
    keys: KeyView,
    transaction: KeyTransaction,
    format: ResultFormat,
  ): Sliced<TransactionResult | TransactionRefusal> {
    const context = { keys, leases: this.leases, revision: keys.revision, format };
    const plan = yield* planTransaction(transaction, context);
    return plan.type === 'error' ? plan : plan.result;
  }

  /** Estimates the length of a transaction's result. */
  estimateResult(transaction: KeyTransaction): number {
    return estimateResult(this.#createLiveView(), transaction);
  }

  /**
   * Yields the keys of a small range in order. The caller must finish before the next entry is applied.
   * @param revision at least `history.oldestReadable`. Default: the latest
   */
  *scan(range: KeyRange, revision?: number): Generator<KeyValue, void> {
    const keys = this.#createLiveView();
    for (const [key, item] of keys.walk(range, revision)) if (item !== undefined) yield keys.load(key, item);
  }

  /** Stores a key of a backup. */
  importKey(name: string, item: KeyItem): void {
    const before = this.table.find(name);
    const key = stringKeyOf(name);
    this.table.releaseValue(before);
    if (key === null) this.table.put(name, item);
    else this.#replaceItem(key, before, item);
  }

  /** Writes all buffered changes to the replicated state. Call it before a checkpoint. */
  flush(): void {
    this.flushedBytes = this.changedBytes;
    this.table.flush();
    this.#leaseTable.pages.flush();
    this.#history.flush();
    this.deletedBytes.flush();
  }

  /**
   * Reads the indexes of a checkpoint, and returns a function that switches to them (see `StateMachine.load`). The
   * checkpoint contains the history, so watches continue.
   */
  *load(checkpoint: ItemReader): Sliced<() => void> {
    const history = this.#createHistory();
    yield* history.load(checkpoint);
    const switchTable = yield* this.table.load(checkpoint);
    const switchLeaseTable = yield* this.#leaseTable.load(checkpoint);
    return () => {
      this.leases.stopAsLeader();
      this.deletedBytes.reload();
      this.#history = history;
      switchTable();
      switchLeaseTable();
      this.watches.resynchronize();
    };
  }

  /** Checks the invariants of the stored keys and leases, with the values that only the history refers to. */
  validate(): void {
    this.table.validate(this.#history.listReplacedValues());
    this.#leaseTable.validate(this.table.pages.liveView);
  }

  /** Removes a page of keys or leases of an aborted restore. Its large values stay until `clearValues`. */
  removePage(name: string): void {
    (name.startsWith(LEASE_PAGE_PREFIX) ? this.#leaseTable : this.table).pages.removePage(name);
  }

  /** Removes all large values, once an aborted restore has removed its pages. */
  clearValues(): Sliced {
    return this.table.values.clear();
  }

  /**
   * Clears the history after a restore or a recovery, which changes keys without recording it. Earlier revisions can
   * then be neither read nor watched.
   */
  restartHistory(revision: number): void {
    this.leases.stopAsLeader();
    this.#history.clear(revision, revision - 1);
    this.watches.resynchronize();
  }

  *#dispatch(op: KeyMutation, term: number): Sliced<Outcome> {
    switch (op.type) {
      case 'txn':
        return yield* this.#transact(op);
      case 'compact':
        return yield* this.#compact(op);
      case 'purge':
        return yield* this.#purge(op);
      case 'lease':
        return yield* this.#changeLease(op, term);
      case 'renew_leases':
        yield op.ids.length;
        return { type: 'renew_leases_ok', ttlsMs: this.leases.renew(op, term) };
      case 'delete':
        if (!this.deletedBytes.createBudget(op)(nameOfKey(op.key))) return refuseDeletion(0);
        return this.#perform(op);
      default:
        if (op.type === 'write' && op.lease != null && !this.leases.has(op.lease)) return LEASE_NOT_FOUND;
        return this.#perform(op);
    }
  }

  *#changeLease(op: LeaseOperation, term: number): Sliced<Outcome> {
    const { id } = op;
    const decision = this.leases.apply(op, term);
    if (decision?.type === 'refuse') return decision.outcome;
    if (decision?.type === 'remove') {
      const fits = this.#createDeletionBudget(op);
      const { names, hasMore } = yield* this.leases.listKeys(id, (key) => fits(key, id));
      if (hasMore && op.action === 'expire') this.onRefusedExpiry(id, names.length);
      if (hasMore) return refuseDeletion(names.length);
      yield* this.#writeAtomically(names.map((key) => [key, null, 'unknown']));
      this.leases.remove(id);
      this.deletedBytes.addKey(id);
    }
    return { type: 'lease_ok', id, ttlMs: this.leases.measure(id).ttlMs, revision: this.revision };
  }

  *#transact(transaction: KeyTransaction & Stamps): Sliced<Outcome> {
    const context = {
      keys: this.#createLiveView(),
      leases: this.leases,
      revision: this.#writeRevision,
      format: JSON_RESULT,
      fitsDeletion: this.#createDeletionBudget(transaction),
    };
    const plan = yield* planTransaction(transaction, context);
    if (plan.type === 'error') return plan;
    if (plan.writes.length > MAX_STEPS && (yield* this.#changesTooManyPages(plan.writes)))
      return SCATTERED_PUTS_REFUSAL;
    yield* this.#writeAtomically(plan.writes);
    return { type: 'txn_ok', result: JSON.stringify(plan.result) };
  }

  *#changesTooManyPages(writes: TransactionPlan['writes']): Sliced<boolean> {
    const measurePage = this.table.pages.createPageMeter();
    const measureLeasePage = this.#leaseTable.createPageMeter();
    let bytes = 0;
    for (const [key, state, replaced] of writes) {
      if (state === null) continue;
      bytes += measurePage(key);
      const oldLease = leaseOf(replaced === 'unknown' ? this.#findKey(key) : replaced);
      if (oldLease !== state.lease)
        bytes += measureLeasePage(key, oldLease) + measureLeasePage(key, state.lease);
      if (bytes > MAX_REWRITTEN_BYTES) return true;
      yield 1;
    }
    return false;
  }

  #createDeletionBudget(stamps: Stamps): (key: Bytes, lease: string | null) => boolean {
    const fits = this.deletedBytes.createBudget(stamps, this.table.pages.createPageMeter());
    const measureLeasePage = this.#leaseTable.createPageMeter();
    return (key, lease) => fits(key, measureLeasePage(key, lease));
  }

  /** The writes are visible once this returns, so the entry must not pause again. */
  *#writeAtomically(writes: TransactionPlan['writes']): Sliced {
    const work = this.#writeAll(writes);
    if (writes.length <= 1) runToEnd(work);
    else
      yield* this.#history.isolate(
        this.#writeRevision,
        writes,
        this.#items.isolate(this.table.pages.isolate(this.#leaseTable.pages.isolate(work))),
      );
    this.#items.markPublished();
  }

  *#writeAll(writes: TransactionPlan['writes']): Sliced {
    for (let first = 0; first < writes.length;) {
      const end = findEndOfRun(writes, first);
      let cost = 0;
      for (; first < end; first += 1) cost += this.#write(writes[first]!);
      this.#removeDeletedKeys();
      yield cost;
    }
  }

  *#compact({ revision }: CompactOperation): Sliced<Outcome> {
    const history = this.#history;
    if (revision === 'all') yield* history.dropValues(this.#writeRevision);
    else {
      const refusal = checkRevision(revision, history.compactedRevision + 1, this.revision);
      if (refusal !== null) return refusal;
      yield* history.compact(revision);
    }
    return { type: 'compact_ok' };
  }

  *#purge(op: PurgeOperation & Stamps): Sliced<Outcome> {
    const next = yield* this.table.values.purge(op.from, (bytes) => this.deletedBytes.addIfFits(bytes, op));
    return { type: 'purge_ok', next };
  }

  #createHistory(): KeyHistory {
    return new KeyHistory(this.#items, this.#historyBytes, {
      findKey: (key) => this.#findKey(key),
      releaseValue: (id, bytes) => this.table.values.release(id, bytes),
    });
  }

  #findKey(key: Bytes): KeyItem | undefined {
    return this.table.pages.liveView.find(key);
  }

  /** Sends a client's operation to its register, and stores the new state. */
  #perform(op: RegisterOperation): Outcome {
    const name = nameOfKey(op.key);
    const before = this.table.find(name);
    const { outcome, state } = this.#registers.perform(op, this.#writeRevision, before);
    if (outcome.type === 'error' || (before === undefined && state === null)) return outcome;
    const after = state === null ? undefined : encodeKey(state);
    const key = stringKeyOf(name);
    if (key !== null) this.#store(key, before, after);
    else if (after === undefined) this.#items.set(name, undefined);
    else this.table.put(name, after, before === undefined);
    this.#removeDeletedKeys();
    this.#items.markPublished();
    return outcome;
  }

  /** Sends a planned write to its register, and stores the new state. Returns the cost. */
  #write([bytes, planned, replaced]: KeyWrite): number {
    const key = bytesToText(bytes);
    const before = replaced === 'unknown' ? this.#findKey(bytes) : replaced;
    const op: RegisterOperation =
      planned === null
        ? { type: 'delete', key }
        : { type: 'write', key, value: planned.value, encoding: planned.encoding, lease: planned.lease };
    const { state } = this.#registers.perform(op, this.#writeRevision, before);
    invariant(isSameState(state, planned), 'a register stores what the transaction planned', () => key);
    this.#store(bytes, before, state === null ? undefined : encodeKey(state));
    return WRITE_COST * costOf(key.length);
  }

  #removeDeletedKeys(): void {
    if (this.#deletedKeys.length === 0) return;
    const pageLengths = [
      ...this.table.pages.delete(this.#deletedKeys.splice(0)),
      ...this.#leaseTable.removeKeys(this.#deletedLeasedKeys.splice(0)),
    ];
    for (const length of pageLengths) this.deletedBytes.addBytes(estimateLargePage(length));
  }

  /** Writes or deletes a string key, and records the change. Call `#removeDeletedKeys` after deletions. */
  #store(key: Bytes, before: KeyItem | undefined, after: KeyItem | undefined): void {
    this.#replaceItem(key, before, after);
    const lease = leaseOf(after);
    if (lease !== null && lease !== leaseOf(before))
      invariant(this.leases.has(lease), 'a leased key has a lease', () => ({ key, lease }));
    if (after === undefined) this.deletedBytes.addKey(key);
    this.#writtenKeys.push(key);
    this.#history.record(
      this.#writeRevision,
      key,
      before,
      Number(before === undefined) - Number(after === undefined),
    );
  }

  #replaceItem(key: Bytes, before: KeyItem | undefined, after: KeyItem | undefined): void {
    const oldLease = leaseOf(before);
    if (after === undefined) {
      this.#deletedKeys.push(key);
      if (oldLease !== null) this.#deletedLeasedKeys.push([key, oldLease]);
    } else {
      this.table.putStringKey(key, after);
      this.#leaseTable.moveKey(key, oldLease, leaseOf(after));
    }
  }

  /** Returns a view that is valid until the next write. */
  #createLiveView(): KeyView {
    return new KeyView(this.#items, this.table.pages.liveView, this.#getHistory);
  }
}

/** A run is one write, or consecutive deletions. It grows with the writes before it, so a short entry can pause often. */
function findEndOfRun(writes: readonly KeyWrite[], first: number): number {
  const limit = Math.min(writes.length, first + MAX_RUN_LENGTH, 2 * first);
  let end = first + 1;
  while (end < limit && writes[first]?.[1] === null && writes[end]?.[1] === null) end += 1;
  return end;
}

/** A register keeps the same value that it is given, so no value needs a deep comparison. */
function isSameState(a: KeyState | null, b: KeyState | null): boolean {
  if (a === null || b === null) return a === b;
  const hasSameCounters = a.written === b.written && a.created === b.created && a.version === b.version;
  return hasSameCounters && a.value === b.value && a.encoding === b.encoding && a.lease === b.lease;
}
