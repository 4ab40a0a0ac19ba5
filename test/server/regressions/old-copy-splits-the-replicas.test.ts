/**
 * A node returned from an old copy of its directory, and formed a majority with one that had been down. The third node
 * then followed their leader, and served its own history beside theirs.
 *
 * Cause: a follower skipped the entries that it had committed, and took entries of the same index and term for equal.
 * A checkpoint also kept nothing that tells two leaders of one term apart, and later only the latest 16 terms.
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { CHECKPOINT_TERMS } from '../../../machines/raft/lineage.ts';
import { lastIndex } from '../../../machines/raft/log.ts';
import { AppliedLineage } from '../../../src/core/replica/raft/applied-lineage.ts';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { runCommand } from '../../support/command.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000, interval: 100 };
const ADVICE = /differs from that of the majority.*do not delete.*admin recover.*move the directory away/;

/** Makes n1 the only node with the key `old`, and lets n2 and n3 write `new`. */
async function split(reusesTerm: boolean, isCompacted = false) {
  const cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3']);
  const pathOf = (name: string) => join(cluster.directory, name);
  const succeed = (id: string, method: string, path: string, body: unknown) =>
    expect.poll(() => cluster.ask(id, method, path, body), PATIENCE).toMatchObject({ status: 200 });
  const termOf = (id: string) => cluster.node(id).replica.raft.snapshot.context.term;
  const stop = (...ids: string[]) => Promise.all(ids.map((id) => cluster.stopAbruptly(id)));
  const run = (...ids: string[]) => Promise.all(ids.map((id) => cluster.run(id)));
  await stop('n1', 'n2', 'n3');
  cpSync(pathOf('n2'), pathOf('copy'), { recursive: true });
  await run('n1', 'n2');
  await succeed('n1', 'PUT', '/kv/old', 1);
  if (isCompacted) {
    const readBase = () => cluster.node('n1').replica.raft.snapshot.context.log.base.index;
    while (readBase() < 20) {
      await succeed('n1', 'PUT', '/kv/old', 'x'.repeat(900_000));
      cluster.node('n1').replica.requestCheckpoint();
    }
  }
  await expect
    .poll(() => cluster.node('n1').replica.state.appliedIndex, PATIENCE)
    .toBeGreaterThanOrEqual(lastIndex(cluster.node('n1').replica.raft.snapshot.context.log));
  const oldTerm = termOf('n1');
  await stop('n1', 'n2');
  rmSync(pathOf('n2'), { recursive: true });
  renameSync(pathOf('copy'), pathOf('n2'));
  await run('n2');
  if (!reusesTerm) {
    // As after a failed election, the next leader gets a later term.
    const { clusterId } = cluster.node('n2');
    const refusal = {
      type: 'vote.response',
      from: 'n3',
      term: oldTerm,
      granted: false,
      cluster: clusterId,
    } as const;
    cluster.node('n2').deliver([refusal]);
  }
  await run('n3');
  await succeed('n2', 'PUT', '/kv/new', 2);
  const listKeys = async (id: string) => {
    await cluster.ready(id);
    return (await cluster.ask(id, 'GET', '/kv')).body.items.map(({ key }: { key: string }) => key);
  };
  return { cluster, pathOf, listKeys, isReused: termOf('n2') === oldTerm };
}

/** The node may stop before or after it has opened its ports. */
async function expectStop(cluster: EmbeddedCluster): Promise<void> {
  await cluster.run('n1').catch(() => {});
  await expect.poll(() => cluster.log('n1'), PATIENCE).toMatch(ADVICE);
  await cluster.stop('n1');
  await expect(cluster.run('n1')).rejects.toThrow(/--data-dir .* differs from that of the majority/);
}

it('a follower stops if its leader lacks a committed entry, and its advice saves both histories', async () => {
  const { cluster, pathOf, listKeys } = await split(false);
  await expectStop(cluster);

  renameSync(pathOf('n1'), pathOf('kept'));
  await cluster.run('n1');
  expect(await listKeys('n1')).toEqual(['new']);

  for (const id of ['n1', 'n2']) await cluster.stop(id);
  const mixed = await runCommand(adminCommand, ['recover', pathOf('kept'), pathOf('n2')]);
  expect(mixed).toMatchObject({ status: 2, stderr: expect.stringContaining('pass it alone') });
  const alone = await runCommand(adminCommand, ['recover', pathOf('kept'), '--accept-data-loss']);
  expect(alone).toMatchObject({ status: 0 });
  cluster.dataDirs.set('n1', pathOf('kept'));
  await cluster.run('n1');
  expect(await listKeys('n1')).toEqual(['old']);
});

it.for(['in its log', 'in its checkpoint'])(
  'a follower stops if it has other entries of the same term %s',
  async (place, { skip }) => {
    const { cluster, isReused } = await split(true, place === 'in its checkpoint');
    if (!isReused) skip('a split vote has given the two leaders different terms');
    await expectStop(cluster);
  },
);

/** Changes the leader between n2 and n3, until neither has the current term in its log or its checkpoint. */
async function forgetCurrentTerm(cluster: EmbeddedCluster): Promise<void> {
  const contextOf = (id: string) => cluster.node(id).replica.raft.snapshot.context;
  const put = (value: unknown) =>
    expect.poll(() => cluster.ask('n2', 'PUT', '/kv/new', value), PATIENCE).toMatchObject({ status: 200 });
  await put(0);
  for (let change = 0; change <= CHECKPOINT_TERMS; change += 1) {
    const to = contextOf('n2').leader === 'n2' ? 'n3' : 'n2';
    await expect
      .poll(() => cluster.ask('n2', 'POST', '/leader', { to }), PATIENCE)
      .toMatchObject({ status: 200 });
    await put(change);
  }
  const { commitIndex } = contextOf('n2');
  while (['n2', 'n3'].some((id) => contextOf(id).log.base.index < commitIndex)) {
    await put('x'.repeat(900_000));
    for (const id of ['n2', 'n3']) cluster.node(id).replica.requestCheckpoint();
  }
  await Promise.all(['n2', 'n3'].map((id) => cluster.stop(id)));
  await Promise.all(['n2', 'n3'].map((id) => cluster.run(id)));
}

it('a follower stops although its leader has compacted more terms than a checkpoint lists', async () => {
  const { cluster } = await split(false);
  await forgetCurrentTerm(cluster);
  await expectStop(cluster);
});

it('a follower that has only missed as many terms catches up, unless its leader has forgotten them', async () => {
  const cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3']);
  await expect.poll(() => cluster.ask('n1', 'PUT', '/kv/old', 1), PATIENCE).toMatchObject({ status: 200 });
  await cluster.stop('n1');
  await forgetCurrentTerm(cluster);
  {
    // A leader whose checkpoints are of format 26 knows only their terms.
    using _forgotten = vi.spyOn(AppliedLineage.prototype, 'terms', 'get').mockReturnValue([]);
    await cluster.run('n1').catch(() => {});
    await expect
      .poll(() => cluster.log('n1'), PATIENCE)
      .toMatch(/no longer knows the terms.*make it the leader.*Otherwise move.*Keep the directory/);
    await cluster.stop('n1');
  }
  await cluster.run('n1');
  await cluster.ready('n1');
  const termsOf = (id: string) => cluster.node(id).replica.state.lineage.terms;
  await expect.poll(() => String(termsOf('n1')) === String(termsOf('n2')), PATIENCE).toBe(true);
  expect(termsOf('n1')[0]![1]).toBe(1);
});
