import type { Experiment, LabFinding, LabOptions, StrategyVerdict } from './experiments/experiment.ts';
import { EXPERIMENTS } from './experiments/index.ts';

/** The results of all experiments, which ran with the same options. */
export type LabResults = { readonly options: LabOptions; readonly found: readonly ExperimentResult[] };

export type ExperimentResult = { readonly experiment: Experiment; readonly finding: LabFinding };

/** Whether a verdict is what theory predicts. */
export function holds({ outcome, expected }: StrategyVerdict): boolean {
  return expected.includes(outcome);
}

export function describeSurprise(verdict: StrategyVerdict): string {
  return holds(verdict) ? '' : ` (expected: ${verdict.expected.join(' or ')})`;
}

/** Describes the verdicts that theory does not predict. */
export function surprises({ found }: LabResults): string[] {
  return found.flatMap(({ experiment, finding }) =>
    finding.verdicts
      .filter((verdict) => !holds(verdict))
      .map(
        ({ strategy, outcome, expected, summary }) =>
          `${experiment.name}: ${strategy} is "${outcome}" (${summary}), expected ${expected.join(' or ') || 'nothing at all'}`,
      ),
  );
}

/**
 * Runs experiments in order.
 * @param names the experiments to run; all if empty
 * @param began called before each experiment
 */
export function runLab(
  options: LabOptions,
  names: readonly string[] = [],
  began: (experiment: Experiment) => void = () => {},
): LabResults {
  const chosen = EXPERIMENTS.filter(({ name }) => names.length === 0 || names.includes(name));
  const found = chosen.map((experiment) => {
    began(experiment);
    return { experiment, finding: experiment.run(options) };
  });
  return { options, found };
}

/** The results as plain data, for `--json` and the report. The same options give the same bytes. */
export function dataOf({ options, found }: LabResults) {
  return {
    format: 'actorum-lab',
    version: 1,
    options: { ...options, strategies: options.strategies.map(({ name }) => name) },
    experiments: found.map(({ experiment: { name, title }, finding }) => ({
      name,
      title,
      verdicts: finding.verdicts.map((verdict) => ({ ...verdict, holds: holds(verdict) })),
      stories: finding.stories.map(({ strategy, script, events, shown, converged, anomalies }) => ({
        strategy,
        script,
        events,
        shown,
        converged,
        anomalies,
      })),
      pairs: finding.pairs,
      curves: finding.curves,
    })),
  };
}
