import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { checkCommand } from '../../../src/tools/cli/check.ts';
import { SOAK } from '../../support/more.ts';
import { withServer } from '../support/with-server.ts';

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

describe('actorum check of durable actors', () => {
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
    [[join(ROOT, 'examples/order/order.ts'), '--nodes', '3'], /--nodes applies only to protocols/],
    [[join(ROOT, 'machines/util/json.ts')], /exports no machine/],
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
