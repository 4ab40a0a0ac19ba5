import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { MORE } from '../../../support/more.ts';
import { runTrial, trials } from './trial.ts';

/**
 * Compares random accelerated machines with XState. `MORE=100 npx vitest run test/core/runtime/accelerate/properties.test.ts`
 * compares 100 times as many.
 */
it(
  'an accelerated machine behaves like the original one, including every call of a user function',
  async () => {
    const machines = 200 * MORE;
    let steps = 0;
    await fc.assert(
      fc.property(trials, (trial) => {
        steps += runTrial(trial);
      }),
      { seed: 8, numRuns: machines },
    );
    expect(steps).toBeGreaterThan(5 * machines);
  },
  120_000 * MORE,
);
