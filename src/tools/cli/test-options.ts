import { readFileSync } from 'node:fs';
import { Option } from 'commander';
import { MODES } from '../../../machines/conflict-store/operations.ts';
import { hasLog } from '../../../machines/workloads.ts';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { countMembers, nameNodes } from '../../core/maelstrom/protocol/roles.ts';
import { SERVICE_NAMES } from '../../core/trace/format.ts';
import { messageOf } from '../../core/util/format.ts';
import { concurrencyOption, numberOption, oneOf, refuseOption, UsageError } from '../../core/util/usage.ts';
import { decodeText, NotUtf8Error } from '../../core/util/utf8.ts';
import type { Fault } from '../faults/fault.ts';
import { checkTargets, faultHelp, readNemesis } from '../faults/grammar.ts';
import { FAULTS } from '../faults/index.ts';
import { LATENCY_KINDS } from '../processes/network.ts';
import { TRACE_FD } from '../processes/node-process.ts';
import { ownProgram, programOf } from '../processes/program.ts';
import type { RunOptions } from '../processes/run-options.ts';
import { WORKLOADS } from '../workloads/index.ts';
import { routeByRole } from '../workloads/routing.ts';
import { txnReadCommitted, txnRwRegister } from '../workloads/transactions.ts';
import {
  bindToNodes,
  countNodes,
  defaultModeOf,
  planRequests,
  takesMoreNodes,
  workloadOf,
} from '../workloads/user-protocol.ts';
import { type Settings, toBasic, type Workload } from '../workloads/workload.ts';
import {
  fileOf,
  flagOf,
  fullHelpList,
  helpList,
  integer,
  number,
  parse,
  RARE,
  repeated,
  seconds,
} from './command.ts';
import { readObservers } from './observers.ts';
import { clusterCommand, MAX_NODES } from './options.ts';

/** The checked options of `actorum test`. */
export type TestOptions = ReturnType<typeof readOptions>;
type TestArguments = NonNullable<ReturnType<typeof readArguments>>;

/** As in Maelstrom. The roles of a protocol may need more. */
const DEFAULT_NODES = 5;
const INIT_TIMEOUT_MS = 10_000;
/** The number of spare nodes, for faults that change the membership. */
const SPARES = 2;

/** Faults that work on real processes. */
export const PROCESS_FAULTS: readonly Fault[] = FAULTS.filter(({ needsSimulator }) => !needsSimulator);

const share = (text: string) => (text === 'total' ? 1 : number(0, 1)(text));

const TEST = clusterCommand(
  'test',
  `Starts a cluster of processes, routes their messages, injects faults, and checks what clients observed. The nodes run the protocol that the file exports (docs/first-protocol.md), the program of --bin, or else Actorum.

It has the options and defaults of "maelstrom test": five nodes with a client each, 5 ops/s for 60 s, and no latency or faults. The default workload is lin-kv. --nodes also takes names, such as a,b,c, and --rate also takes "max".`,
)
  .usage('[file] [options] [-- arguments for the nodes]')
  .option('--bin <file>', `the program to test; it may use the services ${SERVICE_NAMES.join(', ')}`)
  .option('--availability <share>', 'the share of operations that must be served, or "total"', share)
  .option('--log-stderr', 'also print what the nodes write to stderr')
  .option('--nemesis-interval <s>', 'mean seconds per on or off phase of a fault without a rate', seconds, 10)
  .option('--durable-args <args>', 'arguments for --bin, with {dir} for a new directory, {node} for its name')
  .option('--may-ignore-requests', 'the nodes of --bin need not reply to every request, as silent followers')
  .option('--store <dir>', 'output directory for histories, results, reports and logs', 'store')
  .optionsGroup(RARE)
  .option('-n, --node <name>', 'add a node with this name; may be repeated', repeated)
  .option('--nodes-file <file>', 'read node names from a file, one per line', readNames)
  .option('--max-txn-length <n>', 'maximum operations per transaction (default: 4)', integer(1, 10_000))
  .option('--max-writes-per-key <n>', 'for transactions and kafka (default: 16)', integer(1, 1e9))
  .option('--settle-time <s>', "seconds to wait before final reads, and for a protocol's goals", seconds, 10)
  .option('--log-net-send', 'print each message when it is sent')
  .option('--log-net-recv', 'print each message when it arrives or is lost')
  .option('--clock-offset-ms <list>', 'clock offset per node, such as n1=500,n2=-300 (lww-kv)')
  .option('--recovery-timeout <s>', 'seconds to recover from faults, and then for each reply', seconds, 10)
  .option('--data-dir <dir>', "directory for the nodes' state (default: under --store, if a fault needs it)")
  .option('--keep-data', 'keep the data directories after a valid run')
  .option('--check-budget <s>', 'seconds for the checkers, after which the verdict is unknown', seconds, 60)
  .option('--no-report', 'do not write a report')
  .addHelpText('after', helpList('Workloads:', [...new Map(WORKLOADS.map(({ name, help }) => [name, help]))]))
  .addHelpText('after', fullHelpList('Faults:', PROCESS_FAULTS.map(faultHelp)))
  .addHelpText(
    'after',
    `
Examples:
  npx actorum test examples/protocols/g-set.ts --nodes 3 --time-limit 10 --rate 100
  npx actorum test -w broadcast --bin ./my-node.py --node-count 25 --latency 100 --time-limit 20 --rate 100
  npx actorum test --nemesis kill:leader,partition --time-limit 20 --rate 100 --inspect
  npx actorum test --bin ./my-node.py --nemesis kill,pause,partition --time-limit 20

Exit status: 0 valid, 1 not valid, 2 unknown or invalid usage.`,
  );

/** Options that concern only some workloads. */
const SETTINGS = ['consistencyModels', 'maxTxnLength', 'maxWritesPerKey', 'topology'] as const;

/** Options that Maelstrom inherits from Jepsen, and that concern no workload. */
const OF_JEPSEN = [
  ...['--username', '--password', '--ssh-private-key'].map((name) => `${name} <text>`),
  ...['--strict-host-key-checking', '--no-ssh', '--leave-db-running', '--logging-json'],
].map((flags) => new Option(flags).hideHelp());
for (const option of OF_JEPSEN) TEST.addOption(option);

/**
 * Parses the command line. Options of Maelstrom have its names, meanings and defaults.
 * @returns null if it has printed the help
 * @throws UsageError that says which option, its value and what is allowed
 */
export function readArguments(args: readonly string[]) {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const given = parse(TEST, args.slice(0, end));
  if (given === null) return null;
  const forNode = args.slice(end + 1);
  const { testCount = 1 } = given;
  if (given.bin === undefined) return { ...given, testCount, file: fileOf(given), forNode };
  // Maelstrom passes the words that belong to no option to the program.
  return { ...given, testCount, file: undefined, forNode: [...given.operands[0], ...forNode] };
}

/**
 * Checks the options against each other, and makes runs of them.
 * @param freshSeed returns a seed; called if none is given
 * @param definition the default export of the file
 * @throws UsageError
 */
export function readOptions(
  given: TestArguments,
  freshSeed: () => number,
  definition?: ProtocolDefinition,
  initTimeoutMs = INIT_TIMEOUT_MS,
) {
  const { concurrency = '1n', rate = '5', timeLimit = 60, latency = 0, latencyDist = 'constant' } = given;
  const nodes = readNodes(given, countDefaultNodes(definition));
  const protocol = definition && bindToNodes(definition, nodes);
  const workloads = selectWorkloads(given, protocol).map((one) =>
    protocol ? routeByRole(one, protocol, nodes) : one,
  );
  const [workload] = workloads as [Workload];
  const watched = readObservers(given);
  if (watched !== null && workloads.length * given.testCount > 1) {
    const hint = given.testCount > 1 ? 'leave --test-count out' : 'add --mode lww or --mode vv';
    throw new UsageError('--trace, --inspect and --inspect-url show one run, and this makes several', hint);
  }
  // Total availability rules out serializable transactions in our own nodes.
  const isWeakened = !(given.bin ?? given.file) && given.availability === 1 && workload === txnRwRegister;
  const served = isWeakened ? txnReadCommitted : workload;
  const possible = PROCESS_FAULTS.filter(({ needsLog }) => !needsLog || (hasLog(served.name) && !protocol));
  const nemesis = readNemesis(given.nemesis ?? 'none', possible);
  checkTargets(nemesis, nodes, protocol);
  const faults = FAULTS.filter(({ name }) => nemesis.some(({ fault }) => fault === name));
  if (nodes.length < 3 && faults.some(({ name }) => name === 'membership'))
    throw new UsageError(`there are ${nodes.length} nodes`, '--nemesis membership needs at least 3');
  const settings = SETTINGS.filter((name) => workload.settings?.includes(name));
  const run: Omit<RunOptions, 'workload'> = {
    ...(protocol && planRequests(protocol, nodes, given.workload)),
    ...(given.bin === undefined ? readOwnNode(given, faults, served, protocol) : readProgram(given, faults)),
    nodes,
    spares: faults.some(({ needsSpares }) => needsSpares) ? freshNames(nodes, SPARES) : [],
    concurrency: concurrencyOption(concurrency, nodes.length, 10_000),
    rate: rate === 'max' ? Number.POSITIVE_INFINITY : numberOption('--rate', rate, { min: 0, max: 1e6 }),
    timeMs: timeLimit * 1000,
    latency: { kind: oneOf('--latency-dist', latencyDist, LATENCY_KINDS), meanMs: latency },
    nemesis,
    nemesisIntervalMs: given.nemesisInterval * 1000,
    keys: given.keyCount,
    clockOffsetsMs: Object.fromEntries(
      given.clockOffsetMs?.split(',').map((one) => readOffset(one, nodes)) ?? [],
    ),
    seed: given.seed ?? freshSeed(),
    settings: Object.fromEntries(settings.map((name) => [name, given[name]])) as Settings,
    settleMs: given.settleTime * 1000,
    initTimeoutMs,
    logs: [
      ...(given.logStderr ? (['stderr'] as const) : []),
      ...(given.logNetSend ? (['send'] as const) : []),
      ...(given.logNetRecv ? (['recv', 'lost'] as const) : []),
    ],
    mayIgnoreRequests: given.mayIgnoreRequests === true,
    recoveryTimeoutMs: given.recoveryTimeout * 1000,
  };
  const { consistencyModels = ['strict-serializable'] } = given;
  return {
    ...given,
    /** One run for each mode of the workload, with the same load and faults. */
    runs: workloads.map((one): RunOptions => ({ ...run, workload: one })),
    protocol,
    watched,
    /** Options that were given, and have no effect. */
    ignored: [
      ...SETTINGS.filter((name) => name in given && !settings.includes(name)).map(flagOf),
      ...OF_JEPSEN.filter((one) => TEST.getOptionValueSource(one.attributeName()) === 'cli').map(
        (one) => one.long,
      ),
    ],
    /** The requested models that our totally available nodes do not provide. */
    modelsOutOfReach: consistencyModels.filter((model) => isWeakened && !/^read-(un)?committed$/.test(model)),
  };
}

function countDefaultNodes(definition: ProtocolDefinition | undefined): number {
  if (definition !== undefined && !takesMoreNodes(definition)) return countNodes(definition);
  return Math.max(DEFAULT_NODES, countMembers(definition?.roles ?? []));
}

/** One workload for each run. Only our own nodes are tested for the further features of our stores. */
function selectWorkloads(given: TestArguments, protocol: ProtocolDefinition | undefined): Workload[] {
  const workload = given.workload ?? (protocol ? protocol.workload : 'lin-kv');
  if (workload !== 'lww-kv') refuseOption('--mode', given.mode, 'only lww-kv has modes');
  const mode = oneOf('--mode', given.mode ?? (protocol ? defaultModeOf(protocol) : 'both'), [
    ...MODES,
    'both',
  ]);
  const modes: readonly string[] = mode === 'both' ? MODES : [mode];
  if (protocol) return modes.map((one) => workloadOf({ ...protocol, workload }, one));
  const named = WORKLOADS.filter((one) => one.name === workload && (!one.mode || modes.includes(one.mode)));
  return given.bin === undefined ? named : named.map(toBasic);
}

/** Unused names for nodes. */
function freshNames(nodes: readonly string[], count: number): string[] {
  const all = nameNodes(nodes.length + count);
  return all.filter((name) => !nodes.includes(name)).slice(0, count);
}

/**
 * The names of the nodes, as in Maelstrom: `--node-count` overrides the other options, whose names are joined.
 * @throws UsageError that says which option, its value and what is allowed
 */
function readNodes({ nodeCount, nodes, node = [], nodesFile = [] }: TestArguments, defaultCount: number) {
  if (nodeCount !== undefined) return Array.from({ length: nodeCount }, (_, index) => `n${index}`);
  const listed = Number.isNaN(Number(nodes))
    ? (nodes?.split(',') ?? [])
    : nameNodes(numberOption('--nodes', nodes!, { min: 1, max: MAX_NODES, whole: true }));
  const list = [...nodesFile, ...listed, ...node].map((name) => name.trim());
  if (list.length === 0) return nameNodes(defaultCount);
  const isBad = (name: string, index: number): boolean =>
    !/^[\w.-]+$/.test(name) ||
    /^c\d+$/.test(name) ||
    SERVICE_NAMES.includes(name) ||
    list.indexOf(name) !== index;
  if (!list.some(isBad) && list.length <= MAX_NODES) return list;
  throw new UsageError(
    list.join() === nodes ? `--nodes is "${nodes}"` : `the nodes are "${list.join()}"`,
    `there can be up to ${MAX_NODES} different names of letters and digits, such as n1,n2,n3; c1, c2, … are clients, and lin-kv is a service`,
  );
}

function readNames(file: string): string[] {
  try {
    return decodeText(readFileSync(file)).match(/\S+/g) ?? [];
  } catch (error) {
    const problem = error instanceof NotUtf8Error ? 'is not UTF-8' : `cannot be read: ${messageOf(error)}`;
    throw new UsageError(`--nodes-file is "${file}", which ${problem}`, 'it takes a file of node names');
  }
}

/** `n1=500`: how far the clock of this node is off. */
function readOffset(text: string, nodes: readonly string[]): [node: string, offsetMs: number] {
  const [, node = '', ms] = /^([^=]*)=(\S+)$/.exec(text) ?? [];
  if (nodes.includes(node) && Number.isFinite(Number(ms))) return [node, Number(ms)];
  throw new UsageError(
    `--clock-offset-ms is "${text}"`,
    `it takes milliseconds for each node, such as n1=500,n2=-300; the nodes are ${nodes.join(', ')}`,
  );
}

/** How to start `actorum node`. */
function readOwnNode(given: TestArguments, faults: Fault[], served: Workload, protocol?: ProtocolDefinition) {
  refuseOption('--durable-args', given.durableArgs, 'only the program of --bin needs it');
  refuseOption(
    '--may-ignore-requests',
    given.mayIgnoreRequests,
    'it is for --bin; a protocol declares mayIgnoreRequests: true',
  );
  const own = ownProgram([
    '--own-clients',
    ...(given.file === undefined ? ['--workload', served.name] : [given.file]),
    ...(given.accelerate ? [] : ['--no-accelerate']),
    ...(readObservers(given) ? ['--trace', `fd:${TRACE_FD}`] : []),
    ...(faults.some((fault) => fault.needsOwnNodes || fault.shiftsClocks) ? ['--allow-faults'] : []),
    ...(protocol?.properties.length || protocol?.assuming ? ['--report-steps'] : []),
    ...given.forNode,
  ]);
  // A user's chart is held to Maelstrom's rules, and not to the stricter ones for our nodes.
  const program = given.file === undefined ? own : { ...own, name: given.file, isOurs: false };
  const isDurable = given.dataDir !== undefined || faults.some(({ needsDisk }) => needsDisk);
  return { program, durableArgs: isDurable ? ['--data-dir', '{dir}'] : null };
}

/** How to start the program of `--bin`. As in Maelstrom, it needs no directory to be killed. */
function readProgram({ bin, accelerate, dataDir, durableArgs, forNode }: TestArguments, faults: Fault[]) {
  const fault = faults.find(({ needsOwnNodes }) => needsOwnNodes);
  const own = accelerate ? fault && `--nemesis ${fault.name}` : '--no-accelerate';
  if (own)
    throw new UsageError(`--bin is "${bin}", but ${own} works only with Actorum's own nodes`, 'remove one');
  if (dataDir !== undefined && durableArgs === undefined) {
    throw new UsageError(
      `--data-dir is "${dataDir}", but without --durable-args ${bin} does not learn its directory`,
      'add its arguments, such as --durable-args "--data {dir}"; or write --data-dir after -- if that is an option of the program',
    );
  }
  return {
    program: programOf(bin!, forNode),
    durableArgs: durableArgs?.split(/\s+/).filter(Boolean) ?? null,
  };
}
