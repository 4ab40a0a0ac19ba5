import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ERROR } from '../../../../../machines/error-codes.ts';
import type { CasOperation } from '../../../../../machines/operations.ts';
import type { Entry, Origin } from '../../../../../machines/raft/events.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import { nameOfKey } from '../../../../../src/core/replica/raft/registers/key-registers.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import type { ExpireKeysOperation, KeyWriteOperation } from '../../../../../src/server/wire/operations.ts';
import { canonicalJson } from '../../../../../src/tools/histories/json.ts';
import { createServerState } from '../../../support/served-state.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 9 });

const keys = fc.constantFrom<Json>('x', 1, '1', { a: 1, b: 2 }, { b: 2, a: 1 });
const values = fc.constantFrom<Json>(null, 0, 1, '1', { a: [1] });
/** Sometimes only if the key was last written at a certain index, and sometimes under a name. */
const conditions = {
  ifIndex: fc.integer({ min: 0, max: 4 }),
  idempotencyKey: fc.record({
    clientId: fc.constantFrom('a', 'b'),
    number: fc.integer({ min: 0, max: 3 }),
    ackedBelow: fc.integer({ min: 0, max: 2 }),
  }),
};
type KeyOperation = CasOperation | KeyWriteOperation | ExpireKeysOperation;

const operations: fc.Arbitrary<KeyOperation> = fc.oneof(
  fc.record(
    { type: fc.constant('write' as const), key: keys, value: values, ...conditions },
    { requiredKeys: ['type', 'key', 'value'] },
  ),
  fc.record(
    { type: fc.constant('delete' as const), key: keys, ...conditions },
    { requiredKeys: ['type', 'key'] },
  ),
  fc.record({ type: fc.constant('expire_keys' as const), minute: fc.integer({ min: 0, max: 3 }) }),
  fc.record({
    type: fc.constant('cas' as const),
    key: keys,
    from: values,
    to: values,
    createIfNotExists: fc.boolean(),
  }),
);
const origins: fc.Arbitrary<Origin> = fc.record({
  node: fc.constantFrom('n1', 'n2'),
  incarnation: fc.constant(1),
  floor: fc.constant(1),
});
const entries: fc.Arbitrary<Entry[]> = fc.array(
  fc.record({
    term: fc.constant(1),
    op: fc.option(operations),
    origin: origins,
    number: fc.integer({ min: 1, max: 6 }),
    bytes: fc.constant(10),
  }),
  { maxLength: 30 },
);

type Named = { readonly index: number; readonly result: string; readonly request: string };

/** The reference for the registers: plain maps, and a plain reading of the rules. */
class Reference {
  readonly store = new Map<string, readonly [written: number, value: Json]>();
  readonly #series = new Map<string, { index: number; floor: number; readonly named: Map<number, Named> }>();

  /** Returns the index and the outcome. */
  operate(op: KeyOperation, index: number): string {
    // Records last longer than these logs.
    if (op.type === 'expire_keys') return `${index} expire_keys_ok`;
    if (op.type === 'cas' || op.idempotencyKey === undefined) return this.#change(op, index);
    const { idempotencyKey, ...rest } = op;
    const series = this.#series.get(idempotencyKey.clientId) ?? {
      index,
      floor: 0,
      named: new Map<number, Named>(),
    };
    const request = canonicalJson(rest as unknown as Json);
    const earlier = series.named.get(idempotencyKey.number);
    if (earlier !== undefined)
      return earlier.request === request ? earlier.result : `${index} error ${ERROR.abort}`;
    if (idempotencyKey.number < series.floor) return `${index} error ${ERROR.abort}`;
    const result = this.#change(op, index);
    if (idempotencyKey.number === 0 && idempotencyKey.ackedBelow === 0 && result.includes('error'))
      return result;
    this.#series.set(idempotencyKey.clientId, series);
    series.index = index;
    series.named.set(idempotencyKey.number, { index, result, request });
    series.floor = Math.max(series.floor, idempotencyKey.ackedBelow);
    for (const number of series.named.keys()) if (number < series.floor) series.named.delete(number);
    return result;
  }

  #change(op: Exclude<KeyOperation, ExpireKeysOperation>, index: number): string {
    const key = canonicalJson(op.key);
    const [written, value] = this.store.get(key) ?? [0, undefined];
    if (op.type === 'cas') {
      if (value === undefined && !op.createIfNotExists) return `${index} error ${ERROR.keyDoesNotExist}`;
      if (value !== undefined && canonicalJson(value) !== canonicalJson(op.from)) {
        return `${index} error ${ERROR.preconditionFailed}`;
      }
      this.store.set(key, [index, op.to]);
      return `${index} cas_ok`;
    }
    if (op.ifIndex !== undefined && op.ifIndex !== written)
      return `${index} error ${ERROR.preconditionFailed}`;
    if (op.type === 'delete') this.store.delete(key);
    else this.store.set(key, [index, op.value]);
    return `${index} ${op.type}_ok`;
  }
}

describe('the registers', () => {
  it('behave like a map, and apply each request once, however often it is in the log', async () => {
    await fc.assert(
      fc.property(entries, (log) => {
        const registers = createServerState();
        const reference = new Reference();
        const applied = new Set<string>();
        for (const [i, entry] of log.entries()) {
          const results = registers.apply(i + 1, [entry]);
          const { op, origin, number } = entry;
          const name = `${origin?.node} ${number}`;
          if (op === null || op.type === 'members' || applied.has(name)) {
            expect(results).toEqual([]);
            continue;
          }
          applied.add(name);
          const { outcome, index } = results[0] ?? expect.fail('an operation was not answered');
          const said = outcome.type === 'error' ? `error ${outcome.code}` : outcome.type;
          expect(`${index} ${said}`).toBe(reference.operate(op as KeyOperation, i + 1));
          if (!('key' in op)) continue;
          const stored = reference.store.get(canonicalJson(op.key));
          const expected = stored === undefined ? { value: null } : { value: stored[1], written: stored[0] };
          expect(registers.readLocal(op.key)).toEqual({ type: 'read_ok', ...expected });
        }
        const named = [...reference.store].map(
          ([key, stored]) => [nameOfKey(JSON.parse(key)), stored] as const,
        );
        expect(registers.stateMachine.keyTable.listValues()).toEqual(new Map(named));
      }),
    );
  });

  it('are the same after a checkpoint, however many were taken', async () => {
    await fc.assert(
      fc.property(entries, fc.integer({ min: 1, max: 7 }), (log, size) => {
        const registers = createServerState();
        let restored = createServerState();
        const disk = new VolatileDisk();
        for (const [i, entry] of log.entries()) {
          const index = i + 1;
          expect(restored.apply(index, [entry])).toEqual(registers.apply(index, [entry]));
          if (index % size !== 0) continue;
          disk.checkpoint(
            { index, term: 1, membership: registers.membership },
            registers.takeChanges(),
            () => {},
          );
          restored = createServerState();
          restored.restore(disk.openSnapshot()!);
        }
        expect(restored.stateMachine.keyTable.listValues()).toEqual(
          registers.stateMachine.keyTable.listValues(),
        );
      }),
    );
  });

  it('reach the same state however the log is split into batches', async () => {
    await fc.assert(
      fc.property(entries, fc.integer({ min: 1, max: 7 }), (log, size) => {
        const [whole, pieces] = [createServerState(), createServerState()];
        const results = whole.apply(1, log);
        const parts = [];
        for (let from = 0; from < log.length; from += size) {
          parts.push(...pieces.apply(from + 1, log.slice(from, from + size)));
        }
        expect(parts).toEqual(results);
        expect(pieces.stateMachine.keyTable.listValues()).toEqual(whole.stateMachine.keyTable.listValues());
      }),
    );
  });
});
