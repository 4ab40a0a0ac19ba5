/** A compacted database had no list of unused pages, and the next commit could fail while LMDB created one. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { LmdbEngine } from '../../src/core/storage/files/lmdb-engine.ts';
import { LmdbFile } from '../../src/core/storage/files/lmdb-file.ts';

it('a defragmented database has a free list, and no additional record', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-compacted-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = await LmdbEngine.open(directory);
  await new Promise((done) => engine.commit([['a', new Uint8Array(1)]], done));

  await engine.shrink();
  await engine.close();

  const file = new LmdbFile(join(directory, 'data.mdb'));
  onTestFinished(() => file.close());
  expect(file.readCommits().latest).toMatchObject({ mainTree: { count: 1 }, freeTree: { height: 1 } });
});
