import type { CoverageReport } from './coverage.ts';

/** Accepted gaps in coverage, each with its reason. */
export type Reasons = { readonly [what: string]: string };

/** One chart's row in `coverageTable`. */
export type Row = {
  readonly report: CoverageReport;
  readonly paths: number;
  readonly walks: number;
  /** The accepted uncovered parts, as in `coverageFaults`. */
  readonly reasons?: Reasons;
};

/** Describes all uncovered parts of a chart. */
export function uncovered({ unentered, untaken, oneSided }: CoverageReport): string[] {
  return [
    ...unentered.map((name) => `never entered: ${name}`),
    ...untaken.map((name) => `never taken: ${name}`),
    ...oneSided,
  ];
}

/**
 * The uncovered parts without a reason, and the reasons that are no longer needed because the part is covered.
 *
 * @param reasons the reasons, by the texts that `uncovered` returns
 */
export function coverageFaults(report: CoverageReport, reasons: Reasons = {}): string[] {
  const found = uncovered(report);
  return [
    ...found.filter((what) => !Object.hasOwn(reasons, what)),
    ...Object.keys(reasons)
      .filter((what) => !found.includes(what))
      .map((what) => `is covered, so remove its reason: ${what}`),
  ];
}

/** A Markdown table with the coverage of charts, and below it all uncovered parts with their reasons. */
export function coverageTable(rows: readonly Row[]): string {
  const lines = rows.map(({ report, paths, walks }) => {
    const { chart, states, unentered, transitions, untaken, guards, oneSided, steps } = report;
    const oneSidedGuards = new Set(oneSided.map((text) => text.replace(/ is never \w+$/, ''))).size;
    const cells = [
      chart,
      share(states - unentered.length, states),
      share(transitions - untaken.length, transitions),
      share(guards - oneSidedGuards, guards),
      paths,
      walks,
      steps,
    ];
    return `| ${cells.join(' | ')} |`;
  });
  const excused = rows.flatMap(({ report, reasons = {} }) =>
    uncovered(report).map((what) => `  ${report.chart}: ${what} (${reasons[what] ?? 'no reason is given'})`),
  );
  return [
    '| chart | states | transitions | guards both ways | paths | walks | steps |',
    '|---|---:|---:|---:|---:|---:|---:|',
    ...lines,
    ...excused,
  ].join('\n');
}

function share(seen: number, all: number): string {
  return `${seen} of ${all}`;
}
