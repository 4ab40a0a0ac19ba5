import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { build } from 'esbuild';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { actorsHeader } from '../../../src/trace/xstate-actors.ts';
import { openLiveView } from '../../../src/ui/inspect/index.ts';
import { findBrowser, NO_BROWSER, startBrowser, watch } from '../../support/browser.ts';

const executable = findBrowser();
if (executable === null) process.stderr.write(`test/ui/inspect/panel.test.ts is skipped: ${NO_BROWSER}\n`);
const SOON = { timeout: 20_000, interval: 30 };

const TOGGLE = `import { createActor, createMachine } from 'xstate';
const states = { off: { on: { PRESS: 'on' } }, on: { after: { 600000: 'off' } } };
const toggle = createMachine({ id: 'toggle', initial: 'off', context: { place: document.body }, states });
const actor = createActor(toggle, { inspect }).start();
document.querySelector('button').onclick = () => actor.send({ type: 'PRESS' });`;

const page = (script: string) => `<!doctype html><link rel="icon" href="data:,"><button>Press</button>
<script type="importmap">{ "imports": {
  "xstate": "/node_modules/xstate/dist/xstate.esm.js", "actorum/inspect": "/dist/inspector-browser.js" } }</script>
<script type="module">${script}\n${TOGGLE}</script>`;

describe.skipIf(executable === null)('the actors of a web page', () => {
  let browser: Browser;
  let server: Server;
  let home = '';
  const pages = new Map<string, string>();
  beforeAll(async () => {
    browser = await startBrowser(executable as string);
    server = createServer(({ url = '' }, response) => {
      const isScript = url.endsWith('.js');
      response.writeHead(200, { 'content-type': isScript ? 'text/javascript' : 'text/html' });
      response.end(pages.get(url) ?? readFileSync(`.${url}`));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    home = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterAll(async () => {
    await browser?.close();
    server?.close();
  });

  it('are shown in a panel by a plain module, without a server, and in a new window with their past', async () => {
    pages.set('/plain', page("import { inspector } from 'actorum/inspect';\nconst inspect = inspector();"));
    const app = await browser.newPage();
    const seen = watch(app);
    await app.goto(`${home}/plain`);
    const panel = app.frameLocator('iframe');
    await expect.poll(() => panel.locator('h2').first().textContent(), SOON).toBe('toggle is off.');
    await app.getByText('Press').click();
    await expect.poll(() => panel.locator('h2').first().textContent(), SOON).toBe('toggle is on.');
    // The chart was drawn in the page.
    await expect.poll(() => panel.locator('.drawing [data-state="toggle.on"].active').count(), SOON).toBe(1);
    const [window] = await Promise.all([app.waitForEvent('popup'), app.getByText('New window').click()]);
    await expect.poll(() => window.locator('h2').first().textContent(), SOON).toBe('toggle is on.');
    await window.keyboard.press('Home');
    await expect.poll(() => window.locator('h2').first().textContent(), SOON).toBe('toggle is off.');
    await app.getByText('Actors').click();
    expect(await app.locator('iframe').isVisible()).toBe(false);
    expect(seen.errors).toEqual([]);
    expect(seen.requests.filter((url) => !/^(blob|data):/.test(url) && !url.startsWith(home))).toEqual([]);
    await app.close();
  });

  it('are shown for createBrowserInspector of @statelyai/inspect, with the address of a live view', async () => {
    const view = await openLiveView(0, actorsHeader());
    const stdin = {
      contents: "export { createBrowserInspector } from '@statelyai/inspect';",
      resolveDir: process.cwd(),
    };
    const library = await build({ stdin, bundle: true, write: false, format: 'esm', platform: 'browser' });
    pages.set('/stately.js', library.outputFiles[0]?.text ?? '');
    const script = `import { createBrowserInspector } from '/stately.js';
      const { inspect } = createBrowserInspector({ url: '${view.url}' });`;
    pages.set('/stately', page(script));
    const app = await browser.newPage();
    const [window] = await Promise.all([app.waitForEvent('popup'), app.goto(`${home}/stately`)]);
    await expect.poll(() => window.locator('h2').first().textContent(), SOON).toBe('toggle is off.');
    await app.getByText('Press').click();
    await expect.poll(() => window.locator('h2').first().textContent(), SOON).toBe('toggle is on.');
    await app.close();
    await view.close();
  });
});
