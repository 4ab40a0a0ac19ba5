import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { afterEach, expect, it } from 'vitest';
import { inspectDirectory } from '../../../src/tools/cli/inspect-data.ts';
import { DurableCluster } from '../../end-to-end/durable-cluster.ts';
import { BUNDLE } from '../../end-to-end/node-process.ts';
import { SOAK } from '../../support/more.ts';

/** `actorum admin recover` on the directories of real nodes. */

let cluster: DurableCluster;
afterEach(() => cluster.destroy());

function recover(...args: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [BUNDLE, 'admin', 'recover', ...args]);
  return { status, text: `${stdout}${stderr}` };
}

/** The nodes, the one with the longest log first. It has every acknowledged write. */
async function byLog(names: readonly string[]): Promise<readonly string[]> {
  const lasts = new Map<string, number>();
  for (const name of names) {
    lasts.set(name, (await inspectDirectory(cluster.directory(name))).superblock?.last ?? 0);
  }
  return names.toSorted((a, b) => (lasts.get(b) ?? 0) - (lasts.get(a) ?? 0));
}

it.runIf(SOAK)(
  "a cluster that is recovered from its last node serves all that node's writes, and old members do no harm",
  async () => {
    cluster = new DurableCluster(['n1', 'n2', 'n3'], []);
    await cluster.startAll();
    for (let value = 0; value < 30; value += 1)
      await cluster.until({ type: 'write', key: value % 10, value });
    await cluster.kill(...cluster.names);
    const [left = '', old = '', lost = ''] = await byLog(cluster.names);
    const directory = cluster.directory(left);
    expect(recover(directory, cluster.directory(old))).toMatchObject({
      status: 2,
      text: expect.stringContaining('majority of the voters n1, n2, n3; start these nodes'),
    });

    rmSync(cluster.directory(lost), { recursive: true });
    expect(recover(directory)).toMatchObject({
      status: 1,
      text: expect.stringContaining('Nothing was changed'),
    });
    await cluster.start(left);
    expect(await cluster.ask(left, { type: 'read', key: 0 }), 'nothing was changed').toMatchObject({
      type: 'error',
    });
    await cluster.kill(left);
    expect(recover(directory, '--accept-data-loss')).toMatchObject({ status: 0 });

    await cluster.start(left);
    for (let key = 0; key < 10; key += 1) {
      expect(await cluster.until({ type: 'read', key })).toMatchObject({ value: 20 + key });
    }

    await cluster.until({ type: 'write', key: 0, value: 'new' });
    await cluster.start(old);
    while (!cluster.log(left).includes(`"${old}", which belongs to another cluster`)) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    expect(await cluster.ask(left, { type: 'read', key: 0 })).toMatchObject({ value: 'new' });

    await cluster.kill(old);
    rmSync(cluster.directory(old), { recursive: true });
    await cluster.start(old, [], ['--join']);
    await cluster.until({ type: 'change_members', learners: [old] });
    await cluster.until({ type: 'change_members', add: [old] });
    expect(await cluster.until({ type: 'read', key: 0 })).toMatchObject({ value: 'new' });
  },
  120_000,
);
