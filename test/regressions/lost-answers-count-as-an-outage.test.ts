import { expect, it } from 'vitest';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { CALM, drawOptions, replayCommand } from '../../src/tools/simulator/options.ts';
import { LogRun } from '../../src/tools/simulator/stores/log-run.ts';

/**
 * Found by the simulator (seed 5040504). It reported that "none of 3 reads succeeded" at a node that had served them.
 *
 * Cause: the check of availability counted operations whose request or response the client's own link had lost.
 */
const LOSSY = { ...drawOptions(1, 'lin-kv'), ...CALM, nodes: 3, seconds: 10, concurrency: 3 };
const FOUND = {
  ...drawOptions(5040504),
  nemesis: readNemesis(
    'partition@0.2,reorder:0.2,client-loss:0.2,slow-disk@0.5,transfer@0.5,membership@0.5,stuck-disk@0.3',
  ),
};

it("operations lost on a client's link do not count as an outage", () => {
  for (const options of [FOUND, { ...LOSSY, nemesis: readNemesis('client-loss:0.9') }]) {
    expect(new LogRun(options).run().failure, replayCommand(options)).toBeNull();
  }
});

it('a real outage is still detected when client links are lossy', () => {
  const options = { ...LOSSY, syncMs: 5000, seconds: 30, nemesis: readNemesis('client-loss:0.2') };
  expect(new LogRun(options).run().failure, replayCommand(options)).toMatch(/none of \d+ \w+ succeeded/);
});
