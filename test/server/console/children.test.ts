import { expect, it, onTestFinished } from 'vitest';
import { createMachine, sendTo } from 'xstate';
import { findBrowser, startBrowser } from '../../support/browser.ts';
import { SOAK } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 50 };
const executable = findBrowser();
const IDS = Array.from({ length: 1000 }, (_, number) => `job-${number}`);

const job = createMachine({
  id: 'job',
  initial: 'waiting',
  states: { waiting: { after: { 3600000: 'stuck' }, on: { JAM: 'stuck' } }, stuck: {} },
});
const batch = createMachine(
  {
    id: 'batch',
    initial: 'running',
    states: { running: { on: { JAM: { actions: sendTo('job-987', { type: 'JAM' }) } } } },
  },
  { actors: { job } },
);

it.runIf(SOAK && executable !== null)('the console finds and follows one of 1,000 children', async () => {
  const { client, urls } = await ownNodes({ batch });
  const child = { src: 'job', snapshot: { status: 'active', value: 'waiting', context: { tries: 0 } } };
  const actor = client.actor('batch', 'b');
  const context = { jobs: IDS.map((id) => ({ xstate$$type: 1, id })) };
  const children = Object.fromEntries(IDS.map((id) => [id, child]));
  await actor.create({ snapshot: { status: 'active', value: 'running', context, children } });
  const browser = await startBrowser(executable!);
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`${urls[0]}/ui/#/actors/batch/b`);
  const listItems = () => page.locator('.work li').allInnerTexts();
  await expect.poll(listItems, PATIENT).toHaveLength(200);
  await page.getByLabel('filter timers').fill('stuck');
  await actor.send({ type: 'JAM' });
  await expect.poll(listItems, PATIENT).toEqual([expect.stringContaining('job-987 stuck')]);
});
