import type { Subject } from 'rxjs';
import { invariant } from '../../../../machines/assert.ts';
import { LEASE_NOT_FOUND } from '../../../../machines/keys/lease.machine.ts';
import type { Transaction, TransactionResult } from '../../../../machines/keys/transactions.ts';
import type { Bytes, KeyRange, KeyValue } from '../../../../machines/keys/values.ts';
import type {
  CompactOperation,
  KeyOperation,
  LeaseOperation,
  Outcome,
  ReadLeaseOperation,
  ReadOperation,
  Stamps,
} from '../../../../machines/operations.ts';
import type { ActorStep } from '../../../runtime/chart-actor.ts';
import { costOf, runToEnd, type Sliced, Slicer } from '../../../util/sliced.ts';
import { bytesToText } from '../../../wire/key-bytes.ts';
import type { StateItems } from '../state-items.ts';
import { DeletedBytes } from './deleted-bytes.ts';
import { KeyHistory } from './history.ts';
import {
  CONTENT_PREFIX,
  type ContentItem,
  contentIdOf,
  encodeKey,
  INLINE_BYTES,
  type KeyItem,
  keyOfItemName,
  leaseOf,
  loadKey,
  STRING_KEY_PREFIX,
  valueSizeOf,
} from './key-items.ts';
import { KeyRegisters, nameOfKey } from './key-registers.ts';
import { CompactedError, KeyView } from './key-view.ts';
import { Leases, moveKeyToLease } from './leases.ts';
import { KeySpans, MAX_KEYS_PER_SPAN } from './spans.ts';
import {
  checkRevision,
  estimateResult,
  JSON_RESULT,
  planTransaction,
  type Refusal,
  refuse,
  refuseDeletion,
  type TransactionPlan,
} from './transaction.ts';
import { KeyWatches } from './watches.ts';

/** Writing a key costs as much as reading this many keys. */
const WRITE_COST = 2;

type KeyRead = ReadOperation | ReadLeaseOperation;
type KeyMutation = Exclude<KeyOperation, KeyRead> & Stamps;

/** The keys of the replicated state, with their history, leases and watches. Every write goes through a register. */
export class KeyStore {
  readonly leases: Leases;
  readonly deletedBytes: DeletedBytes;
  readonly #getHistory = () => this.#history;
  readonly watches = new KeyWatches(this.#getHistory);
  /** Runs the reads of this node's clients. */
  readonly readSlicer = new Slicer();
  /** Called when a lease has too many keys to expire, with the number of those that were counted. */
  onRefusedExpiry: (id: string, keys: number) => void = () => {};
  readonly #items: StateItems;
  readonly #registers: KeyRegisters;
  readonly #historyBytes: number;
  readonly #keysPerSpan: number;
  #history: KeyHistory;
  #spans: KeySpans;
  /** The number of large values that the operation in progress has stored. */
  #storedValueCount = 0;
  /** The revision of the operation in progress. */
  #writeRevision = 0;
  /** The keys that the operation in progress has written or deleted. They may be more than the history holds. */
  readonly #writtenKeys: Bytes[] = [];

  /** @param historyBytes the size of the history; 0 for none */
  constructor(
    items: StateItems,
    historyBytes: number,
    steps?: Subject<ActorStep>,
    keysPerSpan = MAX_KEYS_PER_SPAN,
  ) {
    this.#keysPerSpan = keysPerSpan;
    this.#spans = new KeySpans(items, keysPerSpan);
    this.#items = items;
    this.#historyBytes = historyBytes;
    this.#history = new KeyHistory(items, historyBytes);
    this.#registers = new KeyRegisters(
      items,
      (name, before, after) => this.#onRegisterChanged(name, before, after),
      steps,
    );
    this.leases = new Leases(items, steps);
    this.deletedBytes = new DeletedBytes(items);
  }

  get history(): KeyHistory {
    return this.#history;
  }

  /** The revision of the latest change to a key. Before the first change it is 1, as in etcd. */
  get revision(): number {
    return Math.max(1, this.#history.revision);
  }

  /** Serves a read at this revision, which is the latest. */
  read(op: KeyRead, index: number): Outcome {
    if (op.type === 'read') return this.#registers.perform(op, index);
    return this.leases.has(op.id)
      ? { type: 'read_lease_ok', ...this.leases.measure(op.id) }
      : LEASE_NOT_FOUND;
  }

  /** Applies an entry with this revision. While it pauses, readers see the keys as they were before it. */
  *apply(op: KeyMutation, index: number): Sliced<Outcome> {
    // An entry must not pause once its writes are visible, so it splits the spans that the previous entry has
    // overfilled.
    if (this.#spans.needsSplit) yield* this.#spans.split();
    this.#writeRevision = index;
    this.#storedValueCount = 0;
    const outcome = yield* this.#dispatch(op);
    this.watches.publish(this.#writtenKeys.splice(0));
    return outcome;
  }

  /** Runs a read on a view of this node's own state, which is fixed when the work begins. */
  *view<T>(work: (keys: KeyView) => Sliced<T>): Sliced<T | Refusal> {
    const items = this.#items.freeze();
    try {
      return yield* work(new KeyView(items, this.#spans.counts.clone(), this.#getHistory));
    } catch (error) {
      if (error instanceof CompactedError) return refuse('compacted', error.message);
      throw error;
    } finally {
      items.close();
    }
  }

  /** Evaluates a read-only transaction on a fixed view of this node's own state. */
  *query(transaction: Transaction, format = JSON_RESULT): Sliced<TransactionResult | Refusal> {
    const { leases } = this;
    const plan = yield* this.view((keys) =>
      planTransaction(transaction, { keys, leases, revision: keys.revision, format }),
    );
    return plan.type === 'error' ? plan : plan.result;
  }

  /** Estimates the length of a transaction's result. */
  estimateResult(transaction: Transaction): number {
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

  /** Stores a key of a backup, which is at this position in the entry with this revision. */
  importKey(name: string, item: KeyItem, revision: number, position: number): void {
    const before = this.#items.peek<KeyItem>(name);
    const replacedContentId = contentIdOf(before);
    if (replacedContentId !== undefined) this.#items.set(CONTENT_PREFIX + replacedContentId, undefined);
    this.#writeRevision = revision;
    this.#storedValueCount = position;
    this.#replaceItem(name, before, item);
    runToEnd(this.#spans.split());
  }

  /**
   * Reloads everything after a snapshot has replaced the items. The snapshot contains the history, so watches continue.
   */
  reload(): void {
    this.leases.clock.stop();
    this.deletedBytes.reload();
    this.#history = new KeyHistory(this.#items, this.#historyBytes);
    this.#spans = new KeySpans(this.#items, this.#keysPerSpan);
    this.watches.resynchronize();
  }

  /** Reloads the spans after an aborted restore has removed its items. */
  reloadSpans(): void {
    this.#spans = new KeySpans(this.#items, this.#keysPerSpan);
  }

  /**
   * Clears the history after a restore or a recovery, which changes keys without recording it. Earlier revisions can
   * then be neither read nor watched.
   */
  restartHistory(revision: number): void {
    this.leases.clock.stop();
    this.#history.clear(revision, revision - 1);
    this.watches.resynchronize();
  }

  *#dispatch(op: KeyMutation): Sliced<Outcome> {
    switch (op.type) {
      case 'txn':
        return yield* this.#transact(op);
      case 'compact':
        return yield* this.#compact(op);
      case 'lease':
        return yield* this.#changeLease(op);
      case 'renew_leases':
        yield op.ids.length;
        return { type: 'renew_leases_ok', ttlsMs: this.leases.renew(op) };
      case 'delete':
        if (!this.deletedBytes.createBudget(op)(nameOfKey(op.key))) return refuseDeletion(0);
        return this.#registers.perform(op, this.#writeRevision);
      default:
        if (op.type === 'write' && op.lease != null && !this.leases.has(op.lease)) return LEASE_NOT_FOUND;
        return this.#registers.perform(op, this.#writeRevision);
    }
  }

  *#changeLease(op: LeaseOperation): Sliced<Outcome> {
    const { id } = op;
    const decision = this.leases.apply(op);
    if (decision?.type === 'refuse') return decision.outcome;
    if (decision?.type === 'remove') {
      const { names, hasMore } = yield* this.leases.listKeys(id, this.deletedBytes.createBudget(op));
      if (hasMore && op.action === 'expire') this.onRefusedExpiry(id, names.length);
      if (hasMore) return refuseDeletion(names.length);
      yield* this.#writeAtomically(names.map((key) => [key, null]));
      this.leases.remove(id);
      this.deletedBytes.addKey(id);
    }
    return { type: 'lease_ok', id, ttlMs: this.leases.measure(id).ttlMs, revision: this.revision };
  }

  *#transact(transaction: Transaction & Stamps): Sliced<Outcome> {
    const context = {
      keys: this.#createLiveView(),
      leases: this.leases,
      revision: this.#writeRevision,
      format: JSON_RESULT,
      fitsDeletion: this.deletedBytes.createBudget(transaction),
    };
    const plan = yield* planTransaction(transaction, context);
    if (plan.type === 'error') return plan;
    yield* this.#writeAtomically(plan.writes);
    return { type: 'txn_ok', result: JSON.stringify(plan.result) };
  }

  /** The writes are visible once this returns, so the entry must not pause again. */
  *#writeAtomically(writes: TransactionPlan['writes']): Sliced {
    const work = this.#writeAll(writes);
    if (writes.length <= 1) runToEnd(work);
    else
      yield* this.#history.isolate(
        this.#writeRevision,
        writes,
        this.#spans.isolate(this.#items.isolate(work)),
      );
  }

  *#writeAll(writes: TransactionPlan['writes']): Sliced {
    for (const [key, state, stored] of writes) {
      this.#write(key, state, stored);
      invariant(this.#isAsPlanned(key, state), 'a register stores what the transaction planned', () => key);
      yield WRITE_COST * costOf(key.length);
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

  #write(bytes: Bytes, state: KeyValue | null, stored?: KeyItem): void {
    const key = bytesToText(bytes);
    if (state === null)
      return void this.#registers.perform({ type: 'delete', key }, this.#writeRevision, stored);
    const { value, encoding, lease } = state;
    this.#registers.perform({ type: 'write', key, value, encoding, lease }, this.#writeRevision, stored);
  }

  /** A register keeps the same object that it is given, so no value needs a deep comparison. */
  #isAsPlanned(key: Bytes, planned: KeyValue | null): boolean {
    const item = this.#items.peek<KeyItem>(STRING_KEY_PREFIX + key);
    if (planned === null || item === undefined) return planned === null && item === undefined;
    const stored = encodeKey(loadKey(this.#items, key, item));
    const fields = encodeKey(planned);
    return stored.length === fields.length && fields.every((field, i) => field === stored[i]);
  }

  #onRegisterChanged(name: string, before: KeyItem | undefined, after: KeyItem | undefined): void {
    if (before === undefined && after === undefined) return;
    this.#replaceItem(name, before, after);
    if (!name.startsWith(STRING_KEY_PREFIX)) return;
    const key = keyOfItemName(name);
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

  /** Writes or deletes the item of a key, and updates the indexes. */
  #replaceItem(name: string, before: KeyItem | undefined, after: KeyItem | undefined): void {
    const isStringKey = name.startsWith(STRING_KEY_PREFIX);
    const item = isStringKey && after !== undefined ? this.#storeLargeValue(after) : after;
    if (before === undefined && item !== undefined) this.#items.add(name, item, { isCached: true });
    else this.#items.set(name, item);
    if (!isStringKey) return;
    const key = keyOfItemName(name);
    moveKeyToLease(this.#items, key, leaseOf(before), leaseOf(after));
    if (before === undefined) this.#spans.countKey(key, 1);
    if (after === undefined) this.#spans.countKey(key, -1);
  }

  /** Moves a large value to an item of its own. Their names ascend, so the storage engine appends them. */
  #storeLargeValue(item: KeyItem): KeyItem {
    const bytes = valueSizeOf(item);
    if (bytes <= INLINE_BYTES) return item;
    const [written, value, created, version, lease = null, encoding = null] = item;
    const revisionDigits = this.#writeRevision.toString(36);
    const id = [revisionDigits.length.toString(36), revisionDigits, '/', this.#storedValueCount].join('');
    this.#storedValueCount += 1;
    this.#items.add(CONTENT_PREFIX + id, [0, value] satisfies ContentItem);
    return [written, null, created, version, lease, encoding, id, bytes];
  }

  /** Returns a view that is valid until the next write. */
  #createLiveView(): KeyView {
    return new KeyView(this.#items, this.#spans.counts, this.#getHistory);
  }
}
