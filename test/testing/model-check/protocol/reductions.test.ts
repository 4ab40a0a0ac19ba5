import { describe, expect, it } from 'vitest';
import { MORE } from '../../../support/more.ts';
import { compareLiveness, compareSafety } from './differential.ts';
import { generateProtocol, VARIANTS } from './random-protocol.ts';

/** The fixed seeds are the first that notice some of the bugs in scripts/mutants.list.ts. */
const SEEDS = {
  plain: [...Array(20 * MORE + 1).keys(), 21, 66, 74, 139, 240],
  within: [...Array(5 * MORE).keys()],
  synchronous: [...Array(5 * MORE).keys()],
  losses: [...Array(5 * MORE).keys()],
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
