import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MORE } from '../../support/more.ts';
import type { Mode } from './differential.ts';
import { runTrial, trials } from './trial.ts';

/**
 * Compares random accelerated machines with XState. `MORE=100 npx vitest run test/runtime/accelerate/properties.test.ts`
 * compares 100 times as many.
 */
describe('an accelerated machine behaves like the original one, including every call of a user function', () => {
  const MACHINES: { readonly [mode in Mode]: number } = {
    direct: 150 * MORE,
    scope: 150 * MORE,
    actor: 100 * MORE,
  };
  for (const mode of ['direct', 'scope', 'actor'] as const) {
    it(
      `in the mode ${mode}`,
      () => {
        let steps = 0;
        fc.assert(
          fc.property(trials, (trial) => {
            steps += runTrial(trial, mode);
          }),
          { seed: 8, numRuns: MACHINES[mode] },
        );
        expect(steps).toBeGreaterThan(5 * MACHINES[mode]);
      },
      120_000 * MORE,
    );
  }
});
