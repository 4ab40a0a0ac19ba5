import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openJournal } from '../../src/core/storage/files/journal-file.ts';
import { LmdbEngine } from '../../src/core/storage/files/lmdb-engine.ts';

/**
 * The latest acknowledged writes are only in a journal. If that file was missing, for example because only
 * the database had been copied, the node started without an error. It then had an older state, an older term
 * and another vote.
 *
 * Cause: a missing journal was read as an empty one, which is right only for a new directory.
 */

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'actorum-missing-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Opens the directory, writes that many batches and closes it. The batches stay in the journal. */
async function live(batches: number): Promise<void> {
  const engine = await openJournal(directory, await LmdbEngine.open(directory));
  for (let batch = 0; batch < batches; batch += 1) {
    await new Promise((resolve) => engine.commit([['k', new Uint8Array([batch])]], resolve));
  }
  await engine.close();
}

for (const journal of ['journal.0', 'journal.1']) {
  it(`a directory without its ${journal} is reported as corrupt after any acknowledged write`, async () => {
    await live(2);
    rmSync(join(directory, journal));
    const inner = await LmdbEngine.open(directory);
    await expect(openJournal(directory, inner)).rejects.toThrow(
      `${journal} is missing, and with it the latest writes`,
    );
    await inner.close();
  });
}
