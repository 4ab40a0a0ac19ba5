import { describe, expect, it } from 'vitest';
import { MORE, SOAK } from '../../../support/more.ts';
import { compareLiveness, compareSafety } from './differential.ts';
import { generateProtocol, VARIANTS } from './random-protocol.ts';

/** These are small enough for the reference. The high ones are the first that notice some bugs in scripts/mutants.list.ts. */
const SAFETY_SEEDS = {
  plain: [0, 1, 2, 21, 66, 74, 139, 240],
  within: [0, 1, 58],
  synchronous: [0, 1, 13],
  losses: [0, 1, 20],
  'crash of a sender': [1, 22, 27],
};
const LIVENESS_SEEDS = { ...SAFETY_SEEDS, plain: [...SAFETY_SEEDS.plain, 3, 5] };

describe.each(VARIANTS)('random protocols of the variant "%s"', { timeout: 300_000 * MORE }, (variant) => {
  describe.each([
    [
      'reach the same states as without reductions, and have minimal counterexamples',
      compareSafety,
      SAFETY_SEEDS,
    ],
    ['have the same verdict on liveness as without reductions', compareLiveness, LIVENESS_SEEDS],
  ])('%s', (_, compare, seeds) => {
    it.each(seeds[variant])('with the seed %i', (seed) => {
      expect(compare(generateProtocol(seed, variant)), 'the reference has completed').toBe(true);
    });

    if (SOAK) {
      it.for([...Array((variant === 'plain' ? 20 : 10) * MORE).keys()])(
        'with the seed %i, if it is small enough',
        (seed, { skip }) => {
          if (!compare(generateProtocol(seed, variant))) skip('too large for the reference');
        },
      );
    }
  });
});
