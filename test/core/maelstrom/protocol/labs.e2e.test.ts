import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';

/** The bugs of each lab, in the order of its page. The soak finds each with `check`, and with a campaign of 200 runs. */
const BUGS = {
  'primary-backup': [
    'local-read',
    'no-ack',
    'early-ack',
    'promote-idle',
    'no-dedup',
    'table-stays',
    'state-twice',
    'no-failover',
    'gives-up',
  ],
  'sharded-kv': [
    'serves-early',
    'serves-late',
    'table-stays',
    'installs-twice',
    'deletes-early',
    'skips-config',
  ],
};
const ALL_BUGS = Object.entries(BUGS).flatMap(([lab, bugs]) => bugs.map((bug) => [lab, bug] as const));

/** The gate has one short campaign for each kind of failure. */
const SHORT_RUNS = [
  ['primary-backup', 'no-ack', '--seed 2', /^NOT LINEARIZABLE|does not hold/],
  ['primary-backup', 'no-failover', '--seed 1 --time-limit 2', /while n[23] was away/],
  ['sharded-kv', 'serves-early', '--seed 2', /^NOT LINEARIZABLE|does not hold/],
  ['sharded-kv', 'deletes-early', '--seed 1', /does not hold/],
] as const;

const folder = mkdtempSync(join(tmpdir(), 'actorum-labs-'));
mkdirSync(join(folder, 'node_modules'));
symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
cpSync('examples/protocols/lib', join(folder, 'lib'), { recursive: true });
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A process loads each file only once, so the bug is switched on in a copy. */
function saveWithBug(lab: string, bug: string): string {
  const file = `${lab}-${bug}.ts`;
  const source = readFileSync(`examples/protocols/${lab}.ts`, 'utf8');
  writeFileSync(join(folder, file), source.replace('process.env.BUG', JSON.stringify(bug)));
  return file;
}

function simulate(lab: string, bug: string, options: string) {
  const args = `${saveWithBug(lab, bug)} --jobs 1 ${options}`;
  return runCommand(simCommand, args.split(' '), folder);
}

it.each(SHORT_RUNS)('the lab %s fails with the bug %s, and %s', async (lab, bug, options, failure) => {
  // Only the text output repeats the run for a diagnosis.
  const { status, stdout } = await simulate(lab, bug, `--json --test-count 30 ${options}`);
  const last = JSON.parse(stdout.trim().split('\n').at(-1)!);
  expect([status, last.failure]).toEqual([1, expect.stringMatching(failure)]);
});

it.each(soakOnly(...ALL_BUGS))('the lab %s fails a campaign with the bug %s', async (lab, bug) => {
  const { status, stdout } = await simulate(lab, bug, '--quiet --no-shrink --seed 1 --test-count 200');
  expect({ status, stdout }).toEqual({
    status: 1,
    stdout: expect.stringMatching(
      bug === 'no-failover' ? /while n[23] was away/ : /NOT LINEARIZABLE|does not hold/,
    ),
  });
});

it.each(SOAK ? ALL_BUGS : [['sharded-kv', 'serves-early'] as const])(
  'the lab %s fails check with the bug %s',
  async (lab, bug) => {
    const args = [`./${saveWithBug(lab, bug)}`, '--max-states', '100000', '--quiet'];
    const { status, stdout } = await runCommand(checkCommand, args, folder);
    expect({ status, stdout }).toEqual({ status: 1, stdout: expect.stringContaining('does not hold') });
  },
);

describe.each(Object.entries(BUGS))('the lab %s', (lab, bugs) => {
  it('passes without a bug', async () => {
    const { status, stdout } = await simulate(lab, 'none', `--seed 1 --test-count ${SOAK ? 200 : 3}`);
    expect(status, stdout).toBe(0);
  });

  it('has the bugs that its page lists', () => {
    const listed = readFileSync(`docs/learn/${lab}.md`, 'utf8').match(/(?<=^- `)[\w-]+/gm);
    const planted = readFileSync(`examples/protocols/${lab}.ts`, 'utf8').match(/(?<=BUG === ')[\w-]+/g);
    expect(listed).toEqual(bugs);
    expect(planted?.sort()).toEqual(bugs.toSorted());
  });
});

describe.runIf(SOAK)('a failure shows', () => {
  it('the roles, both executions of a repeated command, and the result that its client takes', async () => {
    const { stdout } = await simulate(
      'sharded-kv',
      'table-stays',
      '--seed 39 --test-count 200 --time-limit 5 --rate 15 --nemesis client-loss,loss@3,partition',
    );
    expect(stdout).toMatch(/roles +controller n1; group n2, n3/);
    expect(stdout).toMatch(
      /command from (c\d+) \D*\d+\D+(\d+),.*handoff from n.*command from \1 \D*\d+\D+\2,.*completes with/s,
    );
  });
});

it.each(['README', 'primary-backup'])('the pipe in docs/learn/%s.md prints what the page shows', (page) => {
  const text = readFileSync(`docs/learn/${page}.md`, 'utf8');
  const [, file = '', input, output] =
    /actorum node (\S+) <<'END'\n(.*?)END\n```\n\n```text\n(.*?)```/s.exec(text) ?? [];
  const args = ['dist/actorum.js', 'node', '--protocol', file];
  const printed = execFileSync(process.execPath, args, { input, encoding: 'utf8', stdio: 'pipe' });
  // A slow node may also reach its first timer.
  expect(printed.slice(0, output?.length)).toBe(output);
});

it('the guide quotes its example as it runs', () => {
  const blocks = [...readFileSync('docs/first-protocol.md', 'utf8').matchAll(/^```ts\n(.*?)^```/gms)];
  expect(blocks).toHaveLength(1);
  for (const [, block] of blocks)
    expect(readFileSync('examples/protocols/g-set.ts', 'utf8')).toContain(block);
});
