import { type Command, Option, type OptionValues } from 'commander';
import { faultHelp } from '../testing/faults/grammar.ts';
import { FAULTS } from '../testing/faults/index.ts';
import { CONSISTENCY_MODELS } from '../testing/histories/index.ts';
import { NUMBERS } from '../testing/simulator/options.ts';
import { BUG_NAMES } from '../testing/simulator/planted-bugs.ts';
import { RUN_OPTIONS, readFixed } from '../testing/simulator/read-options.ts';
import { TOPOLOGIES } from '../testing/workloads/topologies.ts';
import { inWords, UsageError } from '../util/usage.ts';
import { choice, choices, command, helpList, integer, jobs, parse, RARE, seed } from './command.ts';
import { inspectOption, inspectUrlOption, readObservers, traceOption } from './observers.ts';

const DRAWN = 'Chosen from the seed unless specified:';
const COMMON = ['node-count', 'time-limit', 'rate', 'concurrency', 'key-count'];

/** The options that determine a run, except the seed. Links have them, too, so `readFixed` reads their texts. */
export function runOptions(): Option[] {
  const option = (flags: string, help: string, group = RARE) => new Option(flags, help).helpGroup(group);
  return [
    option(
      '-w, --workload <name>',
      'lin-kv, or ryw-kv with sessions and follower reads. You can also specify lww-kv or any other workload of "actorum test"',
      DRAWN,
    ),
    ...Object.entries(NUMBERS).map(([name, { help }]) =>
      option(`--${name} <n>`, help, COMMON.includes(name) ? DRAWN : RARE),
    ),
    option('--nodes <n>', 'alias for --node-count'),
    option('--mode <mode>', 'lww or vv (lww-kv)'),
    option(
      '--nemesis <list>',
      'faults, such as kill@0.5,partition:one-way@0.2,loss:0.05; or none, or all. A number after @ says how many times per second a fault is injected',
      DRAWN,
    ),
    option('--bug <name>', `plant a bug in Raft: ${inWords(BUG_NAMES)}`, 'Options:'),
    option(
      '--crash-at <point>',
      'NODE:COMMIT:KEPT[:MS], such as n2:17:none: also crash NODE at disk commit number COMMIT. KEPT says whether "all" or "none" of that commit survives. The node restarts after MS milliseconds (default 150)',
    ),
    option('--crash-rate <n>', 'crashes per second, in addition to other faults; shorthand for kill@N'),
    option('--moves <list>', 'playground moves to replay, such as 900:kill:n1,1500:start:n1 (docs/play.md)'),
    option('--fault-times <list>', 'inject faults only at these times, as --explain prints them'),
  ];
}

/** The given options of a run as texts, by their names in a link. */
export function runTexts(
  { options }: Pick<Command, 'options'>,
  given: OptionValues,
): { readonly [name: string]: string } {
  return Object.fromEntries(
    options
      .filter((option) => RUN_OPTIONS.includes(option.name()) && option.attributeName() in given)
      .map((option) => [option.name(), String(given[option.attributeName()])]),
  );
}

const SIM = command(
  'sim',
  'Simulates a cluster in virtual time with random faults, and checks its guarantees. It runs the same charts and storage code as a real node. The same options reproduce a run exactly.',
)
  .addOption(
    new Option(
      '--actors <file>',
      'run the XState machines of this module as durable actors (docs/test-your-actors.md)',
    ).conflicts(['workload', 'valueBytes']),
  )
  .addOption(
    new Option('--protocol <file>', 'run your own chart on every node (docs/write-a-protocol.md)').conflicts([
      'actors',
      'workload',
      'valueBytes',
      'bug',
    ]),
  )
  .option('--seed <n>', 'seed of the run (default: random, printed)', seed)
  .option(
    '--test-count <n>',
    'simulate this many seeds, stopping at the first failure. Later seeds favour behaviour that earlier runs rarely covered',
    integer(1, 1_000_000),
    1,
  )
  .option('--jobs <n>', 'number of parallel processes (default: one per core)', jobs)
  .option('--verbose', 'print faults and leader changes as they happen')
  .option('--explain', 'after a failure: find when it became inevitable, and the fewest faults that cause it')
  .option('--report <file>', 'write an HTML report')
  .addOption(traceOption())
  .addOption(inspectOption())
  .addOption(inspectUrlOption())
  .option('--json', 'print the result as JSON only')
  .option('--help-all', 'also explain each fault, and the less common options')
  .optionsGroup(RARE)
  .option('--topology <name>', 'with --protocol: as in "actorum test"', choice(TOPOLOGIES))
  .option(
    '--consistency-models <list>',
    'with --protocol: as in "actorum test"',
    choices('--consistency-models', CONSISTENCY_MODELS),
  )
  .option('--tail', 'print the end of the event log even after a success')
  .option('--no-accelerate', 'run the charts with stock XState, which is slower but gives the same results')
  .addHelpText('after', helpList('Faults:', FAULTS.map(faultHelp)))
  .addHelpText(
    'after',
    `
Examples:
  npx actorum sim --seed 250 --verbose
  npx actorum sim --actors examples/order/order.ts --test-count 1000
  npx actorum sim --seed 129 --bug blind-vote --explain
  npx actorum sim --test-count 100 --node-count 5 --nemesis kill:leader@0.5,loss:0.2
  npx actorum sim --workload lww-kv --mode lww --test-count 100
  npx actorum sim --seed 250 --trace run.jsonl && npx actorum inspect run.jsonl

Exit status: 0 all properties hold, 1 a property is violated, 2 invalid usage.`,
  );
for (const option of runOptions()) SIM.addOption(option);

/** The parsed command line of `actorum sim`. */
export type SimArguments = NonNullable<ReturnType<typeof readArguments>>;

/**
 * @returns null if it has printed the help
 * @throws UsageError if the command line is wrong
 */
export function readArguments(args: readonly string[]) {
  const given = parse(SIM, args);
  if (given === null) return null;
  const { actors, protocol, topology, consistencyModels, testCount: runs } = given;
  if (protocol === undefined && (topology ?? consistencyModels) !== undefined)
    throw new UsageError('--topology and --consistency-models need --protocol', 'leave them out');
  if ((given.inspect ?? given.inspectUrl) !== undefined && runs > 1) {
    const option = given.inspect === undefined ? '--inspect-url' : '--inspect';
    throw new UsageError(
      `${option} shows one run, and --test-count is ${runs}`,
      'leave --test-count out, or use --trace FILE instead',
    );
  }
  return {
    /** The options that were given. The seed draws the others. */
    fixed: readFixed({ ...runTexts(SIM, given), actors, protocol }),
    protocol,
    settings: { topology, consistencyModels },
    /** The first seed; null for a random one. */
    seed: given.seed ?? null,
    runs,
    /** The number of processes; null for one per core. */
    jobs: given.jobs ?? null,
    verbose: given.verbose === true,
    tail: given.tail === true,
    explain: given.explain === true,
    report: given.report ?? null,
    watched: readObservers(given),
    json: given.json === true,
    isStock: !given.accelerate,
  };
}
