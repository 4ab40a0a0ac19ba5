import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { clickAgain } from '../../support/browser.ts';
import { freePorts } from '../../support/ports.ts';
import { newSchema } from '../../support/postgres.ts';

/** Uses a project of `actorum new app` as its developer and its users would. installed-package.test.ts creates it. */

const PATIENT = { timeout: 120_000, interval: 100 };

/** Starts a program with all its children, until the end of the test. */
function start(
  app: string,
  [program = '', ...args]: readonly string[],
  env = {},
): ChildProcess & { log: string } {
  const child = Object.assign(
    spawn(program, args, { cwd: app, detached: true, env: { ...process.env, ...env } }),
    { log: '' },
  );
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (child.log += text));
  onTestFinished(() => stop(child, 'SIGKILL'));
  return child;
}

async function stop(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  process.kill(-child.pid!, signal);
  await once(child, 'close');
}

const answers = (url: string) =>
  fetch(url).then(
    ({ ok }) => ok,
    () => false,
  );

/** Changes the machine until the end of the test. */
function edit(app: string, ...changes: (readonly [from: string, to: string])[]): void {
  const file = join(app, 'src/list.ts');
  const before = readFileSync(file, 'utf8');
  for (const [from] of changes) expect(before).toContain(from);
  writeFileSync(
    file,
    changes.reduce((text, [from, to]) => text.replace(from, to), before),
  );
  onTestFinished(() => writeFileSync(file, before));
}

const UPPER_CASE = ['text: event.text.trim()', 'text: event.text.toUpperCase()'] as const;

async function windowOf(browser: Browser, url: string): Promise<Page> {
  const page = await browser.newPage();
  await page.goto(url);
  return page;
}

async function add(page: Page, text: string): Promise<void> {
  await page.getByLabel('New item').pressSequentially(text);
  await page.keyboard.press('Enter');
}

const itemsOf = (page: Page) => page.locator('li span').allTextContents();

/** Nodes or workers of the installed package, and Vite's server for the page. */
async function startCluster(app: string, store: 'raft' | 'postgres', count = 3) {
  const [web, ...ports] = await freePorts(7);
  const origin = `http://127.0.0.1:${web}`;
  const urls = ports.slice(0, count).map((port) => `http://127.0.0.1:${port}`);
  const members = urls.map((_, index) => `n${index}=127.0.0.1:${ports[3 + index]}`);
  const database = store === 'postgres' ? await newSchema() : null;
  const nodes: ReturnType<typeof start>[] = [];
  const launch = (index: number) => {
    // The long times are for a busy machine.
    const own = database
      ? [`--store=${database.store}`, `--store-schema=${database.storeSchema}`, '--lease-ms=6000']
      : [`--cluster=${members}`, '--election-timeout-ms=1500'];
    const http = `--http=127.0.0.1:${ports[index]}`;
    const options = ['--actors=src/list.ts', `--id=n${index}`, http, `--allow-origin=${origin}`, ...own];
    const node = start(app, ['node_modules/.bin/actorum', 'serve', ...options]);
    nodes[index] = node;
    return expect.poll(() => node.log, PATIENT).toContain('is ready');
  };
  const vite = ['node_modules/.bin/vite', '--host=127.0.0.1', `--port=${web}`];
  start(app, vite, { VITE_ACTORUM_URLS: urls.join() });
  await Promise.all([
    ...urls.map((_, index) => launch(index)),
    expect.poll(() => answers(origin), PATIENT).toBe(true),
  ]);
  return {
    origin,
    urls,
    launch,
    stop: (index: number, signal: NodeJS.Signals) => stop(nodes[index] as ChildProcess, signal),
  };
}

/** An item from one window appears in another one, and a double click removes only one. Both follow an operator. */
export async function share(app: string, browser: Browser): Promise<void> {
  const { origin, urls } = await startCluster(app, 'raft', 1);
  const [ann, ben] = [await windowOf(browser, origin), await windowOf(browser, origin)];
  await add(ann, '<b>milk');
  await expect.poll(() => itemsOf(ben), PATIENT).toEqual(['<b>milk']);
  await add(ann, 'tea');
  await expect.poll(() => itemsOf(ann), PATIENT).toEqual(['<b>milk', 'tea']);
  await ann.getByLabel('Remove <b>milk').click();
  await expect.poll(() => itemsOf(ann), PATIENT).toEqual(['tea']);
  await clickAgain(ann);
  await add(ann, 'jam');
  await expect.poll(() => itemsOf(ben), PATIENT).toEqual(['tea', 'jam']);

  const list = `${urls[0]}/actors/list/ours`;
  const repair = (name: string) => fetch(`${list}/${name}`, { method: 'POST', body: '{}' });
  await repair('pause');
  await ann.getByText('This list is paused').waitFor();
  expect(await ann.getByLabel('New item').isDisabled()).toBe(true);
  await repair('resume');
  await add(ann, 'oil');
  await expect.poll(() => itemsOf(ben), PATIENT).toEqual(['tea', 'jam', 'oil']);
  await fetch(list, { method: 'DELETE' });
  await ben.getByText('This list was deleted').waitFor();
  await ann.reload();
  await add(ann, 'salt');
  await expect.poll(() => itemsOf(ben), PATIENT).toEqual(['salt']);
}

/**
 * Two people type while the leader is killed and the machine is changed. Then a list fails, and is repaired in the console.
 * The history of the failed list is left in the project as failed.test.ts.
 */
export async function loseNothing(app: string, browser: Browser, store: 'raft' | 'postgres'): Promise<void> {
  // These hooks run in reverse order, so the nodes have ended by then.
  onTestFinished(() => {
    for (const name of ['archive.json', 'failed.test.ts', 'actorum-data'])
      rmSync(join(app, name), { recursive: true, force: true });
  });
  const cluster = await startCluster(app, store);
  const [ann, ben] = [await windowOf(browser, cluster.origin), await windowOf(browser, cluster.origin)];
  await add(ann, '<b>milk');
  await expect.poll(() => itemsOf(ben), PATIENT).toEqual(['<b>milk']);

  // Any worker may own the list, so all of them are killed.
  const { leader } = (await (await fetch(`${cluster.urls[0]}/members`)).json()) as { leader?: string };
  const victims = store === 'raft' ? [Number(leader?.slice(1))] : [0, 1, 2];
  await ann.getByLabel('New item').pressSequentially('bre');
  const killed = Promise.all(victims.map((index) => cluster.stop(index, 'SIGKILL')));
  for (const text of ['ad', 'eggs', 'tea']) await add(ann, text);
  await killed;

  edit(
    app,
    UPPER_CASE,
    ['14 * 24 * 60 * 60 * 1000', '1'],
    ['assign({ items: [] })', "assign({ items: () => JSON.parse(readFileSync('archive.json', 'utf8')) })"],
    ['import {', "import { readFileSync } from 'node:fs';\nimport {"],
  );
  await Promise.all(victims.map(cluster.launch));
  for (const index of [0, 1, 2].filter((one) => !victims.includes(one))) {
    await Promise.all([cluster.stop(index, 'SIGTERM'), add(ann, `RICE ${index}`)]);
    await cluster.launch(index);
  }
  await ann.getByRole('status').getByText('Saved').waitFor();
  await add(ben, 'jam');
  const rice = [0, 1, 2].flatMap((index) => (victims.includes(index) ? [] : `RICE ${index}`));
  // Either code may have taken the events of the outage.
  const typed = ['bread', 'eggs', 'tea'].map((text) => expect.stringMatching(new RegExp(`^${text}$`, 'i')));
  const all = ['<b>milk', ...typed, ...rice, 'JAM'];
  for (const page of [ann, ben]) await expect.poll(() => itemsOf(page), PATIENT).toEqual(all);

  // The new code clears a finished list at once, and misses its file.
  const second = await windowOf(browser, `${cluster.origin}/?list=second`);
  await add(second, 'SALT');
  await second.getByRole('checkbox').click();
  await second.getByText('This list has failed').waitFor();
  const operator = await windowOf(browser, `${cluster.urls[1]}/ui/`);
  await operator.locator('[data-marks="finished"] .failed').click();
  await operator.getByRole('link', { name: 'second' }).click();
  await operator.locator('.problem', { hasText: 'archive.json' }).waitFor();
  const [download] = await Promise.all([
    operator.waitForEvent('download'),
    operator.getByText('Download as a test').click(),
  ]);
  copyFileSync(await download.path(), join(app, 'failed.test.ts'));
  writeFileSync(join(app, 'archive.json'), '[]');
  await operator.getByRole('button', { name: 'Retry' }).click();
  await operator.locator('[data-now="empty"]').waitFor();
  await add(second, 'OIL');
  await expect.poll(() => itemsOf(second), PATIENT).toEqual(['OIL']);
  expect(await itemsOf(ann)).toEqual(all);

  await operator.getByRole('link', { name: 'Cluster' }).click();
  await operator.getByText(store === 'raft' ? /leads term \d+\.$/ : '3 workers on PostgreSQL').waitFor();
}

/** `npm run dev` as the README of the project has it. It needs the ports 5173 and 7070. */
export async function develop(app: string, browser: Browser): Promise<void> {
  const dev = start(app, ['npm', 'run', 'dev']);
  await expect.poll(() => answers('http://localhost:5173'), PATIENT).toBe(true);
  const page = await windowOf(browser, 'http://localhost:5173');
  await add(page, 'milk');
  await expect.poll(() => itemsOf(page), PATIENT).toEqual(['milk']);
  await page.getByLabel('New item').pressSequentially('bre');
  edit(app, UPPER_CASE);
  await expect.poll(() => dev.log, PATIENT).toContain('Reloaded list');
  await add(page, 'ad');
  await expect.poll(() => itemsOf(page), PATIENT).toEqual(['milk', 'BREAD']);
  await stop(dev, 'SIGINT');
  rmSync(join(app, 'actorum-data'), { recursive: true });
}
