import { greatest, group, pairs, sum } from 'd3-array';
import { formatMs, formatNumber, formatShare } from '../../core/util/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import { FAULTS } from '../faults/index.ts';
import { hasDefiniteResult, type Period } from '../histories/history.ts';
import { operations } from '../histories/index.ts';
import { type Percentiles, percentilesOf } from '../util/percentiles.ts';
import type { Figure } from '../workloads/workload.ts';
import { serviceOf } from './availability.ts';
import type { RunSource } from './source.ts';

/** The figures of a run. The terminal, `results.json` and the report show the same ones. */
export type RunSummary = {
  /** The operations during the load, without the final reads. */
  readonly operations: {
    readonly all: Counts;
    readonly byType: { readonly [f: string]: Counts };
    /** How often each error was the reason of a failure or an unknown outcome, the most frequent first. */
    readonly errors: { readonly [error: string]: number };
  };
  /** The share of served operations, from 0 to 1; null when there were no operations. */
  readonly servedShare: number | null;
  readonly servedPerSecond: number;
  /** Availability: the fraction of windows with a served operation, among those with any operations. */
  readonly timeWithService: number | null;
  /** The longest period in which no operation was served. */
  readonly longestGap: { readonly fromMs: number; readonly lengthMs: number };
  /** The share of the load in which a majority was running and connected; null when it is not known. */
  readonly majorityShare: number | null;
  readonly messages: {
    readonly total: number;
    /** The number of messages during the load for each served operation, unless the workload counts otherwise. */
    readonly perOperation: number | null;
    readonly lost: number;
    readonly byType: { readonly [type: string]: number };
  };
};

/** The fields of an operation that the counts need. */
export type Sample = {
  readonly f: string;
  readonly type: 'ok' | 'fail' | 'info';
  /** The operation succeeded, or the register refused it. */
  readonly served: boolean;
  readonly beganMs: number;
  readonly latencyMs: number;
  readonly error?: string;
};

export type Counts = {
  readonly total: number;
  readonly ok: number;
  /** The register refused the operation: a cas on another value or on a missing key. These count as served. */
  readonly refused: number;
  /** Operations that did not happen, and never will. */
  readonly fail: number;
  /** Operations of unknown outcome. */
  readonly info: number;
  /** The latency of served operations (ok and refused). */
  readonly latencyMs: Percentiles | null;
};

/** @throws HistoryError if the events of the run are not a valid history */
export function summaryOf(source: RunSource): RunSummary {
  const { history, nodes, faults, cuts, leaderships, messages, lostMessages } = source;
  const endMs = endOf(source);
  const load = source.load ?? { fromMs: 0, toMs: 0 };
  const lengthMs = load.toMs - load.fromMs;
  const samples = operations(history, false).flatMap(({ f, outcome, invocation, completion }): Sample[] => {
    const beganMs = invocation.timeMs;
    if (beganMs > load.toMs) return [];
    const latencyMs = (completion?.timeMs ?? endMs) - beganMs;
    const error = completion?.error;
    const served = completion !== undefined && hasDefiniteResult(completion);
    return [{ f, type: outcome, served, beganMs, latencyMs, ...(error === undefined ? {} : { error }) }];
  });
  const all = countsOf(samples);
  const served = all.ok + all.refused;
  const asked = samples.map((one) => ({ ...one, endedMs: one.beganMs + one.latencyMs }));
  const byType = [...group(samples, ({ f }) => f)].sort(([a], [b]) => (a < b ? -1 : 1));
  const { widthMs, counts } = messages;
  const inLoad = sum(counts.values(), (some) =>
    sum(some.slice(Math.floor(load.fromMs / widthMs), Math.ceil(load.toMs / widthMs))),
  );
  return {
    operations: {
      all,
      byType: Object.fromEntries(byType.map(([f, some]) => [f, countsOf(some)])),
      errors: Object.fromEntries(
        tally(samples.flatMap(({ f, error }) => (error === undefined ? [] : [`${f}: ${error}`]))),
      ),
    },
    servedShare: all.total === 0 ? null : served / all.total,
    servedPerSecond: lengthMs === 0 ? 0 : (served / lengthMs) * 1000,
    timeWithService: serviceOf(asked, [], endMs, load).rows[0]?.share ?? null,
    longestGap: longestGap(samples, load),
    majorityShare: leaderships.length === 0 ? null : majorityShare(nodes, faults, cuts, load),
    messages: {
      total: sum(counts.values(), (some) => sum(some)),
      perOperation: source.verdict.messagesPerOperation ?? (served === 0 ? null : inLoad / served),
      lost: lostMessages,
      byType: Object.fromEntries([...counts].map(([type, some]) => [type, sum(some)]).sort()),
    },
  };
}

/**
 * The figures of a run as texts, those of the workload first. A name that begins with spaces belongs to the row above.
 */
export function rowsOf(
  { verdict, faults, leaderships, recoveryMs, settleMs }: RunSource,
  summary: RunSummary,
): Figure[] {
  const { longestGap, messages } = summary;
  const share = (value: number | null): string => (value === null ? '-' : formatShare(value));
  const latency = summary.operations.all.latencyMs;
  const kinds = tally(faults.map(({ fault }) => fault)).map(([fault, count]) => `${fault} ${count}`);
  const last = leaderships.at(-1);
  const rows: (Figure | null)[] = [
    ...verdict.figures,
    ['operations served', share(summary.servedShare)],
    ['  throughput', `${formatNumber(summary.servedPerSecond)} ops/s`],
    ['availability, as a share of time', share(summary.timeWithService)],
    ['  longest gap', `${formatMs(longestGap.lengthMs)}, starting at ${formatMs(longestGap.fromMs)}`],
    ['median latency', latency === null ? '-' : formatMs(latency.p50)],
    ['  p99', latency === null ? '-' : formatMs(latency.p99)],
    ['messages between nodes', formatNumber(messages.total)],
    ['  per operation', messages.perOperation === null ? '-' : formatNumber(messages.perOperation)],
    ['  lost', formatNumber(messages.lost)],
    last === undefined ? null : ['leaders elected', formatNumber(leaderships.length)],
    last === undefined ? null : ['  last leader', `${last.node}, term ${last.term}`],
    ['faults', formatNumber(faults.length)],
    faults.length === 0 ? null : ['  by kind', kinds.join(', ')],
    faults.length === 0 || recoveryMs === null ? null : ['  recovery time', formatMs(recoveryMs)],
    settleMs === undefined ? null : ['settle time before the final reads', formatMs(settleMs)],
  ];
  return rows.filter((row) => row !== null);
}

/** The outcomes and latencies of each type of operation, as the cells of a table. The first row has the headings. */
export function operationRowsOf({ operations: { byType, all } }: RunSummary): string[][] {
  const row = (name: string, { total, ok, refused, fail, info, latencyMs }: Counts): string[] => [
    name,
    ...[total, ok, refused, fail, info].map(formatNumber),
    ...(latencyMs === null
      ? ['-', '-', '-', '-']
      : [latencyMs.p50, latencyMs.p95, latencyMs.p99, latencyMs.max].map(formatMs)),
  ];
  return [
    ['operation', 'total', 'ok', 'refused', 'failed', 'unknown', 'p50', 'p95', 'p99', 'max'],
    ...Object.entries(byType).map(([f, counts]) => row(f, counts)),
    row('all', all),
  ];
}

/** The errors of operations that were not served, the most frequent first. */
export function errorsOf({ operations: { errors } }: RunSummary): [error: string, count: number][] {
  return Object.entries(errors).filter(
    ([error]) => !/: (key-does-not-exist|precondition-failed)$/.test(error),
  );
}

/** How often each text occurs, the most frequent first. */
function tally(texts: readonly string[]): [text: string, count: number][] {
  return [...group(texts, (text) => text)]
    .map(([text, same]): [string, number] => [text, same.length])
    .sort(([, a], [, b]) => b - a);
}

/** The time of the last known event of a run. */
export function endOf({ history, load, leaderships }: RunSource): number {
  return Math.max(1, history.at(-1)?.timeMs ?? 0, load?.toMs ?? 0, leaderships.at(-1)?.timeMs ?? 0);
}

export function countsOf(samples: readonly Sample[]): Counts {
  const served = samples.filter((sample) => sample.served);
  const ok = samples.filter((sample) => sample.type === 'ok').length;
  const info = samples.filter((sample) => sample.type === 'info').length;
  return {
    total: samples.length,
    ok,
    refused: served.length - ok,
    fail: samples.length - served.length - info,
    info,
    latencyMs: percentilesOf(served.map((sample) => sample.latencyMs)),
  };
}

function longestGap(samples: readonly Sample[], { fromMs, toMs }: Period): RunSummary['longestGap'] {
  const ends = samples
    .flatMap(({ served, beganMs, latencyMs }) => (served ? [beganMs + latencyMs] : []))
    .filter((endMs) => endMs > fromMs && endMs < toMs)
    .sort((a, b) => a - b);
  const gaps = pairs([fromMs, ...ends, toMs], (from, to) => ({ fromMs: from, lengthMs: to - from }));
  return greatest(gaps, ({ lengthMs }) => lengthMs) ?? { fromMs, lengthMs: 0 };
}

/**
 * The share of a period in which some node was running and connected to a majority. Without a majority, no cluster
 * can serve linearizable operations.
 * @returns from 0 to 1; null when the period is empty, or the members changed during it
 */
export function majorityShare(
  nodes: readonly string[],
  faults: readonly FaultBand[],
  cuts: RunSource['cuts'],
  { fromMs, toMs }: Period,
): number | null {
  if (toMs <= fromMs || faults.some(({ fault }) => fault === 'membership' || fault === 'removed-member'))
    return null;
  const stopping = FAULTS.filter(({ stops }) => stops !== undefined).map(({ name }) => name);
  const stops = faults.filter(({ fault }) => stopping.includes(fault));
  const edges = [...stops, ...cuts].flatMap((period) => [period.fromMs, period.toMs ?? toMs]);
  const moments = [fromMs, ...edges.filter((ms) => ms > fromMs && ms < toMs), toMs].sort((a, b) => a - b);
  const withMajority = pairs(moments).filter(([ms]) => {
    const isPresent = (period: { readonly fromMs: number; readonly toMs: number | null }): boolean =>
      period.fromMs <= ms && (period.toMs ?? toMs) > ms;
    const stopped = stops.filter(isPresent).flatMap((fault) => fault.nodes);
    const cut = new Set(
      cuts.filter(isPresent).flatMap(({ src, dest }) => [`${src} ${dest}`, `${dest} ${src}`]),
    );
    const running = nodes.filter((node) => !stopped.includes(node));
    return running.some(
      (node) => running.filter((other) => !cut.has(`${node} ${other}`)).length > nodes.length / 2,
    );
  });
  return Math.min(1, sum(withMajority, ([from, to]) => to - from) / (toMs - fromMs));
}
