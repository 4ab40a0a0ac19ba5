/**
 * A follower whose snapshot just fitted beside its old state told the operator to delete data.
 * Cause: its disk became full with the last chunk, when it no longer counted as receiving a snapshot.
 */

import { expect, it, onTestFinished, vi } from 'vitest';
import { DiskSpace } from '../../../src/core/storage/files/disk-space.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

ignoreStalls();

it('a disk that is full just after a snapshot needs no operator', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  cluster.settings = { trailingEntries: 0, retainedBytes: 0, backlogShare: 0, maxMessageBytes: 20_000 };
  const succeed = (via: string, method: string, path: string, body?: unknown) =>
    expect.poll(() => cluster.ask(via, method, path, body)).toMatchObject({ status: 200 });
  await Promise.all(['n1', 'n2', 'n3'].map((id) => cluster.run(id)));
  await cluster.ready('n3');
  await cluster.stop('n3');
  for (let key = 0; key < 5; key += 1) await succeed('n1', 'PUT', `/kv/${key}`, 'x'.repeat(30_000));
  for (const id of ['n1', 'n2']) await succeed(id, 'POST', '/compact', {});
  await cluster.run('n3');
  await expect.poll(() => cluster.checkpointIndex('n3')).toBeGreaterThan(0);

  const { measure } = DiskSpace.prototype;
  const spy = vi.spyOn(DiskSpace.prototype, 'measure').mockImplementation(function (
    this: DiskSpace,
    ...args
  ) {
    return { ...measure.apply(this, args), isFull: true };
  });
  onTestFinished(() => spy.mockRestore());
  await expect.poll(() => cluster.log('n3')).toContain('n3 makes room by itself');
  expect(cluster.log('n3')).not.toContain('delete data');
});
