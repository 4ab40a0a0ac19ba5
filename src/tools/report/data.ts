import { group, sum } from 'd3-array';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { formatNumber, shortened } from '../../core/util/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import { ALL_FAULTS } from '../faults/index.ts';
import type { Period } from '../histories/history.ts';
import { hasDefiniteResult, type Json, operations, type RecordedOperation } from '../histories/index.ts';
import { type Asked, type ServiceWindows, serviceOf } from './availability.ts';
import type { RunSource } from './source.ts';
import { endOf } from './summary.ts';
import { type Level, levelsOf, type OutcomeKind } from './windows.ts';

/**
 * What a run did, as the pictures of its report show it. The page contains this data, so its size is limited. Times are
 * milliseconds since the run began.
 */
export type RunData = {
  readonly endMs: number;
  /** The initial nodes of the cluster, followed by all others that led or got requests. */
  readonly nodes: readonly string[];
  readonly load: RunSource['load'];
  /** In the order in which they began. */
  readonly faults: readonly ShownFault[];
  readonly levels: readonly Level[];
  readonly service: ServiceWindows;
  readonly leaderships: RunSource['leaderships'];
  /** The messages between nodes by type, the most frequent one first. */
  readonly messages: {
    readonly widthMs: number;
    readonly types: readonly { readonly name: string; readonly counts: readonly number[] }[];
  };
  /** In the order in which they began. */
  readonly operations: readonly ShownOperation[];
  /** The client of each lane of operations, such as `c3`; null if the history has no names of clients. */
  readonly lanes: readonly (string | null)[];
  /** Notes on data that was left out to limit the size of the page. */
  readonly leftOut: readonly string[];
};

/** If a fault had no duration, `toMs` is `fromMs`. */
export type ShownFault = Period & {
  readonly name: string;
  readonly colour: string;
  /** The description without the name of the fault. */
  readonly what: string;
  /** False when the fault lasted until the end of the run. */
  readonly ended: boolean;
  readonly nodes: readonly string[];
  /** The nodes were down, so none of them led. */
  readonly isDown: boolean;
};

/** An operation, with the node that got it, and when it began and ended. */
export type ShownOperation = Asked & {
  /** `write 5`, `cas 1 → 2`, `read → 3` */
  readonly action: string;
  readonly outcome: OutcomeKind;
  /** The reason of a failure or an unknown outcome; empty otherwise. */
  readonly error: string;
  /** Empty if the operation has none. */
  readonly key: string;
  readonly process: number;
  /** An index into the lanes of the run. */
  readonly lane: number;
};

/** The most operations, faults and leaderships that a page contains. */
export const MAX_OPERATIONS = 60_000;
const MAX_FAULTS = 2000;
const MAX_LEADERSHIPS = 5000;
/** The most types of messages that are drawn separately. All others are combined. */
const MAX_TYPES = 7;
/** A history may name any number of nodes. */
const MAX_NODES = 32;
/** With more clients, such as one for each operation, several share a lane. */
const MAX_NAMED_LANES = 200;
const MAX_LETTERS = 24;
const MAX_ERROR_LETTERS = 160;
const MAX_FAULT_LETTERS = 120;
/** The colour of events that are listed as faults without being one, such as a node that refuses to start. */
const OTHER_COLOUR = '#6b7684';

/**
 * @param share the share of the page's size limits for this run, from 0 to 1
 * @throws HistoryError if the events of the source are not a valid history
 */
export function dataOf(source: RunSource, share = 1): RunData {
  const { history, load, faults, leaderships } = source;
  const endMs = endOf(source);
  const recorded = operations(history, false);
  const lanes = assignLanes(recorded, endMs);
  const all = shownOperations(recorded, lanes, endMs);
  const nodes = nodesOf(source, all);
  const kept = keptOperations(all, Math.floor(MAX_OPERATIONS * share));
  const leftOut = (some: number, every: number, what: string): string[] =>
    some >= every ? [] : [`Of ${formatNumber(every)} ${what}, ${formatNumber(some)} are shown.`];
  return {
    endMs,
    nodes,
    load,
    faults: faults.slice(0, MAX_FAULTS).map((band) => shownFault(band, endMs)),
    // The final reads all take place at the same time, and are not part of the load.
    levels: levelsOf(
      all.filter(({ action }) => !action.startsWith('final ')),
      endMs,
    ),
    service: serviceOf(all, nodes, endMs, load ?? { fromMs: 0, toMs: endMs }),
    leaderships: leaderships.slice(0, MAX_LEADERSHIPS),
    messages: messagesOf(source.messages),
    operations: kept,
    lanes: lanes.map(({ client }) => client),
    leftOut: [
      ...leftOut(kept.length, all.length, 'operations in the timeline'),
      ...leftOut(MAX_FAULTS, faults.length, 'faults'),
      ...leftOut(MAX_LEADERSHIPS, leaderships.length, 'leaderships'),
    ],
  };
}

type Lane = { readonly client: string | null; readonly operations: readonly RecordedOperation[] };

/**
 * Gives each named client a lane. Without names, consecutive processes share a lane, because a client continues with a
 * new process number after an operation of unknown outcome.
 */
function assignLanes(all: readonly RecordedOperation[], runEndMs: number): Lane[] {
  const clients = group(all, ({ invocation }) => invocation.client ?? '');
  if (!clients.has('') && clients.size <= MAX_NAMED_LANES) {
    return [...clients]
      .map(([client, own]) => ({ client: shortened(client, MAX_LETTERS), operations: own }))
      .sort((a, b) => a.client.localeCompare(b.client, 'en', { numeric: true }));
  }
  // The operations of a process do not overlap, so its last one also ends last.
  const processes = [...group(all, ({ process }) => process).values()].map((own) => ({
    own,
    fromMs: own[0]?.invocation.timeMs ?? 0,
    toMs: own.at(-1)?.completion?.timeMs ?? runEndMs,
  }));
  return inLines(processes).map((line) => ({ client: null, operations: line.flatMap(({ own }) => own) }));
}

function shownOperations(
  all: readonly RecordedOperation[],
  lanes: readonly Lane[],
  runEndMs: number,
): ShownOperation[] {
  const laneOf = new Map(lanes.flatMap((lane, index) => lane.operations.map((one) => [one, index] as const)));
  return all.map((operation) => {
    const { process, key, invocation, completion } = operation;
    const outcome = reportedOutcome(operation);
    const error = completion === undefined ? 'the run ended first' : (completion.error ?? '');
    return {
      action: actionOf(operation),
      outcome,
      served: outcome === 'ok' || outcome === 'refused',
      node: invocation.node ?? '',
      error: shortened(error, MAX_ERROR_LETTERS),
      key: invocation.key === undefined ? '' : shortened(textOf(key), MAX_LETTERS),
      process,
      lane: laneOf.get(operation) ?? 0,
      beganMs: invocation.timeMs,
      endedMs: completion?.timeMs ?? runEndMs,
    };
  });
}

/** Distributes periods over lines, so that those in one line do not overlap. They must be in the order of their begin. */
export function inLines<T extends Period>(all: readonly T[]): T[][] {
  const lines: T[][] = [];
  for (const one of all) {
    const line = lines.find((some) => (some.at(-1)?.toMs ?? 0) <= one.fromMs);
    if (line === undefined) lines.push([one]);
    else line.push(one);
  }
  return lines;
}

/** All operations if they fit. Otherwise unserved ones are preferred, and the others are evenly sampled. */
function keptOperations(all: readonly ShownOperation[], most: number): readonly ShownOperation[] {
  if (all.length <= most) return all;
  const evenly = (some: readonly ShownOperation[], limit: number) => {
    const step = Math.ceil(some.length / limit);
    return some.filter((_, i) => i % step === 0);
  };
  const unserved = evenly(
    all.filter(({ served }) => !served),
    Math.floor(most / 2),
  );
  const served = all.filter((operation) => operation.served);
  const kept = new Set([...unserved, ...evenly(served, most - unserved.length)]);
  return all.filter((operation) => kept.has(operation));
}

/** The outcome of an operation in the report, where refused operations are separate. */
export function reportedOutcome({ outcome, completion }: RecordedOperation): OutcomeKind {
  return outcome === 'fail' && completion !== undefined && hasDefiniteResult(completion)
    ? 'refused'
    : outcome;
}

/** An operation in a few letters: `write 5`, `cas 1 → 2`, `read → 3`. */
export function actionOf({ f, outcome, invocation, completion }: RecordedOperation): string {
  const name = f.replaceAll('_', ' ');
  if (f.endsWith('read')) {
    const seen = completion?.value ?? null;
    return outcome === 'ok'
      ? `${name} → ${seen === null ? 'nothing' : shortened(textOf(seen), MAX_LETTERS)}`
      : name;
  }
  const value = invocation.value ?? completion?.value;
  if (value === undefined) return name;
  const values = f === 'cas' && Array.isArray(value) ? value : [value];
  return `${name} ${shortened(values.map(textOf).join(' → '), MAX_LETTERS)}`;
}

function textOf(value: Json): string {
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : JSON.stringify(value);
}

/** The nodes of the cluster, and others that were added during the run. */
function nodesOf({ nodes, leaderships }: RunSource, all: readonly ShownOperation[]): string[] {
  const named = new Set([...leaderships, ...all].map(({ node }) => node ?? ''));
  const others = [...named].filter((node) => node !== '' && !nodes.includes(node));
  others.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  return [...nodes, ...others].slice(0, Math.max(nodes.length, MAX_NODES));
}

function shownFault({ fault, nodes, text, fromMs, toMs }: FaultBand, endMs: number): ShownFault {
  const { colour = OTHER_COLOUR, stops } = ALL_FAULTS.find(({ name }) => name === fault) ?? {};
  // The picture shows the name above the description.
  const what = text.startsWith(`${fault}: `) ? text.slice(fault.length + 2) : text;
  return {
    name: fault,
    colour,
    what: shortened(what, MAX_FAULT_LETTERS),
    fromMs,
    toMs: toMs ?? endMs,
    ended: toMs !== null,
    nodes,
    isDown: stops === 'down',
  };
}

function messagesOf({ widthMs, counts }: RunSource['messages']): RunData['messages'] {
  const types = [...counts].map(([name, some]) => ({ name, counts: some }));
  types.sort((a, b) => sum(b.counts) - sum(a.counts));
  const rest = types.splice(types.length > MAX_TYPES + 1 ? MAX_TYPES : types.length);
  if (rest.length === 0) return { widthMs, types };
  const windows = Array.from({ length: Math.max(...rest.map((type) => type.counts.length)) }, (_, i) =>
    sum(rest, (type) => type.counts[i]),
  );
  return { widthMs, types: [...types, { name: `${rest.length} others`, counts: windows }] };
}

/** A run as JSON for its page. Operations are lists there, which take a third of the space of objects. */
export type PackedRun = Omit<RunData, 'operations'> & {
  /** The distinct combinations of the fields that many operations share. Each operation begins with its index here. */
  readonly kinds: readonly Pick<ShownOperation, 'outcome' | 'served' | 'node' | 'error'>[];
  readonly operations: readonly (readonly [
    kind: number,
    beganMs: number,
    endedMs: number,
    process: number,
    lane: number,
    key: string,
    action: string,
  ])[];
};

export function packed(run: RunData): PackedRun {
  const kinds = new Map<string, number>();
  const all = run.operations.map(({ beganMs, endedMs, process, lane, key, action, ...kind }) => {
    const name = JSON.stringify(kind);
    const index = kinds.getOrInsert(name, kinds.size);
    return [index, tenth(beganMs), tenth(endedMs), process, lane, key, action] as const;
  });
  return {
    ...run,
    kinds: [...kinds.keys()].map((kind) => fromJson(kind) as PackedRun['kinds'][number]),
    operations: all,
  };
}

export function unpacked({ kinds, ...run }: PackedRun): RunData {
  const all = run.operations.map(([kind, beganMs, endedMs, process, lane, key, action]) => {
    const common = kinds[kind]!;
    return { ...common, beganMs, endedMs, process, lane, key, action };
  });
  return { ...run, operations: all };
}

/** Rounds to a tenth of a millisecond. */
function tenth(ms: number): number {
  return Math.round(ms * 10) / 10;
}
