import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { runCommand } from '../../support/command.ts';
import { counter } from '../../support/counter.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * After `admin recover`, an old ETag matched another value, watches skipped writes, and sessions could not read.
 *
 * Cause: the new cluster continued the survivor's log, although the lost nodes had used its next indexes already.
 */

const IDS = ['n1', 'n2', 'n3'];
const ADD = { type: 'ADD' };

async function succeed(command: typeof adminCommand, ...args: string[]): Promise<void> {
  expect(await runCommand(command, args)).toMatchObject({ status: 0 });
}

async function start(cluster: EmbeddedCluster, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => cluster.run(id)));
  await Promise.all(ids.map((id) => cluster.ready(id)));
}

const stop = (cluster: EmbeddedCluster, ids: readonly string[]) =>
  Promise.all(ids.map((id) => cluster.stopAbruptly(id)));

it('indexes grow through repeated recoveries of one directory and restores of one backup', async () => {
  const cluster = await EmbeddedCluster.plan(IDS);
  const pathOf = (name: string) => join(cluster.directory, name);
  const write = async (id: string): Promise<number> =>
    (await cluster.ask(id, 'PUT', '/kv/stock', 'lost')).body.index;
  await start(cluster, IDS);
  await cluster.ask('n3', 'PUT', '/kv/stock', 'kept');
  await succeed(backupCommand, cluster.url('n3'), pathOf('backup'));
  await cluster.stop('n3');
  cpSync(pathOf('n3'), pathOf('copy'), { recursive: true });
  let latest = 0;
  for (let count = 0; count < 10; count += 1) latest = await write('n1');

  for (const procedure of ['recover', 'recover', 'restore', 'restore', 'recover']) {
    await stop(cluster, IDS);
    for (const id of IDS) rmSync(pathOf(id), { recursive: true, force: true });
    if (procedure === 'recover') {
      cpSync(pathOf('copy'), pathOf('n3'), { recursive: true });
      await succeed(adminCommand, 'recover', pathOf('n3'), '--accept-data-loss');
      await start(cluster, ['n3']);
    } else {
      await start(cluster, IDS);
      await succeed(restoreCommand, cluster.url('n3'), pathOf('backup'));
    }
    const session = { 'actorum-index': `${latest}` };
    expect(await cluster.ask('n3', 'GET', '/kv/stock', undefined, session)).toMatchObject({ body: 'kept' });
    const watch = { accept: 'text/event-stream', 'last-event-id': `${latest}` };
    for (const path of ['/kv', '/kv/stock'])
      expect(await cluster.ask('n3', 'GET', path, undefined, watch)).toMatchObject({ status: 410 });
    const index = await write('n3');
    expect(index).toBeGreaterThan(latest);
    latest = index;
  }
});

it('entries that only the surviving node may hold get new indexes, also on a node that joins', async () => {
  const cluster = await EmbeddedCluster.plan(IDS, [counter]);
  await start(cluster, IDS);
  const veteran = await cluster.ask('n3', 'PUT', '/kv/veteran', 1);
  // A follower can pass on the leader's response before it has applied the write itself.
  await cluster.ready('n3');
  await succeed(adminCommand, 'compact', '--via', cluster.url('n3'));
  await cluster.ask('n3', 'PUT', '/kv/waiter', 0);
  await cluster.ask('n3', 'DELETE', '/kv/waiter');
  // The survivor cannot tell these from entries that a later leader has replaced, under the same indexes.
  const key = await cluster.ask('n3', 'PUT', '/kv/stock', 1);
  await cluster.ask('n3', 'PUT', '/kv/waiter', 1);
  await cluster.ask('n3', 'PUT', '/kv/veteran', 2);
  const actor = await cluster.ask('n3', 'POST', '/actors/counter/c', ADD);
  await cluster.ready('n3');
  await stop(cluster, IDS);
  await succeed(adminCommand, 'recover', join(cluster.directory, 'n3'), '--accept-data-loss');
  await start(cluster, ['n3']);
  await cluster.join('n4', 'n3');
  await cluster.ready('n4');

  // Locks compare the indexes at which keys were created, and queue in their order.
  const { body } = await cluster.ask('n4', 'POST', '/txn', { success: [{ type: 'get', prefix: '' }] });
  const [stock, checkpointed, waiter] = body.results[0].items;
  expect(checkpointed.created).toBe(veteran.body.index);
  expect(stock.created).toBeGreaterThan(2 ** 32);
  expect(waiter.created).toBeGreaterThan(stock.created);
  expect(waiter.created).toBeLessThan(waiter.index);

  const ifMatch = (index: number) => ({ 'if-match': `"${index}"` });
  const put = (index: number) => cluster.ask('n4', 'PUT', '/kv/stock', 2, ifMatch(index));
  const send = (index: number) => cluster.ask('n4', 'POST', '/actors/counter/c', ADD, ifMatch(index));
  const list = async (path: string) => (await cluster.ask('n4', 'GET', path)).body.items[0];
  expect(await put(key.body.index)).toMatchObject({ status: 412 });
  expect(await send(actor.body.index)).toMatchObject({ status: 412 });
  expect(await list('/kv')).toMatchObject({ value: 1 });
  expect(await put((await list('/kv')).index)).toMatchObject({ status: 200 });
  expect(await send((await list('/actors/counter')).index)).toMatchObject({
    body: { context: { count: 2 } },
  });
  const history = await cluster.ask('n4', 'GET', `/actors/counter/c/history?after=${actor.body.index}`);
  expect(history.body.items).toMatchObject([{ context: { count: 2 } }]);
  expect(history.body.truncated).toBe(false);
});
