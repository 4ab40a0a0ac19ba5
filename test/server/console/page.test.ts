import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { beforeAll, describe, expect, it } from 'vitest';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { type EmbeddedNode, startNode } from '../../../src/server/index.ts';
import {
  clickAgain,
  findBrowser,
  findHardButtons,
  focusedText,
  holdRequests,
  startBrowser,
  watch,
} from '../../support/browser.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';
import { ownNodes, sharedStore, underHook } from '../own-nodes.ts';
import { runTest } from './downloaded-test.ts';
import { parcelFixture } from './parcel.ts';

/** The console of a node with tokens, below a prefix. The tests share one page, and run in this order. */

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 50 };
const HOSTILE = '<img src=x onerror=alert(1)>/?#%"';
// An admin token bypasses a hook, so only the tests of the cluster use it.
const [READER, WRITER, ADMIN] = [
  'reader-0123456789abcdef',
  'writer-0123456789abcdef',
  'admin-0123456789abcdef',
];
const executable = findBrowser();

describe.skipIf(executable === null)('the console', () => {
  const { world, parcel } = parcelFixture();
  let node: EmbeddedNode;
  let page: Page;
  let seen: ReturnType<typeof watch>;
  let home = '';
  /** What the proxy does to the node's responses. */
  const proxied = { isFrozen: false, losesResponses: false, headers: {} };
  const shows = (selector: string, text: string) =>
    expect
      .poll(async () => (await page.locator(selector).allInnerTexts()).join('|'), PATIENT)
      .toContain(text);
  const press = (name: string) => page.getByRole('button', { name, exact: true }).first().click();
  const signIn = async (token: string) => {
    await page.getByLabel('token').fill(token);
    await press('Sign in');
  };

  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), 'actorum-console-'));
    const tokenFile = join(folder, 'tokens');
    writeFileSync(tokenFile, `${READER} read\n${WRITER} write\n${ADMIN} admin\n`, { mode: 0o600 });
    const options = { http: '127.0.0.1:0', logLevel: 'error', stepTimeoutMs: STEP_TIMEOUT_MS } as const;
    node = await startNode({
      ...options,
      ...(await sharedStore(join(folder, 'data'))),
      ...underHook(),
      tokenFile,
      actors: { parcel },
    });
    const proxy = createServer((asked, answer) => {
      const { url = '', method, headers } = asked;
      if (!url.startsWith('/ops/')) return void answer.writeHead(404).end();
      if (proxied.isFrozen) return;
      const passed = request(node.url + url.slice('/ops'.length), { method, headers, agent: false }, (got) =>
        proxied.losesResponses && method !== 'GET'
          ? answer.writeHead(502).end(() => got.resume())
          : got
              .on('error', () => {})
              .pipe(answer.writeHead(got.statusCode!, { ...got.headers, ...proxied.headers })),
      );
      answer.on('close', () => passed.destroy());
      asked.pipe(passed.on('error', () => answer.destroy()));
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    home = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/ops/ui`;
    for (let number = 10; number < 35; number += 1) await node.create('parcel', `p-${number}`);
    world.isBroken = true;
    await node.send('parcel', HOSTILE, { type: 'NOTE', text: HOSTILE });
    await node.send('parcel', HOSTILE, { type: 'BOOK' });
    const browser = await startBrowser(executable!);
    page = await (await browser.newContext({ viewport: { width: 1440, height: 900 } })).newPage();
    seen = watch(page);
    // Every actor counts as long-waiting.
    await page.addInitScript("localStorage.setItem('actorum long wait', '1')");
    return async () => {
      await browser.close();
      proxy.close();
      await node.stop();
      rmSync(folder, { recursive: true });
    };
  });

  it('shows nothing without a token, and its charts hold no values of the machine', async () => {
    await page.goto(home.replace(/ui$/, ''));
    await signIn('wrong');
    await shows('.problem', 'the token is unknown');
    expect((await fetch(`${node.url}/charts/parcel`)).status).toBe(401);
    const chart = await fetch(`${node.url}/charts/parcel`, {
      headers: { authorization: `Bearer ${READER}` },
    });
    expect(await chart.text()).toMatch(/^(?!.*hunter2).*"labelling"/);
    await signIn(READER);
  });

  it('counts the actors of each state live, and marks the suspended and the long-waiting ones', async () => {
    await shows('h1', '26 actors; 1 is suspended.');
    await shows('[data-marks="labelling"] .failed', '1');
    await shows('[data-marks="new"] .late', ' s');
    expect(await page.locator('[data-marks="labelling"] .late').count()).toBe(0);
    await node.create('parcel', 'p-35');
    await shows('[data-marks="new"]', '26');
  });

  it('lists the actors of a state, page by page', async () => {
    await page.click('[data-state="parcel.new"]');
    await shows('tbody td:first-child a', 'p-10|p-11');
    await press('Next');
    await shows('tbody td:first-child a', 'p-30|p-31|p-32|p-33|p-34|p-35');
  });

  it('shows the data of a suspended actor as text, and a reader cannot repair it', async () => {
    await page.click('[data-marks="labelling"] .failed');
    await page.getByRole('link', { name: HOSTILE }).first().click();
    await shows('.problem', '<img src=x onerror=alert(1)> a planted bug');
    await shows('.problem', 'its promise label:');
    await shows('[data-field="notes"]', '<img src=x');
    expect(await page.locator('img').count()).toBe(0);
    await shows('.read-only', 'This token may only read');
    for (const name of ['Retry', 'Delete', 'Edit…']) {
      const button = page.getByRole('button', { name, exact: true });
      expect([await button.isDisabled(), await button.getAttribute('title')]).toEqual([
        true,
        expect.stringContaining('only read'),
      ]);
    }
    await press('Sign out');
    await page.getByLabel('token').waitFor();
    await page.goto(`${home}/#token=${WRITER}`);
    await page.waitForURL(/#\/$/);
    await page.goBack();
  });

  it('shows the history beside the chart on a laptop screen', async () => {
    await page.locator('.history li').first().waitFor();
    const chart = await page.locator('.lit').boundingBox();
    const history = await page.locator('.history').boundingBox();
    expect(history?.y).toBe(chart?.y);
  });

  it('retries, pauses, sends events and fires a timer of 14 days', async () => {
    world.isBroken = false;
    await press('Retry');
    await shows('.work', 'courier driving');
    await shows('.work [data-field="hired"]', '1970-01-01');
    await shows('.work', 'in 14 d');
    await page.waitForSelector('.active[data-state="parcel.underway"]');
    expect(await findHardButtons(page)).toEqual([]);
    await page.getByRole('button', { name: 'Pause' }).press('Enter');
    await expect.poll(() => focusedText(page), PATIENT).toBe('Resume');
    await press('Resume');
    expect(await page.getByLabel('event').inputValue()).toBe('');
    await page.getByLabel('event').fill('{"type": "BOOK"}');
    await press('Send');
    await shows('.form .problem', 'not BOOK');
    await page.getByLabel('event').fill('{"type": "NOTE", "text": "ring twice"}');
    await press('Send');
    await shows('[data-change="notes[1]"]', 'ring twice');
    await page.locator('.work li', { hasText: '14 days' }).getByRole('button').click();
    await page.waitForSelector('.heading [data-status="done"]');
  });

  it('steps through the history, and offers it as a test', async () => {
    await page.locator('.history li', { hasText: 'BOOK' }).getByRole('button').click();
    await page.waitForSelector('.active[data-state="parcel.labelling"]');
    await page.waitForSelector('.taken[data-event="BOOK"]');
    await shows('[data-field="code"]', '""');
    await page.keyboard.press('ArrowLeft');
    await page.waitForSelector('.active[data-state="parcel.new"]');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download as a test')]);
    expect(download.suggestedFilename()).toMatch(/^parcel-[\w-]+\.test\.ts$/);
    expect(readFileSync(await download.path(), 'utf8')).toContain('text: "ring twice"');
  });

  it('fits a width of 400 pixels, and final states keep their size', async () => {
    await page.setViewportSize({ width: 400, height: 800 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    const box = (part: string) => page.locator(`[data-state="parcel.closed"] .${part}`).boundingBox();
    // The chart may shrink between two measurements.
    await expect
      .poll(async () => (await box('ring'))!.height < (await box('box'))!.height, PATIENT)
      .toBe(true);
  });

  it('replaces a state and deletes an actor', async () => {
    await page.goto(`${home}/#/actors/parcel/p-10`);
    await press('Edit…');
    await page.getByLabel('state').fill('{"value": "lost"}');
    await press('Replace');
    await page.waitForSelector('[data-now="lost"]');
    page.once('dialog', (dialog) => void dialog.accept());
    await press('Delete');
    await shows('.heading', 'does not exist');
  });

  it('keeps dates and maps in a context that it replaces', async () => {
    const context = { notes: [new Date(5), new Map([[1n, new Date(6)]])], code: 'old', password: '' };
    await node.replace('parcel', 'p-12', { context: context as never });
    await page.goto(`${home}/#/actors/parcel/p-12`);
    await shows('[data-field="notes"]', '$Date');
    await press('Edit…');
    const form = page.getByLabel('state');
    await form.fill((await form.inputValue()).replace('"notes": [', '$& {"$Set": [1]},'));
    await press('Replace');
    await shows('[data-field="notes"]', '$Set');
    expect((await node.pause('parcel', 'p-12')).context.notes).toEqual([new Set([1]), ...context.notes]);
  });

  it('sends numbers and dates as they were typed, and shows the refusal', async () => {
    const refusals = [
      ['9007199254740993', 'the number 9007199254740993 would be rounded'],
      ['[{"$Date": "2026-03-02"}, 1e999]', 'must not contain'],
      ...['garbage', 'room 1', '2026-02-31'].map((text) => [
        `{"$Date": "${text}"}`,
        `"${text}" is an invalid date`,
      ]),
    ] as const;
    const forms = [
      ['p-13', 'event', 'Send', '{"type": "NOTE", "text": $}'],
      ['p-14', 'state', 'Replace', '{"context": {"notes": [$]}}'],
      ['absent', 'input', 'Create', '{"size": $}'],
    ] as const;
    for (const [id, label, verb, template] of forms) {
      await page.goto(`${home}/#/actors/parcel/${id}`);
      await shows('h1', id);
      if (verb === 'Replace') await press('Edit…');
      for (const [typed, refusal] of refusals) {
        await page.getByLabel(label).fill(template.replace('$', () => typed));
        await press(verb);
        await shows('.form .problem', refusal);
      }
    }
  });

  it('takes a double click as one, even if the change has ended in between', async () => {
    const clickSlowlyTwice = async (name: string, ended: () => Promise<unknown>) => {
      await press(name);
      await ended();
      await clickAgain(page);
    };
    await page.goto(`${home}/#/actors/parcel/p-13`);
    await shows('h1', 'p-13');
    await page.getByLabel('event').fill('{"type": "NOTE", "text": "1e999 \\" 2"}');
    await clickSlowlyTwice('Send', () => shows('.form [role=status]', 'Sent NOTE'));
    await press('Edit…');
    await clickSlowlyTwice('Pause', () => shows('.heading', 'Resume'));
    // The user's own pause does not make the open form stale.
    await page.getByLabel('state').fill('{"value": "lost"}');
    await press('Replace');
    await page.waitForSelector('[data-now="lost"]');
    expect(await page.locator('.history li b').allInnerTexts()).toEqual([
      'replace',
      'pause',
      'NOTE',
      expect.any(String),
    ]);
    expect((await node.resume('parcel', 'p-13')).context.notes).toEqual(['1e999 " 2']);
  });

  it('keeps an event that the user chooses while the same one is being sent', async () => {
    await page.goto(`${home}/#/actors/parcel/p-16`);
    await shows('h1', 'p-16');
    await press('NOTE');
    const release = await holdRequests(page, /^POST/);
    await press('Send');
    await press('NOTE');
    await release();
    await shows('.form [role=status]', 'Sent NOTE');
    expect(await page.getByLabel('event').inputValue()).toBe('{"type":"NOTE"}');
  });

  it('offers to retry an event with an unknown outcome, also after a reload and another event', async () => {
    await page.goto(`${home}/#/actors/parcel/p-17`);
    await shows('h1', 'p-17');
    const send = async (text: string) => {
      await page.getByLabel('event').fill(JSON.stringify({ type: 'NOTE', text }));
      await press('Send');
      await expect.poll(() => page.getByLabel('event').inputValue(), PATIENT).toBe('');
    };
    proxied.losesResponses = true;
    await send('once');
    await shows('.unsettled', 'Send NOTE to parcel p-17');
    await press('Retry this request');
    await shows('.unsettled', 'The retry has failed');
    proxied.losesResponses = false;
    await send('other');
    await page.reload();
    await shows('.unsettled', 'may have been applied');
    expect(await findHardButtons(page)).toEqual([]);
    await press('Retry this request');
    await page.locator('.unsettled').waitFor({ state: 'detached' });
    // After an outcome, the same text is a new event.
    await send('once');
    expect((await node.pause('parcel', 'p-17')).context.notes).toEqual(['once', 'other', 'once']);
  });

  it('takes each press as a new request, whatever has become of an earlier one', async () => {
    await page.goto(`${home}/#/actors/parcel/p-19`);
    proxied.losesResponses = true;
    await press('Pause');
    await shows('.unsettled', 'Pause parcel p-19');
    proxied.losesResponses = false;
    await shows('.heading .tag', 'paused');
    await node.resume('parcel', 'p-19');
    await press('Pause');
    await shows('.heading .tag', 'paused');
    await node.resume('parcel', 'p-19');
    await press('Retry this request');
    await page.locator('.unsettled').waitFor({ state: 'detached' });
    expect(await node.send('parcel', 'p-19', { type: 'NOTE', text: '' })).toMatchObject({ status: 'active' });
  });

  it('says what to do if the state has changed below an open form', async () => {
    await page.goto(`${home}/#/actors/parcel/p-18`);
    await shows('h1', 'p-18');
    await press('Edit…');
    await page.getByLabel('state').fill('{"value": "lost"}');
    await node.send('parcel', 'p-18', { type: 'NOTE', text: 'meanwhile' });
    await press('Replace');
    await shows('.problem', 'Press Cancel, and then Edit…');
    await press('Dismiss');
    await page.locator('.problem').waitFor({ state: 'detached' });
  });

  it('shows the white space of an id, and explains a name that no URL can hold', async () => {
    await page.goto(`${home}/#/`);
    await page.getByRole('searchbox').fill('p-14 ');
    await page.keyboard.press('Enter');
    await shows('h1', '"p-14 "');
    await page.locator('.problem').getByRole('link', { name: 'p-14' }).click();
    await page.waitForSelector('[data-now="new"]');
    for (const [path, name] of [
      ['actors/parcel/..', '..'],
      ['keys/.', '.'],
    ]) {
      await page.goto(`${home}/#/${path}`);
      await shows('.problem', `cannot open "${name}"`);
    }
  });

  it('goes back to the page of a list that the user has left', async () => {
    await page.goto(`${home}/#/actors/parcel`);
    await press('Next');
    await page.getByRole('link', { name: 'p-35' }).click();
    await page.waitForSelector('[data-now="new"]');
    await page.goBack();
    await shows('.pages', 'page 2');
    await shows('tbody a', 'p-35');
  });

  it('says that saved code has failed to load', async () => {
    proxied.headers = { 'actorum-problem': 'SyntaxError' };
    await shows('.problem', 'The saved code failed to load');
    proxied.headers = {};
  });

  it('finds actors by an indexed field, and shows those that retry', async () => {
    world.isDown = true;
    await node.send('parcel', 'p-20', { type: 'NOTE', text: 'fragile & 100%' });
    await node.send('parcel', 'p-20', { type: 'BOOK' });
    await page.goto(`${home}/#/`);
    await shows('h1', 'actors; 1 is retrying.');
    await page.click('[data-marks="labelling"] .retrying');
    await expect
      .poll(() => page.locator('tbody tr').allInnerTexts(), PATIENT)
      .toEqual([expect.stringMatching(/^p-20\s+retrying\s+labelling\s+fragile & 100%/)]);
    world.isDown = false;
    await page.getByLabel('search by').selectOption('note');
    await page.getByRole('searchbox').fill('fragile & 100%');
    await page.keyboard.press('Enter');
    await shows('.actors header', 'note = fragile & 100%');
    await expect
      .poll(() => page.locator('tbody td:first-child').allInnerTexts(), PATIENT)
      .toEqual([expect.stringContaining('p-20')]);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    // The live view of the next test follows the latest step, so the retry must be over by then.
    const headers = { authorization: `Bearer ${READER}` };
    const readParcel = async () => (await fetch(`${node.url}/actors/parcel/p-20`, { headers })).json();
    await expect.poll(readParcel, PATIENT).toMatchObject({ value: 'underway' });
  });

  it('has the health of the cluster, and the live view below it', async () => {
    await page.goto(`${home}/#token=${ADMIN}`);
    await page.waitForURL(/#\/$/);
    await page.getByRole('link', { name: 'Cluster' }).click();
    if (onPostgres()) return shows('h1', '1 worker on PostgreSQL.');
    await shows('h1', '1 member, led by n1. Nothing needs attention.');
    await shows('[data-member="n1"]', ' free');
    await shows('.headline', 'n1 leads term 1.');
    await node.send('parcel', 'p-11', { type: 'NOTE', text: '' });
    await page.waitForSelector('.picture .active[data-state="parcel actor.new"]');
  });

  it('goes offline when its node freezes, claims no health, and gives up a change', async () => {
    // A context has six connections to a host, and the live view keeps some of them.
    const other = await page.context().browser()!.newPage();
    await other.goto(`${home}/#token=${ADMIN}`);
    await other.waitForURL(/#\/$/);
    await other.goto(`${home}/#/actors/parcel/p-15`);
    await other.getByLabel('event').fill('{"type": "BOOK"}');
    proxied.isFrozen = true;
    await other.getByRole('button', { name: 'Send' }).click();
    await shows('.bar .status', 'offline');
    expect(await page.locator('main').innerText()).not.toMatch(/needs attention|\blive\b|leads/);
    await other.getByText('The change may have been applied').waitFor();
    await other.close();
    proxied.isFrozen = false;
    await shows('h1', onPostgres() ? 'on PostgreSQL' : 'Nothing needs attention.');
  });

  it('sends requests only to its node, and its Content Security Policy blocks foreign scripts and styles', async () => {
    expect(seen.requests.filter((url) => !url.startsWith(home.replace(/ui$/, '')))).toEqual([]);
    expect(seen.errors.filter((text) => !/status of (40[01349]|412|502)/.test(text))).toEqual([]);
    await expect(page.addScriptTag({ content: 'window.hacked = true' })).rejects.toThrow(
      'Content Security Policy',
    );
    await expect(page.addStyleTag({ content: 'body { display: none }' })).rejects.toThrow();
  });

  it('follows deploys: a test that includes a migration passes, and an incompatible actor has one status', async () => {
    const build = (state: string, version?: string) =>
      createMachine({
        id: 'parcel',
        ...(version && {
          version,
          meta: {
            migrate: {
              '': (old: { context: object }) => ({ ...old, context: { ...old.context, added: true } }),
            },
          },
        }),
        context: { count: 0, ...(version && { added: false }) },
        initial: state,
        states: {
          [state]: { on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } } },
        },
      });
    const { ask, restart, urls } = await ownNodes({ parcel: build('open') });
    await ask('POST', '/actors/parcel/a', { type: 'ADD' });
    await restart({ parcel: build('open', '1') });
    await ask('POST', '/actors/parcel/a', { type: 'ADD' });
    await page.goto(`${urls[0]}/ui/#/actors/parcel/a`);
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download as a test')]);
    const source = readFileSync(await download.path(), 'utf8');
    runTest(source, { parcel: build('open', '1') });
    expect(source).toContain('count: 2, added: true');
    expect(source).toContain(`timeZone: "${process.env.TZ || Temporal.Now.timeZoneId()}"`);
    await shows('.history .chosen', 'from no version; the changes include it');

    await restart({ parcel: build('renamed', '1') });
    await page.goto(`${urls[0]}/ui/#/`);
    await shows('h1', '1 actor; 1 is incompatible.');
    await page.getByRole('link', { name: '1 incompatible' }).click();
    await shows('tbody .tag', 'incompatible');
    await page.locator('tbody a').click();
    await shows('.heading .tag', 'incompatible');
    expect(await page.getByRole('button', { name: 'Retry' }).count()).toBe(0);
    expect((await ask('POST', '/actors/parcel/a/retry', {})).body.text).toContain('or replace its state');
    await press('Edit…');
    await page.getByLabel('state').fill('{"value": "renamed"}');
    await press('Replace');
    await shows('.heading .tag', 'running');
    await page.goto('about:blank');
  });

  it('lists exactly the actors that it has counted as incompatible, page by page', async () => {
    const build = (...names: string[]) =>
      createMachine({
        initial: 'kept',
        on: Object.fromEntries(names.map((name) => [name, `.${name}`])),
        states: Object.fromEntries(names.map((name) => [name, {}])),
      });
    const { ask, restart, urls } = await ownNodes({ box: build('kept', 'a', 'b') });
    const ids = Array.from({ length: 33 }, (_, number) => `x${10 + number}`);
    await Promise.all(
      ids.map((id, at) => ask('POST', `/actors/box/${id}`, { type: ['kept', 'a', 'b'][at % 3] })),
    );
    await restart({ box: build('kept') });
    await page.goto(`${urls[0]}/ui/#/`);
    await page.getByRole('link', { name: '22 incompatible' }).click();
    const listed = () => expect.poll(() => page.locator('tbody td:first-child').allTextContents(), PATIENT);
    const incompatible = ids.filter((_, at) => at % 3 > 0);
    await listed().toEqual(incompatible.slice(0, 20));
    await press('Next');
    await listed().toEqual(incompatible.slice(20));
    await page.goto('about:blank');
  });

  it('under a hook, shows the status beside four indexed fields, and keeps the instances of a context', async () => {
    class Money {
      cents = 250;
      currency = 'EUR';
      describe() {
        return `${this.cents} ${this.currency}`;
      }
    }
    const names = ['customer', 'warehouse', 'carrier', 'reference'];
    const bill = createMachine({
      meta: {
        classes: { Money },
        indexes: Object.fromEntries(names.map((name) => [name, () => `the long name of a ${name}`])),
      },
      context: () => ({ note: 'old', price: new Money(), day: Temporal.PlainDate.from('2026-03-02') }),
      on: {
        PRINT: { actions: assign({ note: ({ context }) => `${context.note} ${context.price.describe()}` }) },
      },
    });
    const { ask, urls } = await ownNodes({ bill }, 1, { authorize: () => true });
    await ask('PUT', '/actors/bill/an-id-of-some-length', {});
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.goto(`${urls[0]}/ui/#/actors/bill`);
    const { x, width } = (await page.locator('tbody [data-status]').boundingBox())!;
    const list = (await page.locator('.rows').boundingBox())!;
    expect(x + width).toBeLessThan(list.x + list.width);
    expect(list.width).toBeGreaterThan(800);

    await page.getByRole('link', { name: 'an-id' }).click();
    await press('Edit…');
    await shows('.form', '{"$Temporal.PlainDate": "2026-03-02"}');
    const form = page.getByLabel('state');
    await form.fill((await form.inputValue()).replace('"old"', '"new"').replace('03-02', '03-03'));
    await press('Replace');
    await expect.poll(() => page.locator('.changes dt').allInnerTexts(), PATIENT).toEqual(['note', 'day']);
    await press('PRINT');
    await press('Send');
    await shows('[data-field="note"]', 'new 250 EUR');
    await page.goto('about:blank');
  });

  it('says why an invocation waits, and shows the plain name of a state with dots', async () => {
    const load = fromPromise<void, boolean>(({ input: fails }) =>
      fails ? Promise.reject(new Error('503')) : new Promise(() => {}),
    );
    const job = setup({ types: { input: {} as { id: string } }, actors: { load } }).createMachine({
      meta: {
        sources: { load: { concurrency: 1, concurrencyKey: () => 'acme', retries: 1, backoffMs: 3_600_000 } },
      },
      context: ({ input }) => input,
      initial: 'Loading...',
      states: { 'Loading...': { invoke: { src: 'load', input: ({ context }) => context.id === 'failed' } } },
    });
    const { ask, urls } = await ownNodes({ job });
    const lines = {
      failed: /, 1 attempt, next attempt in .*, concurrency key "acme"$/,
      running: /, 1 attempt$/,
      waiting: /, 0 attempts, waiting for a slot \(concurrency 1\), concurrency key "acme"$/,
    };
    for (const [id, line] of Object.entries(lines)) {
      await ask('PUT', `/actors/job/${id}`, {});
      await page.goto(`${urls[0]}/ui/#/actors/job/${id}`);
      await shows('h1', id);
      await expect.poll(() => page.locator('.work li i').innerText(), PATIENT).toMatch(line);
    }
    expect(await page.locator('.heading b').innerText()).toBe('Loading...');
    await press('Pause');
    await shows('.work li i', '0 attempts, paused');
    const { invocations } = (await ask('GET', '/actors/job/waiting')).body;
    expect(invocations).toMatchObject([{ waitsFor: 'paused', limit: null }]);
    await page.goto('about:blank');
  });

  it('names the limit that holds an invocation, if its source has a rate and a concurrency', async () => {
    const ends: (() => void)[] = [];
    const load = fromPromise(() => new Promise<void>((resolve) => ends.push(resolve)));
    const job = setup({ actors: { load } }).createMachine({
      meta: { sources: { load: { concurrency: 1, rate: { starts: 2, periodMs: 86_400_000 } } } },
      invoke: { src: 'load' },
    });
    const { ask, urls } = await ownNodes({ job });
    for (const id of ['a', 'b', 'c']) await ask('PUT', `/actors/job/${id}`, {});
    await page.goto(`${urls[0]}/ui/#/actors/job/c`);
    const line = () => expect.poll(() => page.locator('.work li i').innerText(), PATIENT);
    await line().toMatch(/, waiting for a slot \(concurrency 1\)$/);
    for (const count of [1, 2]) {
      await expect.poll(() => ends.length, PATIENT).toBe(count);
      ends.at(-1)!();
    }
    await line().toMatch(/, waiting for its rate \(2 in 1 day\)$/);
    await page.goto('about:blank');
  });

  it.skipIf(onPostgres())('claims no lag for a follower that was down during the election', async () => {
    const { ask, stop, urls } = await ownNodes(undefined, 3);
    const leader = async () => (await ask('GET', '/status')).body.leader;
    await expect.poll(leader, PATIENT).not.toBeNull();
    const old = await leader();
    const down = old === 'n2' ? 1 : 2;
    await stop(down);
    const to = old === 'n0' ? 'n1' : 'n0';
    await expect.poll(async () => (await ask('POST', '/leader', { to })).status, PATIENT).toBe(200);
    await page.goto(`${urls[0]}/ui/#/cluster`);
    await shows('h1', `led by ${to}`);
    await shows(`[data-member="${old}"] dd`, '0 entries');
    expect(await page.locator(`[data-member="n${down}"] dd`).first().innerText()).toBe('unknown');
    await page.goto('about:blank');
  });

  it('offers to replace only the value of an actor whose context is partly hidden', async () => {
    const card = createMachine({
      context: { holder: 'Ada', pin: 1234 },
      initial: 'blocked',
      states: { blocked: {}, valid: {} },
    });
    const { ask, urls } = await ownNodes({ card }, 1, {
      authorize: ({ action }) => action !== 'read' || { context: ({ holder }) => ({ holder }) },
    });
    await ask('PUT', '/actors/card/a', {});
    await page.goto(`${urls[0]}/ui/#/actors/card/a`);
    await press('Edit…');
    await shows('.form', 'you can replace only its value');
    expect(JSON.parse(await page.getByLabel('state').inputValue())).toEqual({ value: 'blocked' });
    await page.getByLabel('state').fill('{"value": "valid"}');
    await press('Replace');
    await shows('.heading b', 'valid');
    await page.goto('about:blank');
  });
});
