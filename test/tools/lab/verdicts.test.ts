import { describe, expect, it } from 'vitest';
import type { LabOptions, StrategyOutcome } from '../../../src/tools/lab/experiments/experiment.ts';
import { gapOf } from '../../../src/tools/lab/experiments/schedules.ts';
import { runLab, surprises } from '../../../src/tools/lab/lab.ts';
import { STRATEGIES } from '../../../src/tools/lab/strategies/index.ts';
import { MORE, soakOnly } from '../../support/more.ts';

/** All experiments except the two slow ones, which `commit-wait.test.ts` and `metadata.test.ts` cover. */
const QUICK = ['skew-loss', 'causal-skew', 'backward-step', 'tombstone', 'siblings', 'amnesia'];
const TIMELESS = ['siblings', 'amnesia'];

function options(some: Partial<LabOptions>): LabOptions {
  return { strategies: STRATEGIES, skewMs: 500, nodes: 3, seed: 1, ...some };
}

function outcome(experiment: string, strategy: string, some: Partial<LabOptions>): StrategyOutcome {
  const strategies = STRATEGIES.filter(({ name }) => name === strategy);
  const { found } = runLab(options({ ...some, strategies }), [experiment]);
  const verdict = found[0]?.finding.verdicts[0];
  if (verdict === undefined) throw new Error(`${experiment} has no verdict on ${strategy}`);
  return verdict.outcome;
}

describe('the verdicts', () => {
  it.each(Array.from({ length: MORE }, (_, i) => i + 1))('match the theory, seed %i', (seed) => {
    for (const nodes of [2, 5, ...soakOnly(3, 9)]) {
      for (const skewMs of [0, 1, 40, 500, 20_000]) {
        // Two of the experiments do not use skewed clocks.
        const names = skewMs === 500 ? QUICK : QUICK.filter((name) => !TIMELESS.includes(name));
        const found = surprises(runLab(options({ seed, nodes, skewMs }), names));
        expect(found, `actorum lab --seed ${seed} --nodes ${nodes} --skew-ms ${skewMs}`).toEqual([]);
      }
    }
  });

  it('match the theory for an ε below and above the skew', () => {
    const strategies = STRATEGIES.filter(({ name }) => name === 'commit-wait');
    for (const epsilonMs of [7, 5000, ...soakOnly(0, 499, 3_600_000)]) {
      expect(surprises(runLab(options({ strategies, epsilonMs }))), `ε ${epsilonMs}`).toEqual([]);
    }
  });

  it('show no lost write if the clocks are right', () => {
    for (const experiment of ['skew-loss', 'causal-skew', 'backward-step']) {
      for (let seed = 1; seed <= 20; seed += 1) {
        expect(outcome(experiment, 'wall', { skewMs: 0, seed })).not.toBe('lost');
      }
    }
  });

  it('change exactly when the skew exceeds the time between the writes', () => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const gapMs = gapOf({ seed });
      for (const experiment of ['skew-loss', 'causal-skew', 'backward-step']) {
        expect(outcome(experiment, 'wall', { skewMs: gapMs - 1, seed })).not.toBe('lost');
        expect(outcome(experiment, 'wall', { skewMs: gapMs + 1, seed })).toBe('lost');
        // If the two are equal, the timestamps are equal, and either write may win.
        expect(surprises(runLab(options({ skewMs: gapMs, seed }), [experiment]))).toEqual([]);
      }
      expect(outcome('skew-loss', 'dotted', { skewMs: gapMs + 1, seed })).toBe('siblings');
    }
  });

  it('exist for every strategy in every experiment, so a new strategy must define its own', () => {
    const { found } = runLab(options({}), QUICK);
    for (const { experiment, finding } of found) {
      const answered = new Set(finding.verdicts.map(({ strategy }) => strategy));
      for (const { name } of STRATEGIES) expect(answered, experiment.name).toContain(name);
    }
  });
});
