import { describe, expect, it } from 'vitest';
import { MORE, SOAK } from '../../../support/more.ts';
import { compareLiveness, compareSafety } from './differential.ts';
import { generateProtocol, listFeatures, VARIANTS } from './random-protocol.ts';

/** These are small enough for the reference. The high ones are the first that notice some bugs in scripts/mutants.list.ts. */
const SAFETY_SEEDS = {
  plain: [0, 1, 2, 21, 66, 74, 139, 240],
  within: [0, 1, 58],
  synchronous: [0, 1, 13],
  losses: [0, 1, 20],
  'crash of a sender': [1, 22, 27],
  'all features': [1, 15, 33, 36, 42, 46, 51, 60, 64],
  roles: [2, 7, 10, 13],
  'client charts': [0, 2, 3, 10, 11, 23, 26],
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

it('the seeds have each feature together with every other, unless the two exclude each other', () => {
  const drawn = SAFETY_SEEDS['all features'].map(
    (seed) => new Map(Object.entries(listFeatures(generateProtocol(seed, 'all features')))),
  );
  const names = [...(drawn[0]?.keys() ?? [])].sort();
  const missing = names.flatMap((one, index) =>
    names
      .slice(index + 1)
      .flatMap((other) => (drawn.some((has) => has.get(one) && has.get(other)) ? [] : `${one} ${other}`)),
  );
  expect(missing).toEqual(['crashRecovery crashStop', 'duplicating ordered', 'duplicating synchronous']);
});
