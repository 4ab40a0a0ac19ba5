import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { numberOption, oneOf, parseOptionsAndNames, UsageError } from '../host/command-line.ts';
import { addressOption, TOKEN_OPTION } from '../maelstrom/admin/operators.ts';
import type { Fault } from '../testing/faults/fault.ts';
import { type Injection, readNemesis } from '../testing/faults/grammar.ts';
import { FAULTS } from '../testing/faults/index.ts';
import { LATENCY_KINDS } from '../testing/processes/network.ts';
import { NODE_OPTIONS, readNodes } from '../testing/processes/node-names.ts';
import { TRACE_FD } from '../testing/processes/node-process.ts';
import { ownProgram, programOf } from '../testing/processes/program.ts';
import type { RunOptions } from '../testing/processes/run-options.ts';
import { ignoredOptions, readSettings, SETTING_OPTIONS } from '../testing/processes/settings.ts';
import { WORKLOAD_NAMES, WORKLOADS } from '../testing/workloads/index.ts';
import { txnReadCommitted, txnRwRegister } from '../testing/workloads/transactions.ts';
import type { Mix, Workload } from '../testing/workloads/workload.ts';
import { OBSERVER_OPTIONS, readObservers, withInspectValue } from './observers.ts';

/** The parsed command line of `actorum test`. */
export type TestOptions = Exclude<ReturnType<typeof readOptions>, 'help'>;

const MAX_SECONDS = 24 * 60 * 60;
const INIT_TIMEOUT_MS = 10_000;
/** The number of spare nodes, for faults that change the membership. */
const SPARES = 2;

/** Faults that work on real processes. */
export const PROCESS_FAULTS: readonly Fault[] = FAULTS.filter(({ needsSimulator }) => !needsSimulator);

/**
 * Reads the command line. Options of Maelstrom have its names, meanings and defaults.
 * @param freshSeed returns a seed; called if none is given
 * @param actors the workload of the module that `--actors` names
 * @returns `help` if the command line asks for it
 * @throws UsageError that says which option, its value and what is allowed
 */
export function readOptions(argv: readonly string[], freshSeed: () => number, actors?: Workload) {
  const end = argv.indexOf('--');
  const [own, forNode] = end < 0 ? [argv, []] : [argv.slice(0, end), argv.slice(end + 1)];
  const { values: given, names } = parseOptionsAndNames('test', withInspectValue(bindDurableArgs(own)), {
    workload: { type: 'string', short: 'w' },
    actors: { type: 'string' },
    mode: { type: 'string' },
    bin: { type: 'string' },
    ...NODE_OPTIONS,
    latency: { type: 'string', default: '0' },
    'latency-dist': { type: 'string', default: 'constant' },
    concurrency: { type: 'string', default: '1n' },
    rate: { type: 'string', default: '5' },
    'time-limit': { type: 'string', default: '60' },
    'test-count': { type: 'string', default: '1' },
    'key-count': { type: 'string' },
    ...SETTING_OPTIONS,
    mix: { type: 'string' },
    nemesis: { type: 'string', multiple: true, default: ['none'] },
    'nemesis-interval': { type: 'string', default: '10' },
    availability: { type: 'string' },
    'log-stderr': { type: 'boolean', default: false },
    'log-net-send': { type: 'boolean', default: false },
    'log-net-recv': { type: 'boolean', default: false },
    'clock-offset-ms': { type: 'string', default: '' },
    'recovery-timeout': { type: 'string', default: '10' },
    'settle-time': { type: 'string', default: '10' },
    'data-dir': { type: 'string' },
    'keep-data': { type: 'boolean', default: false },
    'durable-args': { type: 'string' },
    seed: { type: 'string' },
    'check-budget': { type: 'string', default: '60' },
    store: { type: 'string', default: 'store' },
    report: { type: 'string' },
    'no-report': { type: 'boolean', default: false },
    listen: { type: 'string' },
    ...TOKEN_OPTION,
    ...OBSERVER_OPTIONS,
    'no-accelerate': { type: 'boolean', default: false },
    quiet: { type: 'boolean', default: false },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
    'help-all': { type: 'boolean', default: false },
  });
  if (given.help || given['help-all']) return 'help' as const;
  const secondsMs = (option: `--${string}`, text: string): number =>
    numberOption(option, text, { min: 0.1, max: MAX_SECONDS }) * 1000;
  const other = ['workload', 'mode', 'bin'].find((name) => Object.hasOwn(given, name));
  if (given.actors !== undefined && other !== undefined) {
    throw new UsageError(`--${other} does not work with --actors`, 'leave one of the two out');
  }
  const workloads = actors === undefined ? readWorkloads(given.workload ?? 'lin-kv', given.mode) : [actors];
  const [workload] = workloads as [Workload];
  const nodes = readNodes(given);
  const watched = readObservers(given);
  if (watched !== null && workloads.length > 1) {
    const modes = workloads.map(({ mode }) => `--mode ${mode}`).join(' or ');
    throw new UsageError('--trace and --inspect show one run, and this makes two', `add ${modes}`);
  }
  const testCount = numberOption('--test-count', given['test-count'], { min: 1, max: 100_000, whole: true });
  if (watched !== null && testCount > 1)
    throw new UsageError(
      `--trace and --inspect show one run, and --test-count is ${testCount}`,
      'leave it out',
    );
  const served = servedBy(workload, given);
  const faults = PROCESS_FAULTS.filter(({ needsLog }) => !needsLog || served.needs === 'majority');
  const nemesis = readNemesis(given.nemesis.join(','), faults);
  const chosenFaults = FAULTS.filter(({ name }) => nemesis.some(({ fault }) => fault === name));
  const program = readProgram(given, served, chosenFaults, watched !== null, [
    ...argumentsIn(names, given),
    ...forNode,
  ]);
  const run: Omit<RunOptions, 'workload'> = {
    program,
    nodes,
    spares: chosenFaults.some(({ needsSpares }) => needsSpares) ? freshNames(nodes, SPARES) : [],
    concurrency: readConcurrency(given.concurrency, nodes.length),
    rate:
      given.rate === 'max'
        ? Number.POSITIVE_INFINITY
        : numberOption('--rate', given.rate, { min: 0, max: 1_000_000 }),
    timeMs: secondsMs('--time-limit', given['time-limit']),
    latency: {
      kind: oneOf('--latency-dist', given['latency-dist'], LATENCY_KINDS),
      meanMs: numberOption('--latency', given.latency, { min: 0, max: 60_000 }),
    },
    durableArgs: readDurableArgs(given, chosenFaults),
    nemesis: refuseSmall(nemesis, nodes),
    nemesisIntervalMs: secondsMs('--nemesis-interval', given['nemesis-interval']),
    mix: given.mix === undefined ? undefined : readMix(given.mix, workload),
    keys:
      given['key-count'] === undefined
        ? undefined
        : numberOption('--key-count', given['key-count'], { min: 1, max: 100_000, whole: true }),
    clockOffsetsMs: readOffsets(given['clock-offset-ms'], nodes),
    seed:
      given.seed === undefined
        ? freshSeed()
        : numberOption('--seed', given.seed, { min: 0, max: 2 ** 32 - 1, whole: true }),
    settings: readSettings(given, workload),
    settleMs: Math.max(workload.leastSettleMs ?? 0, secondsMs('--settle-time', given['settle-time'])),
    initTimeoutMs: INIT_TIMEOUT_MS,
    logs: [
      ...(given['log-stderr'] ? (['stderr'] as const) : []),
      ...(given['log-net-send'] ? (['send'] as const) : []),
      ...(given['log-net-recv'] ? (['recv', 'lost'] as const) : []),
    ],
    recoveryTimeoutMs: secondsMs('--recovery-timeout', given['recovery-timeout']),
  };
  return {
    /** One run for each mode of the workload, with the same load and faults. */
    runs: workloads.map((one): RunOptions => ({ ...run, workload: one })),
    /** How often the test is made, each time with the next seed, unless one is not valid. */
    testCount,
    store: given.store,
    /** Where each run makes a directory for the data of its nodes; undefined: in its directory in the store. */
    dataDir: given['data-dir'],
    /** The data stays, whatever the verdict is. */
    keepsData: given['keep-data'],
    /** The address for `actorum admin`; null for none. */
    listen: given.listen === undefined ? null : addressOption('--listen', given.listen, given['token-file']),
    /** Where the report goes: a file, beside the results (true), or nowhere (false). */
    report: readReport(given.report, given['no-report']),
    watched,
    checkBudgetMs: secondsMs('--check-budget', given['check-budget']),
    /** The least share of operations that must be served; null for none. */
    availability: readAvailability(given.availability),
    /** Options that were given, and have no effect. */
    ignored: ignoredOptions(given, workload),
    /** The requested models that our totally available nodes do not provide. */
    modelsOutOfReach:
      served === workload
        ? []
        : (run.settings?.consistencyModels ?? ['strict-serializable']).filter(
            (model) => model !== 'read-committed' && model !== 'read-uncommitted',
          ),
    quiet: given.quiet,
    json: given.json,
  };
}

/** All modes of a workload, or only the requested one. */
function readWorkloads(name: string, mode: string | undefined): readonly Workload[] {
  const all = WORKLOADS.filter((one) => one.name === oneOf('--workload', name, WORKLOAD_NAMES));
  if (mode === undefined || mode === 'both') return all;
  const modes = all.flatMap((one) => one.mode ?? []);
  if (modes.length === 0) {
    throw new UsageError(`--mode is "${mode}", but ${name} has no modes`, 'leave it out');
  }
  const chosen = oneOf('--mode', mode, modes, [...modes, 'both']);
  return all.filter((one) => one.mode === chosen);
}

/** Unused names for nodes. */
function freshNames(nodes: readonly string[], count: number): string[] {
  const all = Array.from({ length: nodes.length + count }, (_, place) => `n${place + 1}`);
  return all.filter((name) => !nodes.includes(name)).slice(0, count);
}

/** `10`, or `2n` for twice the number of nodes. */
function readConcurrency(text: string, nodes: number): number {
  const [, number = '', each = ''] = /^(\d+)(n?)$/.exec(text) ?? [];
  const count = Number(number) * (each === '' ? 1 : nodes);
  if (number !== '' && count >= 1 && count <= 10_000) return count;
  throw new UsageError(
    `--concurrency is "${text}"`,
    'it takes a number of clients from 1 to 10000, or clients for each node, such as 2n',
  );
}

function refuseSmall(nemesis: readonly Injection[], { length }: readonly string[]): readonly Injection[] {
  const large = nemesis.find(({ fault }) => fault === 'membership');
  if (large === undefined || length >= 3) return nemesis;
  throw new UsageError(`there are ${length} nodes`, `--nemesis ${large.fault} needs at least 3`);
}

/** Weights of the workload's kinds of operations, in their order: `50:20:30`. */
function readMix(text: string, { name, mix }: Workload): Mix {
  const kinds = Object.keys(mix);
  const weights = text.split(':').map((weight) => (/^\d+(\.\d+)?$/.test(weight) ? Number(weight) : -1));
  const sum = weights.reduce((total, weight) => total + weight, 0);
  if (weights.length === kinds.length && !weights.includes(-1) && sum > 0) {
    return Object.fromEntries(kinds.map((kind, place) => [kind, weights[place] as number]));
  }
  throw new UsageError(
    `--mix is "${text}"`,
    `${name} takes ${kinds.length} weights, ${kinds.join(':')}, such as ${Object.values(mix).join(':')}, with at least one above 0`,
  );
}

/** `n1=500,n2=-300`: how far the clocks of these nodes are off. */
function readOffsets(text: string, nodes: readonly string[]): RunOptions['clockOffsetsMs'] {
  if (text === '') return {};
  return Object.fromEntries(
    text.split(',').map((part) => {
      const [, node = '', ms = ''] = /^([^=]*)=(.*)$/.exec(part) ?? [];
      const offsetMs = ms.trim() === '' ? Number.NaN : Number(ms);
      if (nodes.includes(node) && Number.isFinite(offsetMs)) return [node, offsetMs];
      throw new UsageError(
        `--clock-offset-ms is "${text}"`,
        `it takes milliseconds for each node, such as n1=500,n2=-300; the nodes are ${nodes.join(', ')}`,
      );
    }),
  );
}

function readAvailability(text: string | undefined): number | null {
  if (text === undefined) return null;
  return text === 'total' ? 1 : numberOption('--availability', text, { min: 0, max: 1 });
}

/** The workload that our own nodes run. Raft cannot answer in a minority, so total availability needs gossip. */
function servedBy(
  workload: Workload,
  given: Given & { readonly availability?: string | undefined },
): Workload {
  const isTotal = given.bin === undefined && readAvailability(given.availability) === 1;
  return isTotal && workload === txnRwRegister ? txnReadCommitted : workload;
}

function readReport(file: string | undefined, none: boolean): string | boolean {
  if (file === undefined) return !none;
  if (none) throw new UsageError('--report and --no-report are both given', 'leave one of the two out');
  return file;
}

type Given = {
  readonly actors?: string | undefined;
  readonly bin?: string | undefined;
  readonly 'no-accelerate': boolean;
  readonly 'data-dir'?: string | undefined;
  readonly 'durable-args'?: string | undefined;
};

/** Maelstrom passes the words that belong to no option to the program. Without `--bin` they are a mistake. */
function argumentsIn(names: readonly string[], { bin }: Given): readonly string[] {
  const [name] = names;
  if (name === undefined || bin !== undefined) return names;
  const hint = existsSync(name)
    ? `to test this program, write --bin ${name}`
    : 'try: npx actorum test --help';
  throw new UsageError(`unexpected argument "${name}"`, hint);
}

function readProgram(
  { bin, actors, 'no-accelerate': isPlain }: Given,
  { name }: Workload,
  chosenFaults: readonly Fault[],
  isTraced: boolean,
  args: readonly string[],
) {
  const ours = chosenFaults.find(({ needsOwnNodes }) => needsOwnNodes);
  if (bin === undefined) {
    return ownProgram([
      '--workload',
      ...(actors === undefined ? [name] : ['ryw-kv', '--test-actors', resolve(actors)]),
      ...(isPlain ? ['--no-accelerate'] : []),
      ...(isTraced ? ['--trace', `fd:${TRACE_FD}`] : []),
      ...(ours !== undefined || chosenFaults.some(({ shiftsClocks }) => shiftsClocks)
        ? ['--allow-faults']
        : []),
      ...args,
    ]);
  }
  const own = isPlain ? '--no-accelerate' : ours === undefined ? null : `--nemesis ${ours.name}`;
  if (own === null) return programOf(bin, args);
  throw new UsageError(
    `${own} works only with Actorum's own nodes, and --bin is "${bin}"`,
    'leave one of the two out',
  );
}

/** The arguments with which nodes keep their state on disk; null for nodes in memory. */
function readDurableArgs(
  { bin, 'data-dir': dataDir, 'durable-args': args }: Given,
  chosenFaults: readonly Fault[],
): readonly string[] | null {
  const needing = chosenFaults.find(({ needsDisk }) => needsDisk);
  if (bin === undefined) {
    if (args !== undefined) {
      throw new UsageError(
        `--durable-args is "${args}", but --bin is missing`,
        "leave it out: Actorum's own nodes do not need it",
      );
    }
    return dataDir !== undefined || needing !== undefined ? ['--data-dir', '{dir}'] : null;
  }
  if (args !== undefined) return args.split(/\s+/).filter((arg) => arg !== '');
  if (needing === undefined && dataDir === undefined) return null;
  const wish = needing === undefined ? `--data-dir ${dataDir}` : `--nemesis ${needing.name}`;
  throw new UsageError(
    `${wish} needs nodes that keep their state on disk, and --durable-args is missing`,
    `add the arguments that tell ${bin} its directory, such as --durable-args "--data {dir}", or "" if it needs none`,
  );
}

/** Reads `--durable-args "--db {dir}"` as `--durable-args=--db {dir}`, because its value usually begins with a dash. */
function bindDurableArgs(args: readonly string[]): string[] {
  const place = args.indexOf('--durable-args');
  const value = args[place + 1];
  if (place < 0 || value === undefined) return args.slice();
  return [...args.slice(0, place), `--durable-args=${value}`, ...args.slice(place + 2)];
}
