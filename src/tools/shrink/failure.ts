import { max, min } from 'd3-array';
import type { Diagnosis } from '../../core/trace/format.ts';
import { roundTime } from '../../core/trace/tracer.ts';
import { formatSeconds } from '../../core/util/format.ts';
import { describeOperation } from '../histories/explanation.ts';
import type { Contradiction, HistoryEvent, RecordedOperation } from '../histories/index.ts';
import { originOf } from '../histories/problems.ts';
import { simulatedNodes } from '../simulator/options.ts';
import type { RunResult, SimulatedRun } from '../simulator/run.ts';
import { type Row, stepText } from '../steps/print.ts';
import { hasFinalReads, type Workload } from '../workloads/workload.ts';

/** What a failed run has violated. */

const MAX_OPERATIONS = 12;

/** Whether the failure is a finding about the whole run, and not an error that has ended it. */
export function isFromHistory({ cause }: RunResult): boolean {
  return cause?.kind === 'anomaly';
}

/** Equal for two runs that violate the same property, whichever nodes and values they name; null for a run that passes. */
export function kindOfFailure({ cause }: RunResult): string | null {
  if (cause === null) return null;
  // A replay draws other bursts, so a busy node may lose a request of another type.
  if (cause.kind === 'missing-reply') return cause.kind;
  // The checker of echo reports a missing reply itself, but only in a run without faults.
  if (cause.kind === 'anomaly' && cause.type === 'missing-echo') return 'missing-reply';
  return Object.values(cause).join(' ');
}

/** When the history had all operations that show the failure; infinite if it is not a failure of the history. */
export function findEvidentMs(result: RunResult, workload: Workload): number {
  return isFromHistory(result) ? findCompleteMs(result, workload) : Number.POSITIVE_INFINITY;
}

type Judged = Pick<RunResult, 'history' | 'verdict'>;

/** The end of the operations that contradict each other, or else of the whole history. */
function findCompleteMs(result: Judged, workload: Workload): number {
  const named = hasFinalReads(workload) ? undefined : result.verdict.contradictions[0]?.operations;
  const events = named?.map(({ invocation, completion }) => completion ?? invocation) ?? result.history;
  return (
    max(events, ({ process, timeMs }) => (process === 'nemesis' ? null : timeMs)) ?? Number.POSITIVE_INFINITY
  );
}

/**
 * The time of the reply that completes a contradiction. A timeout says nothing, and neither does the late "ok" of a
 * write whose value was read before.
 */
function findContradictedMs(result: Judged, workload: Workload): number {
  const [contradiction] = result.verdict.contradictions;
  if (contradiction === undefined || hasFinalReads(workload)) return findCompleteMs(result, workload);
  const { operations, culprits } = contradiction;
  const timesMs = operations.map((operation) => {
    const { f, outcome, invocation, completion } = operation;
    const isBystander =
      f === 'write' && outcome === 'ok' && culprits.length > 0 && !culprits.includes(operation);
    return (outcome === 'info' || isBystander ? invocation : completion!).timeMs;
  });
  return max(timesMs) ?? Number.POSITIVE_INFINITY;
}

/** When a finished run had shown its failure. */
export function findFailedMs({ workload, schedule }: SimulatedRun<object>, result: RunResult): number {
  return isFromHistory(result)
    ? Math.min(findContradictedMs(result, workload), schedule.nowMs)
    : schedule.nowMs;
}

/** The invocation of the request that never got its reply, if that is the failure. */
export function findForgotten({ cause, history }: RunResult): HistoryEvent | undefined {
  if (cause?.kind !== 'missing-reply') return undefined;
  const { client: waiting, beganMs = Number.POSITIVE_INFINITY } = cause.call;
  return history.findLast(
    ({ type, client, timeMs }) => type === 'invoke' && client === waiting && timeMs <= beganMs,
  );
}

/** The violated rule and how it was violated, with the nodes, the steps and the operations involved. */
export function createDiagnosis(result: RunResult, rows: readonly Row[], failedMs: number): Diagnosis {
  const names = simulatedNodes(result.options);
  const failure = result.failure!;
  const contradiction = isFromHistory(result) ? result.verdict.contradictions[0] : undefined;
  const sentences = contradiction === undefined ? failure.split(/\. (.*)/s, 2) : [failure];
  if (contradiction !== undefined && !failure.includes(contradiction.title))
    sentences.push(contradiction.title);
  const summary = sentences.map((sentence) => sentence.replace(/\.?$/, '.'));
  return {
    summary,
    nodes: [...new Set(summary.join(' ').match(/\bn\d+\b/g))].filter((name) => names.includes(name)),
    index: null,
    t: roundTime(failedMs),
    steps: rows.map((row) => ({ t: roundTime(row.timeMs!), text: stepText(row, ' · ') })),
    ...(contradiction && { operations: describeOperations(contradiction) }),
  };
}

/**
 * The diagnosis of a run with real processes, at the first of its failures. It has no steps.
 * @param timesMs when other failures were seen, and when the run ended
 */
export function diagnoseRealRun(
  line: string,
  judged: Judged,
  workload: Workload,
  timesMs: readonly (number | undefined)[],
): Diagnosis {
  const { anomalies, contradictions } = judged.verdict;
  const contradictedMs = contradictions.length === 0 ? undefined : findContradictedMs(judged, workload);
  const firstMs = min([...timesMs, ...anomalies.map(({ timeMs }) => timeMs), contradictedMs], (ms) => ms)!;
  const summary = [
    line,
    ...contradictions.slice(0, 1).flatMap(({ title }) => (line.includes(title) ? [] : `${title}.`)),
  ];
  return {
    summary,
    nodes: anomalies.flatMap(({ node }) => node ?? []).slice(0, 1),
    index: null,
    t: roundTime(firstMs),
    steps: [],
  };
}

/** One line for each operation, with the reason why it must precede the next one if they form a cycle. */
function describeOperations({ operations, culprits, labels, remarks, cycle }: Contradiction): string[] {
  const lines = operations.map((operation, i) => {
    const when = describeTimes(operation);
    const text =
      labels === undefined
        ? describeOperation(operation, when)
        : `${labels[i]}  (${originOf(operation, when)})`;
    const remark = cycle?.[i]?.reason ?? remarks?.[i];
    return remark === undefined ? text : `${text}: ${remark}`;
  });
  const shown = lines.filter(
    (_, i) => i >= lines.length - MAX_OPERATIONS || culprits.includes(operations[i]!),
  );
  return shown.length < lines.length ? [`… ${lines.length - shown.length} earlier`, ...shown] : lines;
}

/** The times of an operation, in the format of the steps. */
function describeTimes({ invocation, completion, outcome }: RecordedOperation): string {
  const from = formatSeconds(invocation.timeMs, 3);
  return outcome === 'info' ? `from ${from}` : `${from} to ${formatSeconds(completion!.timeMs, 3)}`;
}
