import { parseOptions } from '../host/command-line.ts';
import { nemesisHelp } from '../testing/faults/grammar.ts';
import { FAULTS } from '../testing/faults/index.ts';
import { BUG_NAMES } from '../testing/simulator/bugs.ts';
import { RUN_OPTIONS, readFixed } from '../testing/simulator/given.ts';
import { NUMBERS } from '../testing/simulator/options.ts';
import { briefHelp } from '../util/brief-help.ts';
import { inWords, numberOption, UsageError } from '../util/usage.ts';
import { OBSERVER_OPTIONS, observerHelp, readObservers, withInspectValue } from './observers.ts';

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean', default: false } as const;

/** More than any machine has cores: each job is a process with its own heap. */
const MOST_JOBS = 1024;

/** The parsed command line of `actorum sim`. */
export type SimArguments = ReturnType<typeof readArguments>;

/** @throws UsageError if the command line is wrong */
export function readArguments(args: readonly string[]) {
  const given = parseOptions('sim', withInspectValue(args), {
    ...(Object.fromEntries(RUN_OPTIONS.map((name) => [name, TEXT])) as {
      [name: string]: typeof TEXT;
    }),
    seed: TEXT,
    runs: { type: 'string', default: '1' },
    actors: TEXT,
    jobs: TEXT,
    workers: TEXT,
    verbose: FLAG,
    tail: FLAG,
    explain: FLAG,
    report: TEXT,
    ...OBSERVER_OPTIONS,
    json: FLAG,
    'no-accelerate': FLAG,
    help: { ...FLAG, short: 'h' },
    'help-all': FLAG,
  });
  const whole = (option: string, text: string | undefined, min: number, max: number) =>
    text === undefined ? null : numberOption(option, text, { min, max, whole: true });
  const watched = readObservers(given);
  const runs = numberOption('--runs', given.runs, { min: 1, max: 1_000_000, whole: true });
  // The port may be 0, which stands for any free one.
  if (watched !== null && watched.inspect !== null && runs > 1) {
    throw new UsageError(
      `--inspect shows one run, and --runs is ${runs}`,
      'leave --runs out, or use --trace FILE instead',
    );
  }
  if (given.workers !== undefined && given.jobs !== undefined) {
    throw new UsageError('--jobs has no effect with --workers', 'give it to each "actorum worker"');
  }
  const { actors } = given;
  const other = ['workload', 'value-bytes', 'workers'].find((name) => Object.hasOwn(given, name));
  if (actors !== undefined && other !== undefined) {
    throw new UsageError(`--${other} does not work with --actors`, 'leave one of the two out');
  }
  return {
    /** The options that were given. The seed draws the others. */
    fixed: readFixed(given),
    /** The first seed; null for a random one. */
    seed: whole('--seed', given.seed, 0, 2 ** 32 - 1),
    runs,
    /** The number of processes; null for one per core. */
    jobs: whole('--jobs', given.jobs, 1, MOST_JOBS),
    /** The NATS server through which other machines get seeds. */
    workers: given.workers ?? null,
    verbose: given.verbose,
    tail: given.tail,
    explain: given.explain,
    report: given.report ?? null,
    watched,
    json: given.json,
    isStock: given['no-accelerate'],
    /** The help to print instead of a run; null for none. */
    help: given['help-all'] ? FULL_HELP : given.help ? SIM_HELP : null,
  };
}

const COLUMN = 26;

function numbersHelp(): string {
  return Object.entries(NUMBERS)
    .map(([name, { help }]) => `  --${name} N`.padEnd(COLUMN) + help)
    .join('\n');
}

/** What `actorum sim --help-all` prints. */
const FULL_HELP = `Usage: actorum sim [options]

Simulates a cluster in virtual time, with random faults, and checks that it keeps its promises. The charts and the
storage code are those of a real node. The same options repeat a run exactly.

Examples:
  npx actorum sim --seed 250 --verbose
  npx actorum sim --actors examples/order/order.ts --runs 1000
  npx actorum sim --seed 129 --bug blind-vote --explain
  npx actorum sim --runs 100 --nodes 5 --nemesis kill:leader@0.5,loss:0.2
  npx actorum sim --workload lww-kv --mode lww --runs 100
  npx actorum sim --seed 250 --trace run.jsonl && npx actorum inspect run.jsonl

  --actors FILE           run the XState machines of this module as durable actors (docs/test-your-actors.md)
  --seed N                seed of the run (default: random, printed)
  --runs N                simulate N seeds, and stop at the first failure. Later seeds are chosen by what earlier ones
                          have seldom reached
  --jobs N                processes that share the seeds (default: one per core)
  --workers NATS-URL      let other machines simulate the seeds: see "actorum worker --help"
  --verbose               print faults and leader changes as they happen
  --tail                  print the end of the event log even after a success
  --explain               after a failure: find when it became inevitable, and the fewest faults that cause it
  --report FILE           write the run as an HTML page
${observerHelp(COLUMN)}
  --json                  print the result as JSON only
  --no-accelerate         let XState execute the charts: the same run, more slowly

The seed chooses each of these that is not given:
  --workload NAME         lin-kv: reads, writes and compare-and-sets must be linearizable
                          ryw-kv: clients also read from followers; the four session guarantees must hold, too
                          lww-kv: every node accepts every write; counts those that are lost (only if given)
                          echo, unique-ids, broadcast, g-set, g-counter, pn-counter, kafka, txn-list-append,
                          txn-rw-register, txn-read-committed: checked as by "actorum test" (only if given)
  --mode MODE             lww or vv (lww-kv)
${numbersHelp()}
  --crash-at NODE:COMMIT:KEPT[:MS]
                          one more crash, of NODE at its COMMITth commit to disk. KEPT is "all" or "none" of that
                          commit. It restarts after MS milliseconds (default 150). Example: --crash-at n2:17:none
  --crash-rate N          crashes per second, beside the other faults: short for kill@N
  --bug NAME              plant a bug in Raft: ${inWords(BUG_NAMES)}
  --moves LIST            what a player did, such as 900:kill:n1,1500:start:n1 (docs/play.md)
  --strikes LIST          inject faults only at these times, as --explain prints them
  --nemesis LIST          faults, such as kill@0.5,partition:one-way@0.2,loss:0.05; or none, or all. A number after @
                          says how many times per second a fault is injected
${nemesisHelp(FAULTS, COLUMN)}

Exit status: 0 all properties hold, 1 one does not, 2 wrong usage.
`;

const TUNING = Object.keys(NUMBERS).filter((name) => !['nodes', 'seconds', 'ops'].includes(name));
const RARE = [...TUNING, 'crash-at', 'crash-rate', 'moves', 'strikes', 'workers', 'tail', 'no-accelerate'];

/** What `actorum sim --help` prints. */
export const SIM_HELP = briefHelp(FULL_HELP, RARE, COLUMN);
