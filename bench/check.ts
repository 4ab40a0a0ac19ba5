// npm run bench:check: how fast `actorum check` explores Raft, and what each reduction saves.
import { numberOption } from '../src/util/usage.ts';
import { bundleOf, runBundle } from './bundle.ts';
import type { CheckFigures, CheckTask } from './check-child.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench:check -- [options]

Explores all states of three Raft nodes, for several limits of what may happen. Then does the same without symmetry, and
without partial-order reduction. Each search has a process of its own, and its time is CPU time.

  --repetitions N       (default 1)
  --max-states N        stop each search after N states (default 3000000). Savings are compared only if both searches end
  --json                JSON instead of the table
  -h, --help            this text
`;

const LIMITS: readonly CheckTask['limits'][] = [
  { timeouts: 2 },
  { timeouts: 1, writes: 2 },
  { timeouts: 2, writes: 1 },
  { timeouts: 2, writes: 1, crashes: 1 },
];

/** From so many states on, the tables of a search are well filled. */
const LARGE = 1_000_000;

type Row = {
  readonly limits: string;
  readonly states: number;
  readonly rate: number;
  /** Null for a small search, whose tables are mostly empty. */
  readonly bytes: number | null;
  readonly complete: boolean;
  /** How many times more states there are without symmetry. Null if a search was cut off. */
  readonly withoutSymmetry: number | null;
  /** How many times more steps the search takes without partial-order reduction. */
  readonly withoutPartialOrder: number | null;
};
type Options = { readonly repetitions: number; readonly maxStates: number; readonly json: boolean };

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:check', argv, {
    repetitions: { type: 'string', default: '1' },
    'max-states': { type: 'string', default: '3000000' },
  });
  if (given.help) return 'help';
  return {
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    maxStates: numberOption('--max-states', given['max-states'], { min: 1, max: 1e9, whole: true }),
    json: given.json,
  };
}

async function repeat({ maxStates }: Options, dir: string): Promise<Row[]> {
  const bundle = await bundleOf('check-child.ts', dir);
  const rows: Row[] = [];
  for (const limits of LIMITS) {
    const name = Object.entries(limits)
      .map(([limit, count]) => `--${limit} ${count}`)
      .join(' ');
    const measure = (without: CheckTask['without'], what: string) => {
      progress(`${name}, ${what}`);
      return runBundle<CheckFigures>(bundle, { limits, maxStates, without } satisfies CheckTask);
    };
    const all = await measure({}, 'all reductions');
    const times = async (without: CheckTask['without'], what: string, figure: 'states' | 'steps') => {
      if (!all.complete) return null;
      const found = await measure(without, `without ${what}`);
      return found.complete ? found[figure] / all[figure] : null;
    };
    rows.push({
      limits: name,
      states: all.states,
      rate: all.states / all.seconds,
      bytes: all.states < LARGE ? null : all.bytes / all.states,
      complete: all.complete,
      withoutSymmetry: await times({ symmetry: false }, 'symmetry', 'states'),
      withoutPartialOrder: await times({ partialOrder: false }, 'partial order', 'steps'),
    });
  }
  return rows;
}

const timesMore = (ratio: number | null) => (ratio === null ? null : `${ratio.toFixed(1)} ×`);

runScript({
  name: 'bench:check',
  help: HELP,
  readOptions,
  repeat,
  tableOf: (rows: readonly Row[]) =>
    markdown(rows, [
      ['`actorum check raft`', ({ limits }) => `\`${limits}\``],
      ['states', ({ states, complete }) => `${complete ? '' : '> '}${states.toLocaleString('en-US')}`],
      ['states a second', ({ rate }) => Math.round(rate)],
      ['bytes a state', ({ bytes }) => (bytes === null ? null : Math.round(bytes))],
      ['states without symmetry', ({ withoutSymmetry }) => timesMore(withoutSymmetry)],
      ['steps without partial order', ({ withoutPartialOrder }) => timesMore(withoutPartialOrder)],
    ]),
  subject: () => 'Three Raft nodes, all states',
});
