/** A proxy on the node's machine replaced `Host`, so the node took its visitors for local clients. */
import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type NodeOptions, startNode } from '../../../src/server/index.ts';
import { NGINX, startNginx } from '../../support/nginx.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { makeFolder } from '../conflict-nodes.ts';
import { writeTemporary } from '../http/guarded-node.ts';
import { readText, sendPlainly } from '../plain-request.ts';

ignoreStalls();

async function start(options: NodeOptions = {}): Promise<string> {
  const node = await startNode({
    http: '127.0.0.1:0',
    dataDir: makeFolder(),
    logLevel: 'silent',
    ...options,
  });
  onTestFinished(() => node.stop());
  return node.url;
}

async function ask(url: string, headers = {}, method = 'GET', body?: string) {
  const response = await sendPlainly(url, { method, body, headers: { connection: 'close', ...headers } });
  return { status: response.statusCode, text: await readText(response) };
}

const REFUSED = { status: 403, text: expect.stringContaining('come through a proxy') };

it('refuses each sign of a proxy, also on the etcd port, and serves local clients', async () => {
  const [port] = await freePorts(1);
  const url = await start({ etcd: `127.0.0.1:${port}` });
  const range = (headers: object) =>
    ask(`http://127.0.0.1:${port}/v3/kv/range`, headers, 'POST', '{"key":"YQ=="}');
  const names = ['Forwarded', 'Via', 'X-Forwarded-For', 'X-Forwarded-Proto', 'X-Real-IP', 'CF-Connecting-IP'];
  const hosts = ['192.0.2.1', '[2001:db8::1]:80'];
  for (const headers of [...names.map((name) => ({ [name]: 'x' })), ...hosts.map((host) => ({ host }))]) {
    expect([await ask(`${url}/backup`, headers), await range(headers)]).toEqual([REFUSED, REFUSED]);
    for (const probe of [`${url}/health`, `${url}/ready?client=a`, `http://127.0.0.1:${port}/health`])
      expect((await ask(probe, headers)).status).toBe(200);
  }
  for (const host of [
    'localhost:8080',
    '127.0.1.1',
    '[::1]:7070',
    '0.0.0.0:7070',
    '[::ffff:7f00:1]',
    'laptop',
  ]) {
    const headers = { host, traceparent: 'x', 'x-request-id': '1' };
    expect([(await ask(`${url}/kv`, headers)).status, (await range(headers)).status]).toEqual([200, 200]);
  }
});

describe.runIf(NGINX).each([
  ['a plain proxy_pass', 'location / { proxy_pass http://127.0.0.1:7070; }'],
  ["the guide's configuration", /```nginx\n([^`]+)/.exec(readFileSync('docs/access.md', 'utf8'))![1]!],
])('behind nginx with %s', (_, location) => {
  it.each<[string, () => NodeOptions, number]>([
    ['no credentials', () => ({}), 403],
    ['no credentials on the conflict store', () => ({ workload: 'lww-kv' }), 403],
    ['tokens', () => ({ tokenFile: writeTemporary('secret write') }), 200],
    ['a hook', () => ({ authorize: () => true }), 200],
    ['insecure', () => ({ insecure: true }), 200],
  ])('a node with %s serves or refuses a visitor', async (_name, getOptions, expected) => {
    const url = await start(getOptions());
    const [port] = await freePorts(1);
    const proxy = `http://127.0.0.1:${port}`;
    await using _nginx = startNginx(
      `server { listen 127.0.0.1:${port}; ${location.replace('http://127.0.0.1:7070', url)} location = /ready { proxy_pass ${url}; } }`,
    );
    await expect.poll(() => ask(`${proxy}/ready`)).toMatchObject({ status: 200 });
    const token = { authorization: 'Bearer secret' };
    await ask(`${url}/kv/card`, token, 'PUT', '1');
    expect((await ask(`${proxy}/kv/card`, token)).status).toBe(expected);
    expect((await ask(`${proxy}/kv/card`, token, 'DELETE')).status).toBe(expected);
    expect((await ask(`${url}/kv/card`, token)).status).toBe(expected === 200 ? 404 : 200);
  });
});
