import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Put } from '../../../src/storage/engine.ts';
import { checkLmdbFile, LmdbEngine } from '../../../src/storage/files/lmdb-engine.ts';
import { StorageError } from '../../../src/storage/storage-error.ts';
import { Prng } from '../../../src/util/prng.ts';

let root: string;
let file: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-lmdb-'));
  file = join(root, 'data.mdb');
});

afterEach(() => rmSync(root, { recursive: true }));

/** Returns a database file with branches, leaves, pages for large values, and free pages. */
async function fill(): Promise<Buffer> {
  const engine = await LmdbEngine.open(root);
  const prng = new Prng(3);
  for (let round = 0; round < 12; round += 1) {
    const batch = new Map<string, Uint8Array | null>();
    for (let i = 0; i < 200; i += 1) {
      const size = prng.chance(0.03) ? 9000 : prng.below(200);
      batch.set(
        `k${prng.below(900)}${'y'.repeat(prng.below(60))}`,
        prng.chance(0.3) ? null : new Uint8Array(size).fill(1),
      );
    }
    await new Promise<void>((resolve, reject) =>
      engine.commit([...batch] as Put<Uint8Array>[], (failure) =>
        failure === null ? resolve() : reject(failure),
      ),
    );
    // The file is valid after every commit.
    checkLmdbFile(file);
  }
  await engine.close();
  return readFileSync(file);
}

function fault(bytes: Uint8Array, wholeBytes?: number): string | null {
  writeFileSync(file, bytes);
  try {
    checkLmdbFile(file, wholeBytes);
    return null;
  } catch (error) {
    if (error instanceof StorageError && error.kind === 'damaged') return error.fault;
    throw error;
  }
}

describe('the check of a database file', () => {
  it('accepts a file after every commit, a missing file and an empty one', async () => {
    checkLmdbFile(file);
    expect(fault(await fill())).toBe(null);
    expect(fault(new Uint8Array(0))).toBe(null);
  });

  it('reports a truncated file, unless no used page is missing', async () => {
    const whole = await fill();
    const seen = { told: 0 };
    for (let end = 100; end < whole.length - 4096; end += 3 * 4096) {
      const told = fault(whole.subarray(0, end));
      if (told !== null) seen.told += 1;
      if (told?.includes('truncated'))
        expect(told).toMatch(/ is truncated: it has \d+ pages, and refers to page \d+$/);
    }
    expect(seen.told).toBeGreaterThan(10);
  });

  it('without its leaves still accepts a valid file, and reports one that lacks a half', async () => {
    const whole = await fill();
    expect(fault(whole, 0)).toBe(null);
    expect(fault(whole.subarray(0, whole.length / 2), 0)).toContain('truncated');
  });

  it('reports a page with wrong content, if that page is in use', async () => {
    const whole = await fill();
    const seen = { told: 0, free: 0 };
    for (let page = 0; page < whole.length / 4096; page += 3) {
      const damaged = Buffer.from(whole);
      damaged.fill(0x5a, page * 4096, page * 4096 + 24);
      seen[fault(damaged) === null ? 'free' : 'told'] += 1;
    }
    expect(seen.told).toBeGreaterThan(10);
    expect(seen.free).toBeGreaterThan(1);
  });

  it('reports a file of another type', () => {
    expect(fault(Buffer.from('hello'))).toMatch(/data\.mdb is not an LMDB database/);
    expect(fault(Buffer.alloc(100_000, 7))).toMatch(/data\.mdb is not an LMDB database/);
  });
});
