// A simulated client sent its first request while the node still opened its disk. The checker reported a missing echo.
import { expect, it } from 'vitest';
import { simCommand } from '../../src/tools/cli/sim.ts';
import { runCommand } from '../support/command.ts';

it('clients of echo wait until the nodes have started', async () => {
  const options = '-w echo --seed 4060 --nemesis none --sync-ms 200 --rate 200 --time-limit 1';
  expect(await runCommand(simCommand, options.split(' '))).toMatchObject({ status: 0 });
});
