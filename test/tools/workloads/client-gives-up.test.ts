import { describe, expect, it } from 'vitest';
import readYourWrites from '../../../examples/protocols/read-your-writes.ts';
import { soakOnly } from '../../support/more.ts';
import { findFailure } from './campaign.ts';
import { mutate } from './mutants/mutate.ts';
import { type Command, openProject } from './progress/project.ts';

const run = openProject('impatient-clients.mjs');

const OPTIONS = {
  check: '--timeouts 1 --crashes 0',
  sim: '--test-count 3 --time-limit 1 --rate 20',
  test: '--time-limit 1 --rate 20 --settle-time 1 --recovery-timeout 3',
};
const COMMANDS: Command[] = ['check', 'sim', ...soakOnly('test' as const)];

describe.each(COMMANDS)('%s, with a client chart that gives up,', (command) => {
  const judge = (call: string) => run(command, call, OPTIONS[command]);

  it('fails a node that drops a request, and names the ways to allow that', async () => {
    const { status, text } = await judge("printer('drops')");
    expect(text).toMatch(/n1 never replied to the "print".*mayIgnoreRequests: true, or let the chart retry/);
    if (command === 'check') expect(text).toMatch(/^FAILED: a request of c\d gets no reply$/m);
    if (command === 'test') expect(text).toContain('without the later requests that test progress');
    expect(status).toBe(1);
  });

  it('lists missing replies as not checked if the protocol declares them', async () => {
    const { status, text } = await judge("printer('drops', { mayIgnoreRequests: true })");
    expect(text).toContain('missing replies were allowed');
    expect(status).toBe(0);
  });

  it.each([
    ['a late reply', "printer('keeps')"],
    ["a node's own error 0", "printer('times out')"],
    ['a request to a node that is away', 'twoPrinters()'],
  ])('passes %s', async (_, call) => {
    expect(await judge(call)).toMatchObject({ status: 0 });
  });

  it('lets the chart withdraw a blocked request, but needs a reply to one that never blocks', async () => {
    expect(await judge('tokens(false)')).toMatchObject({
      status: 0,
      // In the burst of `check`, each `take` finds a token.
      text: expect.stringContaining(command === 'sim' ? 'a blocked request needed no reply' : 'OK'),
    });
    expect(await judge('tokens(true)')).toMatchObject({
      status: 1,
      text: expect.stringContaining('never replied to the "put"'),
    });
  });
});

it('a campaign rejects a leader that drops the reads of followers that are behind', () => {
  const dropsReads = new Map(mutate(readYourWrites)).get('leader redirect: removed')!;
  expect(findFailure(dropsReads, 20)).toContain('never replied to the "ryw_read"');
});
