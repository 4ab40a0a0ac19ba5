import { expect, it, vi } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';

it('draws the same delays as with Math.log, without calling it', () => {
  const [prng, copy] = [new Prng(1), new Prng(1)];
  const log = vi.spyOn(Math, 'log');
  const waits = Array.from({ length: 50_000 }, () => prng.waitMs(1000));
  expect(log).not.toHaveBeenCalled();
  log.mockRestore();
  const errors = waits.map((ms) => Math.abs(ms / -Math.log(1 - copy.fraction()) - 1));
  expect(Math.max(...errors)).toBeLessThan(1e-15);
});

it('reseeding changes nested forks, deterministically for each variant', () => {
  const drawn = (variant?: number) => {
    const prng = new Prng(1);
    const inner = prng.fork().fork();
    if (variant !== undefined) prng.reseed(variant);
    return inner.seed();
  };
  expect(new Set([drawn(), drawn(0), drawn(1), drawn(2)]).size).toBe(4);
  expect(drawn(1)).toBe(drawn(1));
});
