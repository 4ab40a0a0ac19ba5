import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { isEvicted } from '../../../../machines/raft/log.ts';
import { WORKLOADS } from '../../../../machines/workloads.ts';
import type { SimulatedHost } from '../../../../src/tools/simulator/host.ts';
import { linkOf } from '../../../../src/tools/simulator/read-options.ts';
import { createRun } from '../../../../src/tools/simulator/task.ts';
import { readLink } from '../../../../src/tools/ui/play/link.ts';
import { PlaySession } from '../../../../src/tools/ui/play/session.ts';
import { STORIES, storyNamed } from '../../../../src/tools/ui/play/stories/index.ts';
import { clipsOf } from '../../../../src/tools/ui/play/stories/story.ts';
import {
  clickAgain,
  findBrowser,
  findHardButtons,
  focusedText,
  startBrowser,
  watch,
} from '../../../support/browser.ts';
import { findFirefox, startFirefox } from '../../../support/firefox.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';
import { PLANTED } from './planted.ts';

const ACTORUM = fileURLToPath(new URL('../../../../dist/actorum.js', import.meta.url));
const BUILT = new URL('../../../../dist/play/index.html', import.meta.url);
/** Long enough for a busy machine. */
const SOON = { timeout: 60_000, interval: 30 };

const LINKS = [
  ...Array.from({ length: SOAK ? 12 : 1 }, (_, at) => `seed=${at + 1}`),
  ...WORKLOADS.slice(0, SOAK ? undefined : 1).map(
    (workload) => `seed=13&workload=${workload}&nodes=3&time-limit=2&rate=20`,
  ),
  ...PLANTED.slice(0, SOAK ? undefined : 1).map(({ link, bug }) => `${link}&bug=${bug}`),
  'seed=7&time-limit=2&crash-at=n1:5:none&moves=900:kill:n1,950:reseed:1',
];

type Place = { readonly x: number; readonly y: number };

const executable = findBrowser();

it('the page is smaller than 1 MB', () => {
  expect(statSync(BUILT).size).toBeLessThan(1_000_000);
});

it.runIf(SOAK && findFirefox())(
  'gives the same hashes in Firefox as in Node',
  { timeout: 400_000 },
  async () => {
    const tab = await startFirefox(findFirefox()!);
    for (const link of LINKS) {
      await tab.goto('about:blank');
      await tab.goto(`${BUILT}#${link}&run=1`);
      await expect
        .poll(() => tab.evaluate('document.documentElement.dataset.traceHash'), { ...SOON, message: link })
        .toBe(createRun(readLink(link).options).run().traceHash);
    }
  },
);

describe.skipIf(executable === null)('the page, in a browser', () => {
  let browser: Browser;
  let page: Page;
  let seen: ReturnType<typeof watch>;
  beforeAll(async () => {
    browser = await startBrowser(executable!);
  });
  afterAll(() => browser?.close());
  afterEach(async () => {
    await page.close();
    expect(seen.errors).toEqual([]);
    expect(
      seen.requests.filter((request) => !request.startsWith('data:')),
      'only the page itself',
    ).toHaveLength(1);
  });

  async function open(address: string, options: BrowserContextOptions = {}): Promise<void> {
    page = await browser.newPage({ viewport: { width: 1100, height: 1000 }, ...options });
    seen = watch(page);
    await page.goto(new URL(address, BUILT).href);
  }

  /** Follows a link within the page, and waits until the page has taken it. */
  const follow = (link: string) =>
    page.evaluate(
      `new Promise((done) => { onhashchange = () => done(); location.hash = ${JSON.stringify(link)}; })`,
    );
  const button = (name: string | RegExp) => page.getByRole('button', { name, exact: true }).first();
  const says = (selector: string, text: string | RegExp) =>
    expect.poll(() => page.textContent(selector), SOON).toMatch(text);
  const traceHash = () => page.getAttribute('html[data-trace-hash]', 'data-trace-hash');

  async function placeOf(selector: string, share = 0.5): Promise<Place> {
    const { x = 0, y = 0, width = 0, height = 0 } = (await page.locator(selector).boundingBox()) ?? {};
    return { x: x + width * share, y: y + height / 2 };
  }

  async function drag(from: Place, to: Place, hasTouch: boolean): Promise<void> {
    if (hasTouch) {
      const device = await page.context().newCDPSession(page);
      await device.send('Input.dispatchTouchEvent', { type: 'touchStart', touchPoints: [from] });
      await device.send('Input.dispatchTouchEvent', { type: 'touchMove', touchPoints: [to] });
      await device.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] });
      return;
    }
    await page.mouse.move(from.x, from.y);
    await page.mouse.down();
    await page.mouse.move(to.x, to.y, { steps: 3 });
    await page.mouse.up();
  }

  it('gives the same hashes as Node', async () => {
    await open(`${BUILT}#t=0`);
    for (const link of LINKS) {
      await follow(`${link}&run=1`);
      expect(await page.getByRole('alert').count(), link).toBe(0);
      expect(await traceHash(), link).toBe(createRun(readLink(link).options).run().traceHash);
    }
  });

  it('actorum play serves the run that actorum sim prints', async () => {
    const args = ['--seed', '7', '--nodes', '5', '--crash-rate', '1', '--time-limit', '2'];
    const child = spawn(process.execPath, [ACTORUM, 'play', ...args]);
    try {
      await open(`${String(await once(child.stdout, 'data')).split(' ')[0]}&run=1`);
      const { stdout } = spawnSync(process.execPath, [ACTORUM, 'sim', ...args, '--json'], {
        encoding: 'utf8',
      });
      expect(await traceHash()).toBe(JSON.parse(stdout).traceHash);
    } finally {
      child.kill();
    }
  });

  it('opens with five nodes, a marked leader and a writing client, and explains an invalid URL', async () => {
    await open('');
    expect(await page.locator('.member').count()).toBe(5);
    expect(await page.locator('.crown').count()).toBe(1);
    await says('.person', /write \d/);
    await follow('seed=1&nodes=0');
    await says('[role=alert]', 'nodes is "0"; it takes');
  });

  it.runIf(SOAK)('plays each story to its end', async () => {
    await open('#story=election');
    for (const { title, scenes, question } of STORIES) {
      await says('.scene h2', title);
      await page.getByLabel('speed').selectOption('10');
      for (const { text } of scenes) {
        await says('.told', text);
        await button('Next').press('Enter');
      }
      await says('.told', question.hint);
      await button('Show me').click();
      await says('.told', question.answer);
      await page.locator('.scene a').click();
    }
    await says('.guide', 'Try to break it');
  });

  it.runIf(SOAK)("scrolls the solution of a story's question into view on a phone", async () => {
    await open('#story=vote', { hasTouch: true, viewport: { width: 360, height: 480 } });
    await page.getByLabel('speed').selectOption('1');
    while (await button('Next').isVisible()) await button('Next').tap();
    await page.locator('[data-member=n2] .name').tap();
    await button('Kill').tap();
    // Restart takes the place of Kill, so an immediate tap would count as the second one of a double tap.
    await button('Restart').press('Enter');
    await says('.answer', 'n2 has voted twice');
    await says('.headline', 'n1 and n3 both lead term 1');
    await expect.poll(async () => (await placeOf('.answer')).y, SOON).toBeGreaterThan(0);
  });

  it.runIf(SOAK)(
    'shows the link to the tour on a phone, and opens and closes the details of a node',
    async () => {
      await open('#t=1500', { hasTouch: true, viewport: { width: 360, height: 640 } });
      expect((await placeOf('.pitch a')).y).toBeLessThan(200);
      await page.locator('[data-member=n2] .name').tap();
      await button(/^Inside/).tap();
      await expect.poll(async () => (await placeOf('.facts')).y, SOON).toBeLessThan(300);
      await button('Close n2').tap();
      await button('Did I break it?').waitFor();
    },
  );

  it('shows markup in a URL as text', async () => {
    await open('#t=0');
    for (const name of ['', 'seed=', 'story=', 'nemesis=', 'moves=', 'bug=']) {
      await follow(`${name}<img src onerror>`);
      await says('[role=alert]', '<img src onerror>');
    }
  });

  it.each([['mouse', false, 1900], ...soakOnly<[[string, boolean, number]]>(['touch', true, 360])])(
    'kills a node, cuts a link and rewinds by %s, and shares the result as a URL',
    async (_, hasTouch, width) => {
      await open('#t=1500', { hasTouch, viewport: { width, height: 1000 } });
      const press = hasTouch ? 'tap' : 'click';
      await page.getByLabel('speed').selectOption('0');
      await page.locator('[data-member=n1] .name')[press]();
      await button('Kill')[press]();
      await says('.headline', 'n1 is down');
      await button('Share')[press]();
      const shared = await page.getByLabel('This link').inputValue();
      await button('Close')[press]();
      const { x, y } = await placeOf('[aria-label="Cut the link between n3 and n4"] .reach');
      await drag({ x, y: y + 30 }, { x, y: y - 15 }, hasTouch);
      await says('.headline', 'n3 and n4 cannot reach each other');
      await expect.poll(() => page.url(), SOON).toContain('1500:kill:n1,1500:cut:n3:n4');
      await drag(await placeOf('.strip', 0.5), await placeOf('.strip', 0.3), hasTouch);
      await says('.headline', /^n1 leads term 1\.$/);
      await follow(new URL(shared).hash);
      await says('.headline', /n1 is down\.$/);
    },
  );

  it('acts on the moment that is shown, while a rewind is still under way', async () => {
    await open('#t=60000');
    await page.getByLabel('speed').selectOption('0');
    await page.getByLabel('speed').blur();
    await says('.now', /^60\.000 s$/);
    // All in one task, so that no frame passes between them.
    await page.evaluate(`
      for (const _ of [1, 2]) dispatchEvent(new KeyboardEvent('keydown', { key: 'ArrowLeft' }));
      [...document.querySelectorAll('button')].find((one) => one.textContent === 'Another future').click();`);
    await expect.poll(() => page.url(), SOON).toContain('reseed');
    expect(page.url()).toMatch(/,59[89]\d\d(\.\d)?:reseed:1/);
    await says('.now', /^59\.[89]\d\d s$/);
  });

  it('kills the leader of the moment to which it rewinds', async () => {
    await open('#moves=15000:kill:n1&t=17000');
    await says('.headline', /^n[2-5] leads/);
    await page.evaluate(`
      const strip = document.querySelector('.strip input');
      strip.value = 14000;
      strip.dispatchEvent(new Event('input'));
      [...document.querySelectorAll('button')].find((one) => one.textContent === 'Kill the leader').click();`);
    await expect.poll(() => page.url(), SOON).toContain('14000:kill:');
    expect(page.url()).toContain('14000:kill:n1');
  });

  it('takes each of two quick clicks, and has its keys after the pointer has used a control', async () => {
    await open('#t=1500');
    await page.getByLabel('speed').click();
    await page.getByLabel('speed').selectOption('0');
    await page.locator('[data-member=n2] .name').dblclick();
    await button('Kill').click();
    await button('Restart').waitFor();
    // The second click of a double click does not press the button that has replaced the first.
    await clickAgain(page);
    await button('Clock +5 s').dblclick();
    await expect.poll(() => page.url(), SOON).toContain('1500:clock:n2:10000');
    expect(page.url()).toContain('1500:kill:n2,1500:clock:n2:5000');

    await page.getByLabel('time').click({ position: { x: 30, y: 5 } });
    await says('.now', /^0\.[01]\d\d s$/);
    await page.keyboard.press('Shift+ArrowLeft');
    await says('.now', '0.000 s');
  });

  it('checks the whole session after a rewind, returns to free play, and pauses on Space after a click', async () => {
    await open('#moves=700:write:n1,1500:kill:n2&t=1000');
    await button('Did I break it?').click();
    await says('.verdict', 'keeps its guarantees');
    expect(page.url()).toContain('1500:kill:n2');
    await page.getByLabel('time').fill('1550');
    await page.locator('[data-member=n2] .name').click();
    await button('Restart').click();
    await page.waitForSelector('[data-do="pause"]');
    await page.keyboard.press('Space');
    await page.waitForSelector('[data-do="play"]');
    await expect.poll(() => page.url(), SOON).toMatch(/time-limit=300&.*1550:start:n2&/);
    await page.waitForSelector('.verdict', { state: 'detached' });
  });

  it('returns to free play after a verdict and a reload', async () => {
    await open('#moves=700:write:n1&t=1000');
    await button('Did I break it?').click();
    await says('.verdict', 'keeps its guarantees');
    await follow('t=0');
    await page.goBack();
    await page.getByLabel('time').fill('900');
    await button('Kill the leader').click();
    await expect.poll(() => page.url(), SOON).toMatch(/time-limit=300&.*900:kill:n1&/);
  });

  it('comes back from a story to the same moment, and keeps the focus after Enter', async () => {
    await open('#moves=700:write:n1&t=1000');
    await page.getByLabel('time').fill('2500');
    await says('.now', /^2\.500 s$/);
    await page.getByRole('link', { name: '2 Safe write' }).press('Enter');
    await says('.scene h2', 'A write that survives');
    expect(await focusedText(page)).toBe('2 Safe write');
    await button('Next').press('Enter');
    await button('Back').press('Enter');
    await page.waitForSelector('.scene button:disabled');
    expect(await focusedText(page)).toMatch(/^BackAgain/);
    await page.goBack();
    await says('.guide', 'Try to break it');
    await says('.now', /^2\.500 s$/);
    await page.locator('[data-member=n2] .name').click();
    await says('.facts', 'In term 1');
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      expect(await findHardButtons(page), colorScheme).toEqual([]);
    }
  });

  it('plays on after a failure that has ended the run', async () => {
    const story = storyNamed('vote');
    const { options, fromMs } = clipsOf(story).at(-1)!;
    const solved = new PlaySession(options, fromMs).play(story.question.solution);
    await open(`#${linkOf(solved.options)}&t=${fromMs + 2500}`);
    await says('.actions', 'The run is over');
    await page.getByLabel('speed').selectOption('10');
    await button('Play on').click();
    await says('.now', /^([4-9]|\d\d+)\.\d+ s/);
  });

  it('goes to the wrong read of a failure, and marks entries that have left the memory', async () => {
    const link = 'workload=lin-kv&seed=17&nodes=3&time-limit=12&nemesis=partition@1&bug=stale-read';
    const session = new PlaySession(readLink(link).options);
    const isEvictedAt = ({ raft }: SimulatedHost) => raft?.context.log.entries.slice(-5).some(isEvicted);
    session.advance(12_000, () => session.hosts.some(isEvictedAt));
    await open(`#${link}&t=${session.nowMs}`);
    await says('.log-key', '⋯ its value is only on disk');
    await button(/^Go to the failure/).click();
    await says('.notes li', /ends with “read: (null|\d+)”/);
  });

  /** Opens the question of a story. */
  async function ask(id: string, speed: string): Promise<void> {
    const { scenes, question } = storyNamed(id);
    await open(`#story=${id}`);
    await page.getByLabel('speed').selectOption(speed);
    for (const { text } of scenes) {
      await says('.told', text);
      await button('Next').click();
    }
    await says('.told', question.hint);
  }

  it('does not take a step back for a solution', async () => {
    await ask('survival', '0');
    await button(/^previous event/).click();
    await button(/^previous event/).click();
    // The guide and the list of events are drawn together.
    await says('.notes li', 'A client sends “write 2”');
    expect(await page.locator('.answer').count()).toBe(0);
  });

  it('does not take two concurrent writes for a lost one', async () => {
    await ask('clocks', '0');
    for (const node of ['n1', 'n2']) {
      await page.locator(`[data-member=${node}] .name`).click();
      await button(`Deselect ${node}`).waitFor();
      await button('Write').click();
    }
    await page.getByLabel('speed').selectOption('0.1');
    await button('Play').click();
    await says('.guide + .details', /write [23]: ok.*write [23]: ok/s);
    expect(await page.locator('.answer').count()).toBe(0);
  });

  it('takes no fast clock for a slow one, and says when the hint about clocks no longer works', async () => {
    await ask('clocks', '1');
    const act = async (node: string, ...labels: string[]) => {
      await page.locator(`[data-member=${node}] .name`).click();
      await button(`Deselect ${node}`).waitFor();
      for (const label of labels) await button(label).click();
    };
    for (const label of ['Clock +5 s', 'Kill']) {
      await act('n2', label);
      await says('.told', 'Press Again');
      await button('Again').click();
      await says('.told', 'set its clock back');
    }
    await act('n2', 'Write');
    await says('.details', 'write 2: ok');
    await button('Clock −5 s').click();
    await button('Write').click();
    await says('.told', /Press Again|Yes\./);
  });

  it.each(['stale-read', 'vote'])('says when it is too late for the question of %s', async (id) => {
    await ask(id, '1');
    await button('Play').click();
    await says('.told', 'Press Again');
    await button('Again').click();
    await says('.told', storyNamed(id).question.hint);
  });

  it('keeps its scene in a reload, takes a double click as one, and has its clock in sight on a phone', async () => {
    const { scenes, question } = storyNamed('minority');
    await open('#story=minority&scene=3', { viewport: { width: 400, height: 700 } });
    await says('.told', scenes[2]!.text);
    const clock = (await page.locator('.now').boundingBox())!;
    expect(clock.y + clock.height).toBeLessThan(700);
    await button('Next').click();
    await page.waitForURL(/scene=4$/);
    seen.requests.length = 0;
    await page.reload();
    await says('.told', scenes[3]!.text);
    await button('Next').click();
    await says('.told', question.hint);
    await clickAgain(page);
    await button(/^n2: /).press('Enter');
    await button('Kill').click();
    await says('.told', 'Press Again');
    expect(await page.locator('.notes').first().textContent()).not.toContain('The network is cut');

    await follow('t=1500');
    await button('Did I break it?').click();
    await button('Play on').waitFor();
    await clickAgain(page);
    await button('Share').click();
    expect(await page.getByLabel('This link').inputValue()).not.toContain('time-limit=300');
  });

  it('goes to a failure at the time that the link gives, and shows its operations with their key', async () => {
    const { options, fromMs } = clipsOf(storyNamed('stale-read')).at(-1)!;
    const failing = new PlaySession(options, fromMs).play(['read:n1']).options;
    // This run is too long to end during the test.
    await open(`#${linkOf({ ...failing, seconds: 86_000, keys: 2 })}&t=0&failure=${fromMs}`);
    await button(/^Go to the failure/).click();
    await says('.notes', /“read” to n1\. \(key \d+\)/);
    expect(await page.locator('.verdict').count()).toBe(0);
    await follow(`${linkOf({ ...failing, seconds: 3 })}&run=1`);
    await says('.verdict h3', /on key \d+ contradict/);
    await says('.operations', /write 2.*read -> 1/);
  });

  it('shows the failure of a long run', async () => {
    // The player's moves make the run fail, whatever its length.
    const { options, fromMs } = clipsOf(storyNamed('stale-read')).at(-1)!;
    const failing = new PlaySession(options, fromMs).play(['read:n1']).options;
    await open(`#${linkOf({ ...failing, seconds: 61 })}&t=0`);
    await says('.verdict', 'This run violates a guarantee');
  });

  it('works by keyboard, and every control has a name', async () => {
    await open('#t=710');
    await page.getByLabel('speed').selectOption('0');
    const use = async (name: string) => {
      await button(name).waitFor({ state: 'attached' });
      const focused = () =>
        page.evaluate('document.activeElement.ariaLabel ?? document.activeElement.textContent');
      for (let tabs = 0; (await focused()) !== name; tabs += 1) {
        expect(tabs, `Tab reaches "${name}"`).toBeLessThan(100);
        await page.keyboard.press('Tab');
      }
      await page.keyboard.press('Enter');
    };
    await use('Cut the link between n4 and n5');
    await use('n1: leader');
    await page.waitForSelector('.drawing [data-state="raft.leader.serving"].active');
    await says('.facts', /In term 1 it has voted for itself.*heartbeats in \d+ ms/);
    await use('Message write from c-1 to n1');
    await use('Drop this message');
    await expect.poll(() => page.url(), SOON).toMatch(/710:cut:n4:n5,710:lose:\d+/);
    await page.keyboard.press('Shift+ArrowLeft');
    await says('.now', '0.700 s');
    expect(await page.locator('body').ariaSnapshot()).not.toMatch(
      /- (button|link|slider|combobox|img)(:|$)/m,
    );
    await use('code');
    await says('dialog', /machines\/raft\/raft\.\w+\.ts:\d+/);
  });

  it.runIf(SOAK)('shows a planted bug from its URL, and goes to its failure', async () => {
    await open('#t=0');
    for (const { link, bug, property } of PLANTED) {
      await follow(`${link}&bug=${bug}`);
      await says('.verdict', property);
    }
    await button(/^Go to the failure/).click();
    await says('body', /n3 votes for n1/);
  });

  it.runIf(SOAK)('has no overflow at 360, 768 and 1440 px, light and dark', async () => {
    await open('#t=0');
    for (const link of ['t=1746', 'story=stale-read', `${PLANTED[0].link}&bug=blind-vote&run=1`]) {
      await follow(link);
      await button(/^n2: /).press('Enter');
      for (const width of [360, 768, 1440]) {
        await page.setViewportSize({ width, height: 900 });
        for (const colorScheme of ['light', 'dark'] as const) {
          await page.emulateMedia({ colorScheme });
          const wider = `[...document.querySelectorAll('html, aside, .stage, .card')]
            .filter((part) => part.scrollWidth > part.clientWidth).map((part) => part.className)`;
          await expect
            .poll(() => page.evaluate(wider), { ...SOON, message: `${link} at ${width}` })
            .toEqual([]);
        }
      }
    }
  });
});
