import { afterEach, expect, it, vi } from 'vitest';
import { simCommand } from '../../src/tools/cli/sim.ts';

afterEach(() => vi.restoreAllMocks());

/**
 * `actorum sim --test-count 1000000 --jobs 1 --json | head -1` ran all seeds to the end, for hours after `head` had
 * exited. With more than one job it stopped at once.
 *
 * Cause: Node reports a closed pipe in an event. Between two runs, this process awaited only promises that
 * were already resolved, and Node handles those before any event.
 */
it('a process that runs all seeds itself stops after the run in which its output was closed', async () => {
  let isClosed = false;
  const written: boolean[] = [];
  vi.spyOn(process.stdout, 'write').mockImplementation(() => {
    written.push(isClosed);
    // Node reports EPIPE in the same way.
    process.nextTick(() => {
      isClosed = true;
    });
    return true;
  });
  await simCommand(['--seed', '1', '--test-count', '3', '--time-limit', '1', '--jobs', '1', '--json']);
  expect(written).toEqual([false, true, true]);
});
