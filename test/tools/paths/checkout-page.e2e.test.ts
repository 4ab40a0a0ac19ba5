import { readFileSync } from 'node:fs';
import { transformSync } from 'esbuild';
import type { Browser, BrowserContext } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { checkout } from '../../../examples/checkout.ts';
import { drive } from '../../../examples/checkout-page/drive.ts';
import { pathsOf } from '../../../src/tools/paths/index.ts';
import { findBrowser, NO_BROWSER, startBrowser } from '../../support/browser.ts';
import { SOAK } from '../../support/more.ts';

const read = (name: string) =>
  readFileSync(new URL(`../../../examples/checkout-page/${name}`, import.meta.url), 'utf8');
const FORM = read('checkout-form.ts');
const ORIGIN = 'http://localhost';

const BUGS = [
  ['a double click', "if (this.status !== 'cart') return;", '', 'pay, pay (ignored)'],
  ['a reply after its timeout', 'this.#request === request', 'true', 'pay, after 10 s, charge done (late)'],
  [
    'a wrong input',
    'attempt: this.#attempts',
    'attempt: 1',
    'pay, after 10 s, after 2 s, charge done (late)',
  ],
  ['a timer that is not cancelled', 'clearTimeout(this.#timer);', '', 'pay, done, after 10 s (cancelled)'],
] as const;

const executable = findBrowser();

describe('the checkout page', () => {
  const { paths } = pathsOf({ machine: checkout, all: true });
  let browser: Browser | undefined;
  beforeAll(async () => {
    if (executable !== null) browser = await startBrowser(executable);
  });
  afterAll(() => browser?.close());

  async function serve(context: BrowserContext, form: string): Promise<void> {
    const { code } = transformSync(form, { loader: 'ts' });
    await context.route(`${ORIGIN}/`, (route) =>
      route.fulfill({ contentType: 'text/html', body: read('index.html') }),
    );
    await context.route('**/checkout-form.ts', (route) =>
      route.fulfill({ contentType: 'text/javascript', body: code }),
    );
  }

  /** The name of the first path on which the page differs from the chart; null for none. */
  async function findFailure(form: string, some: typeof paths): Promise<string | null> {
    for (const path of some) {
      const context = await browser!.newContext();
      await serve(context, form);
      try {
        await drive(await context.newPage(), ORIGIN, path);
      } catch (error) {
        if (Object(error).code !== 'ERR_ASSERTION') throw error;
        return path.name;
      } finally {
        await context.close();
      }
    }
    return null;
  }

  it('follows its chart', async ({ skip }) => {
    skip(executable === null, NO_BROWSER);
    // A page for each path takes long, so the gate takes those that find the bugs, and the longest.
    const longest = paths.toSorted((a, b) => a.steps.length - b.steps.length).at(-1);
    const some = paths.filter((path) => SOAK || path === longest || BUGS.some((bug) => bug[3] === path.name));
    expect(await findFailure(FORM, some)).toBeNull();
  });

  it.for(BUGS)('fails with %s', async ([, correct, wrong, name], { skip }) => {
    skip(executable === null, NO_BROWSER);
    expect(FORM).toContain(correct);
    expect(read('README.md')).toContain(`\`${name}\``);
    const some = paths.filter((path) => SOAK || path.name === name);
    expect(await findFailure(FORM.replace(correct, wrong), some)).toBe(name);
  });
});
