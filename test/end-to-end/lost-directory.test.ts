import { cpSync, renameSync, rmSync, statSync } from 'node:fs';
import { afterEach, expect, it } from 'vitest';
import { SOAK } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { DurableCluster } from './durable-cluster.ts';
import type { Body } from './node-process.ts';

/**
 * Whole nodes that restart without their data directory, or with an old copy of it. `restarted-without-its-log.test.ts` explains the bug.
 */

ignoreStalls();

let cluster: DurableCluster;
afterEach(() => cluster.destroy());

it.runIf(SOAK)(
  'each node of a cluster can lose its directory in turn, and no write is lost',
  async () => {
    cluster = new DurableCluster(['n1', 'n2', 'n3'], ['--log-level', 'info']);
    await cluster.startAll();
    for (const [value, name] of cluster.names.entries()) {
      await cluster.until({ type: 'write', key: name, value });
      await cluster.kill(name);
      rmSync(cluster.directory(name), { recursive: true });
      await cluster.start(name);
      while (!cluster.log(name).includes(`${name} has recovered its log`)) {
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      const logs = cluster.names.map((other) => cluster.log(other)).join('');
      expect(logs).toContain(`${name} is recovering`);
    }
    for (const [value, name] of cluster.names.entries()) {
      expect((await cluster.until({ type: 'read', key: name })).value).toBe(value);
    }
  },
  120_000,
);

it('a follower that returns with an old copy of its directory is reported and repaired', async () => {
  // Only the leader that got the acknowledgements can notice the loss, so it must stay on a busy machine.
  const args = ['--log-level', 'info', '--election-timeout-ms', '2000'];
  cluster = new DurableCluster(['n1', 'n2', 'n3'], args, { needsProcesses: false });
  await cluster.startAll();
  const patience = { timeout: 60_000 };
  const members = () => cluster.until({ type: 'members' });
  const writeEverywhere = async (value: number) => {
    await cluster.until({ type: 'write', key: 'a', value });
    const isLevel = ({ match, recovering }: Body) =>
      !recovering && new Set(Object.values(match as object)).size === 1;
    await expect.poll(async () => isLevel(await members()), patience).toBe(true);
  };
  await writeEverywhere(1);
  const { leader } = await members();
  const [name, other] = cluster.names.filter((one) => one !== leader) as [string, string];
  const directory = cluster.directory(name);
  await cluster.kill(name);
  cpSync(directory, `${directory}.old`, { recursive: true, filter: (file) => !statSync(file).isSocket() });
  await cluster.start(name);
  await writeEverywhere(2);

  await cluster.kill(name);
  rmSync(directory, { recursive: true });
  renameSync(`${directory}.old`, directory);
  await cluster.start(name);
  await expect.poll(() => cluster.log(name), patience).toContain(`${name} has lost log entries`);
  await expect.poll(() => cluster.log(name), patience).toContain(`${name} has recovered its log`);
  // The repaired node counts for the majority again.
  await cluster.kill(other);
  await cluster.until({ type: 'write', key: 'b', value: 3 });
  expect((await cluster.until({ type: 'read', key: 'a' })).value).toBe(2);
});

it.runIf(SOAK)(
  'members and errors name a node that cannot get a majority for its recovery',
  async () => {
    // The leader must stay until the empty node is back.
    cluster = new DurableCluster(['n1', 'n2'], ['--election-timeout-ms', '4000']);
    await cluster.startAll();
    await cluster.until({ type: 'write', key: 'a', value: 1 });
    const { leader } = await cluster.until({ type: 'members' });
    const name = leader === 'n1' ? 'n2' : 'n1';
    await cluster.kill(name);
    rmSync(cluster.directory(name), { recursive: true });
    await cluster.start(name);
    const ask = (request: Body) => cluster.ask(name, request);
    await expect
      .poll(async () => (await ask({ type: 'write', key: 'a', value: 2 }))?.text, { timeout: 60_000 })
      .toContain(`recovering, and not voting yet: ${name}`);
    expect((await ask({ type: 'members', local: true }))?.recovering).toEqual([name]);
  },
  120_000,
);
