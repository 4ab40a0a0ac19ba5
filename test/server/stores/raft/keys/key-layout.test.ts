import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  isInRange,
  type KeyContent,
  rangeOfKey,
  rangeOfPrefix,
} from '../../../../../machines/register/values.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import type { PageItem } from '../../../../../src/core/replica/raft/registers/pages.ts';
import { hashState } from '../../../../../src/core/replica/raft/state-hash.ts';
import { estimateSize, StateItems } from '../../../../../src/core/replica/raft/state-items.ts';
import type { SnapshotReader } from '../../../../../src/core/runtime/ports.ts';
import type { DurableDisk } from '../../../../../src/core/storage/durable-disk.ts';
import { Prng } from '../../../../../src/core/util/prng.ts';
import { runToEnd, SLICE_BUDGET } from '../../../../../src/core/util/sliced.ts';
import { encodeRecord } from '../../../../../src/core/wire/key-page.ts';
import { isStateItem } from '../../../../../src/core/wire/state-items.ts';
import { KeyStore } from '../../../../../src/server/stores/raft/keys/key-store.ts';
import { HASHED_PREFIXES } from '../../../../../src/server/stores/raft/state/served-state.ts';
import type { LoggedOperation, Stamps } from '../../../../../src/server/wire/operations.ts';
import { SERVED_ITEMS } from '../../../../../src/server/wire/state-items.ts';
import { type TransactionStep, transactionOf } from '../../../../../src/server/wire/transactions.ts';
import { CrashEngine } from '../../../../support/crash-engine.ts';
import { start } from '../../../../support/disk-model.ts';
import { MORE } from '../../../../support/more.ts';
import { createServerState, type ServerState } from '../../../support/served-state.ts';

/** How keys and values are laid out in pages and blocks, with enough of them to split, merge and purge. */

const ALL = rangeOfPrefix('');
const HISTORY_BYTES = 20_000;
const ENTRIES_PER_BATCH = 200;

/** A state on a disk with real records. */
class Replica {
  state: ServerState;
  readonly #historyBytes: number;
  readonly #engine = new CrashEngine();
  readonly #disk: DurableDisk<Uint8Array>;

  constructor(historyBytes = HISTORY_BYTES) {
    this.#historyBytes = historyBytes;
    this.state = createServerState(historyBytes);
    const result = start(this.#engine);
    this.#commitAll();
    this.#disk = result.opened?.disk as DurableDisk<Uint8Array>;
  }

  apply(op: LoggedOperation & Stamps) {
    const number = this.state.appliedIndex + 1;
    const entry = { term: 1, op, origin: { node: 'n1', incarnation: 1, floor: number }, number, bytes: 0 };
    this.#disk.write({
      type: 'persist',
      hardState: null,
      log: { from: number, entries: [{ ...entry, op: null }] },
    });
    // A write takes time in proportion to the records of its batch.
    if (number % ENTRIES_PER_BATCH === 0) {
      this.#disk.sync(() => {});
      this.#commitAll();
    }
    return this.state.apply(number, [entry])[0]?.outcome;
  }

  checkpoint({ restarts }: { readonly restarts: boolean }): SnapshotReader {
    const { appliedIndex: index, membership } = this.state;
    this.#disk.sync(() => {});
    this.#disk.checkpoint({ index, term: 1, membership }, this.state.takeChanges(), () => {});
    this.#commitAll();
    const reader = this.#disk.openSnapshot()!;
    if (restarts) {
      this.state = createServerState(this.#historyBytes);
      this.state.restore(reader);
    } else this.state.items.switchToCheckpoint(reader);
    return reader;
  }

  hash(): number {
    const items = this.state.items.freeze();
    const hash = runToEnd(hashState(items, HASHED_PREFIXES));
    items.close();
    return hash;
  }

  listStoredValues(): Json[] {
    const blocks = [...this.state.items.scan<Json[]>('values/')];
    return blocks.flatMap(([, values]) =>
      values.filter((value) => value !== '' && typeof value !== 'number'),
    );
  }

  #commitAll(): void {
    while (this.#engine.complete());
  }
}

function put(key: string, content: KeyContent): TransactionStep {
  return { type: 'put', key, content, lease: null, returnsPrevious: false };
}

function drawContent(prng: Prng): KeyContent {
  const length = prng.chance(0.005) ? 70_000 : prng.pick([0, 20, 200, 600, 3000]);
  const fill = (units: string) => `${prng.below(1e6)}`.padEnd(length, units);
  return prng.pick<() => KeyContent>([
    () => ({ value: fill('\0\xff"'), encoding: 'binary' }),
    () => ({ value: fill('é漢\ud800'), encoding: 'text' }),
    () => ({ value: { text: fill('😀'), list: [null, 1.5] }, encoding: null }),
    () => ({ value: Array(length >> 5).fill(1), encoding: null }),
    () => ({ value: fill('x'), encoding: null }),
  ])();
}

function drawKey(prng: Prng): string {
  const digits = `${prng.below(3000)}`;
  // Long common prefixes make small groups of pages.
  return digits.startsWith('1') ? `${digits.slice(0, 2)}/`.padEnd(1500, '\xff') + digits : digits;
}

function drawStep(prng: Prng): TransactionStep {
  if (prng.chance(0.8)) return put(drawKey(prng), drawContent(prng));
  const range = prng.chance(0.02) ? rangeOfPrefix(`${prng.below(30)}`) : rangeOfKey(drawKey(prng));
  return { type: 'delete', range, returnsPrevious: false };
}

it.each(Array.from({ length: MORE }, (_, i) => i + 1))(
  'a store keeps every key and value, in the same items whenever it restarts (seed %i)',
  (seed) => {
    const prng = new Prng(seed);
    const [steady, restarted] = [new Replica(), new Replica()];
    const model = new Map<string, KeyContent>();
    for (let entry = 1; entry <= 120; entry += 1) {
      const steps = Array.from({ length: prng.below(80) }, () => drawStep(prng));
      for (const step of steps) {
        if (step.type === 'put') model.set(step.key, step.content as KeyContent);
        if (step.type === 'delete')
          for (const key of model.keys()) if (isInRange(step.range, key)) model.delete(key);
      }
      if (entry > 1 && prng.chance(0.3)) restarted.checkpoint({ restarts: prng.chance(0.7) });
      for (const replica of [steady, restarted]) replica.apply(transactionOf(...steps));
      restarted.state.stateMachine.keys.validate();
      const range = rangeOfPrefix(`${prng.below(30)}`);
      const count = [...model.keys()].filter((key) => isInRange(range, key)).length;
      const query = restarted.state.stateMachine.keys.query(
        transactionOf({ type: 'get', range, returns: 'count' }),
      );
      expect(runToEnd(query), `entry ${entry}`).toMatchObject({ results: [{ count }] });
    }
    restarted.checkpoint({ restarts: true });
    const { keys, items } = restarted.state.stateMachine;
    const stored = [...keys.scan(ALL)].map(({ key, value, encoding }) => [key, { value, encoding }]);
    expect(JSON.stringify(stored)).toBe(JSON.stringify([...model].sort(([a], [b]) => (a < b ? -1 : 1))));
    expect([keys.count, restarted.hash()]).toEqual([model.size, steady.hash()]);
    expect([...items.scan('')].filter((item) => !isStateItem(item, SERVED_ITEMS))).toEqual([]);

    restarted.apply({ type: 'compact', revision: 'all' });
    for (let from: number | null = 0; from !== null;)
      from = restarted.apply({ type: 'purge', from })!.next as number | null;
    const largeValues = [...model.values()].filter(({ value }) => estimateSize(value) > 512);
    expect([restarted.listStoredValues().length, keys.unpurgedBytes]).toEqual([largeValues.length, 0]);
  },
);

it('a few keys with large values return their own values, however often the store becomes empty', async () => {
  const key = fc.constantFrom('a', 'b', 'c');
  const command = fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({ key, length: fc.constantFrom(600, 30_000, 70_000), isJson: fc.boolean() }),
    },
    { weight: 3, arbitrary: fc.record({ deletes: fc.constantFrom('a', 'b', '', '') }) },
    {
      weight: 3,
      arbitrary: fc.constantFrom('drop history', 'drop history', 'purge', 'checkpoint', 'restart'),
    },
  );
  const property = fc.property(fc.array(command, { maxLength: 30, size: 'max' }), (commands) => {
    const replica = new Replica();
    const model = new Map<string, Json>();
    for (const [i, command] of commands.entries()) {
      if (typeof command === 'string') {
        replica.apply(
          command === 'drop history'
            ? { type: 'compact', revision: 'all' }
            : command === 'purge'
              ? { type: 'purge', from: 0 }
              : transactionOf(),
        );
        if (command === 'checkpoint' || command === 'restart')
          replica.checkpoint({ restarts: command === 'restart' });
      } else if ('deletes' in command) {
        replica.apply(
          transactionOf({ type: 'delete', range: rangeOfPrefix(command.deletes), returnsPrevious: false }),
        );
        for (const key of model.keys()) if (key.startsWith(command.deletes)) model.delete(key);
      } else {
        const text = `value ${i}`.padEnd(command.length);
        model.set(command.key, command.isJson ? { text } : text);
        replica.apply({ type: 'write', key: command.key, value: model.get(command.key) as Json });
      }
      replica.state.stateMachine.keys.validate();
      for (const key of ['a', 'b', 'c'])
        expect(replica.state.readLocal(key).value).toEqual(model.get(key) ?? null);
    }
  });
  await fc.assert(property, { numRuns: 60 * MORE });
});

it('pages stay a third full while keys are deleted or their values shrink', () => {
  const prng = new Prng(1);
  const replica = new Replica();
  const keys = Array.from({ length: 4000 }, (_, i) => `key${10_000 + i}`);
  for (const key of keys) replica.apply({ type: 'write', key, value: 'x'.repeat(400) });
  for (const key of prng.shuffled(keys))
    replica.apply(
      prng.chance(0.6) ? { type: 'delete', key } : { type: 'write', key, value: 'x'.repeat(100) },
    );
  replica.state.stateMachine.keys.validate();
  const lengths = Array.from(replica.state.items.scan<PageItem>('page/'), ([, [, page]]) => page.length);
  expect(Math.min(...lengths)).toBeGreaterThan(2600);
});

it('a checkpoint is loaded in slices, while readers still see the earlier state', () => {
  const replica = new Replica(HISTORY_BYTES * 1000);
  for (let i = 0; i < 8000; i += 1)
    replica.apply({ type: 'write', key: `key${i}`, value: 'x'.repeat(i % 2 === 0 ? 600 : 400) });
  const reader = replica.checkpoint({ restarts: false });
  const receiver = createServerState(HISTORY_BYTES * 1000);
  let scannedCount = 0;
  const work = receiver.load({
    ...reader,
    *scan(prefix, from) {
      for (const item of reader.scan(prefix, from)) {
        scannedCount += 1;
        yield item;
      }
    },
  });
  const costs: number[] = [];
  for (const cost of work) {
    costs.push(cost);
    expect([
      receiver.appliedIndex,
      receiver.stateMachine.keys.count,
      receiver.readLocal('key0').value,
    ]).toEqual([0, 0, null]);
  }
  // Each item of the history, of the index and of the usage of blocks has a pause of its own.
  expect(costs.length).toBeGreaterThanOrEqual(scannedCount - 5);
  expect(Math.max(...costs)).toBeLessThan(SLICE_BUDGET / 4);
  expect([receiver.stateMachine.keys.count, receiver.stateMachine.keys.history.bytes]).toEqual([
    8000,
    replica.state.stateMachine.keys.history.bytes,
  ]);
  receiver.stateMachine.keys.validate();
});

it('overwritten values take at most about twice the space of the current ones', () => {
  const prng = new Prng(1);
  const replica = new Replica();
  const write = (key: string) => replica.apply({ type: 'write', key, value: 'x'.repeat(2000) });
  // Each block gets a value that is never overwritten, so none becomes empty.
  for (let i = 0; i < 6000; i += 1) write(i % 20 === 0 ? `cold${i}` : `hot${prng.below(300)}`);
  expect(replica.listStoredValues().length).toBeLessThan(2.1 * replica.state.stateMachine.keys.count);
});

it('a purge gathers the last values of many blocks, each of which would take a page of the database', () => {
  const replica = new Replica();
  const contentAt = (i: number) => (i % 60 === 0 ? { text: `${i}`.padEnd(700, 'é') } : `${i}`.padEnd(2100));
  const purge = () => {
    replica.apply({ type: 'compact', revision: 'all' });
    replica.apply({ type: 'purge', from: 0 });
    replica.checkpoint({ restarts: true });
    replica.state.stateMachine.keys.validate();
    expect(replica.state.stateMachine.keys.unpurgedBytes).toBe(0);
    return [...replica.state.items.scan<Json[]>('values/')].filter(([, values]) => estimateSize(values) > 600)
      .length;
  };
  for (let i = 0; i < 3000; i += 1)
    replica.apply({ type: 'write', key: i % 30 === 0 ? `${i}` : 'hot', value: contentAt(i) });
  expect(purge()).toBeLessThanOrEqual(5);
  // The remaining values move a second time.
  for (let i = 0; i < 3000; i += 30) if (i % 900 !== 0) replica.apply({ type: 'delete', key: `${i}` });
  expect(purge()).toBeLessThanOrEqual(2);
  for (let i = 0; i < 3000; i += 900) expect(replica.state.readLocal(`${i}`).value).toEqual(contentAt(i));
  replica.apply(transactionOf({ type: 'delete', range: ALL, returnsPrevious: false }));
  purge();
  expect([...replica.state.items.scan('values/')]).toEqual([]);
});

it('a value that moves in each purge leaves its new place only in its first block', () => {
  const replica = new Replica();
  // The second value begins like the first one does once it has moved.
  const values = [{ text: 'é'.repeat(600) }, '0'.repeat(600), 'x'.repeat(600)];
  for (const [i, value] of values.entries()) {
    replica.apply({ type: 'write', key: `cold/${i}`, value });
    for (let round = 0; round < 6; round += 1) {
      for (let j = 0; j < 40; j += 1) replica.apply({ type: 'write', key: 'hot', value: 'x'.repeat(600) });
      replica.apply({ type: 'delete', key: 'hot' });
      replica.apply({ type: 'compact', revision: 'all' });
      replica.apply({ type: 'purge', from: 0 });
      if (round % 2 === 0) replica.checkpoint({ restarts: true });
      replica.state.stateMachine.keys.validate();
      expect([...replica.state.items.scan('values/')].length).toBeLessThanOrEqual(i + 2);
    }
  }
  expect(values.map((_, i) => replica.state.readLocal(`cold/${i}`).value)).toEqual(values);
  replica.apply(transactionOf({ type: 'delete', range: ALL, returnsPrevious: false }));
  replica.apply({ type: 'compact', revision: 'all' });
  expect([...replica.state.items.scan('values/')]).toEqual([]);
});

it('a purge stops at the space that the leader allows, and says where to continue', () => {
  const replica = new Replica();
  const content = { value: 'x'.repeat(20_000), encoding: null };
  for (let i = 0; i < 30; i += 1) replica.apply(transactionOf(put(`${i % 3}/${i}`, content)));
  replica.apply(transactionOf({ type: 'delete', range: rangeOfPrefix('0/'), returnsPrevious: false }));
  replica.apply({ type: 'compact', revision: 'all' });
  const deletionLimit = replica.state.stateMachine.keys.deletedBytes.unsavedBytes + 100_000;
  expect(replica.apply({ type: 'purge', from: 0, deletionLimit })).toMatchObject({ next: 2 });
  expect(replica.listStoredValues()).toHaveLength(28);
  expect(replica.apply({ type: 'purge', from: 2 })).toMatchObject({ next: null });
  expect(replica.listStoredValues()).toHaveLength(20);
});

it('pages that deletions have thinned out are merged, and count towards the next checkpoint', () => {
  const replica = new Replica();
  const keys = Array.from({ length: 3000 }, (_, i) => `key${10_000 + i}`);
  for (const key of keys) replica.apply({ type: 'write', key, value: 'x'.repeat(100) });
  replica.checkpoint({ restarts: true });
  replica.apply({ type: 'write', key: 'key11000', value: 1 });
  expect(replica.state.stateMachine.keys.changedBytes).toBeGreaterThan(1000);
  for (const [i, key] of keys.entries()) if (i % 30 !== 0) replica.apply({ type: 'delete', key });
  expect([...replica.state.items.scan('page/')].length).toBeLessThan(30);
});

it('each page is in one group of the index when a group is removed or added', () => {
  const items = new StateItems();
  const keys = new KeyStore(items, 0, undefined, 1);
  for (let i = 1; i <= 500; i += 1) runToEnd(keys.apply({ type: 'write', key: `${1000 + i}`, value: 1 }, i));
  keys.flush();
  const [name] = [...items.scan('page-index/')][2] as readonly [string, Json];
  const key = name.slice('page-index/'.length).padEnd(4, '0');
  runToEnd(keys.apply({ type: 'delete', key }, 501));
  keys.flush();
  runToEnd(keys.load(items))();
  expect([items.get(name), keys.count]).toEqual([undefined, 499]);
  runToEnd(keys.apply({ type: 'write', key, value: 1 }, 502));
  keys.flush();
  runToEnd(keys.load(items))();
  expect([items.get(name), keys.count]).toEqual([expect.any(Array), 500]);
});

it('a follower refuses a page that is cut short, out of order, or has an impossible value', () => {
  const [a, b] = ['a', 'b'].map((key) => encodeRecord(key, [1, { n: 1 }, 1, 1])) as [string, string];
  const isPage = (page: string, start = '') =>
    isStateItem([`page/${start}`, [0, page] satisfies PageItem], SERVED_ITEMS);
  expect(isPage(a + b)).toBe(true);
  const truncated = Array.from({ length: b.length - 1 }, (_, i) => a + b.slice(0, i + 1));
  const binary = encodeRecord('a', [1, '漢', 1, 1, null, 'binary']);
  expect([...truncated, b + a, a + a, a.replace('{', '['), binary].filter((page) => isPage(page))).toEqual(
    [],
  );
  expect(isPage(a + b, 'b')).toBe(false);
});
