import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Checkpoint, StateItem } from '../../../machines/raft/types.ts';
import type { Json } from '../../../machines/util/json.ts';
import { StateItems, walkItems } from '../../../src/core/replica/raft/state-items.ts';
import type { SnapshotReader } from '../../../src/core/runtime/ports.ts';
import type { DurableDisk } from '../../../src/core/storage/durable-disk.ts';
import { ChecksumCodec } from '../../../src/core/storage/records.ts';
import { decodeBytes } from '../../../src/core/wire/packing.ts';
import { CrashEngine } from '../../support/crash-engine.ts';
import { start, toChanges } from '../../support/disk-model.ts';
import { MORE } from '../../support/more.ts';

const at = (index: number): Checkpoint => ({
  index,
  term: 1,
  membership: { voters: ['a'], outgoing: [], learners: [] },
});
/** More items than fit into one commit. */
const MANY = 300;
const items = (value: Json, from = 0, to = MANY): StateItem[] =>
  Array.from({ length: to - from }, (_, i) => [`item ${from + i}`, value]);

function finish(engine: CrashEngine): void {
  for (let i = 0; i < 1000 && engine.complete(); i += 1);
}

function begin(engine: CrashEngine): DurableDisk<Uint8Array> {
  const result = start(engine);
  finish(engine);
  if (result.opened === null) throw new Error('the disk did not open');
  return result.opened.disk;
}

/** A disk with three entries and a checkpoint at the first. */
function begun() {
  const engine = new CrashEngine();
  const disk = begin(engine);
  const entry = { term: 1, op: null, origin: null, number: 0, bytes: 1 };
  disk.write({ type: 'persist', hardState: null, log: { from: 1, entries: [entry, entry, entry] } });
  disk.sync(() => {});
  finish(engine);
  disk.checkpoint(at(1), toChanges(items('old')), () => {});
  finish(engine);
  return { engine, disk };
}

/** Reads a whole snapshot, and counts the items by value. */
function shown(reader: SnapshotReader | null): { [value: string]: number } {
  const counts: { [value: string]: number } = {};
  for (let after: string | null = null; reader !== null;) {
    const chunk = reader.read(after, 500);
    for (const [, value] of chunk.items) counts[String(value)] = (counts[String(value)] ?? 0) + 1;
    after = chunk.next;
    if (after === null) break;
  }
  return counts;
}

describe('a checkpoint that takes many commits', () => {
  it('is still written in slices if a single entry has changed all its items', () => {
    const { engine, disk } = begun();
    const commit = vi.spyOn(engine, 'commit');
    disk.checkpoint(at(2), toChanges(items('new', 0, 1000)), () => {});
    const entry = { term: 1, op: null, origin: null, number: 0, bytes: 1 };
    disk.write({ type: 'persist', hardState: null, log: { from: 4, entries: [entry] } });
    disk.sync(() => {});
    finish(engine);
    expect(Math.max(...commit.mock.calls.map(([puts]) => puts.length))).toBeLessThan(MANY);
  });

  it('ends before large entries have added as much to the log', () => {
    const { engine, disk } = begun();
    const onDurable = vi.fn();
    disk.checkpoint(at(2), toChanges(items('x'.repeat(50_000), 0, 100)), onDurable);
    const op = { type: 'write', key: 'a', value: 'x'.repeat(1_000_000) };
    const entry = { term: 1, op, origin: null, number: 0, bytes: op.value.length };
    for (let from = 4; from < 9; from += 1) {
      disk.write({ type: 'persist', hardState: null, log: { from, entries: [entry] } });
      disk.sync(() => {});
      engine.complete();
    }
    expect(onDurable).toHaveBeenCalledWith(null);
  });

  it('lets a reader of the previous checkpoint yield while it skips the new items', () => {
    const { engine, disk } = begun();
    const reader = disk.openSnapshot()!;
    disk.checkpoint(
      at(2),
      toChanges(Array.from({ length: 300 }, (_, i) => [`a ${i}`, 'x'.repeat(10_000)])),
      () => {},
    );
    finish(engine);
    expect(Array.from(reader.readAll(), (chunk) => chunk.length)).toEqual([0, MANY]);
    expect(shown(reader)).toEqual({ old: MANY });
  });

  it('does not slow down the lookups of a reader of an earlier checkpoint', () => {
    const { engine, disk } = begun();
    const reader = disk.openSnapshot()!;
    disk.checkpoint(at(2), toChanges(items('new')), () => {});
    finish(engine);
    const last = vi.spyOn(engine, 'last');
    expect(reader.get('item 1')).toBe('old');
    expect(last).toHaveBeenCalledOnce();
  });

  it('becomes visible only when it is complete', () => {
    const { engine, disk } = begun();
    disk.checkpoint(at(3), toChanges(items('new')), () => {});
    let commits = 0;
    for (let isTaken = false; !isTaken; commits += 1) {
      const reader = disk.openSnapshot();
      isTaken = reader?.checkpoint.index === 3;
      expect(shown(reader)).toEqual(isTaken ? { new: MANY } : { old: MANY });
      reader?.close();
      engine.complete();
    }
    expect(commits).toBeGreaterThan(3);
  });

  it('leaves no items in the next checkpoint if a crash interrupts it', () => {
    const { engine, disk } = begun();
    disk.checkpoint(at(3), toChanges(items('never')), () => {});
    engine.complete();
    engine.complete();
    const after = engine.crashed(0, null);
    const again = begin(after);
    expect(shown(again.openSnapshot())).toEqual({ old: MANY });
    again.checkpoint(at(2), toChanges(items('new', MANY - 1)), () => {});
    finish(after);
    expect(shown(again.openSnapshot())).toEqual({ old: MANY - 1, new: 1 });
  });

  it('keeps the previous checkpoint for its open readers', () => {
    const { engine, disk } = begun();
    const reader = disk.openSnapshot();
    const first = reader?.read(null, 500);
    disk.checkpoint(at(2), toChanges(items('new')), () => {});
    finish(engine);
    disk.checkpoint(at(3), toChanges(items('newer', 0, 10)), () => {});
    finish(engine);
    expect(first?.next).not.toBe(null);
    expect(shown(reader)).toEqual({ old: MANY });
    const records = engine.records.size;
    reader?.close();
    // The next batch deletes the items that were kept for the reader.
    disk.write({ type: 'persist', hardState: { term: 2, votedFor: null }, log: null });
    disk.sync(() => {});
    finish(engine);
    expect(engine.records.size).toBe(records - MANY);
    expect(shown(disk.openSnapshot())).toEqual({ new: MANY - 10, newer: 10 });
  });

  it('is abandoned when a later snapshot is installed', () => {
    const { engine, disk } = begun();
    const done: (unknown | null)[] = [];
    disk.checkpoint(at(3), toChanges(items('never')), (failure) => done.push(failure));
    engine.complete();
    disk.write({
      type: 'snapshot.stage',
      checkpoint: at(9),
      after: null,
      items: items('theirs', 0, 5),
      next: null,
    });
    disk.write({ type: 'snapshot.install', checkpoint: at(9) });
    disk.sync(() => done.push('synced'));
    finish(engine);
    expect(done).toEqual([null, 'synced']);
    expect(shown(disk.openSnapshot())).toEqual({ theirs: 5 });
    expect([...engine.keys('S', 'T')]).toHaveLength(5);
  });
});

it('each reader keeps its own version of every item, and no others', async () => {
  const name = fc.constantFrom('a', 'b', 'c');
  const command = fc.oneof(
    { weight: 2, arbitrary: fc.uniqueArray(fc.tuple(name, fc.boolean()), { selector: ([name]) => name }) },
    fc.constant('open' as const),
    fc.nat(3),
  );
  const property = fc.property(fc.array(command, { maxLength: 30, size: 'max' }), (commands) => {
    const engine = new CrashEngine();
    const disk = begin(engine);
    const entries = Array(commands.length + 1).fill({ term: 1, op: null, origin: null, number: 0, bytes: 1 });
    disk.write({ type: 'persist', hardState: null, log: { from: 1, entries } });
    disk.sync(() => {});
    disk.checkpoint(at(1), [], () => {});
    finish(engine);
    const latest = new Map<string, string>();
    const readers: { readonly reader: SnapshotReader; readonly state: ReadonlyMap<string, string> }[] = [];
    const open = () => ({ reader: disk.openSnapshot()!, state: new Map(latest) });
    for (const [i, command] of commands.entries()) {
      if (command === 'open') readers.push(open());
      else if (typeof command === 'number') readers.splice(command, 1)[0]?.reader.close();
      else {
        const changes = command.map(([name, isKept]) => ({
          name,
          value: isKept ? `${name}${i}`.padEnd(1000) : undefined,
        }));
        for (const { name, value } of changes)
          value === undefined ? latest.delete(name) : latest.set(name, value);
        disk.checkpoint(at(i + 2), changes, () => {});
      }
      disk.markGarbage();
      finish(engine);
      const current = open();
      for (const { reader, state } of [...readers, current])
        expect(new Map([...reader.readAll()].flat())).toEqual(state);
      current.reader.close();
      const pinnedValues = new Set(readers.flatMap(({ state }) => [...state.values()]));
      for (const value of latest.values()) pinnedValues.delete(value);
      const storedCount = [...engine.range('S', 'T')].filter(([, record]) => record.length > 1000).length;
      expect(storedCount).toBe(latest.size + pinnedValues.size);
      expect(disk.pinnedBytes).toBeGreaterThanOrEqual(1000 * pinnedValues.size);
    }
    for (const { reader } of readers) reader.close();
    disk.markGarbage();
    finish(engine);
    expect([[...engine.keys('S', 'T')].length, disk.pinnedBytes]).toEqual([latest.size, 0]);
  });
  await fc.assert(property, { numRuns: 100 * MORE });
});

describe('a snapshot that is being sent', () => {
  it('ends with an error if an item is missing, although chunks were read twice', () => {
    function sendWithRetransmissions(disk: DurableDisk<Uint8Array>) {
      const reader = disk.openSnapshot()!;
      const read: SnapshotReader['read'] = (after, maxBytes) => {
        const chunk = reader.read(after, maxBytes);
        for (const repeated of [after, null]) reader.read(repeated, 1);
        return chunk;
      };
      return shown({ ...reader, read });
    }
    expect(sendWithRetransmissions(begun().disk)).toEqual({ old: MANY });
    const { engine, disk } = begun();
    engine.records.set([...engine.keys('S', 'T')][MANY / 2]!, null);
    expect(() => sendWithRetransmissions(disk)).toThrow(`should have ${MANY} items and has ${MANY - 1}`);
  });

  it.each([1, MANY / 2, MANY - 1])(
    'ends with an error without item %i, although new readers continue it',
    (lost) => {
      const { engine, disk } = begun();
      const open = () => disk.openSnapshot()!;
      engine.records.set([...engine.keys('S', 'T')][lost]!, null);
      expect(() => shown({ ...open(), read: (after) => open().read(after, 1000) })).toThrow('should have');
    },
  );

  it('ends with an error if an item is lost between two reads of a chunk', () => {
    const { engine, disk } = begun();
    const opened = disk.openSnapshot()!;
    // With one item in each chunk, the second pass reaches the positions and tallies of the first.
    const reader: SnapshotReader = { ...opened, read: (after) => opened.read(after, 1) };
    expect(shown(reader)).toEqual({ old: MANY });
    engine.records.set([...engine.keys('S', 'T')][1]!, null);
    expect(() => shown(reader)).toThrow('should have');
  });
});

describe('a snapshot that is being received', () => {
  it('leaves no items in the next snapshot if it is interrupted in its first chunk', () => {
    const { engine, disk } = begun();
    disk.write({
      type: 'snapshot.stage',
      checkpoint: at(8),
      after: null,
      items: items('never', 0, 800),
      next: 'item 799',
    });
    disk.sync(() => {});
    const after = engine.crashed(799, null);
    const result = start(after);
    // The node has started, and the remains of the crash are not deleted yet.
    after.complete();
    const again = result.opened?.disk as DurableDisk<Uint8Array>;
    expect([...after.keys('S', 'T')].length).toBe(MANY + 799);
    again.write({
      type: 'snapshot.stage',
      checkpoint: at(9),
      after: null,
      items: items('theirs', 98, 100),
      next: null,
    });
    again.write({ type: 'snapshot.install', checkpoint: at(9) });
    again.sync(() => {});
    finish(after);
    expect(shown(again.openSnapshot())).toEqual({ theirs: 2 });
    expect([...after.keys('S', 'T')]).toHaveLength(2);
  });
});

it.each([
  ['letters', 'p'.repeat(2000)],
  ['high bytes', '\xff'.repeat(620)],
])('names with a long common prefix of %s are listed in order, and incrementally', (_, prefix) => {
  const { engine, disk } = begun();
  const state = new StateItems();
  const keys = Array.from({ length: MANY }, (_, i) => prefix + i).sort();
  const after = `${prefix.slice(0, 100)}\u00ff${prefix}`;
  for (const key of ['a', ...keys.slice(0, -1), after]) state.set(`names/${key}`, 1);
  disk.checkpoint(at(2), state.takeChanges(), () => {});
  finish(engine);
  state.reset(disk.openSnapshot()!);
  state.set(`names/${keys.at(-1)}`, 1);
  state.set(`names/${keys.shift()}`, undefined);
  const open = vi.spyOn(ChecksumCodec.prototype, 'decode');
  onTestFinished(() => open.mockRestore());
  let longestStep = 0;
  const list = (start: string) =>
    Array.from(walkItems(state, `names/${start}`), ([name, item]) => {
      longestStep = Math.max(longestStep, open.mock.calls.splice(0).length);
      return item === undefined ? [] : [name.slice('names/'.length)];
    }).flat();

  expect(list('')).toEqual(['a', ...keys, after]);
  expect(list(`${prefix}1`)).toEqual(keys.filter((key) => key.startsWith(`${prefix}1`)));
  expect(longestStep).toBeLessThan(MANY);
});

describe('one string of a list', () => {
  const list = ['a'.repeat(1000), 'short', 'c'.repeat(1000)];
  const read = (reader: SnapshotReader, position: number) => {
    const element = reader.getElement('list', position);
    return element instanceof Uint8Array ? decodeBytes(element) : element;
  };
  const readAll = (reader: SnapshotReader) => [0, 1, 2, 3].map((position) => read(reader, position));

  function store(index: number, value: Json | undefined, { engine, disk } = begun()) {
    disk.checkpoint(at(index), [{ name: 'list', value }], () => {});
    finish(engine);
    return { engine, disk, reader: disk.openSnapshot()! };
  }

  it('is read without the others, once its record is verified', () => {
    const reader = begin(store(2, list).engine).openSnapshot()!;
    expect(readAll(reader)).toEqual([...list, undefined]);
    const verify = vi.spyOn(ChecksumCodec.prototype, 'verifyStrings');
    onTestFinished(() => verify.mockRestore());
    expect(read(reader, 2)).toBe(list[2]);
    expect(verify).not.toHaveBeenCalled();
  });

  it.each([[['', 'b'.repeat(999), 'd'.repeat(1000)]], [[list]], [undefined]])(
    'is that of the checkpoint that is read',
    (next) => {
      const first = store(2, list);
      const second = store(3, next, first);
      for (let round = 0; round < 2; round += 1) {
        expect(readAll(first.reader)).toEqual([...list, undefined]);
        expect(readAll(second.reader)).toEqual([0, 1, 2, 3].map((position) => next?.[position]));
      }
    },
  );

  it.each(['after a restart', 'while the node runs'])('is reported if a bit of it flips %s', (when) => {
    const { engine, disk } = store(2, list);
    const reader = (when === 'after a restart' ? begin(engine) : disk).openSnapshot()!;
    const [, record] = [...engine.range('S', 'T')].find(([key]) => key.includes('list')) as [
      string,
      Uint8Array,
    ];
    record[record.length - 1] = 'b'.charCodeAt(0);
    expect(() => reader.getElement('list', 2)).toThrow(/state item "list" .* is corrupt/);
  });
});
