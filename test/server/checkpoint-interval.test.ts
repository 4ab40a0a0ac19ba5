/** The interval between checkpoints grows with the state, within the limits of the disk. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { DiskSpace } from '../../src/core/storage/files/disk-space.ts';
import { EmbeddedCluster } from './embedded-cluster.ts';

const VALUE_BYTES = 20_000;
/** A quarter of the state is 50 values, and the interval of a small state is 5. */
const KEY_COUNT = 200;

async function startWithData() {
  const cluster = await EmbeddedCluster.plan(['n1']);
  cluster.settings = { checkpointBytes: 5 * VALUE_BYTES };
  const start = () => cluster.run('n1').then(() => cluster.ready('n1'));
  const readSnapshots = () => cluster.node('n1').replica.raft.snapshot.context.snapshots;
  let writeCount = 0;
  const write = async () => {
    const path = `/kv/${writeCount++ % KEY_COUNT}`;
    expect((await cluster.ask('n1', 'PUT', path, 'x'.repeat(VALUE_BYTES))).status).toBe(200);
  };
  /** Writes until the next checkpoint is durable, and returns the number of writes. */
  const measureInterval = async () => {
    const [index, firstCount] = [cluster.checkpointIndex('n1'), writeCount];
    while (cluster.checkpointIndex('n1') === index && readSnapshots().checkpointing === null) await write();
    await expect.poll(() => readSnapshots().checkpointing).toBeNull();
    return writeCount - firstCount;
  };
  await start();
  while (writeCount < KEY_COUNT) await write();
  await cluster.ask('n1', 'POST', '/compact', {});
  return { cluster, start, measureInterval };
}

it('the log grows to a quarter of the state, also after a restart', async () => {
  const { cluster, start, measureInterval } = await startWithData();
  await cluster.stop('n1');
  await start();
  expect(await measureInterval()).toBeOneOf([50, 51, 52]);
});

it('it takes at most a sixteenth of the space that the disk has left', async () => {
  const { measure } = DiskSpace.prototype;
  const spy = vi.spyOn(DiskSpace.prototype, 'measure').mockImplementation(function (
    this: DiskSpace,
    ...sizes
  ) {
    return { ...measure.apply(this, sizes), headroomBytes: 16 * 15 * VALUE_BYTES };
  });
  onTestFinished(() => spy.mockRestore());
  const { measureInterval } = await startWithData();
  expect(await measureInterval()).toBeOneOf([15, 16]);
});
