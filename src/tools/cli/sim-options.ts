import { Option } from 'commander';
import { isProtocol, loadUnderTest } from '../../core/maelstrom/protocol/load.ts';
import { inWords, refuseOption } from '../../core/util/usage.ts';
import { faultHelp } from '../faults/grammar.ts';
import { ALL_FAULTS } from '../faults/index.ts';
import { MAX_DEFAULT_RUNS } from '../simulator/campaign.ts';
import { NUMBERS } from '../simulator/options.ts';
import { BUG_NAMES } from '../simulator/planted-bugs.ts';
import { RUN_OPTIONS, readFixed } from '../simulator/read-options.ts';
import { fileOf, fullHelpList, INTERNAL, jobs, parse, RARE, textsOf } from './command.ts';
import { readObservers } from './observers.ts';
import { clusterCommand } from './options.ts';

const SIM = clusterCommand(
  'sim',
  `Simulates a cluster in virtual time with random faults, and checks its guarantees. The seed chooses the load, latency and faults that you leave out. The same options reproduce a run exactly.

The file exports a protocol (docs/first-protocol.md) or durable actors (docs/test-your-actors.md). Without a file, the nodes are Actorum's own.

Without --seed and --test-count, a protocol runs many seeds, for about five seconds of CPU time. Anything else runs one.`,
)
  .option('--shrink', 'shrink a failed run also with --json')
  .option('--no-shrink', 'show a failed run as it happened, without searching for a shorter one')
  .option('--verbose', 'print faults and leader changes as they happen')
  .optionsGroup(RARE)
  .option('--jobs <n>', 'number of parallel processes (default: one per core with --test-count)', jobs)
  .addOption(new Option('--tail', 'print the end of the event log').conflicts('quiet'))
  .option('--crash-at <point>', 'NODE:COMMIT:all|none[:MS]: crash in that disk commit, and restart after MS')
  .option('--crash-rate <n>', 'crashes per second, in addition to other faults; shorthand for kill@N')
  .option('--fault-times <list>', 'inject faults only at these times, as a shrunk run lists them')
  .optionsGroup(INTERNAL)
  .option('--bug <name>', `plant a bug in Raft: ${inWords(BUG_NAMES)}`)
  .option(
    '--moves <list>',
    'playground moves to replay, such as 900:kill:n1,1500:start:n1 (docs/visualize.md#the-playground)',
  )
  .addHelpText('after', fullHelpList('Faults:', ALL_FAULTS.map(faultHelp)))
  .addHelpText(
    'after',
    `
Examples:
  npx actorum sim examples/protocols/broadcast.ts
  npx actorum sim examples/protocols/naive/g-counter.ts --seed 1 --inspect
  npx actorum sim examples/order/order.ts --test-count 1000
  npx actorum sim --test-count 100 --nodes 5 --nemesis kill:leader@0.5,loss:0.2

Exit status: 0 all properties hold, 1 a property is violated, 2 unknown or invalid usage.`,
  );
for (const [name, { help }] of Object.entries(NUMBERS))
  if (help) SIM.optionsGroup(/delay|sync/.test(name) ? RARE : INTERNAL).option(`--${name} <n>`, help);

/** The parsed command line of `actorum sim`. */
export type SimArguments = NonNullable<Awaited<ReturnType<typeof readArguments>>>;

/**
 * @returns null if it has printed the help
 * @throws UsageError if the command line is wrong
 */
export async function readArguments(args: readonly string[]) {
  const given = parse(SIM, args);
  if (given === null) return null;
  const { seed, testCount } = given;
  const showsOneRun = (given.inspect ?? given.inspectUrl) !== undefined;
  if (showsOneRun && testCount !== 1)
    refuseOption('--test-count', testCount, '--inspect and --inspect-url show one run');
  const file = fileOf(given);
  const hasActors = file !== undefined && !isProtocol((await loadUnderTest(file)).default);
  const module = hasActors ? { actors: file } : { protocol: file };
  const hasWorkLimit = module.protocol !== undefined && (seed ?? testCount) === undefined && !showsOneRun;
  return {
    ...given,
    protocol: module.protocol,
    /** The options that were given. The seed draws the others. */
    fixed: readFixed({ ...textsOf(given, RUN_OPTIONS), ...module }),
    /** Whether the runs end after a fixed amount of work. `runs` is then their upper bound. */
    hasWorkLimit,
    runs: hasWorkLimit ? MAX_DEFAULT_RUNS : (testCount ?? 1),
    verbose: given.verbose === true && given.quiet !== true,
    tail: given.tail === true,
    shrinks: given.shrink ?? given.json !== true,
    report: given.report ?? null,
    watched: readObservers(given),
    json: given.json === true,
    isStock: !given.accelerate,
  };
}
