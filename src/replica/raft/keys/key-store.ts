import type { Subject } from 'rxjs';
import { invariant } from '../../../../machines/assert.ts';
import { sameJson } from '../../../../machines/json.ts';
import { LEASE_NOT_FOUND } from '../../../../machines/keys/lease.machine.ts';
import type { Transaction, TransactionResult } from '../../../../machines/keys/transactions.ts';
import {
  type Bytes,
  isInRange,
  isSingleKey,
  type KeyRange,
  type KeyValue,
} from '../../../../machines/keys/values.ts';
import type {
  CompactOperation,
  KeyOperation,
  LeaseOperation,
  Outcome,
  ReadLeaseOperation,
  ReadOperation,
  Stamps,
} from '../../../../machines/operations.ts';
import { bytesToText } from '../../../protocol/key-bytes.ts';
import type { ActorStep } from '../../../runtime/chart-actor.ts';
import { runToEnd, type Sliced } from '../../../util/sliced.ts';
import { merged } from '../../../util/sorted-map.ts';
import {
  decodeKey,
  encodeKey,
  type KeyItem,
  KeyRegisters,
  leaseOf,
  nameOfKey,
  STRING_KEYS,
} from '../key-registers.ts';
import { estimateSize, type StateItems } from '../state-items.ts';
import { DeletedBytes } from './deleted-bytes.ts';
import { KeyHistory } from './history.ts';
import { Leases, moveKey } from './leases.ts';
import { findPage, Pager } from './paging.ts';
import {
  checkRevision,
  type KeyReader,
  MAX_RESULT_LENGTH,
  type Plan,
  planTransaction,
  type Refusal,
} from './transaction.ts';
import { KeyWatches } from './watches.ts';

/** Replacing a value of this size costs as much as writing one more small key. */
const BYTES_PER_COST = 8 * 1024;

type Read = ReadOperation | ReadLeaseOperation;
type Change = Exclude<KeyOperation, Read> & Stamps;

/** The keys of the replicated state, with their history, leases and watches. Every write goes through a register. */
export class KeyStore implements KeyReader {
  readonly leases: Leases;
  readonly deleted: DeletedBytes;
  readonly watches = new KeyWatches(() => this.#history);
  readonly #pager = new Pager(this);
  readonly #items: StateItems;
  readonly #registers: KeyRegisters;
  readonly #historyBytes: number;
  #history: KeyHistory;
  /** The revision of the operation in progress. */
  #index = 0;
  /** The size of the value that the latest write has replaced. */
  #replacedBytes = 0;

  /** @param historyBytes the size of the history; 0 for none */
  constructor(items: StateItems, historyBytes: number, steps?: Subject<ActorStep>) {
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
    this.#index = index;
    const outcome = yield* this.#dispatch(op);
    this.watches.publish();
    return outcome;
  }

  /** Evaluates a transaction that only reads, on this node's own state. */
  query(transaction: Transaction, maxLength = MAX_RESULT_LENGTH): TransactionResult | Refusal {
    const evaluate = (keys: KeyReader) => {
      const plan = planTransaction(keys, transaction, this.revision, maxLength);
      return plan.type === 'error' ? plan : plan.result;
    };
    const page = findPage(transaction);
    return page === null ? evaluate(this) : this.#pager.read(page, evaluate);
  }

  /**
   * Yields the keys of a range in order. The caller must finish before the next entry is applied.
   * @param revision at least `history.oldestReadable`. Default: the latest
   */
  *scan(range: KeyRange, revision = this.#history.revision): Generator<KeyValue, void> {
    const present = this.#scanPresent(range);
    const isPast = revision < this.#history.revision;
    for (const [key, item] of isPast ? merged([this.#history.undo(range, revision), present]) : present)
      if (item !== null) yield decodeKey(key, item);
  }

  /** Follows a snapshot that has replaced the items. It contains the history, so watches go on. */
  reload(): void {
    this.leases.reload();
    this.deleted.reload();
    this.#history = new KeyHistory(this.#items, this.#historyBytes);
    this.watches.resynchronize();
  }

  /** Follows a restore or a recovery, which changes keys without a record. No read or watch can reach across it. */
  restartHistory(revision: number): void {
    this.leases.reload();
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
        return (
          this.deleted.check([[nameOfKey(op.key), null]], op) ?? this.#registers.perform(op, this.#index)
        );
      default:
        if (op.type === 'write' && op.lease != null && !this.leases.has(op.lease)) return LEASE_NOT_FOUND;
        return this.#registers.perform(op, this.#index);
    }
  }

  *#changeLease(op: LeaseOperation): Sliced<Outcome> {
    const { id } = op;
    const decision = this.leases.apply(op);
    if (decision?.type === 'refuse') return decision.outcome;
    if (decision?.type === 'remove') {
      const deletions: [Bytes, null][] = [];
      for (const key of this.leases.scanKeys(id)) {
        deletions.push([key, null]);
        yield 1;
      }
      const refusal = yield* this.#writeAtomically(deletions, op);
      if (refusal !== null) return refusal;
      this.leases.remove(id);
      this.deleted.add(id);
    }
    return { type: 'lease_ok', id, ttlMs: this.leases.measure(id).ttlMs, revision: this.revision };
  }

  *#transact(transaction: Transaction & Stamps): Sliced<Outcome> {
    const plan = planTransaction(this, transaction, this.#index, MAX_RESULT_LENGTH);
    if (plan.type === 'error') return plan;
    const refusal = yield* this.#writeAtomically(plan.writes, transaction);
    return refusal ?? { type: 'txn_ok', result: JSON.stringify(plan.result) };
  }

  /** The writes are visible once this returns, so the entry must not pause again. */
  *#writeAtomically(writes: Plan['writes'], stamps: Stamps): Sliced<Refusal | null> {
    const refusal = this.deleted.check(writes, stamps);
    if (refusal !== null) return refusal;
    if (writes.length <= 1) runToEnd(this.#writeAll(writes));
    else yield* this.#history.isolate(this.#items.isolate(this.#writeAll(writes)));
    return null;
  }

  *#writeAll(writes: Plan['writes']): Sliced {
    for (const [key, state] of writes) {
      this.#write(key, state);
      const isAsPlanned = sameJson(this.#items.get(STRING_KEYS + key) ?? null, state && encodeKey(state));
      invariant(isAsPlanned, 'a register stores what the transaction planned', () => key);
      yield 1 + this.#replacedBytes / BYTES_PER_COST;
    }
  }

  *#compact({ revision }: CompactOperation): Sliced<Outcome> {
    const history = this.#history;
    if (revision === 'all') yield* history.release(this.#index);
    else {
      const refusal = checkRevision(revision, history.compacted + 1, this.revision);
      if (refusal !== null) return refusal;
      yield* history.compact(revision);
    }
    return { type: 'compact_ok' };
  }

  #write(bytes: Bytes, state: KeyValue | null): void {
    const key = bytesToText(bytes);
    if (state === null) return void this.#registers.perform({ type: 'delete', key }, this.#index);
    const { value, encoding, lease } = state;
    this.#registers.perform({ type: 'write', key, value, encoding, lease }, this.#index);
  }

  #store(name: string, before: KeyItem | undefined, after: KeyItem | undefined): void {
    if (before !== undefined) this.#items.set(name, after);
    else if (after !== undefined) this.#items.add(name, after, { isCached: true });
    else return;
    if (!name.startsWith(STRING_KEYS)) return;
    const key = name.slice(STRING_KEYS.length);
    const lease = leaseOf(after);
    if (lease !== null && lease !== leaseOf(before))
      invariant(this.leases.has(lease), 'a leased key has a lease', () => ({ key, lease }));
    moveKey(this.#items, key, leaseOf(before), lease);
    this.#replacedBytes = estimateSize(before?.[1]);
    if (after === undefined) this.deleted.add(key);
    this.#history.record(this.#index, key, before ?? null);
  }

  *#scanPresent(range: KeyRange): Generator<readonly [Bytes, KeyItem], void> {
    const { from } = range;
    if (!isInRange(range, from)) return;
    const first = this.#items.get<KeyItem>(STRING_KEYS + from);
    if (first !== undefined) yield [from, first];
    if (isSingleKey(range)) return;
    const prefix = commonPrefix(range);
    for (const [name, item] of this.#items.scan<KeyItem>(STRING_KEYS + prefix, from.slice(prefix.length))) {
      const key = name.slice(STRING_KEYS.length);
      if (!isInRange(range, key)) return;
      yield [key, item];
    }
  }
}

/** Returns a prefix of all keys in a range. It keeps a scan from skipping over deleted keys far beyond the range. */
function commonPrefix({ from, to }: KeyRange): Bytes {
  let length = 0;
  while (length < from.length && from[length] === to?.[length]) length += 1;
  return from.slice(0, length);
}
