import { afterEach, expect, it, vi } from 'vitest';
import { LagMeter } from '../../../src/tools/processes/lag-meter.ts';

afterEach(() => {
  vi.useRealTimers();
});

it.each([
  ['no stall', 0, 0, null],
  ['many tiny stalls', 100, 10, null],
  ['a few short stalls', 3, 50, null],
  ['many short stalls', 20, 50, /for 9.* % of the load, by up to 50 ms/],
  ['one long stall', 1, 300, /by up to 300 ms, and the latencies include its lag/],
])('a load of 10 s with %s', (_, count, stallMs, note) => {
  vi.useFakeTimers();
  let stalledMs = 0;
  const meter = new LagMeter(() => performance.now() + stalledMs);
  for (let step = 0; step < 100; step += 1) {
    if (step < count) stalledMs += stallMs;
    vi.advanceTimersByTime(100);
  }
  expect(meter.stop()).toEqual(note && expect.stringMatching(note));
  expect(vi.getTimerCount()).toBe(0);
});
