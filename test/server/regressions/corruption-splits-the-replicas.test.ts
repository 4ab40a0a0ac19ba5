/**
 * A record that a node could no longer find gave a wrong 404, an incomplete backup, and replicas that differed for good.
 * No node noticed. `test/core/storage/files/corrupt-directory.test.ts` has the flipped bit that first caused this.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { LmdbEngine } from '../../../src/core/storage/files/lmdb-engine.ts';
import { Scrubber } from '../../../src/server/stores/raft/scrubber.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { readText, sendPlainly } from '../plain-request.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000, interval: 100 };
const { range } = LmdbEngine.prototype;

afterEach(() => {
  vi.restoreAllMocks();
});

/** Starts a node whose database loses a record while it runs. */
async function loseRecord(): Promise<EmbeddedCluster> {
  const cluster = await EmbeddedCluster.start(['n1']);
  await cluster.ask('n1', 'PUT', '/kv/seat', 'Ann');
  await cluster.ask('n1', 'POST', '/compact', {});
  vi.spyOn(LmdbEngine.prototype, 'range').mockImplementation(function (this: LmdbEngine, from, to) {
    return [...range.call(this, from, to)].filter(([key]) => !key.includes('page/'));
  });
  return cluster;
}

it('a backup that lacks a record fails, and stops the node', async () => {
  const cluster = await loseRecord();
  await expect(sendPlainly(`${cluster.url('n1')}/backup`).then(readText)).rejects.toThrow();
  expect(cluster.failure('n1')).toMatch(/should have \d+ items/);
});

it('the next scrub finds a missing record that no client reads', async () => {
  const cluster = await loseRecord();
  vi.spyOn(Scrubber.prototype, 'isDue', 'get').mockReturnValueOnce(true);
  await expect.poll(() => String(cluster.failure('n1')), PATIENCE).toMatch(/should have \d+ items/);
});

it('a node stops permanently if its data differs from a majority, and only warns if no majority agrees', async () => {
  const cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3']);
  const { index } = (await cluster.ask('n1', 'PUT', '/kv/seat', 'Ann')).body;
  await cluster.node('n1').reaches(index, PATIENCE.timeout);
  await cluster.stop('n3');
  await cluster.ready('n2');
  await cluster.ask('n2', 'POST', '/compact', {});
  cluster.node('n1').replica.stateMachine.keys.importKey('kv/seat', [index, 'Bob', index, 1]);
  await cluster.node('n2').request({ type: 'audit' }, 0);
  const readWarnings = async () => (await cluster.ask('n2', 'GET', '/status')).body.warnings.join();
  await expect.poll(readWarnings, PATIENCE).toContain('n1 and n2 have different data');
  expect(['n1', 'n2'].map((id) => cluster.failure(id))).toEqual([null, null]);

  await cluster.run('n3');
  const advice = /differs from that of the majority.*do not delete.*move the directory away/;
  await expect.poll(() => String(cluster.failure('n1')), PATIENCE).toMatch(advice);
  await cluster.stop('n1');
  await expect(cluster.run('n1')).rejects.toThrow(/--data-dir .* differs from that of the majority/);
  cluster.dataDirs.set('n1', `${cluster.directory}/empty`);
  await cluster.run('n1');
  await cluster.ready('n1');
  expect((await cluster.ask('n1', 'GET', '/kv?prefix=seat')).body.items).toMatchObject([{ value: 'Ann' }]);
});
