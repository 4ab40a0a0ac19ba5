import { describe, expect, it } from 'vitest';
import type { DiskWrite } from '../../../src/core/runtime/ports.ts';
import type { Engine } from '../../../src/core/storage/engine.ts';
import { superblockKey } from '../../../src/core/storage/keys.ts';
import { ChecksumCodec } from '../../../src/core/storage/records.ts';
import { readSuperblocks } from '../../../src/core/storage/superblock.ts';
import { PREVIOUS_FORMAT } from '../../../src/core/wire/format.ts';
import { CrashEngine } from '../../support/crash-engine.ts';
import { readAll, start, toChanges } from '../../support/disk-model.ts';

const codec = new ChecksumCodec();
const at = (index: number) => ({
  index,
  term: 1,
  membership: { voters: ['a', 'b', 'c'], outgoing: [], learners: [] },
});
const ENTRY = { term: 1, op: null, origin: null, number: 0, bytes: 9 };

function open(engine: CrashEngine) {
  const result = start(engine);
  while (engine.complete());
  return result.opened!;
}

function readTotals(engine: Engine<Uint8Array>) {
  const { format, state, incoming, store } = readSuperblocks(engine, codec, () => false).newest!;
  return { format, state, incoming, store };
}

/** Returns a disk whose tables have replaced and removed items, with the records of those still on it. */
function createDisk(): CrashEngine {
  const engine = new CrashEngine();
  const { disk } = open(engine);
  const write = (one: DiskWrite) => {
    disk.write(one);
    disk.sync(() => {});
    engine.complete();
  };
  write({
    type: 'persist',
    hardState: { term: 1, votedFor: 'a' },
    log: { from: 1, entries: [ENTRY, ENTRY, ENTRY] },
  });
  disk.checkpoint(
    at(1),
    toChanges([
      ['a', 'first'],
      ['b', 'removed'],
      ['c', 'kept'],
    ]),
    () => {},
  );
  engine.complete();
  // An open reader keeps the replaced records.
  disk.openSnapshot();
  disk.checkpoint(
    at(2),
    [
      { name: 'a', value: 'the second' },
      { name: 'b', value: undefined },
    ],
    () => {},
  );
  while (engine.complete());
  write({ type: 'snapshot.stage', checkpoint: at(9), after: null, items: [['a', 'incoming']], next: 'a' });
  write({
    type: 'store',
    changes: [
      ['x', '[1]'],
      ['y', '[2]'],
    ],
    counters: { floor: 1 },
  });
  write({
    type: 'store',
    changes: [
      ['x', '[1000]'],
      ['y', null],
    ],
    counters: {},
  });
  return engine.crashed(0, null);
}

/** Rewrites the superblocks as a release of this format has written them. */
function downgrade(engine: CrashEngine, format: number): CrashEngine {
  const omitBytes = (name: string, value: unknown) => (name === 'bytes' && format < 23 ? undefined : value);
  for (const slot of [0, 1] as const)
    for (const key of [superblockKey(slot, 0), superblockKey(slot, 1)]) {
      const superblock = { ...(codec.decode(key, engine.get(key)!) as object), format };
      engine.records.set(key, codec.encodeText(key, JSON.stringify(superblock, omitBytes)));
    }
  return engine;
}

describe.each([18, 21, 23])('a directory of format %i', (format) => {
  function expectWhole(engine: CrashEngine, point: string): void {
    const current = createDisk();
    expect(readAll(open(engine)), point).toEqual(readAll(open(current)));
    expect(readTotals(engine), point).toEqual({ ...readTotals(current), format: PREVIOUS_FORMAT });
  }

  it('is migrated after two crashes at any point', () => {
    const engine = downgrade(createDisk(), format);
    start(engine);
    const listPoints = ({ inFlight }: CrashEngine) =>
      [...inFlight!.keys(), inFlight!.length].flatMap((puts) =>
        [null, 9].map((bytes) => [puts, bytes] as const),
      );
    for (const first of listPoints(engine)) {
      const again = engine.crashed(...first);
      start(again);
      for (const second of listPoints(again))
        expectWhole(again.crashed(...second), `${first} then ${second}`);
    }
  });

  it('keeps its format while the disk is full', () => {
    const engine = downgrade(createDisk(), format);
    const result = start(engine);
    engine.fail({ kind: 'full', text: 'no space' });
    expect([result.opened, readTotals(engine).format]).toEqual([null, format]);
    expectWhole(engine, 'with space');
  });
});
