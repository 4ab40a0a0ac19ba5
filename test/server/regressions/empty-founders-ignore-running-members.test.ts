/**
 * All initial members of a grown cluster restarted with empty directories. They started a second cluster while a later
 * member with the data was connected to them.
 *
 * Cause: the first election asks only the initial members.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000, interval: 100 };
const FOUNDERS = ['n1', 'n2', 'n3'];
/** With these, an election could end before the later member has connected again. */
const HASTY = ['--election-timeout-ms', '50', '--heartbeat-ms', '10'];

async function grow() {
  const cluster = await EmbeddedCluster.start(FOUNDERS);
  await cluster.join('n4', 'n1');
  await expect.poll(() => cluster.log('n4'), PATIENCE).toContain('is a member of the cluster');
  await expect.poll(() => cluster.ask('n1', 'PUT', '/kv/a', 7), PATIENCE).toMatchObject({ status: 200 });
  async function restartEmpty(ids: readonly string[], ...options: readonly string[]): Promise<void> {
    for (const id of ids) await cluster.stopAbruptly(id);
    for (const id of ids) rmSync(join(cluster.directory, id), { recursive: true });
    await Promise.all(ids.map((id) => cluster.run(id, ...options)));
  }
  return { cluster, restartEmpty };
}

it('empty initial members start no cluster after a later member has connected, until both have stopped', async () => {
  const { cluster, restartEmpty } = await grow();
  await restartEmpty(FOUNDERS, ...HASTY);
  await expect.poll(() => cluster.log('n1'), PATIENCE).toMatch(/starts no new cluster.*contacted by n4/);
  await cluster.stop('n4');
  const write = await cluster.ask('n1', 'PUT', '/kv/a', 8, { 'actorum-timeout-ms': '2000' });
  expect(write.status).toBe(503);
  expect((await cluster.ask('n1', 'GET', '/status')).body.warnings[0]).toMatch(/n4.*admin recover/);

  for (const id of FOUNDERS) await cluster.stop(id);
  await Promise.all(FOUNDERS.map((id) => cluster.run(id)));
  await cluster.ready('n1');
});

it('admin init starts none either', async () => {
  const { cluster, restartEmpty } = await grow();
  await restartEmpty(FOUNDERS, '--manual-init');
  const readWarning = async () => (await cluster.ask('n1', 'GET', '/status')).body.warnings[0];
  await expect.poll(readWarning, PATIENCE).toContain('contacted by n4');
  expect(await cluster.ask('n1', 'POST', '/init', {})).toMatchObject({
    status: 409,
    body: { text: await readWarning() },
  });
});

it('one empty initial member copies the data, and is not warned', async () => {
  const { cluster, restartEmpty } = await grow();
  await restartEmpty(['n3']);
  await cluster.ready('n3');
  expect((await cluster.ask('n3', 'GET', '/kv/a')).body).toBe(7);
  expect(cluster.log('n3')).not.toContain('starts no new cluster');
});
