import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MAX_KEY_BYTES, type Put } from '../../../src/storage/engine.ts';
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

it('stores and finds keys of the greatest length', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-long-keys-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = await LmdbEngine.open(directory);
  const records = Array.from(
    { length: 60 },
    (_, i) => [`${10 + i}`.padStart(MAX_KEY_BYTES, '\xfa'), Buffer.alloc(1 + 2000 * i, i)] as const,
  );
  expect(await new Promise((done) => engine.commit(records, done))).toBeNull();
  const found = [...engine.range('a', '\xff')];
  expect(found.map(([key]) => key)).toEqual(records.map(([key]) => key));
  for (const [i, [key, value]] of records.entries()) {
    const copies = [found[i]?.[1], engine.last(key.slice(0, -1), `${key}\x01`)?.[1]];
    expect(copies.map((copy) => copy && value.equals(copy))).toEqual([true, true]);
  }
  await engine.close();
});
