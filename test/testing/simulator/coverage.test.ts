import { describe, expect, it } from 'vitest';
import { formatNemesis, readNemesis } from '../../../src/testing/faults/grammar.ts';
import { GuidedSeeds } from '../../../src/testing/simulator/coverage.ts';
import { CALM, drawOptions, type SimulationOptions } from '../../../src/testing/simulator/options.ts';

const AHEAD = 8;
const RUNS = 200;

/** Every tenth seed has a fault. */
const optionsOf = (seed: number): SimulationOptions => ({
  ...drawOptions(seed),
  ...CALM,
  nodes: 3,
  checkpointEntries: 5,
  nemesis: readNemesis(seed % 10 === 0 ? 'pause@1' : 'loss:0.1'),
});

/** What the runs reach: those with the fault always something new. */
function reachedBy(options: SimulationOptions, index: number): readonly string[] {
  return formatNemesis(options.nemesis) === 'pause@1' ? ['common', `rare ${index}`] : ['common'];
}

/** @param lag how many runs are in progress at the same time */
function choose(lag: number): number[] {
  const seeds = new GuidedSeeds(1000, AHEAD, optionsOf);
  const chosen: number[] = [];
  for (let index = 0; index < RUNS; index += 1) {
    if (index >= lag) seeds.learn(index - lag, reachedBy(seeds.optionsOf(index - lag), index - lag));
    chosen.push(seeds.optionsOf(index).seed);
  }
  return chosen;
}

describe('the seeds of many runs', () => {
  it('begin with the first seed, never repeat, and do not depend on how many runs are in progress', () => {
    const chosen = choose(1);
    expect(chosen.slice(0, AHEAD)).toEqual([1000, 1001, 1002, 1003, 1004, 1005, 1006, 1007]);
    expect(new Set(chosen).size).toBe(RUNS);
    expect(choose(AHEAD)).toEqual(chosen);
  });

  it('prefer the faults that reach rarely covered states', () => {
    const rare = choose(1).filter((seed) => seed % 10 === 0);
    // One seed in ten has the fault, and there are four candidates for each run.
    expect(rare.length).toBeGreaterThan(RUNS * 0.25);
  });
});
