import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { BUNDLE } from '../end-to-end/node-process.ts';

// Each thread counted only its own states. The search went on beyond the memory that the threads share, and hung.
it('--max-states limits the states of all threads together', () => {
  const limits = '--nodes 4 --partitions 3 --writes 3 --timeouts 2 --max-states 30000 --jobs 2'.split(' ');
  const { status, stdout } = spawnSync(
    process.execPath,
    [BUNDLE, 'check', 'ownership', ...limits, '--json'],
    {
      encoding: 'utf8',
    },
  );
  expect(status).toBe(2);
  const { states } = JSON.parse(stdout) as { readonly states: number };
  expect(states).toBeGreaterThanOrEqual(30_000);
  expect(states).toBeLessThan(35_000);
});
