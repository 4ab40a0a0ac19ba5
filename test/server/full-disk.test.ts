import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statfsSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { setTimeout } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine, emit, fromPromise, setup } from 'xstate';
import { connect } from '../../src/client/index.ts';
import type { Engine } from '../../src/core/storage/engine.ts';
import { DiskSpace } from '../../src/core/storage/files/disk-space.ts';
import { openDirectory } from '../../src/core/storage/files/durable-directory.ts';
import { openJournal } from '../../src/core/storage/files/journal-file.ts';
import { LmdbEngine } from '../../src/core/storage/files/lmdb-engine.ts';
import { adminCommand } from '../../src/server/cli/admin.ts';
import { startNode } from '../../src/server/index.ts';
import { BackupReader } from '../../src/server/routes/backup-file.ts';
import { HealthMonitor } from '../../src/server/stores/raft/health.ts';
import { runCommand } from '../support/command.ts';
import { SOAK, soakOnly } from '../support/more.ts';
import { freePorts } from '../support/ports.ts';
import { EmbeddedCluster } from './embedded-cluster.ts';
import { readText, sendPlainly } from './plain-request.ts';
import { ServedCluster } from './served-cluster.ts';

/** Nodes on a small real file system. These tests are skipped for a user who may not mount one. */

const MIB = 1024 * 1024;
const PATIENCE = { timeout: SOAK ? 400_000 : 60_000, interval: 100 };
const VALUE = JSON.stringify('x'.repeat(200_000));

/** Gives a node a small file system. @returns its root; null if it cannot be mounted */
function mountSmallDisk(cluster: EmbeddedCluster, id: string, mib = 28): string | null {
  const root = join(cluster.directory, 'small');
  cluster.dataDirs.set(id, join(root, id));
  return mountAt(root, mib);
}

function mountAt(root: string, mib: number): string | null {
  mkdirSync(root);
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mib}m`, 'tmpfs', root]).status !== 0) return null;
  onTestFinished(() => void spawnSync('umount', ['--lazy', root]));
  return root;
}

function availableBytes(root: string): number {
  const { bavail, bsize } = statfsSync(root);
  return bavail * bsize;
}

/** Repeats a request that the node refuses as overload, which it does on a busy machine. */
async function ask(url: string, method: string, path: string, body?: string) {
  for (;;) {
    const response = await sendPlainly(url + path, { method, body, headers: { connection: 'close' } });
    const text = await readText(response);
    if (!text.includes('overloaded:')) return { status: response.statusCode, text };
    await setTimeout(100);
  }
}

/** Writes with 16 clients until each is refused. @returns the paths of the written keys, and one refusal */
async function fill(url: string, prefix = '') {
  const written: string[] = [];
  const write = async (client: number) => {
    for (let count = 0; ; count += 1) {
      const path = `/kv/${prefix}${client}-${count}`;
      let answer = await ask(url, 'PUT', path, VALUE);
      // A timeout on a busy machine is no refusal, and a repetition has the same effect.
      while (answer.status === 504) answer = await ask(url, 'PUT', path, VALUE);
      if (answer.status === 200) written.push(path);
      else if (!answer.text.includes('try again')) return answer;
    }
  };
  const [refusal] = await Promise.all(Array.from({ length: 16 }, (_, client) => write(client)));
  return { written, refusal };
}

it('a cluster rejects growth before a disk is full, serves all other requests, and reclaims the space', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  const root = mountSmallDisk(cluster, 'n2', 40) ?? skip('this user may not mount a file system');
  const patient = ['--election-timeout-ms', '1500'];
  const etcd = `127.0.0.1:${await freePorts(1)}`;
  await Promise.all([cluster.run('n1', ...patient, '--etcd', etcd), cluster.run('n2', ...patient)]);
  await Promise.all(['n1', 'n2'].map((id) => cluster.ready(id)));
  const [large, small] = [cluster.url('n1'), cluster.url('n2')];
  const { written, refusal } = await fill(large);
  expect(refusal?.status).toBe(503);
  expect(refusal?.text).toMatch(/the disk of n2 is almost full.*"applied":false/);
  expect(cluster.log('n2')).toContain('the disk of n2 is almost full');
  // The first refusal may come before a checkpoint. One may also free some pages meanwhile, so
  // the disk is filled again before each look.
  const fillAndRead = async (url: string, path: string) => {
    written.push(...(await fill(large, `${written.length}-`)).written);
    return (await ask(url, 'GET', path)).text;
  };
  await expect.poll(() => fillAndRead(small, '/metrics'), PATIENCE).toContain('actorum_disk_full 1\n');
  await expect.poll(() => fillAndRead(large, '/status'), PATIENCE).toMatch(/"warnings":.*the disk of n2/);
  // The reserve with its margin and the journals take 16 MiB. The other 24 MiB hold 60 values even if the log still
  // has a copy of each.
  await expect
    .poll(() => fillAndRead(large, '/status').then(() => written.length), PATIENCE)
    .toBeGreaterThan(55);
  const fillAndPost = async (path: string, request: object) => {
    await fillAndRead(large, '/status');
    return (await ask(`http://${etcd}`, 'POST', path, JSON.stringify(request))).text;
  };
  const success = [{ request_put: { key: btoa('more') } }];
  await expect
    .poll(() => fillAndPost('/v3/kv/txn', { success }), PATIENCE)
    .toContain('database space exceeded');
  await expect.poll(() => fillAndPost('/v3/maintenance/alarm', {}), PATIENCE).toContain('NOSPACE');

  // Another program takes the rest while the node is down.
  await cluster.stop('n2');
  const other = join(root, 'other');
  expect(() => writeFileSync(other, Buffer.alloc(40 * MIB))).toThrow('ENOSPC');
  await cluster.run('n2', ...patient);
  await cluster.ready('n2');
  // A truncation of the log may have freed pages within the database, which take some more values.
  const again = await fill(small, 'again-');
  expect(again.refusal?.text).toContain('the disk of n2 is almost full');
  written.push(...again.written);
  expect((await ask(small, 'GET', '/backup')).text.length).toBeGreaterThan(written.length * VALUE.length);
  const compact = () => runCommand(adminCommand, ['compact', '--via', small]);
  expect(await compact()).toMatchObject({ status: 1, stderr: expect.stringContaining('delete more data') });
  const [kept, ...deleted] = written as [string, ...string[]];
  const answers = await Promise.all(deleted.map((path) => ask(small, 'DELETE', path)));
  expect(answers.filter(({ status }) => status !== 200)).toEqual([]);

  // The deleted data frees space without defragmentation, even while the other program has the rest of the disk.
  await expect.poll(async () => (await ask(large, 'PUT', '/kv/more', '1')).status, PATIENCE).toBe(200);
  rmSync(other);
  const before = availableBytes(root);
  expect(await compact()).toMatchObject({ status: 0 });
  expect(availableBytes(root) - before).toBeGreaterThan(4 * MIB);
  expect(readdirSync(join(root, 'n2'))).not.toContain('compacting');
  expect((await ask(small, 'PUT', '/kv/after', VALUE)).status).toBe(200);
  await cluster.stop('n2');
  await cluster.run('n2', ...patient);
  await cluster.ready('n2');
  for (const path of [kept, '/kv/after']) {
    const local = await fetch(small + path, { headers: { 'actorum-index': '1' } });
    expect(await local.text()).toBe(VALUE);
  }
});

it('a full node frees the space of deleted values whose neighbours remain', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  if (mountSmallDisk(cluster, 'n1', 40) === null) skip('this user may not mount a file system');
  await cluster.run('n1');
  await cluster.ready('n1');
  const url = cluster.url('n1');
  const value = 'x'.repeat(15_000);
  let count = 0;
  const put = () => {
    count += 1;
    const prefixes = ['kept', 'kept', 'deleted', 'kept', 'deleted', 'kept', 'deleted', 'kept'];
    const success = prefixes.map((prefix, i) => ({ type: 'put', key: `${prefix}/${count}/${i}`, value }));
    return ask(url, 'POST', '/txn', JSON.stringify({ success }));
  };
  const isFull = async () => {
    while ((await put()).status === 200);
    return (await ask(url, 'GET', '/metrics')).text.includes('actorum_disk_full 1\n');
  };
  await expect.poll(isFull, PATIENCE).toBe(true);
  const deletion = JSON.stringify({ success: [{ type: 'delete', prefix: 'deleted/' }] });
  await expect.poll(() => ask(url, 'POST', '/txn', deletion), PATIENCE).toMatchObject({ status: 200 });
  const readHeadroom = () => cluster.node('n1').health().members[0]?.disk?.roomBytes;
  await expect.poll(readHeadroom, PATIENCE).toBeGreaterThan(MIB);
  await expect.poll(put, PATIENCE).toMatchObject({ status: 200 });
  expect(await ask(url, 'GET', '/kv/kept%2F1%2F3')).toMatchObject({ text: JSON.stringify(value) });
});

it('a slow backup ends with its reason before it costs the node its writes', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  if (mountSmallDisk(cluster, 'n1', 64) === null) skip('this user may not mount a file system');
  await cluster.run('n1');
  await cluster.ready('n1');
  const url = cluster.url('n1');
  const writeAll = async (count: number) => {
    for (let key = 0; key < count; key += 1)
      await expect.poll(() => ask(url, 'PUT', `/kv/${key}`, VALUE), PATIENCE).toMatchObject({ status: 200 });
  };
  // The socket's buffers take only a part of the data, and the disk has no space for a second copy.
  await writeAll(130);
  const backup = await sendPlainly(`${url}/backup`);
  await writeAll(130);
  await expect.poll(() => cluster.log('n1'), PATIENCE).toContain('n1 has ended a backup');
  await writeAll(20);

  // An iterator would discard the chunks that are still buffered when the node breaks the connection.
  const chunks: Buffer[] = [];
  await expect(finished(backup.on('data', (chunk) => chunks.push(chunk)))).rejects.toThrow('aborted');
  expect(() => new BackupReader().take(Buffer.concat(chunks))).toThrow(
    /incomplete: n1 has ended a backup.*read the backup faster/,
  );
  expect((await ask(url, 'GET', '/backup')).text).toMatch(/\n\{"sha256":"\w+"\}\n$/);
});

it('a stalled snapshot gives way to a deletion, but not to each one', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  const root = mountSmallDisk(cluster, 'n1', 48) ?? skip('this user may not mount a file system');
  cluster.settings = { bootstrap: 'majority', trailingEntries: 50, retainedBytes: 0, backlogShare: 0 };
  const start = (id: string) => cluster.run(id, '--election-timeout-ms', '2500');
  const succeed = (method: string, path: string, body?: string) =>
    expect.poll(() => ask(cluster.url('n1'), method, path, body), PATIENCE).toMatchObject({ status: 200 });
  await Promise.all(['n1', 'n2'].map(start));
  await succeed('POST', '/leader', '{"to":"n1"}');
  const leader = cluster.node('n1');
  const readDisk = () => leader.health().members[0]!.disk!;
  // Each of three prefixes has 2.6 MB. The small writes push them out of the log.
  for (let i = 0; i < 39; i += 1) await succeed('PUT', `/kv/${Math.floor(i / 13)}-${i}`, VALUE);
  for (let i = 0; i < 50; i += 1) await succeed('PUT', '/kv/small', '1');
  await succeed('POST', '/compact', '{}');
  // Until all three are deleted, less than the reserve is free. So each deletion forces a checkpoint.
  writeFileSync(join(root, 'filler'), Buffer.alloc(readDisk().freeBytes - 6.5 * MIB));

  await start('n3');
  const follower = cluster.node('n3');
  const deliver = follower.deliver.bind(follower);
  // Chunks arrive without their items. The follower still responds, so the leader does not give up on it.
  follower.deliver = (messages) =>
    deliver(
      messages.map((one) =>
        one.type === 'snapshot.request' ? { ...one, after: '', items: [], next: '' } : one,
      ),
    );
  const readSentIndex = () => leader.replica.raft.snapshot.context.progress.n3?.snapshot?.checkpoint.index;
  await expect.poll(() => readDisk().isFull, PATIENCE).toBe(true);
  await expect.poll(readSentIndex, PATIENCE).toBeDefined();
  for (const prefix of [0, 1]) {
    const { appliedIndex } = leader.replica.state;
    await succeed('DELETE', `/kv?prefix=${prefix}-`);
    await expect.poll(readSentIndex, PATIENCE).toBeGreaterThan(appliedIndex);
    await expect.poll(() => readDisk().reusableBytes, PATIENCE).toBeGreaterThan((prefix + 1) * 2.5 * MIB);
  }

  // The third attempt may keep 4 MiB, so it outlasts the checkpoint that removes the last values.
  await succeed('DELETE', '/kv?prefix=2-');
  await expect.poll(() => leader.keys.history.bytes + leader.keys.unpurgedBytes, PATIENCE).toBeLessThan(MIB);
  const { appliedIndex } = leader.replica.state;
  await expect.poll(() => cluster.checkpointIndex('n1'), PATIENCE).toBeGreaterThanOrEqual(appliedIndex);
  await succeed('DELETE', '/kv?prefix=none');
  cluster.heal();
  await expect.poll(() => follower.replica.state.appliedIndex, PATIENCE).toBeGreaterThan(appliedIndex);
  await expect.poll(() => readDisk().isFull, PATIENCE).toBe(false);
  expect(cluster.log('n1').match(/n1 has restarted its snapshot for n3/g)).toHaveLength(2);
});

it('a backup goes on when its node receives a snapshot, and has space for both states', async () => {
  const ids = ['n1', 'n2', 'n3'];
  const cluster = await EmbeddedCluster.plan(ids);
  cluster.settings = { trailingEntries: 0, retainedBytes: 0, backlogShare: 0 };
  await Promise.all(ids.map((id) => cluster.run(id)));
  const writeAndCompact = async (compacted: readonly string[]) => {
    const succeed = (id: string, method: string, path: string) =>
      expect.poll(() => cluster.ask(id, method, path, {}), PATIENCE).toMatchObject({ status: 200 });
    await succeed('n1', 'PUT', '/kv/a');
    for (const id of compacted) await succeed(id, 'POST', '/compact');
  };
  await writeAndCompact(['n3']);
  const node = cluster.node('n3');
  const onAbort = vi.fn();
  node.backupAborts.subscribe(onAbort);
  const { items } = node.snapshot();
  cluster.isolate('n3');
  await writeAndCompact(['n1', 'n2']);
  cluster.heal();

  const index = cluster.checkpointIndex('n1');
  await expect.poll(() => node.replica.state.appliedIndex, PATIENCE).toBeGreaterThanOrEqual(index);
  items.close();
  expect(onAbort).not.toHaveBeenCalled();
});

const biller = createMachine({
  id: 'biller',
  meta: { history: 1 },
  on: { PAID: { actions: emit({ type: 'receipt', text: 'x'.repeat(50_000) }) } },
});

// The stored responses of deleted actors stayed until their keys expired, while each refusal advised deleting data.
it('a disk that idempotency records have filled says so, and is freed by deleting their actors', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan(['n1'], [biller]);
  mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  await cluster.run('n1');
  await cluster.ready('n1');
  const pay = (number: number) =>
    cluster.ask(
      'n1',
      'POST',
      `/actors/biller/${number % 8}`,
      { type: 'PAID' },
      { 'idempotency-key': `k${number}` },
    );
  const first = await pay(0);
  let count = 0;
  const fillAndRead = async () => {
    let answer = await pay(++count);
    while (answer.status === 200) answer = await pay(++count);
    return answer.body.text;
  };
  await expect
    .poll(fillAndRead, PATIENCE)
    .toMatch(/almost full.*Idempotency records hold \d+.*idempotencyRetention/);
  for (let id = 0; id < 8; id += 1)
    await expect
      .poll(() => cluster.ask('n1', 'DELETE', `/actors/biller/${id}`), PATIENCE)
      .toMatchObject({ status: 200 });
  for (let key = 0; key < 20; key += 1)
    await expect
      .poll(() => ask(cluster.url('n1'), 'PUT', `/kv/${key}`, VALUE), PATIENCE)
      .toMatchObject({ status: 200 });
  expect((await pay(0)).body).toMatchObject({ index: first.body.index, emitted: [] });
});

it('a compaction removes a deleted value from the state, although its neighbours remain', async () => {
  const cluster = await EmbeddedCluster.start(['n1']);
  for (const key of ['before', 'secret', 'after'])
    await cluster.ask('n1', 'PUT', `/kv/${key}`, key.repeat(200));
  await cluster.ask('n1', 'POST', '/compact', {});
  await cluster.ask('n1', 'DELETE', '/kv/secret');
  await cluster.ask('n1', 'POST', '/compact', {});
  const items = JSON.stringify([...cluster.node('n1').replica.state.items.scan('')]);
  expect(['before', 'secret', 'after'].map((key) => items.includes(key.repeat(200)))).toEqual([
    true,
    false,
    true,
  ]);
});

it.for([...soakOnly('n3'), 'n1'])(
  'the only member that runs out of space stops itself, and catches up once it has more (leader: %s)',
  async (leader, { skip }) => {
    const ids = ['n1', 'n2', 'n3'];
    const cluster = await EmbeddedCluster.plan(ids);
    const root = mountSmallDisk(cluster, 'n3', 20) ?? skip('this user may not mount a file system');
    const start = (id: string) =>
      cluster.run(id, '--election-timeout-ms', '1500').then(() => cluster.ready(id));
    const succeed = (method: string, path: string, body?: string) =>
      expect.poll(() => ask(cluster.url('n1'), method, path, body), PATIENCE).toMatchObject({ status: 200 });
    await Promise.all(ids.map(start));
    await succeed('POST', '/leader', JSON.stringify({ to: leader }));
    for (let key = 0; key < 120; key += 1) await succeed('PUT', `/kv/${key}`, VALUE);
    await succeed('DELETE', '/kv/0');
    await expect.poll(() => cluster.failure('n3'), PATIENCE).toMatch(/space/);

    await cluster.stop('n3');
    spawnSync('mount', ['-o', 'remount,size=160m', root]);
    await start('n3');
    expect((await ask(cluster.url('n3'), 'GET', '/kv?prefix=119')).text).toContain(VALUE);
  },
);

// The history of keys holds a copy of each deleted value, which a checkpoint once wrote before it freed the original.
it.for([...soakOnly('leader'), 'follower'])(
  'a %s on a full disk survives the deletion of more than its reserve in one entry',
  async (role, { skip }) => {
    const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
    const root = mountSmallDisk(cluster, 'n2', 64) ?? skip('this user may not mount a file system');
    const options = ['--election-timeout-ms', '1500'];
    const etcd = `127.0.0.1:${await freePorts(1)}`;
    await Promise.all([cluster.run('n1', ...options, '--etcd', etcd), cluster.run('n2', ...options)]);
    await Promise.all(['n1', 'n2'].map((id) => cluster.ready(id)));
    const url = cluster.url('n1');
    const leader = role === 'leader' ? 'n2' : 'n1';
    expect(await runCommand(adminCommand, ['transfer', leader, '--via', url])).toMatchObject({ status: 0 });
    const put = async (path: string) => (await ask(url, 'PUT', path, VALUE)).status;
    for (const path of ['/kv/kept', ...Array.from({ length: 120 }, (_, number) => `/kv/a${number}`)])
      await expect.poll(() => put(path), PATIENCE).toBe(200);
    // Another program takes all but two MiB, which the journals may still need.
    const other = join(root, 'other');
    writeFileSync(other, Buffer.alloc(availableBytes(root) - 2 * MIB));

    // The long comparison makes a checkpoint due with this entry, before the leader can drop the history.
    const compare = [
      { key: btoa('kept'), target: 'VALUE', result: 'NOT_EQUAL', value: btoa('y'.repeat(MIB)) },
    ];
    const success = [{ request_delete_range: { key: btoa('a'), range_end: btoa('b') } }];
    const deletion = await ask(`http://${etcd}`, 'POST', '/v3/kv/txn', JSON.stringify({ compare, success }));
    expect(deletion.text).toContain('"deleted":"120"');
    const readReusableBytes = async () => {
      const { text } = await ask(cluster.url('n2'), 'GET', '/metrics');
      return Number(/^actorum_disk_reusable_bytes (\d+)/m.exec(text)?.[1]);
    };
    await expect.poll(readReusableBytes, PATIENCE).toBeGreaterThan(100 * VALUE.length);
    expect(cluster.log('n2')).not.toContain('No space left');
    rmSync(other);
    await expect.poll(() => put('/kv/after'), PATIENCE).toBe(200);
    expect((await ask(cluster.url('n2'), 'GET', '/kv/kept')).text).toBe(VALUE);
  },
);

it('a compaction without space for a copy says that it has emptied the key history', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  await cluster.run('n1');
  const url = cluster.url('n1');
  for (let i = 0; i < 40; i += 1) await ask(url, 'PUT', `/kv/${i}`, VALUE);
  await ask(url, 'POST', '/compact', '{}');
  writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root)));
  const { status, text } = await ask(url, 'POST', '/compact', '{}');
  expect([status, text]).toEqual([
    409,
    expect.stringMatching(/key history was emptied.*a copy of the data needs/),
  ]);
  expect((await ask(url, 'GET', '/kv/39')).text).toBe(VALUE);
});

// A checkpoint writes a removal record for each key before it frees any. That once ended the node, at each start again.
it('a full disk refuses a deletion that it cannot record, and accepts its parts', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  const root =
    mountSmallDisk(cluster, 'n1', SOAK ? 160 : 28) ?? skip('this user may not mount a file system');
  await cluster.run('n1');
  const succeed = (method: string, path: string, body?: unknown) =>
    expect.poll(() => cluster.ask('n1', method, path, body), PATIENCE).toMatchObject({ status: 200 });
  const lease = (await cluster.ask('n1', 'POST', '/leases', { ttlMs: 3_600_000 })).body.id;
  const parts = Array.from({ length: SOAK ? 300 : 12 }, (_, part) => `seen/${part}/`);
  for (const part of parts) {
    const keys = Array.from({ length: 100 }, (_, i) => `${part}${i}`.padEnd(200, '-'));
    await succeed('POST', '/txn', { success: keys.map((key) => ({ type: 'put', key, value: true, lease })) });
  }
  await succeed('POST', '/compact', {});
  await cluster.stop('n1');
  writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root)));
  await cluster.run('n1');

  for (const path of ['/kv?prefix=seen/', `/leases/${lease}`]) {
    const { status, text } = await ask(cluster.url('n1'), 'DELETE', path);
    expect([status, text]).toEqual([503, expect.stringMatching(/Delete in parts.*"applied":false/)]);
  }
  const countKeys = async (after: string): Promise<number> => {
    const { body } = await cluster.ask('n1', 'GET', `/leases/${lease}?after=${after}`);
    return body.keys.length + (body.next === null ? 0 : await countKeys(body.next));
  };
  expect(await countKeys('')).toBe(100 * parts.length);
  // Together, the parts are too large as well. The client retries the refused ones.
  const client = connect([cluster.url('n1')], { deadlineMs: SOAK ? PATIENCE.timeout : 100_000 });
  onTestFinished(() => client.close());
  await Promise.all(parts.map((part) => client.deletePrefix(part)));
  expect((await cluster.ask('n1', 'GET', `/leases/${lease}`)).body.keys).toEqual([]);
  await succeed('DELETE', `/leases/${lease}`);
  expect(cluster.failure('n1')).toBe(null);
});

describe.runIf(SOAK)('a member that has no disk space for a deletion that it has missed', () => {
  it.for(['more space', 'an empty directory'])('stays up, and recovers with %s', async (remedy, { skip }) => {
    const ids = ['n1', 'n2', 'n3'];
    const cluster = await EmbeddedCluster.plan(ids);
    const root = mountSmallDisk(cluster, 'n3', 48) ?? skip('this user may not mount a file system');
    // The default tail would reach back to the first entry. An empty n3 would then get the log in place of a snapshot.
    cluster.settings = { trailingEntries: 20 };
    const start = (id: string) =>
      cluster.run(id, '--election-timeout-ms', '1500').then(() => cluster.ready(id));
    await Promise.all(ids.map(start));
    const succeed = (id: string, method: string, path: string, body?: unknown) =>
      expect.poll(() => cluster.ask(id, method, path, body), PATIENCE).toMatchObject({ status: 200 });
    await succeed('n1', 'PUT', '/kv/kept', 1);
    for (let part = 0; part < 120; part += 1) {
      const success = Array.from({ length: 100 }, (_, i) => ({
        type: 'put',
        key: `seen/${part}/${i}`,
        value: 1,
      }));
      await succeed('n1', 'POST', '/txn', { success });
    }
    await succeed('n3', 'POST', '/compact', {});
    await cluster.stop('n3');
    writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root)));
    await succeed('n1', 'DELETE', '/kv?prefix=seen/');

    await start('n3');
    const readStatus = async () => (await ask(cluster.url('n1'), 'GET', '/status')).text;
    const advice = new RegExp(`the disk of n3 has no space to record earlier deletions.*${remedy}`);
    await expect.poll(readStatus, PATIENCE).toMatch(advice);
    await expect.poll(() => cluster.log('n3'), PATIENCE).toMatch(advice);
    if (remedy === 'more space') rmSync(join(root, 'other'));
    else {
      for (const id of ['n1', 'n2']) await succeed(id, 'POST', '/compact', {});
      await cluster.stop('n3');
      rmSync(join(root, 'n3'), { recursive: true });
      await start('n3');
    }

    await expect.poll(readStatus, PATIENCE).not.toMatch(advice);
    await succeed('n3', 'DELETE', '/kv/kept');
    expect((await cluster.ask('n3', 'GET', '/kv/seen/0/0')).status).toBe(404);
    expect(cluster.failure('n3')).toBe(null);
  });

  it('stops before its heap is full, and recovers with more space', async ({ skip }) => {
    const ids = ['n1', 'n2', 'n3'];
    const cluster = await ServedCluster.plan(ids);
    onTestFinished(() => cluster.end());
    const root = mountAt(join(cluster.directory, 'n3'), 400) ?? skip('this user may not mount a file system');
    vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=256`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const start = (id: string) => cluster.run(id, '--election-timeout-ms', '1500');
    const succeed = (id: string, method: string, path: string, body?: object) =>
      expect
        .poll(() => ask(cluster.url(id), method, path, JSON.stringify(body)), PATIENCE)
        .toMatchObject({ status: 200 });
    const resize = (bytes: number) => spawnSync('mount', ['-o', `remount,size=${bytes}`, root]);
    for (const id of ids) start(id);
    const parts = Array.from({ length: 45 }, (_, part) => `seen/${part}/`);
    for (const part of parts) {
      const success = Array.from({ length: 100 }, (_, i) => ({
        type: 'put',
        key: `${part}${i}`.padEnd(8000),
        value: 1,
      }));
      await succeed('n1', 'POST', '/txn', { success });
    }
    await succeed('n3', 'POST', '/compact', {});
    await cluster.stop('n3', 'SIGKILL');
    // A ballast as large as the data would have room for the deletions.
    truncateSync(join(root, 'ballast'), 16 * MIB);
    resize(400 * MIB - availableBytes(root));
    for (const part of parts) await succeed('n1', 'DELETE', `/kv?prefix=${part}`);

    start('n3');
    await expect.poll(() => cluster.hasEnded('n3'), PATIENCE).toBe(true);
    expect(cluster.output('n3')).toContain('do not fit in its memory; give n3 more space');
    resize(1000 * MIB);
    start('n3');
    await succeed('n3', 'GET', '/kv');
    expect((await ask(cluster.url('n3'), 'GET', '/kv')).text).toContain('"items":[]');
    await succeed('n3', 'PUT', '/kv/a', {});
  });
});

// The compaction once kept the member's backlog. It replayed that, and stopped when an intermediate state filled its disk.
it.for(['overwritten', ...soakOnly('deleted')])(
  'a small member catches up although the others have written and %s more than its disk holds',
  async (fate, { skip }) => {
    const ids = ['n1', 'n2', 'n3'];
    const cluster = await EmbeddedCluster.plan(ids);
    if (mountSmallDisk(cluster, 'n3', 48) === null) skip('this user may not mount a file system');
    const succeed = (id: string, method: string, path: string, body?: unknown) =>
      expect.poll(() => cluster.ask(id, method, path, body), PATIENCE).toMatchObject({ status: 200 });
    // These keys take almost a third of the small disk.
    const keys = Array.from({ length: 32 }, (_, key) => key);
    const createValue = (key: number, round: number) => `${key} ${round}`.padEnd(500_000, '.');
    const writeAll = async (prefix: string, round: number) => {
      for (const key of keys) await succeed('n1', 'PUT', `/kv/${prefix}${key}`, createValue(key, round));
    };
    const start = (id: string) => cluster.run(id, '--election-timeout-ms', '2500');
    const readProgress = () => cluster.node('n1').replica.raft.snapshot.context.progress.n3;
    await Promise.all(ids.map(start));
    await succeed('n1', 'POST', '/leader', { to: 'n1' });
    await writeAll('kept/', 0);
    await succeed('n3', 'GET', '/kv/kept/31');

    cluster.withholdEntries('n3');
    for (const key of keys.slice(0, 16)) await succeed('n1', 'PUT', `/kv/kept/${key}`, createValue(key, 0));
    await cluster.stop('n3');
    await expect.poll(() => readProgress(), PATIENCE).toMatchObject({ active: false, wasActive: false });
    for (const round of [1, 2]) await writeAll(fate === 'deleted' ? `gone/${round}/` : 'kept/', round);
    await writeAll('kept/', 3);
    await succeed('n1', 'DELETE', '/kv?prefix=gone/');
    await succeed('n1', 'POST', '/compact', {});
    await cluster.stop('n2');
    await start('n3');

    // The snapshot may not fit beside the old state and its log. The member then discards those, and restarts by itself.
    const findStop = () => (cluster.node('n3').replica.hasDiscardedState ? null : cluster.failure('n3'));
    const writeOrFail = async () => findStop() ?? (await cluster.ask('n1', 'PUT', '/kv/a', 1)).status;
    await expect.poll(writeOrFail, PATIENCE).not.toBeOneOf([503, 504]);
    expect(await writeOrFail()).toBe(200);
    await succeed('n3', 'GET', '/kv/a');
    const stored = cluster.node('n3').keys.scan({ from: 'gone/', to: null });
    expect(new Map(Array.from(stored, ({ key, value }) => [key, value]))).toEqual(
      new Map(keys.map((key) => [`kept/${key}`, createValue(key, 3)])),
    );
  },
);

it('a member with a large disk shortens its log when the majority has little space', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  const root = mountSmallDisk(cluster, 'n2', 96) ?? skip('this user may not mount a file system');
  cluster.settings = { checkpointBytes: 100_000 };
  await Promise.all(['n1', 'n2'].map((id) => cluster.run(id, '--election-timeout-ms', '1500')));
  const succeed = (method: string, path: string, body: unknown) =>
    expect.poll(() => cluster.ask('n1', method, path, body), PATIENCE).toMatchObject({ status: 200 });
  const write = async (count: number) => {
    for (let key = 0; key < count; key += 1) await succeed('PUT', `/kv/${key}`, 'x'.repeat(500_000));
  };
  const readSnapshots = () => cluster.node('n1').replica.raft.snapshot.context.snapshots;
  await write(30);
  await succeed('POST', '/compact', {});
  const { checkpoint, stateBytes } = readSnapshots();
  // By the size of the state alone, the log could grow to 3 MB.
  expect(stateBytes).toBeGreaterThan(15_000_000);

  writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root) - 24 * MIB));
  const readHeadroom = async () =>
    JSON.parse((await ask(cluster.url('n1'), 'GET', '/status')).text).members[1].disk?.roomBytes;
  await expect.poll(readHeadroom, PATIENCE).toBeLessThan(24 * MIB);
  await write(5);
  // Until that checkpoint, the changes count against the space of n2, and would make requests wait for each other.
  await expect.poll(() => readSnapshots().checkpoint?.index, PATIENCE).toBeGreaterThan(checkpoint!.index);
});

describe('a member that has no disk space for a snapshot beside its old state', () => {
  const counter = setup({}).createMachine({
    id: 'counter',
    context: { count: 0 },
    on: { ADD: { actions: assign(({ context }) => ({ count: context.count + 1 })) } },
  });

  /** n3 is down, and has missed entries that the leader has dropped. The data take more than half of its disk. */
  async function fallBehind(skip: (reason: string) => never) {
    const ids = ['n1', 'n2', 'n3'];
    const cluster = await EmbeddedCluster.plan(ids, [counter]);
    if (mountSmallDisk(cluster, 'n3', 48) === null) skip('this user may not mount a file system');
    const start = (id: string) => cluster.run(id, '--election-timeout-ms', '1500');
    const succeed = (id: string, method: string, path: string, body?: unknown) =>
      expect.poll(() => cluster.ask(id, method, path, body), PATIENCE).toMatchObject({ status: 200 });
    const writeAll = async (letter: string, count: number) => {
      for (let key = 0; key < count; key += 1)
        await succeed('n1', 'PUT', `/kv/${key}`, letter.repeat(500_000));
    };
    await Promise.all(ids.map(start));
    await succeed('n1', 'POST', '/leader', { to: 'n1' });
    await succeed('n1', 'POST', '/actors/counter/a', { type: 'ADD' });
    await writeAll('a', 50);
    await succeed('n3', 'GET', '/kv/49');
    // The others must know how little space n3 has left.
    const readHeadroom = () => cluster.node('n1').health().members[2]?.disk?.roomBytes;
    await expect.poll(readHeadroom, PATIENCE).toBeLessThan(15 * MIB);
    await cluster.stop('n3');
    const readProgress = () => cluster.node('n1').replica.raft.snapshot.context.progress.n3;
    await expect.poll(readProgress, PATIENCE).toMatchObject({ active: false, wasActive: false });
    // This backlog is smaller than the state, but its history would not fit on the small disk.
    await writeAll('b', 45);
    await succeed('n1', 'POST', '/compact', {});
    return { cluster, start, succeed };
  }

  it('discards that state, returns by itself, and can lead again', async ({ skip }) => {
    const { cluster, start, succeed } = await fallBehind(skip);
    await start('n3');
    await cluster.ready('n3');
    expect(cluster.log('n3').match(/n3 has no space for a snapshot beside its old data/g)).toHaveLength(1);
    expect(cluster.log('n1') + cluster.log('n2')).not.toContain('n3 is recovering');
    expect(cluster.log('n3')).not.toContain('delete data');

    await succeed('n3', 'POST', '/leader', { to: 'n3' });
    await cluster.stop('n1');
    const values = Array.from(cluster.node('n3').keys.scan({ from: '', to: null }), ({ value }) => value);
    expect(values.toSorted()).toEqual(
      [...'aaaaa', ...'b'.repeat(45)].map((letter) => letter.repeat(500_000)),
    );
    await succeed('n3', 'POST', '/actors/counter/a', { type: 'ADD' });
    expect(JSON.stringify(await cluster.ask('n3', 'GET', '/actors/counter/a'))).toMatch(/count\W+2/);
    expect(cluster.node('n3').executor.isDraining).toBe(false);
  });

  it.runIf(SOAK)('also returns while the quorum needs it', async ({ skip }) => {
    const { cluster, start, succeed } = await fallBehind(skip);
    await cluster.stop('n2');
    await expect.poll(() => cluster.node('n1').status().role, PATIENCE).not.toBe('leader');
    await start('n3');
    await succeed('n1', 'PUT', '/kv/a', 1);
    await cluster.ready('n3');
    expect(cluster.log('n3')).toContain('discards');
  });
});

it.for(['Raft', 'conflict'])(
  'a node of the %s store starts on a full disk without its ballast, too',
  async (store, { skip }) => {
    const cluster = await EmbeddedCluster.plan(['n1']);
    const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
    const url = cluster.url('n1');
    const options = ['--listen', '127.0.0.1:0', ...(store === 'Raft' ? [] : ['--workload', 'lww-kv'])];
    await cluster.run('n1', ...options);
    await ask(url, 'PUT', '/kv/a', VALUE);
    await cluster.stop('n1');
    rmSync(join(root, 'n1', 'ballast'));
    expect(() => writeFileSync(join(root, 'other'), Buffer.alloc(28 * MIB))).toThrow('ENOSPC');
    await cluster.run('n1', ...options);
    expect((await ask(url, 'GET', '/kv/a')).text).toBe(VALUE);
    expect((await ask(url, 'PUT', '/kv/b', '1')).text).toContain('almost full');
    expect((await ask(url, 'DELETE', '/kv/a')).status).toBe(200);
  },
);

const crawler = setup({ actors: { download: fromPromise(() => setTimeout(1, VALUE)) } }).createMachine({
  // The default history is limited to 4 MB. Four actors could then run forever in the space that checkpoints free.
  meta: { history: 100_000 },
  context: { pages: 0 },
  initial: 'loading',
  states: {
    loading: {
      invoke: {
        src: 'download',
        onDone: {
          target: 'loading',
          reenter: true,
          actions: assign(({ context, event }) => ({ pages: context.pages + 1, page: event.output })),
        },
      },
    },
  },
});

it('actors that grow without requests are throttled before the disk is full, and continue after deletions', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan([]);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  const options = { dataDir: join(root, 'n1'), http: '127.0.0.1:0', logLevel: 'silent' } as const;
  const node = await startNode({ ...options, actors: { crawler }, stepTimeoutMs: 5000 });
  onTestFinished(() => node.stop());
  const pagesOf = async (id: string) =>
    JSON.parse((await ask(node.url, 'GET', `/actors/crawler/${id}`)).text).context.pages;
  const ids = ['a', 'b', 'c', 'd'];
  await Promise.all(ids.map((id) => ask(node.url, 'PUT', `/actors/crawler/${id}`, '{}')));
  // Checkpoints free some space for a while. In the end, the disk stays full and the actors stand still.
  const standsStill = async () => {
    const before = await pagesOf('a');
    await setTimeout(1500);
    const { text } = await ask(node.url, 'GET', '/metrics');
    return text.includes('actorum_disk_full 1\n') && (await pagesOf('a')) === before;
  };
  await expect.poll(standsStill, { ...PATIENCE, timeout: 240_000 }).toBe(true);
  const pages = await pagesOf('a');
  for (const id of ids.slice(1))
    expect((await ask(node.url, 'DELETE', `/actors/crawler/${id}`)).status).toBe(200);
  // A checkpoint alone could free the space for a few more pages.
  await expect.poll(() => pagesOf('a'), PATIENCE).toBeGreaterThan(1.5 * pages);
});

it.runIf(SOAK).for([1, 40])(
  'a disk full of histories accepts only deletions that it can record (actors: %i)',
  async (count, { skip }) => {
    const cluster = await EmbeddedCluster.plan([]);
    const root = mountSmallDisk(cluster, 'n1', 64) ?? skip('this user may not mount a file system');
    const diary = setup({}).createMachine({
      meta: { history: 100_000 },
      context: { text: '' },
      on: { WRITE: { actions: assign({ text: ({ event }) => event.text }) } },
    });
    const options = { dataDir: join(root, 'n1'), http: '127.0.0.1:0', logLevel: 'silent' } as const;
    let node = await startNode({ ...options, actors: { diary } });
    onTestFinished(() => node.stop());
    const paths = Array.from({ length: count }, (_, number) => `/actors/diary/${'d'.repeat(200)}${number}`);
    let steps = 0;
    const write = async () => {
      for (let text = ''; !text.includes('writes are refused');) {
        steps += 1;
        const body = JSON.stringify({ type: 'WRITE', text: String(steps).padEnd(550, 'x') });
        text = await readText(await sendPlainly(node.url + paths[steps % count], { method: 'POST', body }));
      }
    };
    await Promise.all(Array.from({ length: 32 }, write));
    const other = join(root, 'other');
    writeFileSync(other, Buffer.alloc(availableBytes(root) - MIB));
    await setTimeout(2000);

    const deleteAll = async () => {
      const answers = await Promise.all(paths.map((path) => ask(node.url, 'DELETE', path)));
      return answers.find(({ status }) => status !== 200 && status !== 404)?.text;
    };
    expect(await deleteAll()).toMatch(/no space to record.*"applied":false/);
    await node.stop();
    node = await startNode({ ...options, actors: { diary } });
    // Small actors free space for each other. A single one needs a larger disk.
    if (count === 1) spawnSync('mount', ['-o', 'remount,size=96m', root]);
    await expect.poll(deleteAll, PATIENCE).toBeUndefined();
    rmSync(other);
    await expect.poll(async () => (await ask(node.url, 'PUT', '/kv/a', VALUE)).status, PATIENCE).toBe(200);
  },
);

it('a node of the conflict store refuses writes before its disk is full', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  if (mountSmallDisk(cluster, 'n1') === null) skip('this user may not mount a file system');
  await cluster.run('n1', '--workload', 'lww-kv');
  const url = cluster.url('n1');
  const { written, refusal } = await fill(url);
  expect(refusal).toEqual({ status: 503, text: expect.stringContaining('the disk of n1 is almost full') });
  await Promise.all(written.map((path) => ask(url, 'DELETE', path)));
  await expect.poll(async () => (await ask(url, 'PUT', '/kv/more', '1')).status, PATIENCE).toBe(200);
});

it('a full node of the conflict store lets its clients go, outlasts their writes, and catches up', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  if (mountSmallDisk(cluster, 'n1') === null) skip('this user may not mount a file system');
  const ids = ['n1', 'n2'];
  const ports = await freePorts(2);
  const members = ids.map((id, i) => `${id}=127.0.0.1:${ports[i]}`).join();
  await Promise.all(
    ids.map((id, i) =>
      cluster.run(id, '--workload', 'lww-kv', '--cluster', members, '--listen', `127.0.0.1:${ports[i]}`),
    ),
  );
  const [small, large] = [cluster.url('n1'), cluster.url('n2')];
  for (const url of [small, large])
    await expect.poll(() => ask(url, 'GET', '/ready'), PATIENCE).toMatchObject({ status: 200 });
  const client = connect([small, large], { deadlineMs: PATIENCE.timeout });
  onTestFinished(() => client.close());
  // Together they are larger than the small disk.
  const keys = Array.from({ length: 160 }, (_, i) => `k${i}`);
  for (const key of keys) await client.put(key, VALUE);
  await expect
    .poll(async () => (await ask(small, 'GET', '/metrics')).text, PATIENCE)
    .toContain('actorum_disk_full 1\n');
  await client.put('last', 1);
  for (const key of keys) await ask(large, 'DELETE', `/kv/${key}`);
  await expect.poll(() => ask(small, 'GET', '/kv/last'), PATIENCE).toEqual({ status: 200, text: '1' });
  await expect.poll(() => ask(small, 'PUT', '/kv/more', '1'), PATIENCE).toMatchObject({ status: 200 });
});

// With its default options, lmdb also rejects a promise that no caller can catch. Vitest fails the run on that.
it('a commit of LMDB that finds no space fails through its callback only', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan([]);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  const engine = await LmdbEngine.open(root);
  const failure = await new Promise((done) => engine.commit([['a', Buffer.alloc(29 * MIB)]], done));
  await engine.close();
  expect(failure).toMatchObject({ kind: 'full', text: expect.stringContaining('partial write') });
});

it('a commit uses the ballast if another program fills the disk after the check for space', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan([]);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  const space = new DiskSpace(root);
  space.fillBallast();
  const engine = await LmdbEngine.open(root);
  onTestFinished(() => engine.close());
  const fillDisk = vi.fn().mockImplementationOnce(() => {
    writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root)));
  });
  engine.beforeCommit = (bytes) => space.ensureSpace(bytes).then(fillDisk);
  const value = Buffer.alloc(MIB, 'x');
  expect(await new Promise((done) => engine.commit([['a', value]], done))).toBeNull();
  expect(value.equals(engine.get('a')!)).toBe(true);
});

it('a leader learns between two periodic reports that a follower has less space', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  if (mountSmallDisk(cluster, 'n2', 48) === null) skip('this user may not mount a file system');
  await Promise.all(['n1', 'n2'].map((id) => cluster.run(id, '--election-timeout-ms', '1500')));
  const succeed = (method: string, path: string, body: string) =>
    expect.poll(() => ask(cluster.url('n1'), method, path, body), PATIENCE).toMatchObject({ status: 200 });
  await succeed('POST', '/leader', '{"to":"n1"}');
  const tick = vi.spyOn(HealthMonitor.prototype, 'tick').mockImplementation(() => {});
  onTestFinished(() => tick.mockRestore());
  const readHeadroom = () => cluster.node('n1').health().members[1]?.disk?.roomBytes;

  for (let key = 0; (readHeadroom() ?? 48 * MIB) > 24 * MIB; key += 1)
    await succeed('PUT', `/kv/${key}`, VALUE);

  expect(readHeadroom()).toBeGreaterThan(0);
});

it('a full node stops if it cannot write the removal of its garbage', async ({ skip }) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  await cluster.run('n1');
  await cluster.ready('n1');
  const commit = vi.spyOn(LmdbEngine.prototype, 'commit');
  commit.mockImplementation((_, done) => done({ kind: 'io', text: 'planted' }));
  onTestFinished(() => commit.mockRestore());

  writeFileSync(join(root, 'other'), Buffer.alloc(15 * MIB));

  await expect.poll(() => cluster.failure('n1'), PATIENCE).toBe('planted');
});

it('the ballast grows with the data, up to half of the reserve, and shrinks with their file', async ({
  skip,
}) => {
  const { directory } = await EmbeddedCluster.plan([]);
  const root = mountAt(join(directory, 'disk'), 400) ?? skip('this user may not mount a file system');
  const space = new DiskSpace(root);
  const sizes: number[] = [];
  for (const [usedMib, fileMib] of [
    [1, 1],
    [40, 40],
    [200, 200],
    [1, 200],
    [1, 1],
  ] as const) {
    writeFileSync(join(root, 'data.mdb'), '');
    truncateSync(join(root, 'data.mdb'), fileMib * MIB);
    space.measure(usedMib * MIB);
    for (let tick = 0; tick < 5; tick += 1) {
      space.fillBallast();
      await space.settle();
    }
    sizes.push(statSync(join(root, 'ballast')).size / MIB);
  }
  expect(sizes).toEqual([32, 40, 50, 50, 32]);
});

describe('a journal', () => {
  const value = Buffer.alloc(MIB, 'x');
  const put = (engine: Engine<Uint8Array>, key: string) =>
    new Promise((done) => engine.commit([[key, value]], done));

  async function open(root: string) {
    const space = new DiskSpace(root);
    space.fillBallast();
    const database = await LmdbEngine.open(root);
    database.beforeCommit = (bytes) => space.ensureSpace(bytes);
    return { space, database, engine: await openJournal(root, database, space) };
  }

  async function expectStored(root: string, keys: readonly string[]): Promise<void> {
    const { engine } = await open(root);
    const stored = [...engine.range('a', 'z')].filter(([, bytes]) => value.equals(bytes));
    await engine.close();
    expect(stored.map(([key]) => key)).toEqual(keys);
  }

  it('leaves a slow database the space for its flush', async ({ skip }) => {
    const cluster = await EmbeddedCluster.plan([]);
    const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
    writeFileSync(join(root, 'other'), Buffer.alloc(17 * MIB));
    const { space, database, engine } = await open(root);
    database.beforeCommit = (bytes) => setTimeout(100).then(() => space.ensureSpace(bytes));
    const keys = [...'abcdefgh'];

    for (const key of keys) expect(await put(engine, key)).toBeNull();

    await engine.close();
    await expectStored(root, keys);
  });

  it('uses the ballast rather than wait for a defragmentation', async ({ skip }) => {
    const cluster = await EmbeddedCluster.plan([]);
    const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
    writeFileSync(join(root, 'other'), Buffer.alloc(20 * MIB));
    const directory = await openDirectory(join(root, 'n1'));
    directory.fillBallast();
    const keys = ['a', 'b'];
    // The defragmentation opens its copy while it still blocks the commits to the database.
    const openCopy = vi.spyOn(LmdbEngine, 'open').mockImplementationOnce(async (folder) => {
      openCopy.mockRestore();
      for (const key of keys) expect(await put(directory.engine, key)).toBeNull();
      return LmdbEngine.open(folder);
    });

    await directory.shrink();

    await directory.close();
    await expectStored(join(root, 'n1'), keys);
  });

  it('hands a batch to the database if the disk fills up after the check for space', async ({ skip }) => {
    const cluster = await EmbeddedCluster.plan([]);
    const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
    const { space, database, engine } = await open(root);
    await expect.poll(() => statSync(join(root, 'journal.1')).size).toBe(space.journalBytes);
    vi.spyOn(space, 'ensureJournalSpace').mockImplementationOnce(async () => {
      writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root)));
      return true;
    });
    let remainingBytes: number | undefined;
    database.beforeCommit = (bytes) => {
      remainingBytes ??= statSync(join(root, 'journal.0')).size;
      return space.ensureSpace(bytes);
    };

    for (const key of ['a', 'b']) expect(await put(engine, key)).toBeNull();

    expect(remainingBytes, 'the part of the frame that a crash could leave').toBe(0);
    await engine.close();
    await expectStored(root, ['a', 'b']);
  });
});

it('a commit that changes more pages than the disk can copy at once is written in parts', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan([]);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  const engine = await LmdbEngine.open(root);
  onTestFinished(() => engine.close());
  const keys = Array.from({ length: 2000 }, (_, number) => `item ${String(number).padStart(4, '0')}`);
  const putAll = (suffix: string, bytes: number) => {
    const batch = keys.map((key) => [key + suffix, Buffer.alloc(bytes, key)] as const);
    return new Promise((done) => engine.commit(batch, done));
  };
  expect(await putAll('', 1500)).toBeNull();
  writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root) - MIB));

  // Like the removal records of a checkpoint, these take little space, but each lies beside an old record.
  expect(await putAll(' removed', 10)).toBeNull();
  expect([...engine.keys('item', 'iten')]).toEqual(keys.flatMap((key) => [key, `${key} removed`]));
  expect(await putAll(' too large', 8000)).toMatchObject({ kind: 'full' });
  expect(keys.filter((key) => !Buffer.alloc(1500, key).equals(engine.get(key)!))).toEqual([]);
});

it('a partial write of LMDB counts as a lack of space, even if the ballast has shrunk since', async ({
  skip,
}) => {
  const cluster = await EmbeddedCluster.plan([]);
  const root = mountSmallDisk(cluster, 'n1') ?? skip('this user may not mount a file system');
  const engine = await LmdbEngine.open(root);
  const ballast = join(root, 'ballast');
  writeFileSync(ballast, Buffer.alloc(6 * MIB));
  writeFileSync(join(root, 'other'), Buffer.alloc(availableBytes(root) - 100_000));
  // lmdb-js logs the error before the engine sees it.
  const log = vi.spyOn(console, 'error').mockImplementationOnce(() => rmSync(ballast));
  onTestFinished(() => log.mockRestore());
  const failure = await new Promise((done) => engine.commit([['a', Buffer.alloc(MIB)]], done));
  await engine.close();
  expect(readdirSync(root)).not.toContain('ballast');
  // A commit is not repeated after a real input/output error.
  expect(failure).toBeNull();
});
