import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Put } from '../../../../src/core/storage/engine.ts';
import { LmdbEngine } from '../../../../src/core/storage/files/lmdb-engine.ts';
import { checkLmdbFile, LmdbFile } from '../../../../src/core/storage/files/lmdb-file.ts';
import {
  HEADER_BYTES,
  HEADER_OFFSETS,
  PAGE_KIND,
  pageKindOf,
} from '../../../../src/core/storage/files/lmdb-page.ts';
import { StorageError } from '../../../../src/core/storage/storage-error.ts';
import { Prng } from '../../../../src/core/util/prng.ts';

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
    if (error instanceof StorageError && error.kind === 'corrupt') return error.fault;
    throw error;
  }
}

function findPointerToFirstLeaf(whole: Buffer): number {
  const pages = new LmdbFile(file);
  let { root: number, height } = pages.readCommits().latest.mainTree;
  for (; height > 2; height -= 1) number = pages.readPage(number, height).childAt(0);
  pages.close();
  const pointers = 4096 * number + HEADER_BYTES;
  return pointers + whole.readUInt16LE(pointers);
}

it('a commit fails if it splits a corrupt page that hides a record, and so does the next start', async () => {
  const whole = await fill();
  const lower = 4096 * whole.readUInt32LE(findPointerToFirstLeaf(whole)) + HEADER_OFFSETS.lower;
  whole.writeUInt16LE(whole.readUInt16LE(lower) - 2, lower);
  truncateSync(file, 65 * 1024 * 1024);
  const engine = await LmdbEngine.open(root);
  writeFileSync(file, whole, { flag: 'r+' });
  const batch = Array.from({ length: 20 }, (_, i) => [`a${i}`, new Uint8Array(500)] as const);
  expect(await new Promise((done) => engine.commit(batch, done))).toMatchObject({ kind: 'corrupt' });
  await engine.close();
  await expect(LmdbEngine.open(root)).rejects.toThrow('is invalid');
});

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

  it('still accepts a valid file when it skips the leaves, and reports one that is truncated to half', async () => {
    const whole = await fill();
    expect(fault(whole, 0)).toBe(null);
    expect(fault(whole.subarray(0, whole.length / 2), 0)).toContain('truncated');
  });

  it('reports a page with wrong content, if that page is in use', async () => {
    const whole = await fill();
    const seen = { told: 0, free: 0 };
    for (let page = 0; page < whole.length / 4096; page += 3) {
      const corrupt = Buffer.from(whole);
      corrupt.fill(0x5a, page * 4096, page * 4096 + 24);
      seen[fault(corrupt) === null ? 'free' : 'told'] += 1;
    }
    expect(seen.told).toBeGreaterThan(10);
    expect(seen.free).toBeGreaterThan(1);
  });

  it('reports a pointer to a wrong page, such as an older version of the right one, even when it skips the leaves', async () => {
    const whole = await fill();
    const pointer = findPointerToFirstLeaf(whole);
    const right = whole.readUInt32LE(pointer);
    for (let page = 2; page < whole.length / 4096; page += 1) {
      if (page === right || pageKindOf(whole.subarray(4096 * page)) !== PAGE_KIND.leaf) continue;
      whole.writeUInt32LE(page, pointer);
      expect(fault(whole, 0), `page ${page}`).toContain('is invalid');
    }
  });

  it('reports a file that is not an LMDB database', () => {
    expect(fault(Buffer.from('hello'))).toMatch(/data\.mdb is not an LMDB database/);
    expect(fault(Buffer.alloc(100_000, 7))).toMatch(/data\.mdb is not an LMDB database/);
  });
});
