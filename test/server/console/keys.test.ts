import type { Page } from 'playwright-core';
import { beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import type { NodeOptions } from '../../../src/server/index.ts';
import { findBrowser, holdRequests, startBrowser } from '../../support/browser.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { startConflictNode } from '../conflict-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 50 };
const KEY = 'carts/<b>ada</b>?#%';
const executable = findBrowser();

describe.skipIf(executable === null)('the keys of the console', () => {
  let page: Page;
  const shows = (selector: string, text: string) =>
    expect
      .poll(async () => (await page.locator(selector).allInnerTexts()).join('|'), PATIENT)
      .toContain(text);
  const lights = (state: string) => page.locator(`.lit [data-state="${state}"].active`).waitFor();
  const press = (name: string) => page.getByRole('button', { name, exact: true }).first().click();

  /** Writes values to a new node, and opens their key through the list. */
  async function openKey(options: NodeOptions, ...values: string[]) {
    // Each request passes a hook, as in an application with its own users.
    const { url } = await startConflictNode({ authorize: () => true, ...options });
    const cluster = connect(url, { deadlineMs: PATIENT.timeout, timeoutMs: PATIENT.timeout });
    for (const value of values) await cluster.put(KEY, value);
    await page.goto(`${url}/ui/`);
    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByRole('link', { name: KEY }).click();
    return cluster;
  }

  /** Presses a button, and lets its request reach the node, or not. The page gets no response. */
  async function pressWithoutResponse(name: string, arrives = true) {
    await page.route('**/kv/*', async (route) => {
      if (arrives) await route.fetch();
      await route.abort();
    });
    await press(name);
    await shows('.unsettled', 'may have been applied');
    await page.unrouteAll({ behavior: 'wait' });
  }

  beforeAll(async () => {
    const browser = await startBrowser(executable!);
    page = await browser.newPage();
    page.on('dialog', (dialog) => dialog.accept());
    return () => browser.close();
  });

  it('shows siblings with their vectors, and replaces only those that the user has seen', async () => {
    const cluster = await openKey({ mode: 'vv' }, 'milk', 'tea');
    await lights('siblings-register.conflicted');
    await press('Replace 2 siblings');
    await shows('form', 'These are all the siblings');
    await shows('.versions .tag', ': 1|n1@');
    await page.getByLabel('value').fill('"milk and tea"');
    await cluster.put(KEY, 'rice');
    await shows('.versions h2', '3 siblings');
    await press('Replace 2 siblings');
    await shows('.versions pre', '"milk and tea"');
    expect((await cluster.siblings(KEY)).values.toSorted()).toEqual(['milk and tea', 'rice']);
    await page.getByLabel('value').fill('"a merge"');
    await page.locator('.versions li', { hasText: 'rice' }).getByRole('button').click();
    await lights('siblings-register.settled');
    expect((await cluster.get(KEY)).value).toBe('rice');
    // The draft follows the user's own action.
    await press('Write');
    await shows('.versions pre', '"a merge"');
    expect((await cluster.siblings(KEY)).values).toEqual(['a merge']);
    await press('Delete');
    await lights('siblings-register.deleted');
    await page.getByRole('link', { name: 'Cluster' }).click();
    await shows('main', 'in mode vv');
  });

  it('shows where long siblings differ', async () => {
    const long = 'x'.repeat(2500);
    await openKey({ mode: 'vv' }, `a${long}1${long}`, `a${long}2${long}`, `b${long}1${long}!`);
    await shows('.versions h2', '3 siblings');
    const shown = await page.locator('.versions pre').allInnerTexts();
    expect(shown.map((text) => text.replace(/x+| … .*? … /g, '')).sort()).toEqual(['"a1"', '"a2"', '"b1!"']);
    await shows('.versions mark', '2');
  });

  const items = Array.from({ length: 400 }, (_, place) => `item ${place}`).join();
  const zeros = '0,'.repeat(1500);
  it.each([
    ['a difference', `a${items}1${items}a`, `b${items}2${items}b`, 2],
    ['one more of many equal items', `a${zeros}a`, `b${zeros}0,b`, 2],
    ['a common part that both ends have moved', `Ann${items}9`, `Bernd${items}10`, 2],
    ['a common part', `Ann${items}1`, `Bernd${items}2`, 0],
  ])('says whether long siblings may differ in a gap that hides %s', async (_, one, other, count) => {
    await openKey({ mode: 'vv' }, one, other);
    await shows('.versions h2', '2 siblings');
    expect(await page.locator('.versions mark', { hasText: 'that may differ' }).count()).toBe(count);
  });

  it('deletes a key again after a deletion with an unknown outcome', async () => {
    const cluster = await openKey({ workload: undefined, mode: undefined }, 'milk');
    await pressWithoutResponse('Delete');
    await cluster.put(KEY, 'rice');
    await shows('.versions pre', '"rice"');
    await press('Delete');
    await expect.poll(async () => (await cluster.get(KEY)).value, PATIENT).toBeUndefined();
    await press('Dismiss');
    await page.reload();
    await lights('linear-register.absent');
    expect(await page.locator('.unsettled').count()).toBe(0);
  });

  it.each(['vv', 'lww'] as const)('retries a write only if it has not arrived, in mode %s', async (mode) => {
    const cluster = await openKey({ mode }, 'milk');
    const values = async () =>
      mode === 'vv' ? (await cluster.siblings(KEY)).values : [(await cluster.get(KEY)).value];
    for (const [value, arrives] of Object.entries({ tea: true, jam: false })) {
      await page.getByLabel('value').fill(`"${value}"`);
      await pressWithoutResponse('Write', arrives);
      await press('Retry this request');
      await page.locator('.unsettled').waitFor({ state: 'detached' });
      expect(await values()).toEqual([value]);
      await shows('.versions pre', value);
    }
    await page.getByLabel('value').fill('"oil"');
    await pressWithoutResponse('Write');
    await cluster.put(KEY, 'rice', mode === 'vv' ? { context: (await cluster.siblings(KEY)).context } : {});
    await press('Retry this request');
    await shows('.unsettled', 'nothing was sent');
    expect(await values()).toEqual(['rice']);
  });

  it('says what to do if a key has changed before its deletion, until the next action', async () => {
    const cluster = await openKey({ workload: undefined, mode: undefined }, 'milk');
    await shows('.versions pre', '"milk"');
    const release = await holdRequests(page, /registers/);
    await cluster.put(KEY, 'rice');
    await press('Delete');
    await shows('.problem', 'Check its new value, and press Delete again');
    await release();
    await shows('.versions pre', '"rice"');
    await press('Write');
    await page.locator('.problem').waitFor({ state: 'detached' });
  });

  it('selects the keys in conflict, and counts them', async () => {
    const cluster = await openKey({ mode: 'vv' }, 'milk', 'tea');
    await cluster.put('settled', 1);
    await page.goBack();
    await shows('td a', 'settled');
    await page.getByLabel('selection').selectOption('conflicts');
    await expect.poll(() => page.locator('td a').allInnerTexts(), PATIENT).toEqual([KEY]);
    await page.getByRole('link', { name: 'Cluster' }).click();
    await shows('[data-member] dd', '1 key');
  });

  it('shows a key of mode lww', async () => {
    await openKey({ mode: 'lww' }, 'milk');
    await lights('lww-register.live');
    await press('Delete');
    await lights('lww-register.deleted');
    expect(await page.locator('.problem').count()).toBe(0);
  });

  it.each(['Write', 'Delete'])('warns after %s if no majority has the change', async (button) => {
    const [own, absent] = await freePorts(2);
    await openKey({ id: 'n1', cluster: { n1: `127.0.0.1:${own}`, n2: `127.0.0.1:${absent}` } }, 'milk');
    await shows('.versions pre', '"milk"');
    await press(button);
    await shows('.problem', 'no majority has confirmed it');
  });

  it('shows a key of the Raft store, and overwrites no later write', async () => {
    const cluster = await openKey({ workload: undefined, mode: undefined }, 'milk');
    await lights('linear-register.present');
    await page.getByLabel('value').fill('"tea"');
    await cluster.put(KEY, 'rice');
    await shows('.versions pre', '"rice"');
    await press('Write');
    await shows('.problem', 'Another client has changed this key');
    await press('Delete');
    await lights('linear-register.absent');
    await press('Write');
    await shows('.versions pre', '"tea"');
    for (const [typed, refusal] of [
      ['9007199254740993', 'would be rounded'],
      ['1e999', 'must not contain'],
    ] as const) {
      await page.getByLabel('value').fill(typed);
      await press('Write');
      await shows('.problem', refusal);
    }
    expect((await cluster.get(KEY)).value).toBe('tea');
    await press('Discard');
    await page.locator('.problem').waitFor({ state: 'detached' });
  });

  it.each([
    ['Raft', { workload: undefined, mode: undefined }],
    ['vv', { mode: 'vv' }],
    ['lww', { mode: 'lww' }],
  ] as const)('keeps what is typed during and right after a write, on %s', async (_, options) => {
    const cluster = await openKey(options, 'milk');
    const form = page.getByLabel('value');
    const write = async (value: number) => {
      await press('Write');
      await expect.poll(async () => (await cluster.get(KEY)).value, PATIENT).toBe(value);
    };
    await form.fill('1');
    let release = await holdRequests(page, /^PUT/);
    await press('Write');
    await form.fill('12');
    await release();
    await shows('[role=status]', 'Written');
    expect(await form.inputValue()).toBe('12');

    // The page cannot read the key again before the next edit.
    release = await holdRequests(page, /^GET/);
    await write(12);
    await shows('[role=status]', 'Written');
    expect(await form.inputValue()).toBe('12');
    await form.fill('123');
    await release();
    await write(123);
    // Without a draft, the form follows the key again.
    await cluster.put(KEY, 'rice');
    await expect.poll(() => form.inputValue(), PATIENT).toContain('rice');
  });

  it.each([
    ['Raft', { workload: undefined, mode: undefined }, 'Delete', /^null$/],
    ['vv', { mode: 'vv' }, 'Keep only this', /^"\w+"$/],
  ] as const)(
    'bases each change on the one before, without a read, on %s',
    async (_, options, first, left) => {
      const cluster = await openKey(options, 'milk', 'tea');
      await shows('.versions pre', '"tea"');
      const form = page.getByLabel('value');
      const release = await holdRequests(page, /registers/);
      await press(first);
      await expect.poll(() => form.inputValue(), PATIENT).toMatch(left);
      await form.fill('1');
      await press('Write');
      await shows('[role=status]', 'Written');
      expect((await cluster.get(KEY)).value).toBe(1);
      await press('Delete');
      await expect.poll(async () => (await cluster.get(KEY)).value, PATIENT).toBeUndefined();
      await release();
    },
  );

  it('does not wait anew for a silent node after a change has failed', async () => {
    await openKey({ mode: 'lww' }, 'milk');
    await shows('.versions pre', '"milk"');
    const release = await holdRequests(page, /charts$/);
    const poll = await page.waitForRequest(/charts$/);
    await page.route('**/kv/*', (route) => route.abort());
    await press('Write');
    await shows('.unsettled', 'may have been applied');
    // This poll tells whether the page is live, so only its own timeout may end it.
    expect([poll.failure(), await page.innerText('.bar .status')]).not.toEqual([expect.anything(), '● live']);
    await release();
  });

  it("shows a key's lease, and a write keeps it", async () => {
    // A hook would hide the lease.
    const cluster = await openKey({ workload: undefined, mode: undefined, authorize: undefined }, 'milk');
    const lease = await cluster.lease({ ttlMs: 7_200_000, keepAlive: false });
    for (const key of [KEY, 'other']) await cluster.put(key, 'rice', { lease: lease.id });
    await lights('lease.granted');
    await shows('.lease', 'Expires in 2 h');
    expect(await page.locator('.lease a').allInnerTexts()).toEqual(['other']);
    await page.getByLabel('value').fill('"tea"');
    await press('Write');
    await shows('.versions pre', '"tea"');
    await Promise.all(Array.from({ length: 30 }, (_, i) => cluster.put(`!${i}`, i, { lease: lease.id })));
    await shows('.lease', 'It has more than 20 keys');
    await expect.poll(() => page.locator('.lease li').count(), { timeout: 30_000 }).toBe(20);
    await page.getByRole('link', { name: 'Keys' }).first().click();
    await page.getByLabel('key or prefix').fill('!');
    await press('Next');
    await page.getByRole('link', { name: '!9' }).click();
    await lights('linear-register.present');
    await page.goBack();
    await shows('.pages', 'page 2');
    expect(await page.getByLabel('key or prefix').inputValue()).toBe('!');
    await page.goForward();
    await lease.revoke();
    await lights('linear-register.absent');
  });

  it('lists a key that is not UTF-8 by its bytes', async () => {
    const cluster = await openKey({ workload: undefined, mode: undefined }, 'milk');
    await cluster.transaction({ success: [{ type: 'put', key: 'raw\udcff', value: 1 }] });
    await page.goBack();
    await shows('td span', 'raw%FF');
  });
});
