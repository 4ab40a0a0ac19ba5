/**
 * One member of three has its data on a file system that is frozen, as before a snapshot. Stubs of `fs` cannot show
 * which calls block then. These tests belong to the soak. They need Linux and root, and are skipped without them.
 */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, type TestContext } from 'vitest';
import { SOAK } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EtcdClient } from '../etcd/etcd-client.ts';
import { askPlainly } from '../plain-request.ts';
import { ServedCluster } from '../served-cluster.ts';
import { PATIENCE, startSteadyClients } from './steady-client.ts';

const IDS = ['n1', 'n2', 'n3'];
const TTL_SECONDS = 30;
const OPTIONS = { timeout: 400_000 };

/** Mounts an image, and thaws it when its input ends, which it also does if the test's process is killed. */
const KEEPER = `
truncate -s 400M "$1.img" && mkfs.ext4 -q "$1.img" && mount -o loop "$1.img" "$1" || exit 1
trap 'fsfreeze -u "$1"' EXIT
trap '' INT TERM HUP
echo mounted
read line`;

/** Mounts a new file system at `path`, in a mount namespace of its own. Returns null if this user may not. */
async function mountVolume(path: string) {
  mkdirSync(path);
  const keeper = spawn('unshare', ['-m', 'sh', '-c', KEEPER, 'sh', path], { detached: true });
  const closed = once(keeper, 'close').catch(() => {});
  if (!(await Promise.race([once(keeper.stdout, 'data'), closed.then(() => null)]))) return null;
  onTestFinished(async () => {
    keeper.stdin.end();
    await closed;
  });
  // Without the mount, the path would belong to a file system of the machine.
  const script = 'mountpoint -q "$2" && fsfreeze "$1" "$2"';
  const within = ['-t', String(keeper.pid), '-m'];
  const fsfreeze = (flag: string) =>
    execFileSync('nsenter', [...within, 'sh', '-c', script, 'sh', flag, path]);
  return {
    launcher: ['nsenter', ...within],
    freeze: () => fsfreeze('-f'),
    thaw: () => fsfreeze('-u'),
    /** Where this process finds the files. */
    path: `/proc/${keeper.pid}/root${path}`,
  };
}

/** Makes a command the first process of a PID namespace, as in a container. */
const CONTAINER = ['unshare', '--pid', '--kill-child', '--mount-proc'];

/** `loggers` are the nodes that write their log to the volume. */
type Setup = { readonly loggers?: readonly string[]; readonly container?: readonly string[] };

/** Configures three nodes. The data directory of n1 is on the volume that the test freezes. */
async function planCluster({ skip }: TestContext, { loggers = [], container = [] }: Setup) {
  const cluster = await ServedCluster.plan(IDS);
  onTestFinished(() => cluster.end());
  const path = join(cluster.directory, 'n1');
  const volume = (await mountVolume(path)) ?? skip('this user may not mount a file system');
  const redirection = ['sh', '-c', `exec "$@" 2>>${path}/lost+found/log`, 'sh'];
  cluster.launchers.set('n1', volume.launcher);
  for (const id of loggers) cluster.launchers.set(id, [...volume.launcher, ...container, ...redirection]);
  const ask = (id: string, method: string, path: string, body?: unknown) =>
    askPlainly(cluster.url(id) + path, method, JSON.stringify(body), {});
  return { cluster, volume, ask };
}

/** Starts three Raft nodes and the clients of n1, which has this role. */
async function startCluster(role: string, context: TestContext, setup: Setup = {}) {
  const { cluster, volume, ask } = await planCluster(context, setup);
  const ports = await freePorts(IDS.length);
  const urls = IDS.map((id, i) => ({ http: cluster.url(id), etcd: `http://127.0.0.1:${ports[i]}` }));
  const run = (id: string) => cluster.run(id, '--etcd', `127.0.0.1:${ports[IDS.indexOf(id)]}`);
  for (const id of IDS) run(id);
  await Promise.all(IDS.map((id) => cluster.ready(id)));
  const to = role === 'leader' ? 'n1' : 'n2';
  await expect.poll(() => ask('n2', 'POST', '/leader', { to }), PATIENCE).toMatchObject({ status: 200 });
  const steady = await startSteadyClients(urls, TTL_SECONDS);
  return { cluster, volume, run, ask, steady, etcd: new EtcdClient(`http://127.0.0.1:${ports[0]}`) };
}

describe.runIf(SOAK).each(['follower', 'leader'])('a %s on a frozen file system', (role) => {
  it('lets its clients go, responds to probes, and catches up after the thaw', OPTIONS, async (context) => {
    const { cluster, volume, ask, steady } = await startCluster(role, context);
    // The node then also tries to write its ballast.
    rmSync(join(volume.path, 'ballast'));
    volume.freeze();
    // A new member makes it save the addresses.
    await cluster.join('n4', 'n2');

    await steady.awaitMoves();
    await steady.finish();
    expect(await ask('n1', 'GET', '/health')).toMatchObject({ status: 200 });
    expect(await ask('n1', 'GET', '/ready')).toMatchObject({ status: 503 });

    volume.thaw();
    await cluster.ready('n1');
  });

  describe('during a short freeze', () => {
    // A stall of the whole machine would make the freeze a long one.
    ignoreStalls();

    it('refuses no write', OPTIONS, async (context) => {
      const { volume, steady, etcd } = await startCluster(role, context);
      volume.freeze();
      const value = btoa('x'.repeat(50_000));
      const puts = Array.from({ length: 40 }, (_, i) =>
        etcd.call('kv/put', { key: btoa(`pods/${i}`), value }),
      );
      await sleep(2000);
      volume.thaw();

      expect((await Promise.all(puts)).filter((response) => 'code' in response)).toEqual([]);
      await steady.finish();
      expect(steady.clients.flatMap(({ errors }) => errors)).toEqual([]);
    });
  });

  for (const [place, container] of Object.entries({ 'on a host': [], 'in a container': CONTAINER }))
    it(`disconnects its clients and exits if its log blocks it ${place}`, OPTIONS, async (context) => {
      const setup = { loggers: ['n1'], container };
      const { cluster, volume, run, steady } = await startCluster(role, context, setup);
      volume.freeze();

      await steady.awaitMoves();
      await steady.finish();

      volume.thaw();
      await expect.poll(() => cluster.hasEnded('n1'), PATIENCE).toBe(true);
      run('n1');
      await cluster.ready('n1');
    });
});

it.runIf(SOAK)('no member exits if a freeze blocks all of them', OPTIONS, async (context) => {
  const { cluster, volume, steady } = await startCluster('leader', context, { loggers: IDS });
  await steady.finish();
  volume.freeze();
  // Each node warns of a stranger on its peer port.
  for (const id of IDS) fetch(`http://${cluster.peerAddress(id)}`).catch(() => {});
  await sleep(20_000);
  volume.thaw();

  await Promise.all(IDS.map((id) => cluster.ready(id)));
});

describe.runIf(SOAK)('a node of the conflict store on a frozen file system', () => {
  async function startFrozen(context: TestContext, setup: Setup = {}) {
    const { cluster, volume, ask } = await planCluster(context, setup);
    const run = (id: string) => cluster.run(id, '--workload', 'lww-kv');
    for (const id of IDS) run(id);
    await Promise.all(IDS.map((id) => cluster.ready(id)));
    expect(await ask('n1', 'PUT', '/kv/before', 1)).toMatchObject({ status: 200 });
    volume.freeze();
    return { cluster, volume, ask, run };
  }

  it('lets its clients go, responds to probes, and catches up after the thaw', OPTIONS, async (context) => {
    const { volume, ask } = await startFrozen(context);
    expect(await ask('n1', 'PUT', '/kv/open', 2)).toMatchObject({ status: 504 });
    expect(await ask('n1', 'GET', '/health')).toMatchObject({ status: 200 });
    expect(await ask('n1', 'GET', '/ready')).toMatchObject({ status: 503 });
    await expect
      .poll(() => ask('n2', 'PUT', '/kv/during?copies=2', 3), PATIENCE)
      .toMatchObject({ status: 200 });

    volume.thaw();
    await expect.poll(() => ask('n1', 'GET', '/kv/during'), PATIENCE).toMatchObject({ body: 3 });
  });

  describe('during a short freeze', () => {
    // A stall of the whole machine would make the freeze a long one.
    ignoreStalls();

    it('refuses no write', OPTIONS, async (context) => {
      const { volume, ask } = await startFrozen(context);
      const puts = Array.from({ length: 40 }, (_, i) => ask('n1', 'PUT', `/kv/${i}`, 'x'.repeat(50_000)));
      await sleep(2000);
      volume.thaw();

      // The freeze uses up the wait for a majority, so a write may get 202.
      expect((await Promise.all(puts)).filter(({ status }) => status !== 200 && status !== 202)).toEqual([]);
    });
  });

  it('disconnects its clients and exits if its log blocks it', OPTIONS, async (context) => {
    const { cluster, volume, ask, run } = await startFrozen(context, { loggers: ['n1'] });
    // The node logs that its disk hangs.
    await expect
      .poll(() => ask('n1', 'PUT', '/kv/open', 2).catch(() => 'disconnected'), PATIENCE)
      .toBe('disconnected');

    volume.thaw();
    await expect.poll(() => cluster.hasEnded('n1'), PATIENCE).toBe(true);
    run('n1');
    await cluster.ready('n1');
    expect(await ask('n1', 'GET', '/kv/before')).toMatchObject({ body: 1 });
  });
});
