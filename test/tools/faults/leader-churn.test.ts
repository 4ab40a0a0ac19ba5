import { describe, expect, it } from 'vitest';
import { chartActions } from '../../../machines/chart.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import { isCandidateUpToDate, mayVoteFor } from '../../../machines/raft/election.ts';
import type { RaftEffect, RaftEvent } from '../../../machines/raft/events.ts';
import { lastTerm } from '../../../machines/raft/log.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { commit } from '../../../machines/raft/replication.ts';
import { createStepper } from '../../../src/core/runtime/step.ts';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { drawOptions, replayCommand } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import { SOAK, soakOnly } from '../../support/more.ts';
import { simulateChart } from '../../support/simulate-chart.ts';

const { guard } = chartActions<RaftContext, RaftEvent, RaftEffect>();

const BUGS = {
  'a leader commits an entry of an earlier term by counting its copies': {
    majorityHoldsEntryOfThisTerm: guard((context) => commit(context).commitIndex! > context.commitIndex),
  },
  'the longest log wins an election': {
    isUpToDate: guard('prevote.request', (context, event) =>
      isCandidateUpToDate(context, { ...event, lastTerm: lastTerm(context.log) }),
    ),
    mayVoteFor: guard('vote.request', (context, event) =>
      mayVoteFor(context, { ...event, lastTerm: lastTerm(context.log) }),
    ),
  },
};

// Both need the same fault, and the first needs more of its phases.
describe.each(Object.entries(BUGS).slice(0, SOAK ? 2 : 1))('if %s', (_bug, guards) => {
  const stepper = createStepper(raftMachine.provide({ guards }));

  it.each([1, ...soakOnly(1000, 2000)])(
    'one of the 200 seeds from %i on loses a committed entry',
    (first) => {
      const failing = Array.from({ length: 200 }, (_, i) => drawOptions(first + i))
        .filter(({ nemesis, nodes }) => nodes > 2 && nemesis.some(({ fault }) => fault === 'leader-churn'))
        .find((options) => simulateChart(stepper, options).failure?.includes('Leader Completeness'));
      expect.assert(failing !== undefined);
      expect(new LogRun(failing).run().failure, replayCommand(failing)).toBeNull();
    },
  );
});

it('a run with the recorded times of the fault repeats all its phases', () => {
  const options = {
    ...drawOptions(1),
    nodes: 3,
    seconds: 6,
    opsPerSecond: 5,
    nemesis: readNemesis('leader-churn@5'),
  };
  const { faults, timedFaults } = new LogRun(options).run();
  expect(faults.length).toBeGreaterThan(timedFaults.length);
  expect(new LogRun({ ...options, timedFaults }).run().faults).toEqual(faults);
});
