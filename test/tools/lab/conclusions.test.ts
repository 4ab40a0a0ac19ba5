import { expect, it } from 'vitest';
import type { LabOptions } from '../../../src/tools/lab/experiments/experiment.ts';
import { ALL_VECTORS } from '../../../src/tools/lab/experiments/experiment.ts';
import { gapOf } from '../../../src/tools/lab/experiments/schedules.ts';
import { runLab, surprises } from '../../../src/tools/lab/lab.ts';
import { page } from '../../../src/tools/lab/report/page.ts';
import { STRATEGIES } from '../../../src/tools/lab/strategies/index.ts';
import { printed } from '../../../src/tools/lab/terminal.ts';
import { soakOnly } from '../../support/more.ts';

const GAP_MS = gapOf({ seed: 1 });
const SKEWED = ['skew-loss', 'causal-skew', 'backward-step'];

/** @param strategies their names, separated by commas; all if empty */
function run(experiments: readonly string[], strategies: string, options: Partial<LabOptions> = {}) {
  const chosen = STRATEGIES.filter(({ name }) => strategies === '' || strategies.split(',').includes(name));
  return runLab({ strategies: chosen, skewMs: 500, nodes: 3, seed: 1, ...options }, experiments);
}

function conclude(experiment: string, strategies: string, options: Partial<LabOptions> = {}): string {
  return run([experiment], strategies, options).found[0]!.finding.conclusions.join(' ');
}

it.each([0, GAP_MS - 1, GAP_MS, GAP_MS + 1])(
  'blames the clock only if its error exceeds the gap: %i ms',
  (skewMs) => {
    const results = run(SKEWED, '', { skewMs });
    for (const text of [printed(results, false).replaceAll('\n', ' '), page(results)]) {
      expect(text.includes('fastest clock')).toBe(skewMs > GAP_MS);
      expect(text.includes('the later write has the highest timestamp')).toBe(skewMs < GAP_MS);
      expect(text.includes('timestamps are tied')).toBe(skewMs === GAP_MS);
      expect(/ms fast|fast clock/.test(text)).toBe(skewMs > 0);
    }
  },
);

it('explains the outcome of each strategy, and says nothing about the others', () => {
  const keywords = {
    lamport: /Lamport/,
    hybrid: /hybrid/i,
    wall: /wall clock/i,
    'commit-wait': /commit-wait/i,
  };
  const experiments = [...SKEWED, 'tombstone', 'amnesia', ...soakOnly('siblings')];
  for (const { name } of STRATEGIES) {
    for (const options of [
      { skewMs: 0 },
      { skewMs: GAP_MS },
      { epsilonMs: 0 },
      { skewMs: 3_600_000, seed: 2 },
    ]) {
      const results = run(experiments, name, options);
      expect(surprises(results)).toEqual([]);
      for (const { experiment, finding } of results.found) {
        const text = finding.conclusions.join(' ');
        const where = `${experiment.name}, ${name}, ${JSON.stringify(options)}`;
        expect(text, where).not.toBe('');
        for (const [other, keyword] of Object.entries(keywords))
          if (other !== name) expect(text, where).not.toMatch(keyword);
        if (!ALL_VECTORS.includes(name)) expect(text, where).not.toMatch(/vector/i);
      }
    }
  }
});

it('names the client whose write a Lamport clock has kept', () => {
  const winners = [1, 2, 3, 4, 5, 6].map((seed) => {
    const { stories, conclusions } = run(['skew-loss'], 'lamport', { seed }).found[0]!.finding;
    const winner = stories[0]!.shown.n1![0]!.id === 'w1' ? 'Alice' : 'Bob';
    expect(conclusions.join(' ')).toContain(`here for ${winner}`);
    return winner;
  });
  expect(new Set(winners).size).toBe(2);
});

it('claims external consistency only if the clocks are within ε', () => {
  expect(conclude('commit-wait', 'commit-wait', { skewMs: 5, epsilonMs: 7 })).toContain(
    'external consistency',
  );
  expect(conclude('commit-wait', 'commit-wait', { epsilonMs: 7 })).toMatch(
    /^The clock error of 500 ms exceeds/,
  );
});

it('introduces every write that the terminal mentions', () => {
  for (const experiment of [...SKEWED, 'tombstone', 'amnesia']) {
    const results = run([experiment], '');
    const ids = new Set(printed(results, true).match(/\b[wd]\d\b/g));
    expect(ids.size).toBeGreaterThan(1);
    for (const id of ids) expect(results.found[0]!.finding.question).toContain(id);
  }
});

it('calls many lost writes missed conflicts', () => {
  expect(page(run(['metadata'], 'lamport'))).toMatch(/title="\d{3} conflicts missed[^>]*>missed conflicts</);
});

it('explains with its measurements why capped vectors take more bytes', () => {
  const { conclusions, curves } = run(['metadata'], 'client-vectors,pruned').found[0]!.finding;
  const [uncapped, capped] = curves.find(({ name }) => name === 'bytes-all')!.points.slice(-2);
  expect(conclusions.join(' ')).toMatch(
    new RegExp(
      `false siblings.* \\d{3} versions instead of \\d, and so ${(capped!.y / uncapped!.y).toFixed(1)} times`,
    ),
  );
});
