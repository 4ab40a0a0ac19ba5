import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { adminCommand } from '../../src/cli/admin.ts';
import { ServedCluster } from '../server/served-cluster.ts';
import { runCommand } from '../support/command.ts';

/**
 * A cluster grew from one node by `--join`. The first node lost its directory, restarted, and acknowledged writes as a
 * cluster of its own. And a removed node became a voter again when it restarted.
 *
 * Cause: both nodes obeyed their old command lines, and did not check what the cluster knew of them.
 */

const PATIENCE = { timeout: 60_000, interval: 200 };
let cluster: ServedCluster;
afterEach(() => cluster.end());

async function admin(via: string, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runCommand(adminCommand, [...args, '--via', cluster.url(via)]);
  expect(status, stderr).toBe(0);
  return stdout;
}

async function grow(...ids: readonly string[]): Promise<void> {
  cluster = await ServedCluster.start(['n1']);
  for (const id of ids) {
    await cluster.join(id, 'n1');
    await expect.poll(() => cluster.output(id), PATIENCE).toContain('is a member of the cluster');
  }
}

const isWaiting = (id: string) => cluster.output(id).includes('belongs to an existing cluster');

function restartEmpty(id: string): void {
  rmSync(join(cluster.directory, id), { recursive: true });
  cluster.run(id);
}

// The node listens for one second of real time, which the others can miss on a stalled machine.
it('the first node returns to its cluster without its directory', { retry: 2 }, async () => {
  await grow('n2', 'n3');
  await fetch(`${cluster.url('n1')}/kv/a`, { method: 'PUT', body: '7' });
  await cluster.stop('n1');
  await expect.poll(() => admin('n2', 'members'), PATIENCE).toMatch(/^n1 .*unreachable$/m);
  restartEmpty('n1');
  await cluster.ready('n1');
  expect(await (await fetch(`${cluster.url('n1')}/kv/a`)).json()).toBe(7);
  await expect.poll(() => admin('n2', 'members'), PATIENCE).not.toMatch(/unreachable|does not count/);
});

it('the first node notices a member that has no leader, and sends nothing', { retry: 2 }, async () => {
  await grow('n2');
  await cluster.stop('n2');
  cluster.run('n2', '--join', cluster.url('n1'), '--election-timeout-ms', '60000');
  await cluster.ready('n2');
  await cluster.stop('n1', 'SIGKILL');
  restartEmpty('n1');
  await expect
    .poll(() => cluster.output('n1').split('is ready').length > 2 || isWaiting('n1'), PATIENCE)
    .toBe(true);
  expect(isWaiting('n1')).toBe(true);
});

it('the first node stops when the members that it could not hear return', async () => {
  await grow('n2', 'n3');
  expect(cluster.output('n1')).toContain('add --join');
  await fetch(`${cluster.url('n1')}/kv/a`, { method: 'PUT', body: '7' });
  for (const id of ['n2', 'n3']) cluster.pause(id);
  await cluster.stop('n1', 'SIGKILL');
  restartEmpty('n1');
  await cluster.ready('n1');
  for (const id of ['n2', 'n3']) cluster.resume(id);
  await expect.poll(() => cluster.hasEnded('n1'), PATIENCE).toBe(true);
  expect(cluster.output('n1')).toMatch(/n1 has started a second cluster: n[23] belongs/);
  await cluster.ready('n2');
  cluster.run('n1');
  await expect(cluster.ready('n1')).rejects.toThrow('n1 has exited with 1');
  rmSync(join(cluster.directory, 'n1'), { recursive: true });
  cluster.run('n1', '--join', cluster.url('n2'));
  await cluster.ready('n1');
  expect(await (await fetch(`${cluster.url('n1')}/kv/a`)).json()).toBe(7);
});

it('a removed node stays removed when it restarts', async () => {
  await grow('n2');
  await admin('n1', 'remove', 'n2');
  await expect.poll(() => admin('n2', 'members', '--local'), PATIENCE).not.toMatch(/^n2/m);
  await cluster.stop('n2');
  cluster.run('n2', '--join', cluster.url('n1'));
  await expect.poll(() => cluster.output('n2'), PATIENCE).toContain('n2 was removed');
  expect(await admin('n1', 'members')).not.toMatch(/^n2/m);
});
