/** No search combined a write with a transfer, so a chart that lost committed writes passed `check raft` and the simulator. */

import { describe, expect, it } from 'vitest';
import { chartActions } from '../../machines/chart.ts';
import { appendChange } from '../../machines/raft/changes.ts';
import { compactLog } from '../../machines/raft/checkpoints.ts';
import type { RaftContext } from '../../machines/raft/context.ts';
import { isCandidateUpToDate, mayVoteFor } from '../../machines/raft/election.ts';
import type { RaftEffect, RaftEvent } from '../../machines/raft/events.ts';
import { acceptEntries } from '../../machines/raft/following.ts';
import { raftMachine } from '../../machines/raft/raft.machine.ts';
import { confirmReads, majorityConfirmedRound } from '../../machines/raft/reads.ts';
import { installSnapshot } from '../../machines/raft/snapshot-receiver.ts';
import { createStepper } from '../../src/core/runtime/step.ts';
import { check } from '../../src/tools/model-check/check.ts';
import { createRaftSearch, RAFT_SEARCHES } from '../../src/tools/model-check/models/raft-searches.ts';
import { drawOptions } from '../../src/tools/simulator/options.ts';
import { simulateChart } from '../support/simulate-chart.ts';

const { guard, update } = chartActions<RaftContext, RaftEvent, RaftEffect>();

type Bug = {
  readonly name: string;
  readonly parts: Parameters<typeof raftMachine.provide>[0];
  readonly search: string;
  readonly failure: RegExp;
  /** Whether the simulator's runs with a busy operator must find it, too. */
  readonly isSimulated?: true;
};

function withOldVoters(context: RaftContext): RaftContext {
  const { outgoing, learners } = context.membership;
  if (outgoing.length === 0) return context;
  return { ...context, membership: { voters: outgoing, outgoing: [], learners } };
}

function withoutDiscard(context: RaftContext): RaftContext {
  return { ...context, snapshots: { ...context.snapshots, discardedFor: null } };
}

const BUGS: readonly Bug[] = [
  {
    name: 'a transfer skips the comparison of logs',
    parts: {
      guards: {
        mayVoteFor: guard('vote.request', (context, event) =>
          mayVoteFor(context, event.transfer ? { ...event, lastTerm: event.term } : event),
        ),
      },
    },
    search: 'a write and a transfer',
    failure: /Leader Completeness|State Machine Safety/,
    isSimulated: true,
  },
  {
    name: 'a truncated membership stays in effect',
    parts: {
      actions: {
        acceptEntries: update('append.request', (context, event) => {
          const patch = acceptEntries(context, event);
          const hasChange = event.entries.some(({ op }) => op?.type === 'members');
          return hasChange ? patch : { ...patch, membership: context.membership };
        }),
      },
    },
    search: 'a removal and a truncation',
    failure: /latest membership in its log/,
    isSimulated: true,
  },
  {
    name: 'a snapshot brings no membership',
    parts: {
      actions: {
        installSnapshot: update('snapshot.request', (context, event) => ({
          ...installSnapshot(context, event),
          membership: context.membership,
        })),
      },
    },
    search: 'a promotion and a snapshot',
    failure: /latest membership in its log/,
  },
  {
    name: 'a compaction keeps only the latest membership',
    parts: {
      actions: {
        compactLog: update('checkpoint.durable', (context, event) => ({
          ...compactLog(context, event),
          memberships: context.memberships.slice(-1),
        })),
      },
    },
    search: 'a removal and a compaction',
    failure: /remembers the committed membership/,
  },
  {
    name: 'only the old voters confirm a read',
    parts: {
      guards: { majorityConfirmedRound: ({ context }) => majorityConfirmedRound(withOldVoters(context)) },
      actions: { confirmReads: update((context) => confirmReads(withOldVoters(context))) },
    },
    search: 'a read and a removal',
    failure: /reads that a quorum has confirmed/,
  },
  {
    name: 'a change assumes that all have caught up',
    parts: {
      actions: {
        appendChange: update('change.requested', (context, event) => {
          const progress = Object.entries(context.progress).map(([peer, known]) => [
            peer,
            { ...known, match: context.commitIndex },
          ]);
          return appendChange({ ...context, progress: Object.fromEntries(progress) }, event);
        }),
      },
    },
    search: 'a write and a promotion',
    failure: /Match Index/,
  },
  {
    name: 'a node that has discarded its state votes by its empty log',
    parts: {
      guards: {
        isUpToDate: guard('prevote.request', (context, event) =>
          isCandidateUpToDate(withoutDiscard(context), event),
        ),
        mayVoteFor: guard('vote.request', (context, event) => mayVoteFor(withoutDiscard(context), event)),
      },
    },
    search: 'former voters that discard their state',
    failure: /Durability|Leader Completeness/,
  },
];

describe.each(BUGS)('$name', ({ parts, search, failure, isSimulated }) => {
  const chart = raftMachine.provide(parts) as typeof raftMachine;

  it(`is found by the search "${search}"`, () => {
    const model = createRaftSearch(RAFT_SEARCHES.find(({ name }) => name === search)!, chart);
    expect(check(model).property).toMatch(failure);
  });

  if (!isSimulated) return;
  it('is found by a seed below 200 that ends in 8', () => {
    let found: string | null = null;
    for (let seed = 8; seed < 200; seed += 10)
      found ??= simulateChart(createStepper(chart), drawOptions(seed)).failure;
    expect(found).toMatch(failure);
  });
});
