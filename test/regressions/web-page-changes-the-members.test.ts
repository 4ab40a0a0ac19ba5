import { once } from 'node:events';
import { request } from 'node:http';
import { createServer } from 'node:net';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { ProcessCluster } from '../end-to-end/cluster.ts';

/**
 * Found by a review. A node listened with `--listen 127.0.0.1:PORT`. A web page in a browser on the same
 * machine sent a cross-site POST to that port, and removed a member of the cluster.
 *
 * Cause: the node ignored the lines of the HTTP header, because they are not JSON. The body is JSON, so the
 * node executed it.
 */

const cluster = new ProcessCluster(['n1', 'n2', 'n3'], [], (name) =>
  name === 'n1' ? ['--listen', `127.0.0.1:${port}`] : [],
);
let port = 0;

beforeAll(async () => {
  // Otherwise the node would create a token file in the user's home directory.
  vi.stubEnv('ACTORUM_TOKEN', 'secret');
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  port = (probe.address() as { port: number }).port;
  probe.close();
  await once(probe, 'close');
  await cluster.startAll();
  await cluster.until('c1', 'n1', { type: 'write', key: 'x', value: 1 }, ({ type }) => type === 'write_ok');
});
afterAll(() => {
  cluster.killAll();
  vi.unstubAllEnvs();
});

/** Sends what `fetch(url, { method: 'POST', mode: 'no-cors', body })` sends from a page of another site. */
function postFromAnotherSite(body: string): Promise<void> {
  const headers = { origin: 'http://elsewhere.example', 'content-type': 'text/plain' };
  const post = request({ host: '127.0.0.1', port, method: 'POST', path: '/', headers });
  return new Promise((resolve) => {
    // The reply is not HTTP.
    post.on('error', () => {});
    post.on('close', resolve).end(body);
  });
}

it('a POST of a web page does not change the members', async () => {
  const order = { type: 'change_members', msg_id: 1, remove: ['n3'] };
  await postFromAnotherSite(`\n${JSON.stringify({ src: 'page', dest: 'n1', body: order })}\n`);
  const { voters } = await cluster.until(
    'c1',
    'n1',
    { type: 'members' },
    ({ type }) => type === 'members_ok',
  );
  expect(voters).toEqual(['n1', 'n2', 'n3']);
});
