/** The README's guarantees of the Maelstrom node, each once, on three real processes with real disks. */
import { expect, it } from 'vitest';
import { faultsIn } from '../tools/processes/faults-in.ts';
import { caught, type Ran, ran } from '../tools/processes/ran.ts';

/**
 * Runs `actorum test`. A busy machine may serve too little for a verdict, so the run is then repeated for longer, and
 * with more time between its faults.
 */
function runUntilVerdict(options: string, fault: RegExp): Promise<Ran> {
  const args = `${options} --rate 100 --recovery-timeout 120 --no-report`.split(' ');
  return caught(
    (extraSeconds) => {
      const seconds = 2 + extraSeconds;
      const times = ['--time-limit', `${seconds}`, '--nemesis-interval', (0.28 * seconds).toFixed(1)];
      // A node syncs about ten times at its start, and each sync can take seconds on a busy disk.
      return ran([...args, ...times], { initTimeoutMs: 120_000 });
    },
    ({ code, history }) => code === 1 || (code === 0 && faultsIn(history).some((one) => fault.test(one))),
  );
}

it('reads and writes are linearizable, and acknowledged writes survive the kill of all nodes', async () => {
  const { code, text, history } = await runUntilVerdict('-w lin-kv --nemesis kill-all', /^kill-all/);
  expect(code, text).toBe(0);
  expect(text).toContain('LINEARIZABLE');
  expect(faultsIn(history)).toContain('kill-all n1 n2 n3');
}, 900_000);

it('a session reads its own writes, even at a slow follower', async () => {
  const { code, text } = await runUntilVerdict('-w ryw-kv --nemesis bad-link:slow', /^bad-link/);
  expect(code, text).toBe(0);
  expect(text).toContain('SESSIONS KEPT');
});

it('version vectors lose no concurrent write across a partition', async () => {
  const { code, text } = await runUntilVerdict('-w lww-kv --mode vv --nemesis partition', /^partition/);
  expect(code, text).toBe(0);
  expect(text).toContain('NOTHING LOST');
});
