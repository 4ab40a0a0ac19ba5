import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildSync, transformSync } from 'esbuild';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { assign, createMachine, fromPromise } from 'xstate';
import { checkout } from '../../../examples/checkout.ts';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { findBrowser, NO_BROWSER, startBrowser } from '../../support/browser.ts';
import { SOAK } from '../../support/more.ts';
import { CHECKOUT_BUGS, FORM, failingSteps, loadForm, pastedOptions, testForm } from './support.ts';

const HTML = readFileSync(new URL('../../../examples/checkout-page/index.html', import.meta.url), 'utf8');
const ORIGIN = 'http://localhost';
const executable = findBrowser();

let browser: Browser;
beforeAll(async () => {
  if (executable !== null) browser = await startBrowser(executable);
});
afterAll(() => browser?.close());

async function serve(page: Page, html: string, form = ''): Promise<void> {
  const body = transformSync(form, { loader: 'ts' }).code;
  await page.route(`${ORIGIN}/`, (route) => route.fulfill({ contentType: 'text/html', body: html }));
  await page.route('**/checkout-form.ts', (route) => route.fulfill({ contentType: 'text/javascript', body }));
  await page.goto(ORIGIN);
}

const testPage = (form: string, options: object) =>
  testModel({
    machine: checkout,
    browser,
    open: (page) => serve(page, HTML, form),
    routes: { charge: '/charge' },
    send: (page, { type }) => page.getByRole('button', { name: type }).click(),
    read: (page) => page.getByRole('status').textContent(),
    ...options,
  });

describe('a page', { timeout: 600_000 }, () => {
  it('follows its chart', async ({ skip }) => {
    skip(executable === null, NO_BROWSER);
    const { steps } = await testPage(FORM, SOAK ? {} : { maxSteps: 15 });
    expect(steps).toBeGreaterThan(10);
    expect(browser.contexts()).toEqual([]);
  });

  it.for(CHECKOUT_BUGS)('fails with %s', async ([, correct, wrong], { skip }) => {
    skip(executable === null, NO_BROWSER);
    const form = FORM.replace(correct, wrong);
    // A page for each path takes long, so the gate takes the steps on which the class fails.
    const ofClass = await testForm(await loadForm(form)).catch((error) => error);
    const ofPage = await testPage(form, SOAK ? {} : pastedOptions(ofClass)).catch((error) => error);
    expect(failingSteps(ofPage)).toBe(failingSteps(ofClass));
  });

  it('gets the random numbers and the date, may abort requests, and need not have every button', async ({
    skip,
  }) => {
    skip(executable === null, NO_BROWSER);
    const search = { target: '.loading', actions: assign({ query: ({ event }) => event.query }) };
    const machine = createMachine(
      {
        context: { query: '', text: '' },
        initial: 'idle',
        on: { search },
        states: {
          idle: {},
          loading: {
            invoke: {
              src: 'find',
              input: ({ context }) => context.query,
              onDone: {
                target: 'idle',
                actions: assign({ text: ({ event }) => `${event.output} ${Date.now()}` }),
              },
              onError: 'failed',
            },
          },
          failed: { after: { jitter: 'loading' }, on: { dismiss: 'idle' } },
        },
      },
      { actors: { find: fromPromise(async () => '') }, delays: { jitter: () => 1000 * Math.random() } },
    );
    const html = `<output>idle </output><button id=dismiss hidden>x</button><button id=search>s</button><script>
      let controller, timer, text = '';
      const show = (status) => {
        clearTimeout(timer);
        document.querySelector('output').textContent = status + ' ' + text;
        dismiss.hidden = status !== 'failed';
      };
      dismiss.onclick = () => show('idle');
      search.onclick = async function load() {
        controller?.abort();
        const { signal } = (controller = new AbortController());
        show('loading');
        const response = await fetch('/find?q=ada', { signal }).catch(() => null);
        if (signal.aborted) return;
        if (response.ok) text = (await response.json()) + ' ' + Date.now();
        show(response.ok ? 'idle' : 'failed');
        if (response.status === 503) timer = setTimeout(load, Math.trunc(1000 * Math.random()));
      };
    </script>`;
    const { uncovered } = await testModel({
      machine,
      events: [{ type: 'search', query: 'ada' }],
      outputs: { find: ['Ada'] },
      errors: { find: [{ status: 503 }] },
      browser,
      open: (page) => serve(page, html),
      routes: { find: { url: /find/, input: (request) => new URL(request.url()).searchParams.get('q') } },
      canSend: (state, event) => state.can(event),
      send: (page, { type }) => page.click(`#${type}`),
      read: (page) => page.textContent('output'),
      expected: ({ value, context }) => `${value} ${context.text}`,
      maxSteps: SOAK ? 300 : 70,
    });
    expect(uncovered).toEqual([]);
  });

  it('with Preact runs its effects after a frame, and its own timers fire', async ({ skip }) => {
    skip(executable === null, NO_BROWSER);
    const machine = createMachine(
      {
        initial: 'idle',
        states: {
          idle: { on: { save: 'saving' } },
          saving: { invoke: { src: 'save', onDone: 'saved', onError: 'failed' } },
          saved: { after: { 1000: 'fading' } },
          fading: { after: { 500: 'gone' } },
          gone: {},
          failed: {},
        },
      },
      { actors: { save: fromPromise(async () => null) } },
    );
    const test = (retries: boolean, options: object) => {
      const contents = `import { h, render } from 'preact';
        import { useEffect, useState } from 'preact/hooks';
        const DELAYS = { saved: ['fading', 1000], fading: ['gone', 500], failed: ${retries} && ['saving', 3000] };
        function Note() {
          const [status, set] = useState('idle');
          useEffect(() => {
            if (status === 'saving') fetch('/api/save?id=1', { method: 'POST' }).then(({ ok }) => set(ok ? 'saved' : 'failed'));
            if (DELAYS[status]) setTimeout(() => set(DELAYS[status][0]), DELAYS[status][1]);
          }, [status]);
          return [h('button', { onClick: () => set('saving') }, 'save'), h('output', null, status)];
        }
        render(h(Note), document.querySelector('main'));`;
      const stdin = { contents, resolveDir: import.meta.dirname };
      const script = buildSync({ stdin, bundle: true, write: false }).outputFiles[0]!.text;
      return testModel({
        machine,
        browser,
        open: (page) => serve(page, `<main></main><script>${script}</script>`),
        routes: { save: '/api/save' },
        canSend: (state) => state.matches('idle'),
        send: (page) => page.click('button'),
        read: (page) => page.textContent('output'),
        ...options,
      });
    };
    const steps = [
      { kind: 'event', event: { type: 'save' } },
      { kind: 'result', actor: 'save' },
      { kind: 'wait', waitMs: 1500 },
    ];
    expect((await test(false, SOAK ? {} : { steps })).covered).toContain('state gone');
    expect(failingSteps(await test(true, {}).catch((error) => error))).toBe('save, save error, wait 3 s');
  });

  it('waits for a lazy script, and names what runs in real time', async ({ skip }) => {
    skip(executable === null, NO_BROWSER);
    const test = (script: string) =>
      testModel({
        machine: createMachine({ initial: 'off', states: { off: { on: { load: 'on' } }, on: {} } }),
        browser,
        async open(page) {
          await page.route('**/lazy.js', async (route) => {
            await sleep(100);
            await route.fulfill({ contentType: 'text/javascript', body: script });
          });
          await serve(page, `<button onclick="import('/lazy.js')">off</button>`);
        },
        send: (page) => page.click('button'),
        read: (page) => page.textContent('button'),
        steps: [{ kind: 'event', event: { type: 'load' } }],
      });
    await test(`document.querySelector('button').textContent = 'on'`);
    await expect(test(`indexedDB.open('notes')`)).rejects.toThrow('The page uses IndexedDB');
  });
});
