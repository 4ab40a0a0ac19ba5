import { expect, it } from 'vitest';
import { readNemesis } from '../../src/testing/faults/grammar.ts';
import { LogRun } from '../../src/testing/simulator/log-run.ts';
import { CALM, drawOptions, replayCommand } from '../../src/testing/simulator/options.ts';

/**
 * Found by the simulator (seed 5040503). It reported that a node had not applied the last entry after recovery.
 *
 * Cause: the network delayed a forwarded request to remove that node by 4.6 s. The simulator had listed the members
 * 3 s after the end of all faults. So it expected a removed node to follow the log.
 * Seed 50016058 failed in the same way: a leader that was elected after those 3 s completed a removal.
 */
const nemesis = readNemesis('late:0.3,membership@2');

it.each([
  ['request', { ...drawOptions(72), ...CALM, nodes: 3, seconds: 2, opsPerSecond: 0, valueBytes: 0, nemesis }],
  ['election', drawOptions(50016058, 'ryw-kv')],
  ['request under kafka', drawOptions(6211, 'kafka')],
])('the simulator lists the members after a late %s has changed them', (_, options) => {
  const run = new LogRun(options, () => {}, null);
  run.advance(options.seconds * 1000 + 3000);
  const members = () =>
    run.cluster.hosts.map(
      ({ raft }) =>
        raft?.context.memberships.findLast(({ index }) => index <= raft.context.commitIndex)?.membership,
    );
  const before = members();
  expect(run.run().failure, replayCommand(options)).toBeNull();
  expect(members(), 'the members change late in this run').not.toEqual(before);
});
