import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ALL_VECTORS } from '../../../src/tools/lab/experiments/experiment.ts';
import { dataOf, runLab, surprises } from '../../../src/tools/lab/lab.ts';
import { figuresOf, tablesOf } from '../../../src/tools/lab/report/figures.ts';
import { page } from '../../../src/tools/lab/report/page.ts';
import { STRATEGIES } from '../../../src/tools/lab/strategies/index.ts';
import { findBrowser, NO_BROWSER, startBrowser, watch } from '../../support/browser.ts';
import { LAYOUT, type Layout } from '../../support/layout.ts';
import { SOAK, soakOnly } from '../../support/more.ts';

const DOCS = fileURLToPath(new URL('../../../docs', import.meta.url));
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
        "skew-loss a790dc1402d0c8b4",
        "causal-skew 86cfe2d32835d168",
        "backward-step cebf2584571b98b8",
        "tombstone 060206554c3187c9",
        "metadata 10c831643f6eff0d",
        "siblings 783c0360527d5810",
        "commit-wait 592dfa8e7579bb56",
        "amnesia f198768de8d8dee5",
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
    const [, verdicts] = tables.split('\n\n');
    expect(text, 'copy it from tables.md').toContain(verdicts);
    expect(text).toContain('(clocks/tables.md)');
    for (const { file } of figures) expect(text).toContain(`(clocks/${file})`);
  });

  it.each([
    [500, 'w2'],
    // The clock is ahead by less than the time between the writes, so Bob's write has the highest timestamp.
    [90, 'w1'],
  ])('begins with a lost write, and the same write as a sibling, at a skew of %i ms', (skewMs, id) => {
    const text = page(runLab({ strategies: STRATEGIES, skewMs, nodes: 3, seed: 1 }, ['skew-loss']));
    const lead = text.slice(text.indexOf('<body>'), text.indexOf('<table'));
    expect(lead).toContain(`whose clock is ${skewMs} ms fast`);
    const [lost, kept, ...others] = lead.match(/<figure.*?<\/figure>/gs) ?? [];
    expect(lost).toMatch(new RegExp(`Wall clock.*${id} is lost.*${id} acknowledged, but lost`));
    expect(kept).toMatch(
      new RegExp(`Version vectors.*${id} is kept as a sibling.*ends with siblings w1, w2`),
    );
    expect(others).toEqual([]);
  });

  it('begins without a lost write if no strategy has lost one', () => {
    const strategies = STRATEGIES.filter(({ name }) => ALL_VECTORS.includes(name));
    const text = page(runLab({ strategies, skewMs: 500, nodes: 3, seed: 1 }, ['skew-loss']));
    expect(text.match(/<header>.*<\/header>/s)![0].match(/<figcaption>.*?<\/figcaption>/g)).toEqual([
      expect.stringContaining('both writes are kept as siblings'),
    ]);
  });

  it('shows two writes of the runs that each verdict of commit-wait counts', () => {
    const options = { strategies: STRATEGIES, skewMs: 50, epsilonMs: 7, nodes: 3, seed: 1 };
    const cardsOf = (text: string) =>
      text.match(/<figure id="commit-wait--.*?<\/figure>/gs)!.map((figure) => {
        const [, word] = /<figcaption>.*?<b[^>]*>(\w+)/.exec(figure)!;
        return `${word}: ${/<svg.*(out of order|in order).*<\/svg>/s.exec(figure)?.[1]}`;
      });
    const lost = 'lost: out of order';
    expect(cardsOf(html)).toEqual([lost, lost, 'kept: in order']);
    expect(cardsOf(page(runLab(options, ['commit-wait'])))).toEqual([lost, lost, lost]);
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
      [1300, 'dark'],
      ...soakOnly([400, 'dark'] as const, [1600, 'light'] as const, [1600, 'dark'] as const),
    ] as const)('sends no requests, and fits into %i px, %s', async (width, colorScheme) => {
      const tab = await browser.newPage({ viewport: { width, height: 900 }, colorScheme });
      const { requests, errors } = watch(tab);
      await tab.goto(address, { waitUntil: 'load' });
      const found = await tab.evaluate<Layout>(LAYOUT);
      const [lost, kept] = await Promise.all(
        (await tab.locator('header figure svg').all()).map((picture) => picture.boundingBox()),
      );
      const tableOverflow = await tab
        .locator('#verdicts .scroll')
        .evaluate((box) => box.scrollWidth - box.clientWidth);
      await tab
        .locator('#commit-wait summary')
        .evaluate((summary) => summary.closest('details')!.setAttribute('open', ''));
      const hint = await tab.locator('#commit-wait .scroll-hint').first().boundingBox();
      await tab.close();
      expect(hint!.height > 0).toBe(width === 400);
      expect(tableOverflow).toBe(0);
      expect(lost!.y).toBeLessThan(900);
      if (width > 1000) expect(kept!.y).toBe(lost!.y);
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
