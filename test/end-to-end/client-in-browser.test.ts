import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startServer, type TestServer } from '../server/test-server.ts';
import { findBrowser, NO_BROWSER, startBrowser, watch } from '../support/browser.ts';

/** A page whose server passes requests for keys on to a node, as docs/client.md advises. */

const executable = findBrowser();
const PROGRAM = `
import { connect } from './src/client/index.ts';
const cluster = connect();
await cluster.put('visits', 1);
const seen = [];
for await (const { value } of cluster.watch('visits')) {
  seen.push(value);
  if (value === 3) break;
  await cluster.update('visits', (visits) => visits + 1);
}
document.title = JSON.stringify([seen, (await cluster.list()).length]);
`;

const PAGE = '<link rel="icon" href="data:,"><script type="module" src="/program.js"></script>';

let node: TestServer;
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
  node = await startServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
});
afterAll(async () => {
  server.closeAllConnections();
  server.close();
  await node?.close();
});

it('the client works in a browser', async ({ skip }) => {
  if (executable === null) return skip(NO_BROWSER);
  const browser = await startBrowser(executable);
  try {
    const page = await browser.newPage();
    const { errors } = watch(page);
    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
    await page.waitForFunction('document.title !== ""', undefined, { timeout: 60_000 });
    expect([JSON.parse(await page.title()), errors]).toEqual([[[1, 2, 3], 1], []]);
  } finally {
    await browser.close();
  }
});
