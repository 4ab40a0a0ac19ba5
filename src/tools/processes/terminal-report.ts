import {
  formatMs,
  formatNumber,
  formatPairs,
  formatShare,
  formatTable,
  type Style,
} from '../../core/util/format.ts';
import type { RunSource } from '../report/source.ts';
import { errorsOf, operationRowsOf, type RunSummary, rowsOf } from '../report/summary.ts';
import { conclude, formatConclusion, type Judgement, listGaps } from '../workloads/verdict.ts';
import type { Figure } from '../workloads/workload.ts';

const SHOWN_ERRORS = 6;
const SHOWN_TYPES = 4;
const REFUSED = 'refused: no such key, or the cas did not match; ';
const LEGEND = 'failed: not applied; unknown: may have been applied';
const SCOPE = '  During the load, without the later requests that test progress:';

export type Reported = {
  readonly source: RunSource;
  readonly summary: RunSummary;
  readonly judgements: readonly Judgement[];
};

/**
 * The results for a terminal, in lines; the last one is the verdict. A valid run gets only a short summary, because its
 * report has the details.
 * @param runs one, or several with the same load, printed side by side
 * @param written where the results and the report are
 */
export function reportLines(runs: readonly Reported[], written: readonly Figure[], style: Style): string[] {
  const gaps = runs.flatMap(({ source }) => listGaps(source.verdict.details));
  const conclusion = conclude(
    runs.flatMap(({ judgements }) => judgements),
    { gaps },
  );
  const loaded = runs.filter(({ source }) => source.load !== null);
  return [
    ...listSections(loaded, written, conclusion.valid === true).flatMap((lines) =>
      lines.length === 0 ? [] : ['', ...lines],
    ),
    '',
    ...runs.flatMap((run) => findingLines(run, runs.length > 1)),
    ...formatConclusion(conclusion, style),
  ];
}

function listSections(runs: readonly Reported[], written: readonly Figure[], isValid: boolean): string[][] {
  const [run, ...others] = runs;
  if (run === undefined) return [formatPairs(written)];
  if (others.length > 0) return [comparison(runs), formatPairs(written)];
  const { source, summary } = run;
  if (isValid) return [formatPairs([...source.verdict.figures, ...summarize(summary), ...written])];
  return [
    [SCOPE],
    operationLines(summary),
    formatPairs(rowsOf(source, summary)),
    errorLines(summary),
    formatPairs(written),
  ];
}

function summarize({ operations: { all }, servedShare, servedPerSecond, messages }: RunSummary): Figure[] {
  const served =
    servedShare === null
      ? ''
      : `, ${formatShare(servedShare)} served, ${formatNumber(servedPerSecond)} ops/s`;
  const latency =
    all.latencyMs === null
      ? ''
      : `; latency p50 ${formatMs(all.latencyMs.p50)}, p99 ${formatMs(all.latencyMs.p99)}`;
  const each = messages.perOperation === null ? '' : `, ${formatNumber(messages.perOperation)} per operation`;
  return [
    ['operations', `${formatNumber(all.total)}${served}${latency}`],
    ['messages', `${formatNumber(messages.total)} between nodes${each}`],
  ];
}

function operationLines(summary: RunSummary): string[] {
  const table = formatTable(operationRowsOf(summary).map(([name, ...cells]) => [`  ${name}`, ...cells]));
  return [...table, `  (${summary.operations.all.refused > 0 ? REFUSED : ''}${LEGEND})`];
}

function comparison(runs: readonly Reported[]): string[] {
  const columns = runs.map(({ source, summary }) => new Map(rowsOf(source, summary)));
  const names = [...new Set(columns.flatMap((column) => [...column.keys()]))];
  return formatTable([
    ['  mode', ...runs.map(({ source }) => source.mode ?? '')],
    ...names.map((name) => [`  ${name}`, ...columns.map((column) => column.get(name) ?? '-')]),
  ]);
}

function errorLines(summary: RunSummary): string[] {
  const errors = errorsOf(summary);
  const lines = errors.slice(0, SHOWN_ERRORS).map(([error, count]) => `  ${formatNumber(count)} × ${error}`);
  const others = errors.slice(SHOWN_ERRORS).reduce((sum, [, count]) => sum + count, 0);
  return others === 0 ? lines : [...lines, `  ${formatNumber(others)} × other errors`];
}

/** The failures of nodes, then the first anomaly of each type in full; results.json contains the others. */
function findingLines({ source }: Reported, isOneOfSeveral: boolean): string[] {
  const { anomalies, notes = [] } = source.verdict;
  const prefix = isOneOfSeveral ? `${source.mode}: ` : '';
  const ofNodes = anomalies.filter(({ node }) => node !== undefined);
  const ofHistory = anomalies.filter(({ node }) => node === undefined);
  const firsts = ofHistory
    .filter((one) => one === ofHistory.find(({ type }) => type === one.type))
    .slice(0, SHOWN_TYPES);
  const others = ofHistory.length - firsts.length;
  return [
    ...ofNodes.map(({ text }) => `${prefix}${text}`),
    ...notes.map((note) => `${prefix}${note}`),
    ...firsts.flatMap(({ text }) => [`${prefix}${text}`, '']),
    ...(others === 0 ? [] : [`results.json explains ${others} more.`, '']),
  ];
}
