/**
 * While one member of three cannot serve, its clients lose nothing, and none waits for ever. Each test has a ledger, a
 * lease, a lock and a watch, on gRPC and on HTTP. frozen-volume.test.ts does the same on a real frozen file system.
 */

import { connect } from 'node:http2';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine } from 'xstate';
import { DurableDisk } from '../../../src/core/storage/durable-disk.ts';
import { DiskSpace } from '../../../src/core/storage/files/disk-space.ts';
import { soakOnly } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { EtcdClient } from '../etcd/etcd-client.ts';
import { hang } from '../lone-node.ts';
import { readText, sendPlainly } from '../plain-request.ts';
import { PATIENCE, startSteadyClients } from './steady-client.ts';

ignoreStalls();

const IDS = ['n1', 'n2', 'n3'];
/** The machine may stall for a long time. The simulator checks that clients move within a short TTL. */
const TTL_SECONDS = 120;

/** Starts three nodes and the clients of n1, which has this role. */
async function startCluster(role: string) {
  const cluster = await EmbeddedCluster.plan(IDS, [createMachine({ id: 'order' })]);
  const ports = await freePorts(IDS.length);
  const hostOf = (id: string) => `127.0.0.1:${ports[IDS.indexOf(id)]}`;
  const run = (id: string) => cluster.run(id, '--etcd', hostOf(id));
  const begin = vi.spyOn(DurableDisk.prototype, 'beginIncarnation');
  await run('n1');
  const disk = begin.mock.contexts.at(-1) as DurableDisk<unknown>;
  begin.mockRestore();
  await Promise.all([run('n2'), run('n3')]);
  await Promise.all(IDS.map((id) => cluster.ready(id)));
  const succeed = (...request: Parameters<typeof cluster.ask>) =>
    expect.poll(() => cluster.ask(...request), PATIENCE).toMatchObject({ status: 200 });
  await succeed('n2', 'POST', '/leader', { to: role === 'leader' ? 'n1' : 'n2' });
  const urls = IDS.map((id) => ({ http: cluster.url(id), etcd: `http://${hostOf(id)}` }));
  const steady = await startSteadyClients(urls, TTL_SECONDS);
  return { cluster, run, succeed, disk, steady, etcd: new EtcdClient(`http://${hostOf('n1')}`) };
}

it.each(['follower', ...soakOnly('leader')])(
  'a removed %s ends its streams and refuses requests, until it is added again',
  async (role) => {
    const { cluster, succeed, steady, etcd } = await startCluster(role);
    await cluster.ask('n1', 'PUT', '/actors/order/1', {});
    const longPoll = cluster.ask('n1', 'GET', '/actors/order/1?wait=5m');
    const observed = etcd.open('election/observe').end({ name: btoa('election') });
    const body = JSON.stringify({ create_request: { key: btoa('unchanged') } });
    const gatewayWatch = await sendPlainly(`${etcd.url}/v3/watch`, { method: 'POST', body });
    await steady.awaitProgress();

    await succeed('n2', 'POST', '/members', { remove: ['n1'] });

    await steady.awaitMoves();
    const text = 'n1 is not a member of the cluster; add it, or ask another node';
    expect(await longPoll).toMatchObject({ status: 503 });
    await expect.poll(() => observed.responses, PATIENCE).toEqual([{ code: 14, message: text }]);
    expect(await readText(gatewayWatch)).toContain(text);
    const refusal = { status: 503, body: { text, applied: false } };
    expect(await cluster.ask('n1', 'PUT', '/kv/a', 1)).toMatchObject(refusal);
    expect(await cluster.ask('n1', 'GET', '/kv/a')).toMatchObject(refusal);
    expect(await cluster.ask('n1', 'GET', '/actors/order/1')).toMatchObject(refusal);
    expect(await cluster.ask('n1', 'GET', '/members?local=true')).toMatchObject({ status: 200 });
    for (const path of ['kv/put', 'cluster/member/list']) {
      expect(await etcd.post(path, { key: btoa('a') })).toEqual({ status: 503, code: 14, message: text });
      expect(await etcd.call(path, {})).toMatchObject({ code: 14 });
    }
    // A client with several endpoints avoids only those to which it has no connection.
    await new Promise((closed) =>
      connect(etcd.url)
        .on('error', () => {})
        .on('close', closed),
    );
    await steady.finish();

    await succeed('n2', 'POST', '/members', { learners: ['n1'] });
    await expect.poll(() => etcd.call('kv/put', { key: btoa('a') }), PATIENCE).toHaveProperty('header');
  },
);

// minority.test.ts has the same fault in the gate.
it.each(soakOnly('follower', 'leader'))(
  'a %s with a full disk does not call the cluster full, even after a restart',
  async (role) => {
    const { measure } = DiskSpace.prototype;
    const spy = vi.spyOn(DiskSpace.prototype, 'measure');
    onTestFinished(() => spy.mockRestore());
    const { cluster, run, steady, etcd } = await startCluster(role);
    // n1 has started before the others, and alone it restarts.
    const others = new Set(spy.mock.contexts.filter((space) => space !== spy.mock.contexts[0]));
    spy.mockImplementation(function (this: DiskSpace, ...sizes) {
      const use = measure.apply(this, sizes);
      return others.has(this) ? use : { ...use, headroomBytes: 0, isFull: true };
    });
    await expect.poll(() => cluster.log('n1'), PATIENCE).toContain('the disk of n1 is almost full');
    await steady.awaitProgress();

    await cluster.stopAbruptly('n1');
    await run('n1');
    cluster.isolate('n1');
    const put = etcd.post('kv/put', { key: btoa('a') });
    expect(await etcd.post('maintenance/alarm', {})).not.toHaveProperty('alarms');
    cluster.heal();

    expect([undefined, 14]).toContain((await put).code);
    await steady.finish();
  },
);

// hung-disk-silences-watches.test.ts has the same fault in the gate.
for (const role of soakOnly('follower', 'leader'))
  it(`a ${role} whose disk hangs lets its clients go`, { timeout: 300_000 }, async () => {
    const { disk, steady } = await startCluster(role);
    onTestFinished(hang(disk));
    await steady.awaitMoves();
    await steady.finish();
  });
