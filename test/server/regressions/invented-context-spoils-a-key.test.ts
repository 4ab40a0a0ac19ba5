// A context had only a checksum, which any client could compute. A node stored the invented writers of such a context.
// No merge removed them, the key's tombstone stayed for good, and each read compared all pairs of them.

import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { ClusterMetadata } from '../../../src/core/replica/gossip/cluster-metadata.ts';
import { formatLanes, hashItem } from '../../../src/core/replica/gossip/digest-trie.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { readText, sendPlainly } from '../plain-request.ts';

ignoreStalls();

const VV = ['--workload', 'lww-kv', '--mode', 'vv'];

/** Builds a context with a correct checksum, and the signature of a real one. */
function invent(
  real: string,
  key: string,
  vector = Array.from({ length: 100 }, (_, i) => [`n1@x${i}/*`, 5]),
): string {
  const encoded = Buffer.from(JSON.stringify(vector)).toString('base64url');
  const [realVector, realChecksum, ...signature] = real.split('.');
  const computeChecksum = (text = '') => formatLanes(hashItem(key, `${text} actorum`));
  expect(computeChecksum(realVector)).toBe(realChecksum);
  return [encoded, computeChecksum(encoded), ...signature].join('.');
}

it('an invented context is refused, and leaves no trace', async () => {
  const cluster = await EmbeddedCluster.start(['n1'], ...VV);
  const { context } = (await cluster.ask('n1', 'PUT', '/kv/cart', 1)).body as { context: string };
  const before = await cluster.ask('n1', 'GET', '/registers/cart');
  const invented = invent(context, 'cart');
  for (const forged of [invented, invented.replace(/\w+(?=\.[^.]+$)/, 'unknown')])
    for (const method of ['PUT', 'DELETE'])
      expect(
        await cluster.ask('n1', method, '/kv/cart', method === 'PUT' ? 2 : undefined, {
          'actorum-context': forged,
        }),
      ).toMatchObject({
        status: 400,
        body: { applied: false, text: expect.stringContaining('read the key again') },
      });
  const call = {
    method: 'PUT',
    path: '/kv/cart',
    body: '2',
    headers: { 'actorum-context': 'A'.repeat(20_000) },
  };
  expect((await cluster.ask('n1', 'POST', '/batch', [call])).body).toMatchObject([
    { status: 400, body: { text: expect.stringContaining('has 20000 bytes, and the limit is 16384') } },
  ]);
  expect((await cluster.ask('n1', 'GET', '/registers/cart')).body).toEqual(before.body);
});

it('a node that trusts contexts limits their writers', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  await cluster.run('n1', ...VV);
  const { context } = (await cluster.ask('n1', 'PUT', '/kv/cart', 1)).body as { context: string };
  const calls = Array.from({ length: 26 }, (_, call) => {
    const vector = Array.from({ length: 40 }, (_, i) => [`x${call}y${i}`, 5]);
    const unverifiable = invent(context, 'cart', vector).replace(/\w+(?=\.[^.]+$)/, 'unknown');
    return { method: 'DELETE', path: '/kv/cart', headers: { 'actorum-context': unverifiable } };
  });
  const { body } = await cluster.ask('n1', 'POST', '/batch', calls);
  expect(body[0].status).toBe(202);
  expect(body.at(-1).body.text).toContain('the limit is 1000');
});

it('a member that has not met a replaced node sends its clients on, and accepts them afterwards', async () => {
  const ids = ['n1', 'n2'];
  const cluster = await EmbeddedCluster.start(ids, ...VV);
  await Promise.all(ids.map((id) => cluster.stop(id)));
  rmSync(join(cluster.directory, 'n1'), { recursive: true });
  await cluster.run('n1', ...VV);
  const client = connect(cluster.url('n1'), { deadlineMs: 60_000, timeoutMs: 60_000 });
  const { context = '' } = await client.put('cart', 'old').finally(() => client.close());
  const signed = { 'actorum-context': context, 'actorum-session': client.token };
  await cluster.stop('n1');
  await cluster.run('n2', ...VV);
  for (const [name, value] of Object.entries(signed))
    expect((await cluster.ask('n2', 'PUT', '/kv/cart', 'new', { [name]: value })).status).toBe(503);
  await cluster.run('n1', ...VV);
  await cluster.ready('n1');
  expect((await cluster.ask('n2', 'PUT', '/kv/cart', 'new', signed)).status).toBe(200);
  expect((await cluster.ask('n2', 'GET', '/kv/cart')).body.values).toEqual(['new']);
});

it('signatures stay valid after a replaced disk, a restore and new tokens', async () => {
  const ids = ['n1', 'n2'];
  const cluster = await EmbeddedCluster.plan(ids);
  const pathOf = (name: string) => join(cluster.directory, name);
  let token = '';
  const start = async (names: string[], newToken = token) => {
    token = newToken;
    writeFileSync(pathOf('tokens'), `${token} admin\n`, { mode: 0o600 });
    await Promise.all(names.map((id) => cluster.run(id, ...VV, '--token-file', pathOf('tokens'))));
  };
  const awaitReady = () => Promise.all(ids.map((id) => cluster.ready(id)));
  const stopAll = () => Promise.all(ids.map((id) => cluster.stop(id)));
  const ask = (id: string, method: string, path: string, body?: unknown, headers = {}) =>
    cluster.ask(id, method, path, body, { ...headers, authorization: `Bearer ${token}` });

  await start(ids, 'first-0123456789abcdef');
  await awaitReady();
  const client = connect(cluster.url('n2'), { token, deadlineMs: 60_000, timeoutMs: 60_000 });
  const { context = '' } = await client.put('cart', 'old', { copies: 2 }).finally(() => client.close());
  const signed = { 'actorum-context': context, 'actorum-session': client.token };
  await stopAll();
  cpSync(pathOf('n2'), pathOf('copy'), { recursive: true });

  // n1 has created the key. With an empty disk and no peer, it can verify nothing.
  rmSync(pathOf('n1'), { recursive: true });
  await start(['n1'], 'second-0123456789abcdef');
  for (const [name, value] of Object.entries(signed))
    expect(await ask('n1', 'PUT', '/kv/cart', 'new', { [name]: value })).toMatchObject({
      status: 503,
      body: { applied: false },
    });
  const { context: early } = (await ask('n1', 'PUT', '/kv/early', 'old')).body as { context: string };
  await cluster.stop('n1');
  await start(ids);
  await awaitReady();
  expect((await ask('n2', 'PUT', '/kv/early', 'new', { 'actorum-context': early })).status).toBe(200);
  expect((await ask('n1', 'PUT', '/kv/cart', 'new', signed)).status).toBe(200);
  const { context: late } = (await ask('n1', 'GET', '/kv/cart')).body as { context: string };
  await stopAll();

  // The whole cluster returns to the copy.
  for (const id of ids) rmSync(pathOf(id), { recursive: true });
  cpSync(pathOf('copy'), pathOf('n2'), { recursive: true });
  await start(ids);
  await awaitReady();
  for (const id of ids)
    for (const headers of [signed, { 'actorum-context': late }])
      expect((await ask(id, 'PUT', '/kv/cart', id, headers)).status).toBe(200);
});

it('no response, trace or log shows a signing key', async () => {
  const addSigningKey = vi.spyOn(ClusterMetadata.prototype, 'addSigningKey');
  onTestFinished(() => addSigningKey.mockRestore());
  const cluster = await EmbeddedCluster.plan(['n1', 'n2']);
  await cluster.run('n1', ...VV);
  const trace = readText(await sendPlainly(`${cluster.url('n1')}/trace`), (text) =>
    text.includes('last-key'),
  );
  await cluster.run('n2', ...VV);
  await cluster.ready('n2');
  await cluster.ask('n1', 'PUT', '/kv/last-key', 1);
  const texts = [await trace, cluster.log('n1'), cluster.log('n2')];
  expect(texts[0]).toContain('gossip.hello');
  for (const path of ['/status', '/metrics', '/members', '/ready', '/kv', '/registers/last-key'])
    texts.push(await readText(await sendPlainly(cluster.url('n1') + path)));
  const [, secret] = addSigningKey.mock.calls[0]!;
  expect(texts.filter((text) => text.includes(secret))).toEqual([]);
});
