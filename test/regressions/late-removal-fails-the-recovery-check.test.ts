import { expect, it } from 'vitest';
import { isJoint } from '../../machines/raft/membership.ts';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { CALM, drawOptions, replayCommand } from '../../src/tools/simulator/options.ts';
import { LogRun } from '../../src/tools/simulator/stores/log-run.ts';

/**
 * Found by the simulator (seed 5040503). It reported that a node had not applied the last entry after recovery.
 *
 * Cause: the network delayed a forwarded request to remove that node by 4.6 s. The simulator had listed the members
 * 3 s after the end of all faults. So it expected a removed node to follow the log.
 * Another run failed in the same way: a leader that was elected after those 3 s completed a removal.
 */
const nemesis = readNemesis('late:0.3,membership@2');
const QUIET = { ...drawOptions(72), ...CALM, nodes: 3, seconds: 2, opsPerSecond: 0, valueBytes: 0 };

function expectLateChange(run: LogRun): void {
  const members = () =>
    run.cluster.hosts.map(
      ({ raft }) =>
        raft?.context.memberships.findLast(({ index }) => index <= raft.context.commitIndex)?.membership,
    );
  const before = members();
  expect(run.run().failure, replayCommand(run.options)).toBeNull();
  expect(members(), 'the members change late in this run').not.toEqual(before);
}

it('the simulator lists the members after a late request has changed them', () => {
  const options = { ...QUIET, nemesis };
  const run = new LogRun(options, () => {}, null);
  run.advance(options.seconds * 1000 + 3000);
  expectLateChange(run);
});

it('the simulator lists the members after a late election has changed them', () => {
  // The fault is too rare to happen. It only makes the simulator wait those 3 s.
  const run = new LogRun({ ...QUIET, nemesis: readNemesis('membership@0.001') }, () => {}, null);
  run.advance(4900);
  const leader = run.cluster.hosts.find(({ leads }) => leads)!;
  const others = run.cluster.hosts.filter((host) => host !== leader);
  const removal = { type: 'change_members', remove: [leader.name], msg_id: 1 };
  run.network.sendForClient('c-operator', leader.name, removal);
  run.advance(5000, () => others.some(({ raft }) => raft !== null && isJoint(raft.context.membership)));
  leader.pause();
  run.schedule.after(2000, () => leader.resume());
  run.advance(5000);
  expect(others.filter(({ leads }) => leads)).toEqual([]);
  expectLateChange(run);
});
