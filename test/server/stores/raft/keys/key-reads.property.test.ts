import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { membershipOf } from '../../../../../machines/raft/membership.ts';
import {
  isInRange,
  type KeyValue,
  rangeOfKey,
  rangeOfPrefix,
} from '../../../../../machines/register/values.ts';
import { INLINE_BYTES } from '../../../../../src/core/replica/raft/registers/key-items.ts';
import { StateItems } from '../../../../../src/core/replica/raft/state-items.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { advance, runToEnd, type Sliced } from '../../../../../src/core/util/sliced.ts';
import { HISTORY_BYTES } from '../../../../../src/server/stores/raft/keys/history.ts';
import { KeyStore } from '../../../../../src/server/stores/raft/keys/key-store.ts';
import {
  type ReadStep,
  type TransactionStep,
  transactionOf,
} from '../../../../../src/server/wire/transactions.ts';

const ALL = rangeOfPrefix('');
const PAGE_KEYS = 4;

type Operation = Parameters<KeyStore['apply']>[0];

function put(key: string, digit = 0): TransactionStep {
  const value = `${digit}`.padEnd(digit % 2 === 0 ? INLINE_BYTES : 0);
  return { type: 'put', key, content: { value, encoding: 'text' }, lease: null, returnsPrevious: false };
}

/** A store that counts the records which it reads from its disk. */
class Store {
  readonly items = new StateItems();
  readonly keys: KeyStore;
  readonly namesRead: string[] = [];
  readonly #disk = new VolatileDisk();
  #index = 1;

  constructor(historyBytes = HISTORY_BYTES) {
    this.keys = new KeyStore(this.items, historyBytes, undefined, PAGE_KEYS);
  }

  begin(op: Operation): Sliced<unknown> {
    return this.keys.apply(op, ++this.#index);
  }

  write(...steps: TransactionStep[]): void {
    runToEnd(this.keys.apply(transactionOf(...steps), ++this.#index));
  }

  compact(revision: number | 'all' = this.keys.revision): void {
    runToEnd(this.keys.apply({ type: 'compact', revision }, ++this.#index));
  }

  /** Writes a checkpoint, and forgets everything else, as after a snapshot. */
  reload(): void {
    const checkpoint = { index: ++this.#index, term: 1, membership: membershipOf([]) };
    this.keys.flush();
    this.#disk.checkpoint(checkpoint, this.items.takeChanges(), () => {});
    const reader = this.#disk.openSnapshot()!;
    const { namesRead } = this;
    this.items.reset({
      ...reader,
      get(name) {
        namesRead.push(name);
        return reader.get(name);
      },
      getElement(name, position) {
        namesRead.push(name);
        return reader.getElement(name, position);
      },
      *scan(prefix, from) {
        for (const item of reader.scan(prefix, from)) {
          namesRead.push(item[0]);
          yield item;
        }
      },
    });
    runToEnd(this.keys.load(this.items))();
    namesRead.length = 0;
  }

  /** Runs work, and returns the most records that it has read between two pauses. */
  measureLongestStep(work: Sliced<unknown>): number {
    let longest = 0;
    for (let isDone = false; !isDone;) {
      const before = this.namesRead.length;
      isDone = work.next().done === true;
      longest = Math.max(longest, this.namesRead.length - before);
    }
    return longest;
  }
}

function fill(count: number): Store {
  const store = new Store();
  for (let i = 0; i < count; i += 1) store.write(put(`k${i}`));
  store.reload();
  return store;
}

const key = fc.string({ unit: fc.constantFrom('a', 'b', 'c', '\0', '\xff'), minLength: 1, maxLength: 2 });
const range = fc.oneof(
  fc.record({ from: key, to: fc.option(key) }),
  key.map(rangeOfPrefix),
  key.map(rangeOfKey),
  fc.constant(ALL),
);
const write = fc.oneof(
  { weight: 15, arbitrary: fc.tuple(key, fc.nat(9)).map((given) => put(...given)) },
  range.map((range): TransactionStep => ({ type: 'delete', range, returnsPrevious: false })),
);
const writes = fc.array(fc.tuple(fc.array(write, { maxLength: 8 }), fc.boolean()), { minLength: 2 });
const read: fc.Arbitrary<ReadStep> = fc.record(
  {
    type: fc.constant('get'),
    range,
    returns: fc.constantFrom('values', 'keys', 'count'),
    limit: fc.nat(6),
    sort: fc.record({
      field: fc.constantFrom('key', 'value', 'created', 'version'),
      isDescending: fc.boolean(),
    }),
  },
  { requiredKeys: ['type', 'range', 'returns'] },
);

function evaluate(state: readonly KeyValue[], { range, returns, limit, sort }: ReadStep) {
  const all = state.filter(({ key }) => isInRange(range, key));
  if (returns === 'count') return { items: [], count: all.length, hasMore: false };
  const rank = (item: KeyValue) => item[sort?.field ?? 'key'] as string;
  all.sort((a, b) => (sort?.isDescending ? -1 : 1) * (Number(rank(a) > rank(b)) - Number(rank(a) < rank(b))));
  const items = all.slice(0, limit).map((item) => (returns === 'keys' ? { ...item, value: '' } : item));
  return { items, count: all.length, hasMore: items.length < all.length };
}

it('a read returns the state at its revision, whatever is written between its slices', async () => {
  const reads = fc.array(fc.tuple(read, fc.nat()), { minLength: 3 });
  const property = fc.property(writes, reads, writes, (before, asked, during) => {
    const store = new Store();
    const apply = ([steps, reloads]: [TransactionStep[], boolean]) => {
      store.write(...steps);
      if (reloads) store.reload();
      store.keys.validate();
      return { revision: store.keys.revision, state: [...store.keys.scan(ALL)] };
    };
    const past = before.map(apply);
    const cases = asked.map(([step, n]) => ({
      step,
      ...past.at(n % 2 ? -1 : n % past.length)!,
    }));
    const work = store.keys.query(
      transactionOf(...cases.map(({ step, revision }) => ({ ...step, revision }))),
    );
    for (const entry of during.slice(0, asked.length)) {
      advance(work, 3);
      apply(entry);
    }
    expect(runToEnd(work)).toMatchObject({ results: cases.map(({ state, step }) => evaluate(state, step)) });
  });
  await fc.assert(property);
});

describe.each([
  ['in memory', HISTORY_BYTES, false],
  ['in a checkpoint', HISTORY_BYTES, true],
  ['too many for the history', 500, true],
])('with keys that are %s', (_, historyBytes, isSaved) => {
  const names = [...'abcdefghij'];
  const list = { type: 'get', range: ALL, returns: 'values' } as const;
  const remove = { type: 'delete', range: { from: 'b', to: 'j' }, returnsPrevious: true } as const;

  /** The reads that do not pause. */
  function readAtOnce({ keys }: Store) {
    return {
      revision: keys.revision,
      values: names.map((key) => keys.read({ type: 'read', key }, 0)),
      scan: [...keys.scan(ALL)],
      lease: keys.read({ type: 'read_lease', id: '1' }, 0),
      leases: keys.leases.count,
      estimate: keys.estimateResult(transactionOf(list)),
    };
  }

  /** Begins the reads that pause. Each of the returned functions finishes one. */
  function beginReads({ keys }: Store) {
    const compare = [{ range: ALL, field: 'version', operator: '=', operand: 1 }] as const;
    const reads: Sliced<unknown>[] = [
      keys.query(
        transactionOf(
          list,
          { ...list, returns: 'count' },
          ...names.map((key) => ({ ...list, range: rangeOfKey(key) })),
        ),
      ),
      keys.query(transactionOf({ ...list, revision: keys.revision })),
      keys.query({ ...transactionOf({ ...list, returns: 'keys', limit: 2 }), compare }),
      keys.leases.list(() => true),
      keys.leases.listKeys('1', () => true),
    ];
    if (historyBytes === HISTORY_BYTES)
      reads.push(keys.query(transactionOf({ ...list, revision: 7, limit: 3 })));
    return reads.map((work) => {
      const first = work.next();
      return () => (first.done ? first.value : runToEnd(work));
    });
  }

  it.each<[string, Operation]>([
    ['a deletion', transactionOf(remove)],
    ['one put', transactionOf(list, put('z'))],
    ['two updates', transactionOf(put('a', 2), put('b', 3))],
    ['a mixed transaction', transactionOf(put('a', 1), remove, ...names.map((key) => put(`z${key}`)), list)],
    ['a revocation', { type: 'lease', action: 'revoke', id: '1' }],
    ['an expiry', { type: 'lease', action: 'expire', id: '1' }],
  ])('no kind of read sees a part of %s, at any of its pauses', (_, op) => {
    const [store, unread] = [new Store(historyBytes), new Store(historyBytes)];
    for (const one of [store, unread]) {
      runToEnd(one.begin({ type: 'lease', action: 'grant', id: '1', ttlMs: 5000 }));
      for (const [i, key] of names.entries()) one.write({ ...put(key, i), lease: '1' } as TransactionStep);
      runToEnd(one.begin({ type: 'renew_leases', ids: [], nowMs: 6000 }));
      if (isSaved) one.reload();
    }
    const finish = (reads: readonly (() => unknown)[]) => reads.map((read) => read());
    const readAll = (one: Store) => ({ atOnce: readAtOnce(one), sliced: finish(beginReads(one)) });
    const before = readAll(store);
    const pauses = Array.from(store.begin(op), (_, pause) => {
      expect(readAll(store), `pause ${pause}`).toEqual(before);
      const sink = { isReady: () => true, send: vi.fn(), onCompacted: vi.fn() };
      store.keys.watches.open(ALL, before.atOnce.revision, sink).resume();
      expect(sink.send).not.toHaveBeenCalled();
      expect(store.keys.history.oldestReadable).toBeLessThanOrEqual(before.atOnce.revision);
      return { sink, reads: beginReads(store) };
    });
    expect(pauses.length).toBeGreaterThan(1);

    // The reads have left nothing in a cache.
    runToEnd(unread.begin(op));
    expect(readAll(store)).toEqual(readAll(unread));
    const expected = { isReady: () => true, send: vi.fn(), onCompacted: vi.fn() };
    unread.keys.watches.open(ALL, before.atOnce.revision, expected).resume();
    expect(expected.send.mock.calls.length + expected.onCompacted.mock.calls.length).toBe(1);
    for (const { sink, reads } of pauses) {
      expect(finish(reads)).toEqual(before.sliced);
      expect(sink.send.mock.calls).toEqual(expected.send.mock.calls);
      expect(sink.onCompacted.mock.calls).toEqual(expected.onCompacted.mock.calls);
    }
  });
});

it('a read of the past is refused if the history drops that revision between its slices', () => {
  const store = fill(10);
  const { revision } = store.keys;
  store.write(put('k0', 2), put('k9', 2));
  const work = store.keys.query(transactionOf({ type: 'get', range: ALL, returns: 'values', revision }));
  work.next();
  work.next();
  store.compact();
  expect(runToEnd(work)).toMatchObject({ reason: 'compacted' });
});

it('a count reads few keys, and neither a key list nor a deletion reads values', () => {
  const store = fill(300);
  const count = { type: 'get', range: { from: 'k1', to: 'k8' }, returns: 'count' } as const;
  runToEnd(store.keys.query(transactionOf(count, { ...count, returns: 'keys', limit: 1 })));
  expect(store.namesRead.length).toBeLessThan(60);
  runToEnd(store.keys.query(transactionOf({ ...count, returns: 'keys' })));
  store.write({ type: 'delete', range: ALL, returnsPrevious: false });
  expect(store.namesRead.filter((name) => name.startsWith('values/'))).toEqual([]);
});

it('long lists, sorts and comparisons yield often, even while they skip deleted keys', () => {
  const store = fill(1000);
  const list = { type: 'get', range: ALL, returns: 'values' } as const;
  const transaction = {
    ...transactionOf(list, { ...list, sort: { field: 'value', isDescending: true } }),
    compare: [{ range: ALL, field: 'version', operator: '<', operand: 2 }],
  } as const;
  expect(store.measureLongestStep(store.keys.query(transaction))).toBeLessThan(300);
  store.write({ type: 'delete', range: ALL, returnsPrevious: false });
  expect(store.measureLongestStep(store.keys.query(transaction))).toBeLessThan(300);
});

it('a watch gets a large revision in several batches, of which all but the last are marked as incomplete', () => {
  const store = fill(1500);
  const turns: (() => void)[] = [];
  const send = vi.fn();
  const listSent = () => send.mock.calls.flatMap(([changes]) => changes);
  const drain = () => {
    for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) {
      const before = listSent().length;
      turn();
      expect(listSent().length - before).toBeLessThan(400);
    }
  };
  for (const slicer of [store.keys.watches.backlogSlicer, store.keys.watches.deliverySlicer])
    slicer.pace({ defer: (run) => turns.push(run), nowMs: () => 0 }, 50);
  store.keys.watches.open(ALL, 0, { isReady: () => true, send, onCompacted: expect.unreachable }).resume();
  expect(send).not.toHaveBeenCalled();
  drain();
  expect(listSent()).toHaveLength(1500);
  for (let i = 0; i < 1000; i += 1) store.write(put(`more${i}`, 1));
  drain();
  send.mockClear();
  store.write({ type: 'delete', range: ALL, returnsPrevious: false });
  drain();
  expect(listSent()).toHaveLength(2500);
  expect(send.mock.calls.map(([, hasMore]) => hasMore)).toEqual([...Array(9).fill(true), false]);
});

it('a watch gets the latest revision if the history frees its values between two slices', () => {
  const store = fill(20);
  const turns: (() => void)[] = [];
  const sink = { needsPrevious: true, isReady: () => true, send: vi.fn(), onCompacted: expect.unreachable };
  store.items.onCorruption = vi.fn();
  store.write({ type: 'delete', range: ALL, returnsPrevious: false });
  store.keys.watches.backlogSlicer.pace({ defer: (run) => turns.push(run), nowMs: () => 0 }, 8);
  store.keys.watches.open(ALL, store.keys.revision - 1, sink).resume();
  store.compact('all');
  for (const turn of turns) turn();
  expect(store.items.onCorruption).not.toHaveBeenCalled();
  expect(sink.send.mock.calls.flatMap(([changes]) => changes)).toHaveLength(20);
});

it.each([false, true])(
  'a transaction at the scan limit has the same outcome with or without a checkpoint (checkpoint: %s)',
  (isSaved) => {
    const store = fill(1);
    // Each comparison of this value counts as 1 MiB.
    const content = { value: 'x'.repeat(2 ** 20 - 502), encoding: 'binary' } as const;
    store.write({ type: 'put', key: 'large', content, lease: null, returnsPrevious: false });
    store.write({ type: 'delete', range: rangeOfKey('k0'), returnsPrevious: false });
    if (isSaved) store.reload();
    const { revision } = store.keys;
    const transaction = {
      ...transactionOf(put('k0'), { type: 'get', range: rangeOfPrefix('k'), returns: 'keys', revision }),
      compare: Array(257).fill({
        range: rangeOfKey('large'),
        field: 'value',
        operator: '=',
        operand: content,
      }),
    };
    expect(runToEnd(store.keys.apply(transaction, 99)).type).toBe('txn_ok');
  },
);
