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
  CONTENTS,
  type ContentItem,
  contentOf,
  encodeKey,
  INLINE_BYTES,
  type KeyItem,
  keyIn,
  leaseOf,
  loadKey,
  STRING_KEYS,
  sizeOf,
} from './key-items.ts';
import { KeyRegisters, nameOfKey } from './key-registers.ts';
import { CompactedError, KeyView } from './key-view.ts';
import { Leases, moveKey } from './leases.ts';
import { KeySpans, SPAN_KEYS } from './spans.ts';
import {
  checkRevision,
  estimateResult,
  JSON_RESULT,
  type Plan,
  planTransaction,
  type Refusal,
  refuse,
  refuseDeletion,
} from './transaction.ts';
import { KeyWatches } from './watches.ts';

/** Writing a key costs as much as reading so many. */
const WRITE_COST = 2;

type Read = ReadOperation | ReadLeaseOperation;
type Change = Exclude<KeyOperation, Read> & Stamps;

/** The keys of the replicated state, with their history, leases and watches. Every write goes through a register. */
export class KeyStore {
  readonly leases: Leases;
  readonly deleted: DeletedBytes;
  readonly #getHistory = () => this.#history;
  readonly watches = new KeyWatches(this.#getHistory);
  /** Runs the reads of this node's clients. */
  readonly reads = new Slicer();
  /** Called when a lease has too many keys to expire, with the number of those that were counted. */
  onRefusedExpiry: (id: string, keys: number) => void = () => {};
  readonly #items: StateItems;
  readonly #registers: KeyRegisters;
  readonly #historyBytes: number;
  readonly #spanKeys: number;
  #history: KeyHistory;
  #spans: KeySpans;
  /** How many large values the operation in progress has stored. */
  #contents = 0;
  /** The revision of the operation in progress. */
  #writeRevision = 0;
  /** The keys that it has written or deleted. They may be more than the history holds. */
  readonly #writtenKeys: Bytes[] = [];

  /** @param historyBytes the size of the history; 0 for none */
  constructor(items: StateItems, historyBytes: number, steps?: Subject<ActorStep>, spanKeys = SPAN_KEYS) {
    this.#spanKeys = spanKeys;
    this.#spans = new KeySpans(items, spanKeys);
    this.#items = items;
    this.#historyBytes = historyBytes;
    this.#history = new KeyHistory(items, historyBytes);
    this.#registers = new KeyRegisters(
      items,
      (name, before, after) => this.#store(name, before, after),
      steps,
    );
    this.leases = new Leases(items, steps);
    this.deleted = new DeletedBytes(items);
  }

  get history(): KeyHistory {
    return this.#history;
  }

  /** The revision of the latest change to a key. Before the first change it is 1, as in etcd. */
  get revision(): number {
    return Math.max(1, this.#history.revision);
  }

  /** Serves a read at this revision, which is the latest. */
  read(op: Read, index: number): Outcome {
    if (op.type === 'read') return this.#registers.perform(op, index);
    return this.leases.has(op.id)
      ? { type: 'read_lease_ok', ...this.leases.measure(op.id) }
      : LEASE_NOT_FOUND;
  }

  /** Applies an entry with this revision. While it pauses, readers see the keys as they were before it. */
  *apply(op: Change, index: number): Sliced<Outcome> {
    // An entry must not pause once its writes are visible, so this work is left from the one before.
    if (this.#spans.needsSplit) yield* this.#spans.split();
    this.#writeRevision = index;
    this.#contents = 0;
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

  /** Evaluates a transaction that only reads, on such a view. */
  *query(transaction: Transaction, format = JSON_RESULT): Sliced<TransactionResult | Refusal> {
    const { leases } = this;
    const plan = yield* this.view((keys) =>
      planTransaction(transaction, { keys, leases, revision: keys.revision, format }),
    );
    return plan.type === 'error' ? plan : plan.result;
  }

  /** Estimates the length of a transaction's result. */
  estimateResult(transaction: Transaction): number {
    return estimateResult(this.#viewLive(), transaction);
  }

  /**
   * Yields the keys of a small range in order. The caller must finish before the next entry is applied.
   * @param revision at least `history.oldestReadable`. Default: the latest
   */
  *scan(range: KeyRange, revision?: number): Generator<KeyValue, void> {
    const keys = this.#viewLive();
    for (const [key, item] of keys.walk(range, revision)) if (item !== undefined) yield keys.load(key, item);
  }

  /** Stores a key of a backup, which is at this position in the entry with this revision. */
  importKey(name: string, item: KeyItem, revision: number, position: number): void {
    const before = this.#items.peek<KeyItem>(name);
    const replaced = contentOf(before);
    if (replaced !== undefined) this.#items.set(CONTENTS + replaced, undefined);
    this.#writeRevision = revision;
    this.#contents = position;
    this.#replace(name, before, item);
    runToEnd(this.#spans.split());
  }

  /** Follows a snapshot that has replaced the items. It contains the history, so watches go on. */
  reload(): void {
    this.leases.clock.stop();
    this.deleted.reload();
    this.#history = new KeyHistory(this.#items, this.#historyBytes);
    this.#spans = new KeySpans(this.#items, this.#spanKeys);
    this.watches.resynchronize();
  }

  /** Follows an aborted restore, which has removed its items. */
  reloadSpans(): void {
    this.#spans = new KeySpans(this.#items, this.#spanKeys);
  }

  /** Follows a restore or a recovery, which changes keys without a record. No read or watch can reach across it. */
  restartHistory(revision: number): void {
    this.leases.clock.stop();
    this.#history.clear(revision, revision - 1);
    this.watches.resynchronize();
  }

  *#dispatch(op: Change): Sliced<Outcome> {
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
        if (!this.deleted.createBudget(op)(nameOfKey(op.key))) return refuseDeletion(0);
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
      const { names, hasMore } = yield* this.leases.listKeys(id, this.deleted.createBudget(op));
      if (hasMore && op.action === 'expire') this.onRefusedExpiry(id, names.length);
      if (hasMore) return refuseDeletion(names.length);
      yield* this.#writeAtomically(names.map((key) => [key, null]));
      this.leases.remove(id);
      this.deleted.add(id);
    }
    return { type: 'lease_ok', id, ttlMs: this.leases.measure(id).ttlMs, revision: this.revision };
  }

  *#transact(transaction: Transaction & Stamps): Sliced<Outcome> {
    const setting = {
      keys: this.#viewLive(),
      leases: this.leases,
      revision: this.#writeRevision,
      format: JSON_RESULT,
      fitsDeletion: this.deleted.createBudget(transaction),
    };
    const plan = yield* planTransaction(transaction, setting);
    if (plan.type === 'error') return plan;
    yield* this.#writeAtomically(plan.writes);
    return { type: 'txn_ok', result: JSON.stringify(plan.result) };
  }

  /** The writes are visible once this returns, so the entry must not pause again. */
  *#writeAtomically(writes: Plan['writes']): Sliced {
    const work = this.#writeAll(writes);
    if (writes.length <= 1) runToEnd(work);
    else
      yield* this.#history.isolate(
        this.#writeRevision,
        writes,
        this.#spans.isolate(this.#items.isolate(work)),
      );
  }

  *#writeAll(writes: Plan['writes']): Sliced {
    for (const [key, state, stored] of writes) {
      this.#write(key, state, stored);
      invariant(this.#isAsPlanned(key, state), 'a register stores what the transaction planned', () => key);
      yield WRITE_COST * costOf(key.length);
    }
  }

  *#compact({ revision }: CompactOperation): Sliced<Outcome> {
    const history = this.#history;
    if (revision === 'all') yield* history.release(this.#writeRevision);
    else {
      const refusal = checkRevision(revision, history.compacted + 1, this.revision);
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

  /** A register keeps the very value that it is given, so no value needs a deep comparison. */
  #isAsPlanned(key: Bytes, planned: KeyValue | null): boolean {
    const item = this.#items.peek<KeyItem>(STRING_KEYS + key);
    if (planned === null || item === undefined) return planned === null && item === undefined;
    const stored = encodeKey(loadKey(this.#items, key, item));
    const fields = encodeKey(planned);
    return stored.length === fields.length && fields.every((field, i) => field === stored[i]);
  }

  #store(name: string, before: KeyItem | undefined, after: KeyItem | undefined): void {
    if (before === undefined && after === undefined) return;
    this.#replace(name, before, after);
    if (!name.startsWith(STRING_KEYS)) return;
    const key = keyIn(name);
    const lease = leaseOf(after);
    if (lease !== null && lease !== leaseOf(before))
      invariant(this.leases.has(lease), 'a leased key has a lease', () => ({ key, lease }));
    if (after === undefined) this.deleted.add(key);
    this.#writtenKeys.push(key);
    this.#history.record(
      this.#writeRevision,
      key,
      before,
      Number(before === undefined) - Number(after === undefined),
    );
  }

  /** Writes or deletes the item of a key, and updates the indexes. */
  #replace(name: string, before: KeyItem | undefined, after: KeyItem | undefined): void {
    const isString = name.startsWith(STRING_KEYS);
    const item = isString && after !== undefined ? this.#storeContent(after) : after;
    if (before === undefined && item !== undefined) this.#items.add(name, item, { isCached: true });
    else this.#items.set(name, item);
    if (!isString) return;
    const key = keyIn(name);
    moveKey(this.#items, key, leaseOf(before), leaseOf(after));
    if (before === undefined) this.#spans.count(key, 1);
    if (after === undefined) this.#spans.count(key, -1);
  }

  /** Moves a large value to an item of its own. Their names ascend, so the storage engine appends them. */
  #storeContent(item: KeyItem): KeyItem {
    const bytes = sizeOf(item);
    if (bytes <= INLINE_BYTES) return item;
    const [written, value, created, version, lease = null, encoding = null] = item;
    const digits = this.#writeRevision.toString(36);
    const id = [digits.length.toString(36), digits, '/', this.#contents].join('');
    this.#contents += 1;
    this.#items.add(CONTENTS + id, [0, value] satisfies ContentItem);
    return [written, null, created, version, lease, encoding, id, bytes];
  }

  /** Returns a view that is valid until the next write. */
  #viewLive(): KeyView {
    return new KeyView(this.#items, this.#spans.counts, this.#getHistory);
  }
}
