import { expect, it } from 'vitest';
import { testCommand } from '../../../src/cli/test.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK } from '../../support/more.ts';
import { openLessons, STORES } from './stores.ts';

const argumentsOf = openLessons();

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
