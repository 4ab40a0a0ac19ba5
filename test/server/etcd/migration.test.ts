import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { backUpEtcd } from '../../../src/server/etcd/migration.ts';
import { runCommand } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { EtcdClient, type Message } from './etcd-client.ts';
import { startRealEtcd } from './real-etcd.ts';

ignoreStalls();

const ALL = { key: btoa('\0'), range_end: btoa('\0') };
const LEASES = ['-5', '7', '9223372036854775807'];

const put = (client: EtcdClient, key: string, value = '', lease = '0') =>
  client.call('kv/put', { key: btoa(key), value: btoa(value), lease });

async function startBoth() {
  const address = `127.0.0.1:${await freePorts(1)}`;
  const cluster = await EmbeddedCluster.start(['n1'], '--etcd', address);
  const { directory } = cluster;
  return {
    directory,
    file: join(directory, 'backup'),
    http: cluster.url('n1'),
    node: new EtcdClient(`http://${address}`),
    etcd: new EtcdClient(`http://${await startRealEtcd(directory, '--max-request-bytes=3000000')}`),
  };
}

/** Writes keys of each kind, and a lock whose queue is not in the order of its keys. The last lease has no key. */
async function fill(client: EtcdClient) {
  for (const ID of LEASES) await client.call('lease/grant', { ID, TTL: 600 });
  await put(client, 'job/7', 'holder', '7');
  await put(client, 'job/-5', 'waiter', '-5');
  await put(client, 'job/7', 'still the holder', '7');
  await put(client, '\0');
  await put(client, '\xff\xfe', '\0\x80');
  await put(client, 'caf\xc3\xa9', '{"n": 1.0}');
  await put(client, 'k'.repeat(8192), '\xef\xbb\xbftext');
}

async function expectLeasesAndLock(client: EtcdClient) {
  for (const ID of LEASES)
    expect(await client.call('lease/timetolive', { ID })).toMatchObject({ grantedTTL: '600' });
  const findHolder = async () => atob((await client.call('election/leader', { name: btoa('job') })).kv.key);
  expect(await findHolder()).toBe('job/7');
  await client.call('lease/revoke', { ID: '7' });
  expect(await findHolder()).toBe('job/-5');
}

describe.skipIf(!isInstalled('etcd'))('a migration', () => {
  it('from etcd lists the keys that exceed the limits, and otherwise keeps bytes, revisions and leases', async () => {
    const { etcd, node, http, file, directory } = await startBoth();
    await fill(etcd);
    await put(etcd, 'large', '\x80'.repeat(1_600_000));
    await put(etcd, 'long'.padEnd(8193, '!'));
    const files = readdirSync(directory);
    expect(await runCommand(backupCommand, [etcd.url, file])).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/2 keys.*"large": its value has 1600000.*"long!.*name has 8193/s),
    });
    expect(readdirSync(directory)).toEqual(files);

    await etcd.call('kv/deleterange', { key: btoa('l'), range_end: btoa('m') });
    await etcd.post('auth/user/add', { name: 'ann', options: { no_password: true } });
    for (let batch = 0; batch < 8; batch += 1) {
      const success = Array.from({ length: 128 }, (_, n) => ({
        request_put: { key: btoa(`${batch}/${n}`) },
      }));
      await etcd.call('kv/txn', { success });
    }
    expect((await runCommand(backupCommand, [etcd.url, file])).stderr).toContain('users (ann)');
    expect(await runCommand(restoreCommand, [http, file])).toMatchObject({ status: 0 });
    const [before, after] = await Promise.all([etcd, node].map((client) => client.call('kv/range', ALL)));
    expect(after.kvs).toEqual(before.kvs);
    expect(Number(after.header.revision)).toBeGreaterThan(Number(before.header.revision));
    expect(Number(after.header.revision)).toBeLessThan(1e14);
    await expectLeasesAndLock(node);
  });

  it('from an etcd that is receiving writes copies one revision, without the keys of an expired lease', async () => {
    const { directory } = await EmbeddedCluster.plan(['n1']);
    const etcd = new EtcdClient(`http://${await startRealEtcd(directory)}`);
    await fill(etcd);
    const warnings: string[] = [];
    const backup = backUpEtcd({ url: etcd.url }, (warning) => warnings.push(warning));
    await backup.next();
    await put(etcd, 'job/late');
    await etcd.call('lease/revoke', { ID: '7' });
    let text = '';
    for await (const chunk of backup) text += chunk;
    expect(text.match(/job\/[^"]+/g)).toEqual(['job/-5']);
    expect(warnings).toEqual([expect.stringContaining('stop its clients')]);
  });

  it('to etcd needs an empty etcd with a higher revision, and keeps bytes, leases and the queue of a lock', async () => {
    const { etcd, node, http, file } = await startBoth();
    await fill(node);
    expect(await runCommand(backupCommand, [node.url, file])).toMatchObject({
      status: 1,
      stderr: expect.stringContaining("use the node's HTTP URL"),
    });
    await runCommand(backupCommand, [http, file]);
    const restore = () => runCommand(restoreCommand, [etcd.url, file]);
    const [, bump] = /--bump-revision (\d+).*nothing is restored/.exec((await restore()).stderr) ?? [];
    await Promise.all(Array.from({ length: Number(bump) }, () => put(etcd, 'other')));
    expect((await restore()).stderr).toContain('etcd has keys or leases');
    await etcd.call('kv/deleterange', ALL);
    expect(await restore()).toMatchObject({ status: 0 });
    const list = async (client: EtcdClient) =>
      (await client.call('kv/range', ALL)).kvs.map(({ key, value, lease }: Message) => ({
        key,
        value,
        lease,
      }));
    expect(await list(etcd)).toEqual(await list(node));
    await expectLeasesAndLock(etcd);
  });
});
