import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { checkCommand } from '../../../src/cli/check.ts';
import { simCommand } from '../../../src/cli/sim.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK } from '../../support/more.ts';

/**
 * The bugs of each lab, with a seed that finds it. After a change to the simulator, `--test-count 200` prints a new one.
 * The soak runs that campaign for each bug.
 */
const LABS = {
  'primary-backup': {
    'local-read': 20,
    'no-ack': 3,
    'early-ack': 6,
    'promote-idle': 13,
    'no-dedup': 1,
    'table-stays': 14,
    'state-twice': 1,
    'no-failover': 1,
    'gives-up': 1,
  },
  'sharded-kv': {
    'serves-early': 3,
    'serves-late': 9,
    'table-stays': 22,
    'installs-twice': 4,
    'deletes-early': 1,
    'skips-config': 1,
  },
};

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
  const args = `--protocol ${saveWithBug(lab, bug)} --jobs 1 ${options}`;
  return runCommand(simCommand, args.split(' '), folder);
}

describe.each(Object.entries(LABS))('the lab %s', (lab, seeds) => {
  it.each(Object.entries(seeds))('fails with the bug %s', async (bug, seed) => {
    const { status, stdout } = await simulate(
      lab,
      bug,
      SOAK ? '--quiet --seed 1 --test-count 200' : `--quiet --seed ${seed}`,
    );
    expect({ status, stdout }).toEqual({
      status: 1,
      stdout: expect.stringMatching(
        bug === 'no-failover' ? /while n[23] was away/ : /NOT LINEARIZABLE|does not hold/,
      ),
    });
  });

  // The first bug is the one that the page shows with `check`.
  it.each(Object.keys(seeds).slice(0, SOAK ? undefined : 1))('fails check with the bug %s', async (bug) => {
    const args = [`./${saveWithBug(lab, bug)}`, '--max-states', '100000', '--quiet'];
    const { status, stdout } = await runCommand(checkCommand, args, folder);
    expect({ status, stdout }).toEqual({ status: 1, stdout: expect.stringContaining('does not hold') });
  });

  it('passes without a bug', async () => {
    const { status, stdout } = await simulate(lab, 'none', `--seed 1 --test-count ${SOAK ? 200 : 6}`);
    expect(status, stdout).toBe(0);
  });

  it('has the bugs that its page lists', () => {
    const listed = readFileSync(`docs/learn/${lab}.md`, 'utf8').match(/(?<=^\| `)[\w-]+/gm);
    const planted = readFileSync(`examples/protocols/${lab}.ts`, 'utf8').match(/(?<=BUG === ')[\w-]+/g);
    expect(listed).toEqual(Object.keys(seeds));
    expect(planted?.sort()).toEqual(Object.keys(seeds).sort());
  });
});

describe('a failure shows', () => {
  it('the roles, both executions of a repeated command, and the result that its client takes', async () => {
    const { stdout } = await simulate(
      'sharded-kv',
      'table-stays',
      `--seed ${LABS['sharded-kv']['table-stays']}`,
    );
    expect(stdout).toMatch(/roles +controller n1; group n2, n3/);
    expect(stdout).toMatch(
      /n2 {2}command from (c\d) (\S+) [^\n]*cas_ok.*n3 {2}handoff from n2.*n3 {2}command from \1 \2 .* \1 {2}result from n3 \S*"code":22/s,
    );
  });

  it('the steps of a backup, to which no client talks, and the failovers', async () => {
    const { stdout } = await simulate(
      'primary-backup',
      'no-ack',
      `--seed ${LABS['primary-backup']['no-ack']}`,
    );
    expect(stdout).toMatch(/forward from n\d .* sends forward_ok/);
    for (const node of ['n2', 'n3'])
      expect(stdout).toMatch(new RegExp(`${node}  view from n1 .*role\\.primary`));
  });
});

it.each(['README', 'primary-backup'])('the pipe in docs/learn/%s.md prints what the page shows', (page) => {
  const text = readFileSync(`docs/learn/${page}.md`, 'utf8');
  const [, file = '', input, output] =
    /--protocol (\S+) <<'END'\n(.*?)END\n```\n\n```text\n(.*?)```/s.exec(text) ?? [];
  const args = ['dist/actorum.js', 'node', '--protocol', file];
  const printed = execFileSync(process.execPath, args, { input, encoding: 'utf8', stdio: 'pipe' });
  // A slow node may also reach its first timer.
  expect(printed.slice(0, output?.length)).toBe(output);
});

it('the reference shows the scripted test as it runs', () => {
  const test = readFileSync('examples/protocols/tests/partition.test.ts', 'utf8');
  expect(readFileSync('docs/protocol-reference.md', 'utf8')).toContain(test);
});

it('the guide quotes its example as it runs', () => {
  const blocks = [...readFileSync('docs/write-a-protocol.md', 'utf8').matchAll(/^```ts\n(.*?)^```/gms)];
  expect(blocks).toHaveLength(2);
  for (const [, block] of blocks)
    expect(readFileSync('examples/protocols/g-set.ts', 'utf8')).toContain(block);
});
