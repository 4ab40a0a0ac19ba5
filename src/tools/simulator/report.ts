import { isKeyValue } from '../../../machines/workloads.ts';
import type { Diagnosis } from '../../core/trace/format.ts';
import { counted, formatMs, formatNumber, formatPairs } from '../../core/util/format.ts';
import { formatNemesis } from '../faults/grammar.ts';
import type { HistoryEvent } from '../histories/history.ts';
import type { RunSource } from '../report/source.ts';
import { formatSection, formatSteps, type Row } from '../steps/print.ts';
import { conclude, violated } from '../workloads/verdict.ts';
import { drawProtocolOptions, replayCommand, type SimulationOptions, simulatedNodes } from './options.ts';
import type { RunResult } from './run.ts';

/** Describes what is simulated, in the first line about a run. */
export function describeOptions(options: SimulationOptions): string {
  const { seed, workload, mode, nodes, seconds, opsPerSecond, concurrency, keys, nemesis } = options;
  const clients = counted(concurrency, 'client') + (hasKeys(options) ? ` on ${counted(keys, 'key')}` : '');
  const name =
    options.actors ??
    options.protocol?.file ??
    (workload === 'lww-kv' ? `${workload} in mode ${mode}` : workload);
  const load = isScripted(options) ? 'its own requests' : `${clients}, ${formatNumber(opsPerSecond)} ops/s`;
  return `seed ${seed}: ${name}, ${counted(nodes, 'node')}, ${load}, ${formatNumber(seconds)} virtual seconds, faults ${formatNemesis(nemesis)}`;
}

function isScripted({ protocol }: SimulationOptions): boolean {
  return protocol?.workload === null;
}

function hasKeys({ workload, actors }: SimulationOptions): boolean {
  return actors === undefined && isKeyValue(workload);
}

/** Describes what happened in a run, with one line for each subject. */
function describeResult({ options, stats, verdict, figures, traceHash }: RunResult): string {
  const { ok, fail, info, served, recoveryMs } = stats;
  const faults = Object.entries(stats.faults).filter(([name]) => !/-end$|^heal$|^refused$/.test(name));
  const messages = Object.values(stats.messages).reduce((sum, count) => sum + count, 0);
  const { messagesPerOperation } = verdict;
  const cost =
    messagesPerOperation === undefined ? '' : ` (${messagesPerOperation.toFixed(1)} per operation)`;
  const corrupt =
    stats.refused.length === 0
      ? ''
      : `; ${stats.refused.join(' and ')} stayed down because its disk was corrupt`;
  // The number includes the first start of each node.
  const disks = `${counted(stats.syncs, 'sync')}; no acknowledged data was missing at ${counted(stats.restarts, 'start')} of nodes${corrupt}`;
  return formatPairs([
    ['faults', faults.map(([name, count]) => `${name} ${count}`).join(', ') || 'none'],
    [
      'clients',
      `${formatNumber(served)} of ${counted(ok + fail + info, 'operation was', 'operations were')} served, ${formatNumber(ok + fail - served)} failed without effect, ${formatNumber(info)} may have been applied`,
    ],
    ...verdict.figures,
    ...figures,
    [
      'network',
      `${counted(messages, 'message')} between nodes${cost}, ${options.minDelayMs} to ${options.maxDelayMs} ms each; ${formatNumber(stats.lost)} lost, ${formatNumber(stats.duplicated)} duplicated`,
    ],
    ...(options.protocol !== undefined && stats.syncs === 0 ? [] : [['disks', disks] as const]),
    ...(stats.invariantChecks === 0
      ? []
      : [['checks', `${formatNumber(stats.invariantChecks)} invariant checks`] as const]),
    [
      'recovery',
      recoveryMs === null
        ? 'not reached'
        : `complete at every node ${formatMs(recoveryMs)} after the faults ended`,
    ],
    ['trace', `${counted(stats.events, 'event')}, hash ${traceHash}`],
  ]).join('\n');
}

/** What is printed about a run, besides the lines of `--verbose`. */
export type Wanted = {
  readonly verbose: boolean;
  /** The last lines of the trace. */
  readonly tail: boolean;
  /** One line of JSON, and nothing else. */
  readonly json: boolean;
  /** When to print the figures of the run. */
  readonly result: 'always' | 'after a failure' | 'never';
};

/** The lines about a finished run, without its verdict. After a failure, its steps must follow them. */
export function linesAbout(run: RunResult, wanted: Wanted): readonly string[] {
  const { options, failure, verdict, stats, traceHash } = run;
  if (wanted.json) {
    const about = { ...verdict.details, traceHash, options, stats, replay: replayCommand(options) };
    return [JSON.stringify({ valid: verdict.valid, failure, judgements: run.judgements, ...about })];
  }
  if (wanted.result === 'never') return [];
  const tail = wanted.tail ? run.traceTail() : [];
  if (wanted.result === 'always') return [...tail, describeResult(run)];
  return failure === null ? tail : [...tail, describeOptions(options), describeResult(run)];
}

/** A diagnosis tells a contradiction in a few operations. Other anomalies, such as those of actors, list their own events. */
export function listAnomalies({ verdict, failure }: RunResult): string[] {
  const anomalies = verdict.contradictions.length === 0 ? verdict.anomalies : [];
  return anomalies.map(({ text }) => text).filter((text) => text !== failure);
}

/** For a failed run of a protocol: what its seed has varied, and the declaration that rules it out. */
export function suggestAssumptions(options: SimulationOptions, history: readonly HistoryEvent[]): string[] {
  const { seed, protocol, nodes, movesClients } = options;
  if (protocol === undefined) return [];
  const hasExtraNode = nodes !== protocol.nodes && nodes === drawProtocolOptions(seed, protocol).nodes;
  const byClient = Map.groupBy(
    history.filter(({ type }) => type === 'invoke'),
    ({ client }) => client,
  );
  const hasMoved = byClient.values().some((own) => own.some(({ node }) => node !== own[0]!.node));
  // In every seed, the test of progress may move a client. With roles, the types of its requests do that as well.
  const isAvoidable =
    movesClients || (protocol.workload === 'model' && !protocol.stickyClients && protocol.roles.length === 1);
  return [
    ...(hasExtraNode
      ? [
          `This run has ${nodes} nodes. If the protocol relies on ${protocol.nodes}, declare nodeCount: ${protocol.nodes} in protocol().`,
        ]
      : []),
    ...(isAvoidable && hasMoved
      ? [
          'In this run, a client changes its node. If the protocol relies on each client staying with one, declare stickyClients: true in protocol().',
        ]
      : []),
  ];
}

/** The verdict on a failed run: the violated rule, and how it was violated. */
export function failureLine({ seed }: SimulationOptions, { summary }: Pick<Diagnosis, 'summary'>): string {
  const text = summary.join(' ').replace(/\s*\n\s*/g, ' ');
  // The headline of a checker may already have this mark.
  return conclude([violated('the run', `${text.replace(/^FAILED: /, '')} (seed ${seed})`)]).line;
}

/** The steps that led to a failure, and the operations that show it. @param remark is added to the title */
export function formatEvidence(
  rows: readonly Row[],
  { operations = [] }: Diagnosis,
  remark: string,
): string[] {
  const title = `The steps that led there (${remark}):`;
  return [
    rows.length === 0 ? [] : [title, ...formatSteps(rows)],
    formatSection('The operations that violate the rule:', operations),
  ].flatMap((section) => (section.length === 0 ? [] : ['', ...section]));
}

/** The commands that repeat a failure. @param flags further options that they need */
export function formatCommands(options: SimulationOptions, flags: readonly string[] = []): string[] {
  return [
    ['replay:', replayCommand(options), ...flags].join(' '),
    ['inspect:', replayCommand(options, '--inspect'), ...flags].join(' '),
  ];
}

/** The data of the run for the report. */
export function simulationSource(result: RunResult): RunSource {
  const { options, verdict, history, faults, circumstances, messages, leaderships, stats } = result;
  const { seed, seconds, concurrency, opsPerSecond, keys, minDelayMs, maxDelayMs } = options;
  return {
    ran: 'sim',
    workload: options.actors ? 'actors' : (options.protocol?.file ?? options.workload),
    mode: options.workload === 'lww-kv' ? options.mode : null,
    command: replayCommand(options),
    seed,
    nodes: simulatedNodes(options),
    facts: [
      ...(isScripted(options)
        ? []
        : ([
            ['', counted(concurrency, 'client')],
            ['', `${opsPerSecond} ops/s requested`],
          ] as const)),
      ...(hasKeys(options) ? [['', counted(keys, 'key')] as const] : []),
      ['messages take', `${minDelayMs} to ${maxDelayMs} ms`],
    ],
    load: { fromMs: 0, toMs: Math.min(seconds, stats.virtualSeconds) * 1000 },
    history,
    faults,
    cuts: circumstances.cuts,
    messages,
    lostMessages: stats.lost,
    leaderships,
    recoveryMs: stats.recoveryMs,
    verdict,
  };
}
