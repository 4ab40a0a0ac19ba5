// npm run upgrade: upgrades real clusters node by node, under load. It is too slow for the gate.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { hashFiles } from '../test/server/formats/golden.ts';
import { readReleases } from '../test/server/formats/released.ts';
import { freePorts } from '../test/support/ports.ts';
import { PostgresServer } from '../test/support/postgres.ts';
import { eventually, Workspace } from './interop/workspace.ts';
import { Ledger, MACHINES, type Store } from './upgrade/ledger.ts';
import { Member } from './upgrade/member.ts';
import { hasCommit, packCommit, packSourceTree } from './upgrade/packages.ts';

type Members = readonly [Member, Member, Member];

const STORES: readonly Store[] = ['raft', 'conflict', 'postgres'];
const IDS = ['n1', 'n2', 'n3'];

const { commit } = readReleases().at(-1)!;
const command = new Command('npm run upgrade --')
  .description('Upgrades three nodes from the previous release, and checks every acknowledged write.')
  .option('--from <tarball>', `the older build (default: commit ${commit.slice(0, 8)}, the previous release)`)
  .option('--to <tarball>', 'the newer build (default: this source tree)')
  .addOption(new Option('--only <stores...>', 'upgrade only these').choices(STORES).default(STORES))
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse();
const { from, to, only } = command.opts();
if (from === undefined && !hasCommit(commit))
  command.error(
    `Git does not have the previous release, ${commit}; run "git fetch --unshallow", or pass --from`,
  );

const root = mkdtempSync(join(tmpdir(), 'actorum-upgrade-'));
process.once('exit', () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const older = await install('older', from ?? packCommit(commit, join(root, 'previous')));
const newer = await install('newer', to ?? packSourceTree(join(root, 'present')));

for (const store of only) {
  process.stdout.write(`${store}\n`);
  const members = await planMembers(store);
  try {
    await upgrade(store, members);
  } catch (error) {
    process.stdout.write(`${older.logTails()}\n${newer.logTails()}\n  FAILED  ${(error as Error).message}\n`);
    process.exitCode = 1;
  } finally {
    for (const member of members) member.kill();
  }
}

async function install(name: string, tarball: string): Promise<Workspace> {
  const workspace = new Workspace(join(root, name), {
    tarball: resolve(tarball),
    node: process.execPath,
    isControl: false,
  });
  await workspace.install();
  workspace.write('machines.mjs', MACHINES);
  return workspace;
}

async function planMembers(store: Store): Promise<Members> {
  const database = store === 'postgres' ? await PostgresServer.start() : null;
  const ports = await freePorts(2 * IDS.length);
  const cluster = IDS.map((id) => `${id}=127.0.0.1:${ports.pop()}`).join();
  const plan = (id: string) => {
    const dataDir = join(root, store, id);
    const storage =
      database === null ? [`--cluster=${cluster}`, `--data-dir=${dataDir}`] : [`--store=${database.url}`];
    const workload = store === 'conflict' ? '--workload=lww-kv' : '--actors=machines.mjs';
    return new Member(ports.pop()!, dataDir, [`--id=${id}`, workload, ...storage]);
  };
  return [plan('n1'), plan('n2'), plan('n3')];
}

function awaitFormat(members: Members, format: number): Promise<void> {
  return eventually(async () => {
    for (const member of members) assert.equal(await member.readMetric('cluster_format'), format);
  });
}

async function upgrade(store: Store, members: Members): Promise<void> {
  await Promise.all(members.map((member) => member.restart(older)));
  const ledger = new Ledger(
    store,
    members.map(({ url }) => url),
  );
  await replaceNodes(store, members, ledger).finally(() => ledger.stop());
  await newer.check(
    `after a restart, all nodes have each of ${ledger.acknowledged} writes once`,
    async () => {
      for (const member of members) await member.stop();
      await Promise.all(members.map((member) => member.restart(newer)));
      await ledger.verify();
    },
  );
  process.stdout.write(
    `          the slowest write took ${Math.round(ledger.slowestMs)} ms, with its retries\n`,
  );
}

async function replaceNodes(store: Store, members: Members, ledger: Ledger): Promise<void> {
  const [n1, n2, n3] = members;
  const step = (claim: string, act: () => Promise<unknown>) =>
    newer.check(claim, () => act().then(() => ledger.awaitProgress()));
  const admin = (...args: string[]) => older.run('actorum', ['admin', ...args, `--via=${n1.url}`]);

  const oldFormat = await n1.readMetric('newest_format');
  await step(`the older build writes format ${oldFormat}`, () => awaitFormat(members, oldFormat));
  await step('n1 is upgraded', () => n1.restart(newer));
  await step('n2 is upgraded', () => n2.restart(newer));
  if (store === 'raft')
    await step('n1 leads, and truncates its log', () => admin('transfer', 'n1').then(() => admin('compact')));
  if (store !== 'postgres')
    await step('the older n3 refills an empty directory from upgraded nodes', async () => {
      await n3.stop();
      rmSync(n3.dataDir, { recursive: true });
      await ledger.awaitProgress();
      await n3.restart(older);
    });
  if (store !== 'conflict')
    await step('the older build accepts a backup of n1', () =>
      older.run('actorum', ['backup', n1.url, `${store}.jsonl`]),
    );
  await step('n1 is rolled back', () => n1.restart(older));
  await step(`the cluster still writes format ${oldFormat}`, () => awaitFormat(members, oldFormat));
  await step('n3 is upgraded', () => n3.restart(newer));
  await step('n1 is upgraded again', () => n1.restart(newer));

  const newFormat = await n1.readMetric('newest_format');
  if (newFormat === oldFormat) return;
  await step(`the cluster moves to format ${newFormat}`, () => awaitFormat(members, newFormat));
  await step('the older build refuses the data', async () => {
    await n2.stop();
    const before = store === 'postgres' ? null : hashFiles(n2.dataDir);
    await n2.expectRefusal(older);
    if (before !== null) assert.deepEqual(hashFiles(n2.dataDir), before);
    await n2.restart(newer);
  });
}
