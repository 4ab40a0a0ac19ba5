import { describe, expect, it } from 'vitest';
import { MORE, SOAK } from '../../../support/more.ts';
import { compareLiveness, compareSafety } from './differential.ts';
import { generateProtocol, VARIANTS } from './random-protocol.ts';

/** The fixed seeds are the first that notice some of the bugs in scripts/mutants.list.ts. */
const SEEDS = {
  plain: [...Array(SOAK ? 20 * MORE : 6).keys(), 21, 66, 74, 139, 240],
  within: [...Array(SOAK ? 10 * MORE : 2).keys(), 58],
  synchronous: [...Array(SOAK ? 10 * MORE : 2).keys(), 13],
  losses: [...Array(SOAK ? 10 * MORE : 2).keys(), 20],
  'crash of a sender': [...Array(SOAK ? 10 * MORE : 2).keys(), 22, 27],
};

describe.each(VARIANTS)('random protocols of the variant "%s"', (variant) => {
  it.each([
    ['reach the same states as without reductions, and have minimal counterexamples', compareSafety],
    ['have the same verdict on liveness as without reductions', compareLiveness],
  ])('%s', { timeout: 300_000 * MORE }, (_, compare) => {
    const seeds = [...new Set(SEEDS[variant])];
    const compared = seeds.filter((seed) => {
      try {
        return compare(generateProtocol(seed, variant));
      } catch (error) {
        throw new Error(`seed ${seed} differs`, { cause: error });
      }
    });
    // The others are too large for the reference.
    expect(compared.length).toBeGreaterThan(seeds.length / 3);
  });
});
