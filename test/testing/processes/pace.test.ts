import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Pace } from '../../../src/testing/processes/pace.ts';
import { Prng } from '../../../src/util/prng.ts';
import { SOAK } from '../../support/more.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

/** Runs workers that take a fixed time for each operation. Returns how many operations began. */
async function load(pace: Pace, workers: number, operationMs: number, forMs: number): Promise<number> {
  let begun = 0;
  const work = async (): Promise<void> => {
    while (await pace.turn()) {
      begun += 1;
      await new Promise((resolve) => setTimeout(resolve, operationMs));
    }
  };
  for (let worker = 0; worker < workers; worker += 1) void work();
  await vi.advanceTimersByTimeAsync(forMs);
  return begun;
}

test.each([50, 3000])('%i operations start per second, also with coarser timers', async (rate) => {
  const seconds = SOAK || rate < 1000 ? 10 : 2;
  const begun = await load(new Pace(rate, new Prng(1), () => performance.now()), 200, 1, 1000 * seconds);
  expect(begun / seconds / rate).toBeGreaterThan(0.95);
  expect(begun / seconds / rate).toBeLessThan(1.05);
});

test('does not catch up on time lost while all workers were busy', async () => {
  const pace = new Pace(100, new Prng(1), () => performance.now());
  expect(await load(pace, 1, 2000, 1999)).toBe(1);
  // Had every missed moment been kept, 200 operations would now begin at once.
  const begun = await load(pace, 500, 10_000, 1000);
  expect(begun).toBeGreaterThan(80);
  expect(begun).toBeLessThan(140);
});

test('starts no operation after the end, and releases waiting workers', async () => {
  const pace = new Pace(1, new Prng(1), () => performance.now());
  const first = pace.turn();
  const second = pace.turn();
  pace.end();
  expect(await Promise.all([first, second])).toEqual([false, false]);
  expect(await pace.turn()).toBe(false);
  expect(vi.getTimerCount()).toBe(0);
});

test('with an infinite rate every operation may begin at once', async () => {
  const pace = new Pace(Number.POSITIVE_INFINITY, new Prng(1), () => performance.now());
  expect(pace.turn()).toBe(true);
  pace.end();
  expect(pace.turn()).toBe(false);
});
