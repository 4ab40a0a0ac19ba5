import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { Pace } from '../../../src/tools/processes/pace.ts';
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

test('a run that reaches its rate has no note, however few operations its seed draws', async () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const pace = new Pace(5, new Prng(seed), () => performance.now());
    await load(pace, 5, 10, 2000);
    expect(pace.end(), `seed ${seed}`).toBeNull();
  }
});

test.each([
  [42, null],
  [47, /^the clients reached only 8\d of the 100 ops\/s of --rate, because .*raise --concurrency$/],
  [60_000, /only 0.4\d* of the 100 ops\/s .*--concurrency/],
])('four clients whose operations take %i ms each', async (operationMs, note) => {
  const pace = new Pace(100, new Prng(1), () => performance.now());
  await load(pace, 4, operationMs, 10_000);
  expect(pace.end()).toEqual(note && expect.stringMatching(note));
});

test('does not name --concurrency if idle clients have waited for the harness', async () => {
  let stalledMs = 0;
  const pace = new Pace(100, new Prng(1), () => performance.now() + stalledMs);
  await load(pace, 50, 1, 1000);
  stalledMs = 1000;
  await vi.advanceTimersByTimeAsync(1000);
  expect(pace.end()).toMatch(/because the harness could not keep up$/);
});
