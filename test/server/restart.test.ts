/** A node keeps the replay of its next start short, and shows the progress of a long one. */

import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { AppliedState } from '../../src/core/replica/raft/applied-state.ts';
import { BLOCKED } from '../../src/core/replica/raft/apply-queue.ts';
import { IdleCheckpoints } from '../../src/server/stores/raft/idle-checkpoints.ts';
import { copyAsAfterCrash } from '../support/crash-copy.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { EmbeddedCluster } from './embedded-cluster.ts';

ignoreStalls();

/** Starts nodes whose logs count as long from 20 entries on, and writes fewer than the 200 of a regular checkpoint. */
async function startAndWrite(ids: readonly string[], writeCount: number) {
  const cluster = await EmbeddedCluster.plan(ids);
  cluster.settings = { checkpointEntries: 200 };
  await Promise.all(ids.map((id) => cluster.run(id)));
  await Promise.all(ids.map((id) => cluster.ready(id)));
  for (let key = 0; key < writeCount; key += 1)
    await expect.poll(() => cluster.ask('n1', 'PUT', `/kv/${key}`, key)).toMatchObject({ status: 200 });
  return { cluster, index: cluster.node('n1').status().appliedIndex };
}

describe('a planned stop', () => {
  it.each([
    { writes: 5, isSaved: false },
    { writes: 30, isSaved: true },
  ])('after $writes writes takes a checkpoint: $isSaved', async ({ writes, isSaved }) => {
    const { cluster, index } = await startAndWrite(['n1'], writes);
    await cluster.stop('n1');
    await cluster.run('n1');
    expect(cluster.checkpointIndex('n1')).toBe(isSaved ? index : 0);
  });

  it('takes a checkpoint without a leader, too', async () => {
    const { cluster, index } = await startAndWrite(['n1', 'n2'], 30);
    await cluster.ready('n2');
    await cluster.stopAbruptly('n1');
    await expect.poll(() => cluster.node('n2').status().leader).toBeNull();
    await cluster.stop('n2');
    await cluster.run('n2');
    expect(cluster.checkpointIndex('n2')).toBeGreaterThanOrEqual(index);
  });
});

describe('an idle node', () => {
  it('takes a checkpoint by itself, on the leader and on a follower', async () => {
    const { tick } = IdleCheckpoints.prototype;
    const spy = vi.spyOn(IdleCheckpoints.prototype, 'tick').mockImplementation(function (
      this: IdleCheckpoints,
      nowMs,
    ) {
      tick.call(this, 10 * nowMs);
    });
    onTestFinished(() => spy.mockRestore());
    const { cluster } = await startAndWrite(['n1', 'n2'], 30);
    for (const id of ['n1', 'n2'])
      await expect.poll(() => cluster.checkpointIndex(id)).toBeGreaterThanOrEqual(20);
  });

  it.each([
    { entries: 0, bytes: 0, checkpointSecond: 10 },
    { entries: 10, bytes: 10_000, checkpointSecond: 10 },
    { entries: 11, bytes: 1000, checkpointSecond: undefined },
    { entries: 2, bytes: 11_000, checkpointSecond: undefined },
  ])(
    'with $entries entries and $bytes bytes a second takes a checkpoint in second $checkpointSecond',
    ({ entries, bytes, checkpointSecond }) => {
      const seconds: number[] = [];
      let second = 0;
      const checkpoints = new IdleCheckpoints({ saveLongLog: () => seconds.push(second) });
      for (; second < 60; second += 1) {
        checkpoints.tick(1000 * second);
        checkpoints.countApplied(entries, bytes);
      }
      expect(seconds[0]).toBe(checkpointSecond);
    },
  );
});

it('the log and /ready show the progress of a replay', async () => {
  const { cluster, index } = await startAndWrite(['n1'], 30);
  const copy = join(cluster.directory, 'copy');
  copyAsAfterCrash(join(cluster.directory, 'n1'), copy);
  await cluster.stop('n1');
  cluster.dataDirs.set('n1', copy);
  const { apply } = AppliedState.prototype;
  let isHeld = true;
  const spy = vi.spyOn(AppliedState.prototype, 'apply').mockImplementation(function* (
    this: AppliedState,
    firstIndex,
    entries,
  ) {
    yield* apply.call(this, firstIndex, entries.slice(0, 12));
    while (isHeld) yield BLOCKED;
    yield* apply.call(this, firstIndex + 12, entries.slice(12));
  });
  onTestFinished(() => spy.mockRestore());
  await cluster.run('n1');

  const progress = `n1 is replaying its log: it has applied 12 of ${index} entries`;
  await expect
    .poll(() => cluster.ask('n1', 'GET', '/ready'))
    .toMatchObject({ status: 503, body: { text: progress } });
  await expect.poll(() => cluster.log('n1')).toContain(progress);
  isHeld = false;
  await cluster.ready('n1');
  await expect.poll(() => cluster.log('n1')).toContain('n1 has replayed its log');
});
