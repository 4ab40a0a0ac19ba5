import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dataOf, runLab, surprises } from '../../src/lab/lab.ts';
import { figuresOf, tablesOf } from '../../src/lab/report/figures.ts';
import { page } from '../../src/lab/report/page.ts';
import { STRATEGIES } from '../../src/lab/strategies/index.ts';
import { findBrowser, NO_BROWSER, startBrowser, watch } from '../support/browser.ts';
import { LAYOUT, type Layout } from '../support/layout.ts';
import { SOAK, soakOnly } from '../support/more.ts';

const DOCS = fileURLToPath(new URL('../../docs', import.meta.url));
const MENDED = 'npm run lab';

/** The gate leaves out the slowest experiment, which metadata.test.ts covers. */
const QUICK = [
  'skew-loss',
  'causal-skew',
  'backward-step',
  'tombstone',
  'siblings',
  'commit-wait',
  'amnesia',
];
const results = runLab({ strategies: STRATEGIES, skewMs: 500, nodes: 3, seed: 1 }, SOAK ? undefined : QUICK);
const html = page(results);

describe('the report of the lab', () => {
  it('has the expected verdicts', () => {
    expect(surprises(results)).toEqual([]);
  });

  it.runIf(SOAK)('matches the recorded data', () => {
    const hashes = dataOf(results).experiments.map((data) => {
      const hash = createHash('sha256').update(JSON.stringify(data)).digest('hex').slice(0, 16);
      return `${data.name} ${hash}`;
    });
    expect(hashes).toMatchInlineSnapshot(`
      [
        "skew-loss 8fa5fb4f980a98fc",
        "causal-skew f9fc878d29913fbd",
        "backward-step 33266800ad4a89f5",
        "tombstone 406f2566cae56db0",
        "metadata ffc5b553896d29e1",
        "siblings 016d1e4a63ab0be1",
        "commit-wait 0842b07e5058a082",
        "amnesia 68de5453f9d7ba9a",
      ]
    `);
  });

  it.runIf(SOAK)('has the same figures and tables as docs/clocks.md', () => {
    const figures = figuresOf(results);
    const there = readdirSync(join(DOCS, 'clocks')).sort();
    expect(there, MENDED).toEqual([...figures.map(({ file }) => file), 'tables.md'].sort());
    for (const { file, text } of figures) {
      // Programs other than browsers do not support CSS variables, and would draw these parts in black.
      expect(text).not.toContain('var(');
      expect(readFileSync(join(DOCS, 'clocks', file), 'utf8') === text, `${file}: ${MENDED}`).toBe(true);
    }
    const tables = tablesOf(results);
    expect(readFileSync(join(DOCS, 'clocks', 'tables.md'), 'utf8'), MENDED).toBe(tables);
    const text = readFileSync(join(DOCS, 'clocks.md'), 'utf8');
    for (const table of tables.trim().split('\n\n').slice(1))
      expect(text, 'copy it from tables.md').toContain(table);
    for (const { file } of figures) expect(text).toContain(`(clocks/${file})`);
  });

  it('begins with a lost write if there is one', () => {
    const lead = (text: string) => text.slice(text.indexOf('<body>'), text.indexOf('<table'));
    expect(lead(html)).toContain(
      'Alice writes at n3, whose clock is 500 ms fast. 213 ms later Bob writes\nat n1',
    );
    expect(lead(html)).toContain("Bob's write is lost</b>");
    expect(lead(html).match(/Lamport diagram/g)).toHaveLength(2);
    // The clock is ahead by less than the time between the writes, so Bob's write has the highest timestamp.
    const kept = runLab({ strategies: STRATEGIES, skewMs: 90, nodes: 3, seed: 1 }, ['skew-loss']);
    expect(lead(page(kept))).not.toContain('is lost');
  });

  it('draws only the nodes that have events', () => {
    const many = runLab({ strategies: STRATEGIES, skewMs: 500, nodes: 9, seed: 1 }, ['skew-loss']);
    expect(page(many).match(/class="row-name"/g)).toHaveLength(2 * (STRATEGIES.length + 2));
  });

  it('contains its raw data', () => {
    const [, data = ''] = /<script type="application\/json" id="data">(.*)<\/script>/.exec(html) ?? [];
    expect(JSON.parse(data)).toEqual(JSON.parse(JSON.stringify(dataOf(results))));
  });
});

const executable = findBrowser();

// `npm run lab` creates the report that is opened here.
describe.skipIf(executable === null)(
  `the report in a browser${executable === null ? ` (${NO_BROWSER})` : ''}`,
  () => {
    let folder = '';
    let browser: Browser;
    let address = '';
    beforeAll(async () => {
      folder = mkdtempSync(join(tmpdir(), 'report-'));
      const file = join(folder, 'lab.html');
      writeFileSync(file, html);
      address = pathToFileURL(file).href;
      browser = await startBrowser(executable ?? '');
    });
    afterAll(async () => {
      await browser?.close();
      rmSync(folder, { recursive: true });
    });

    it.each([
      [400, 'light'],
      ...soakOnly([400, 'dark'] as const, [1600, 'light'] as const, [1600, 'dark'] as const),
    ] as const)('sends no requests, and fits into %i px, %s', async (width, colorScheme) => {
      const tab = await browser.newPage({ viewport: { width, height: 900 }, colorScheme });
      const { requests, errors } = watch(tab);
      await tab.goto(address, { waitUntil: 'load' });
      const found = await tab.evaluate<Layout>(LAYOUT);
      await tab.close();
      expect(requests).toEqual([address]);
      expect(errors).toEqual([]);
      expect(found.dangling).toEqual([]);
      expect(found.links).toBeGreaterThan(7.5 * results.found.length);
      expect(found.width).toBeLessThanOrEqual(width);
      expect(found.overlaps).toEqual([]);
      expect(found.outside).toEqual([]);
    });
  },
);
