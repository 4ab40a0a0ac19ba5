import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { AnyStateMachine } from 'xstate';
import { startTestNode } from '../../../src/server/testing/test-node/index.ts';

const PAGES = ['machines', 'schedules']
  .map((name) => readFileSync(`docs/actors/${name}.md`, 'utf8'))
  .join('');

/** Serves the machine under a heading of the guides. `respond` takes the place of the network. */
async function serve(heading: string, type: string, respond: (url: string) => Promise<Response>) {
  const project = mkdtempSync(join(tmpdir(), 'guide-'));
  for (const name of ['package.json', 'node_modules']) symlinkSync(resolve(name), join(project, name));
  const [, code = ''] = /^```ts\n(.*?)^```$/ms.exec(PAGES.slice(PAGES.indexOf(`## ${heading}`)))!;
  writeFileSync(join(project, 'machine.ts'), code);
  const [machine] = Object.values(await import(join(project, 'machine.ts')));
  const fetch = vi.spyOn(globalThis, 'fetch').mockImplementation((url) => respond(String(url)));
  const node = await startTestNode({ actors: { [type]: machine as AnyStateMachine } });
  onTestFinished(async () => {
    fetch.mockRestore();
    await node.stop();
    rmSync(project, { recursive: true });
  });
  return node;
}

it("the guide's mail waits as long as Retry-After says, in seconds or as a date", async () => {
  const calledMs: number[] = [];
  const node = await serve('A rate-limited API', 'mail', async () => {
    const header = ['90', new Date(Date.now() + 600_000).toUTCString()][calledMs.push(Date.now()) - 1];
    return new Response(
      null,
      header === undefined ? {} : { status: 429, headers: { 'retry-after': header } },
    );
  });
  await node.create('mail', 'm');
  await node.advance('1 hour');
  expect(calledMs.map((ms) => Math.round((ms - calledMs[0]!) / 10_000))).toEqual([0, 9, 69]);
  expect((await node.get('mail', 'm'))?.value).toBe('sent');
});

it("the guide's exports run two at a time for each tenant", async () => {
  const hosts: string[] = [];
  const node = await serve('Exports for several tenants', 'export', (url) => {
    hosts.push(new URL(url).hostname.split('.')[0]!);
    return new Promise(() => {});
  });
  for (const [id, tenant] of ['large', 'large', 'large', 'small'].entries())
    await node.create('export', `${id}`, { input: { tenant } });
  await node.advance('1 minute');
  expect(hosts).toEqual(['large', 'large', 'small']);
});

it("the guide's digest waits for the next morning in its zone, also when the clocks change", async () => {
  const node = await serve('Wait until a local time', 'digest', async () => new Response());
  const evening = Temporal.ZonedDateTime.from('2100-03-27T22:00[Europe/Berlin]');
  await node.advance(evening.epochMilliseconds - node.now());
  await node.create('digest', 'd', { input: { timeZone: 'Europe/Berlin' } });
  await node.advance(9 * 3_600_000 - 1);
  expect((await node.get('digest', 'd'))?.value).toBe('waiting');
  await node.advance(1);
  expect((await node.get('digest', 'd'))?.value).toBe('due');
});
