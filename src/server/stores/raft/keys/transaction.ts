import TinyQueue from 'tinyqueue';
import { ERROR } from '../../../../../machines/error-codes.ts';
import {
  ABSENT,
  type Bytes,
  isInRange,
  type KeyRange,
  type KeyState,
  type KeyValue,
  overwrite,
  rangeOfKey,
  viewOf,
} from '../../../../../machines/register/index.ts';
import { LEASE_NOT_FOUND } from '../../../../../machines/server/index.ts';
import { canonical, fromJson } from '../../../../../machines/util/index.ts';
import { estimateSize } from '../../../../core/replica/raft/index.ts';
import {
  decodeMetadata,
  type KeyEntry,
  type KeyWrite,
  valueSizeOf,
} from '../../../../core/replica/raft/registers/index.ts';
import { costOf, counted, isObject, merged, type Sliced, sortedMap } from '../../../../core/util/index.ts';
import {
  decodeKey,
  encodeKey,
  inlineValueOf,
  type KeyItem,
  leaseOf,
  valueIdOf,
} from '../../../../core/wire/index.ts';
import { contentToBytes, toPrintable } from '../../../wire/content.ts';
import type { Outcome } from '../../../wire/operations.ts';
import {
  type Comparison,
  type DeleteStep,
  type KeyTransaction,
  listSteps,
  type PutStep,
  type ReadStep,
  type RefusalReason,
  type RevisionBounds,
  type StepResult,
  type TransactionResult,
  type TransactionStep,
} from '../../../wire/transactions.ts';
import type { KeyView } from './key-view.ts';

/** The maximum length of a transaction's result. The result of a logged one must fit into a message between nodes. */
const MAX_RESULT_LENGTH = 4 * 1024 * 1024;
/**
 * The limit for what a transaction scans besides its largest range. It decides outcomes, so all nodes must agree on it.
 */
const MAX_SCANNED_BYTES = 256 * 1024 * 1024;
/** The size that a scanned key counts for, in addition to its value. */
const SCANNED_KEY_BYTES = 500;
/** `estimateResult` reads at most this many keys. */
const MAX_KEYS_FOR_ESTIMATE = 500;
/** A long scan pauses after this cost. */
const MAX_UNREPORTED_COST = 32;
/** The cost of searching the history for a past revision. */
const PAST_READ_COST = 100;
/** The approximate length of a step's result without its keys, and of a key's metadata. */
const RESULT_OVERHEAD_LENGTH = 80;

/** How a result leaves the node: as JSON or as bytes, of at most about this length. */
export type ResultFormat = {
  readonly isJson: boolean;
  readonly maxLength: number;
  /** A read with a limit ends early, with `hasMore`, when the result has reached this length. */
  readonly pageLength?: number;
  /** The result has an `UnreadKey` for each large value, so that the caller can read and send one at a time. */
  readonly defersValues?: boolean;
};
/** A key with an empty value in place of its own. `KeyView.peekValue` reads that, while the view is open. */
export type UnreadKey = KeyValue & { readonly item: KeyItem };

export const JSON_RESULT: ResultFormat = { isJson: true, maxLength: MAX_RESULT_LENGTH };

/** The keys and leases as they are before a transaction, and what else its evaluation depends on. */
export type TransactionContext = {
  readonly keys: KeyView;
  readonly leases: { has(id: string): boolean };
  /** The revision of its writes. */
  readonly revision: number;
  readonly format: ResultFormat;
  /** Takes each deleted key, with its lease. If it returns false, the transaction is refused. */
  readonly fitsDeletion?: (key: Bytes, lease: string | null) => boolean;
};

/** The result of a transaction, and its writes in order. */
export type TransactionPlan = {
  readonly type: 'plan';
  readonly result: TransactionResult;
  readonly writes: readonly KeyWrite[];
};

export type TransactionRefusal = Extract<Outcome, { type: 'error' }>;

export function refuseTransaction(reason: RefusalReason, text: string): TransactionRefusal {
  return { type: 'error', code: ERROR.abort, text, reason };
}

export function refuseDeletion(fittingKeyCount: number): TransactionRefusal {
  const text =
    `nothing was deleted: the disk or the memory of a member has space to record the deletion of only ${counted(fittingKeyCount, 'key')} now. ` +
    'Delete in parts, such as longer prefixes; each part frees space for the next within seconds';
  return { type: 'error', code: ERROR.temporarilyUnavailable, text, reason: 'noRoomToDelete' };
}

/** Refuses a revision that is not between `oldest` and `latest`. */
export function checkRevision(revision: number, oldest: number, latest: number): TransactionRefusal | null {
  if (revision < oldest)
    return refuseTransaction('compacted', `revision ${revision} is compacted; the oldest is ${oldest}`);
  if (revision > latest)
    return refuseTransaction('futureRevision', `revision ${revision} is above the latest, ${latest}`);
  return null;
}

/**
 * Evaluates a transaction without changing anything. A transaction that is refused at its last step therefore has no
 * effect.
 * @throws CompactedError if the history advances during a pause, and drops a revision that a step reads
 */
export function* planTransaction(
  transaction: KeyTransaction,
  context: TransactionContext,
): Sliced<TransactionPlan | TransactionRefusal> {
  const draft = new TransactionDraft(context);
  const branch = yield* draft.chooseBranch(transaction);
  const refusal = draft.limitRefusal ?? checkSteps(context, listLeafSteps(branch));
  if (refusal !== null) return refusal;
  const result = yield* draft.runBranch(branch);
  return draft.limitRefusal ?? { type: 'plan', result, writes: draft.writes };
}

const SCAN_LIMIT_REFUSAL = refuseTransaction(
  'tooLarge',
  `the transaction scans more than ${MAX_SCANNED_BYTES} bytes besides its largest range; split it, or narrow its ranges`,
);

/**
 * Estimates how many characters the longer branch would return on the present keys. It reads no value and few keys, and
 * assumes `MAX_RESULT_LENGTH` for more.
 */
export function estimateResult(keys: KeyView, transaction: KeyTransaction): number {
  return Math.max(
    estimateSteps(keys, listSteps({ ...transaction, failure: [] })),
    estimateSteps(keys, listSteps({ ...transaction, success: [] })),
  );
}

function estimateSteps(keys: KeyView, steps: readonly LeafStep[]): number {
  const writtenLengths = new Map<Bytes, number>();
  let length = 0;
  let keysLeft = MAX_KEYS_FOR_ESTIMATE;
  for (const step of steps) {
    if (step.type === 'put' && step.content !== 'keep') {
      const resultLength = RESULT_OVERHEAD_LENGTH + step.key.length + estimateSize(step.content.value);
      writtenLengths.set(step.key, (writtenLengths.get(step.key) ?? 0) + resultLength);
    }
    if (step.type === 'get')
      for (const [key, resultLength] of writtenLengths)
        if (isInRange(step.range, key)) length += resultLength;
    if (step.type === 'get' && step.revision !== undefined) keysLeft -= PAST_READ_COST;
    if (keysLeft < 0) return MAX_RESULT_LENGTH;
    let limit = (step.type === 'get' ? step.limit : undefined) ?? Number.POSITIVE_INFINITY;
    for (const [key, item] of walkReturned(keys, step)) {
      keysLeft -= 1;
      if (keysLeft < 0) return MAX_RESULT_LENGTH;
      if (limit === 0) break;
      if (item === undefined) continue;
      limit -= 1;
      length += RESULT_OVERHEAD_LENGTH + key.length + valueSizeOf(item);
    }
  }
  return Math.min(length, MAX_RESULT_LENGTH);
}

/** Yields the stored keys from which a step takes its result. */
function walkReturned(keys: KeyView, step: LeafStep): Iterable<KeyEntry> {
  if (step.type === 'get' ? step.returns === 'count' : !step.returnsPrevious) return [];
  if (step.type === 'put') return keys.walk(rangeOfKey(step.key));
  if (step.type === 'delete') return keys.walk(step.range);
  return keys.walk(step.range, Math.max(step.revision ?? keys.revision, keys.oldestReadable));
}

/** The steps that the comparisons have chosen. */
type Branch = {
  readonly type: 'txn';
  readonly succeeded: boolean;
  readonly steps: readonly (LeafStep | Branch)[];
};
type LeafStep = Exclude<TransactionStep, KeyTransaction>;

function listLeafSteps(step: LeafStep | Branch): readonly LeafStep[] {
  if (step.type !== 'txn') return [step];
  return step.steps.every((child) => child.type !== 'txn') ? step.steps : step.steps.flatMap(listLeafSteps);
}

const SIGNS_BY_OPERATOR = { '=': [0], '!=': [-1, 1], '<': [-1], '>': [1] };

function satisfiesComparison(state: KeyState, comparison: Comparison): boolean {
  return SIGNS_BY_OPERATOR[comparison.operator].includes(compareField(state, comparison));
}

function compareField(state: KeyState, { field, operand }: Comparison): number {
  if (field === 'lease') return compareValues(BigInt(state.lease ?? 0), BigInt(operand ?? 0));
  if (field !== 'value') return compareValues(state[field], operand);
  if (operand.encoding === null) return compareValues(canonical(viewOf(state)), canonical(operand.value));
  return compareValues(contentToBytes(state), contentToBytes(operand));
}

function compareValues<T>(a: T, b: T): number {
  return Number(a > b) - Number(a < b);
}

/** Checks all puts before any read, as etcd does. */
function checkSteps(
  { keys, leases }: TransactionContext,
  steps: readonly LeafStep[],
): TransactionRefusal | null {
  for (const step of steps) {
    if (step.type !== 'put') continue;
    const { key, content, lease } = step;
    if ((content === 'keep' || lease === 'keep') && keys.find(key) === undefined)
      return refuseTransaction('keyNotFound', 'the key does not exist, so it has no value or lease to keep');
    if (lease !== null && lease !== 'keep' && !leases.has(lease)) return LEASE_NOT_FOUND;
  }
  for (const step of steps) {
    if (step.type !== 'get' || step.revision === undefined) continue;
    const refusal = checkRevision(step.revision, keys.oldestReadable, keys.revision);
    if (refusal !== null) return refusal;
  }
  return null;
}

/** The keys that a read returns, and how many its range has; null if the read has not passed them all. */
type Selection = { readonly items: KeyValue[]; readonly hasMore: boolean; readonly count: number | null };
type RankedKey = {
  readonly key: Bytes;
  /** The item, or its JSON text if that takes less memory. */
  readonly stored: KeyItem | string;
  readonly rank: Bytes | number;
  /** The length that the key adds to the result while it is being sorted. */
  readonly length: number;
};

/** A view of the keys that includes the transaction's writes so far. */
class TransactionDraft {
  readonly writes: KeyWrite[] = [];
  /**
   * The refusal for the first limit that the transaction has exceeded. Steps then read no more keys, and the results
   * are incomplete.
   */
  limitRefusal: TransactionRefusal | null = null;
  readonly #context: TransactionContext;
  readonly #keys: KeyView;
  readonly #writtenItems = sortedMap<KeyItem | undefined>();
  /** The chosen steps that have not ended. Nothing reads the writes of the last one, so `#writtenItems` omits them. */
  #stepsLeft = 0;
  #resultLength = 0;
  #deletionCount = 0;
  readonly #scannedBytes = { total: 0, current: 0, largest: 0 };
  #scanSeesWrites = false;
  #reportedCost = 0;
  #unreportedCost = 0;

  constructor(context: TransactionContext) {
    this.#context = context;
    this.#keys = context.keys;
  }

  get #revision(): number {
    return this.writes.length === 0 ? this.#keys.revision : this.#context.revision;
  }

  *chooseBranch({ compare, success, failure }: KeyTransaction): Sliced<Branch> {
    let succeeded = true;
    for (const comparison of compare) succeeded &&= yield* this.#holdsForRange(comparison);
    const steps: (LeafStep | Branch)[] = [];
    for (const step of succeeded ? success : failure)
      steps.push(step.type === 'txn' ? yield* this.chooseBranch(step) : step);
    this.#stepsLeft += steps.length;
    return { type: 'txn', succeeded, steps };
  }

  *runBranch({ succeeded, steps }: Branch): Sliced<TransactionResult> {
    const results: StepResult[] = [];
    for (const step of steps) {
      this.#addToResultLength(RESULT_OVERHEAD_LENGTH);
      if (this.limitRefusal !== null) break;
      results.push(yield* this.#runStep(step));
      this.#stepsLeft -= 1;
      yield 1;
    }
    return { type: 'txn', revision: this.#revision, succeeded, results };
  }

  #runStep(step: LeafStep | Branch): Sliced<StepResult> {
    switch (step.type) {
      case 'txn':
        return this.runBranch(step);
      case 'get':
        return this.#get(step);
      case 'put':
        return this.#put(step);
      case 'delete':
        return this.#delete(step);
    }
  }

  *#holdsForRange(comparison: Comparison): Sliced<boolean> {
    const needsValues = comparison.field === 'value';
    let isEmpty = true;
    for (const [key, item] of this.#walk(comparison.range)) {
      yield this.#countScannedKey(key, item, needsValues);
      if (item === undefined) continue;
      if (
        this.limitRefusal !== null ||
        !satisfiesComparison(this.#decode(key, item, needsValues), comparison)
      )
        return false;
      isEmpty = false;
    }
    return !isEmpty || (!needsValues && satisfiesComparison(ABSENT, comparison));
  }

  *#get(step: ReadStep): Sliced<StepResult> {
    if (step.revision !== undefined) yield PAST_READ_COST;
    let selection: Selection = { items: [], hasMore: false, count: null };
    if (step.returns !== 'count')
      selection = yield* step.sort === undefined
        ? this.#selectFirst(step)
        : this.#selectSorted(step, step.sort);
    const { items, hasMore } = selection;
    const count = selection.count ?? (yield* this.#countKeys(step));
    return { type: 'get', revision: this.#revision, items, count, hasMore };
  }

  *#selectFirst(step: ReadStep): Sliced<Selection> {
    const needsValues = step.returns === 'values';
    const pageLength = this.#pageLengthOf(step);
    const items: KeyValue[] = [];
    let count = 0;
    for (const [key, item] of this.#walk(step.range, step.revision)) {
      if (this.#isPauseDue(this.#countScannedKey(key, item, needsValues))) yield this.#takeCost();
      if (this.limitRefusal !== null) break;
      if (item === undefined) continue;
      count += 1;
      if (!passesFilters(key, item, step)) continue;
      const isFull = items.length > 0 && this.#resultLength >= pageLength;
      if (isFull || items.length === step.limit) return { items, hasMore: true, count: null };
      items.push(this.#addToResult(key, item, needsValues));
    }
    return { items, hasMore: false, count };
  }

  /** A heapsort, because it can pause after each key, and keeps only `limit` of them. Ties stay in the order of keys. */
  *#selectSorted(step: ReadStep, { field, isDescending }: NonNullable<ReadStep['sort']>): Sliced<Selection> {
    const { limit = Number.POSITIVE_INFINITY } = step;
    const maxHeap = new TinyQueue<RankedKey>(
      [],
      (a, b) => (isDescending ? -1 : 1) * compareValues(b.rank, a.rank) || compareValues(b.key, a.key),
    );
    let count = 0;
    let hasMore = false;
    for (const [key, item] of this.#walk(step.range, step.revision)) {
      yield this.#countScannedKey(key, item, field === 'value');
      if (this.limitRefusal !== null) break;
      if (item === undefined) continue;
      count += 1;
      if (!passesFilters(key, item, step)) continue;
      const state = this.#decode(key, item, field === 'value');
      const ranked = {
        key,
        stored: isObject(inlineValueOf(item)) ? JSON.stringify(item) : item,
        rank: field === 'value' ? contentToBytes(state) : state[field],
        length: RESULT_OVERHEAD_LENGTH + key.length + (field === 'value' ? valueSizeOf(item) : 0),
      };
      maxHeap.push(ranked);
      hasMore = maxHeap.length > limit;
      this.#addToResultLength(ranked.length - (hasMore ? maxHeap.pop()!.length : 0));
    }
    const sorted: RankedKey[] = [];
    for (let last = maxHeap.pop(); last !== undefined; last = maxHeap.pop()) {
      yield costOf(last.key.length);
      this.#addToResultLength(-last.length);
      sorted.push(last);
    }
    const items: KeyValue[] = [];
    for (const { key, stored } of sorted.reverse()) {
      const item = typeof stored === 'string' ? (fromJson(stored) as KeyItem) : stored;
      yield costOf(valueSizeOf(item));
      items.push(this.#addToResult(key, item, step.returns === 'values'));
      if (this.limitRefusal !== null || this.#resultLength >= this.#pageLengthOf(step)) break;
    }
    return { items, hasMore: hasMore || items.length < sorted.length, count };
  }

  /** A client that sets no limit does not expect a further page. */
  #pageLengthOf({ limit }: ReadStep): number {
    const { pageLength } = this.#context.format;
    return limit === undefined || pageLength === undefined ? Number.POSITIVE_INFINITY : pageLength;
  }

  *#countKeys({ range, revision }: ReadStep): Sliced<number> {
    let count = yield* this.#keys.count(range, revision);
    if (revision !== undefined) return count;
    this.#scanSeesWrites = true;
    for (const [key, item] of this.#walkWritten(range)) {
      const stored = this.#keys.find(key);
      count += Number(item !== undefined) - Number(stored !== undefined);
      yield this.#countScannedKey(key, stored, false);
    }
    return count;
  }

  *#put({ key, content, lease, returnsPrevious }: PutStep): Sliced<StepResult> {
    const item = this.#writtenItems.has(key) ? this.#writtenItems.get(key) : this.#keys.find(key);
    if (content === 'keep' || returnsPrevious) yield this.#countScannedKey(key, item, true);
    const before = item === undefined ? ABSENT : this.#decode(key, item, content === 'keep');
    const { value, encoding } = content === 'keep' ? before : content;
    const write = { value, encoding, lease: lease === 'keep' ? before.lease : lease };
    this.#write(key, { key, ...overwrite(before, write, this.#context.revision) }, item);
    const previous = returnsPrevious && item !== undefined ? this.#addToResult(key, item, true) : null;
    return { type: 'put', revision: this.#revision, previous };
  }

  *#delete({ range, returnsPrevious }: DeleteStep): Sliced<StepResult> {
    const previous: KeyValue[] = [];
    let count = 0;
    for (const [key, item] of this.#walk(range)) {
      if (this.#isPauseDue(this.#countScannedKey(key, item, returnsPrevious))) yield this.#takeCost();
      if (this.limitRefusal !== null) break;
      if (item === undefined) continue;
      count += 1;
      if (returnsPrevious) previous.push(this.#addToResult(key, item, true));
      this.#write(key, null, item);
      if (this.#context.fitsDeletion?.(key, leaseOf(item)) === false)
        this.limitRefusal ??= refuseDeletion(this.#deletionCount);
      this.#deletionCount += 1;
    }
    return { type: 'delete', revision: this.#revision, count, previous };
  }

  #write(key: Bytes, state: KeyValue | null, before: KeyItem | undefined): void {
    // A large deletion keeps no parsed objects, which take many times the memory of their text.
    const isKept = !this.#writtenItems.has(key) && !isObject(inlineValueOf(before));
    this.writes.push([key, state, isKept ? before : 'unknown']);
    if (this.#stepsLeft > 1) this.#writtenItems.set(key, state === null ? undefined : encodeKey(state));
  }

  #decode(key: Bytes, item: KeyItem, needsValue: boolean): KeyValue {
    return needsValue ? this.#keys.load(key, item) : decodeMetadata(key, item);
  }

  /** Decodes a key, and counts it towards the length of the result. */
  #addToResult(key: Bytes, item: KeyItem, needsValue: boolean): KeyValue {
    const { isJson, defersValues = false } = this.#context.format;
    const isDeferred = defersValues && needsValue && valueIdOf(item) !== undefined;
    const state = this.#decode(key, item, needsValue && !isDeferred);
    if (!isJson) {
      this.#addToResultLength(RESULT_OVERHEAD_LENGTH + key.length + (needsValue ? valueSizeOf(item) : 0));
      if (isDeferred) return Object.assign(state, { item }) satisfies UnreadKey;
      // A parsed object can take many times the memory of its text.
      return isObject(state.value)
        ? { ...state, value: JSON.stringify(state.value), encoding: 'json' }
        : state;
    }
    const printable = toPrintable(state);
    this.#addToResultLength(JSON.stringify(printable).length);
    return printable;
  }

  #addToResultLength(length: number): void {
    const { maxLength } = this.#context.format;
    this.#resultLength += length;
    if (this.#resultLength > maxLength)
      this.limitRefusal ??= refuseTransaction(
        'tooLarge',
        `the result has more than ${maxLength} characters; read fewer keys at a time`,
      );
  }

  /**
   * Counts a key of the current scan, and returns the cost. Later writes wait for a transaction, so its work is limited.
   * Keys that earlier entries have deleted do not count for that, because each node passes different ones.
   */
  #countScannedKey(key: Bytes, item: KeyItem | undefined, needsValue: boolean): number {
    if (item === undefined && !(this.#scanSeesWrites && this.#writtenItems.has(key)))
      return costOf(key.length);
    const valueBytes = needsValue ? valueSizeOf(item) : 0;
    const scanned = this.#scannedBytes;
    scanned.total += SCANNED_KEY_BYTES + valueBytes;
    scanned.current += SCANNED_KEY_BYTES + valueBytes;
    scanned.largest = Math.max(scanned.largest, scanned.current);
    if (scanned.total - scanned.largest > MAX_SCANNED_BYTES) this.limitRefusal ??= SCAN_LIMIT_REFUSAL;
    return costOf(key.length + valueBytes);
  }

  /** Adds the cost of a key. Each `yield` passes through a dozen generators, so a long scan pauses only now and then. */
  #isPauseDue(cost: number): boolean {
    this.#unreportedCost += cost;
    return this.#unreportedCost >= Math.min(MAX_UNREPORTED_COST, this.#reportedCost / MAX_UNREPORTED_COST);
  }

  #takeCost(): number {
    const cost = this.#unreportedCost;
    this.#reportedCost += cost;
    this.#unreportedCost = 0;
    return cost;
  }

  /** Begins a scan. A scan at a given revision does not see the writes of the transaction. */
  #walk(range: KeyRange, revision?: number): Iterable<KeyEntry> {
    this.#scannedBytes.current = 0;
    this.#scanSeesWrites = revision === undefined;
    const stored = this.#keys.walk(range, revision);
    if (revision !== undefined || this.writes.length === 0) return stored;
    return merged([this.#walkWritten(range), stored]);
  }

  *#walkWritten(range: KeyRange): Iterable<KeyEntry> {
    // A deletion writes during its scan.
    for (const entry of this.#writtenItems.clone().entries(range.from)) {
      if (!isInRange(range, entry[0])) return;
      yield entry;
    }
  }
}

function passesFilters(key: Bytes, item: KeyItem, step: ReadStep): boolean {
  const { written, created, lease } = decodeKey(item);
  if (step.contenders && (!lease || key !== step.range.from + BigInt(lease).toString(16))) return false;
  return isWithin(written, step.written) && isWithin(created, step.created);
}

function isWithin(revision: number, bounds: RevisionBounds | undefined): boolean {
  return bounds === undefined || (revision >= bounds[0] && revision <= bounds[1]);
}
