import { counted, formatMs, formatShare } from '../../core/util/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/index.ts';
import type { RunSource } from '../report/source.ts';
import {
  held,
  type Judgement,
  judgeHistory,
  limited,
  unjudged,
  violated,
  withConclusion,
} from '../workloads/verdict.ts';
import { type HistoryVerdict, headlineText, worstOf } from '../workloads/workload.ts';
import { describeFinding } from './findings.ts';
import type { ProcessRun } from './run.ts';
import type { Reported } from './terminal-report.ts';

/** The content of `results.json` for one run, with the results of the workload's checkers under their names. */
export type RunResults = ReturnType<typeof resultsOf> & { readonly [detail: string]: unknown };
/** The content of `results.json` for several runs with the same load, as of lww-kv in both modes. */
export type CombinedResults = Exclude<ReturnType<typeof combined>, RunResults>;

/** @param all at least one */
export function combined(all: readonly RunResults[]) {
  const [first] = all;
  if (first === undefined) throw new RangeError('there are no results');
  if (all.length === 1) return first;
  const sum = (count: 'total' | 'ok' | 'refused' | 'fail' | 'info'): number =>
    all.reduce((total, { operations }) => total + operations.all[count], 0);
  const [total, ok, refused] = [sum('total'), sum('ok'), sum('refused')];
  return {
    valid: worstOf(all.map(({ valid }) => valid)),
    workload: first.workload,
    seed: first.seed,
    operations: { all: { total, ok, refused, fail: sum('fail'), info: sum('info') } },
    anomalies: all.flatMap(({ anomalies }) => anomalies),
    notExercised: [...new Set(all.flatMap(({ notExercised }) => notExercised))],
    runs: all,
  };
}

/** Describes a finished run. @param command the command that repeats it */
export function processRunSource(run: ProcessRun, verdict: HistoryVerdict, command: string): RunSource {
  const { options, recorder, network, leaders, faults, load } = run;
  const { nodes, workload, seed, concurrency, rate, latency, clockOffsetsMs } = options;
  const underLoad = faults.filter(({ fromMs }) => load === null || fromMs <= load.toMs);
  return {
    ran: 'test',
    workload: workload.name,
    isUserProtocol: options.servers !== undefined,
    mode: workload.mode ?? null,
    command,
    seed,
    nodes,
    facts: [
      ['', counted(concurrency, 'client')],
      ['', Number.isFinite(rate) ? `${rate} ops/s requested` : 'as fast as possible'],
      ['', latency.meanMs === 0 ? 'no added latency' : `${latency.meanMs} ms of latency (${latency.kind})`],
      ...Object.entries(clockOffsetsMs).map(([node, ms]) => ['clock of', clockText(node, ms)] as const),
    ],
    load,
    history: recorder.events,
    faults,
    cuts: run.circumstances.cuts,
    messages: network.sent,
    lostMessages: Object.values(network.lost).reduce((sum, count) => sum + count, 0),
    leaderships: leaders.seen,
    messageLog: network.log,
    // Clients wait during the settle time, so their first replies say nothing about the recovery.
    recoveryMs: workload.settles ? null : recoveryMsOf(recorder.events, run.members, underLoad),
    ...(workload.settles ? { settleMs: options.settleMs ?? 0 } : {}),
    notExercised: notExercised(run),
    verdict,
  };
}

/** The time from the end of the last fault until every node had served an operation; null if there is none. */
export function recoveryMsOf(
  history: readonly HistoryEvent[],
  members: readonly string[],
  faults: readonly FaultBand[],
): number | null {
  const never = Number.POSITIVE_INFINITY;
  const endMs = Math.max(...faults.map(({ toMs }) => toMs ?? never));
  const served = history.filter((event) => event.timeMs > endMs && hasDefiniteResult(event));
  const servedMs = members.map((name) => served.find(({ node }) => node === name)?.timeMs ?? never);
  const tookMs = Math.max(...servedMs) - endMs;
  return Number.isFinite(tookMs) ? tookMs : null;
}

/**
 * The requested faults that did not begin and end under load, each with the reason. A fault did so if a client began an
 * operation while it lasted, and another one after it.
 */
export function notExercised({
  faults,
  faultParameters,
  load,
  options: { nemesis, workload },
  recorder,
}: Pick<ProcessRun, 'faults' | 'faultParameters' | 'load'> & {
  readonly options: Pick<ProcessRun['options'], 'nemesis'> & {
    readonly workload?: Pick<ProcessRun['options']['workload'], 'script'>;
  };
  readonly recorder: Pick<ProcessRun['recorder'], 'events'>;
}): string[] {
  if (load === null) return [];
  const calls = recorder.events.filter(({ type, timeMs }) => type === 'invoke' && timeMs < load.toMs);
  // A protocol without a workload acts by itself, after its few requests.
  const isScripted = workload?.script !== undefined;
  const lastMs = isScripted ? Number.POSITIVE_INFINITY : (calls.at(-1)?.timeMs ?? 0);
  const hadLoad = ({ fromMs, toMs }: FaultBand) =>
    isScripted ||
    toMs === fromMs ||
    calls.some(({ timeMs }) => timeMs >= fromMs && timeMs <= (toMs ?? lastMs));
  const missed = nemesis.flatMap(({ fault, parameter }) => {
    const hasVariants = nemesis.some((other) => other.fault === fault && other.parameter !== parameter);
    const name = hasVariants && parameter !== null ? `${fault}:${parameter}` : fault;
    const loaded = faults
      .filter((band, index) => band.fault === fault && faultParameters[index] === parameter)
      .filter((band) => band.fromMs < lastMs && hadLoad(band));
    if (loaded.length === 0) return [`no ${name} began under load`];
    return loaded.some(({ toMs }) => toMs !== null && toMs < lastMs) ? [] : [`no ${name} ended under load`];
  });
  return [...new Set(missed)];
}

/** `n1 500 ms fast`: how far a node's clock is off. */
export function clockText(node: string, offsetMs: number): string {
  return `${node} ${formatMs(Math.abs(offsetMs))} ${offsetMs < 0 ? 'slow' : 'fast'}`;
}

const MAELSTROM_FAULTS = ['partition', 'kill', 'pause'];
const STATE_IN_MEMORY =
  'a killed node starts again with the same arguments, and keeps only what it has written to a disk or a service';
const NO_LEADER =
  'leader faults hit random nodes because no leader was detected; detection needs messages such as append_entries with a term';

/** The property that is limited if a requested fault did not begin and end under load. */
export const FAULTS_RULE = 'every fault is exercised';

const MORE_LOAD =
  'to exercise every fault, raise --time-limit, --rate or the rate of the fault; a partition needs two nodes';

/** The verdict with `--rate 0` where there are no final reads. */
const WITHOUT_LOAD = held('no node fails', {
  kind: 'fair',
  mark: 'VALID',
  text: 'the nodes kept running, and --rate 0 sends no operation',
});

const FAILURES = {
  start: 'a node did not start',
  crash: 'a node crashed',
  protocol: 'the protocol was violated',
  progress: 'a node did not recover, or did not reply',
  'not-converged': 'the nodes did not converge',
  workload: 'the program does not support this workload',
  'no-success': 'one kind of operation never succeeded',
} as const;

/**
 * Completes the verdict on a history: adds the failures of nodes, and whether enough operations were served.
 * @param ofProperties the judgements of a protocol's own properties
 * @param servedShare the share of operations that were served; null if there were none
 * @param availability the least share of operations that must be served; null for none
 */
export function checkRun(
  run: ProcessRun,
  verdict: HistoryVerdict,
  ofProperties: readonly Judgement[],
  servedShare: number | null,
  interrupted: boolean,
  availability: number | null,
): { readonly verdict: HistoryVerdict; readonly judgements: readonly Judgement[] } {
  const { findings, load, options } = run;
  const { nemesis, program } = options;
  const share = servedShare ?? 0;
  const isTooLittle = availability !== null && share < availability && options.rate > 0;
  const served = `${formatShare(share)} of the operations were served`;
  const isWithoutLoad = options.rate === 0 && !options.workload.settles && verdict.valid !== false;
  const kinds = [...new Set(findings.kept.map(({ kind }) => FAILURES[kind]))];
  const more = findings.count - findings.kept.length;
  const missed = notExercised(run);
  const aimed = nemesis.some(({ parameter }) => parameter === 'leader');
  const beyond = nemesis.map(({ fault }) => fault).filter((fault) => !MAELSTROM_FAULTS.includes(fault));
  const isKilledWithoutDirectory =
    options.durableArgs === null && run.faults.some(({ fault }) => fault.startsWith('kill'));
  const hasServed = share > 0 || options.rate === 0 || options.workload.script;
  const judgements = [
    ...ofProperties,
    ...(isWithoutLoad ? [WITHOUT_LOAD] : judgeHistory(verdict)),
    ...run.judgements,
    ...(hasServed ? [] : [unjudged('availability', 'no operation', 'no operation was served under load')]),
    ...missed.map((text) => limited(FAULTS_RULE, 'sample', text)),
    ...(isTooLittle ? [violated('availability', `${served}, less than --availability`)] : []),
    ...(kinds.length > 0 ? [violated('no node fails', kinds.join(', '))] : []),
  ].filter(({ status }) => !interrupted || status !== 'unjudged');
  if (interrupted) judgements.push(unjudged('the run', 'bound', 'interrupted before the end'));
  const concluded = withConclusion(verdict, judgements);
  const { valid } = concluded;
  const isPartial = valid === true && missed.length > 0;
  const completed = {
    ...concluded,
    anomalies: [
      ...findings.kept.map((finding) => ({
        type: finding.kind,
        node: finding.node,
        timeMs: finding.timeMs,
        text: describeFinding(finding),
      })),
      ...verdict.anomalies,
      ...(isTooLittle
        ? [{ type: 'availability', text: `${served}; --availability requires ${formatShare(availability)}.` }]
        : []),
    ],
    notes: [
      ...(isPartial ? [MORE_LOAD] : []),
      ...(aimed && run.faults.length > 0 && run.leaders.seen.length === 0 ? [NO_LEADER] : []),
      ...(more > 0 ? [`${more} more findings like these`] : []),
      ...findings.notes,
      ...run.loadNotes,
      ...(valid !== true && load !== null && !program.isOurs && beyond.length > 0
        ? [`this run had faults that Maelstrom does not inject: ${beyond.join(', ')}`]
        : []),
      ...(valid === false && isKilledWithoutDirectory ? [STATE_IN_MEMORY] : []),
      ...(verdict.notes ?? []),
    ],
  };
  return { verdict: completed, judgements };
}

/** All results of a run. Times are milliseconds since the run began, latencies milliseconds. */
export function resultsOf({ source, summary, judgements }: Reported, interrupted: boolean) {
  const { workload, mode, seed, nodes, verdict, leaderships, faults, recoveryMs, load } = source;
  const { valid, anomalies, notes = [], headlines, details } = verdict;
  return {
    /** false: something is wrong. unknown: nothing is known to be wrong, but not everything could be checked. */
    valid,
    workload,
    mode,
    seed,
    /** The command that repeats the run. */
    command: source.command,
    nodes,
    interrupted,
    /** The results of all checks, one line each; the last one is decisive. */
    headlines: headlines.map((one) => headlineText(one)),
    /** What was only sampled, or not checked at all. */
    unchecked: verdict.unchecked ?? [],
    /** For each property, whether it was checked, and if not, why. */
    judgements,
    /** What is wrong: the first few problems of each type. */
    anomalies,
    notes,
    /** The requested faults that did not begin and end under load. */
    notExercised: source.notExercised ?? [],
    ...summary,
    leaderships,
    faults,
    recoveryMs,
    load,
    /** The results of the workload's checkers. */
    ...details,
  };
}
