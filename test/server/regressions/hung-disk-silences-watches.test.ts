/**
 * A leader whose disk hung handed over, could not store the new term, and applied nothing more. It knew a leader, so
 * its streams stayed open and missed every change.
 */
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DurableDisk } from '../../../src/core/storage/durable-disk.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { EtcdClient } from '../etcd/etcd-client.ts';
import { hang, loneNode } from '../lone-node.ts';
import { readText, sendPlainly } from '../plain-request.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000, interval: 250 };

it('a node that applies nothing ends its streams on both ports, until its disk responds again', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  const etcd = `127.0.0.1:${await freePorts(1)}`;
  const begin = vi.spyOn(DurableDisk.prototype, 'beginIncarnation');
  await cluster.run('n1', '--etcd', etcd);
  const disk = begin.mock.contexts.at(-1) as DurableDisk<unknown>;
  begin.mockRestore();
  await Promise.all([cluster.run('n2'), cluster.run('n3')]);
  await Promise.all(['n1', 'n2', 'n3'].map((id) => cluster.ready(id)));
  const succeed = (...request: Parameters<typeof cluster.ask>) =>
    expect.poll(() => cluster.ask(...request), PATIENCE).toMatchObject({ status: 200 });
  await succeed('n1', 'POST', '/leader', { to: 'n1' });
  const client = new EtcdClient(`http://${etcd}`);
  const watch = async () => {
    const stream = client.open('watch');
    stream.write({ create_request: { key: btoa('primary') } });
    await once(stream, 'data').catch(() => {});
    return stream.responses;
  };
  const responses = await watch();
  const events = await sendPlainly(`${cluster.url('n1')}/kv/primary`, {
    headers: { accept: 'text/event-stream' },
  });
  expect(events.statusCode).toBe(200);

  const heal = hang(disk);
  onTestFinished(heal);
  await succeed('n2', 'POST', '/leader', { to: 'n2' });
  await succeed('n2', 'PUT', '/kv/primary', 'db-2');
  const stalled = { code: 14, message: expect.stringContaining('n1 applies no committed entries') };
  await expect.poll(() => responses.slice(1), PATIENCE).toEqual([stalled]);
  expect(await watch()).toEqual([stalled]);
  expect(await readText(events)).not.toContain('db-2');
  await expect
    .poll(async () => (await cluster.ask('n3', 'GET', '/status')).body.warnings, PATIENCE)
    .toContainEqual(stalled.message);

  heal();
  await expect.poll(watch, PATIENCE).toMatchObject([{ created: true }]);
});

it('a node counts as stalled while an entry waits for a checkpoint that hangs', async () => {
  const { node, disk } = await loneNode(['n1']);
  await node.ready();
  const checkpoint = vi.spyOn(disk, 'checkpoint').mockImplementationOnce(() => {});
  const fitsHeap = vi.spyOn(node.keys.deletedBytes, 'fitsHeap').mockReturnValue(false);
  onTestFinished(() => {
    fitsHeap.mockRestore();
    for (const call of checkpoint.mock.calls.slice(0, 1)) disk.checkpoint(...call);
  });
  void node.request({ type: 'delete', key: 'a' }, 100);
  await expect.poll(() => node.status().isStalled, PATIENCE).toBe(true);
});
