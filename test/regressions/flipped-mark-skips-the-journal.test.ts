import { linkSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openJournal, viewJournal } from '../../src/core/storage/files/journal-file.ts';
import { LmdbEngine } from '../../src/core/storage/files/lmdb-engine.ts';
import { StorageError } from '../../src/core/storage/storage-error.ts';
import { copyAsAfterCrash } from '../support/crash-copy.ts';

/**
 * The database records the number of the last journal batch that it contains. At the start, earlier batches
 * of the journal are skipped. One flipped bit turned batch 3 into batch 7, and the acknowledged batches 4 to
 * 7 were lost without an error.
 *
 * Cause: this number was the only record without a checksum.
 */

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-mark-'));
});
afterEach(() => rmSync(root, { recursive: true }));

const open = async (directory: string) => openJournal(directory, await LmdbEngine.open(directory));

function commit(engine: Awaited<ReturnType<typeof open>>, batch: number): Promise<void> {
  const put = ['kx', new TextEncoder().encode(`${batch}`)] as const;
  return new Promise((resolve, reject) =>
    engine.commit([put], (failure) => (failure === null ? resolve() : reject(new Error(failure.text)))),
  );
}

it('flipped bits in the number of the last applied batch never lose an acknowledged batch silently', async () => {
  const whole = join(root, 'whole');
  let engine = await open(whole);
  for (let batch = 1; batch <= 3; batch += 1) await commit(engine, batch);
  await engine.close();
  engine = await open(whole);
  for (let batch = 4; batch <= 7; batch += 1) await commit(engine, batch);
  // A copy as after a crash: batches 4 to 7 are only in the journal.
  const stopped = join(root, 'stopped');
  copyAsAfterCrash(whole, stopped);
  await engine.close();

  const bytes = readFileSync(join(stopped, 'data.mdb'));
  const seen = { told: 0 };
  for (let index = bytes.indexOf('\0applied'); index >= 0; index = bytes.indexOf('\0applied', index + 1)) {
    const value = index + '\0applied'.length;
    const end = Math.min(value + 5, Math.ceil(value / 4096) * 4096);
    for (let bit = value * 8; bit < end * 8; bit += 1) {
      const at = bit >> 3;
      const flipped = Buffer.from(bytes);
      flipped[at] = bytes[at]! ^ (1 << (bit & 7));
      const copy = mkdtempSync(join(root, 'copy-'));
      // The journals are large, and only read.
      for (const name of ['journal.0', 'journal.1']) linkSync(join(stopped, name), join(copy, name));
      writeFileSync(join(copy, 'data.mdb'), flipped);
      let inner: LmdbEngine | null = null;
      try {
        inner = await LmdbEngine.open(copy, { isReadOnly: true });
        const found = viewJournal(copy, inner).get('kx');
        expect(new TextDecoder().decode(found!)).toBe('7');
      } catch (error) {
        if (!(error instanceof StorageError)) throw error;
        seen.told += 1;
      } finally {
        await inner?.close();
      }
    }
  }
  expect(seen.told).toBeGreaterThan(0);
});
