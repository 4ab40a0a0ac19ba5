import { expect, it, vi } from 'vitest';
import { Dice } from '../../src/util/prng.ts';

it('draws waits as with Math.log, without calling it', () => {
  const [dice, twin] = [new Dice(1), new Dice(1)];
  const log = vi.spyOn(Math, 'log');
  const waits = Array.from({ length: 50_000 }, () => dice.waitMs(1000));
  expect(log).not.toHaveBeenCalled();
  log.mockRestore();
  const errors = waits.map((ms) => Math.abs(ms / -Math.log(1 - twin.fraction()) - 1));
  expect(Math.max(...errors)).toBeLessThan(1e-15);
});

it('rerolls the forks of its forks, in the same way for the same variant', () => {
  const drawn = (variant?: number) => {
    const dice = new Dice(1);
    const inner = dice.fork().fork();
    if (variant !== undefined) dice.reroll(variant);
    return inner.seed();
  };
  expect(new Set([drawn(), drawn(0), drawn(1), drawn(2)]).size).toBe(4);
  expect(drawn(1)).toBe(drawn(1));
});
