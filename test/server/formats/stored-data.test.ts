import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { directoryStorage } from '../../../src/core/replica/open-disk.ts';
import { LmdbEngine } from '../../../src/core/storage/files/lmdb-engine.ts';
import { FORMAT } from '../../../src/core/wire/format.ts';
import { startTestNode } from '../../../src/main/testing.ts';
import { restoreCommand } from '../../../src/server/cli/backup.ts';
import type { NodeOptions } from '../../../src/server/index.ts';
import { BackupReader } from '../../../src/server/routes/backup-file.ts';
import { BACKUP_VERSION, OLDEST_BACKUP_VERSION } from '../../../src/server/wire/backup.ts';
import { inspectDataCommand } from '../../../src/tools/cli/inspect-data.ts';
import { runCommand } from '../../support/command.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { makeFolder } from '../conflict-nodes.ts';
import {
  archivePath,
  type GoldenNode,
  goldenPath,
  hashFiles,
  IDEMPOTENT,
  listFormats,
  listVersions,
  SCHEMA,
  startGoldenNode,
} from './golden.ts';
import { createJob, DELAY_MS, LONG_TEXT } from './machines.ts';

const PATIENT = { timeout: 60_000 };
const actors = { t: createJob(async () => 'done') };

async function start(options: NodeOptions): Promise<GoldenNode> {
  const node = await startGoldenNode(options);
  onTestFinished(() => node.stop());
  return node;
}

function unpack(format: number, name: string): string {
  const directory = makeFolder();
  execFileSync('tar', ['--no-same-owner', '-xzf', goldenPath(format, `${name}.tar.gz`), '-C', directory]);
  return directory;
}

/** Loads the dump into a new database. */
async function loadDump(format: number, sql = '') {
  const { server, storeSchema: database } = await newSchema();
  await server.sql(`create database ${database} owner app`);
  const store = server.urlOf('app', database);
  const client = new pg.Client(store);
  await client.connect();
  onTestFinished(() => client.end());
  await client.query(gunzipSync(readFileSync(goldenPath(format, 'postgres.sql.gz'))) + sql);
  return { client, options: { store, storeSchema: SCHEMA, actors } };
}

async function expectActors({ ask }: GoldenNode): Promise<void> {
  await expect
    .poll(() => ask('GET', '/actors/t/job'), PATIENT)
    .toMatchObject({ value: 'working', context: { result: 'done' }, timers: [{}] });
  expect(await ask('POST', '/actors/t/job', { type: 'ADD' }, IDEMPOTENT)).toMatchObject({
    context: { added: 1 },
  });
  expect(await ask('POST', '/actors/t/job', { type: 'REPORT' })).toMatchObject({
    context: { report: '1970 bigint 2' },
  });
  const items = [0, 1, 2, 2, 2].map((added) => ({ context: { added, text: LONG_TEXT } }));
  expect(await ask('GET', '/actors/t/job/history')).toMatchObject({ items });
  expect(await ask('GET', '/actors/t?where.added=2&state=working')).toMatchObject({ items: [{ id: 'job' }] });
  await expect
    .poll(() => ask('GET', '/actors/t/inbox'), PATIENT)
    .toMatchObject({ deadLetters: [{ from: 't/job', event: { type: 'UNKNOWN' } }] });
  await ask('POST', '/actors/t/paused/resume', {});
  await expect.poll(() => ask('GET', '/actors/t/paused'), PATIENT).toMatchObject({ context: { added: 1 } });
}

async function expectKeys({ ask }: GoldenNode): Promise<void> {
  await ask('PUT', '/kv/plain', 'first', IDEMPOTENT);
  const plain = { key: 'plain', value: 'second' };
  const lease = await ask('GET', '/kv/leased');
  expect(await ask('GET', `/leases/${lease}`)).toMatchObject({ keys: ['leased'] });
  await ask('DELETE', `/leases/${lease}`);
  const large = { key: 'large', value: { text: 'é'.repeat(600) } };
  expect(await ask('GET', '/kv')).toMatchObject({ items: [large, plain] });
}

describe.each(listFormats())('data of format %i', (format) => {
  it.each(['raft-log', 'raft-checkpoint'])('works from the directory %s', async (name) => {
    const node = await start({ dataDir: unpack(format, name), actors });
    expect(await (await fetch(`${node.url}/metrics`)).text()).toContain(
      `\nactorum_cluster_format ${FORMAT}\n`,
    );
    await expectKeys(node);
    await expectActors(node);
  });

  it.each([
    ['lww', 'second'],
    ['vv', expect.objectContaining({ values: expect.arrayContaining(['first', 'second']) })],
  ] as const)('works from a directory of the conflict store in mode %s', async (mode, value) => {
    const { ask } = await start({ dataDir: unpack(format, mode), workload: 'lww-kv', mode });
    expect(await ask('GET', '/kv/plain')).toEqual(value);
    await expect(ask('GET', '/kv/deleted')).rejects.toThrow('404');
  });

  it.skipIf(!hasPostgres)('works from a PostgreSQL dump', async () => {
    const { options } = await loadDump(
      format,
      `update ${SCHEMA}.requests set expires_at = now() + interval '1 day'`,
    );
    await expectActors(await start(options));
  });
});

describe.each(listVersions(OLDEST_BACKUP_VERSION, BACKUP_VERSION))('a backup of version %i', (version) => {
  const backup = archivePath('backup', version);

  it('works on Raft', async () => {
    const node = await start({ dataDir: makeFolder(), actors });
    expect(await runCommand(restoreCommand, [node.url, backup])).toMatchObject({ status: 0 });
    await expectKeys(node);
    await expectActors(node);
  });

  it('has a timer that fires on time', async () => {
    const { time, index } = JSON.parse(readFileSync(backup, 'utf8').split('\n')[0]!);
    const records = new BackupReader().take(readFileSync(backup)).map((line) => JSON.parse(line));
    const node = await startTestNode({ actors, now: time + DELAY_MS - 3_600_000, logLevel: 'error' });
    onTestFinished(() => node.stop());
    for (const part of [
      { action: 'load', part: 0, records },
      { action: 'end', parts: 1, index },
    ]) {
      const body = JSON.stringify({ id: 'golden', version, ...part });
      await node.fetch(new Request('http://localhost/restore', { method: 'POST', body }));
    }
    expect(await node.get('t', 'job')).toMatchObject({ value: 'working' });
    await node.advance('1 hour');
    expect(await node.get('t', 'job')).toMatchObject({ value: 'late' });
  });

  it.skipIf(!hasPostgres)('works on PostgreSQL', async () => {
    const { server, storeSchema } = await newSchema();
    const node = await start({ store: server.url, storeSchema, actors });
    expect(await runCommand(restoreCommand, [node.url, backup, '--without-keys'])).toMatchObject({
      status: 0,
    });
    await expectActors(node);
  });
});

it.each([
  [BACKUP_VERSION + 1, 'upgrade actorum on the nodes'],
  [OLDEST_BACKUP_VERSION - 1, 'restore it with the build that wrote it'],
])('the command and the node refuse a backup of version %i', async (version, advice) => {
  const { url, ask } = await start({ dataDir: makeFolder() });
  const file = join(makeFolder(), 'backup.jsonl');
  const text = readFileSync(archivePath('backup', BACKUP_VERSION), 'utf8');
  writeFileSync(file, text.replace(`"version":${BACKUP_VERSION}`, `"version":${version}`));
  expect((await runCommand(restoreCommand, [url, file])).stderr).toContain(advice);
  const part = { id: 'other', action: 'load', version, part: 0, records: [] };
  await expect(ask('POST', '/restore', part)).rejects.toThrow(advice);
  expect(await ask('GET', '/kv')).toMatchObject({ items: [] });
});

/** Makes all records except the superblocks unreadable, as a newer format may. */
async function replaceRecords(dataDir: string): Promise<void> {
  const engine = await LmdbEngine.open(dataDir);
  const keys = [...engine.keys('\0', '\xff')].filter((key) => !key.startsWith('B'));
  await new Promise((done) =>
    engine.commit(
      keys.map((key) => [key, Buffer.from('next')]),
      done,
    ),
  );
  await engine.close();
}

describe('data of a newer format is refused and left unchanged', () => {
  const refusal = `written by a newer version of actorum (format ${FORMAT + 1};`;

  it.each([
    ['raft-checkpoint', 'ryw-kv', {}, true],
    ['lww', 'lww-kv', { workload: 'lww-kv' }, false],
  ] as const)('in the directory %s', async (name, workload, options, hasOtherRecords) => {
    const dataDir = unpack(FORMAT, name);
    const storage = await directoryStorage(dataDir, workload, () => {});
    await new Promise((opened) => storage.open('n1', ['n1'], opened));
    // The next release would call `raise`.
    storage.format.raises.next(FORMAT + 1);
    if (hasOtherRecords) await storage.space?.dropGarbage();
    await storage.close();
    if (hasOtherRecords) await replaceRecords(dataDir);
    const before = hashFiles(dataDir);
    await expect(start({ dataDir, logLevel: 'silent', ...options })).rejects.toThrow(refusal);
    await expect(directoryStorage(dataDir, workload, () => {})).rejects.toThrow(refusal);
    await runCommand(inspectDataCommand, [dataDir]);
    expect(hashFiles(dataDir)).toEqual(before);
  });

  it.skipIf(!hasPostgres)('in PostgreSQL', async () => {
    const { client, options } = await loadDump(FORMAT, `update ${SCHEMA}.store set version = ${FORMAT + 1}`);
    const readAll = async () =>
      (
        await client.query(
          `select * from ${SCHEMA}.store, ${SCHEMA}.sessions, ${SCHEMA}.actor_rows order by name`,
        )
      ).rows;
    const before = await readAll();
    await expect(start(options)).rejects.toThrow(refusal);
    expect(await readAll()).toEqual(before);
  });
});
