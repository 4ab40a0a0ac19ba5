import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { FORMAT } from '../../src/storage/superblock.ts';
import { ServedCluster } from '../server/served-cluster.ts';
import { soakOnly } from '../support/more.ts';

/**
 * Data directories that earlier builds have written. For a new format, run `actorum serve` with `formats/machines.mjs` and
 * FIXTURE=1, send the two requests below that have an idempotency key, write 18 MB to get a checkpoint, stop it, and pack its directory.
 */

const FOLDER = 'test/storage/formats';
const KEYED = { method: 'PUT', headers: { 'idempotency-key': 'k' } };
let nodes: ServedCluster;
afterEach(() => nodes?.end());

/** Starts a node on a copy of a fixture. @returns its directory */
async function open(fixture: string, before: (directory: string) => void = () => {}): Promise<string> {
  nodes = await ServedCluster.plan(['n1']);
  const directory = join(nodes.directory, 'n1');
  mkdirSync(directory);
  execFileSync('tar', ['--no-same-owner', '-xzf', `${FOLDER}/${fixture}.tar.gz`, '-C', directory]);
  before(directory);
  nodes.run('n1', '--actors', `${FOLDER}/machines.mjs`);
  return directory;
}

const ask = async (path: string, init?: RequestInit) => (await fetch(nodes.url('n1') + path, init)).json();

it('the present format has a fixture', () => {
  expect(existsSync(`${FOLDER}/${FORMAT}.tar.gz`)).toBe(true);
});

it.each(['3-keys', ...soakOnly('4', '5'), '4-checkpoint', '6'])(
  'format %s keeps its keys and their idempotency records, also after a restart',
  async (fixture) => {
    await open(fixture);
    await nodes.ready('n1');
    await nodes.stop('n1');
    nodes.run('n1');
    await nodes.ready('n1');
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
    await open(fixture);
    await nodes.ready('n1');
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
  let before: string[] = [];
  const directory = await open('3-actors', (path) => {
    before = digestOf(path);
  });
  await expect(nodes.ready('n1')).rejects.toThrow(
    /exited with 1.*has actors in format 3.*start the earlier version/s,
  );
  expect(digestOf(directory)).toEqual(before);
});
