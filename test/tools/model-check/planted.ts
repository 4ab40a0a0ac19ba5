import { assign } from 'xstate';
import { chartActions } from '../../../machines/chart.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import { decide } from '../../../machines/raft/context.ts';
import { isCandidateUpToDate, mayVoteFor } from '../../../machines/raft/election.ts';
import type { RaftEffect, RaftEvent } from '../../../machines/raft/events.ts';
import { lastTerm, termAt } from '../../../machines/raft/log.ts';
import { acceptRequests } from '../../../machines/raft/proposals.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { persistHardState } from '../../../machines/raft/recovery.ts';
import { commit, majorityHoldsEntryOfThisTerm, planTurn } from '../../../machines/raft/replication.ts';
import { siblingsRegisterMachine } from '../../../machines/register/siblings.machine.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import { ownershipMachine } from '../../../machines/server/ownership.machine.ts';
import { rywReadMachine } from '../../../machines/session/ryw-read.machine.ts';
import type { Model } from '../../../src/tools/model-check/model.ts';
import { gossipModel } from '../../../src/tools/model-check/models/gossip.ts';
import { createRaftSearch, RAFT_SEARCHES } from '../../../src/tools/model-check/models/raft-searches.ts';
import { sessionModel } from '../../../src/tools/model-check/models/session.ts';
import { createEndlessLease, EARLY_LEASES } from '../../support/lease-mutants.ts';
import { createRaftMutant } from '../../support/raft-mutants.ts';
import { leaseModel } from './models/lease.ts';
import { ownershipModel } from './models/ownership.ts';
import { requestsModel } from './models/requests.ts';

/** A bug in a protocol, and what a check must say of it. */
export type PlantedBug = {
  readonly name: string;
  readonly model: () => Model;
  readonly property: RegExp;
  /** The fewest steps that show the bug. */
  readonly steps: number;
};

const { effects, guard } = chartActions<RaftContext, RaftEvent, RaftEffect>();

type Parts = Parameters<typeof raftMachine.provide>[0];
/** One of the searches that `actorum check raft` runs without options. */
const raft =
  (title: string, parts: Parts, chart = raftMachine) =>
  () => {
    const search = RAFT_SEARCHES.find(({ name }) => name === title)!;
    return createRaftSearch(search, chart.provide(parts) as typeof raftMachine) as Model;
  };
const LEASE_LIMITS = { renewals: 2, expirations: 1, elections: 2, ticks: 4 };
const withoutOldVoters = (context: RaftContext): RaftContext => ({
  ...context,
  membership: { ...context.membership, outgoing: [] },
});
const as = <T>(value: unknown) => value as T;

export const PLANTED: readonly PlantedBug[] = [
  {
    name: 'a node votes for two candidates of a term',
    model: raft('rival candidates', {
      guards: { mayVoteFor: ({ context, event }) => isCandidateUpToDate(context, as(event)) },
      actions: {
        recordVote: assign(({ event }) => ({
          votedFor: as<{ from: string }>(event).from,
          decided: decide({}),
        })) as never,
      },
    }),
    property: /Election Safety/,
    steps: 10,
  },
  {
    name: 'a vote is not on disk, and a crash makes the node forget it',
    model: raft('rival candidates', {
      actions: { persistHardState: effects((context) => persistHardState({ ...context, votedFor: null })) },
    }),
    property: /Election Safety/,
    steps: 11,
  },
  {
    name: 'a candidate grants its vote to another one without recording it',
    model: raft(
      'a third candidate',
      {},
      createRaftMutant('candidate vote.request [mayVoteFor]: without recordVote'),
    ),
    property: /records each vote/,
    steps: 7,
  },
  {
    name: 'a candidate wins with its own vote',
    model: raft('rival candidates', { guards: { hasMajority: () => true } }),
    property: /Election Safety/,
    steps: 2,
  },
  {
    name: 'a candidate gets votes although its log lacks entries',
    model: raft('an election during a write', {
      guards: {
        mayVoteFor: ({ context, event }) =>
          mayVoteFor({ ...context, log: { ...context.log, length: 0, entries: [] } }, as(event)),
        isUpToDate: () => true,
      },
    }),
    property: /Leader Completeness/,
    steps: 10,
  },
  {
    name: 'the longest log wins an election, whatever its last term',
    model: raft('a longer log from an older term', {
      guards: {
        mayVoteFor: guard('vote.request', (context, event) =>
          mayVoteFor(context, { ...event, lastTerm: lastTerm(context.log) }),
        ),
      },
    }),
    property: /Leader Completeness/,
    steps: 9,
  },
  {
    name: 'a follower stores no entries, which already shows before the search begins',
    model: raft('a deposed leader', { actions: { persistLog: effects(() => []) } }),
    property: /Persistence/,
    steps: 1,
  },
  {
    name: 'a follower accepts entries without comparing the one before them',
    model: raft('the repair of a conflicting log', { guards: { matchesLog: () => true } }),
    property: /Log Matching/,
    steps: 2,
  },
  {
    name: 'a leader serves reads without asking whether it still leads',
    model: raft('a deposed leader', {
      actions: {
        planTurnWithReads: assign(({ context }: { context: RaftContext }) => {
          const plan = planTurn({ ...context, reads: { ...context.reads, waiting: [] } }, true);
          const { round, waiting } = context.reads;
          const confirmed =
            waiting.length === 0 ? [] : [{ round, index: context.commitIndex, reads: waiting }];
          return { ...plan, decided: { ...plan.decided, confirmed } };
        }) as never,
      },
    }),
    property: /linearizable/,
    steps: 1,
  },
  {
    name: 'a deposed leader counts the forwarded read of a node that has lost its disk',
    model: raft('a read after a lost disk', {
      actions: {
        acceptRequests: assign(({ context, event }) => {
          const proposal = as<Parameters<typeof acceptRequests>[1]>(event);
          const reads = proposal.reads.map(({ needsRound: _, ...read }) => read);
          return acceptRequests(as(context), { ...proposal, reads });
        }) as never,
      },
    }),
    property: /ReadIndex/,
    steps: 4,
  },
  {
    name: 'while voters change, only the new ones commit',
    model: raft('membership changes at a deposed leader', {
      guards: {
        majorityHoldsEntryOfThisTerm: ({ context }) =>
          majorityHoldsEntryOfThisTerm(withoutOldVoters(context)),
      },
      actions: {
        commit: assign(({ context }: { context: RaftContext }) => commit(withoutOldVoters(context))) as never,
      },
    }),
    property: /commits only what a quorum/,
    steps: 2,
  },
  {
    name: 'a leader counts the copies of an entry of an earlier term',
    model: raft('figure 8 of the paper', {
      guards: {
        majorityHoldsEntryOfThisTerm: ({ context }) => {
          const next = Math.min(context.commitIndex + 1, context.log.length);
          return majorityHoldsEntryOfThisTerm({ ...context, term: termAt(context.log, next) });
        },
      },
    }),
    property: /Leader Completeness/,
    steps: 12,
  },
  {
    name: 'a node says that a write was refused, although a leader has it',
    model: () =>
      requestsModel(
        { nodes: 1, writes: 1, elections: 1 },
        requestMachine.provide({ guards: { isRead: () => true } }) as typeof requestMachine,
      ) as unknown as Model,
    property: /refused/,
    steps: 6,
  },
  {
    name: 'the database commits for a worker whose lease has ended',
    model: () =>
      ownershipModel(
        { nodes: 2, partitions: 1, writes: 2, reads: 0, promotions: 0, timeouts: 1, stops: 0, duplicates: 0 },
        { isFenced: false },
      ) as unknown as Model,
    property: /overwrites/,
    steps: 17,
  },
  ...(
    [
      ['a worker without a lease reads from a replaced primary', 'readsNeedLease', 11],
      ['a worker reads from a replaced primary under the lease of the new one', 'checksServer', 11],
      ['a promoted standby does not wait for the leases of the old primary', 'awaitsLeases', 13],
    ] as const
  ).map(([name, safeguard, steps]) => ({
    name,
    model: () =>
      ownershipModel(
        { nodes: 2, partitions: 1, writes: 1, reads: 1, promotions: 1, timeouts: 0, stops: 0, duplicates: 0 },
        { [safeguard]: false },
      ) as unknown as Model,
    property: /no read is older/,
    steps,
  })),
  {
    name: 'a worker releases a partition, and goes on running it',
    model: () =>
      ownershipModel(
        { nodes: 2, partitions: 2, writes: 0, reads: 0, promotions: 0, timeouts: 0, stops: 0, duplicates: 0 },
        {
          machine: ownershipMachine.provide({
            actions: { forgetSurplus: assign({}) },
          } as never) as typeof ownershipMachine,
        },
      ) as unknown as Model,
    property: /same partition/,
    steps: 17,
  },
  {
    name: 'a follower serves a read before it has applied the token',
    model: () =>
      sessionModel(
        { nodes: 2, writes: 1, reads: 1, crashes: 0 },
        rywReadMachine.provide({ guards: { hasApplied: () => true } }) as typeof rywReadMachine,
      ) as unknown as Model,
    property: /reads its writes/,
    steps: 4,
  },
  ...(
    [
      ['a new leader ignores the renewals in the memory of the old one', 9],
      ["an expiry ignores the renewals in its leader's memory", 6],
      ['a leader renews an overdue lease in memory', 6],
      ['a leader renews an inherited lease in memory', 7],
    ] as const
  ).map(([name, steps]) => ({
    name,
    model: () => leaseModel(LEASE_LIMITS, EARLY_LEASES[name]()) as unknown as Model,
    property: /lasts for its TTL/,
    steps,
  })),
  {
    name: 'each change of leader restarts the TTL of a lease',
    model: () => leaseModel(LEASE_LIMITS, createEndlessLease()) as unknown as Model,
    property: /only once/,
    steps: 5,
  },
  {
    name: 'a node takes the versions of another one instead of merging them',
    model: () =>
      gossipModel(
        { nodes: 2, writes: 2, rounds: 0 },
        siblingsRegisterMachine.provide({
          actions: {
            mergeVersions: assign(({ event }) => ({
              versions: as<{ versions: [] }>(event).versions,
            })) as never,
          },
        }) as typeof siblingsRegisterMachine,
      ) as unknown as Model,
    property: /no write is lost/,
    steps: 3,
  },
];
