import { MODES } from '../../../machines/conflict-store/operations.ts';
import { hasLog, isKeyValue, WORKLOADS } from '../../../machines/workloads.ts';
import type { ProtocolDefinition } from '../../maelstrom/protocol/definition.ts';
import { SOLUTIONS } from '../../maelstrom/solutions.ts';
import { concurrencyOption, inWords, numberOption, oneOf, UsageError } from '../../util/usage.ts';
import {
  checkTargets,
  formatNemesis,
  isMemberFault,
  readNemesis,
  readTimedFaults,
} from '../faults/grammar.ts';
import { countNodes, defaultModeOf } from '../workloads/user-protocol.ts';
import { readMoves } from './moves.ts';
import {
  drawOptions,
  drawProtocolOptions,
  faultsFor,
  fitToFaults,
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

/** `node-count` has the range of `nodes`, and overrides it, as in Maelstrom. */
const NODE_COUNT = Object.entries(NUMBERS)
  .filter(([name]) => name === 'nodes')
  .map(([, option]) => ['node-count', option] as const);

/** The names of all options that determine a run. */
export const RUN_OPTIONS: readonly string[] = [
  'seed',
  'workload',
  'mode',
  ...Object.keys(NUMBERS),
  'node-count',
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

type Given = { readonly [option: string]: string | boolean | undefined };

/** @throws UsageError that names the wrong option */
export function readFixed(given: Given): Fixed {
  const fixed: Fixed = {};
  const textOf = (name: string) => given[name] as string | undefined;
  const [workload, actors] = ['workload', 'actors'].map(textOf);
  if (actors !== undefined) Object.assign(fixed, { actors, workload: 'ryw-kv' });
  if (workload !== undefined) fixed.workload = oneOf('--workload', workload, WORKLOADS);
  if (fixed.workload !== undefined && !isKeyValue(fixed.workload))
    fixed.protocol = summarizeProtocol(SOLUTIONS[fixed.workload]);
  const nodes = textOf('nodes') ?? '';
  if (/^[a-z]/i.test(nodes)) {
    throw new UsageError(
      `--nodes is "${nodes}", but the simulator takes a number, and names the nodes n1, n2, …`,
      `write --nodes ${nodes.split(',').length}`,
    );
  }
  for (const [name, { field, only, ...range }] of [...Object.entries(NUMBERS), ...NODE_COUNT]) {
    const text = textOf(name);
    if (text === undefined) continue;
    if (only !== undefined) refuseOthers(name, only, fixed.workload);
    if (field !== 'concurrency') fixed[field] = numberOption(`--${name}`, text, range);
    else fixed[text.endsWith('n') ? 'clientsPerNode' : field] = concurrencyOption(text, 1, range.max);
  }
  if (textOf('node-count') !== undefined) fixed.countsFromZero = true;
  const mode = textOf('mode');
  if (mode !== undefined) {
    // The workload of a protocol is known only after its file is loaded.
    if (!given.protocol) refuseOthers('mode', ['lww-kv'], fixed.workload);
    fixed.mode = oneOf('--mode', mode, MODES);
  }
  const nemesis = textOf('nemesis');
  // A user's protocol can have the faults of any workload without a log.
  const faults = faultsFor(
    given.protocol ? 'echo' : (fixed.workload ?? 'lin-kv'),
    fixed.actors !== undefined,
  );
  if (nemesis !== undefined) fixed.nemesis = readNemesis(nemesis, faults);
  const crashAt = textOf('crash-at');
  if (crashAt !== undefined) fixed.crashAt = readCrashPoint(crashAt);
  const [crashRate, timedFaults, moves, bug] = ['crash-rate', 'fault-times', 'moves', 'bug'].map(textOf);
  if (crashRate !== undefined)
    fixed.crashRate = numberOption('--crash-rate', crashRate, { min: 0, max: 100 });
  if (timedFaults !== undefined) fixed.timedFaults = readTimedFaults(timedFaults);
  if (moves !== undefined) fixed.moves = readMoves(moves);
  if (bug !== undefined) refuseOthers('bug', WORKLOADS.filter(hasLog), fixed.workload ?? 'lin-kv');
  if (bug !== undefined) fixed.bug = oneOf('--bug', bug, BUG_NAMES);
  const { minDelayMs, maxDelayMs } = fixed;
  if (minDelayMs !== undefined && maxDelayMs !== undefined && minDelayMs > maxDelayMs) {
    throw new UsageError(
      `--min-delay-ms ${minDelayMs} is above --max-delay-ms ${maxDelayMs}`,
      'lower the first or raise the second',
    );
  }
  return fixed;
}

/** The parts of a protocol from which a seed draws its options. */
export function summarizeProtocol(protocol: ProtocolDefinition): SimulatedProtocol {
  const { workload, network, roles, safetyOnly } = protocol;
  return {
    workload: typeof workload === 'object' && workload !== null ? 'model' : workload,
    network,
    roles: roles.map(({ name, count, failures }) => ({ name, count, failures })),
    ...(safetyOnly && { safetyOnly }),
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
    ? drawProtocolOptions(seed, fixed.protocol)
    : fitToFaults(drawOptions(seed, fixed.workload, fixed.actors !== undefined), fixed.nemesis);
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
  if (options.nemesis.some(isMemberFault)) return null;
  return givenOf(options)
    .map(([name, text]) => `${name}=${text}`)
    .join('&');
}
