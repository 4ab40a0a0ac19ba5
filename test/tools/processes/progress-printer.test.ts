import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { formatTable } from '../../../src/core/util/format.ts';
import { ProgressPrinter, progressText } from '../../../src/tools/processes/progress-printer.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

/** What a terminal shows after all that was written: carriage returns and erased lines carried out. */
function shown(written: string): string[] {
  return written.split('\n').map((line) => line.split('\r\u001b[K').at(-1) ?? '');
}

function narrate(isTTY: boolean, columns: number): string {
  let written = '';
  const write = (text: string): void => {
    written += text;
  };
  const printer = new ProgressPrinter({ isTTY, columns, write }, String);
  printer.showProgress([], () => performance.now());
  vi.advanceTimersByTime(600);
  printer.tell(600, 'n1 leads, term 1\nand more');
  vi.advanceTimersByTime(600);
  printer.stop();
  printer.say('done');
  vi.advanceTimersByTime(1000);
  return written;
}

test('on a terminal, the progress line is updated in place and erased at the end', () => {
  const written = narrate(true, 24);
  expect(written).toMatch(/\d\.\d s {2}0 ops\/s/);
  expect(shown(written)).toEqual(['   0.6 s  n1 leads, term 1 …', 'done', '']);
  const widest = Math.max(...written.split(/[\r\n]/).map((line) => line.replace('\u001b[K', '').length));
  expect(widest).toBeLessThanOrEqual('   0.6 s  n1 leads, term 1 …'.length);
});

test('in a pipe, no progress line is printed', () => {
  expect(narrate(false, 24)).toBe('   0.6 s  n1 leads, term 1 …\ndone\n');
});

test('the progress line summarizes the last second', () => {
  const sample = (beganMs: number, latencyMs: number, served: boolean) =>
    ({ f: 'read', beganMs, latencyMs, served, type: served ? 'ok' : 'fail' }) as const;
  const samples = [
    sample(100, 1, true),
    sample(1500, 3, true),
    sample(1600, 5, true),
    sample(1700, 1, false),
  ];
  expect(progressText(samples, 2000)).toBe('   2.0 s  2 ops/s  66.7 % served  p50 3 ms  p99 5 ms');
  expect(progressText([], 500)).toBe('   0.5 s  0 ops/s  - served');
});

test('tables are aligned', () => {
  const rows = [
    ['a', '1'],
    ['bcd', '100'],
  ];
  expect(formatTable(rows)).toEqual(['a      1', 'bcd  100']);
});
