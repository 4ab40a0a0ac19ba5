// Takes a path of the checkout's chart in a browser, and compares the page with the chart at the start and after each step.
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import type { FoundPath } from 'actorum/testing';
import type { Page, Route } from 'playwright-core';
import type { checkout } from '../checkout.ts';

const BUTTONS = { pay: 'Pay', cancel: 'Cancel' };

/** An ignored reply changes nothing on the page, so only these counters show when the page has handled it. */
const COUNT_REQUESTS = `{
  const { fetch } = window;
  window.requests = { sent: 0, ended: 0 };
  window.fetch = (...args) => {
    requests.sent += 1;
    return fetch(...args).finally(() => (requests.ended += 1));
  };
}`;

/**
 * @param page a new page
 * @param url where index.html is served
 * @throws AssertionError at the first step after which the page differs from the chart
 */
export async function drive(
  page: Page,
  url: string,
  { start, steps }: FoundPath<typeof checkout>,
): Promise<void> {
  const charges: Route[] = [];
  await page.route('**/charge', (route) => void charges.push(route));
  await page.addInitScript(COUNT_REQUESTS);
  await page.clock.pauseAt(new Date('2100-01-01'));
  await page.goto(url);

  async function reply(call: number, status: number): Promise<void> {
    await until(async () => charges.length > call);
    const ended = await page.evaluate<number>('requests.ended');
    await charges[call]!.fulfill({ status });
    await until(() => page.evaluate(`requests.ended > ${ended}`));
  }

  async function compare(step: number, { state, calls, started }: typeof start): Promise<void> {
    const status = await page.getByRole('status').textContent();
    const sent = await page.evaluate<number>('requests.sent');
    assert.deepEqual(
      { step, status, charges: sent },
      { step, status: state.value, charges: calls.charge ?? 0 },
    );
    await until(async () => charges.length === sent);
    for (const { call, input } of started) assert.deepEqual(charges[call]!.request().postDataJSON(), input);
  }

  await compare(0, start);
  for (const [index, step] of steps.entries()) {
    if (step.kind === 'event') await page.getByRole('button', { name: BUTTONS[step.event.type] }).click();
    if (step.kind === 'wait') await page.clock.runFor(step.waitMs);
    if (step.kind === 'result') await reply(step.call, 200);
    if (step.kind === 'failure') await reply(step.call, 502);
    await compare(index + 1, step);
  }
}

async function until(isMet: () => Promise<boolean>): Promise<void> {
  while (!(await isMet())) await setTimeout(5);
}
