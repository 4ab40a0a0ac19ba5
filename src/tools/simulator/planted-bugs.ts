import { chartActions } from '../../../machines/chart.ts';
import { decide, type RaftContext } from '../../../machines/raft/context.ts';
import { mayVoteFor } from '../../../machines/raft/election.ts';
import type { RaftEffect, RaftEvent } from '../../../machines/raft/events.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { raftStepper } from '../../core/replica/raft/raft-core.ts';
import { createStepper } from '../../core/runtime/step.ts';

const { update, guard } = chartActions<RaftContext, RaftEvent, RaftEffect>();

export const BUG_NAMES = ['stale-read', 'forgotten-vote', 'blind-vote'] as const;
export type BugName = (typeof BUG_NAMES)[number];

/** Well-known mistakes in implementations of Raft. `--bug` plants one, to show what a rule of Raft prevents. */
export const BUGS: {
  readonly [name in BugName]: { readonly text: string; readonly stepper: typeof raftStepper };
} = {
  /** Without ReadIndex (thesis section 6.4). */
  'stale-read': {
    text: 'a leader serves reads without asking a majority',
    stepper: createStepper(
      raftMachine.provide({
        guards: { majorityConfirmedRound: guard(({ reads }) => reads.pending.length > 0) },
        actions: {
          confirmReads: update(({ reads }) => ({
            reads: { ...reads, pending: [] },
            decided: decide({ confirmed: reads.pending }),
          })),
        },
      }),
    ),
  },
  /** `votedFor` is not persistent state (paper figure 2). */
  'forgotten-vote': {
    text: 'a node forgets its vote when it restarts',
    stepper: {
      ...raftStepper,
      start: (input) =>
        raftStepper.start(
          input.restored ? { ...input, restored: { ...input.restored, votedFor: null } } : input,
        ),
    },
  },
  /** Without the election restriction (paper section 5.4.1). */
  'blind-vote': {
    text: 'a node votes without comparing logs',
    stepper: createStepper(
      raftMachine.provide({
        guards: {
          isUpToDate: guard(() => true),
          mayVoteFor: guard('vote.request', (context, event) =>
            mayVoteFor(context, { ...event, lastTerm: event.term }),
          ),
        },
      }),
    ),
  },
};
