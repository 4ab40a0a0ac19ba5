import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, expectTypeOf, it } from 'vitest';
import { WORKLOADS, type Workload } from '../../machines/workloads.ts';
import type { Requests } from '../../src/core/maelstrom/protocol/messages.ts';
import { SOLUTIONS } from '../../src/core/maelstrom/solutions.ts';
import { checkCommand } from '../../src/tools/cli/check.ts';
import { WORKLOAD_NAMES } from '../../src/tools/workloads/index.ts';
import { runCommand } from '../support/command.ts';
import { SOAK } from '../support/more.ts';

/** The mistake that each lesson explains. */
const MISTAKES = {
  echo: 'wrong-echo',
  'unique-ids': 'duplicate-id',
  broadcast: 'never gets gossip',
  'g-set': 'lost-element',
  'g-counter': 'wrong-count',
  'pn-counter': 'wrong-count',
  kafka: 'inconsistent-offsets',
  'txn-rw-register': 'G1b',
  'txn-list-append': 'G-single-realtime',
};

// After a change to the checker's output, `npx vitest run lessons.test -u` updates the pages.
it.each(Object.entries(MISTAKES))(
  'the lesson %s quotes the failure of its naive chart',
  async (name, mistake) => {
    const file = resolve(`docs/learn/${name}.md`);
    const page = readFileSync(file, 'utf8');
    const args = /^npx actorum check (.*naive.*)/m.exec(page)?.[1]?.split(' ') ?? [];
    const { status, stdout } = await runCommand(checkCommand, args);
    expect({ status, stdout }).toEqual({ status: 1, stdout: expect.stringContaining(mistake) });
    const excerpt = /^ +1 .*?(?=\n\nSearched)/ms;
    const quoted = page.replace(/(?<=```\n\n```text\n)[^`]*/, `${excerpt.exec(stdout)?.[0]}\n`);
    await expect(quoted).toMatchFileSnapshot(file);
  },
);

it('the first lesson shows its whole solution', () => {
  expect(readFileSync('docs/learn/echo.md', 'utf8')).toContain(
    readFileSync('examples/protocols/echo.ts', 'utf8'),
  );
});

it('each workload that our node serves has types for its requests, and a checker', () => {
  expectTypeOf<keyof Requests>().toEqualTypeOf<Workload>();
  expect(WORKLOADS.filter((name) => !WORKLOAD_NAMES.includes(name))).toEqual([]);
});

it.each(Object.keys(SOLUTIONS))('our solution of %s passes check with a crash', async (name) => {
  const args = [`examples/protocols/${name}.ts`, '--nodes', '2', '--crashes', '1'];
  const { status, stdout } = await runCommand(checkCommand, args);
  expect(status, stdout).toBe(0);
  expect(stdout).not.toContain('the transition');
});

const EXAMPLES_PAGE = readFileSync('examples/protocols/README.md', 'utf8');
const SLOW_EXAMPLES = ['paxos.ts', 'raft.ts', 'termination.ts', 'maekawa.ts', 'synod.ts'];
/** The file and the options of `check` in each row of the page's tables. */
const EXAMPLES = [...EXAMPLES_PAGE.matchAll(/^\| \[.*\]\(([\w-]+\.ts)\).*\| (?:`(.*)`)? *\|$/gm)].map(
  ([, file = '', options = '']) => ({ file, options }),
);

it('each example is the solution of a workload or a lab, or has a row on their page', () => {
  const files = readdirSync('examples/protocols').filter((name) => name.endsWith('.ts'));
  const solutions = Object.keys(SOLUTIONS).map((name) => `${name}.ts`);
  const labs = ['primary-backup.ts', 'sharded-kv.ts'];
  expect([...solutions, ...labs, ...EXAMPLES.map(({ file }) => file)].sort()).toEqual(files.sort());
});

it.each(EXAMPLES.filter(({ file }) => SOAK || !SLOW_EXAMPLES.includes(file)))(
  'the page of the examples explains each transition of $file that check does not take',
  async ({ file, options }) => {
    const args = `examples/protocols/${file} ${options}`.trim().split(' ');
    const { status, stdout } = await runCommand(checkCommand, args);
    expect(status, stdout).toBe(0);
    const explained = EXAMPLES_PAGE.split('\n')
      .filter((row) => row.startsWith(`| \`${file}\``))
      .flatMap((row) => row.split('|')[2]?.match(/\w[^`]*(?=`)/g) ?? []);
    const untaken = stdout.match(/(?<=the transition ").*(?=")/g) ?? [];
    expect([...untaken].sort()).toEqual(explained.sort());
  },
);
