import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MODES } from '../../../machines/conflict-store/operations.ts';
import { connect } from '../../../src/client/index.ts';
import { FORMAT, OLDEST_FORMAT, PREVIOUS_FORMAT } from '../../../src/core/wire/format.ts';
import { restoreCommand } from '../../../src/server/cli/backup.ts';
import { type NodeOptions, startNode } from '../../../src/server/index.ts';
import { startPipedNode } from '../../end-to-end/inner-node.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { makeFolder } from '../conflict-nodes.ts';
import { type Calls, planCluster, startCalls, takeBackup } from './application/calls.ts';
import {
  createWorkingMachines,
  expectActors,
  expectKeyCursor,
  expectKeys,
  expectSignedCursor,
} from './application/expectations.ts';
import { createQueue, FIRST_QUEUE_FORMAT, JOB_IDS } from './application/queue.ts';
import { createQuotas, FIRST_QUOTA_FORMAT, QUOTA_JOB_IDS, USED_STARTS } from './application/quotas.ts';
import { FIRST_FORMAT, type Receipts } from './application/receipts.ts';
import { listHashes, REQUESTS, sendAll } from './application/requests.ts';
import { goldenPath, listFormats, SCHEMA } from './golden.ts';

/** Each release has stored an application with open work (scripts/fixtures/application.ts). Here that work goes on. */

const pathOf = (format: number, file: string) => goldenPath(format, join('application', file));
const unzip = (format: number, file: string) =>
  gunzipSync(readFileSync(pathOf(format, `${file}.gz`))).toString();

function unpack(format: number, name: string): string {
  const folder = makeFolder();
  execFileSync('tar', ['--no-same-owner', '-xzf', pathOf(format, `${name}.tar.gz`), '-C', folder]);
  return folder;
}

async function loadDump(format: number, name: string) {
  const { server, storeSchema: database } = await newSchema();
  await server.sql(`create database ${database} owner app`);
  const store = server.urlOf('app', database);
  const sql = new pg.Client(store);
  await sql.connect();
  onTestFinished(() => sql.end());
  await sql.query(unzip(format, `${name}.sql`));
  return { store, sql };
}

async function start(options: NodeOptions): Promise<Calls> {
  const calls = await startCalls({ startNode, connect }, makeFolder(), options);
  onTestFinished(calls.stop);
  return calls;
}

/** Unpacks the directories of a cluster, and gives it new ports. @returns a function that starts one of its nodes */
async function unpackCluster(format: number, name: string, options: NodeOptions) {
  const folder = unpack(format, name);
  const cluster = await planCluster(...readdirSync(folder));
  return (id: string) => {
    // A stored port may now belong to another program.
    const file = join(folder, id, 'addresses.json');
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replace(/"(n\d)":"[^"]+"/g, (_, peer) => `"${peer}":"${cluster[peer]}"`),
    );
    return start({ id, cluster, dataDir: join(folder, id), ...options });
  };
}

async function restore({ node, tokenFile }: Calls, format: number, name: string): Promise<void> {
  const file = join(makeFolder(), 'backup.jsonl');
  writeFileSync(file, unzip(format, `${name}.jsonl`));
  expect(await runCommand(restoreCommand, [node.url, file, `--token-file=${tokenFile}`])).toMatchObject({
    status: 0,
  });
}

/** Starts `actorum node` on a directory. @returns a function that sends a request, and returns the body of the reply */
async function startMaelstromNode(folder: string, workload: string) {
  const node = startPipedNode([
    `--workload=${workload}`,
    `--data-dir=${join(folder, workload)}`,
    ...(/lin|ryw/.test(workload) ? ['--election-timeout-ms=8000'] : []),
  ]);
  onTestFinished(() => node.destroy());
  let id = 1;
  node.init();
  expect((await node.reply(id)).body).toMatchObject({ type: 'init_ok' });
  return async (body: object) => {
    node.send({ ...body, msg_id: ++id });
    return (await node.reply(id)).body;
  };
}

describe.each(listFormats())('the application of format %i goes on', (format) => {
  const receipts: Receipts = JSON.parse(readFileSync(pathOf(format, 'receipts.json'), 'utf8'));
  // The gate opens a checkpoint of each format, and the other data of the oldest one and of the previous release.
  const isThorough = SOAK || format === OLDEST_FORMAT || format === PREVIOUS_FORMAT;

  it.each(isThorough ? (['raft-checkpoint', 'raft-log'] as const) : (['raft-checkpoint'] as const))(
    'from the directory %s',
    async (name) => {
      const { actors, attempts } = createWorkingMachines();
      const calls = await start({ dataDir: unpack(format, name), actors });
      await expectSignedCursor(calls, receipts[name].actors);
      await expectKeyCursor(calls, receipts[name].cursor);
      await expectActors(calls, receipts[name].actors, attempts);
      await expectKeys(calls, receipts[name].keys);
    },
  );

  if (SOAK)
    it('from three directories, under the leader that had missed all of it', async () => {
      const { actors, attempts } = createWorkingMachines();
      const startMember = await unpackCluster(format, 'raft-cluster', { actors, electionTimeoutMs: 3000 });
      const [n1, , n3] = await Promise.all([startMember('n1'), startMember('n2'), startMember('n3')]);
      // A change of the leader would interrupt these attempts, and repeat them.
      await expect
        .poll(() => n1.ask('GET', '/actors/order?state=charging&status=active'))
        .toMatchObject({ items: [] });
      await expect.poll(() => n3.ask('POST', '/leader', { to: 'n3' })).toBeDefined();
      await expectActors(n3, receipts['raft-cluster'].actors, attempts);
      await expectKeys(n3, receipts['raft-cluster'].keys);
      await expect.poll(() => n1.ask('GET', '/status')).toMatchObject({ warnings: [] });
    });

  if (!isThorough) return;

  it.skipIf(!hasPostgres)('from its schema in PostgreSQL', async () => {
    const { store, sql } = await loadDump(format, 'postgres');
    // A worker refuses the cursors of a database that was restored from a dump. This one stands for the original.
    await sql.query(`update ${SCHEMA}.store set copy_id = null`);
    // In PostgreSQL, idempotency keys also expire while no worker runs.
    await sql.query(`update ${SCHEMA}.requests set expires_at = now() + interval '1 day'`);
    const { actors, attempts } = createWorkingMachines();
    const calls = await start({ store, storeSchema: SCHEMA, actors });
    await expectSignedCursor(calls, receipts.postgres.actors);
    await expectActors(calls, receipts.postgres.actors, attempts);

    for (const key of ['delivered', 'waiting', 'new'])
      await sql.query(`select ${SCHEMA}.send('counter', 'sql', $1, $2)`, [
        { type: 'ADD', isNew: key === 'new' },
        key,
      ]);
    await expect
      .poll(async () =>
        (await calls.client.actor('counter', 'sql').history()).map(({ event }) => event.isNew),
      )
      .toEqual([undefined, undefined, true]);
  });

  it('from a backup of Raft', async () => {
    const { actors, attempts } = createWorkingMachines();
    const calls = await start({ dataDir: makeFolder(), actors });
    await restore(calls, format, 'raft-log');
    await expectActors(calls, receipts['raft-log'].actors, attempts);
    await expectKeys(calls, receipts['raft-log'].keys);
  });

  if (SOAK)
    it.skipIf(!hasPostgres)('from a backup of PostgreSQL', async () => {
      const { store, storeSchema } = await newSchema();
      const { actors, attempts } = createWorkingMachines();
      const calls = await start({ store, storeSchema, actors });
      await restore(calls, format, 'postgres');
      await expectActors(calls, receipts.postgres.actors, attempts);
    });

  it.each(MODES)('from two directories of the conflict store in mode %s', async (mode) => {
    const startMember = await unpackCluster(format, mode, {
      workload: 'lww-kv',
      mode,
      gossipIntervalMs: 100,
    });
    const readCart = async ({ ask }: Calls, headers = {}) => {
      const cart = await ask('GET', '/kv/cart', undefined, headers);
      return mode === 'vv' ? cart.values.sort() : cart;
    };
    const { cookie, context } = receipts[mode];
    // Unsigned cookies and contexts are refused.
    const isSigned = format >= FIRST_FORMAT.signatures;
    const session = { 'actorum-session': cookie };

    // n2 lacks the last writes, and knows that the session needs them.
    const n2 = await startMember('n2');
    expect(await readCart(n2)).toEqual(mode === 'vv' ? ['milk', 'tea'] : 'tea');
    if (isSigned) await expect(readCart(n2, session)).rejects.toThrow('503');
    const n1 = await startMember('n1');
    const cart = mode === 'vv' ? ['milk', 'rice', 'tea'] : 'rice';
    for (const calls of [n1, n2]) {
      await expect.poll(() => readCart(calls)).toEqual(cart);
      await expect.poll(() => calls.ask('GET', '/kv/deleted').catch(String)).toContain('404');
    }
    if (isSigned) await expect.poll(() => readCart(n2, session)).toEqual(cart);
    else if (cookie !== undefined)
      await expect(n2.client.session(cookie).siblings('cart')).rejects.toMatchObject({ status: 410 });

    if (!isSigned && mode === 'vv') {
      await expect(n2.client.put('cart', 'both', { context })).rejects.toMatchObject({ status: 400 });
      await n2.client.merge('cart', () => 'all');
    } else await n2.client.put('cart', 'both', { context });
    const merged = !isSigned ? ['all'] : ['both', 'rice'];
    await expect.poll(() => readCart(n1)).toEqual(mode === 'vv' ? merged : 'both');
  });

  it('from the directories of `actorum node`', async () => {
    const folder = unpack(format, 'node');
    const [lin, ryw, lww, set] = [
      await startMaelstromNode(folder, 'lin-kv'),
      await startMaelstromNode(folder, 'ryw-kv'),
      await startMaelstromNode(folder, 'lww-kv'),
      await startMaelstromNode(folder, 'g-set'),
    ];
    for (const n of [0, 1, 2, 3, 4, 5, 6])
      expect(await lin({ type: 'cas', key: { n }, from: [n], to: n })).toMatchObject({ type: 'cas_ok' });
    const { index, vector } = receipts.node;
    expect(await ryw({ type: 'ryw_read', key: { n: 6 }, last_write_index: index })).toMatchObject({
      value: [6],
    });
    expect(await lww({ type: 'kv_read', key: 'kept' })).toMatchObject({ value: 1 });
    expect(await lww({ type: 'kv_read', key: 'deleted' })).toMatchObject({ code: 20 });
    expect(await lww({ type: 'vv_read', key: 'cart' })).toMatchObject({ values: [{ value: 'milk' }] });
    await lww({ type: 'vv_write', key: 'cart', value: 'tea' });
    await lww({ type: 'vv_write', key: 'cart', value: 'rice', context: vector });
    const { values } = await lww({ type: 'vv_read', key: 'cart' });
    expect((values as { value: string }[]).map(({ value }) => value).sort()).toEqual(['rice', 'tea']);
    await set({ type: 'add', element: 3 });
    expect(await set({ type: 'read' })).toMatchObject({ value: [1, 2, 3] });
  });
});

describe.each(listFormats().filter((format) => format >= FIRST_QUEUE_FORMAT && (SOAK || format < FORMAT)))(
  'the waiting invocations of format %i run one at a time, oldest first',
  (format) => {
    async function expectOrder(options: NodeOptions): Promise<void> {
      const events: string[] = [];
      const actors = createQueue(async (id) => {
        events.push(`start ${id}`);
        await sleep(1);
        events.push(`end ${id}`);
      });
      const { ask } = await start({ ...options, actors });
      await expect
        .poll(() => ask('GET', '/actors/job?state=done&count=true'), { timeout: 60_000 })
        .toMatchObject({ count: JOB_IDS.length });
      expect(events).toEqual(JOB_IDS.flatMap((id) => [`start ${id}`, `end ${id}`]));
    }

    it('on Raft', () => expectOrder({ dataDir: unpack(format, 'queue') }));

    it.skipIf(!hasPostgres)('on PostgreSQL', async () => {
      const { store } = await loadDump(format, 'queue');
      await expectOrder({ store, storeSchema: SCHEMA });
    });
  },
);

describe.each(listFormats().filter((format) => format >= FIRST_QUOTA_FORMAT && (SOAK || format < FORMAT)))(
  'the starts that format %i has counted still use up their rates',
  (format) => {
    /** Raises each rate by one start, so that exactly one of its two waiting jobs may run. */
    async function expectOneMoreStart(options: NodeOptions): Promise<void> {
      const started: string[] = [];
      const actors = createQuotas(USED_STARTS + 1, (name) => started.push(name));
      const { ask } = await start({ ...options, actors });
      const types = Object.keys(actors).sort();
      const [next, last] = QUOTA_JOB_IDS.slice(USED_STARTS);
      for (const type of types) {
        await expect
          .poll(() => ask('GET', `/actors/${type}/${next}`), { timeout: 60_000 })
          .toMatchObject({ value: 'done' });
        await expect
          .poll(async () => (await ask('GET', `/actors/${type}/${last}`)).invocations)
          .toContainEqual(expect.objectContaining({ waitsFor: 'rate' }));
      }
      expect(started.sort()).toEqual(types.map((type) => `${type}/${next}`));
    }

    it('on Raft', () => expectOneMoreStart({ dataDir: unpack(format, 'quotas') }));

    it.skipIf(!hasPostgres)('on PostgreSQL', async () => {
      const { store, sql } = await loadDump(format, 'quotas');
      // Starts also expire while no worker runs, so this moves the newest one to a day from now.
      await sql.query(`update ${SCHEMA}.starts set until_ms = until_ms - (select max(until_ms) from ${SCHEMA}.starts)
        + extract(epoch from now() + interval '1 day') * 1000`);
      await expectOneMoreStart({ store, storeSchema: SCHEMA });
    });
  },
);

it('the newest format has not changed in the hashes of requests', async () => {
  const calls = await start({ dataDir: makeFolder(), actors: createWorkingMachines().actors });
  await sendAll(calls, REQUESTS);
  const golden = readFileSync(pathOf(FORMAT, 'hashes.txt'), 'utf8').trimEnd().split('\n');
  const advice =
    'a stored hash has changed, so retries would be refused. If the format is released, raise FORMAT. Then: npm run fixtures';
  expect(listHashes(await takeBackup(calls)), advice).toEqual(expect.arrayContaining(golden));
});
