import { afterEach, expect, it, vi } from 'vitest';
import { checkCommand } from '../../src/tools/cli/check.ts';
import { simCommand } from '../../src/tools/cli/sim.ts';
import { runCommand } from '../support/command.ts';

/**
 * `actorum sim` and `actorum check` showed their progress only in a terminal. In a pipe or in CI, they printed nothing
 * for minutes. Now they write a line to stderr every five seconds.
 */

afterEach(() => vi.restoreAllMocks());

/** Each reading of the clock is this much later than the one before. */
function tickBy(stepMs: number): void {
  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += stepMs));
}

const SIM = '--seed 1 --test-count 2 --time-limit 1 --jobs 1'.split(' ');

it('sim writes the number of finished seeds to stderr', async () => {
  tickBy(6000);
  expect(await runCommand(simCommand, SIM)).toEqual({
    status: 0,
    stdout: expect.stringMatching(/^OK: .*\n$/m),
    stderr: '1 of 2 seeds\n2 of 2 seeds\n',
  });
});

it('a short sim writes no progress', async () => {
  tickBy(0);
  expect((await runCommand(simCommand, SIM)).stderr).toBe('');
});

it('check writes the number of states to stderr', async () => {
  tickBy(6000);
  const { stderr } = await runCommand(checkCommand, 'raft --timeouts 3 --seconds 1'.split(' '));
  expect(stderr).toMatch(/^raft: [\d,]+ states, .* MB\n/);
});
