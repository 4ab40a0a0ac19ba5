import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { loadModule } from '../../src/host/load-module.ts';
import { startNode } from '../../src/server/index.ts';
import { FORMAT } from '../../src/storage/superblock.ts';
import { NodeProcess } from '../end-to-end/node-process.ts';

/**
 * Data directories that earlier builds have written. For a new format, run `actorum serve` with `formats/machines.mjs` and
 * FIXTURE=1, send the two requests below that have an idempotency key, write 18 MB to get a checkpoint, stop it, and pack its directory.
 */

const FOLDER = 'test/storage/formats';
const KEYED = { method: 'PUT', headers: { 'idempotency-key': 'k' } };
/** Unpacks a fixture. @returns its directory */
function unpack(fixture: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-formats-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  execFileSync('tar', ['--no-same-owner', '-xzf', `${FOLDER}/${fixture}.tar.gz`, '-C', directory]);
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

it('the present format has a fixture', () => {
  expect(existsSync(`${FOLDER}/${FORMAT}.tar.gz`)).toBe(true);
});

it.each(['3-keys', '4', '4-checkpoint', '5', '6'])(
  'format %s keeps its keys and their idempotency records, also after a restart',
  async (fixture) => {
    const directory = unpack(fixture);
    await (await start(directory, machines)).stop();
    const { ask } = await start(directory);
    expect([await ask('/kv/a'), await ask('/kv/a', { ...KEYED, body: '{"n":1}' })]).toEqual([
      { n: 1 },
      { index: 2 },
    ]);
  },
);

it.each([
  ['4', 'job/a/call/19w8ngt1-1c.1'],
  ['4-checkpoint', 'job/a/call/0o909ka1-1c.1'],
  ['5', 'job/a/call/09cmncy1-1c.1'],
  ['6', 'job/a/call/0mekp101-1c.1'],
])(
  'format %s keeps an actor with its child, its timer, its open promise, its outbox and its idempotency record',
  async (fixture, key) => {
    const { ask } = await start(unpack(fixture), machines);
    expect(await ask('/actors/job?status=active&version=1')).toMatchObject({ items: [{ id: 'a' }] });
    expect(await ask('/actors/job/a', { ...KEYED, body: '{}' })).toMatchObject({
      index: 3,
      value: 'calling',
    });
    await ask('/actors/inbox/a', { method: 'PUT', body: '{}' });
    await expect
      .poll(() => Promise.all([ask('/actors/job/a'), ask('/actors/inbox/a')]), { timeout: 60_000 })
      .toMatchObject([{ context: { year: 1970, n: 1, hasFired: true, key } }, { value: 'noted' }]);
  },
);

it('format 3 with actors is refused, and stays as it is', async () => {
  const digestOf = (directory: string) =>
    ['data.mdb', 'journal.0', 'journal.1'].map((file) =>
      createHash('sha256')
        .update(readFileSync(join(directory, file)))
        .digest('hex'),
    );
  const directory = unpack('3-actors');
  const before = digestOf(directory);
  const node = new NodeProcess([
    'serve',
    '--data-dir',
    directory,
    '--http',
    '127.0.0.1:0',
    '--actors',
    `${FOLDER}/machines.mjs`,
  ]);
  expect([await node.exit(), node.log]).toEqual([
    1,
    expect.stringMatching(/has actors in format 3.*start the earlier version/s),
  ]);
  expect(digestOf(directory)).toEqual(before);
});
