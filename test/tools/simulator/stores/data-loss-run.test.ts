import { expect, it } from 'vitest';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { DataLossRun } from '../../../../src/tools/simulator/stores/data-loss-run.ts';
import { MORE } from '../../../support/more.ts';

function simulateSeeds(count: number, nodes: number, faults: string, more = {}) {
  const nemesis = readNemesis(faults);
  const results = Array.from({ length: count * MORE }, (_, seed) => {
    const options = { ...drawOptions(seed), nodes, seconds: 8, opsPerSecond: 20, nemesis, ...more };
    return new DataLossRun(options, () => {}, null).run();
  });
  expect(
    results.flatMap(({ options, failure }) => (failure ? `seed ${options.seed}: ${failure}` : [])),
  ).toEqual([]);
  return results.map(({ stats }) => stats);
}

it.each([
  ['entries', { checkpointEntries: 5, trailingEntries: 1000 }],
  ['a snapshot', { checkpointEntries: 2, trailingEntries: 0 }],
])('after an old disk, a node stops when %s of another history would follow its own', (_, log) => {
  const runs = simulateSeeds(8, 3, 'old-disk@0.5', log);
  expect(runs.some(({ contradictions, serving }) => contradictions > 0 && serving === 2)).toBe(true);
});

it.each([3, 5])('an empty majority of %i nodes starts no second cluster', (nodes) => {
  const runs = simulateSeeds(4, nodes, 'lost-majority@0.5');
  expect(runs.some(({ faults, serving }) => faults['lost-majority'] && serving === 0)).toBe(true);
});

it('a cluster that waits for all its members starts despite crashes and lost messages', () => {
  const runs = simulateSeeds(8, 3, 'lost-majority@0.000001,kill@3,loss:0.2,duplicate:0.2', { seconds: 3 });
  const intact = runs.filter(({ faults }) => !faults['lost-majority']);
  expect(new Set(intact.map(({ serving }) => serving))).toEqual(new Set([3]));
});
