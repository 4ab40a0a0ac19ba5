import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Cluster } from '../../../src/client/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

ignoreStalls();

const STORES = { raft: [], conflict: ['--workload', 'lww-kv', '--mode', 'vv'] };

/** Runs the server of examples/shop in this process, and returns the URL of a cart. */
async function startShop(store: keyof typeof STORES): Promise<string> {
  const nodes = await EmbeddedCluster.start(['n1'], ...STORES[store]);
  const code = readFileSync('examples/shop/shop.mjs', 'utf8')
    .replace('actorum/client', new URL('../../../src/client/index.ts', import.meta.url).href)
    .replace("'http://127.0.0.1:7080'", `'${nodes.url('n1')}', { deadlineMs: 60_000 }`)
    .replace('process.argv[2]', `'${store}'`)
    .replace('const cluster', 'export $&')
    .replace('createServer(', 'export const server = $&')
    .replace('3000', '0');
  copyFileSync('examples/shop/cart.mjs', join(nodes.directory, 'cart.mjs'));
  writeFileSync(join(nodes.directory, 'shop.mjs'), code);
  const { server, cluster }: { server: Server; cluster: Cluster } = await import(
    join(nodes.directory, 'shop.mjs')
  );
  onTestFinished(() => {
    server.close().closeAllConnections();
    cluster.close();
  });
  if (!server.listening) await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/ann`;
}

it.each(['raft', 'conflict'] as const)(
  'on %s, a slow read does not replace the cookie of a write',
  async (store) => {
    const url = await startShop(store);
    let cookie = '';
    const send = (method: string, item = '') => fetch(`${url}/${item}`, { method, headers: { cookie } });
    const receive = (response: Response) => {
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
      return response.json();
    };
    const items: string[] = [];
    // A visitor without a cookie, one with a malformed cookie, and one with that of a write.
    for (const earlier of ['', 'seen=%', null]) {
      cookie = earlier ?? cookie;
      const before = cookie;
      const slowRead = await send('GET');
      items.push(`item-${items.length}`);
      expect(await receive(await send('PUT', items.at(-1)))).toEqual(items);
      const written = cookie;
      await receive(slowRead);
      expect(written).not.toBe(before);
      expect(cookie).toBe(written);
      expect(await receive(await send('GET'))).toEqual(items);
    }
  },
);
