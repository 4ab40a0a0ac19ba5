import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { serveCommand } from '../../src/server/cli/serve.ts';
import { BUNDLE } from '../end-to-end/node-process.ts';
import { SOAK } from '../support/more.ts';
import { EmbeddedCluster } from './embedded-cluster.ts';
import { leaderOf, ServedCluster } from './served-cluster.ts';

let cluster: ServedCluster | null = null;

afterEach(async () => {
  await cluster?.end();
  cluster = null;
});

type Answer = { readonly status: number; readonly body: unknown; readonly index: string | null };

/** Sends a request again only if the node has kept it for its whole deadline, as during a long election. */
async function send(url: string, method = 'GET', value?: unknown, headers = {}): Promise<Answer> {
  const body = value === undefined ? null : JSON.stringify(value);
  const answer = await fetch(url, { method, body, headers });
  const text = await answer.text();
  if (answer.status >= 503 && /within \d+ ms/.test(text)) return send(url, method, value, headers);
  const index = answer.headers.get('actorum-index');
  return { status: answer.status, body: text === '' ? null : JSON.parse(text), index };
}

describe('actorum serve', () => {
  it.runIf(SOAK)(
    'is durable with only addresses and a directory as options, and a second node on its port exits',
    async () => {
      cluster = await ServedCluster.start(['n1']);
      const key = `${cluster.url('n1')}/kv/greeting`;
      expect((await send(key, 'PUT', 'hello')).status).toBe(200);
      await cluster.stop('n1', 'SIGKILL');
      cluster.run('n1');
      await cluster.ready('n1');
      expect((await send(key)).body).toBe('hello');
      expect(cluster.output('n1')).toContain(`curl ${key}`);
      const { host } = new URL(cluster.url('n1'));
      const args = ['serve', '--http', host, '--data-dir', join(cluster.directory, 'other')];
      const { status, stderr } = spawnSync(process.execPath, [BUNDLE, ...args], { encoding: 'utf8' });
      expect([status, stderr]).toEqual([2, expect.stringContaining('EADDRINUSE')]);
    },
  );

  it.runIf(SOAK)(
    'serves every key through every node, survives the loss of one, and hands its leadership over before it stops',
    async () => {
      // A busy machine must not replace the leader before the test stops it.
      const timing = ['--election-timeout-ms', '3000'];
      cluster = await ServedCluster.start(['n1', 'n2', 'n3'], ...timing);
      const [first, second, third] = cluster.urls as [string, string, string];
      const { index } = await send(`${first}/kv/a`, 'PUT', { b: [1] });
      expect((await send(`${second}/kv/a`)).body).toEqual({ b: [1] });
      expect((await send(`${third}/kv/a`, 'GET', undefined, { 'actorum-index': index })).body).toEqual({
        b: [1],
      });
      const { body } = await send(`${first}/members`);
      const { leader } = body as { readonly leader: string };
      await cluster.stop(leader, 'SIGKILL');
      const left = ['n1', 'n2', 'n3'].filter((id) => id !== leader);
      for (const id of left) {
        // Requests wait for the next leader.
        expect((await send(`${cluster.url(id)}/kv/${id}`, 'PUT', id)).status).toBe(200);
      }
      cluster.run(leader, ...timing);
      await cluster.ready(leader);
      expect((await send(`${cluster.url(leader)}/kv/${left[0]}`)).body).toBe(left[0]);

      const next = ((await send(`${first}/members`)).body as { readonly leader: string }).leader;
      expect(await cluster.stop(next)).toBe(0);
      expect(cluster.output(next)).toMatch(/finishing(?:.|\n)* leads, term/);
      const other = next === 'n1' ? 'n2' : 'n1';
      expect((await send(`${cluster.url(other)}/kv/a`, 'PUT', 1)).status).toBe(200);
    },
  );

  it('hands its leadership over before it stops', async () => {
    const ids = ['n1', 'n2', 'n3'];
    const nodes = await EmbeddedCluster.start(ids, '--election-timeout-ms', '3000');
    const leader = await leaderOf(ids.map((id) => nodes.url(id)));
    await nodes.stop(leader);
    const leaders = nodes.log(leader).match(/\S+(?= leads, term)/g);
    expect(ids.filter((id) => id !== leader)).toContain(leaders?.at(-1));
  });

  it.runIf(SOAK)('joins a running cluster with one command, and becomes a voter', async () => {
    cluster = await ServedCluster.start(['n1']);
    await send(`${cluster.url('n1')}/kv/a`, 'PUT', 1);
    await cluster.join('n2', 'n1');
    await cluster.ready('n2');
    await cluster.join('n3', 'n2');
    await cluster.ready('n3');
    for (;;) {
      const { body } = await send(`${cluster.url('n3')}/members`);
      const { voters } = body as { readonly voters: readonly string[] };
      if (voters?.length === 3) break;
    }
    // The first node is gone with its disk, and so is every address that was on a command line.
    await cluster.stop('n1', 'SIGKILL');
    rmSync(join(cluster.directory, 'n1'), { recursive: true });
    await cluster.stop('n2', 'SIGKILL');
    cluster.run('n2', '--join', cluster.url('n1'));
    await cluster.ready('n2');
    expect((await send(`${cluster.url('n2')}/kv/a`)).body).toBe(1);
  });

  it.each([
    [
      ['--http', '0.0.0.0:7070'],
      '--http 0.0.0.0 is open to other machines, and there is no TLS; add --tls-cert',
    ],
    [['--id', 'a b'], '--id is "a b"; it takes 1 to 64 letters'],
    [['--cluster', 'n2=10.0.0.1:1'], '--cluster does not name n1; start this node with one of its names'],
    [
      ['--cluster', 'n1=nowhere'],
      '--cluster has "n1" at "nowhere"; each node needs a name, a host and a port',
    ],
    [['--cluster', 'n1=1.1.1.1:1', '--join', 'http://a'], '--join and --cluster are mutually exclusive'],
    [
      ['--tls-cert', 'a.pem'],
      '--tls-key is missing; it takes a PEM file: certificate, key and CA belong together',
    ],
    [['--config', '/nowhere.json'], '--config /nowhere.json: ENOENT'],
  ])('refuses %j', async (args, text) => {
    const { message, hint } = await serveCommand(args).catch((error) => error);
    expect(`${message}; ${hint}`).toContain(text);
    expect(message + hint).not.toContain('\n');
  });
});
