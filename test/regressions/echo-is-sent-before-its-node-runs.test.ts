// A simulated client sent its first request while the node still opened its disk. The checker reported a missing echo.
import { expect, it } from 'vitest';
import { CALM, drawOptions } from '../../src/testing/simulator/options.ts';
import { createRun } from '../../src/testing/simulator/task.ts';

it('clients of echo wait until the nodes have started', () => {
  const { verdict } = createRun({ ...drawOptions(4060, 'echo'), ...CALM, syncMs: 200 }).run();
  expect(verdict.valid).toBe(true);
});
