// npm run bench:charts: what a step of a chart costs in XState, and accelerated.
import { numberOption } from '../src/util/usage.ts';
import { bundleOf, runBundle } from './bundle.ts';
import type { ChartsTask } from './charts-child.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench:charts -- [options]

Records the events that the charts of three nodes take in virtual time. Then replays them: with XState's own transition,
and accelerated, as a node runs its charts. Both must come to the same state. Each way has a process of its own.

  --repetitions N       (default 3)
  --seconds S           CPU time of each measurement, after as long of warming up (default 3)
  --json                JSON instead of the table
  -h, --help            this text
`;

/** The CPU time of a step, in microseconds. */
type Row = { readonly chart: string; readonly stockUs: number; readonly acceleratedUs: number };
type Options = { readonly repetitions: number; readonly forMs: number; readonly json: boolean };

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:charts', argv, {
    repetitions: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '3' },
  });
  if (given.help) return 'help';
  return {
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    forMs: numberOption('--seconds', given.seconds, { min: 0.01, max: 60 }) * 1000,
    json: given.json,
  };
}

async function repeat({ forMs }: Options, dir: string): Promise<Row[]> {
  const bundle = await bundleOf('charts-child.ts', dir);
  const measure = (isStock: boolean) => {
    progress(isStock ? 'stock XState' : 'accelerated');
    const task: ChartsTask = { isStock, forMs };
    return runBundle<{ readonly [chart: string]: number }>(bundle, task);
  };
  const [stock, accelerated] = [await measure(true), await measure(false)];
  return Object.entries(stock).map(([chart, stockUs]) => ({
    chart,
    stockUs,
    acceleratedUs: accelerated[chart] as number,
  }));
}

runScript({
  name: 'bench:charts',
  help: HELP,
  readOptions,
  repeat,
  tableOf: (rows: readonly Row[]) =>
    markdown(rows, [
      ['chart', ({ chart }) => chart],
      ['stock XState, µs', ({ stockUs }) => stockUs],
      ['accelerated, µs', ({ acceleratedUs }) => acceleratedUs],
      ['faster by', ({ stockUs, acceleratedUs }) => `${(stockUs / acceleratedUs).toFixed(1)} ×`],
    ]),
  subject: () => 'CPU time of a step',
});
