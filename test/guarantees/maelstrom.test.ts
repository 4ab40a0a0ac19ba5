/** The README's guarantees of the Maelstrom node, each once, on three real processes with real disks. */
import { expect, it } from 'vitest';
import { faultsIn } from '../testing/processes/faults-in.ts';
import { caught, type Ran, ran } from '../testing/processes/ran.ts';

/** Runs `actorum test`. A busy machine may serve too little for a verdict, so the run is then repeated for longer. */
function runUntilVerdict(options: string, fault: RegExp): Promise<Ran> {
  const args = `${options} --rate 100 --nemesis-interval 0.7 --no-report`.split(' ');
  return caught(
    (extraSeconds) => ran([...args, '--time-limit', `${2 + extraSeconds}`]),
    ({ code, history }) => code === 1 || (code === 0 && faultsIn(history).some((one) => fault.test(one))),
  );
}

it('reads and writes are linearizable, and acknowledged writes survive the kill of all nodes', async () => {
  const { code, text, history } = await runUntilVerdict('-w lin-kv --nemesis kill-all', /^kill-all/);
  expect(code, text).toBe(0);
  expect(text).toContain('LINEARIZABLE');
  expect(faultsIn(history)).toContain('kill-all n1 n2 n3');
});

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
