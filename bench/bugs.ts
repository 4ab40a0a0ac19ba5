// npm run bench -- bugs: how long a default campaign of the simulator takes to find each classic bug.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { numberOption, UsageError } from '../src/core/util/usage.ts';
import { BUGS, type Chart, CORRECT, plant } from './bugs/corpus.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench -- bugs [options]

Plants classic bugs in Raft, Paxos and primary-backup, and runs "actorum sim" with default options until a run fails.
The CPU time includes the start of the process. It is an error if a correct chart fails.

  --only TEXT           only the rows whose names contain this
  --runs N              the most runs of a campaign (default 100)
  --repetitions N       campaigns for each row, with different seeds (default 3)
  --seed N              selects the seeds (default 1)
  --json                JSON instead of the table
  -h, --help            this text
`;

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** Makes a process write its CPU time in microseconds to file descriptor 3 at its end. */
const REPORT_CPU = `data:text/javascript,import { writeSync } from 'node:fs';
  process.on('exit', () => writeSync(3, String(process.cpuUsage().user + process.cpuUsage().system)));`;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;
type Row = {
  readonly name: string;
  readonly failed: number;
  readonly runs: number;
  readonly cpuSeconds: number;
};

function readOptions(argv: readonly string[]) {
  const given = parseOptions('bugs', argv, {
    only: { type: 'string', default: '' },
    runs: { type: 'string', default: '100' },
    repetitions: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
  });
  if (given.help) return 'help';
  const names = Object.keys({ ...BUGS, ...CORRECT }).filter((name) => name.includes(given.only));
  if (names.length === 0) throw new UsageError(`--only "${given.only}" matches no row`, 'try Raft or Paxos');
  return {
    names,
    runs: numberOption('--runs', given.runs, { min: 1, max: 100_000, whole: true }),
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    seed: numberOption('--seed', given.seed, { min: 0, max: 10_000, whole: true }),
    json: given.json,
  };
}

function runCampaign(name: string, chart: Chart, cwd: string, seed: number, runs: number): Row {
  progress(`${name}, from seed ${seed}`);
  writeFileSync(join(cwd, 'chart.mjs'), plant(chart));
  const nodes = chart.nodes ? ` --nodes ${chart.nodes}` : '';
  const command = `sim chart.mjs --seed ${seed} --test-count ${runs} --jobs 1 --json${nodes}`;
  const { stdout, stderr, output } = spawnSync(
    process.execPath,
    ['--import', REPORT_CPU, join(ROOT, 'dist/actorum.js'), ...command.split(' ')],
    { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe', 'pipe'], maxBuffer: Number.POSITIVE_INFINITY },
  );
  const lines = stdout.split('\n').slice(0, -1);
  const { failure } = JSON.parse(lines.at(-1) ?? '{}');
  if (failure ? name in CORRECT : lines.length < runs)
    throw new Error(`${name}, ${command}: ${failure ?? stderr}`);
  return { name, failed: failure ? 1 : 0, runs: lines.length, cpuSeconds: Number(output[3]) / 1e6 };
}

async function repeat({ names, runs }: Options, dir: string, seed: number): Promise<Row[]> {
  const modules = join(dir, 'node_modules');
  if (!existsSync(modules)) {
    mkdirSync(modules);
    symlinkSync(ROOT, join(modules, 'actorum'));
    symlinkSync(join(ROOT, 'node_modules/xstate'), join(modules, 'xstate'));
  }
  return names.map((name) => runCampaign(name, BUGS[name] ?? CORRECT[name]!, dir, seed * runs, runs));
}

runScript({
  name: 'bugs',
  help: HELP,
  readOptions,
  repeat,
  tableOf: (rows: readonly Row[]) =>
    markdown(rows, [
      ['chart', ({ name }) => name],
      ['failed campaigns', ({ failed }) => failed],
      ['runs', ({ runs }) => runs],
      ['CPU seconds', ({ cpuSeconds }) => cpuSeconds],
    ]),
  subject: ({ runs }) => `campaigns of at most ${runs} runs`,
});
