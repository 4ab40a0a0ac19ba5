import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { MUTANTS, type Mutant } from './mutants.list.ts';

/**
 * Applies each bug of the list to a copy of the repository, and runs the one test that must notice it:
 * `npm run mutants`. The command fails if a bug survives.
 */

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** The maximum duration of a test. A bug may cause an endless loop, which counts as noticed. */
const TIMEOUT_MS = 120_000;
const LEFT_OUT = new Set(['node_modules', '.git']);

type Verdict = 'noticed' | 'SURVIVED' | 'BROKEN';
type Run = {
  readonly passed: number;
  readonly failed: number;
  readonly timedOut: boolean;
  readonly text: string;
};
type Line = { readonly mutant: Mutant; readonly verdict: Verdict; readonly text: string };

const HELP = `Usage: npm run mutants -- [--raft] [--only NAME]

Applies each bug of scripts/mutants.list.ts to a copy of the repository, and runs the test that must notice it.

  --raft        instead, drop each action and force each guard of the Raft chart, and count what check, sim and
                the unit tests find. An interrupted run continues where it stopped
  --only NAME   only bugs whose name or test file contains NAME
  -h, --help    this text

Exit code: 0 every bug is noticed, 1 a bug is not noticed or does not match the sources, 2 wrong usage.
`;

async function main(args: readonly string[]): Promise<number> {
  let only: string;
  let isRaft: boolean;
  try {
    const { values } = parseArgs({
      args: [...args],
      options: {
        only: { type: 'string', default: '' },
        raft: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h' },
      },
    });
    if (values.help === true) {
      process.stdout.write(HELP);
      return 0;
    }
    only = values.only;
    isRaft = values.raft;
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\nTry: npm run mutants -- --help\n`);
    return 2;
  }
  if (isRaft) return mutateRaft(only);
  const mutants = MUTANTS.filter(({ name, test }) => name.includes(only) || test.includes(only));
  if (mutants.length === 0) {
    process.stderr.write(
      `no bug has "${only}" in its name; the names are: ${MUTANTS.map(({ name }) => name).join(', ')}\n`,
    );
    return 2;
  }
  const copy = copyOfTheTree();
  try {
    const lines = inspect(copy, mutants);
    process.stdout.write(`${table(lines)}\n`);
    return lines.every(({ verdict }) => verdict === 'noticed') ? 0 : 1;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

async function mutateRaft(only: string): Promise<number> {
  const { runRaftCampaign } = await import('./mutants.raft.ts');
  const copy = copyOfTheTree();
  try {
    return await runRaftCampaign(only, (mutant) => {
      process.env.RAFT_MUTANT = mutant;
      const { failed, text } = runTest(copy, { test: 'test/machines/raft/', title: '' });
      return failed > 0 ? text : null;
    });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

function copyOfTheTree(): string {
  const copy = mkdtempSync(join(tmpdir(), 'actorum-mutants-'));
  cpSync(ROOT, copy, { recursive: true, filter: (path) => path === ROOT || !LEFT_OUT.has(basename(path)) });
  symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
  // This config does not build the bundle. No test of the list notices its bug through it.
  const config = `import all from './vitest.config.ts';
const include = all.test.projects.flatMap(({ test }) => test.include);
export default { test: { ...all.test.projects[0].test, include, bail: 1, testTimeout: ${TIMEOUT_MS} } };
`;
  writeFileSync(join(copy, 'mutants.config.ts'), config);
  return copy;
}

function inspect(copy: string, mutants: readonly Mutant[]): readonly Line[] {
  const healthy = new Map<string, Run>();
  return mutants.map((mutant, i) => {
    progress(`${i + 1} of ${mutants.length}: ${mutant.name}`);
    const name = `${mutant.test} ${mutant.title}`;
    const before = healthy.get(name) ?? runTest(copy, mutant);
    healthy.set(name, before);
    const line = { mutant, ...runTests(copy, mutant, before) };
    progress('');
    return line;
  });
}

function runTests(
  copy: string,
  mutant: Mutant,
  before: Run,
): { readonly verdict: Verdict; readonly text: string } {
  if (before.failed > 0 || before.timedOut)
    return { verdict: 'BROKEN', text: 'its test fails without the bug' };
  if (before.passed === 0)
    return { verdict: 'BROKEN', text: 'no test has this name, or its file needs "npm run build"' };
  const path = join(copy, mutant.file);
  const source = readFileSync(path, 'utf8');
  const places = source.split(mutant.search).length - 1;
  if (places !== 1)
    return { verdict: 'BROKEN', text: `the code occurs ${places} times in ${mutant.file}, not once` };
  // The replacement is a function, because a string would have its dollar signs interpreted.
  writeFileSync(
    path,
    source.replace(mutant.search, () => mutant.replace),
  );
  try {
    const after = runTest(copy, mutant);
    if (after.timedOut) return { verdict: 'noticed', text: 'does not end' };
    if (after.failed > 0) return { verdict: 'noticed', text: after.text };
    if (after.passed === 0) return { verdict: 'BROKEN', text: 'the test cannot be loaded' };
    return { verdict: 'SURVIVED', text: '' };
  } finally {
    writeFileSync(path, source);
  }
}

function runTest(copy: string, { test, title }: Pick<Mutant, 'test' | 'title'>): Run {
  const report = join(copy, 'mutants.report.json');
  rmSync(report, { force: true });
  const pattern = RegExp.escape(title);
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', test, '--config', 'mutants.config.ts'];
  const options = ['--reporter=json', `--outputFile=${report}`, ...(title === '' ? [] : ['-t', pattern])];
  // In a process group of its own, because a worker in an endless loop would outlive vitest.
  const how = { cwd: copy, stdio: 'ignore', timeout: TIMEOUT_MS, detached: true } as const;
  const { error, pid } = spawnSync(process.execPath, [...vitest, ...options], how);
  if (error !== undefined) {
    if (pid > 0) spawnSync('kill', ['-KILL', '--', `-${pid}`]);
    return { passed: 0, failed: 0, timedOut: true, text: '' };
  }
  return readReport(report);
}

/** The relevant parts of the output of vitest's JSON reporter. */
type Report = {
  readonly numPassedTests: number;
  readonly numFailedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly title: string; readonly status: string }[];
  }[];
};

function readReport(path: string): Run {
  const report: Report = JSON.parse(readFileSync(path, 'utf8'));
  const failed = report.testResults.flatMap(({ assertionResults }) =>
    assertionResults.filter(({ status }) => status === 'failed'),
  );
  return {
    passed: report.numPassedTests,
    failed: report.numFailedTests,
    timedOut: false,
    text: failed[0]?.title ?? '',
  };
}

function progress(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
  else if (text !== '') process.stderr.write(`${text}\n`);
}

function table(lines: readonly Line[]): string {
  const rows = lines.map(
    ({ mutant, verdict, text }) =>
      `| ${mutant.name} | ${mutant.file} | ${verdict} | ${mutant.test} | ${text} |`,
  );
  const noticed = lines.filter(({ verdict }) => verdict === 'noticed').length;
  return [
    '| bug | file | result | test file | failed test |',
    '|---|---|---|---|---|',
    ...rows,
    '',
    `${noticed} of ${lines.length} bugs are noticed.`,
  ].join('\n');
}

process.exitCode = await main(process.argv.slice(2));
