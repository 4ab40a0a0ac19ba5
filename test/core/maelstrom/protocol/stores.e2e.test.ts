import { describe, expect, it } from 'vitest';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../../src/tools/cli/test.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK } from '../../../support/more.ts';
import { openLessons, STORES } from './stores.ts';

const argumentsOf = openLessons();

describe.each(STORES)('the lesson $lesson', ({ lesson, solution, bounds, mistake }) => {
  const file = `examples/protocols/${solution}.ts`;

  it('has a bug that sim finds', async () => {
    const result = await runCommand(simCommand, [
      ...argumentsOf(lesson, 'sim'),
      ...(SOAK ? [] : ['--no-shrink']),
    ]);
    expect(result).toMatchObject({ status: 1, stdout: expect.stringMatching(mistake) });
    const verdict = result.stdout.trimEnd().split('\n').at(-1);
    expect(verdict).toMatch(/^FAILED: (?!FAILED)/);
    expect(verdict, 'the verdict repeats a sentence').not.toMatch(/(.{80}).*\1/);
  });

  it('has a solution that passes check and sim', async () => {
    const checked = await runCommand(checkCommand, `${file} --nodes 2 ${bounds}`.trim().split(' '));
    expect(checked).toMatchObject({ status: 0, stdout: expect.not.stringContaining('not exercised') });
    const options = '--seed 1 --time-limit 3 --nemesis kill@0.5,partition@0.5,duplicate';
    const simulated = await runCommand(simCommand, `${file} ${options}`.split(' '));
    expect(simulated.status, simulated.stdout).toBe(0);
  });
});

it.each(SOAK ? STORES : STORES.slice(-1))(
  'test finds the bug of the lesson $lesson',
  async ({ lesson, mistake }) => {
    const args = argumentsOf(lesson, 'test');
    // On a busy machine, a short run may have too few operations to show the bug.
    let result = await runCommand(testCommand, args);
    if (result.status === 0) result = await runCommand(testCommand, [...args, '--time-limit', '20']);
    expect(result).toMatchObject({ status: 1, stdout: expect.stringMatching(mistake) });
  },
);
