import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { order } from '../../../examples/order/order.ts';
import { type EmbeddedNode, startNode } from '../../../src/server/index.ts';
import { findBrowser, NO_BROWSER, startBrowser, watch } from '../../support/browser.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';

/** A page that reaches a node in both ways of docs/access.md: keys through its own server, and actors at another origin. */

ignoreStalls();

const executable = findBrowser();
const PROGRAM = `
import { connect } from './src/client/index.ts';
import { waitFor } from 'xstate';
const cluster = connect(undefined, { timeoutMs: 30_000, deadlineMs: 60_000 });
await cluster.put('visits', 1);
const seen = [];
for await (const { value } of cluster.watch('visits')) {
  seen.push(value);
  if (value === 3) break;
  await cluster.update('visits', (visits) => visits + 1);
}
document.cookie = 'user=ann';
const direct = connect(location.hash.slice(1), { credentials: 'include', timeoutMs: 30_000, deadlineMs: 60_000 });
// More than the six connections of a browser.
const refs = await Promise.all(Array.from({ length: 20 }, (_, i) => direct.actor('order', 'o-' + i).ref()));
for (const ref of refs) ref.send({ type: 'PAY', amount: 5 });
const paid = await Promise.all(refs.map((ref) => waitFor(ref, (snapshot) => snapshot.matches('paid'))));
document.title = JSON.stringify([seen, (await cluster.list()).length, paid.length]);
`;

const PAGE = '<link rel="icon" href="data:,"><script type="module" src="/program.js"></script>';

const dataDir = mkdtempSync(join(tmpdir(), 'actorum-browser-'));
let node: EmbeddedNode;
let origin = '';
const server = createServer((asked, answer) => {
  if (asked.url === '/') {
    answer.setHeader('Content-Type', 'text/html').end(PAGE);
  } else if (asked.url === '/program.js') {
    answer.setHeader('Content-Type', 'text/javascript').end(script);
  } else {
    const { method = 'GET', headers } = asked;
    const passed = request(node.url + asked.url, { method, headers }, (got) => {
      answer.writeHead(got.statusCode ?? 500, got.headers);
      got.pipe(answer);
    });
    asked.pipe(passed);
    answer.on('close', () => passed.destroy());
  }
});
let script = '';

beforeAll(async () => {
  const stdin = { contents: PROGRAM, resolveDir: '.', loader: 'js' } as const;
  const built = await build({ stdin, bundle: true, write: false, format: 'esm', platform: 'browser' });
  script = built.outputFiles[0]?.text ?? '';
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  node = await startNode({
    dataDir,
    http: '127.0.0.1:0',
    actors: { order } as never,
    stepTimeoutMs: STEP_TIMEOUT_MS,
    allowOrigin: origin,
    authorize: ({ action, headers }) => action.startsWith('kv.') || headers.cookie === 'user=ann',
  });
});
afterAll(async () => {
  server.closeAllConnections();
  server.close();
  await node?.stop();
  rmSync(dataDir, { recursive: true, force: true });
});

it('the client works in a browser', async ({ skip }) => {
  if (executable === null) return skip(NO_BROWSER);
  const browser = await startBrowser(executable);
  try {
    const page = await browser.newPage();
    const { errors } = watch(page);
    await page.goto(`${origin}/#${node.url}`);
    await page.waitForFunction('document.title !== ""', undefined, { timeout: 0 });
    expect([JSON.parse(await page.title()), errors]).toEqual([[[1, 2, 3], 1, 20], []]);
  } finally {
    await browser.close();
  }
});
