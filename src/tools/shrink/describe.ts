import { group, max } from 'd3-array';
import type { AnyMachineSnapshot } from 'xstate';
import { ROOT } from '../../core/maelstrom/protocol/node-actor.ts';
import { roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { formatMs, formatSeconds } from '../../core/util/format.ts';
import { describeFaults, type NetworkFault, type RunFaults } from '../steps/faults.ts';
import { FAULTS_END, foldRepeats, hide, type Row } from '../steps/print.ts';
import {
  createStep,
  describeInFlight,
  describeMessage,
  describeNode,
  describeTimer,
  describeUnhandled,
  type Effects,
  listMissingReenters,
  type Snapshots,
  type Step,
  type Taken,
} from '../steps/record.ts';
import { describeBody, valueText } from '../steps/values.ts';
import type { LogEvent, RecordedRun, Sent } from './recorded-run.ts';
import { Replay } from './replay.ts';

/** A recorded run, for people. */
export type RunDescription = {
  readonly rows: readonly Row[];
  /** The last state of each node. */
  readonly states: readonly string[];
  /** The traps of XState that the run has met, and the assumptions that it relies on. */
  readonly notes: readonly string[];
};

/** Row limits of a printed run: under faults, and at the start and the end of the recovery. */
export const MAX_ROWS = { underFaults: 400, recoveryStart: 40, recoveryEnd: 8 };
export const NOT_ALL_STEPS = {
  timeMs: 0,
  text: 'the earlier steps are not shown; --inspect has all of them',
};
/** A step tells when its message was sent if that is longer ago, or if a later one of its type has been sent. */
const OLD_MS = 200;
const NOTHING: Snapshots = new Map();

/** The number of steps that these events are shown as. */
export function countSteps(log: readonly LogEvent[]): number {
  return log.filter((event) => isShown(event) && event.type !== 'heal').length;
}

/** A first start and the workload's setup are shown only if they send a message, or fail. */
function isShown(event: LogEvent): boolean {
  if (event.type !== 'step') return event.type !== 'call' && event.type !== 'reply';
  const { cause, message, step, sent, timeMs, actor } = event;
  const isFirstStart = cause.type === 'start' && (timeMs === 0 || !cause.input.nodes.includes(actor));
  return (
    step === null || sent.length > 0 || !(isFirstStart || (cause.type === 'message' && message === undefined))
  );
}

/** @param untilMs when the history had shown the failure; infinite if the failure has ended the run */
export function describeRun(run: RecordedRun, untilMs: number): RunDescription {
  const log = run.log.filter(({ timeMs }) => timeMs <= untilMs);
  const describer = new Describer(run);
  const healed = log.findIndex(({ type }) => type === 'heal');
  const underFaults = log.slice(0, healed < 0 ? undefined : healed);
  const earlier = underFaults.splice(0, underFaults.length - MAX_ROWS.underFaults);
  for (const event of earlier) describer.follow(event);
  const rows: Row[] = underFaults.flatMap((event) => describer.describe(event));
  if (earlier.length > 0) rows.unshift(NOT_ALL_STEPS);
  if (healed >= 0) {
    const { timeMs } = log[healed]!;
    const steps = log.slice(healed + 1).flatMap((event) => describer.describe(event));
    const folded = foldRepeats(Number.isFinite(untilMs) ? steps : foldRetries(steps));
    const recovery = shorten(folded, MAX_ROWS.recoveryStart, MAX_ROWS.recoveryEnd);
    const hadFaults = run.cluster.faults.bands.some(({ fromMs }) => fromMs <= timeMs);
    if (rows.length > 0 && hadFaults) rows.push({ timeMs, text: FAULTS_END });
    rows.push(...[...listOutages(run, timeMs, untilMs), ...recovery].sort((a, b) => a.timeMs! - b.timeMs!));
  }
  return {
    rows,
    states: describer.describeEnd(healed >= 0 && !Number.isFinite(untilMs)),
    notes: [
      ...new Set(describer.unhandled),
      ...listMissingReenters(describer.effects),
      ...describeFaults(run.protocol, run.cluster.names, listFaults(run, underFaults)),
    ],
  };
}

/** The faults that the steps show. A run that is not shrunk has every fault of the network, which says nothing. */
function listFaults(run: RecordedRun, log: readonly LogEvent[]): RunFaults {
  const network = new Set<NetworkFault>();
  const hasChart = (name: string) => run.cluster.names.includes(name) || run.network.peerClients.has(name);
  const positions = new Map(log.flatMap(({ sent }) => sent).map((message, position) => [message, position]));
  const received = new Set<Sent>();
  /** For each link, the position of the latest sent message that has arrived. */
  const latest = new Map<string, number>();
  for (const { type, message } of run instanceof Replay ? log : []) {
    if (message === undefined || !hasChart(message.src) || !hasChart(message.dest)) continue;
    if (type === 'loss') {
      network.add('loss');
      continue;
    }
    const [link, position] = [`${message.src} ${message.dest}`, positions.get(message) ?? 0];
    if (received.has(message)) network.add('duplicate');
    else if (position < (latest.get(link) ?? 0)) network.add('reordering');
    else latest.set(link, position);
    received.add(message);
  }
  const crashed = log.flatMap(({ type, actor }) => (type === 'crash' ? actor : []));
  return { network: [...network], crashed, areNeeded: false };
}

/** A hang ends in retries that differ only in their numbers. Keeps two of each kind of step, and the last step. */
function foldRetries(steps: readonly Step[]): readonly Row[] {
  const kinds = group(steps.keys(), (index) => {
    const { node, event, changes, sends } = steps[index]!;
    const fields = changes.map((change) => change.replace(/=.*/, ''));
    return [node, event, fields, sends].join().replace(/(?<!\bn)\d+/g, '');
  });
  const end = 1 + (max(kinds.values(), ([first, second]) => second ?? first) ?? 0);
  const retries = steps.slice(end, -1);
  return retries.length < 3
    ? steps
    : [...steps.slice(0, end), hide(retries, 'are like those above'), steps.at(-1)!];
}

function shorten(rows: Row[], start: number, end: number): Row[] {
  const hidden = rows.slice(start, -end);
  return hidden.length < 2
    ? rows
    : [...rows.slice(0, start), hide(hidden, 'are not shown'), ...rows.slice(-end)];
}

/** The nodes that the run keeps away, to test what the protocol tolerates. */
function listOutages({ cluster }: RecordedRun, healedMs: number, untilMs: number): Row[] {
  return cluster.faults.bands.flatMap(({ fault, nodes, fromMs, toMs }) => {
    if (fromMs < healedMs || fromMs >= untilMs || toMs === healedMs || nodes.length === 0) return [];
    const state = { kill: 'stays down', pause: 'is paused' }[fault] ?? 'is cut off';
    const end = toMs === null || toMs === fromMs ? '' : ` until ${formatSeconds(toMs, 3)}`;
    return { timeMs: fromMs, text: `${nodes.join(', ')}  ${state}${end}` };
  });
}

class Describer {
  readonly effects: (Effects & Taken)[] = [];
  readonly unhandled: string[] = [];
  readonly #run: RecordedRun;
  readonly #snapshots = new Map<string, Map<string, AnyMachineSnapshot>>();
  readonly #down = new Set<string>();
  readonly #received = new Set<Sent>();
  /** When the latest message of each type was sent on each link. */
  readonly #sentMs = new Map<string, number>();

  constructor(run: RecordedRun) {
    this.#run = run;
  }

  describe(event: LogEvent): Step[] {
    const text = isShown(event) ? this.#describeEvent(event) : null;
    const effects = this.follow(event);
    if (text === null) return [];
    const step = { ...createStep(this.#labelOf(event.actor), text, effects), timeMs: event.timeMs };
    if (event.type === 'step' && event.step === null) return [{ ...step, changes: ['FAILS'] }];
    if (step.isIgnored && event.message !== undefined)
      this.unhandled.push(
        ...describeUnhandled(event.message.body, this.#snapshots.get(event.actor) ?? NOTHING),
      );
    if (event.type !== 'service') return [step];
    const stale =
      event.missed === undefined ? '' : ` (STALE: the latest value is ${valueText(event.missed)})`;
    return [{ ...step, sends: [`replies ${describeBody(event.reply)}${stale}`] }];
  }

  /** Takes the next event. @returns its effects, if it is the step of a chart */
  follow(event: LogEvent): Effects | undefined {
    const { actor, message, sent } = event;
    if (message !== undefined) this.#received.add(message);
    for (const one of sent) this.#sentMs.set(streamOf(one), one.timeMs);
    if (event.type === 'crash') this.#down.add(actor);
    if (event.type !== 'step' || event.step === null) return undefined;
    this.#down.delete(actor);
    const known = this.#snapshots.get(actor) ?? new Map<string, AnyMachineSnapshot>();
    const snapshots = event.cause.type === 'start' ? new Map() : known;
    this.#snapshots.set(actor, snapshots);
    const after = new Map(
      event.step.transitions.map((one) => [one.actor, one.snapshot as AnyMachineSnapshot]),
    );
    const before = new Map<string, AnyMachineSnapshot>();
    for (const [path, snapshot] of after) {
      if (known.has(path)) before.set(path, known.get(path)!);
      if (path === ROOT || snapshot?.status === 'active') snapshots.set(path, snapshot);
      else for (const table of [snapshots, after]) table.delete(path);
    }
    this.effects.push({ ...event.step, before, after, hasClientCharts: this.#run.protocol.client !== null });
    return this.effects.at(-1);
  }

  /** @param showsPending whether timers and messages matter, as they do if the cluster hangs */
  describeEnd(showsPending: boolean): string[] {
    const run = this.#run;
    const busy = [...run.clients.charts].flatMap(([name, { open }]) => (open ? name : []));
    const states = [...run.cluster.names, ...busy].map((name) => {
      const timers = showsPending ? (run.timers.get(name)?.keys() ?? []) : null;
      return describeNode(
        this.#labelOf(name),
        this.#snapshots.get(name) ?? NOTHING,
        this.#down.has(name),
        timers,
      );
    });
    if (!showsPending) return states;
    const sent = run.log.flatMap((event) => event.sent);
    return [
      ...states,
      describeInFlight(sent.filter(({ isReceived, dueMs = 0 }) => !isReceived && dueMs > run.schedule.nowMs)),
    ];
  }

  #describeEvent(event: LogEvent): string {
    if (event.type === 'crash') return 'crashes';
    if (event.type !== 'step')
      return (event.type === 'loss' ? 'never gets ' : '') + describeMessage(event.message!);
    const text = this.#describeCause(event, this.#snapshots.get(event.actor) ?? NOTHING);
    const offsetMs = event.clockOffsetMs;
    return offsetMs
      ? `${text} (its clock is ${formatMs(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead' : 'behind'})`
      : text;
  }

  #describeCause(
    { cause, message, lateMs, timeMs }: LogEvent & { type: 'step' },
    snapshots: Snapshots,
  ): string {
    if (cause.type === 'start') return snapshots.size === 0 ? 'starts' : 'restarts';
    if (cause.type === 'operation') return `begins ${describeBody(cause.request)}`;
    if (cause.type === 'timer')
      return describeTimer(cause.name, snapshots) + (lateMs < 1 ? '' : ` (${formatMs(lateMs)} late)`);
    if (message === undefined) return describeMessage(cause);
    const isOld = timeMs - message.timeMs > OLD_MS || this.#sentMs.get(streamOf(message)) !== message.timeMs;
    const remarks = [
      this.#received.has(message) && 'duplicate',
      isOld && `sent at ${formatSeconds(message.timeMs, 3)}`,
    ].filter(Boolean);
    return describeMessage(cause) + (remarks.length === 0 ? '' : ` (${remarks.join(', ')})`);
  }

  #labelOf(name: string): string {
    const { protocol, cluster } = this.#run;
    const role = cluster.names.includes(name) && roleOf(protocol.roles, cluster.names, name).name;
    return role ? `${name} (${role})` : name;
  }
}

function streamOf({ src, dest, body }: Sent): string {
  return `${src} ${dest} ${body.type}`;
}
