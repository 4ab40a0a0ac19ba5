import { describe, expect, it, vi } from 'vitest';
import { checkCommand } from '../../../src/tools/cli/check.ts';
import { PROTOCOLS } from '../../../src/tools/model-check/models/index.ts';
import { RAFT_SEARCHES } from '../../../src/tools/model-check/models/raft-searches.ts';
import { SOAK } from '../../support/more.ts';

async function run(...args: string[]): Promise<{ readonly code: number; readonly text: string }> {
  let text = '';
  const written = vi.spyOn(process.stdout, 'write').mockImplementation((piece) => {
    text += String(piece);
    return true;
  });
  try {
    return { code: await checkCommand(args), text };
  } finally {
    written.mockRestore();
  }
}

describe('actorum check', () => {
  it('exits with 2 when the search is cut short, and reports what it covered', async () => {
    const { code, text } = await run('session', '--max-states', '500');
    expect(text).toMatch(/no violation so far, .* cut off.*Every run of up to \d+ steps is covered/s);
    expect(code).toBe(2);
  });

  it.each([
    ['raft --timeouts 1 --writes 0', 'Election Safety'],
    ['session --nodes 1', 'a client reads its writes'],
    ['gossip --writes 1', 'no write is lost'],
  ])('does not claim a property that "%s" could not have violated', async (line, property) => {
    const { code, text } = await run(...line.split(' '));
    expect(text).toMatch(new RegExp(`"${property}.*": it needs \\w`));
    expect(text).not.toContain('all properties hold');
    expect(code).toBe(0);
    const { unexercised } = JSON.parse((await run(...line.split(' '), '--json')).text);
    expect(unexercised).toContainEqual(expect.stringContaining(property));
  });

  // The test of the README runs `check raft`.
  it.runIf(SOAK).each(PROTOCOLS.filter(({ name }) => name !== 'raft'))(
    'exercises every property of $name without options',
    async ({ name }) => {
      expect((await run(name)).text.trimEnd().split('\n').at(-1)).toBe(`OK: ${name}: all properties hold`);
    },
  );

  it('applies --max-states to all searches of a protocol together', async () => {
    const { code, text } = await run('raft', '--max-states', '300', '--json');
    // Each search still expands its first state.
    expect(JSON.parse(text).states).toBeLessThan(300 + 12 * RAFT_SEARCHES.length);
    expect(code).toBe(2);
  });

  it('prints JSON without a trace if all properties hold', async () => {
    const holds = await run('gossip', '--writes', '1', '--json');
    expect(JSON.parse(holds.text)).toMatchObject({
      verdict: 'holds',
      complete: true,
      property: null,
      trace: [],
    });
  });

  it.each<[string[], RegExp]>([
    [[], /needs a file or a name/],
    [['raft', 'gossip'], /unexpected argument "gossip"/],
    [['raftt'], /no protocol "raftt"/],
    [['gossip', '--crashes', '1'], /gossip has no --crashes/],
    [['gossip', '--nodes', '0'], /--nodes is "0"/],
    [['gossip', '--seconds', 'ten'], /--seconds is "ten"/],
    [['nothing.ts'], /no file "nothing.ts"/],
  ])('explains what is wrong with %j', async (args, message) => {
    const error = await run(...args).catch((reason: unknown) => reason);
    expect(error).toMatchObject({
      name: 'UsageError',
      message: expect.stringMatching(message),
      hint: expect.stringMatching(/./),
    });
  });
});
