import { mkdtempSync, rmSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ParseArgsConfig, parseArgs } from 'node:util';
import { median } from 'd3-array';
import { formatNumber } from '../src/core/util/format.ts';
import { UsageError } from '../src/core/util/usage.ts';
import { showStatus as progress } from '../src/tools/cli/terminal.ts';

type Options = { readonly repetitions: number; readonly seed?: number; readonly json: boolean };
type Row = object;

/** A script that measures the same things several times over, and prints the medians. */
export type Script<O extends Options, R extends Row> = {
  /** Its name after `npm run bench --`. */
  readonly name: string;
  readonly help: string;
  /** @throws UsageError when the command line is wrong */
  readonly readOptions: (argv: readonly string[]) => O | 'help';
  /** Measures everything once. `dir` takes what is needed meanwhile: bundles, the nodes' stderr. */
  readonly repeat: (options: O, dir: string, seed: number) => Promise<R[]>;
  /** Markdown. */
  readonly tableOf: (rows: readonly R[]) => string;
  /** What was measured, in a few words that stand before the number of repetitions. */
  readonly subject: (options: O) => string;
};

const COMMON_OPTIONS = {
  json: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const;

/**
 * Reads the options of a script, and `--json` and `--help`.
 * @throws UsageError on an unknown option, a missing value or an unexpected argument
 */
export function parseOptions<const T extends ParseArgsConfig['options']>(
  script: string,
  args: readonly string[],
  options: T,
) {
  try {
    return parseArgs({ args: [...args], options: { ...options, ...COMMON_OPTIONS }, strict: true }).values;
  } catch (error) {
    throw new UsageError((error as Error).message, `try: npm run bench -- ${script} --help`);
  }
}

/** Runs a script on this process's arguments: the medians as a Markdown table, or all of it as JSON. */
export function runScript<O extends Options, R extends Row>(script: Script<O, R>): void {
  perform(script, process.argv.slice(2)).catch((error: unknown) => {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`bench ${script.name}: ${error.message}; ${error.hint}\n`);
    process.exitCode = 2;
  });
}

export { progress };

/**
 * The heading of a column, and a row's cell in it. A number that is no integer is written with as many digits as it
 * deserves, and null is an empty cell.
 */
export type Column<R> = readonly [heading: string, cell: (row: R) => string | number | null];

/** A Markdown table. */
export function markdown<R>(rows: readonly R[], columns: readonly Column<R>[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  const text = (cell: string | number | null) =>
    cell === null
      ? ''
      : typeof cell === 'string'
        ? cell
        : cell < 10 && !Number.isInteger(cell)
          ? cell.toFixed(2)
          : formatNumber(cell);
  return [
    line(columns.map(([heading]) => heading)),
    line(columns.map((_, index) => (index === 0 ? '---' : '--:'))),
    ...rows.map((row) => line(columns.map(([, cell]) => text(cell(row))))),
  ].join('\n');
}

/** The median of each number over the repetitions; what failed adds up. */
function mediansOf<R extends Row>(repetitions: readonly (readonly R[])[]): R[] {
  const [first = []] = repetitions;
  return first.map((row, index) => {
    const figures = Object.entries(row).map(([name, value]) => {
      const values = repetitions.map((rows) => (rows[index] as { readonly [name: string]: unknown })[name]);
      const numbers = values.filter((one) => typeof one === 'number');
      if (numbers.length < values.length) return [name, value];
      return [name, name === 'failed' ? numbers.reduce((sum, one) => sum + one, 0) : median(numbers)!];
    });
    return Object.fromEntries(figures) as R;
  });
}

async function perform<O extends Options, R extends Row>(
  { name, help, readOptions, repeat, tableOf, subject }: Script<O, R>,
  argv: readonly string[],
): Promise<void> {
  const options = readOptions(argv);
  if (options === 'help') {
    process.stdout.write(help);
    return;
  }
  const dir = mkdtempSync(join(tmpdir(), `bench-${name}-`));
  try {
    const repetitions: R[][] = [];
    for (let number = 0; number < options.repetitions; number += 1) {
      repetitions.push(await repeat(options, dir, (options.seed ?? 0) + number));
    }
    progress('');
    const rows = mediansOf(repetitions);
    const machine = `${cpus().length} × ${cpus()[0]?.model ?? 'unknown CPU'}, Node ${process.version}`;
    if (options.json) {
      process.stdout.write(`${JSON.stringify({ machine, options, rows }, null, 2)}\n`);
      return;
    }
    const seed = options.seed === undefined ? '' : `; seed ${options.seed}`;
    const about = `${subject(options)}; medians of ${options.repetitions}${seed}; ${machine}`;
    process.stdout.write(`${about}\n\n${tableOf(rows)}\n`);
    if (rows.some((row) => 'nodesCpuUs' in row && row.nodesCpuUs === null)) {
      process.stdout.write('\nThe CPU time of the nodes is left out: this system has no /proc.\n');
    }
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
