import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fraction, nextRandom } from '../../../machines/util/random.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 7 });

const uint32 = fc.integer({ min: 0, max: 0xffffffff });

describe('the random generator', () => {
  it('keeps its state an unsigned 32-bit integer, and returns fractions from 0 to below 1', async () => {
    await fc.assert(
      fc.property(uint32, (state) => {
        const next = nextRandom(state);
        expect(next).toBe(next >>> 0);
        expect(next).not.toBe(state);
        expect(fraction(state)).toBeGreaterThanOrEqual(0);
        expect(fraction(state)).toBeLessThan(1);
      }),
      { numRuns: 2000 },
    );
  });

  it('is uniform: for any seed, each tenth gets about a tenth of the numbers', async () => {
    await fc.assert(
      fc.property(uint32, (seed) => {
        const tenths = new Array<number>(10).fill(0);
        let state = seed;
        for (let i = 0; i < 4000; i += 1) {
          state = nextRandom(state);
          const tenth = Math.floor(fraction(state) * 10);
          tenths[tenth] = (tenths[tenth] ?? 0) + 1;
        }
        // Six standard deviations of a uniform generator are about 114.
        for (const count of tenths) expect(Math.abs(count - 400)).toBeLessThan(120);
      }),
      { numRuns: 20, seed: 5 },
    );
  });

  it('gives different first numbers for neighbouring seeds', () => {
    const firsts = Array.from({ length: 100 }, (_, seed) => fraction(nextRandom(seed)));
    expect(new Set(firsts.map((one) => Math.floor(one * 1000))).size).toBeGreaterThan(80);
  });
});
