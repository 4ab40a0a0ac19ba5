import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { membershipOf } from '../../../machines/raft/membership.ts';
import type { StateItem } from '../../../machines/raft/types.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { SnapshotReader } from '../../../src/core/runtime/ports.ts';
import { VolatileDisk } from '../../../src/core/storage/volatile-disk.ts';
import { toChanges } from '../../support/disk-model.ts';

const at = (index: number) => ({ index, term: 1, membership: membershipOf(['n1']) });

/** Reads a whole snapshot in chunks of about this size. */
function readAll(reader: SnapshotReader, maxBytes: number): StateItem[] {
  const all: StateItem[] = [];
  for (let after: string | null = null; ;) {
    const { items, next } = reader.read(after, maxBytes);
    expect(items.length > 0 || next === null).toBe(true);
    all.push(...items);
    if (next === null) return all;
    expect(next).toBe(items.at(-1)?.[0]);
    after = next;
  }
}

const key = fc.constantFrom(
  'key/"a"',
  'key/"b"',
  'key/1',
  'key/{"a":1}',
  'key/"ä"',
  'key/"\ud83d\ude00"',
  'origin/n1',
);
const value = fc.constantFrom<Json>(null, 0, 'x', [1, { a: null }], 'long '.repeat(20));
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('checkpoint' as const),
      items: fc.array(fc.tuple(key, value), { maxLength: 4 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      do: fc.constant('install' as const),
      items: fc.array(fc.tuple(key, value), { maxLength: 4 }),
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('open' as const) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('close' as const) }) },
);

describe('an in-memory disk', () => {
  it('shows each reader the checkpoint that was current at its start, in order, whatever is written later', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), fc.integer({ min: 1, max: 200 }), (steps, maxBytes) => {
        const disk = new VolatileDisk();
        let state = new Map<string, Json>();
        let index = 0;
        const open: {
          readonly reader: SnapshotReader;
          readonly index: number;
          readonly state: StateItem[];
        }[] = [];
        for (const one of steps) {
          if (one.do === 'checkpoint') {
            index += 1;
            state = new Map([...state, ...one.items]);
            let isDone = false;
            disk.checkpoint(at(index), toChanges(one.items), () => {
              isDone = true;
            });
            expect(isDone).toBe(true);
          }
          if (one.do === 'install') {
            index += 1;
            const checkpoint = at(index);
            state = new Map(one.items);
            let after: string | null = null;
            for (const item of [...state]) {
              disk.write({ type: 'snapshot.stage', checkpoint, after, items: [item], next: item[0] });
              after = item[0];
            }
            if (after === null)
              disk.write({ type: 'snapshot.stage', checkpoint, after, items: [], next: null });
            disk.write({ type: 'snapshot.install', checkpoint });
          }
          if (one.do === 'open') {
            const reader = disk.openSnapshot();
            expect(reader?.checkpoint.index ?? 0).toBe(index);
            const sorted = [...state].sort(([a], [b]) => (a < b ? -1 : 1));
            if (reader !== null) open.push({ reader, index, state: sorted });
          }
          if (one.do === 'close') open.shift()?.reader.close();
          for (const { reader, state: expected } of open) expect(readAll(reader, maxBytes)).toEqual(expected);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('stores only checkpoints, and completes every sync at once', () => {
    const disk = new VolatileDisk();
    disk.write({ type: 'persist', hardState: { term: 1, votedFor: 'n1' }, log: { from: 1, entries: [] } });
    disk.write({ type: 'store', changes: [['l"a"', '[1]']], counters: {} });
    const told: unknown[] = [];
    disk.sync((failure) => told.push(failure));
    expect(told).toEqual([null]);
    expect(disk.openSnapshot()).toBe(null);
  });
});
