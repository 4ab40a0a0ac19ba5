import { type Command, Option, type OptionValues } from 'commander';
import { faultHelp } from '../testing/faults/grammar.ts';
import { ALL_FAULTS } from '../testing/faults/index.ts';
import { CONSISTENCY_MODELS } from '../testing/histories/index.ts';
import { NUMBERS } from '../testing/simulator/options.ts';
import { BUG_NAMES } from '../testing/simulator/planted-bugs.ts';
import { RUN_OPTIONS, readFixed } from '../testing/simulator/read-options.ts';
import { TOPOLOGIES } from '../testing/workloads/topologies.ts';
import { inWords, UsageError } from '../util/usage.ts';
import {
  choice,
  choices,
  command,
  fullHelpList,
  type Given,
  INTERNAL,
  integer,
  jobs,
  number,
  parse,
  RARE,
  seed,
} from './command.ts';
import { inspectOption, inspectUrlOption, readObservers, traceOption } from './observers.ts';
import { ONLY_IN_TEST, refuseOptionsOf } from './other-command.ts';

const DRAWN = 'Chosen from the seed unless specified:';
const COMMON = ['nodes', 'time-limit', 'rate', 'concurrency', 'key-count'];
const DELAYS = ['min-delay-ms', 'max-delay-ms', 'client-delay-ms', 'sync-ms'];

/** The options that determine a run, except the seed. Links have them, too, so `readFixed` reads their texts. */
export function runOptions(): Option[] {
  const option = (flags: string, help: string, group = RARE) => new Option(flags, help).helpGroup(group);
  return [
    option(
      '-w, --workload <name>',
      'a workload of "actorum test" (default: that of --protocol, or else lin-kv or ryw-kv)',
      DRAWN,
    ),
    ...Object.entries(NUMBERS).map(([name, { help }]) =>
      option(`--${name} <n>`, help, COMMON.includes(name) ? DRAWN : DELAYS.includes(name) ? RARE : INTERNAL),
    ),
    option('--node-count <n>', 'like --nodes, but named n0, n1, …, as in "actorum test"', DRAWN),
    option('--mode <mode>', 'lww or vv (lww-kv)'),
    option(
      '--nemesis <list>',
      'faults, such as kill@0.5,partition:one-way@0.2,loss:0.05; or none, or all. A number after @ says how many times per second a fault is injected',
      DRAWN,
    ).argParser((text, earlier: string | undefined) => (earlier === undefined ? text : `${earlier},${text}`)),
    option('--bug <name>', `plant a bug in Raft: ${inWords(BUG_NAMES)}`, INTERNAL),
    option(
      '--crash-at <point>',
      'NODE:COMMIT:KEPT[:MS], such as n2:17:none: also crash NODE at disk commit number COMMIT. KEPT says whether "all" or "none" of that commit survives. The node restarts after MS milliseconds (default 150)',
    ),
    option('--crash-rate <n>', 'crashes per second, in addition to other faults; shorthand for kill@N'),
    option(
      '--moves <list>',
      'playground moves to replay, such as 900:kill:n1,1500:start:n1 (docs/play.md)',
      INTERNAL,
    ),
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

/** Twice this is the limit of `--max-delay-ms`. */
const MAX_LATENCY_MS = 5000;

const SIM = command(
  'sim',
  'Simulates a cluster in virtual time with random faults, and checks its guarantees. It runs the same charts and storage code as a real node. The same options reproduce a run exactly.',
)
  .addOption(
    new Option('--protocol <file>', 'run your own chart on every node (docs/write-a-protocol.md)').conflicts([
      'actors',
      'valueBytes',
      'bug',
    ]),
  )
  .addOption(
    new Option(
      '--actors <file>',
      'run the XState machines of this module as durable actors (docs/test-your-actors.md)',
    ).conflicts(['workload', 'valueBytes']),
  )
  .option('--seed <n>', 'seed of the run (default: random, printed)', seed)
  .option(
    '--test-count <n>',
    'simulate this many seeds, stopping at the first failure. Later seeds favour behaviour that earlier runs rarely covered',
    integer(1, 1_000_000),
    1,
  )
  .addOption(inspectOption())
  .option('--explain', 'after a failure: find when it became inevitable, and the fewest faults that cause it')
  .option('--verbose', 'print faults and leader changes as they happen')
  .addOption(new Option('--quiet', 'print the verdict only').conflicts(['explain', 'tail']))
  .option('--json', 'print the result as JSON only')
  .option(
    '--help-all',
    "also list the faults, and explain the less common options and those for Actorum's own stores",
  )
  .optionsGroup(DRAWN)
  .addOption(
    new Option('--latency <ms>', 'mean latency between nodes')
      .argParser(number(0, MAX_LATENCY_MS))
      .conflicts(['minDelayMs', 'maxDelayMs']),
  )
  .optionsGroup(RARE)
  .option('--jobs <n>', 'number of parallel processes (default: one per core)', jobs)
  .option('--report <file>', 'write an HTML report')
  .addOption(traceOption())
  .addOption(inspectUrlOption())
  .option(
    '--latency-dist <kind>',
    'with --latency: constant (default), or uniform (0 to twice the mean)',
    choice(['constant', 'uniform']),
  )
  .option('--topology <name>', 'as in "actorum test"', choice(TOPOLOGIES))
  .option(
    '--consistency-models <list>',
    'as in "actorum test"',
    choices('--consistency-models', CONSISTENCY_MODELS),
  )
  .option('--tail', 'print the end of the event log even after a success')
  .option('--no-accelerate', 'run the charts with stock XState, which is slower but gives the same results')
  .addHelpText('after', fullHelpList('Faults:', ALL_FAULTS.map(faultHelp)))
  .addHelpText(
    'after',
    `
Examples:
  npx actorum sim --protocol examples/protocols/broadcast.ts --test-count 100
  npx actorum sim --protocol examples/protocols/naive/g-counter.ts --seed 1 --inspect
  npx actorum sim -w broadcast --node-count 25 --latency 100 --nemesis partition
  npx actorum sim --actors examples/order/order.ts --test-count 1000
  npx actorum sim --test-count 100 --nodes 5 --nemesis kill:leader@0.5,loss:0.2

Exit status: 0 all properties hold, 1 a property is violated, 2 unknown or invalid usage.`,
  );
for (const option of runOptions()) SIM.addOption(option);

/** The parsed command line of `actorum sim`. */
export type SimArguments = NonNullable<ReturnType<typeof readArguments>>;

/**
 * @returns null if it has printed the help
 * @throws UsageError if the command line is wrong
 */
export function readArguments(args: readonly string[]) {
  refuseOptionsOf('test', ONLY_IN_TEST, args);
  const given = parse(SIM, args);
  if (given === null) return null;
  const { actors, protocol, topology, consistencyModels, testCount: runs } = given;
  if ((given.inspect ?? given.inspectUrl) !== undefined && runs > 1) {
    const option = given.inspect === undefined ? '--inspect-url' : '--inspect';
    throw new UsageError(
      `${option} shows one run, and --test-count is ${runs}`,
      'leave --test-count out, or use --trace FILE instead',
    );
  }
  return {
    /** The options that were given. The seed draws the others. */
    fixed: readFixed({ ...runTexts(SIM, given), ...delaysOf(given), actors, protocol }),
    protocol,
    settings: { topology, consistencyModels },
    /** The first seed; null for a random one. */
    seed: given.seed ?? null,
    runs,
    /** The number of processes; null for one per core. */
    jobs: given.jobs ?? null,
    verbose: given.verbose === true && given.quiet !== true,
    quiet: given.quiet === true,
    tail: given.tail === true,
    explain: given.explain === true,
    report: given.report ?? null,
    watched: readObservers(given),
    json: given.json === true,
    isStock: !given.accelerate,
  };
}

/** `--latency` as the range of delays that a run has. */
function delaysOf({ latency, latencyDist }: Given<typeof SIM>): { readonly [option: string]: string } {
  if (latency === undefined && latencyDist !== undefined)
    throw new UsageError('--latency-dist needs a mean latency', 'add --latency MS');
  if (latency === undefined) return {};
  const spreadMs = latencyDist === 'uniform' ? latency : 0;
  return { 'min-delay-ms': String(latency - spreadMs), 'max-delay-ms': String(latency + spreadMs) };
}
