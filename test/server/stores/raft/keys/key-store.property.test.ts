import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type KeyValue, rangeOfKey, rangeOfPrefix } from '../../../../../machines/register/values.ts';
import { INLINE_BYTES } from '../../../../../src/core/replica/raft/registers/key-items.ts';
import { keyOfName, nameOfKey } from '../../../../../src/core/replica/raft/registers/key-registers.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { runToEnd } from '../../../../../src/core/util/sliced.ts';
import { bytesToText, textToBytes } from '../../../../../src/core/wire/key-bytes.ts';
import { isStateItem } from '../../../../../src/core/wire/state-items.ts';
import type { KeyChange } from '../../../../../src/server/stores/raft/keys/history.ts';
import { planRecovery } from '../../../../../src/server/stores/raft/state/recovery-plan.ts';
import type { LoggedOperation } from '../../../../../src/server/wire/operations.ts';
import { SERVED_SHAPES } from '../../../../../src/server/wire/served-shapes.ts';
import { SERVED_ITEMS } from '../../../../../src/server/wire/state-items.ts';
import { type TransactionStep, transactionOf } from '../../../../../src/server/wire/transactions.ts';
import { MORE } from '../../../../support/more.ts';
import { createServerState, type ServerState } from '../../../support/served-state.ts';

const ALL = rangeOfPrefix('');
const LIMIT_BYTES = 8000;

function put(key: string, value: number | string, lease: string | null = null): TransactionStep {
  return { type: 'put', key, content: { value, encoding: null }, lease, returnsPrevious: false };
}

function apply(state: ServerState, op: LoggedOperation) {
  const number = state.appliedIndex + 1;
  const origin = { node: 'n1', incarnation: 1, floor: number };
  return state.apply(number, [{ term: 1, op, origin, number, bytes: 0 }])[0]?.outcome;
}

const key = fc.constantFrom('a', 'a\0', 'a\xff', 'ab', 'b', '\xc3\xa9');
const id = fc.constantFrom('1', '-7');
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc
      .tuple(
        key,
        fc.oneof(
          fc.nat(99),
          fc.nat(99).map((n) => `${n}`.padEnd(INLINE_BYTES)),
        ),
        fc.constantFrom(null, null, null, '1', '-7'),
      )
      .map((given) => put(...given)),
  },
  fc
    .oneof(key.map(rangeOfKey), key.map(rangeOfPrefix))
    .map((range): TransactionStep => ({ type: 'delete', range, returnsPrevious: true })),
);
const operation: fc.Arbitrary<LoggedOperation> = fc.oneof(
  { weight: 12, arbitrary: fc.array(step, { maxLength: 3 }).map((steps) => transactionOf(...steps)) },
  { weight: 3, arbitrary: id.map((id) => ({ type: 'lease', action: 'grant', id, ttlMs: 2000 }) as const) },
  id.map((id) => ({ type: 'lease', action: 'revoke', id }) as const),
  fc.constant({ type: 'purge', from: 0 } as const),
  fc.nat(40).map((revision) => ({ type: 'compact', revision }) as const),
);

/** Applies changes to a copy of the keys, and checks that each names the state that it has replaced. */
function replay(before: readonly KeyValue[], changes: Iterable<KeyChange>): KeyValue[] {
  const keys = new Map(before.map((item) => [item.key, item]));
  for (const { key, previous, current } of changes) {
    expect(previous).toEqual(keys.get(key) ?? null);
    if (current === null) keys.delete(key);
    else keys.set(key, current);
  }
  return [...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

it('the key history keeps all recent changes within its size limit, and is unchanged by restarts', async () => {
  const script = fc.array(fc.tuple(operation, fc.boolean()), { maxLength: 50, size: 'max' });
  const property = fc.property(script, (entries) => {
    const create = () => createServerState(LIMIT_BYTES);
    const [steady, disk] = [create(), new VolatileDisk()];
    let restarted = create();
    const states: KeyValue[][] = [[]];
    const watched: KeyChange[] = [];
    const send = (changes: readonly KeyChange[]) => watched.push(...changes);
    steady.stateMachine.keys.watches
      .open(ALL, 0, { needsPrevious: true, isReady: () => true, send, onCompacted: expect.unreachable })
      .resume();
    for (const [op, restarts] of entries) {
      expect(SERVED_SHAPES.isClientCommand(op)).toBe(true);
      const outcome = apply(steady, op);
      expect(apply(restarted, op)).toEqual(outcome);
      restarted.stateMachine.keys.validate();
      states.push([...steady.stateMachine.keys.scan(ALL)]);
      if (outcome?.type === 'error') expect(states.at(-1)).toEqual(states.at(-2));
      if (!restarts) continue;
      const { appliedIndex: index, membership } = restarted;
      disk.checkpoint({ index, term: 1, membership }, restarted.takeChanges(), () => {});
      restarted = create();
      restarted.restore(disk.openSnapshot()!);
    }
    const { keys, items } = restarted.stateMachine;
    const last = states.at(-1) ?? [];
    expect(replay([], watched)).toEqual(last);
    expect(keys.history.floor).toBe(steady.stateMachine.keys.history.floor);
    expect(keys.history.bytes).toBeLessThanOrEqual(LIMIT_BYTES);
    expect([...items.scan('replaced/')].length).toBeLessThanOrEqual(8);
    expect([...items.scan('')].filter((item) => !isStateItem(item, SERVED_ITEMS))).toEqual([]);
    for (const [revision, state] of [...states.entries()].slice(keys.history.floor)) {
      if (revision >= keys.history.oldestReadable) expect([...keys.scan(ALL, revision)]).toEqual(state);
      const changes = Array.from(keys.history.changesBetween(revision, keys.revision), (link) =>
        keys.history.read(link, true),
      );
      expect(replay(state, changes)).toEqual(last);
    }
    keys.history.clear(keys.revision);
    runToEnd(keys.apply({ type: 'purge', from: 0 }, restarted.appliedIndex + 1));
    const blocks = [...items.scan<string[]>('values/')];
    expect(
      blocks.flatMap(([, values]) => values.filter((value) => typeof value === 'string' && value !== '')),
    ).toHaveLength(last.filter(({ value }) => typeof value === 'string').length);
    const attached = runToEnd(keys.leases.list(() => true)).names.flatMap((lease) =>
      runToEnd(keys.leases.listKeys(lease, () => true)).names.map((key) => `${key} ${lease}`),
    );
    expect(attached.sort()).toEqual(
      last.flatMap(({ key, lease }) => (lease === null ? [] : `${key} ${lease}`)).sort(),
    );
  });
  await fc.assert(property, { numRuns: 40 * MORE });
});

it('a deletion that overflows the key history leaks no stored values', () => {
  const state = createServerState(LIMIT_BYTES);
  const value = 'x'.repeat(2 * INLINE_BYTES);
  apply(state, transactionOf(...Array.from({ length: 30 }, (_, i) => put(`k${i}`, value))));
  apply(state, transactionOf({ type: 'delete', range: ALL, returnsPrevious: false }));
  expect([state.stateMachine.keys.revision, state.stateMachine.keys.history.floor]).toEqual([2, 2]);
  apply(state, { type: 'compact', revision: 'all' });
  expect(['page/', 'values/'].flatMap((prefix) => [...state.items.scan(prefix)])).toEqual([]);
});

it('a transaction whose result would not fit into a message changes nothing', () => {
  const state = createServerState();
  const reads = Array<TransactionStep>(5).fill({ type: 'get', range: ALL, returns: 'values' });
  expect(apply(state, transactionOf(put('a', 'x'.repeat(1e6)), ...reads))).toMatchObject({
    reason: 'tooLarge',
  });
  expect([...state.stateMachine.keys.scan(ALL)]).toEqual([]);
});

it('a recovery renumbers the keys of a transaction, keeps their leases, and discards the history', () => {
  const state = createServerState(LIMIT_BYTES);
  const entry = { term: 1, op: transactionOf(put('a', 1, '7')), origin: null, number: 0, bytes: 0 };
  apply(state, { type: 'lease', action: 'grant', id: '7', ttlMs: 2000 });
  apply(state, entry.op);
  state.apply(
    3,
    planRecovery([entry], 1000).map((op) => ({ ...entry, op })),
  );
  expect([...state.stateMachine.keys.scan(ALL)]).toMatchObject([
    { written: state.stateMachine.revision, version: 1, lease: '7' },
  ]);
  expect(state.stateMachine.keys.history.floor).toBe(state.stateMachine.revision - 1);
});

it("the estimated size of a result includes reads, previous values and the transaction's own writes", () => {
  const state = createServerState();
  const value = 'x'.repeat(1e5);
  apply(state, transactionOf(put('a', value), put('b', value)));
  const read = { type: 'get', range: ALL, returns: 'values' } as const;
  const countValues = (...steps: TransactionStep[]) =>
    Math.round(state.stateMachine.keys.estimateResult(transactionOf(...steps)) / 1e5);
  expect(countValues(put('c', value), read, read)).toBe(6);
  expect(countValues({ ...read, limit: 1 }, { ...read, returns: 'count' })).toBe(1);
  expect(countValues({ type: 'delete', range: ALL, returnsPrevious: true })).toBe(2);
  expect(countValues(put('a', 1), { type: 'delete', range: ALL, returnsPrevious: false })).toBe(0);
  const writeOrRead = { ...transactionOf(put('c', value)), failure: [read] };
  expect(Math.round(state.stateMachine.keys.estimateResult(writeOrRead) / 1e5)).toBe(2);
});

it('a transaction may scan a range of any size, but not repeatedly', () => {
  const state = createServerState();
  const value = 'x'.repeat(1e6);
  for (let i = 0; i < 300; i += 1) apply(state, { type: 'write', key: `k${i}`, value, encoding: 'binary' });
  const sort = { field: 'value', isDescending: false } as const;
  const least: TransactionStep = { type: 'get', range: ALL, returns: 'keys', sort, limit: 1 };
  const differs = {
    range: ALL,
    field: 'value',
    operator: '!=',
    operand: { value: '', encoding: 'text' },
  } as const;
  const write = put('k0', 1);
  for (const op of [
    transactionOf(write, least, least),
    { ...transactionOf(write), compare: [differs, differs] },
  ])
    expect(apply(state, op)).toMatchObject({ reason: 'tooLarge' });
  expect(state.stateMachine.keys.revision).toBe(300);
  expect(apply(state, transactionOf(least, write))?.type).toBe('txn_ok');
});

it('every byte sequence and every string maps to a distinct key', async () => {
  const bytes = fc.oneof(
    fc.uint8Array(),
    fc.string({ unit: 'binary' }).map((text) => Buffer.from(text)),
  );
  const text = fc.string({
    unit: fc.constantFrom('a', 'é', '\ud83d', '\udcc3', '\udca9', '\ufeff', '\ufffd'),
  });
  const property = fc.property(bytes, text, (array, key) => {
    const given = Buffer.from(array).toString('latin1');
    expect(textToBytes(bytesToText(given))).toBe(given);
    expect(nameOfKey(bytesToText(given))).toBe(`kv/${given}`);
    expect(keyOfName(nameOfKey(key))).toBe(key);
  });
  await fc.assert(property);
});

it('encoding a text that mixes ASCII and other characters does not split it at every character', () => {
  const encode = vi.spyOn(TextEncoder.prototype, 'encode');
  onTestFinished(() => encode.mockRestore());
  const text = 'ä 😀'.repeat(2000);
  expect(textToBytes(text)).toBe(Buffer.from(text).toString('latin1'));
  expect(encode.mock.calls.length).toBeLessThan(10);
});
