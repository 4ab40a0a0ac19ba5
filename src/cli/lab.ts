import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { numberOption, oneOf, parseOptionsAndNames, UsageError, unwritable } from '../host/command-line.ts';
import type { Experiment } from '../ui/lab/experiments/experiment.ts';
import { EXPERIMENTS } from '../ui/lab/experiments/index.ts';
import { dataOf, runLab, surprises } from '../ui/lab/lab.ts';
import { figuresOf, tablesOf } from '../ui/lab/report/figures.ts';
import { page } from '../ui/lab/report/page.ts';
import { STRATEGIES } from '../ui/lab/strategies/index.ts';
import { printed } from '../ui/lab/terminal.ts';

const NAMES = EXPERIMENTS.map(({ name }) => name);
const STRATEGY_NAMES = STRATEGIES.map(({ name }) => name);

export const LAB_HELP = `Usage: actorum lab [experiment...] [options]

The clocks lab: see how clock skew loses a write that was acknowledged, and which strategies prevent it. Every
strategy runs the same schedules, on the store's own clocks and registers, in virtual time.

Experiments (all when none is named):
${EXPERIMENTS.map(({ name, title }) => `  ${name.padEnd(15)}${title}`).join('\n')}

Options:
  --strategy A,B,…      only these strategies (default: all)
${STRATEGIES.map(({ name, title }) => `                          ${name.padEnd(16)}${title}`).join('\n')}
  --skew-ms N           how far the fast clock is ahead, in milliseconds (default 500)
  --nodes N             nodes in the schedules, 2 to 20 (default 3)
  --seed N              chooses which clock is wrong, and the times (default 1)
  --out FILE            write the report: one HTML file that needs nothing else
  --figures DIR         write the figures and tables of docs/clocks.md
  --details             print lost writes, acknowledgements and siblings for every experiment, not only skew-loss
  --json                print the raw data as JSON, and nothing else
  -h, --help            this text

The same options give the same bytes. Exit code: 0 every verdict is what theory says, 1 one is not, 2 wrong usage.

Examples:
  npx actorum lab
  npx actorum lab skew-loss
  npx actorum lab skew-loss causal-skew --strategy wall,dotted --skew-ms 50
  npx actorum lab --out report.html
`;

/**
 * Runs the lab.
 * @returns the exit code
 * @throws UsageError if the command line is wrong, or a file cannot be written
 */
export async function labCommand(args: readonly string[]): Promise<number> {
  const { values, names } = parseOptionsAndNames('lab', args, {
    strategy: { type: 'string', default: STRATEGY_NAMES.join(',') },
    'skew-ms': { type: 'string', default: '500' },
    nodes: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
    out: { type: 'string' },
    figures: { type: 'string' },
    details: { type: 'boolean', default: false },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  });
  if (values.help) {
    process.stdout.write(LAB_HELP);
    return 0;
  }
  const stranger = names.find((name) => !NAMES.includes(name));
  if (stranger !== undefined) {
    throw new UsageError(`there is no experiment "${stranger}"`, `the experiments are ${NAMES.join(', ')}`);
  }
  const chosen = values.strategy.split(',').map((name) => oneOf('--strategy', name, STRATEGY_NAMES));
  const options = {
    strategies: STRATEGIES.filter(({ name }) => chosen.includes(name)),
    skewMs: numberOption('--skew-ms', values['skew-ms'], { min: 0, max: 3_600_000, whole: true }),
    nodes: numberOption('--nodes', values.nodes, { min: 2, max: 20, whole: true }),
    seed: numberOption('--seed', values.seed, { min: 0, max: 2 ** 32 - 1, whole: true }),
  };
  const results = runLab(options, names, showProgress);
  showProgress(null);
  const { out, figures, details, json } = values;
  const lines = [json ? JSON.stringify(dataOf(results)) : printed(results, details)];
  if (out !== undefined) {
    write('--out', dirname(out), [{ file: basename(out), text: page(results) }]);
    lines.push(`report: ${out}`);
  } else lines.push(`See it drawn: npx actorum lab ${[...args, '--out lab.html'].join(' ')}`);
  if (figures !== undefined) {
    const files = [...figuresOf(results), { file: 'tables.md', text: tablesOf(results) }];
    write('--figures', figures, files);
    lines.push(`${files.length} figures and tables: ${figures}`);
  }
  process.stdout.write(`${(json ? lines.slice(0, 1) : lines).join('\n')}\n`);
  const failures = surprises(results);
  for (const failure of failures) process.stderr.write(`unexpected verdict: ${failure}\n`);
  return failures.length === 0 ? 0 : 1;
}

/** Shows the running experiment, only on a terminal. */
function showProgress(running: Experiment | null): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${running === null ? '' : `… ${running.name}`}`);
}

/** @throws UsageError when the file system reports an error */
function write(
  option: string,
  folder: string,
  files: readonly { readonly file: string; readonly text: string }[],
): void {
  try {
    mkdirSync(folder, { recursive: true });
    for (const { file, text } of files) writeFileSync(join(folder, file), text);
  } catch (error) {
    throw unwritable(option, folder, error, 'directory');
  }
}
