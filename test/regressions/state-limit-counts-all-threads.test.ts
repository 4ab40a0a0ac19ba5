import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { BUNDLE } from '../end-to-end/node-process.ts';

// Each thread counted only its own states. The search went on beyond the memory that the threads share, and hung.
it('--max-states limits the states of all threads together', () => {
  const limits = ['--timeouts', '2', '--writes', '2', '--max-states', '80000', '--jobs', '2'];
  const { status, stdout } = spawnSync(process.execPath, [BUNDLE, 'check', 'raft', ...limits, '--json'], {
    encoding: 'utf8',
  });
  expect(status).toBe(2);
  const { states } = JSON.parse(stdout) as { readonly states: number };
  expect(states).toBeGreaterThanOrEqual(80_000);
  expect(states).toBeLessThan(100_000);
});
