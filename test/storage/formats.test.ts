import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { inspectDataCommand } from '../../src/cli/inspect-data.ts';
import { loadModule } from '../../src/host/load-module.ts';
import { startNode } from '../../src/server/index.ts';
import { FORMAT } from '../../src/storage/superblock.ts';
import { NodeProcess } from '../end-to-end/node-process.ts';
import { runCommand } from '../support/command.ts';

/**
 * Data directories that earlier builds have written. For a new format, run `actorum serve` with `formats/machines.mjs` and
 * FIXTURE=1, send the two requests below that have an idempotency key, and two ADD to `draft/a`. Write 18 MB to get a
 * checkpoint, send a third ADD, stop the node, and pack its directory.
 */

const FOLDER = 'test/storage/formats';
const KEYED = { method: 'PUT', headers: { 'idempotency-key': 'k' } };
/** Unpacks a fixture. @returns its directory */
function unpack(format: number): string {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-formats-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  execFileSync('tar', ['--no-same-owner', '-xzf', `${FOLDER}/${format}.tar.gz`, '-C', directory]);
  return directory;
}

async function start(dataDir: string, actors = {}) {
  const node = await startNode({
    dataDir,
    actors,
    http: '127.0.0.1:0',
    logLevel: 'error',
    electionTimeoutMs: 8000,
  });
  onTestFinished(() => node.stop());
  return {
    stop: () => node.stop(),
    ask: async (path: string, init?: RequestInit) => (await fetch(node.url + path, init)).json(),
  };
}

const machines = await loadModule(`${FOLDER}/machines.mjs`);

it('a directory keeps its keys and their idempotency records, also after a restart', async () => {
  const directory = unpack(FORMAT);
  await (await start(directory, machines)).stop();
  const { ask } = await start(directory);
  expect([await ask('/kv/a'), await ask('/kv/a', { ...KEYED, body: '{"n":1}' })]).toEqual([
    { n: 1 },
    { index: 2 },
  ]);
});

it('a directory keeps an actor with its child, its timer, its open promise, its outbox and its idempotency record', async () => {
  const key = 'job/a/call/14m5coi1-1_c.1';
  const { ask } = await start(unpack(FORMAT), machines);
  expect(await ask('/actors/job?status=active&version=1')).toMatchObject({ items: [{ id: 'a' }] });
  expect(await ask('/actors/job/a', { ...KEYED, body: '{}' })).toMatchObject({
    index: 3,
    value: 'calling',
  });
  await ask('/actors/inbox/a', { method: 'PUT', body: '{}' });
  await expect
    .poll(() => Promise.all([ask('/actors/job/a'), ask('/actors/inbox/a')]), { timeout: 60_000 })
    .toMatchObject([{ context: { year: 1970, n: 1, hasFired: true, key } }, { value: 'noted' }]);
});

it('a directory keeps a long state and its history, which are stored as deltas', async () => {
  const { ask } = await start(unpack(FORMAT), machines);
  const items = [1, 2, 3].map((n) => ({ context: { n, text: 'long '.repeat(500) } }));
  expect(await ask('/actors/draft/a/history')).toMatchObject({ items });
  expect(await ask('/actors/draft/a', { method: 'POST', body: '{"type":"ADD"}' })).toMatchObject({
    context: { n: 4 },
  });
});

/** The SHA-256 of each file in a directory. `lock.mdb` holds no data, only the locks of the last process that used LMDB. */
function hashFiles(directory: string) {
  const hash = (file: string) =>
    createHash('sha256')
      .update(readFileSync(join(directory, file)))
      .digest('hex');
  const files = readdirSync(directory).filter((file) => file !== 'lock.mdb');
  return Object.fromEntries(files.map((file) => [file, hash(file)]));
}

it('a directory of an older format is refused with what to do, and keeps every byte', async () => {
  const directory = unpack(5);
  const before = hashFiles(directory);
  const node = new NodeProcess(['serve', '--data-dir', directory, '--http', '127.0.0.1:0']);
  onTestFinished(() => void node.child.kill('SIGKILL'));
  expect(await node.exit()).toBe(1);
  expect(node.log).toMatch(/earlier version of actorum \(format 5; .*Start that version/s);
  expect(hashFiles(directory)).toEqual(before);
  await runCommand(inspectDataCommand, [directory]);
  expect(hashFiles(directory)).toEqual(before);
});
