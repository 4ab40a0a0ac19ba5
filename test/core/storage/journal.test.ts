import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import type { DiskCallback } from '../../../src/core/storage/draft.ts';
import { type Frame, PAGE_BYTES, readFrames, serializeFrame } from '../../../src/core/storage/journal.ts';
import { JournaledEngine, type JournalFiles } from '../../../src/core/storage/journaled-engine.ts';
import { MemoryEngine } from '../../../src/core/storage/memory-engine.ts';
import { StorageError } from '../../../src/core/storage/storage-error.ts';

const SECTOR = 512;

const key = fc.string({
  unit: fc.integer({ min: 1, max: 255 }).map((n) => String.fromCharCode(n)),
  minLength: 1,
  maxLength: 40,
});
const value = fc.uint8Array({ maxLength: 3000 });
const put = fc.tuple(key, fc.option(value));

function file(frames: readonly Uint8Array[], pages: number): Uint8Array {
  const bytes = new Uint8Array(pages * PAGE_BYTES);
  let index = 0;
  for (const frame of frames) {
    bytes.set(frame, index);
    index += frame.length;
  }
  return bytes;
}

const text = (of: string) => new TextEncoder().encode(of);
const FRAMES: readonly Frame[] = [
  {
    number: 7,
    batch: [
      ['La', text('one')],
      ['Lb', null],
    ],
  },
  {
    number: 8,
    batch: [
      ['Lc', text('x'.repeat(9000))],
      ['B0', text('superblock')],
    ],
  },
  {
    number: 9,
    batch: [
      ['Ld', text('last')],
      ['B1', text('y'.repeat(5000))],
    ],
  },
];
const serialized = FRAMES.map(serializeFrame);
const used = serialized.reduce((sum, { length }) => sum + length, 0);
const whole = file(serialized, used / PAGE_BYTES + 3);

/** The number of frames that are read, which must be unchanged, or the error. */
function outcome(bytes: Uint8Array): number | StorageError {
  try {
    const frames = readFrames(bytes, 'journal.0');
    for (const [i, frame] of frames.entries()) {
      expect(Buffer.from(serializeFrame(frame)).equals(serialized[i]!)).toBe(true);
    }
    return frames.length;
  } catch (error) {
    if (error instanceof StorageError) return error;
    throw error;
  }
}

describe('a journal', () => {
  it('returns the batches that were written to it', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.array(put, { maxLength: 8 }), { maxLength: 5 }),
        fc.nat(2 ** 40),
        (batches, first) => {
          const frames = batches.map((batch, i) => ({ number: first + i, batch }));
          expect(readFrames(file(frames.map(serializeFrame), 100), 'journal.0')).toEqual(frames);
        },
      ),
      { numRuns: 50 },
    );
  });

  it('is empty when it was never written, and when the file is empty', () => {
    expect(readFrames(new Uint8Array(8 * PAGE_BYTES), 'journal.0')).toEqual([]);
    expect(readFrames(new Uint8Array(0), 'journal.0')).toEqual([]);
  });

  it('the last frame is either complete or ignored, whichever of its sectors a crash has lost', () => {
    const start = used - serialized[2]!.length;
    const sectors = (used - start) / SECTOR;
    expect(sectors).toBe(16);
    // The last sectors contain only padding, so the frame is complete without them.
    const filling = Array.from({ length: sectors }, (_, i) => start + i * SECTOR).filter((at) =>
      whole.slice(at, at + SECTOR).every((byte) => byte === 0xff),
    ).length;
    expect(filling).toBe(6);
    const needed = 2 ** (sectors - filling) - 1;
    for (let kept = 0; kept < 2 ** sectors; kept += 37) {
      const torn = whole.slice();
      for (let i = 0; i < sectors; i += 1) {
        if ((kept & (1 << i)) === 0) torn.fill(0, start + i * SECTOR, start + (i + 1) * SECTOR);
      }
      expect(outcome(torn)).toBe((kept & needed) === needed ? 3 : 2);
    }
    const torn = whole.slice();
    torn.fill(0, used - filling * SECTOR, used);
    expect(outcome(torn)).toBe(3);
  });

  it('a file that is truncated within its last frame still returns all earlier frames', () => {
    const start = used - serialized[2]!.length;
    for (let end = start; end < used; end += 97) {
      const isWhole = whole.subarray(end, used).every((byte) => byte === 0xff);
      expect(outcome(whole.slice(0, end))).toBe(isWhole ? 3 : 2);
    }
  });

  it('a flipped bit in any byte of any frame is reported, or is in the padding', () => {
    const seen = { told: 0, harmless: 0 };
    const flipped = whole.slice();
    // A part of the padding is enough, because it is never read.
    for (let index = 0; index < used; index += whole[index] === 0xff ? 16 : 1) {
      flipped[index] = whole[index]! ^ (1 << ((index * 3) % 8));
      const found = outcome(flipped);
      flipped[index] = whole[index]!;
      if (found instanceof StorageError) {
        seen.told += 1;
        if (seen.told % 100 === 0)
          expect(found.fault).toMatch(/of the journal \(journal\.0, byte \d+\) is corrupt$/);
      } else {
        expect(whole[index], `byte ${index}`).toBe(0xff);
        seen.harmless += 1;
      }
    }
    expect(seen.told).toBeGreaterThan(14_000);
    expect(seen.harmless).toBeGreaterThan(100);
  });

  it('a value of zeros does not make a corrupt last frame look unfinished', () => {
    const frame = serializeFrame({
      number: 1,
      batch: [
        ['La', new Uint8Array(2000)],
        ['B0', text('y'.repeat(1500))],
      ],
    });
    for (const index of [8, 1000, 3000]) {
      const flipped = frame.with(index, frame[index]! ^ 1);
      expect(outcome(file([flipped], 3)), `byte ${index}`).toBeInstanceOf(StorageError);
    }
    expect(outcome(file([frame.fill(0, 5 * SECTOR, 6 * SECTOR)], 3))).toBe(0);
  });

  it('a missing earlier frame is reported, because later ones exist', () => {
    for (const [i, frame] of serialized.entries()) {
      if (i === serialized.length - 1) continue;
      const start = serialized.slice(0, i).reduce((sum, { length }) => sum + length, 0);
      for (let sector = 0; sector < frame.length; sector += SECTOR) {
        const torn = whole.slice();
        torn.fill(0, start + sector, start + sector + SECTOR);
        const found = outcome(torn);
        // The last sectors of a frame may contain only padding.
        if (found instanceof StorageError) continue;
        expect(whole.slice(start + sector, start + sector + SECTOR).every((byte) => byte === 0xff)).toBe(
          true,
        );
      }
    }
  });
});

it('long keys from a journal take little more memory than their size', () => {
  const batch = Array.from({ length: 4000 }, (_, i) => [String(i).padEnd(500, 'k'), null] as const);
  const frame = serializeFrame({ number: 1, batch });
  const before = process.memoryUsage().heapUsed;
  const frames = readFrames(frame, 'journal');
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(16 * frame.length);
  expect(frames).toEqual([{ number: 1, batch }]);
});

describe('a journal in front of a slow database', () => {
  /** Commits up to 100 batches, until one has to wait. */
  function fill({ isDefragmenting = false, maxMemoryBytes = Number.POSITIVE_INFINITY }) {
    const files: JournalFiles = {
      paths: ['a', 'b'],
      flushBytes: PAGE_BYTES,
      maxMemoryBytes,
      read: () => null,
      create: (done) => done(null),
      clear: (_path, done) => done(null),
      append: (_path, _frame, done) => done(null),
    };
    const defragmentation = isDefragmenting ? new AbortController() : null;
    const database = Object.assign(new MemoryEngine<Uint8Array>(), { defragmentation });
    const opened = vi.fn();
    JournaledEngine.open(files, database, opened);
    const engine: JournaledEngine = opened.mock.lastCall?.[0];
    const waiting: DiskCallback[] = [];
    database.commit = (_batch, done) => void waiting.push(done as DiskCallback);
    const results: unknown[] = [];
    for (let begun = 0; begun === results.length && begun < 100; begun += 1)
      engine.commit([[`key ${begun}`, text('value')]], (failure) => results.push(failure));
    return { results, waiting, isAborted: defragmentation?.signal.aborted };
  }

  it.each([null, { kind: 'corrupt', text: 'a page is corrupt' } as const])(
    'stops growing, and passes on the result %j',
    (result) => {
      const { results, waiting } = fill({ isDefragmenting: false });
      expect(results.splice(0).length).toBeLessThan(20);
      waiting[0]?.(result);
      expect(results).toEqual([result]);
    },
  );

  it('does not wait for a defragmentation', () => {
    expect(fill({ isDefragmenting: true })).toMatchObject({ results: { length: 100 }, isAborted: false });
  });

  it('aborts a defragmentation before commits would have to wait', () => {
    const filled = fill({ isDefragmenting: true, maxMemoryBytes: 150 * PAGE_BYTES });
    expect(filled).toMatchObject({ results: { length: 100 }, isAborted: true });
  });

  it('blocks commits before it exhausts the memory, if the database stays slow', () => {
    const { results, waiting } = fill({ isDefragmenting: true, maxMemoryBytes: 50 * PAGE_BYTES });
    expect(results.splice(0).length).toSatisfy((count) => count > 40 && count < 50);
    waiting[0]?.(null);
    expect(results).toEqual([null]);
  });
});
