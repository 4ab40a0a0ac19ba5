import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Resvg } from '@resvg/resvg-js';
import { createInspector } from '@statelyai/inspect';
import { parseEDNString } from 'edn-data';
import elk from 'elkjs/lib/elk.bundled.js';
import type { ElkNode } from 'elkjs/lib/elk-api.js';
import { open } from 'lmdb';
import pg from 'pg';
import { collectDefaultMetrics, Registry } from 'prom-client';
import { describe, expect, it, onTestFinished, vi } from 'vitest';

/**
 * Behaviour of the installed libraries that our code works around. No code of ours runs here. If a test fails after an
 * upgrade, its workaround in the named file can go.
 */

describe('edn-data, in src/tools/histories/records.ts', () => {
  it('accepts a wrong bracket', () => {
    expect(parseEDNString('[[1)]')).toEqual([{ list: [1] }]);
  });

  it('rounds a 64-bit integer', () => {
    expect(parseEDNString('[9007199254740993]')).toEqual([2 ** 53]);
  });

  it('joins a character literal with the token that touches it', () => {
    expect(parseEDNString('[\\(a]')).toEqual([{ char: '(a' }]);
  });
});

describe('pg, in src/server/stores/postgres/url.ts', () => {
  const createClient = (rest: string) => new pg.Client(`postgres://ann@localhost${rest}uselibpqcompat=true`);

  it('ignores the parameter dbname', () => {
    expect(createClient('/other?dbname=shop&').database).toBe('other');
  });

  it('does not decode the name of the database', () => {
    expect(createClient('/a%26b?').database).toBe('a%26b');
  });

  it('reads sslrootcert=system as a file', () => {
    expect(() => createClient('/shop?sslmode=verify-full&sslrootcert=system&')).toThrow(/ENOENT/);
  });
});

it('pg, in src/server/stores/postgres/host.ts, leaves the socket open if it has no password', async () => {
  // The first two responses of a server with scram-sha-256 (PostgreSQL's protocol, "SASL Authentication").
  const encode = (code: number, text: string) =>
    Buffer.concat([
      Buffer.from('R'),
      Buffer.from([0, 0, 0, 8 + text.length, 0, 0, 0, code]),
      Buffer.from(text),
    ]);
  const server = createServer(async (peer) => {
    peer.on('error', () => {});
    await once(peer, 'data');
    peer.write(encode(10, 'SCRAM-SHA-256\0\0'));
    const [, nonce] = /r=(.*)/.exec(String(await once(peer, 'data')))!;
    peer.write(encode(11, `r=${nonce}more,s=c2FsdA==,i=4096`));
  }).listen(0, '127.0.0.1');
  const socket = new Socket();
  vi.stubEnv('PGPASSWORD', undefined);
  vi.stubEnv('PGPASSFILE', 'no-such-file');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    socket.destroy();
    server.close();
  });
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const pool = new pg.Pool({ host: '127.0.0.1', port, user: 'ann', ssl: false, stream: () => socket });
  await expect(pool.connect()).rejects.toThrow(/client password must be a string/);
  await pool.end();
  expect(socket.readyState).toBe('open');
});

it.runIf(process.platform === 'linux')(
  'lmdb, in src/core/storage/files/lmdb-engine.ts, leaves its file to child processes',
  async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'actorum-lmdb-'));
    const database = open({ path: directory.path, noSubdir: false });
    const files = String(spawnSync('ls', ['-l', '/proc/self/fd']).stdout);
    await database.close();
    expect(files).toContain(join(directory.path, 'data.mdb'));
  },
);

it('prom-client, in src/server/routes/metrics.ts, gives gauges the suffix of counters', async () => {
  const register = new Registry();
  collectDefaultMetrics({ register });
  expect((await register.metrics()).match(/\w+(?=_total gauge)/g)?.sort()).toEqual([
    'nodejs_active_handles',
    'nodejs_active_requests',
    'nodejs_active_resources',
  ]);
});

it('@statelyai/inspect, in src/tools/ui/inspect/stately.ts, drops the parentId of an actor', async () => {
  const event = await new Promise((send) => {
    createInspector({ send }).actor('child', undefined, { parentId: 'parent' });
  });
  expect(event).toHaveProperty('sessionId', 'child');
  expect(event).not.toHaveProperty('parentId', 'parent');
});

it('elkjs, in src/tools/ui/charts/draw/layout.ts, lets a wrapped edge with a label miss its target', async () => {
  const ids = Array.from({ length: 14 }, (_, position) => `s${position}`);
  const reachesTarget = async (hasLabels: boolean) => {
    const connect = (from: string, to: string) => ({
      id: from + to,
      sources: [from],
      targets: [to],
      labels: hasLabels ? [{ text: 'x', width: 40, height: 16 }] : [],
    });
    const { children, edges } = await new elk.default().layout<ElkNode>({
      id: 'root',
      layoutOptions: { 'elk.algorithm': 'layered', 'elk.layered.wrapping.strategy': 'MULTI_EDGE' },
      children: ids.map((id) => ({ id, width: 90, height: 30 })),
      edges: [...ids.slice(1).map((to, position) => connect(ids[position]!, to)), connect('s0', 's5')],
    });
    const offset = edges!.at(-1)!.sections!.at(-1)!.endPoint.y - children![5]!.y!;
    return offset >= 0 && offset <= 30;
  };
  expect([await reachesTarget(false), await reachesTarget(true)]).toEqual([true, false]);
});

it('resvg, in src/tools/ui/charts/draw/svg.ts, ignores the textLength of a text with a tspan', ({ skip }) => {
  const measureWidth = (content: string) => {
    const text = `<text y="20" textLength="50" lengthAdjust="spacingAndGlyphs">${content}</text>`;
    return new Resvg(
      `<svg xmlns="http://www.w3.org/2000/svg" width="500" height="50">${text}</svg>`,
    ).getBBox()?.width;
  };
  const plain = measureWidth('WWWWWWWWWW');
  skip(plain === undefined, 'no font is installed');
  expect(plain).toBeLessThan(53);
  expect(measureWidth('<tspan>WWWWWWWWWW</tspan>')).toBeGreaterThan(70);
});
