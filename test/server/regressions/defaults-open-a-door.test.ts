/** A node that strangers could reach relied on options that its operator had to remember. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type NodeOptions, startNode } from '../../../src/server/index.ts';
import { parseUrl } from '../../../src/server/stores/postgres/url.ts';
import { createAuthority } from '../../support/certificates.ts';
import { freePorts } from '../../support/ports.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { makeFolder } from '../conflict-nodes.ts';

ignoreStalls();

async function start(options: NodeOptions) {
  const node = await startNode({ http: '127.0.0.1:0', logLevel: 'silent', ...options });
  onTestFinished(() => node.stop());
  return node;
}

function writeTokens(): string {
  const file = join(makeFolder(), 'tokens');
  writeFileSync(file, `${'5a'.repeat(32)} admin\n`, { mode: 0o600 });
  return file;
}

describe('a mounted node', () => {
  const backup = () => new Request('http://localhost/backup');

  it('needs a hook, tokens or insecure', async () => {
    const dataDir = makeFolder();
    const open = await start({ dataDir });
    expect(() => open.handler('/api')).toThrow('give startNode an authorize hook');
    const refusal = await open.fetch(backup());
    expect([refusal.status, await refusal.text()]).toEqual([403, expect.stringContaining('insecure: true')]);
    const statuses = [];
    for (const options of [{ authorize: () => true }, { tokenFile: writeTokens() }, { insecure: true }]) {
      const node = await start({ dataDir, ...options });
      node.handler('/api');
      const response = await node.fetch(backup());
      await response.text();
      statuses.push(response.status);
    }
    expect(statuses).toEqual([200, 401, 200]);
  });

  it('refuses requests after a hot reload has removed its hook', async () => {
    const dataDir = makeFolder();
    const [port] = await freePorts(1);
    const node = await start({ dataDir, authorize: () => true });
    const server = createServer(node.handler()).listen(port, '127.0.0.1');
    onTestFinished(() => void server.close());
    await start({ dataDir });
    expect((await fetch(`http://127.0.0.1:${port}/backup`)).status).toBe(403);
  });
});

describe.each([{}, { workload: 'lww-kv' } as const])('a node beyond loopback with %j', (store) => {
  it('opens its default directory, but does not create it', async () => {
    const [folder, before] = [makeFolder(), process.cwd()];
    process.chdir(folder);
    onTestFinished(() => process.chdir(before));
    const options = { ...store, listen: '0.0.0.0:0', insecure: true };
    await expect(start(options)).rejects.toThrow('name its directory with dataDir');
    expect(readdirSync(folder)).toEqual([]);
    await (await start({ ...options, dataDir: 'named' })).stop();
    mkdirSync('actorum-data/n1', { recursive: true });
    await (await start(options)).stop();
    expect(readdirSync('actorum-data/n1')).toContain('data.mdb');
  });
});

it.runIf(isInstalled('openssl'))(
  'a public HTTP address needs a hook, tokens or insecure besides TLS',
  async () => {
    const folder = makeFolder();
    const tls = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') };
    for (const [name, pem] of Object.entries(createAuthority()('n1'))) writeFileSync(join(folder, name), pem);
    const options = { dataDir: makeFolder(), http: '0.0.0.0:0', tls };
    await expect(start(options)).rejects.toThrow('TLS alone lets every client read and write');
    await start({ ...options, tokenFile: writeTokens() });
  },
);

it.each([
  ['db.example.com/shop', [[true, false]]],
  ['127.0.0.1,db.example.com/shop', [[false], [true, false]]],
  ['/shop?host=/run/postgresql', [[false]]],
  ['db.example.com/shop?sslmode=disable', [[false]]],
  ['db.example.com/shop?ssl=true', [[true]]],
])('a worker tries TLS first if it leaves this machine for postgres://%s', (rest, attempts) => {
  const hosts = parseUrl(`postgres://${rest}`, 'store');
  expect(hosts.map((configs) => configs.map((config) => Boolean(config?.ssl)))).toEqual(attempts);
});
