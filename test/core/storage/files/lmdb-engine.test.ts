import assert from 'node:assert/strict';
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MAX_KEY_BYTES, type Put } from '../../../../src/core/storage/engine.ts';
import { LmdbEngine } from '../../../../src/core/storage/files/lmdb-engine.ts';
import { checkLmdbFile } from '../../../../src/core/storage/files/lmdb-file.ts';
import { HEADER_BYTES } from '../../../../src/core/storage/files/lmdb-page.ts';
import { LmdbReader } from '../../../../src/core/storage/files/lmdb-reader.ts';
import { PAGE_BYTES } from '../../../../src/core/storage/journal.ts';
import { MemoryEngine } from '../../../../src/core/storage/memory-engine.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { MORE } from '../../../support/more.ts';

const FRAGMENT_BYTES = PAGE_BYTES - HEADER_BYTES;

it('a defragmentation shrinks the file, and keeps the commits before, during and after it', async () => {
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
  expect(engine.defragmentation).not.toBeNull();
  await Promise.all([shrunk, during]);
  expect(engine.defragmentation).toBeNull();
  await commit(['after', small]);
  await engine.close();

  const reopened = await LmdbEngine.open(directory);
  expect([...reopened.keys('a', 'z')]).toEqual(['after', 'before', 'during']);
  await reopened.close();
  expect(statSync(join(directory, 'data.mdb')).size).toBeLessThan(100_000);
  expect(readdirSync(directory).toSorted()).toEqual(['data.mdb', 'lock.mdb']);
});

it('commits continue after an aborted defragmentation, and the next defragmentation keeps them', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-shrink-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = await LmdbEngine.open(directory);
  const commit = (key: string) => new Promise((done) => engine.commit([[key, Buffer.from('1')]], done));
  await commit('before');
  const file = await open(join(directory, 'data.mdb'));
  await file.close();
  const sync = vi.spyOn(Object.getPrototypeOf(file), 'sync').mockImplementationOnce(() => {
    engine.defragmentation?.abort();
    return commit('during');
  });
  onTestFinished(() => sync.mockRestore());
  const [aborted, next] = [engine.shrink(), engine.shrink()];
  await expect(aborted).rejects.toThrow('try again');
  await Promise.all([next, engine.close()]);

  const reopened = await LmdbEngine.open(directory);
  expect([...reopened.keys('a', 'z')]).toEqual(['before', 'during']);
  await reopened.close();
  expect(readdirSync(directory).toSorted()).toEqual(['data.mdb', 'lock.mdb']);
});

it('the LMDB engine stores and finds keys of the maximum length', async () => {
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

it('the LMDB engine matches a reference map while its tree grows and shrinks (seed 5)', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-tree-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'data.mdb');
  const crashed = join(directory, 'crashed.mdb');
  const prng = new Prng(5);
  const model = new MemoryEngine<Uint8Array>();
  const drawKey = () => `k${prng.below(2000)}${'\xfa'.repeat(prng.pick([0, 0, 9, 1500]))}`;
  let engine = await LmdbEngine.open(directory);
  for (let round = 0; round < 20 * MORE; round += 1) {
    const share = prng.pick([0, 0, 0.1, 0.1, 0.9, 1]);
    const removed = [...model.keys('a', 'z')].filter(() => prng.chance(share));
    const batch = removed.map((key): Put<Uint8Array> => [key, null]);
    for (let left = prng.pick([0, 3, 300]); left > 0; left -= 1)
      batch.push([
        drawKey(),
        Buffer.alloc(prng.pick([1, 30, 501, 9000, FRAGMENT_BYTES, 2 * FRAGMENT_BYTES]), `${left},`),
      ]);
    model.commit(batch, () => {});
    let oldRoots: Buffer | null = null;
    // A crash may leave the pages of a transaction without its root. A commit can have several.
    const checkTransaction = () => {
      checkLmdbFile(file);
      copyFileSync(file, crashed);
      if (oldRoots !== null) writeFileSync(crashed, oldRoots, { flag: 'r+' });
      checkLmdbFile(crashed);
      new LmdbReader(crashed).close();
      oldRoots = readFileSync(file).subarray(0, 2 * PAGE_BYTES);
    };
    engine.beforeCommit = checkTransaction;
    expect(await new Promise((done) => engine.commit(batch, done))).toBeNull();
    checkTransaction();
    engine.beforeCommit = () => {};
    if (prng.chance(0.05)) await engine.shrink();
    if (prng.chance(0.1)) engine = await engine.close().then(() => LmdbEngine.open(directory));
    const [from, to] = [drawKey(), drawKey()].sort() as [string, string];
    assert.deepEqual([...engine.range(from, to)], [...model.range(from, to)]);
    for (const [key] of batch) {
      assert.deepEqual(engine.get(key), model.get(key));
      assert.deepEqual(engine.last(from, key), model.last(from, key));
      const [start, end] = [prng.below(4100), prng.below(9100)].sort((a, b) => a - b) as [number, number];
      if ((model.get(key)?.length ?? 0) > start && end > start)
        assert.deepEqual(engine.slice(key, start, end), model.slice(key, start, end));
    }
  }
  const removals = Array.from(model.keys('a', 'z'), (key): Put<Uint8Array> => [key, null]);
  await new Promise((done) => engine.commit(removals, done));
  expect(engine.usedBytes, 'the pages of leftover fragments').toBe(0);
  await engine.close();
});

it('large values fill the holes that smaller ones have left', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-holes-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = await LmdbEngine.open(directory);
  const commit = (batch: Put<Uint8Array>[]) => new Promise((done) => engine.commit(batch, done));
  const keys = Array.from({ length: 400 }, (_, i) => `small${1000 + i}`);
  await commit(keys.map((key) => [key, Buffer.alloc(20_000)]));
  await commit(keys.filter((_, i) => i % 2 === 0).map((key) => [key, null]));
  const fileBytes = statSync(join(directory, 'data.mdb')).size;
  await commit(Array.from({ length: 30 }, (_, i) => [`large${i}`, Buffer.alloc(100_000)]));
  expect(statSync(join(directory, 'data.mdb')).size - fileBytes).toBeLessThan(100_000);
  await engine.close();
});
