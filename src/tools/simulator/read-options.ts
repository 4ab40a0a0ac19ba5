import { MODES } from '../../../machines/conflict-store/operations.ts';
import { hasLog, isKeyValue, WORKLOADS } from '../../../machines/workloads.ts';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { SOLUTIONS } from '../../core/maelstrom/solutions.ts';
import {
  concurrencyOption,
  inWords,
  numberOption,
  oneOf,
  refuseOption,
  UsageError,
} from '../../core/util/usage.ts';
import { checkTargets, formatNemesis, readNemesis, readTimedFaults } from '../faults/grammar.ts';
import { countNodes, defaultModeOf } from '../workloads/user-protocol.ts';
import { readMoves } from './moves.ts';
import {
  drawOptions,
  drawProtocolOptions,
  faultsFor,
  givenOf,
  MAX_CLIENTS,
  NUMBERS,
  readCrashPoint,
  type SimulatedProtocol,
  type SimulationOptions,
  simulatedNodes,
  spareNodes,
} from './options.ts';
import { BUG_NAMES } from './planted-bugs.ts';

/** Reads the options of a run from texts. The command line and links have the same ones. */

/** The names of all options that determine a run. */
export const RUN_OPTIONS: readonly string[] = [
  'seed',
  'workload',
  'mode',
  ...Object.keys(NUMBERS),
  'node-count',
  'latency',
  'latency-dist',
  'nemesis',
  'fault-times',
  'crash-rate',
  'crash-at',
  'bug',
  'moves',
];

/** The options that the seed does not draw. */
type Fixed = { -readonly [F in keyof SimulationOptions]?: SimulationOptions[F] } & {
  /** Crashes per second, in place of the fault `kill` of the nemesis. */
  crashRate?: number;
  /** Clients for each node, as in `--concurrency 2n`. */
  clientsPerNode?: number;
};

type Given = { readonly [option: string]: string | undefined };

/** @throws UsageError that names the wrong option */
export function readFixed(given: Given): Fixed {
  const fixed: Fixed = {};
  const { workload, actors, protocol, mode, nemesis, moves, bug } = given;
  if (actors !== undefined) {
    refuseOption('--workload', workload, `${actors} exports no protocol`);
    Object.assign(fixed, { actors, workload: 'ryw-kv' });
  }
  if (protocol ?? actors) refuseOption('--value-bytes', given['value-bytes'], 'a module has its own values');
  if (protocol) refuseOption('--bug', bug, `${protocol} does not run Actorum's Raft`);
  if (workload !== undefined) fixed.workload = oneOf('--workload', workload, WORKLOADS);
  if (fixed.workload !== undefined && !isKeyValue(fixed.workload))
    fixed.protocol = summarizeProtocol(SOLUTIONS[fixed.workload]);
  // `node-count` overrides `nodes`, as in Maelstrom.
  for (const [name, { field, only, ...range }] of Object.entries({
    ...NUMBERS,
    'node-count': NUMBERS.nodes!,
  })) {
    const text = given[name];
    if (text === undefined) continue;
    if (only !== undefined) refuseOthers(name, only, fixed.workload);
    if (field !== 'concurrency') fixed[field] = numberOption(`--${name}`, text, range);
    else fixed[text.endsWith('n') ? 'clientsPerNode' : field] = concurrencyOption(text, 1, range.max);
  }
  if (given['node-count'] !== undefined) fixed.countsFromZero = true;
  // The workload of a protocol is known only after its file is loaded.
  if (mode !== undefined && !protocol) refuseOthers('mode', ['lww-kv'], fixed.workload);
  if (mode !== undefined) fixed.mode = oneOf('--mode', mode, MODES);
  // A user's protocol can have the faults of any workload without a log.
  const faults = faultsFor(protocol ? 'echo' : (fixed.workload ?? 'lin-kv'), actors !== undefined);
  if (nemesis !== undefined) fixed.nemesis = readNemesis(nemesis, faults);
  if (given['crash-at'] !== undefined) fixed.crashAt = readCrashPoint(given['crash-at']);
  if (given['crash-rate'] !== undefined)
    fixed.crashRate = numberOption('--crash-rate', given['crash-rate'], { min: 0, max: 100 });
  if (given['fault-times'] !== undefined) fixed.timedFaults = readTimedFaults(given['fault-times']);
  if (moves !== undefined) fixed.moves = readMoves(moves);
  if (bug !== undefined) refuseOthers('bug', WORKLOADS.filter(hasLog), fixed.workload ?? 'lin-kv');
  if (bug !== undefined) fixed.bug = oneOf('--bug', bug, BUG_NAMES);
  if ((fixed.minDelayMs ?? 0) > (fixed.maxDelayMs ?? Number.POSITIVE_INFINITY))
    refuseOption('--min-delay-ms', fixed.minDelayMs, `that is above --max-delay-ms ${fixed.maxDelayMs}`);
  return { ...fixed, ...readLatency(given) };
}

/** `--latency` as the range of delays that a run has. */
function readLatency({ latency, 'latency-dist': kind, ...others }: Given): Fixed {
  if (latency === undefined && kind === undefined) return {};
  if (latency === undefined) throw new UsageError('--latency-dist needs a mean latency', 'add --latency MS');
  for (const name of ['min-delay-ms', 'max-delay-ms'])
    refuseOption(`--${name}`, others[name], '--latency sets it');
  const meanMs = numberOption('--latency', latency, { min: 0, max: NUMBERS['max-delay-ms']!.max / 2 });
  const spreadMs =
    oneOf('--latency-dist', kind ?? 'constant', ['constant', 'uniform']) === 'uniform' ? meanMs : 0;
  return { minDelayMs: meanMs - spreadMs, maxDelayMs: meanMs + spreadMs };
}

/** The parts of a protocol from which a seed draws its options. */
export function summarizeProtocol(protocol: ProtocolDefinition): SimulatedProtocol {
  const { workload, network, roles, nodeCount, stickyClients } = protocol;
  return {
    workload: typeof workload === 'object' && workload !== null ? 'model' : workload,
    network,
    roles: roles.map(({ name, count, failures }) => ({ name, count, failures })),
    ...(nodeCount !== null && { nodeCount }),
    ...(stickyClients && { stickyClients }),
    ...(protocol.client !== null && { hasClientChart: true }),
    mode: defaultModeOf(protocol),
    nodes: countNodes(protocol),
  };
}

function refuseOthers(name: string, only: readonly string[], workload: string | undefined): void {
  if (only.includes(workload ?? '')) return;
  const given = workload === undefined ? 'without --workload' : `with --workload ${workload}`;
  throw new UsageError(`--${name} has no effect ${given}`, `add --workload ${inWords(only, 'or')}`);
}

/** The options of the run with this seed: those that were given, and those that the seed draws. */
export function optionsFor({ fixed }: { readonly fixed: Fixed }, seed: number): SimulationOptions {
  const { crashRate, clientsPerNode, ...others } = fixed;
  const drawn = fixed.protocol
    ? drawProtocolOptions(seed, fixed.protocol, fixed.nemesis)
    : drawOptions(seed, fixed.workload, fixed.actors !== undefined, fixed.nemesis);
  const options = { ...drawn, ...others };
  if (clientsPerNode !== undefined)
    options.concurrency = Math.min(clientsPerNode * options.nodes, MAX_CLIENTS);
  if (crashRate !== undefined) {
    const kills = crashRate === 0 ? [] : readNemesis(`kill@${crashRate}`);
    options.nemesis = [...kills, ...options.nemesis.filter(({ fault }) => fault !== 'kill')];
  }
  const { minDelayMs, maxDelayMs } = options;
  if (minDelayMs <= maxDelayMs) return options;
  // Only one of the two was given: it is used for both.
  const delayMs = fixed.minDelayMs ?? maxDelayMs;
  return { ...options, minDelayMs: delayMs, maxDelayMs: delayMs };
}

/**
 * Checks that the options of a single run name only its own nodes and faults. (If there are many runs, those without
 * such a node have no such crash or move.)
 * @throws UsageError if there is no node or fault with that name
 */
export function checkNames(options: SimulationOptions): void {
  const names = [...simulatedNodes(options), ...spareNodes(options)];
  const { crashAt, moves = [], timedFaults = [], nemesis } = options;
  checkTargets(nemesis, names, options.protocol);
  const named = {
    '--crash-at': crashAt === null ? [] : [crashAt.node],
    '--moves': moves.flatMap(({ nodes }) => nodes),
  };
  for (const [option, nodes] of Object.entries(named)) {
    const node = nodes.find((name) => !names.includes(name));
    if (node === undefined) continue;
    throw new UsageError(
      `${option} names the node "${node}", and this run has ${names.join(', ')}`,
      'name one of these, or set --nodes',
    );
  }
  for (const { fault, parameter } of timedFaults) {
    if (nemesis.some((one) => one.fault === fault && one.parameter === parameter)) continue;
    const name = formatNemesis([{ fault, parameter, perSecond: null }]);
    throw new UsageError(
      `--fault-times names the fault "${name}", which this run lacks`,
      'add it to --nemesis',
    );
  }
}

/** The part after `#` of the link that replays this run; null if the page cannot replay it. */
export function linkOf(options: SimulationOptions): string | null {
  if ((options.actors ?? options.protocol?.file ?? options.settings) !== undefined) return null;
  return givenOf(options)
    .map(([name, text]) => `${name}=${text}`)
    .join('&');
}
