import { MUTANT_KINDS } from '../../../src/tools/paths/index.ts';
import type { ChartTests, Verdict } from './subject.ts';

/** A verdict on a mutant, compared with the list of known exceptions. */
export type MutantResult = Verdict & {
  /**
   * Why the tests need not detect the mutant: it behaves like the chart, or equally well. Null for all
   * others.
   */
  readonly reason: string | null;
  /**
   * The mutant was not detected, or it was detected although it is listed as an exception. Null if neither is
   * the case.
   */
  readonly fault: 'NOT NOTICED' | 'NOTICED, BUT LISTED' | null;
};

/**
 * Tests the mutants of each chart on all paths and random walks of its model. Each step is compared with the
 * reference.
 *
 * @param every tests only every so many-th mutant, for a sample
 * @param before is called before each mutant, to report progress
 */
export async function verdicts(
  models: readonly ChartTests[],
  {
    every = 1,
    before = () => {},
  }: { every?: number; before?: (chart: string, i: number, of: number) => void } = {},
): Promise<MutantResult[]> {
  const results: MutantResult[] = [];
  for (const model of models) {
    const mutants = model.mutants().filter((_, i) => i % every === 0);
    for (const [i, mutant] of mutants.entries()) {
      before(model.chart, i, mutants.length);
      const verdict = await mutant.check();
      const reason = model.spared[mutant.name] ?? null;
      const isNoticed = verdict.objection !== null;
      const fault =
        isNoticed === (reason === null) ? null : isNoticed ? 'NOTICED, BUT LISTED' : 'NOT NOTICED';
      results.push({ ...verdict, reason, fault });
    }
  }
  return results;
}

/** Returns the exceptions that name a mutant which no longer exists. */
export function idleReasons(models: readonly ChartTests[]): string[] {
  return models.flatMap((model) => {
    const names = new Set(model.mutants().map(({ name }) => name));
    return Object.keys(model.spared)
      .filter((name) => !names.has(name))
      .map((name) => `${model.chart}: there is no mutant "${name}"`);
  });
}

/**
 * Formats one line per chart with the number of detected mutants of each kind, followed by all mutants that
 * were not detected.
 */
export function mutantsTable(results: readonly MutantResult[]): string {
  const charts = [...new Set(results.map(({ chart }) => chart))];
  const lines = charts.map((chart) => {
    const own = results.filter((one) => one.chart === chart);
    const kinds = MUTANT_KINDS.map((kind) => noticed(own.filter((one) => one.kind === kind)));
    const spared = own.filter(({ objection, reason }) => objection === null && reason !== null).length;
    const missed = own.filter(({ fault }) => fault !== null).length;
    return `| ${[chart, ...kinds, noticed(own), spared, missed].join(' | ')} |`;
  });
  const rest = results
    .filter(({ objection, fault }) => objection === null || fault !== null)
    .map(({ chart, mutant, reason, fault }) => {
      const why = reason === null ? '' : ` (${reason})`;
      return `  ${fault ?? 'spared'}  ${chart}: ${mutant}${why}`;
    });
  return [
    `| noticed | ${MUTANT_KINDS.join(' | ')} | all | spared | wrong |`,
    `|---|${'---:|'.repeat(MUTANT_KINDS.length + 3)}`,
    ...lines,
    ...rest,
  ].join('\n');
}

function noticed(results: readonly MutantResult[]): string {
  return `${results.filter(({ objection }) => objection !== null).length} of ${results.length}`;
}
