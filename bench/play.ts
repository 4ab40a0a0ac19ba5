import { loadavg } from 'node:os';
import { findBrowser, NO_BROWSER, startBrowser } from '../test/support/browser.ts';

/** Measures the frames of the built page of `actorum play`, with five nodes: `npm run bench:play`. */

const PAGE = new URL('../dist/play/index.html', import.meta.url);
const CASES = [
  ['playground, real time', '', '1'],
  ['100 operations a second and faults, real time', 'seed=7&node-count=5&rate=100&time-limit=100', '1'],
  ['playground, 100 times as fast', 'time-limit=3000', '100'],
] as const;
const SECONDS = 5;
const COUNT_FRAMES = `new Promise((done) => {
  let frames = 0;
  const endMs = performance.now() + ${SECONDS * 1000};
  requestAnimationFrame(function next(nowMs) {
    if (nowMs >= endMs) return done(frames);
    frames += 1;
    requestAnimationFrame(next);
  });
})`;

const executable = findBrowser();
if (executable === null) throw new Error(NO_BROWSER);
const browser = await startBrowser(executable);
for (const [name, link, speed] of CASES) {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  await page.goto(`${PAGE}#${link}`);
  await page.getByLabel('speed').selectOption(speed);
  const device = await page.context().newCDPSession(page);
  await device.send('Performance.enable', { timeDomain: 'threadTicks' });
  const shownSeconds = async () => Number.parseFloat((await page.textContent('.now')) ?? '');
  const before = await shownSeconds();
  const frames = Number(await page.evaluate(COUNT_FRAMES));
  const reached = ((await shownSeconds()) - before) / SECONDS;
  const { metrics } = await device.send('Performance.getMetrics');
  const cpuMs = ((metrics.find((one) => one.name === 'TaskDuration')?.value ?? 0) * 1000) / frames;
  process.stdout.write(
    `${name}: ${(frames / SECONDS).toFixed(0)} frames a second, ${cpuMs.toFixed(1)} ms of the main thread each, speed ${reached.toFixed(1)}\n`,
  );
  await page.close();
}
await browser.close();
process.stdout.write(`load of the machine: ${loadavg()[0]?.toFixed(1)}\n`);
