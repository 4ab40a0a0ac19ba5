import { canonical, lengthOf } from '../../../../machines/json.ts';
import { LEASE_NOT_FOUND } from '../../../../machines/keys/lease.machine.ts';
import {
  type Bounds,
  type Comparison,
  type DeleteStep,
  listSteps,
  type PutStep,
  type ReadStep,
  type RefusalReason,
  type Step,
  type StepResult,
  type Transaction,
  type TransactionResult,
} from '../../../../machines/keys/transactions.ts';
import {
  ABSENT,
  type Bytes,
  type Content,
  isInRange,
  type KeyRange,
  type KeyState,
  type KeyValue,
  overwrite,
  rangeOfKey,
  viewOf,
} from '../../../../machines/keys/values.ts';
import { ERROR, type Outcome } from '../../../../machines/operations.ts';
import { contentToBytes } from '../../../protocol/key-bytes.ts';
import { merged, sortedMap } from '../../../util/sorted-map.ts';
import { estimateSize } from '../state-items.ts';

/** The most characters that a transaction returns. The result of a logged one must fit into a message between nodes. */
export const MAX_RESULT_LENGTH = 4 * 1024 * 1024;
/** The most that a transaction scans besides its largest range. It decides outcomes, so all nodes must agree on it. */
const MAX_SCANNED_BYTES = 256 * 1024 * 1024;
/** What a scanned key counts for, besides its value. */
const SCANNED_KEY_BYTES = 500;

/** The keys and leases as they are before a transaction. */
export type KeyReader = {
  /** The revision of the latest change to a key. */
  readonly revision: number;
  readonly history: { readonly oldestReadable: number };
  readonly leases: { has(id: string): boolean };
  scan(range: KeyRange, revision?: number): Iterable<KeyValue>;
};

/** What a transaction answers, and what it writes, in order. Null deletes a key. */
export type Plan = {
  readonly type: 'plan';
  readonly result: TransactionResult;
  readonly writes: readonly (readonly [key: Bytes, state: KeyValue | null])[];
};

export type Refusal = Extract<Outcome, { type: 'error' }>;

export function refuse(reason: RefusalReason, text: string): Refusal {
  return { type: 'error', code: ERROR.abort, text, reason };
}

/** Refuses a revision that is not between `oldest` and `latest`. */
export function checkRevision(revision: number, oldest: number, latest: number): Refusal | null {
  if (revision < oldest)
    return refuse('compacted', `revision ${revision} is compacted; the oldest is ${oldest}`);
  if (revision > latest)
    return refuse('futureRevision', `revision ${revision} is above the latest, ${latest}`);
  return null;
}

/**
 * Evaluates a transaction without changing anything. So one that is refused at its last step has no effect.
 * @param revision the revision of its writes
 * @param maxLength the most characters of JSON that it may return
 */
export function planTransaction(
  stored: KeyReader,
  transaction: Transaction,
  revision: number,
  maxLength: number,
): Plan | Refusal {
  const keys = new LimitedReader(stored);
  const branch = chooseBranch(keys, transaction);
  const refusal = checkSteps(keys, flatten(branch));
  if (keys.isExhausted) return SCANS_TOO_MUCH;
  if (refusal !== null) return refusal;
  const draft = new Draft(keys, revision, maxLength);
  const result = draft.runBranch(branch);
  if (keys.isExhausted) return SCANS_TOO_MUCH;
  if (!draft.isTooLarge) return { type: 'plan', result, writes: draft.writes };
  return refuse('tooLarge', `the result has more than ${maxLength} characters; read fewer keys at a time`);
}

const SCANS_TOO_MUCH = refuse(
  'tooLarge',
  `the transaction scans more than ${MAX_SCANNED_BYTES} bytes besides its largest range; split it, or narrow its ranges`,
);

/** Limits the work of one transaction. Each node serves nothing else meanwhile, and repeats it in a replay. */
class LimitedReader implements KeyReader {
  readonly revision: number;
  readonly history: KeyReader['history'];
  readonly leases: KeyReader['leases'];
  readonly #keys: KeyReader;
  #totalBytes = 0;
  #largestBytes = 0;

  constructor(keys: KeyReader) {
    this.revision = keys.revision;
    this.history = keys.history;
    this.leases = keys.leases;
    this.#keys = keys;
  }

  /** Once this is true, scans are incomplete. */
  get isExhausted(): boolean {
    return this.#totalBytes - this.#largestBytes > MAX_SCANNED_BYTES;
  }

  *scan(range: KeyRange, revision?: number): Iterable<KeyValue> {
    if (this.isExhausted) return;
    const startBytes = this.#totalBytes;
    for (const item of this.#keys.scan(range, revision)) {
      this.#totalBytes += SCANNED_KEY_BYTES + estimateSize(item.value);
      this.#largestBytes = Math.max(this.#largestBytes, this.#totalBytes - startBytes);
      if (this.isExhausted) return;
      yield item;
    }
  }
}

/** Estimates how many characters both branches would return on the present keys, up to `MAX_RESULT_LENGTH`. */
export function estimateResult(keys: KeyReader, transaction: Transaction): number {
  const written = new Map<Bytes, number>();
  let length = 0;
  for (const step of listSteps(transaction)) {
    if (step.type === 'put' && step.content !== 'keep')
      written.set(step.key, (written.get(step.key) ?? 0) + estimateItem(step.key, step.content));
    if (step.type === 'get') for (const [key, own] of written) if (isInRange(step.range, key)) length += own;
    for (const item of scanReturned(keys, step)) {
      length += estimateItem(item.key, item);
      if (length >= MAX_RESULT_LENGTH) return MAX_RESULT_LENGTH;
    }
  }
  return Math.min(length, MAX_RESULT_LENGTH);
}

function estimateItem(key: Bytes, { value }: Content): number {
  return RESULT_LENGTH + key.length + lengthOf(value);
}

/** Yields the stored keys that a step may return. */
function* scanReturned(keys: KeyReader, step: Leaf): Iterable<KeyValue> {
  if (step.type !== 'get') {
    if (step.returnsPrevious) yield* keys.scan(step.type === 'put' ? rangeOfKey(step.key) : step.range);
    return;
  }
  if (step.returns === 'count') return;
  const revision = Math.max(step.revision ?? keys.revision, keys.history.oldestReadable);
  let left = step.limit ?? Number.POSITIVE_INFINITY;
  for (const item of keys.scan(step.range, revision)) {
    if (left === 0) return;
    left -= 1;
    yield item;
  }
}

/** The steps that the comparisons have chosen. */
type Branch = {
  readonly type: 'txn';
  readonly succeeded: boolean;
  readonly steps: readonly (Leaf | Branch)[];
};
type Leaf = Exclude<Step, Transaction>;

function chooseBranch(keys: KeyReader, { compare, success, failure }: Transaction): Branch {
  const succeeded = compare.every((comparison) => holdsForRange(keys, comparison));
  const steps = (succeeded ? success : failure).map((step) =>
    step.type === 'txn' ? chooseBranch(keys, step) : step,
  );
  return { type: 'txn', succeeded, steps };
}

function flatten(step: Leaf | Branch): Leaf[] {
  return step.type === 'txn' ? step.steps.flatMap(flatten) : [step];
}

function holdsForRange(keys: KeyReader, comparison: Comparison): boolean {
  let isEmpty = true;
  for (const state of keys.scan(comparison.range)) {
    if (!holds(state, comparison)) return false;
    isEmpty = false;
  }
  return !isEmpty || (comparison.field !== 'value' && holds(ABSENT, comparison));
}

const ORDERS = { '=': [0], '!=': [-1, 1], '<': [-1], '>': [1] };

function holds(state: KeyState, comparison: Comparison): boolean {
  return ORDERS[comparison.operator].includes(compareField(state, comparison));
}

function compareField(state: KeyState, { field, operand }: Comparison): number {
  if (field === 'lease') return order(BigInt(state.lease ?? 0), BigInt(operand ?? 0));
  if (field !== 'value') return order(state[field], operand);
  if (operand.encoding === null) return order(canonical(viewOf(state)), canonical(operand.value));
  return order(contentToBytes(state), contentToBytes(operand));
}

function order<T>(a: T, b: T): number {
  return Number(a > b) - Number(a < b);
}

/** Checks all puts before any read, as etcd does. */
function checkSteps(keys: KeyReader, steps: readonly Leaf[]): Refusal | null {
  for (const step of steps) {
    if (step.type !== 'put') continue;
    const { key, content, lease } = step;
    if ((content === 'keep' || lease === 'keep') && [...keys.scan(rangeOfKey(key))].length === 0)
      return refuse('keyNotFound', 'the key does not exist, so it has no value or lease to keep');
    if (lease !== null && lease !== 'keep' && !keys.leases.has(lease)) return LEASE_NOT_FOUND;
  }
  for (const step of steps) {
    if (step.type !== 'get' || step.revision === undefined) continue;
    const refusal = checkRevision(step.revision, keys.history.oldestReadable, keys.revision);
    if (refusal !== null) return refusal;
  }
  return null;
}

/** The keys with the writes of a transaction so far. */
class Draft {
  readonly writes: Plan['writes'][number][] = [];
  readonly #keys: KeyReader;
  readonly #writeRevision: number;
  readonly #written = sortedMap<KeyValue | null>();
  #lengthLeft: number;

  constructor(keys: KeyReader, revision: number, maxLength: number) {
    this.#keys = keys;
    this.#writeRevision = revision;
    this.#lengthLeft = maxLength;
  }

  /** Once this is true, steps read no more keys, and the results are incomplete. */
  get isTooLarge(): boolean {
    return this.#lengthLeft < 0;
  }

  get #revision(): number {
    return this.writes.length === 0 ? this.#keys.revision : this.#writeRevision;
  }

  runBranch({ succeeded, steps }: Branch): TransactionResult {
    const results = steps.map((step) => this.#run(step));
    return { type: 'txn', revision: this.#revision, succeeded, results };
  }

  #run(step: Leaf | Branch): StepResult {
    this.#lengthLeft -= RESULT_LENGTH;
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

  #get(step: ReadStep): StepResult {
    const { range, revision, returns, sort, limit = Number.POSITIVE_INFINITY } = step;
    const items: KeyValue[] = [];
    const needsValues = returns === 'values' || sort?.field === 'value';
    let count = 0;
    let matches = 0;
    for (const item of revision === undefined ? this.#scan(range) : this.#keys.scan(range, revision)) {
      if (this.isTooLarge) break;
      count += 1;
      if (
        returns === 'count' ||
        !isWithin(item.written, step.written) ||
        !isWithin(item.created, step.created)
      )
        continue;
      matches += 1;
      if (sort === undefined && matches > limit) continue;
      items.push(this.#charge(needsValues ? item : withoutValue(item)));
      if (items.length > 2 * limit) this.#keepFirst(items, sort, limit);
    }
    this.#keepFirst(items, sort, limit);
    const returned = returns === 'values' ? items : items.map(withoutValue);
    return { type: 'get', revision: this.#revision, items: returned, count, hasMore: matches > limit };
  }

  /** Sorts the items, and drops those beyond the limit. Ties stay in the order of their keys. */
  #keepFirst(items: KeyValue[], sort: ReadStep['sort'], limit: number): void {
    if (sort === undefined || this.isTooLarge) return;
    const { field, isDescending } = sort;
    const ranks = new Map(
      items.map((item) => [item, field === 'value' ? contentToBytes(item) : item[field]]),
    );
    items.sort((a, b) => (isDescending ? -1 : 1) * order(ranks.get(a), ranks.get(b)));
    for (const item of items.splice(limit)) this.#lengthLeft += JSON.stringify(item).length;
  }

  #put({ key, content, lease, returnsPrevious }: PutStep): StepResult {
    const [previous] = this.#scan(rangeOfKey(key));
    const before = previous ?? ABSENT;
    const { value, encoding } = content === 'keep' ? before : content;
    const write = { value, encoding, lease: lease === 'keep' ? before.lease : lease };
    this.#write(key, { key, ...overwrite(before, write, this.#writeRevision) });
    const isReturned = returnsPrevious && previous !== undefined;
    return { type: 'put', revision: this.#revision, previous: isReturned ? this.#charge(previous) : null };
  }

  #delete({ range, returnsPrevious }: DeleteStep): StepResult {
    const deleted: Bytes[] = [];
    const previous: KeyValue[] = [];
    for (const item of this.#scan(range)) {
      if (this.isTooLarge) break;
      deleted.push(item.key);
      if (returnsPrevious) previous.push(this.#charge(item));
    }
    for (const key of deleted) this.#write(key, null);
    return { type: 'delete', revision: this.#revision, count: deleted.length, previous };
  }

  #write(key: Bytes, state: KeyValue | null): void {
    this.#written.set(key, state);
    this.writes.push([key, state]);
  }

  /** Counts an item towards the length of the result. */
  #charge(item: KeyValue): KeyValue {
    this.#lengthLeft -= JSON.stringify(item).length;
    return item;
  }

  *#scan(range: KeyRange): Iterable<KeyValue> {
    const stored = this.#keys.scan(range);
    if (this.writes.length === 0) return yield* stored;
    for (const [key, item] of merged([this.#written.entries(range.from), byKey(stored)])) {
      if (!isInRange(range, key)) return;
      if (item !== null) yield item;
    }
  }
}

/** About the length of a step's result without its keys. */
const RESULT_LENGTH = 80;

function* byKey(items: Iterable<KeyValue>): Iterable<readonly [Bytes, KeyValue]> {
  for (const item of items) yield [item.key, item];
}

function isWithin(revision: number, bounds: Bounds | undefined): boolean {
  return bounds === undefined || (revision >= bounds[0] && revision <= bounds[1]);
}

function withoutValue(item: KeyValue): KeyValue {
  return { ...item, value: '', encoding: 'text' };
}
