import { expect, it, onTestFinished, vi } from 'vitest';
import { TransferSize } from '../../../src/server/util/transfer-size.ts';

it('follows the speed of the link, and shrinks after a failure', async () => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const size = new TransferSize(500);
  const transfer = (bytes: number, ms: number) =>
    size.measure(
      async () => {
        nowMs += ms;
      },
      () => bytes,
    );
  for (const [bytesPerMs, expected] of [
    [100, 150_000],
    [2000, 1_000_000],
    [100_000, 4_000_000],
  ] as const) {
    for (let count = 0; count < 5; count += 1) await transfer(size.bytes, size.bytes / bytesPerMs);
    expect(size.bytes).toBe(expected);
  }
  await transfer(100, 2000);
  expect(size.bytes).toBe(4_000_000);
  await expect(size.measure(() => Promise.reject(new Error('lost')), Number)).rejects.toThrow('lost');
  expect(size.bytes).toBe(1_000_000);
});
