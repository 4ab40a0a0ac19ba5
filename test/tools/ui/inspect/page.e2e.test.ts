import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Feed } from '../../../../src/core/trace/feed.ts';
import { inspectCommand } from '../../../../src/tools/cli/inspect.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../../src/tools/cli/test.ts';
import { openLiveView, pageWith } from '../../../../src/tools/ui/inspect/index.ts';
import { findBrowser, findHardButtons, startBrowser, watch } from '../../../support/browser.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK } from '../../../support/more.ts';
import { PLANTED } from '../play/planted.ts';
import { HEADER, RECORDS } from './run.ts';

const ACTORUM = fileURLToPath(new URL('../../../../dist/actorum.js', import.meta.url));
/** The page does not update parts outside the visible area, so all of it has to fit. */
const WHOLE_PAGE = { width: 1440, height: 2600 };
/** Long enough for a busy machine. */
const SOON = { timeout: 60_000, interval: 30 };
/** At this width, the smallest text of the overview of Raft is 9 px high. */
const MIN_CHART_WIDTH = 600;
const LIT_LEADER = '.state[data-state="raft.leader"].active';

/** The minimum contrast of normal text in the Web Content Accessibility Guidelines (AA). */
const MIN_CONTRAST = 4.5;
type Colour = readonly [red: number, green: number, blue: number];
type ActiveText = { readonly text: string; readonly ink: Colour; readonly ground: Colour };
/**
 * Runs in the page. Returns the texts of active states, with the actual colours of the text and of its box.
 */
const ACTIVE_TEXTS = `(() => {
  const canvas = document.createElement('canvas').getContext('2d', { willReadFrequently: true });
  const painted = (element) => {
    canvas.fillStyle = getComputedStyle(element).fill;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data].slice(0, 3);
  };
  return [...document.querySelectorAll('.drawing [data-state].active')].flatMap((state) => {
    const ground = painted(state.querySelector(':scope > .box'));
    return [...state.querySelectorAll(':scope > text:not(:has(tspan)), :scope > text tspan')].map((text) => ({
      text: text.textContent, ink: painted(text), ground,
    }));
  });
})()`;

/** The contrast from 1 to 21, as the guidelines define it. */
function contrast(one: Colour, other: Colour): number {
  const [dark = 0, light = 0] = [one, other].map(luminance).sort((a, b) => a - b);
  return (light + 0.05) / (dark + 0.05);
}

function luminance(colour: Colour): number {
  const [red = 0, green = 0, blue = 0] = colour.map((byte) => {
    const share = byte / 255;
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
  });
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

const executable = findBrowser();

/** A run of `actorum sim` with three nodes and a fault now and then. */
const SIMULATED = ['--workload', 'lin-kv', '--seed', '3', '--nodes', '3', '--nemesis', 'kill@0.5,pause@0.5'];

describe.skipIf(executable === null)('the page, in a browser', () => {
  let browser: Browser;
  let folder = '';
  const started: ChildProcess[] = [];
  beforeAll(async () => {
    browser = await startBrowser(executable!);
    folder = mkdtempSync(join(tmpdir(), 'actorum-inspect-'));
  });
  afterAll(async () => {
    for (const child of started) child.kill('SIGKILL');
    await browser?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  /** Starts a command with a live view. @returns the address of its page */
  function show(...args: string[]): Promise<string> {
    const child = spawn(process.execPath, [ACTORUM, ...args], { stdio: ['pipe', 'ignore', 'pipe'] });
    started.push(child);
    let told = '';
    return new Promise((resolve, reject) => {
      child.stderr.on('data', (chunk) => {
        told += String(chunk);
        const url = /(?:live view|inspect): (http\S+)/.exec(told)?.[1];
        if (url !== undefined) resolve(url);
      });
      child.once('exit', () => reject(new Error(`it ended: ${told}`)));
    });
  }

  /** The nodes whose state `leader` is highlighted. */
  const litLeaders = (page: Page) =>
    page
      .locator(`[data-node]:has(${LIT_LEADER})`)
      .evaluateAll((found) => found.map((node) => node.getAttribute('data-node')));

  /** Waits until exactly one node has its state `leader` highlighted. */
  async function litLeader(page: Page): Promise<void> {
    await expect.poll(async () => (await litLeaders(page)).length, SOON).toBe(1);
  }

  /** Moves to a time of the run on the timeline. */
  async function scrubTo(page: Page, ms: number): Promise<void> {
    const slider = page.getByRole('slider');
    const [min, max] = await Promise.all(
      ['aria-valuemin', 'aria-valuemax'].map(async (name) => Number(await slider.getAttribute(name))),
    );
    const box = await page.locator('.timeline').boundingBox();
    if (box === null || min === undefined || max === undefined) throw new Error('there is no timeline');
    const label = 34;
    await page.mouse.click(box.x + label + ((box.width - label) * (ms - min)) / (max - min), box.y + 8);
  }

  const showDetails = (page: Page) => page.getByRole('button', { name: 'Show details' }).click();

  const shownMs = async (page: Page) => Number(await page.getByRole('slider').getAttribute('aria-valuenow'));

  it.runIf(SOAK)(
    'shows one leader, the next one after a partition, and the earlier one after scrolling back, without requests to other machines',
    async () => {
      const url = await show(
        ...[
          'test',
          '--node-count',
          '3',
          '--time-limit',
          '7',
          '--rate',
          '30',
          '--latency',
          '3',
          '--seed',
          '7',
          '--quiet',
        ],
        ...['--nemesis', 'partition:leader', '--nemesis-interval', '2'],
        ...['--store', join(folder, 'store'), '--inspect'],
      );
      const page = await browser.newPage({ viewport: WHOLE_PAGE });
      const seen = watch(page);
      const headline = page.locator('.headline h2');
      await page.goto(url);
      await showDetails(page);
      await litLeader(page);
      await page.waitForSelector('[data-status="ended"]', { timeout: 60_000 });
      // The page may have opened late, so the leaders are collected afterwards.
      await page.keyboard.press('Home');
      await expect.poll(() => shownMs(page), SOON).toBeLessThan(1000);
      const leaders = new Map<string, number>();
      for (let event = 0; event < 40 && leaders.size < 2; event += 1) {
        const beforeMs = await shownMs(page);
        await page.keyboard.press('Shift+ArrowRight');
        await expect.poll(() => shownMs(page), SOON).toBeGreaterThan(beforeMs);
        const [, leader] = /^(n\d) leads/.exec((await headline.textContent()) ?? '') ?? [];
        if (leader !== undefined && !leaders.has(leader)) leaders.set(leader, await shownMs(page));
      }
      const [[first, firstMs], [second]] = [...leaders] as [[string, number], [string]];
      await expect.poll(() => litLeaders(page), SOON).toContain(second);
      const facts = page.locator(`[data-node="${second}"] [data-fact="term"] b`);
      expect(Number(await facts.textContent())).toBeGreaterThan(1);

      await scrubTo(page, firstMs + 1);
      await expect.poll(() => litLeaders(page), SOON).toEqual([first]);
      expect(await headline.textContent()).toContain(`${first} leads term `);
      // The chart below shows the state of that time, too.
      await page.locator(`[data-member="${first}"]`).click();
      await expect
        .poll(() => page.locator('.drawing [data-state="raft.leader"].active').count(), SOON)
        .toBe(1);

      await page.keyboard.press('End');
      await page.getByRole('searchbox').fill('partition');
      await page.locator('.events-panel li.fault button').first().click();
      // This is the partitioned leader. On a busy machine, the page may have opened later and never shown it as
      // the leader.
      await expect.poll(async () => (await litLeaders(page)).length, SOON).toBe(1);
      await expect.poll(() => page.locator('.badge.cut-off').count(), SOON).toBe(1);
      expect(await page.locator('.verdict.ok').textContent()).toMatch(/^OK/);

      expect(seen.errors).toEqual([]);
      expect(seen.requests.length).toBeGreaterThan(1);
      for (const request of seen.requests) expect(request).toMatch(/^(http:\/\/127\.0\.0\.1:\d+\/|data:)/);
      await page.close();
    },
    60_000,
  );

  it('follows a live run, can be paused, and continues', async () => {
    const view = await openLiveView(0, { ...HEADER, time: 'real' });
    const push = (from: number, to: number) => {
      for (const record of RECORDS.slice(from, to)) view.feed.push(record);
    };
    const page = await browser.newPage();
    await page.goto(view.url);
    const moment = async () => Number(await page.locator('output').getAttribute('data-moment'));
    push(0, 500);
    await expect.poll(moment, SOON).toBe(500);
    await page.keyboard.press('Space');
    await page.waitForSelector('[data-do="play"]');
    push(500, 1000);
    const latestMs = async () => Number(await page.getByRole('slider').getAttribute('aria-valuemax'));
    await expect.poll(latestMs, SOON).toBe(RECORDS[999]?.t);
    expect(await moment()).toBe(500);
    await page.locator('[data-do="follow"]').click();
    await expect.poll(moment, SOON).toBe(1000);
    await page
      .locator('input[type=file]')
      .setInputFiles({ name: 'notes.txt', mimeType: 'text/plain', buffer: Buffer.from('milk\n') });
    await expect.poll(() => page.textContent('.notices'), SOON).toContain('notes.txt');
    push(1000, 1500);
    await expect.poll(moment, SOON).toBe(1500);
    await view.close();
    await page.waitForSelector('[data-status="ended"]');
    expect(await moment()).toBe(1500);
    await page.close();
  });

  it('says "offline" while its server is frozen or killed, but not while the run is quiet', async () => {
    const [frozen, quiet] = await Promise.all([
      show('node', '--inspect'),
      openLiveView(0, { ...HEADER, time: 'real' }),
    ]);
    const [other, page] = [await browser.newPage(), await browser.newPage()];
    await other.goto(quiet.url);
    await page.goto(frozen);
    await page.waitForSelector('[data-status="live"]');
    started.at(-1)!.kill('SIGSTOP');
    await page.waitForSelector('[data-status="offline"]');
    await other.waitForSelector('[data-status="live"]');
    started.at(-1)!.kill('SIGCONT');
    await page.waitForSelector('[data-status="live"]');
    started.at(-1)!.kill('SIGKILL');
    await page.waitForSelector('[data-status="offline"]');
    await Promise.all([page.close(), other.close(), quiet.close()]);
  });

  const recordings = new Map<readonly string[], { readonly trace: string; readonly url: string }>();

  /** Records a simulation as one self-contained page, once. @returns the files of its trace and its page */
  function recorded(options = SIMULATED): { readonly trace: string; readonly url: string } {
    const known = recordings.get(options);
    if (known !== undefined) return known;
    const [trace, html] = [join(folder, `${recordings.size}.jsonl`), join(folder, `${recordings.size}.html`)];
    const run = [...options, '--time-limit', '3', '--trace', trace];
    spawnSync(process.execPath, [ACTORUM, 'sim', ...run]);
    spawnSync(process.execPath, [ACTORUM, 'inspect', trace, '--out', html]);
    const recording = { trace, url: pathToFileURL(html).href };
    recordings.set(options, recording);
    return recording;
  }

  it.runIf(SOAK)(
    'opens a recorded run at the election of its first leader, and plays it like a video',
    async () => {
      const page = await browser.newPage();
      const seen = watch(page);
      await page.goto(recorded().url);
      const headline = page.locator('.headline h2');
      await expect.poll(() => headline.textContent(), SOON).toMatch(/^n\d leads term 1/);
      expect(await page.locator('[data-member][data-role="leader"] .crown').count()).toBe(1);
      expect(await page.locator('.verdict.ok').count()).toBe(1);
      const openedMs = await shownMs(page);
      expect(openedMs).toBeLessThan(2000);
      expect(await shownMs(page)).toBe(openedMs);

      const button = page.locator('.play');
      expect(await button.textContent()).toBe('Play');
      await button.click();
      await expect.poll(() => shownMs(page), SOON).toBeGreaterThan(openedMs);
      expect(await button.textContent()).toBe('Pause');
      await button.blur();
      await page.keyboard.press('Space');
      await expect.poll(() => button.textContent(), SOON).toBe('Play');

      const pausedMs = await shownMs(page);
      await page.keyboard.press('Shift+ArrowLeft');
      await expect.poll(() => shownMs(page), SOON).toBeLessThan(pausedMs);
      await page.keyboard.press('Home');
      await expect.poll(() => headline.textContent(), SOON).toMatch(/^No leader/);
      await page.keyboard.press('End');
      await page.getByLabel('speed').selectOption('5');
      // After its end, the run starts again.
      await page.keyboard.press('Space');
      await expect.poll(() => button.textContent(), SOON).toBe('Play');
      expect(seen.errors).toEqual([]);
      await page.close();
    },
  );

  it('draws the latest messages, and goes back to the one that is clicked', async () => {
    const page = await browser.newPage({ viewport: WHOLE_PAGE });
    const seen = watch(page);
    await page.goto(recorded().url);
    await showDetails(page);
    await page.waitForSelector('.lamport .election');
    const overflow = () =>
      page.locator('.diagram > div').evaluate((view) => view.scrollWidth - view.clientWidth);
    await expect.poll(overflow, SOON).toBe(0);
    expect(await findHardButtons(page)).toEqual([]);
    const openedMs = await shownMs(page);
    await page
      .locator('.lamport .vote .said', { hasText: /n\d → n\d vote.request/ })
      .first()
      .click();
    await expect.poll(() => page.locator('.lamport .election').count(), SOON).toBe(0);
    expect(await shownMs(page)).toBeLessThan(openedMs);
    expect(seen.errors).toEqual([]);
    await page.close();
  });

  it.runIf(SOAK)('shows active states in readable colours, in light and dark mode', async () => {
    const { url } = recorded();
    for (const colorScheme of ['light', 'dark'] as const) {
      const page = await browser.newPage({ viewport: WHOLE_PAGE, colorScheme });
      await page.goto(url);
      await showDetails(page);
      await page.waitForSelector('.drawing .active.leaf');
      const texts = (await page.evaluate(ACTIVE_TEXTS)) as readonly ActiveText[];
      expect(texts.length).toBeGreaterThan(10);
      const unreadable = texts.filter(({ ink, ground }) => contrast(ink, ground) < MIN_CONTRAST);
      expect(unreadable, colorScheme).toEqual([]);
      await page.close();
    }
  });

  it.runIf(SOAK)('keeps the logs of all nodes visible when the details take half of the space', async () => {
    const page = await browser.newPage({ viewport: { width: 1100, height: 1000 } });
    await page.goto(recorded().url);
    await showDetails(page);
    await page.keyboard.press('End');
    await page.waitForSelector('.member .entry:nth-of-type(5)');
    const frame = await page.locator('.cluster').boundingBox();
    const logs = await Promise.all(
      (await page.locator('.member .entry').all()).map((one) => one.boundingBox()),
    );
    expect(Math.min(...logs.map((box) => box?.x ?? 0))).toBeGreaterThanOrEqual(frame?.x ?? 0);
    await page.close();
  });

  it('opens a failed run at its failure, with the chart, the conflicting entries and the steps, on a phone', async () => {
    const { bug, link, property, step } = PLANTED[0];
    const options = [...link.split('&').map((pair) => `--${pair}`), '--bug', bug];
    await runCommand(simCommand, [...options, '--trace', 'failed.jsonl', '--report', 'report.html'], folder);
    expect(readFileSync(join(folder, 'report.html'), 'utf8')).toMatch(step);
    await runCommand(inspectCommand, ['failed.jsonl', '--out', 'failed.html'], folder);

    const page = await browser.newPage({ viewport: { width: 400, height: 850 } });
    await page.goto(pathToFileURL(join(folder, 'failed.html')).href);
    await page.waitForSelector('.logs .conflict');
    expect(await page.textContent('.failure')).toContain(property);
    expect(await page.textContent('.notes')).toMatch(step);
    expect(new Set(await page.locator('.logs .conflict').allTextContents())).toEqual(new Set(['t1', 't2']));
    const leader = await page.locator('.overview [data-state="raft.leader"].active').boundingBox();
    expect(leader && leader.y + leader.height).toBeLessThan(850);
    expect((await page.locator('.overview > svg').boundingBox())?.width).toBeGreaterThan(MIN_CHART_WIDTH);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);

    await page.locator('.notes button').first().click();
    await page.waitForSelector('.logs .conflict', { state: 'detached' });
    await page.close();
  });

  it.runIf(SOAK)('fits on a phone, and a touch on the timeline moves through the run', async () => {
    const page = await browser.newPage({ viewport: { width: 400, height: 850 }, hasTouch: true });
    await page.goto(recorded().url);
    await page.waitForSelector('.crown');
    // The picture comes first, and a node leads to the details.
    expect(await page.locator('.diagram, .node, .panel').count()).toBe(0);
    await page.locator('.crown').tap();
    await page.waitForSelector('.diagram');
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    const parts = await page.locator('button, .node, .member, canvas, h2').all();
    const boxes = await Promise.all(parts.map((part) => part.boundingBox()));
    expect(boxes.length).toBeGreaterThan(10);
    expect(boxes.filter((box) => box !== null && (box.x < 0 || box.x + box.width > 400))).toEqual([]);
    const openedMs = await shownMs(page);
    await page.locator('.timeline').tap({ position: { x: 300, y: 10 } });
    await expect.poll(() => shownMs(page), SOON).toBeGreaterThan(openedMs);
    await page.close();
  });

  it.runIf(SOAK)(
    'shows the chart of a durable actor at once, hides routine events, and adapts to a smaller window',
    async () => {
      const order = fileURLToPath(new URL('../../../../examples/order/order.ts', import.meta.url));
      const page = await browser.newPage({ viewport: WHOLE_PAGE });
      await page.addInitScript(`new MutationObserver(() => {
      window.deniedChart ||= document.querySelector('.drawing .empty')?.textContent.includes('no chart');
    }).observe(document, { subtree: true, childList: true, characterData: true })`);
      await page.goto(recorded([order, '--seed', '3', '--nodes', '3', '--nemesis', 'none']).url);
      await page.waitForSelector('.stage .drawing [data-state^="order actor."].active', { timeout: 60_000 });
      expect(await page.evaluate('window.deniedChart')).toBeFalsy();
      await page.keyboard.press('End');
      await page.getByRole('searchbox').fill('quorum.timeout');
      await page.getByLabel('routine').check();
      await page.waitForSelector('.events-panel li button');
      await page.getByLabel('routine').uncheck();
      await page.waitForSelector('.events-panel .empty');
      await page.setViewportSize({ width: 400, height: 850 });
      await expect
        .poll(async () => (await page.locator('.timeline svg').boundingBox())?.width, SOON)
        .toBeLessThan(400);
      await page.close();
    },
  );

  it("steps through a protocol's counterexample, with its children and changes on the first screen", async () => {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    const seen = watch(page);
    const expectTexts = (selector: string) =>
      expect.poll(() => page.locator(selector).allTextContents(), SOON);
    await page.goto(await show('check', 'test/tools/ui/inspect/counter.mjs', '--nodes', '1', '--inspect'));
    await expectTexts('.failure h2').toEqual(['Does not hold: the ids are unique']);
    await expectTexts('[data-field="issued"] dd').toEqual([
      expect.stringMatching(/70 more, 71, .* 101, 101]$/),
    ]);
    await expectTexts('.contexts dd mark').toEqual(['101']);
    await expectTexts('.timers').toEqual(['no timer runs']);
    await expectTexts('[data-actor] b').toEqual(['n1', 'n1/idler']);
    expect((await page.locator('.contexts dd mark').boundingBox())?.y).toBeLessThan(800);

    await page.getByRole('button', { name: 'replies generate_ok to c1 {id: 101}' }).click();
    await expectTexts('.chosen .title').toEqual([expect.stringMatching(/^n1\/c1.*ended at step \d+$/)]);
    await expectTexts('.drawing .taken').toEqual([expect.stringContaining('done')]);
    await expectTexts('.drawing [data-state$=".writing"]').toEqual([
      expect.stringContaining('rpc write to lin-kv'),
    ]);
    await page.locator('[data-actor="node/idler"] button').click();
    await expectTexts('.drawing .active').toEqual([expect.stringContaining('idle')]);
    expect(seen.errors).toEqual([]);
    await page.close();
  });

  it("shows a clicked node's chart on the first screen, and marks compacted entries", async () => {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    const { trace, url } = recorded();
    await page.goto(url);
    // In the end, n2 has installed a snapshot of all entries but one.
    const changes = [
      ['n1', 900],
      ['n2', 1000],
    ].map(([node, first]) => ({
      kind: 'step',
      t: 9000,
      node,
      actor: 'raft',
      chart: 'raft',
      event: { type: 'turn.ended' },
      state: 'follower',
      changed: { commitIndex: 1000, log: { length: 1000, terms: [[first, 9]], last: [] } },
    }));
    const buffer = Buffer.from(
      readFileSync(trace, 'utf8') + changes.map((one) => JSON.stringify(one)).join('\n'),
    );
    await page.locator('input[type=file]').setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer });
    await expect.poll(() => page.textContent('output'), SOON).toContain('9.000');
    await page.keyboard.press('End');
    await expect.poll(() => page.locator('.logs tr:has-text("n2") .compacted').count(), SOON).toBe(9);
    expect(await page.locator('.logs .compacted').count()).toBe(9);
    await page.locator('[data-member="n2"] .name').click();
    const box = (await page.locator('.panel:has([aria-label="actor"])').boundingBox())!;
    expect(box.y + box.height).toBeLessThan(900);
    expect(await page.getByLabel('actor').locator(':checked').textContent()).toBe('n2 raft');
    await page.close();
  });

  /** Writes a trace of three nodes. @returns its file */
  function writeTrace(name: string, records: readonly object[]): string {
    writeFileSync(join(folder, name), [HEADER, ...records].map((one) => JSON.stringify(one)).join('\n'));
    return join(folder, name);
  }

  const raftStep = (t: number, state: unknown, context: object) => ({
    kind: 'step',
    t,
    node: 'n1',
    actor: 'raft',
    chart: 'raft',
    event: { type: 'turn.ended' },
    state,
    context,
  });

  it('gives a true headline while nodes start, and revives no killed leader by its last steps', async () => {
    const page = await browser.newPage();
    const { url } = recorded();
    await page.goto(url);
    await page.waitForSelector('.crown');
    expect(await findHardButtons(page)).toEqual([]);
    const io = (t: number) => ({ ...raftStep(t, 'serving', {}), actor: 'io', chart: 'maelstrom-io' });
    const fault = (t: number, name: string) => ({ kind: 'fault', t, fault: name, nodes: ['n1'], text: name });
    const records = [
      [io(1), '1 node runs.', 'other'],
      [raftStep(2, { leader: 'serving' }, { term: 1 }), 'n1 leads term 1.', 'leader'],
      [fault(3, 'crash'), 'No node is running; n1 is down.', 'down'],
      [raftStep(4, { leader: 'serving' }, { term: 1 }), 'No node is running; n1 is down.', 'down'],
      [fault(5, 'restart'), 'No node is running yet.', 'starting'],
      [io(6), 'No node is running yet.', 'starting'],
      [raftStep(7, 'follower', { term: 1 }), 'No leader: the followers wait for one.', 'follower'],
    ] as const;
    await page.locator('input[type=file]').setInputFiles(
      writeTrace(
        'killed.jsonl',
        records.map(([record]) => record),
      ),
    );
    await page.waitForSelector('[role=slider][aria-valuemax="7"]');
    for (const [{ t }, headline, role] of records) {
      await page.goto(`${url}#t=${(t + 0.5) / 1000}`);
      await page.waitForSelector(`output[data-moment="${t}"]`);
      await expect.poll(() => page.textContent('.headline h2'), SOON).toBe(headline);
      expect(await page.getAttribute('[data-member=n1]', 'data-role')).toBe(role);
    }
    await page.close();
  });

  it('keeps the records around the early failure of a long trace', async () => {
    const diagnosis = { summary: ['It broke.'], nodes: ['n1'], index: null, t: 400, steps: [] };
    const trace = writeTrace('long.jsonl', [
      raftStep(399, { leader: 'serving' }, { term: 1 }),
      raftStep(401, 'follower', { term: 2 }),
      ...Array.from({ length: 170_000 }, (_, id) => ({ kind: 'receive', t: 402 + id, id })),
      { kind: 'verdict', t: 200_000, verdict: 'illegal', text: 'It broke.', diagnosis },
    ]);
    await runCommand(inspectCommand, [trace, '--out', 'long.html'], folder);
    const page = await browser.newPage();
    await page.goto(pathToFileURL(join(folder, 'long.html')).href);
    await expect.poll(() => page.textContent('.headline h2'), SOON).toBe('n1 leads term 1.');
    await page.locator('input[type=file]').setInputFiles(trace);
    await page.waitForSelector(
      '[role=slider][aria-valuemin="399"][aria-valuemax^="150"][aria-valuenow="400"]',
    );
    await page.keyboard.press('End');
    await expect.poll(() => page.textContent('.headline p'), SOON).toContain('later records are left out');
    await page.close();
  });

  it("draws a user's chart although its record is too old for the page", async () => {
    const feed = new Feed({ ...HEADER, nodes: ['n1'] }, { records: 2, characters: 1e6 });
    const definition = JSON.stringify({ id: 'lamp', initial: 'on', states: { on: {} } });
    feed.push({ kind: 'chart', t: 0, chart: 'lamp', definition });
    const step = {
      kind: 'step',
      node: 'n1',
      actor: 'node',
      chart: 'lamp',
      state: 'on',
      context: {},
    } as const;
    for (const t of [1, 2, 3]) feed.push({ ...step, t, event: { type: 'tick' }, effects: [] });
    writeFileSync(join(folder, 'old-chart.html'), pageWith(feed));
    const page = await browser.newPage({ viewport: WHOLE_PAGE });
    await page.goto(pathToFileURL(join(folder, 'old-chart.html')).href);
    await page.waitForSelector('.drawing [data-state="lamp.on"]');
    await page.close();
  });

  it('opens the trace of a failed test at its failure, and the report of a failed sim has the last states', async () => {
    const file = fileURLToPath(new URL('./third-request.mjs', import.meta.url));
    const run = '--nodes 1 --concurrency 1 --rate 10 --time-limit 30 --store store --trace test.jsonl';
    expect(await runCommand(testCommand, [file, ...run.split(' ')], folder)).toMatchObject({ status: 1 });
    await runCommand(inspectCommand, ['test.jsonl', '--out', 'test.html'], folder);
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(pathToFileURL(join(folder, 'test.html')).href);
    await expect.poll(() => page.textContent('.failure'), SOON).toContain('at most two requests');
    await expect.poll(() => page.textContent('[data-field="count"] dd'), SOON).toBe('3');

    const simulated = [file, '--nodes', '1', '--seed', '1', '--report', 'sim.html'];
    const { stdout } = await runCommand(simCommand, simulated, folder);
    await page.goto(pathToFileURL(join(folder, 'sim.html')).href);
    const [state] = await page.locator('h3:text("In the end") + ul li').allTextContents();
    expect(state).toContain('n1');
    expect(stdout.split('In the end:')[1]).toContain(state);
    await page.close();
  });

  it('lets the Raft chart of the site scroll on a phone', async () => {
    const fileOf = (path: string) => new URL(`../../../../${path}`, import.meta.url);
    const styles = `img { max-width: 100% } ${readFileSync(fileOf('site/.vitepress/theme/style.css'), 'utf8')}`;
    const image = `<img src="${fileOf('docs/charts/raft-overview.svg')}">`;
    writeFileSync(
      join(folder, 'site.html'),
      `<style>${styles}</style><div class="vp-doc"><p><a>${image}</a></p></div>`,
    );
    const page = await browser.newPage({ viewport: { width: 400, height: 850 } });
    await page.goto(pathToFileURL(join(folder, 'site.html')).href);
    expect(await page.evaluate("document.querySelector('p').scrollWidth")).toBeGreaterThan(MIN_CHART_WIDTH);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    await page.close();
  });

  it('opens a trace with the file picker, and steps from event to event', async () => {
    const { trace, url } = recorded();
    const page = await browser.newPage({ viewport: WHOLE_PAGE });
    const seen = watch(page);
    await page.goto(url);
    await page.waitForSelector('.verdict.ok');
    await showDetails(page);
    const moment = async () => Number(await page.locator('output').getAttribute('data-moment'));
    const lines = readFileSync(trace, 'utf8').trimEnd().split('\n');
    await page.keyboard.press('End');
    await expect.poll(moment, SOON).toBe(lines.length - 1);
    await page.getByRole('searchbox').fill('outcomes.received');
    await page.getByRole('searchbox').blur();
    await page.keyboard.press('ArrowLeft');
    await expect
      .poll(async () => JSON.parse(lines[await moment()] ?? '').event?.type, SOON)
      .toBe('outcomes.received');

    await page.locator('input[type=file]').setInputFiles({
      name: 'other.jsonl',
      mimeType: 'application/jsonl',
      buffer: Buffer.from(`${lines.slice(0, 40).join('\n')}\n{"kind":"st`),
    });
    await page.waitForSelector('.notices');
    expect(await page.locator('.notices').textContent()).toBe('line 41 is not JSON');
    await page.keyboard.press('End');
    await expect.poll(moment, SOON).toBe(39);
    expect(seen.errors).toEqual([]);
    expect(seen.requests.filter((request) => !/^(file:|data:)/.test(request))).toEqual([]);
    await page.close();
  });

  it('has its keys after each control, and opens a file anew each time', async () => {
    const { trace, url } = recorded();
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(`${url}#t=0.1`);
    await expect.poll(() => shownMs(page), SOON).toBe(100);
    await page.goto(`${url}#t=0.2`);
    await expect.poll(() => shownMs(page), SOON).toBe(200);

    const lines = readFileSync(trace, 'utf8').split('\n');
    const file = join(folder, 'rerun.jsonl');
    const openFirst = async (count: number) => {
      writeFileSync(file, lines.slice(0, count).join('\n'));
      const [chooser] = await Promise.all([page.waitForEvent('filechooser'), page.click('.open')]);
      await chooser.setFiles(file);
      const endMs = () => page.getByRole('slider').getAttribute('aria-valuemax');
      await expect.poll(endMs, SOON).toBe(String(JSON.parse(lines[count - 1]!).t));
    };
    await openFirst(600);
    await page.waitForSelector('.crown');
    await showDetails(page);
    const useMenu = async (...keys: string[]) => {
      await page.getByLabel('speed').click();
      for (const key of keys) await page.keyboard.press(key);
    };
    const controls = {
      'the file picker': () => openFirst(400),
      'a menu': () => useMenu('ArrowDown', 'Enter'),
      'a menu without a change': () => useMenu('Escape'),
      'a checkbox': () => page.getByLabel('heartbeats').click(),
      'the filter': () => page.getByRole('searchbox').press('Enter'),
    };
    for (const [name, use] of Object.entries(controls)) {
      await use();
      for (const [key, mark] of [
        ['End', 'output[data-moment="399"]'],
        ['Home', 'output:not([data-moment="399"])'],
      ] as const) {
        await page.keyboard.press(key);
        await expect.poll(() => page.locator(mark).count(), { ...SOON, message: name }).toBe(1);
      }
      expect(await page.evaluate('document.activeElement.tagName'), name).toBe('BODY');
    }
    await page.close();
  });
});

describe('findBrowser', () => {
  it('returns the browser in CHROMIUM, then one in the PATH, and otherwise null', () => {
    expect(findBrowser({ CHROMIUM: '/somewhere/chrome', PATH: '' })).toBe('/somewhere/chrome');
    expect(findBrowser({ PATH: '/nowhere:/neither' })).toBeNull();
  });
});
