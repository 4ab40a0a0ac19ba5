import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { ScriptedCluster } from '../../core/maelstrom/golden/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { counter } from '../../support/counter.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * A node that was refilling returned 404 for old keys, and a removed node served stale lists.
 *
 * Cause: a local read checked only the session's token, and every node has applied the token 0 of a new session.
 */

const IDS = ['n1', 'n2', 'n3'];
const NEW_SESSION = { 'actorum-index': '0' };
const PATHS = ['/kv/tea', '/kv', '/actors/counter/c', '/actors/counter/c/history', '/actors/counter'];

async function startFilled(): Promise<EmbeddedCluster> {
  const cluster = await EmbeddedCluster.plan(IDS, [counter]);
  await Promise.all(IDS.map((id) => cluster.run(id)));
  await Promise.all(IDS.map((id) => cluster.ready(id)));
  await cluster.ask('n3', 'PUT', '/kv/tea', 3);
  await cluster.ask('n3', 'POST', '/actors/counter/c', { type: 'ADD' });
  await cluster.ready('n3');
  return cluster;
}

/** The distinct statuses with which n3 responds to the reads of a new session, alone and in a batch. */
async function readStatuses(cluster: EmbeddedCluster): Promise<number[]> {
  const calls = ['/kv/tea', '/actors/counter/c'].map((path) => ({
    method: 'GET',
    path,
    headers: NEW_SESSION,
  }));
  const [batch, ...single] = await Promise.all([
    cluster.ask('n3', 'POST', '/batch', calls),
    ...PATHS.map((path) => cluster.ask('n3', 'GET', path, undefined, NEW_SESSION)),
  ]);
  return [...new Set([...batch.body, ...single].map(({ status }) => status))];
}

it.each(['an empty directory', 'its directory'])(
  'a node that starts with %s catches up before it serves local reads',
  async (start) => {
    const cluster = await startFilled();
    await Promise.all(['n1', 'n2'].map((id) => cluster.stopAbruptly(id)));
    await cluster.stopAbruptly('n3');
    if (start === 'an empty directory') rmSync(join(cluster.directory, 'n3'), { recursive: true });
    await cluster.run('n3');
    expect(await readStatuses(cluster)).toEqual([503]);

    await Promise.all(['n1', 'n2'].map((id) => cluster.run(id)));
    await cluster.ready('n3');
    await Promise.all(['n1', 'n2'].map((id) => cluster.stopAbruptly(id)));
    // From now on, a session needs no other node. If n3 leads, it has to step down first.
    await expect.poll(() => readStatuses(cluster)).toEqual([200]);
  },
);

it.each(['voter', 'learner'])('a removed %s refuses reads', async (role) => {
  const cluster = await startFilled();
  const admin = async (...args: string[]) =>
    expect(await runCommand(adminCommand, [...args, '--via', cluster.url('n1')])).toMatchObject({
      status: 0,
    });
  if (role === 'learner') {
    // A learner never receives the entry that removes it, and neither does a voter that is cut off.
    await admin('remove', 'n3');
    await admin('add', 'n3', '--learner');
  }
  await expect.poll(() => readStatuses(cluster)).toEqual([200]);
  await admin('remove', 'n3');
  await expect
    .poll(async () => (await cluster.ask('n3', 'GET', '/kv', undefined, NEW_SESSION)).body.text)
    .toContain('n3 is not a member');
  await expect.poll(() => readStatuses(cluster)).toEqual([503]);
});

it.each([true, false])(
  'a Maelstrom node serves the token 0 only after it has caught up (lost disk: %s)',
  (isLost) => {
    const cluster = new ScriptedCluster({ nodes: IDS }, () => {});
    cluster.lead('n1');
    cluster.ask('c1', 'n3', { type: 'write', key: 'tea', value: 3 });
    const read = () =>
      cluster.ask('c2', 'n3', { type: 'ryw_read', key: 'tea', last_write_index: 0, prefer_follower: true });
    const host = cluster.host('n3');
    host.crash();
    if (isLost) host.replaceDisk([]);
    cluster.isolate('n3');
    host.start();
    expect(read()).toMatchObject({ type: 'error', code: 11 });
    cluster.heal();
    cluster.advance(2000);
    expect(read()).toMatchObject({ value: 3, served_by: 'n3' });
  },
);
