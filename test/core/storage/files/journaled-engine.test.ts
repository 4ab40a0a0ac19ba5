import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Engine, Put } from '../../../../src/core/storage/engine.ts';
import { JOURNAL_BYTES } from '../../../../src/core/storage/files/disk-space.ts';
import { openJournal, viewJournal } from '../../../../src/core/storage/files/journal-file.ts';
import { LmdbEngine } from '../../../../src/core/storage/files/lmdb-engine.ts';
import { StorageError } from '../../../../src/core/storage/storage-error.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { copyAsAfterCrash } from '../../../support/crash-copy.ts';

type Bytes = Uint8Array;
let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-journal-'));
});

afterEach(() => rmSync(root, { recursive: true }));

const open = async (directory: string) => openJournal(directory, await LmdbEngine.open(directory));
const text = (of: string) => new TextEncoder().encode(of);

function commit(engine: Engine<Bytes>, batch: readonly Put<Bytes>[]): Promise<void> {
  return new Promise((resolve, reject) =>
    engine.commit(batch, (failure) => (failure === null ? resolve() : reject(new Error(failure.text)))),
  );
}

/** All records, with their values as text. */
function recordsOf(engine: Engine<Bytes>): [string, string][] {
  return [...engine.range('\x01', '\xff\xff')].map(([key, value]) => [key, new TextDecoder().decode(value)]);
}

/** Copies the files in their current state, as after a crash. */
function copied(directory: string): string {
  const copy = mkdtempSync(join(root, 'copy-'));
  copyAsAfterCrash(directory, copy);
  return copy;
}

function sorted(map: ReadonlyMap<string, string>): [string, string][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1));
}

describe('the engine of a directory', () => {
  it('behaves like a sorted map before and after a flush, and after a crash', async () => {
    const prng = new Prng(1);
    const directory = join(root, 'data');
    let engine = await open(directory);
    const map = new Map<string, string>();
    for (let round = 0; round < 42; round += 1) {
      // Some batches are large, so that the journal is copied several times.
      const size = round % 6 === 0 ? 1500 : 20;
      const batch = new Map<string, string | null>();
      for (let i = 0; i < size; i += 1) {
        batch.set(
          `k${prng.below(4000)}`,
          prng.chance(0.3) ? null : `${round} ${'x'.repeat(prng.below(300))}`,
        );
      }
      await commit(
        engine,
        [...batch].map(([key, value]) => [key, value === null ? null : text(value)]),
      );
      for (const [key, value] of batch) {
        if (value === null) map.delete(key);
        else map.set(key, value);
      }
      if (round % 10 === 3) {
        const other = await open(copied(directory));
        expect(recordsOf(other)).toEqual(sorted(map));
        await other.close();
      }
      if (round % 20 === 11) {
        await engine.close();
        engine = await open(directory);
      }
      const [from, to] = [`k${prng.below(4000)}`, `k${prng.below(4000)}`].sort() as [string, string];
      const within = sorted(map).filter(([key]) => key >= from && key < to);
      expect([...engine.keys(from, to)]).toEqual(within.map(([key]) => key));
      expect(engine.last(from, to)?.[0]).toBe(within.at(-1)?.[0]);
      const held = engine.get(from);
      expect(held === null ? undefined : new TextDecoder().decode(held)).toBe(map.get(from));
    }
    expect(recordsOf(engine)).toEqual(sorted(map));
    await engine.close();
  });

  it('commits to the database, in order, while its journal cannot grow', async () => {
    const prng = new Prng(2);
    const directory = join(root, 'data');
    const space = {
      journalBytes: JOURNAL_BYTES.step,
      ensureSpace: async () => false,
      ensureJournalSpace: async () => false,
    };
    const engine = await openJournal(directory, await LmdbEngine.open(directory), space);
    const map = new Map<string, string>();
    for (let round = 0; round < 20; round += 1) {
      const [key, value] = [`k${prng.below(2)}`, `${round}`.padEnd(prng.pick([10, 100_000, 300_000]))];
      await commit(engine, [[key, text(value)]]);
      map.set(key, value);
      expect(recordsOf(engine)).toEqual(sorted(map));
    }
    await engine.close();
    for (const file of ['journal.0', 'journal.1'])
      expect(readFileSync(join(directory, file))).toHaveLength(space.journalBytes);
    const reopened = await open(directory);
    expect(recordsOf(reopened)).toEqual(sorted(map));
    await reopened.close();
  });

  it('can be read without being changed', async () => {
    const directory = join(root, 'data');
    const engine = await open(directory);
    await commit(engine, [['a', text('1')]]);
    await engine.close();
    const before = ['journal.0', 'data.mdb'].map((file) => readFileSync(join(directory, file)));
    const inner = await LmdbEngine.open(directory, { isReadOnly: true });
    expect(recordsOf(viewJournal(directory, inner))).toEqual([['a', '1']]);
    await inner.close();
    for (const [i, file] of ['journal.0', 'data.mdb'].entries()) {
      expect(readFileSync(join(directory, file)).equals(before[i] as Buffer), file).toBe(true);
    }
  });

  it('reports missing batches when the database is older than the journal', async () => {
    const directory = join(root, 'data');
    let engine = await open(directory);
    await commit(engine, [['a', text('1')]]);
    await engine.close();
    const old = readFileSync(join(directory, 'data.mdb'));
    for (let incarnation = 0; incarnation < 2; incarnation += 1) {
      engine = await open(directory);
      await commit(engine, [['a', text('2')]]);
      await engine.close();
    }
    writeFileSync(join(directory, 'data.mdb'), old);
    const inner = await LmdbEngine.open(directory);
    await expect(openJournal(directory, inner)).rejects.toThrow(
      /batch 1 is missing: the database ends at batch 0, and the journal begins at batch 3/,
    );
    await expect(openJournal(directory, inner)).rejects.toThrow(StorageError);
    await inner.close();
  });

  it('a failed commit is reported, and so is every later one', async () => {
    const failure = { kind: 'full', text: 'no space; free some' } as const;
    const inner = await LmdbEngine.open(join(root, 'data'));
    let isFull = false;
    const engine = await openJournal(join(root, 'data'), {
      get: (key) => inner.get(key),
      slice: (key, start, end) => inner.slice(key, start, end),
      last: (from, to) => inner.last(from, to),
      range: (from, to) => inner.range(from, to),
      keys: (from, to) => inner.keys(from, to),
      commit: (batch, done) => (isFull ? done(failure) : inner.commit(batch, done)),
      close: () => inner.close(),
    });
    isFull = true;
    // After some megabytes the journal is written to the engine below, in the background. That fails, and so do all later commits.
    const batch = Array.from({ length: 5000 }, (_, i): Put<Bytes> => [`k${i}`, text('x')]);
    const attempt = async () => {
      for (let i = 0; i < 1000; i += 1) await commit(engine, batch);
    };
    await expect(attempt()).rejects.toThrow('no space; free some');
    await expect(commit(engine, [['a', null]])).rejects.toThrow('no space; free some');
    await engine.close();
  });
});
