import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { runCommand } from '../../support/command.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * A cluster grew from one node by `--join`. The first node lost its directory, restarted, and acknowledged writes as a
 * cluster of its own. And a removed node became a voter again when it restarted.
 *
 * Cause: both nodes obeyed their old command lines, and did not check what the cluster knew of them.
 */

const PATIENCE = { timeout: 60_000, interval: 200 };
let cluster: EmbeddedCluster;

async function admin(via: string, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runCommand(adminCommand, [...args, '--via', cluster.url(via)]);
  expect(status, stderr).toBe(0);
  return stdout;
}

async function grow(...ids: readonly string[]): Promise<void> {
  cluster = await EmbeddedCluster.start(['n1']);
  for (const id of ids) {
    await cluster.join(id, 'n1');
    await expect.poll(() => cluster.log(id), PATIENCE).toContain('is a member of the cluster');
  }
}

async function restartEmpty(id: string, ...options: readonly string[]): Promise<void> {
  rmSync(join(cluster.directory, id), { recursive: true });
  await cluster.run(id, ...options);
}

it('the first node rejoins its cluster after losing its data directory', async () => {
  await grow('n2', 'n3');
  await fetch(`${cluster.url('n1')}/kv/a`, { method: 'PUT', body: '7' });
  await cluster.stop('n1');
  await expect.poll(() => admin('n2', 'members'), PATIENCE).toMatch(/^n1 .*unreachable$/m);
  await restartEmpty('n1');
  await cluster.ready('n1');
  expect(await (await fetch(`${cluster.url('n1')}/kv/a`)).json()).toBe(7);
  await expect.poll(() => admin('n2', 'members'), PATIENCE).not.toMatch(/unreachable|not voting/);
});

it('the first node detects an existing member that has no leader and sends no messages', async () => {
  await grow('n2');
  await cluster.stop('n2');
  await cluster.run('n2', '--join', cluster.url('n1'), '--election-timeout-ms', '60000');
  await cluster.ready('n2');
  await cluster.stopAbruptly('n1');
  await restartEmpty('n1');
  expect(cluster.log('n1')).toContain('belongs to an existing cluster');
});

it('the first node stops if it has bootstrapped a second cluster and the original members return', async () => {
  await grow('n2', 'n3');
  expect(cluster.log('n1')).toContain('add --manual-init');
  await fetch(`${cluster.url('n1')}/kv/a`, { method: 'PUT', body: '7' });
  for (const id of ['n1', 'n2', 'n3']) await cluster.stopAbruptly(id);
  await restartEmpty('n1');
  await cluster.ready('n1');
  for (const id of ['n2', 'n3']) await cluster.run(id, '--join', cluster.url('n1'));
  await expect
    .poll(() => cluster.failure('n1'), PATIENCE)
    .toMatch(/n1 has started a second cluster: n[23] belongs/);
  await cluster.stop('n1');
  await cluster.ready('n2');
  await expect(cluster.run('n1')).rejects.toThrow('n1 has not started');
  rmSync(join(cluster.directory, 'n1'), { recursive: true });
  await cluster.run('n1', '--join', cluster.url('n2'));
  await cluster.ready('n1');
  expect(await (await fetch(`${cluster.url('n1')}/kv/a`)).json()).toBe(7);
});

it('with --manual-init, an empty first node without peers refuses to start', async () => {
  cluster = await EmbeddedCluster.plan(['n1']);
  await expect(cluster.run('n1', '--manual-init')).rejects.toThrow('prevents bootstrapping a new cluster');
});

it('with --manual-init, only an operator bootstraps a cluster, and a majority without directories waits', async () => {
  const ids = ['n1', 'n2', 'n3'];
  const options = ['--manual-init', '--election-timeout-ms', '200', '--heartbeat-ms', '40'];
  /** Nodes report to each other a second after their start. Their elections would have ended by then. */
  const statusAfterElections = async () => {
    const status = async () => (await fetch(`${cluster.url('n1')}/status`)).json();
    await expect.poll(status, PATIENCE).toMatchObject({ members: [{}, { isReachable: true }, {}] });
    return status();
  };
  cluster = await EmbeddedCluster.plan(ids);
  await Promise.all(ids.map((id) => cluster.run(id, ...options)));
  expect(await statusAfterElections()).toMatchObject({
    leader: null,
    term: 0,
    warnings: expect.arrayContaining([expect.stringContaining('actorum admin init')]),
  });
  expect(cluster.log('n1')).toContain('actorum admin init');
  expect(await admin('n2', 'init')).toContain('has been bootstrapped');
  await Promise.all(ids.map((id) => cluster.ready(id)));
  expect(await admin('n1', 'init')).toContain('already exists');

  for (const id of ids) await cluster.stopAbruptly(id);
  await Promise.all(['n1', 'n2'].map((id) => restartEmpty(id, ...options)));
  expect(await statusAfterElections()).toMatchObject({ leader: null, term: 0 });
  await cluster.run('n3', ...options);
  expect(await admin('n1', 'init')).toContain('already exists');
});

/** Cause: only `--cluster` named the first members, so such a node knew none, and never started an election. */
it('a bootstrap member that restarts empty with --join becomes a voter again', async () => {
  cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3']);
  await cluster.stop('n3');
  await restartEmpty('n3', '--join', cluster.url('n1'));
  await cluster.ready('n3');
  expect(await admin('n3', 'members', '--local')).toMatch(/^n3 +voter/m);
});

it('a removed node stays removed when it restarts', async () => {
  await grow('n2');
  await admin('n1', 'remove', 'n2');
  await expect.poll(() => admin('n2', 'members', '--local'), PATIENCE).not.toMatch(/^n2/m);
  await cluster.stop('n2');
  await cluster.run('n2', '--join', cluster.url('n1'));
  await expect.poll(() => cluster.log('n2'), PATIENCE).toContain('n2 was removed');
  expect(await admin('n1', 'members')).not.toMatch(/^n2/m);
});

it('an empty majority tells the operator to keep the remaining directory', async () => {
  cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3']);
  for (const id of ['n2', 'n3']) await cluster.stopAbruptly(id);
  for (const id of ['n2', 'n3']) await restartEmpty(id);
  expect(cluster.log('n2')).toContain('keep its directory, which may be the only copy; GET /status says');
  const readStatus = async () => (await fetch(`${cluster.url('n2')}/status`)).text();
  await expect.poll(readStatus, PATIENCE).toContain('keep all remaining directories');
});
