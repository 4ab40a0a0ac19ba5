/** A large revision put every watch behind, and each then compared its range with every change in the history. */

import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { isInRange, type KeyRange, rangeOfKey, rangeOfPrefix } from '../../../machines/register/values.ts';
import { StateItems } from '../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { HISTORY_BYTES, type KeyChange } from '../../../src/server/stores/raft/keys/history.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';

const JOBS = rangeOfPrefix('jobs/');
const JOB_KEYS = Array.from({ length: 3000 }, (_, i) => `jobs/${i}`);

function createStore(names: readonly string[], historyBytes = HISTORY_BYTES) {
  const keys = new KeyStore(new StateItems(), historyBytes);
  const turns: (() => void)[] = [];
  for (const slicer of [keys.watches.backlogSlicer, keys.watches.deliverySlicer])
    slicer.pace({ defer: (run) => turns.push(run), nowMs: () => 0 });
  const apply = (op: Parameters<KeyStore['apply']>[0]) => runToEnd(keys.apply(op, keys.revision + 1));
  const write = (key: string) => apply({ type: 'write', key, value: 1 });
  for (const name of names) write(name);
  return {
    write,
    deleteJobs: () => apply(transactionOf({ type: 'delete', range: JOBS, returnsPrevious: false })),
    watch(range: KeyRange, after = keys.revision) {
      const seen: string[] = [];
      const send = (changes: readonly KeyChange[]) => seen.push(...changes.map(({ key }) => key));
      const onCompacted = vi.fn();
      keys.watches.open(range, after, { isReady: () => true, send, onCompacted }).resume();
      return { seen, onCompacted };
    },
    settle() {
      while (turns.length > 0) turns.shift()?.();
    },
  };
}

it('watches of other keys get a write at once, while many watches process a deletion', () => {
  const store = createStore(JOB_KEYS);
  const busy = Array.from({ length: 20 }, () => store.watch(JOBS));
  const others = [store.watch(rangeOfKey('config/a')), store.watch(rangeOfPrefix('config/'))];
  store.deleteJobs();
  store.write('config/a');
  expect(others.map(({ seen }) => seen)).toEqual([['config/a'], ['config/a']]);
  store.settle();
  for (const { seen } of busy) expect(seen).toHaveLength(JOB_KEYS.length);
});

it('a large deletion, which cannot pause at its end, compares few of its keys with other watches', () => {
  const store = createStore(JOB_KEYS, 4000);
  const readStart = vi.fn(() => 'locks/');
  store.watch(Object.defineProperty(rangeOfPrefix('locks/'), 'from', { get: readStart }));
  store.deleteJobs();
  expect(readStart.mock.calls.length).toBeLessThan(JOB_KEYS.length / 10);
});

it.each([0, 200])(
  'a deletion that overflows the history ends only the watches of its range (%i more)',
  (count) => {
    const store = createStore(JOB_KEYS.slice(0, 100), 4000);
    for (let i = 0; i < count; i += 1) store.watch(rangeOfKey(`locks/${i}`));
    const watches = [JOBS, rangeOfKey('jobs/99'), rangeOfKey('config/a')].map((range) => store.watch(range));
    store.deleteJobs();
    store.write('config/a');
    expect(watches.map(({ onCompacted }) => onCompacted.mock.calls.length)).toEqual([1, 1, 0]);
    expect(watches.map(({ seen }) => seen)).toEqual([[], [], ['config/a']]);
  },
);

it('a watch that starts in the past compares its range with few other keys', () => {
  const store = createStore(['config/a', ...JOB_KEYS]);
  const readStart = vi.fn(() => 'config/');
  const { seen } = store.watch(
    Object.defineProperty(rangeOfPrefix('config/'), 'from', { get: readStart }),
    0,
  );
  store.settle();
  expect(seen).toEqual(['config/a']);
  expect(readStart.mock.calls.length).toBeLessThan(JOB_KEYS.length / 10);
});

it('a watch that starts in the past gets exactly the changes of its range, in order', async () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '\0'), minLength: 1, maxLength: 2 });
  const range = fc.oneof(fc.record({ from: key, to: fc.option(key) }), key.map(rangeOfKey));
  await fc.assert(
    fc.property(
      fc.array(key, { minLength: 30, maxLength: 40 }),
      range,
      fc.nat(30),
      (names, watched, skipped) => {
        const store = createStore(names, 12_000);
        const { seen } = store.watch(watched, 1 + skipped);
        store.settle();
        expect(seen).toEqual(names.slice(skipped).filter((name) => isInRange(watched, name)));
      },
    ),
  );
});
