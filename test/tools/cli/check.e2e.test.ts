import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { checkCommand } from '../../../src/tools/cli/check.ts';
import { PROTOCOLS } from '../../../src/tools/model-check/models/index.ts';
import { RAFT_SEARCHES } from '../../../src/tools/model-check/models/raft-searches.ts';
import { withServer } from '../../support/command.ts';
import { SOAK } from '../../support/more.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const PAGE = readFileSync(join(ROOT, 'docs/test-your-actors.md'), 'utf8').split('## Your first check')[1]!;
const block = (language: string) => new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'ms').exec(PAGE)![1]!;
/** The order of docs/test-your-actors.md, which has a bug, and the page's description of it. */
const [ORDER, PRINTED] = [block('ts'), block('text')];
const FIXED = ORDER.replace(/^ {2}after: .*\n/m, '').replace(
  'open: {',
  "open: { after: { 3600000: 'expired' },",
);

// A project in which the package is installed.
let folder = '';
const file = (name: string, text?: string) => {
  const path = join(folder, name);
  if (text !== undefined) writeFileSync(path, text);
  return path;
};
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'check-'));
  for (const name of ['package.json', 'dist', 'node_modules'])
    symlinkSync(join(ROOT, name), join(folder, name));
  file('order.ts', ORDER);
});
afterAll(() => rmSync(folder, { recursive: true }));

async function run(...args: string[]): Promise<{ readonly code: number; readonly text: string }> {
  let text = '';
  const written = vi.spyOn(process.stdout, 'write').mockImplementation((piece) => {
    text += String(piece);
    return true;
  });
  try {
    return { code: await withServer(checkCommand)(args), text };
  } finally {
    written.mockRestore();
  }
}

describe('actorum check', () => {
  it('prints the trace that docs/test-your-actors.md shows, and exits with 1', async () => {
    const { code, text } = await run(file('order.ts'));
    expect(text).toContain(PRINTED.replace('order.ts:', `${file('order.ts')}:`));
    expect(code).toBe(1);
  });

  it('suggests --test, and explains how to run the test once it is written', async () => {
    expect((await run(file('order.ts'))).text).toContain('--test FILE');
    const test = file('saved.ts');
    const { text } = await run(file('order.ts'), '--test', test);
    expect(text).toContain(`npx vitest run ${test}`);
    expect(text).not.toContain('--test FILE');
  });

  it('saves a test that imports a module with any name', async () => {
    const test = file('quoted.ts');
    await run(file("O'Brien.ts", ORDER), '--test', test);
    expect(readFileSync(test, 'utf8')).toContain(`from "./O'Brien.ts";`);
  });

  it('finds no bug after the fix that the page describes', async () => {
    const { code, text } = await run(file('fixed.ts', FIXED));
    expect(text).toContain('all properties hold');
    expect(code).toBe(0);
  });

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

  it('prints JSON with a trace that other programs can read', async () => {
    const { text } = await run(file('order.ts'), '--json');
    expect(JSON.parse(text)).toEqual({
      verdict: 'violated',
      states: expect.any(Number),
      depth: expect.any(Number),
      complete: false,
      property: 'a paid order never expires',
      trace: expect.arrayContaining([{ actor: 'order', event: { type: 'PAY' } }]),
    });
    const holds = await run('gossip', '--writes', '1', '--json');
    expect(JSON.parse(holds.text)).toMatchObject({
      verdict: 'holds',
      complete: true,
      property: null,
      trace: [],
    });
  });

  it.runIf(SOAK)('writes tests that fail until the system is fixed', async () => {
    // A check of single states, one of whole runs, and one that holds in no state.
    const withClaim = (kind: string) =>
      ORDER.replace('always,', `${kind},`).replace(/always\(.*/, `${kind}('never true', () => false),`);
    const claims = { always: ORDER, eventually: withClaim('eventually'), sometimes: withClaim('sometimes') };
    for (const [kind, text] of Object.entries(claims)) {
      await run(file(`${kind}.ts`, text), '--test', file(`${kind}.test.ts`));
    }
    const vitest = () => {
      const program = join(ROOT, 'node_modules/vitest/vitest.mjs');
      const report = file('report.json', '');
      const options = ['--reporter=json', `--outputFile=${report}`, '--no-isolate', '--maxWorkers=1'];
      spawnSync(process.execPath, [program, 'run', '--root', folder, ...options], { cwd: folder });
      const { numPassedTests, numFailedTests } = JSON.parse(readFileSync(report, 'utf8'));
      return [numPassedTests, numFailedTests];
    };
    expect(vitest()).toEqual([0, 3]);
    for (const kind of Object.keys(claims)) {
      file(`${kind}.ts`, FIXED);
    }
    expect(vitest()).toEqual([3, 0]);
  });

  it.each<[string[], RegExp]>([
    [[], /needs a file or a name/],
    [['raft', 'gossip'], /unexpected argument "gossip"/],
    [['raftt'], /no protocol "raftt"/],
    [['gossip', '--crashes', '1'], /gossip has no --crashes/],
    [['gossip', '--nodes', '0'], /--nodes is "0"/],
    [['gossip', '--seconds', 'ten'], /--seconds is "ten"/],
    [['nothing.ts'], /no file "nothing.ts"/],
    [[join(ROOT, 'examples/order/order.ts'), '--nodes', '3'], /--nodes applies only to protocols/],
    [[join(ROOT, 'machines/json.ts')], /exports no machine/],
  ])('explains what is wrong with %j', async (args, message) => {
    const error = await run(...args).catch((reason: unknown) => reason);
    expect(error).toMatchObject({
      name: 'UsageError',
      message: expect.stringMatching(message),
      hint: expect.stringMatching(/./),
    });
  });

  it('explains a mistake in a module in one line', async () => {
    const typo = file('typo.ts', ORDER.replace('events: { order', 'events: { odrer'));
    await expect(run(typo)).rejects.toThrow(/typo.ts: "events" names "odrer", which is no actor/);
  });
});
