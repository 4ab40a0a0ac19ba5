import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Put } from '../../../src/storage/engine.ts';
import { LmdbEngine } from '../../../src/storage/files/lmdb-engine.ts';

it('a compaction shrinks the file, and keeps the commits before, during and after it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-shrink-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = await LmdbEngine.open(directory);
  const commit = (...batch: Put<Uint8Array>[]) => new Promise((done) => engine.commit(batch, done));
  const small = Buffer.from('1');
  await commit(['large', Buffer.alloc(1_000_000)]);
  const before = commit(['large', null], ['before', small]);
  const shrunk = engine.shrink();
  await before;
  const during = commit(['during', small]);
  expect(engine.get('before')).toEqual(small);
  await Promise.all([shrunk, during]);
  await commit(['after', small]);
  await engine.close();

  const reopened = await LmdbEngine.open(directory);
  expect([...reopened.keys('a', 'z')]).toEqual(['after', 'before', 'during']);
  await reopened.close();
  expect(statSync(join(directory, 'data.mdb')).size).toBeLessThan(100_000);
  expect(readdirSync(directory).toSorted()).toEqual(['data.mdb', 'lock.mdb']);
});
