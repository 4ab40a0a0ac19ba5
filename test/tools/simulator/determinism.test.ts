import { describe, expect, it } from 'vitest';
import { drawOptions } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { soakOnly } from '../../support/more.ts';

// Catches a clock, a generator or an order that does not come from the seed.
describe('a seed determines its run', () => {
  for (const seed of [2, 3, ...soakOnly(58, 1234567)]) {
    it(`seed ${seed} gives the same trace, history and counts twice`, () => {
      const [first, second] = [new LogRun(drawOptions(seed)).run(), new LogRun(drawOptions(seed)).run()];
      expect(second.traceHash).toBe(first.traceHash);
      expect(second.history).toEqual(first.history);
      expect(second.stats).toEqual(first.stats);
    });
  }

  it('a different seed gives a different run', () => {
    const hashes = [1, 2, 3, 4, 5, 6].map(
      (seed) => new LogRun({ ...drawOptions(seed), seconds: 1 }).run().traceHash,
    );
    expect(new Set(hashes).size).toBe(hashes.length);
  });

  it('a small change to an option gives a different run', () => {
    const options = { ...drawOptions(3), seconds: 1 };
    const [a, b] = [
      new LogRun(options).run(),
      new LogRun({ ...options, opsPerSecond: options.opsPerSecond + 1 }).run(),
    ];
    expect(a.traceHash).not.toBe(b.traceHash);
  });
});
