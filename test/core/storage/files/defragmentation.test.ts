import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Engine, Put } from '../../../../src/core/storage/engine.ts';
import {
  type DurableDirectory,
  openDirectory,
} from '../../../../src/core/storage/files/durable-directory.ts';
import { COPY_FOLDER, LmdbEngine } from '../../../../src/core/storage/files/lmdb-engine.ts';
import { LmdbFile } from '../../../../src/core/storage/files/lmdb-file.ts';
import { HEADER_BYTES } from '../../../../src/core/storage/files/lmdb-page.ts';
import { copyAsAfterCrash } from '../../../support/crash-copy.ts';

/** Crashes, I/O errors and corruption while the database file is replaced. The simulator does not run this code. */

const createRecords = (version: number) =>
  Array.from({ length: 40 }, (_, i) => [`k${10 + i}`, Buffer.alloc(300, version)] as const);
const RECORDS = createRecords(2);
const LATER = ['k99', Buffer.from('later')] as const;
const FALLIBLE_STEPS = ['create the folder', 'sync the copy', 'commit', 'rename', 'remove the folder'];
const STEPS = [...FALLIBLE_STEPS, 'sync the directory'];

let root: string;
let directory: string;
let file: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'actorum-defragment-'));
  directory = join(root, 'node');
  file = join(directory, 'data.mdb');
});

afterEach(() => {
  stopIntercepting();
  fs.rmSync(root, { recursive: true });
});

async function commit(engine: Engine<Uint8Array>, batch: readonly Put<Uint8Array>[]): Promise<void> {
  expect(await new Promise((done) => engine.commit(batch, done))).toBeNull();
}

function expectRecords(engine: Engine<Uint8Array>, records: typeof RECORDS, message?: string): void {
  const format = ([key, value]: readonly [string, Uint8Array]) => key + Buffer.from(value).toString('hex');
  expect([...engine.range('k', 'l')].map(format), message).toEqual(records.map(format));
}

/** The node still clears its flushed journal in the background, and then syncs the directory. */
async function openFilled() {
  const node = await openDirectory(directory);
  await commit(node.engine, RECORDS);
  await node.flush();
  return node;
}

/**
 * Calls `onStep` before each call that changes the disk. If it throws, that call fails. A sync of the directory is
 * reported at its end instead, so that a caller that does not wait for it overtakes it.
 */
async function intercept(onStep: (name: string) => void): Promise<void> {
  const handle = await fs.promises.open(root);
  await handle.close();
  const steps = [
    ['create the folder', fs.promises, 'mkdir'],
    ['sync the copy', Object.getPrototypeOf(handle), 'sync'],
    ['commit', LmdbEngine.prototype, 'commit'],
    ['rename', fs.promises, 'rename'],
    ['remove the folder', fs.promises, 'rm'],
  ] as const;
  const { fsync } = fs;
  vi.spyOn(fs, 'fsync').mockImplementation((fd, done) => {
    fsync(fd, (error) => {
      try {
        onStep('sync the directory');
      } finally {
        done(error);
      }
    });
  });
  for (const [name, owner, method] of steps) {
    const original = owner[method];
    vi.spyOn(owner, method).mockImplementation(function (this: unknown, ...args: unknown[]) {
      try {
        onStep(name);
      } catch (error) {
        if (method === 'sync') return Promise.reject(error);
        if (method === 'commit')
          return (args[1] as (failure: object) => void)({ kind: 'io', text: String(error) });
        throw error;
      }
      return original.apply(this, args);
    });
  }
  syncBuiltinESMExports();
}

function stopIntercepting(): void {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

it('a defragmentation syncs the copy before it replaces the file, and the directory before the next commit', async () => {
  const engine = await LmdbEngine.open(directory);
  await commit(engine, RECORDS);
  const steps: string[] = [];
  let next: Promise<void> | undefined;
  engine.beforeCommit = () => steps.push('next commit');
  await intercept((step) => {
    if (step === 'create the folder') next = commit(engine, [LATER]);
    if (/sync|rename/.test(step)) steps.push(step);
  });
  await engine.shrink();
  await next;
  expect(steps).toEqual(['sync the copy', 'rename', 'sync the directory', 'next commit']);
  await engine.close();
});

it('after a crash at any step, a node has all records and can defragment again', async () => {
  const node = await openFilled();
  const crashes: string[] = [];
  await intercept((step) => {
    const copy = join(root, `${crashes.length} ${step}`);
    crashes.push(copy);
    copyAsAfterCrash(directory, copy);
    if (step === 'sync the copy') fs.truncateSync(join(copy, COPY_FOLDER, 'data.mdb'), 5000);
  });
  await node.shrink();
  stopIntercepting();
  await node.close();
  for (const step of STEPS) expect(crashes).toContainEqual(expect.stringContaining(step));
  for (const copy of crashes) {
    const restarted = await openDirectory(copy);
    await restarted.shrink();
    expectRecords(restarted.engine, RECORDS, copy);
    await restarted.close();
  }
});

it.each(STEPS)(
  'a node defragments and closes if the clearing of its journal stalls until "%s"',
  async (last) => {
    const node = await openFilled();
    const { fdatasync } = fs;
    const resume = await new Promise<() => void>((resolve) => {
      vi.spyOn(fs, 'fdatasync').mockImplementationOnce((fd, done) => resolve(() => fdatasync(fd, done)));
      syncBuiltinESMExports();
    });
    const stalled = [resume];
    await intercept((step) => {
      if (step === last) stalled.pop()?.();
    });
    await node.shrink();
    expect(stalled).toEqual([]);
    await expectLaterCommitToSurvive(node);
  },
);

async function expectLaterCommitToSurvive(node: DurableDirectory): Promise<void> {
  stopIntercepting();
  await commit(node.engine, [LATER]);
  await node.flush();
  await node.close();
  const database = await LmdbEngine.open(directory);
  expectRecords(database, [...RECORDS, LATER]);
  await database.close();
}

/** Expects that a defragmentation fails, and that the node loses neither earlier nor later commits. */
async function expectHarmlessFailure(
  onStep: (name: string) => void,
  message: string | RegExp,
): Promise<void> {
  const node = await openFilled();
  await intercept(onStep);
  await expect(node.shrink()).rejects.toThrow(message);
  await expectLaterCommitToSurvive(node);
}

it.each(FALLIBLE_STEPS)('loses nothing if it cannot %s', (failing) =>
  expectHarmlessFailure((step) => {
    if (step === failing) throw new Error('EIO');
  }, 'EIO'),
);

it('a defragmentation keeps the old file if the copy is truncated', () =>
  expectHarmlessFailure((step) => {
    if (step === 'sync the copy') fs.truncateSync(join(directory, COPY_FOLDER, 'data.mdb'), 3 * 4096);
  }, /data\.mdb/));

it('a defragmentation refuses a file that points to an outdated page, which would look intact in the copy', async () => {
  const findPointerToFirstLeaf = () => {
    const pages = new LmdbFile(file);
    const pointers = pages.readCommits().latest.mainTree.root * pages.pageBytes + HEADER_BYTES;
    pages.close();
    return pointers + fs.readFileSync(file).readUInt16LE(pointers);
  };
  const engine = await LmdbEngine.open(directory);
  await commit(engine, createRecords(1));
  const outdated = fs.readFileSync(file).readUInt32LE(findPointerToFirstLeaf());
  await commit(engine, RECORDS);
  const bytes = fs.readFileSync(file);
  bytes.writeUInt32LE(outdated, findPointerToFirstLeaf());
  fs.writeFileSync(file, bytes, { flag: 'r+' });

  await expect(engine.shrink()).rejects.toThrow(file);
  await engine.close();
  await expect(LmdbEngine.open(directory)).rejects.toThrow(file);
});
