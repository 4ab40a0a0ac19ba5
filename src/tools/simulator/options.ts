import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { hasLog, type Workload } from '../../../machines/workloads.ts';
import { Prng } from '../../core/util/prng.ts';
import { commandLine } from '../../core/util/shell.ts';
import { UsageError } from '../../core/util/usage.ts';
import { type Assumptions, SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import { DATA_LOSS_FAULTS } from '../faults/data-loss.ts';
import type { Fault } from '../faults/fault.ts';
import {
  drawInjections,
  findBrokenAssumption,
  formatNemesis,
  formatTimedFaults,
  type Injection,
  readNemesis,
  someFault,
  type TimedFault,
} from '../faults/grammar.ts';
import { FAULTS } from '../faults/index.ts';
import { LOAD_FAULTS } from '../faults/load.ts';
import { isTriggered, TRIGGERED_FAULTS } from '../faults/triggered.ts';
import { takesMoreNodes } from '../workloads/user-protocol.ts';
import type { Settings } from '../workloads/workload.ts';
import { formatMoves, type Move } from './moves.ts';
import type { BugName } from './planted-bugs.ts';

/** The options of a simulation. The seed draws each one that is not given. */
export type SimulationOptions = {
  readonly seed: number;
  /** With ryw-kv, clients have sessions, and can read from any node with a token. */
  readonly workload: Workload;
  /** A module with the user's machines. Clients then use these in place of keys, on nodes of ryw-kv. */
  readonly actors?: string;
  /** The nodes run a user's protocol in place of ours. */
  readonly protocol?: SimulatedProtocol;
  /** Options of that protocol's workload. */
  readonly settings?: Settings;
  readonly nodes: number;
  /** Whether the first node is n0, as with Maelstrom's `--node-count`. Otherwise it is n1. */
  readonly countsFromZero?: boolean;
  /** Virtual seconds under faults; recovery and the final reads follow. */
  readonly seconds: number;
  /** Client operations per second, over all clients. */
  readonly opsPerSecond: number;
  readonly concurrency: number;
  /** Whether the clients of a protocol's own workload draw a node for each operation. */
  readonly movesClients?: boolean;
  readonly keys: number;
  /** The size of a written value; 0 for plain numbers. Only for lin-kv and ryw-kv. */
  readonly valueBytes: number;
  /** The shortest and the longest delay of a message. A wide range reorders messages. */
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  /** The extra delay of a message between a client and a node. */
  readonly clientDelayMs: number;
  /** The longest duration of a disk sync. */
  readonly syncMs: number;
  /** The size at which the journal is moved to the database; 0 for drives without a journal. */
  readonly journalBytes: number;
  /** The number of entries between two checkpoints, and of those that the log keeps before a checkpoint. */
  readonly checkpointEntries: number;
  readonly trailingEntries: number;
  /** How long a read waits for its follower to catch up before the leader serves it. */
  readonly rywWaitMs: number;
  /** These three are only for lww-kv. */
  readonly mode: Mode;
  readonly gossipIntervalMs: number;
  readonly tombstoneGraceMs: number;
  readonly nemesis: readonly Injection[];
  /** If present, the nemesis injects its faults only at these times. */
  readonly timedFaults?: readonly TimedFault[];
  /** What a player does, in the order of time. */
  readonly moves?: readonly Move[];
  /** A bug that is planted in every node. */
  readonly bug?: BugName;
  /** An additional crash; null for none. */
  readonly crashAt: CrashPoint | null;
  /**
   * Every message between nodes is sent as a line; otherwise only some are (see `network.ts`). The trace is the same.
   */
  readonly onlyLines?: boolean;
};

/** A protocol's module, with its workload and its default number of nodes. */
export type SimulatedProtocol = Assumptions & {
  /** Absent for our solution of the workload. */
  readonly file?: string;
  /** The name of its workload; `model` for one of its own, and null if it has none. */
  readonly workload: Workload | 'model' | null;
  /** For `lww-kv`: the default of `--mode`. */
  readonly mode?: Mode;
  /** Whether `--workload` has replaced the module's own. */
  readonly isWorkloadReplaced?: boolean;
  readonly hasClientChart?: boolean;
  readonly nodes: number;
};

/** A crash in a certain commit of this node. Commits are counted from 1, across all restarts. */
export type CrashPoint = {
  readonly node: string;
  readonly commit: number;
  /** Whether the commit remains on the disk. */
  readonly kept: 'none' | 'all';
  /** How long the node is down, in milliseconds. It restarts earlier if all faults end. */
  readonly downMs: number;
};

/** Long enough that other nodes notice it, and short enough that the leader is still the same afterwards. */
export const CRASH_POINT_MS = 150;

type NumberField = {
  [F in keyof SimulationOptions]-?: SimulationOptions[F] extends number ? F : never;
}[keyof SimulationOptions];
type NumberOption = {
  readonly field: Exclude<NumberField, 'seed'>;
  readonly min: number;
  readonly max: number;
  readonly whole?: true;
  /** Absent for the options that `test` has, too. */
  readonly help?: string;
  /** The workloads that have this option; absent for all. */
  readonly only?: readonly Workload[];
};

export const MAX_CLIENTS = 1000;

/** The options that are numbers, by their names on the command line. */
export const NUMBERS: { readonly [name: string]: NumberOption } = {
  nodes: { field: 'nodes', min: 1, max: 25, whole: true },
  'time-limit': { field: 'seconds', min: 0.1, max: 100_000 },
  rate: { field: 'opsPerSecond', min: 0, max: 10_000 },
  concurrency: { field: 'concurrency', min: 1, max: MAX_CLIENTS, whole: true },
  'key-count': { field: 'keys', min: 1, max: 1000, whole: true },
  'value-bytes': {
    field: 'valueBytes',
    min: 0,
    max: 10_000_000,
    whole: true,
    help: 'size of a written value; 0 for numbers (lin-kv, ryw-kv)',
  },
  'min-delay-ms': { field: 'minDelayMs', min: 0, max: 10_000, help: 'minimum message delay' },
  'max-delay-ms': { field: 'maxDelayMs', min: 0, max: 10_000, help: 'maximum message delay' },
  'client-delay-ms': {
    field: 'clientDelayMs',
    min: 0,
    max: 50,
    help: 'additional delay between client and node',
  },
  'sync-ms': { field: 'syncMs', min: 0, max: 10_000, help: 'maximum duration of a disk sync' },
  'journal-bytes': {
    field: 'journalBytes',
    min: 0,
    max: 10_000_000,
    whole: true,
    help: 'size of a full journal; 0 for disks without one',
  },
  'checkpoint-entries': {
    field: 'checkpointEntries',
    min: 1,
    max: 1_000_000,
    whole: true,
    help: 'as in "actorum node"; small numbers cause snapshots',
  },
  'trailing-entries': {
    field: 'trailingEntries',
    min: 0,
    max: 1_000_000,
    whole: true,
    help: 'as in "actorum node"',
  },
  'ryw-wait-ms': { field: 'rywWaitMs', min: 0, max: 700, help: 'as in "actorum node" (ryw-kv)' },
  'gossip-interval-ms': {
    field: 'gossipIntervalMs',
    min: 1,
    max: 60_000,
    whole: true,
    help: 'as in "actorum node" (lww-kv)',
    only: ['lww-kv'],
  },
  'tombstone-grace-ms': {
    field: 'tombstoneGraceMs',
    min: 0,
    max: 2 ** 31 - 1,
    help: 'as in "actorum node" (lww-kv)',
    only: ['lww-kv'],
  },
};

/** No faults, and a fast network with fast disks. */
export const CALM = { minDelayMs: 0.5, maxDelayMs: 3, syncMs: 0, nemesis: [] } as const;

/** The workloads whose clients can write large values. */
export const WITH_LARGE_VALUES: readonly Workload[] = ['lin-kv', 'ryw-kv'];

/** The size of the largest cluster that a seed draws. */
export const MOST_DRAWN_NODES = 5;

/** The number of spare nodes, for faults that change the membership. */
const SPARES = 3;

/** The names of the initial nodes. */
export function simulatedNodes({ nodes, countsFromZero }: SimulationOptions): string[] {
  return Array.from({ length: nodes }, (_, index) => `n${countsFromZero ? index : index + 1}`);
}

/** The names of the spare nodes, which do not run until they join. */
export function spareNodes(options: SimulationOptions): string[] {
  const { nodes, nemesis } = options;
  if (!someFault(nemesis, ({ needsSpares }) => needsSpares)) return [];
  return simulatedNodes({ ...options, nodes: nodes + SPARES }).slice(nodes);
}

/** The faults that make sense for a workload. */
export function faultsFor(workload: Workload, hasActors = false): readonly Fault[] {
  const faults = [
    ...FAULTS,
    ...LOAD_FAULTS,
    ...(hasActors ? [] : DATA_LOSS_FAULTS),
    ...TRIGGERED_FAULTS,
  ].filter(({ needsConflictStore }) => workload === 'lww-kv' || !needsConflictStore);
  if (hasLog(workload)) return hasActors ? faults : faults.filter(({ needsActors }) => !needsActors);
  // A corrupt disk loses the writes that no other node has yet. Only the checker of lww-kv can leave those out.
  return faults.filter(
    ({ name, needsLog }) => needsLog !== true && (workload === 'lww-kv' || name !== 'bit-flip'),
  );
}

/** A follower that has missed a few entries needs a snapshot of several chunks, and the run lasts long enough to send it. */
const FREQUENT_SNAPSHOTS = {
  seconds: 6,
  keys: 5,
  valueBytes: 400,
  checkpointEntries: 5,
  trailingEntries: 0,
} as const;

/**
 * The options that a seed draws.
 * @param given the workload; if absent, the seed draws lin-kv or ryw-kv
 * @param givenFaults the faults that will replace the drawn ones. If they need snapshots, the run gets them
 */
export function drawOptions(
  seed: number,
  given?: Workload,
  hasActors = false,
  givenFaults?: readonly Injection[],
): SimulationOptions {
  const prng = new Prng(seed ^ 0x5eed);
  // Clients of ryw-kv also do everything that those of lin-kv do.
  const drawn = prng.pick(['lin-kv', 'ryw-kv', 'ryw-kv', 'ryw-kv'] as const);
  const workload = given ?? drawn;
  const nemesis = drawInjections(seed, faultsFor(workload, hasActors));
  const [minDelayMs, maxDelayMs] = prng.pick([
    [0.5, 3],
    [1, 30],
    [1, 150],
  ] as const);
  const [opsPerSecond, concurrency] = prng.pick([
    [20, 3],
    [20, 5],
    [60, 10],
    [100, 30],
  ] as const);
  // Large values only cost time, unless links are narrow.
  const isNarrow = someFault(nemesis, ({ needsLargeValues }) => needsLargeValues);
  const isLong = someFault(nemesis, ({ needsElections }) => needsElections);
  const isOperated = seed % 10 === 8 && hasLog(workload) && !hasActors;
  const options: SimulationOptions = {
    seed,
    workload,
    nodes: prng.pick([3, 3, 5, 5, 4, 1, 2]),
    // Some bugs appear only in the first seconds of a cluster, others only later.
    seconds: Math.max(prng.pick([3, 3, 10]), isLong ? 10 : 0),
    opsPerSecond,
    concurrency,
    keys: prng.pick([1, 2, 5]),
    valueBytes: prng.pick([1000, 20_000]) * (isNarrow && WITH_LARGE_VALUES.includes(workload) ? 1 : 0),
    minDelayMs,
    maxDelayMs,
    clientDelayMs: 0,
    syncMs: prng.pick([0, 2, 20]),
    checkpointEntries: prng.pick([2, 2, 5, 20, 10_000]),
    trailingEntries: prng.pick([0, 0, 5, 50]),
    rywWaitMs: prng.pick([100, 100, 20, 0, 700]),
    mode: prng.pick(['vv', 'vv', 'lww']),
    gossipIntervalMs: prng.pick([500, 200, 100]),
    tombstoneGraceMs: prng.pick([0, 100, 1000, 3_600_000]),
    // A drive without a journal is faster, and leaves more kinds of corruption.
    journalBytes: seed % 10 === 5 ? prng.pick([4096, 16_384, 262_144]) : 0,
    nemesis,
    crashAt: null,
    ...(isOperated && drawOperatorRun(prng)),
  };
  const hasSnapshots = someFault(givenFaults ?? options.nemesis, ({ needsSnapshots }) => needsSnapshots);
  return hasSnapshots ? { ...options, ...FREQUENT_SNAPSHOTS } : options;
}

/**
 * Few writes, and frequent requests of an operator. Under a steady load, the next write soon hides what a transfer or a
 * membership change has left at the end of a log.
 */
function drawOperatorRun(prng: Prng): Partial<SimulationOptions> {
  const faults = prng.pick([
    // A paused successor campaigns after the leader has given up the transfer.
    'transfer@1,pause@2,late:0.1',
    // An isolated leader begins a change that its successor truncates.
    'transfer@0.5,membership@5,partition:leader@1',
  ]);
  return {
    nodes: 3,
    seconds: 20,
    opsPerSecond: 5,
    valueBytes: 0,
    maxDelayMs: 30,
    nemesis: readNemesis(faults),
  };
}

/** A run of a user's protocol has each of these faults with a chance of a half, in one of its strengths. */
const PROTOCOL_FAULTS = [
  ['kill@0.5', 'kill@2'],
  ['kill:sender@0.5', 'kill:sender@2'],
  ['partition@0.3', 'partition@1'],
  ['pause@0.3'],
  ['loss:0.05', 'loss:0.2'],
  ['duplicate:0.1', 'duplicate:0.5'],
  ['late:0.02'],
  ['reorder:0.1', 'reorder:0.3'],
  ['clock-skew:20@1', 'clock-skew:500@1'],
];

/**
 * Consecutive seeds take these faults in turn, so that a short campaign has them all. No run has all of them, because one
 * fault can prevent the states that another needs. With `none`, a run has only faults at random times.
 */
function listTurns({ workload, roles, hasClientChart }: SimulatedProtocol): readonly string[] {
  const competition = 'bridge,reboot,replay,duplicate:0.3';
  const succession = 'isolate,replay,duplicate:0.3,reorder:0.1';
  if (workload === null) return ['none', 'none', 'none', competition];
  // Where another role chooses the primary, `focusOnRole` finds more than interrupted elections do.
  if (roles.length > 1) return ['none', 'none', succession, competition, 'none'];
  const elections = 'isolate:one-way,isolate:coordinator,duplicate:0.3';
  // Client charts retry, so they give a leader that still receives the same requests as its successor, in another order.
  const takeover = hasClientChart ? succession.replace('isolate', 'isolate:one-way') : succession;
  return [elections, 'none', takeover, competition];
}

/** The share of its other faults that a run with triggered faults keeps. Wrong clocks hinder none, so they all stay. */
const SHARE_BESIDE_TRIGGERED = 0.15;

/** After faults, a missing reply counts only if it happens again. So one of this many runs has no faults. */
const FAULT_FREE_INTERVAL = 10;
/** With so many operations per second, a node often has several open requests. */
const OVERLAPPING_RATE = 40;

/** The last `count` of every `period` seeds. The periods are coprime, also to those of the faults, so all combinations occur. */
const VARIATIONS = {
  /** Half of an even number of nodes is no majority. */
  extraNode: { period: 7, count: 2 },
  /** A client carries what it has seen to a node that may lag behind. */
  movingClients: { period: 3, count: 1 },
  /** Under a steady load, the next operation hides what the first one has left. */
  lightLoad: { period: 11, count: 2 },
};
const LIGHT_LOAD = { seconds: 2, opsPerSecond: 2 };

/**
 * The options that a seed draws for a user's protocol. They keep to the protocol's assumptions.
 * @param given the faults that will replace the drawn ones. The load is drawn to suit them
 */
export function drawProtocolOptions(
  seed: number,
  protocol: SimulatedProtocol,
  given?: readonly Injection[],
): SimulationOptions {
  const has = ({ period, count }: typeof VARIATIONS.extraNode) =>
    (seed + period - 1) % period >= period - count;
  const options = drawLoadAndFaults(seed, protocol, given);
  const mayMove = protocol.workload === 'model' && !protocol.stickyClients;
  const isLight = has(VARIATIONS.lightLoad) && protocol.workload !== null;
  return {
    ...options,
    ...(has(VARIATIONS.extraNode) && takesMoreNodes(protocol) && { nodes: protocol.nodes + 1 }),
    ...(has(VARIATIONS.movingClients) && mayMove && { movesClients: true }),
    ...(isLight && LIGHT_LOAD),
  };
}

function drawLoadAndFaults(
  seed: number,
  protocol: SimulatedProtocol,
  given: readonly Injection[] | undefined,
): SimulationOptions {
  const drawn = drawOptions(seed, protocol.workload === 'model' ? 'echo' : (protocol.workload ?? 'echo'));
  const prng = new Prng(seed ^ 0xfa17);
  // If a role is named "sender", `kill:sender` means that role, which may be one that never crashes.
  const hasSenderRole = protocol.roles.some(({ name }) => name === 'sender');
  const faults = PROTOCOL_FAULTS.filter(() => prng.chance(0.5))
    .map((strengths) => prng.pick(strengths))
    .map((fault) => (hasSenderRole ? fault.replace(':sender', '') : fault));
  const options: SimulationOptions = {
    ...drawn,
    protocol,
    nodes: protocol.nodes,
    opsPerSecond: prng.pick([10, 20, 40]),
    concurrency: prng.pick([3, 6]),
    valueBytes: 0,
    mode: protocol.mode ?? 'lww',
    journalBytes: 0,
    ...(protocol.network.synchronous && {
      minDelayMs: SYNCHRONOUS_DELAY_MS.least,
      maxDelayMs: SYNCHRONOUS_DELAY_MS.most,
      syncMs: 0,
    }),
    nemesis: readNemesis(faults.join() || 'none'),
  };
  if ((seed + 1) % FAULT_FREE_INTERVAL === 0) {
    // The history of a user's model, such as a queue, takes too long to check if many operations overlap.
    const load =
      protocol.workload === 'model' || protocol.workload === null
        ? options
        : fitToFailovers(options, [], prng);
    return { ...load, opsPerSecond: OVERLAPPING_RATE, nemesis: [] };
  }
  const hasRoles = protocol.roles[0]!.name !== null;
  const usual = hasRoles && prng.chance(ROLE_RUN_SHARE) ? focusOnRole(options, protocol, prng) : options;
  const isAllowed = (one: Injection) => findBrokenAssumption(protocol, one) === null;
  const turns = listTurns(protocol);
  const turn = readNemesis(turns[seed % turns.length]!).filter(isAllowed);
  const isKept = ({ fault }: Injection) =>
    fault === 'clock-skew' ||
    (prng.chance(SHARE_BESIDE_TRIGGERED) && turn.every((one) => one.fault !== fault));
  const nemesis = (
    turn.some(isTriggered) ? [...turn, ...options.nemesis.filter(isKept)] : usual.nemesis
  ).filter(isAllowed);
  return {
    ...((given ?? nemesis).some(isTriggered) ? fitToFailovers(options, given ?? nemesis, prng) : usual),
    nemesis,
  };
}

const ROLE_RUN_SHARE = 0.75;
const LOSSY_RUN_SHARE = 0.6;

/**
 * A light load leaves the CPU time to the failovers. Some clients remain while others wait for an isolated node, and with
 * several keys, a lost write is read before the next write hides it.
 */
function fitToFailovers(
  drawn: SimulationOptions,
  nemesis: readonly Injection[],
  prng: Prng,
): SimulationOptions {
  return {
    ...drawn,
    seconds: 12,
    // The two sides of a bridge can compete only until a write puts one of them ahead.
    opsPerSecond: nemesis.some(({ fault }) => fault === 'bridge') ? 5 : prng.pick([12, 16]),
    concurrency: 9,
    keys: prng.pick([4, 8]),
    maxDelayMs: drawn.protocol!.network.synchronous ? drawn.maxDelayMs : prng.pick([20, 40]),
    syncMs: 0,
  };
}

/**
 * A long run in which one node of a role after the other is out of reach, and returns. Bugs of a failover need several of
 * them under load, and a crash for good or a slow network would leave time for only one.
 */
function focusOnRole(
  drawn: SimulationOptions,
  { roles, network }: SimulatedProtocol,
  prng: Prng,
): SimulationOptions {
  const crashing = roles.filter(({ failures }) => failures !== 'none');
  const role = prng.pick(
    (crashing.length > 0 ? crashing : roles).flatMap((one) => Array(one.count).fill(one)),
  );
  if (roles.length === 1 && prng.chance(LOSSY_RUN_SHARE)) {
    // Heavy loss leaves gaps in the logs of peers. The run is short, because a later election would repair them.
    const nemesis = readNemesis(`partition:${role.name}@2,loss:0.4`);
    return {
      ...drawn,
      seconds: 3,
      opsPerSecond: 60,
      concurrency: 9,
      keys: 4,
      maxDelayMs: network.synchronous ? drawn.maxDelayMs : 20,
      syncMs: 0,
      nemesis,
    };
  }
  const isolation = prng.pick([
    'partition:ROLE@2',
    'partition:ROLE@1,partition:ROLE@1',
    'partition:ROLE@2,partition:ROLE@0.5',
    'partition:ROLE@2,pause:ROLE@1',
  ]);
  const links = prng.pick([
    'loss:0.05,late:0.02',
    'loss:0.2,duplicate:0.1',
    'duplicate:0.5,reorder:0.1',
    'loss:0.1,reorder:0.3',
  ]);
  const crashes = role.failures === 'crash-recovery' && prng.chance(0.5) ? ['kill:ROLE@0.5'] : [];
  return {
    ...drawn,
    seconds: 15,
    opsPerSecond: prng.pick([5, 10, 20, 40]),
    keys: prng.pick([1, 2, 5]),
    maxDelayMs: Math.min(drawn.maxDelayMs, 30),
    nemesis: readNemesis([isolation, links, ...crashes].join().replaceAll('ROLE', role.name)),
  };
}

/** The seed, and the options that it does not draw: names of the command line, each with its value. */
export function givenOf(options: SimulationOptions): (readonly [name: string, text: string])[] {
  const { seed, workload, mode, crashAt, timedFaults, moves = [], bug, protocol, settings } = options;
  const drawn = protocol
    ? drawProtocolOptions(seed, protocol, options.nemesis)
    : drawOptions(seed, workload, options.actors !== undefined, options.nemesis);
  const unless = <T>(value: T, usual: T) => (value === usual ? null : value);
  const all = {
    topology: settings?.topology,
    'consistency-models': settings?.consistencyModels?.join(),
    workload:
      (options.actors ?? protocol?.file) === undefined
        ? unless(workload, drawOptions(seed).workload)
        : protocol?.isWorkloadReplaced
          ? workload
          : null,
    mode: unless(mode, drawn.mode),
    seed,
    ...Object.fromEntries(
      Object.entries(NUMBERS).map(([name, { field }]) => [name, unless(options[field], drawn[field])]),
    ),
    ...(options.countsFromZero && { nodes: null, 'node-count': options.nodes }),
    nemesis: unless(formatNemesis(options.nemesis), formatNemesis(drawn.nemesis)),
    'fault-times': timedFaults && formatTimedFaults(timedFaults),
    'crash-at': crashAt && formatCrash(crashAt),
    bug,
    moves: unless(formatMoves(moves), ''),
  };
  return Object.entries(all).flatMap(([name, value]) =>
    value === null || value === undefined ? [] : [[name, String(value)] as const],
  );
}

/** The command that repeats exactly this run. @param view the option that shows it */
export function replayCommand(options: SimulationOptions, view = '--verbose'): string {
  const file = options.actors ?? options.protocol?.file ?? [];
  const given = givenOf(options).flatMap(([name, text]) => [`--${name}`, text]);
  return commandLine('sim', [file, given, view].flat());
}

function formatCrash({ node, commit, kept, downMs }: CrashPoint): string {
  return `${node}:${commit}:${kept}:${downMs}`;
}

/** Reads NODE:COMMIT:KEPT or NODE:COMMIT:KEPT:MS. @throws UsageError if the text has another format */
export function readCrashPoint(text: string): CrashPoint {
  const [, node, commit, kept, down] = /^(n\d+):([1-9]\d*):(none|all)(?::(\d+))?$/.exec(text) ?? [];
  if (node === undefined || commit === undefined) {
    throw new UsageError(
      `--crash-at is "${text}"`,
      'it takes NODE:COMMIT:none or NODE:COMMIT:all, and optionally :MS, such as n2:17:none or n2:17:all:5000',
    );
  }
  const downMs = down === undefined ? CRASH_POINT_MS : Number(down);
  return { node, commit: Number(commit), kept: kept as CrashPoint['kept'], downMs };
}
