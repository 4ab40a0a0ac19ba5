import { assign } from 'xstate';
import { ownershipMachine } from '../../../machines/durable/ownership.machine.ts';
import type { RaftContext } from '../../../machines/raft/context.ts';
import { decide } from '../../../machines/raft/context.ts';
import { isCandidateUpToDate, mayVoteFor } from '../../../machines/raft/election.ts';
import type { Entry } from '../../../machines/raft/events.ts';
import { termAt } from '../../../machines/raft/log.ts';
import { acceptRequests } from '../../../machines/raft/proposals.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { commit, majorityHoldsEntryOfThisTerm, planTurn } from '../../../machines/raft/replication.ts';
import { siblingsRegisterMachine } from '../../../machines/register/siblings.machine.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import { rywReadMachine } from '../../../machines/session/ryw-read.machine.ts';
import type { Model } from '../../../src/testing/model-check/model.ts';
import { gossipModel } from '../../../src/testing/model-check/protocols/gossip.ts';
import { ownershipModel } from '../../../src/testing/model-check/protocols/ownership.ts';
import { type RaftStart, raftModel } from '../../../src/testing/model-check/protocols/raft.ts';
import type { RaftLimits } from '../../../src/testing/model-check/protocols/raft-world.ts';
import { requestsModel } from '../../../src/testing/model-check/protocols/requests.ts';
import { sessionModel } from '../../../src/testing/model-check/protocols/session.ts';

/** A bug in a protocol, and what a check must say of it. */
export type PlantedBug = {
  readonly name: string;
  readonly model: () => Model;
  readonly property: RegExp;
  /** The fewest steps that show the bug. */
  readonly steps: number;
  /** Its search is long, and a shorter one covers the same kind of violation. Only the soak runs it. */
  readonly isLong?: true;
};

type Parts = Parameters<typeof raftMachine.provide>[0];
/** Nothing happens to a cluster of three nodes. */
export const NONE: RaftLimits = {
  nodes: 3,
  deposed: 0,
  timeouts: 0,
  heartbeats: 0,
  writes: 0,
  reads: 0,
  crashes: 0,
  'lost-disks': 0,
  changes: 0,
};
const raft = (limits: Partial<RaftLimits>, parts: Parts, start?: RaftStart) => () =>
  raftModel(
    { ...NONE, ...limits },
    raftMachine.provide(parts) as typeof raftMachine,
    start,
  ) as unknown as Model;
const noOp = (term: number): Entry => ({ term, op: null, origin: null, number: 0, bytes: 1 });
const withoutOldVoters = (context: RaftContext): RaftContext => ({
  ...context,
  membership: { ...context.membership, outgoing: [] },
});
const as = <T>(value: unknown) => value as T;

export const PLANTED: readonly PlantedBug[] = [
  {
    name: 'a node votes for two candidates of a term',
    model: raft(
      { timeouts: 2 },
      {
        guards: { mayVoteFor: ({ context, event }) => isCandidateUpToDate(context, as(event)) },
        actions: {
          recordVote: assign(({ event }) => ({
            votedFor: as<{ from: string }>(event).from,
            decided: decide({}),
          })) as never,
        },
      },
    ),
    property: /Election Safety/,
    steps: 10,
  },
  {
    name: 'a vote is not on disk, and a crash makes the node forget it',
    model: raft({ timeouts: 2, crashes: 1 }, { actions: { persistHardState: () => {} } }),
    property: /Election Safety/,
    steps: 11,
    isLong: true,
  },
  {
    name: 'a candidate wins with its own vote',
    model: raft({ timeouts: 2 }, { guards: { hasMajority: () => true } }),
    property: /Election Safety/,
    steps: 2,
  },
  {
    name: 'a candidate gets votes although its log lacks entries',
    model: raft(
      { timeouts: 2, writes: 1 },
      {
        guards: {
          mayVoteFor: ({ context, event }) =>
            mayVoteFor({ ...context, log: { ...context.log, length: 0, entries: [] } }, as(event)),
          isUpToDate: () => true,
        },
      },
    ),
    property: /Leader Completeness/,
    steps: 13,
  },
  {
    name: 'a follower accepts entries after a gap in its log',
    model: raft({ timeouts: 1, writes: 1 }, { guards: { matchesLog: () => true } }),
    property: /./,
    steps: 15,
  },
  {
    name: 'a leader serves reads without asking whether it still leads',
    model: raft(
      { timeouts: 2, reads: 1 },
      {
        actions: {
          planTurnWithReads: assign(({ context }: { context: RaftContext }) => {
            const plan = planTurn({ ...context, reads: { ...context.reads, waiting: [] } }, true);
            const { round, waiting } = context.reads;
            const confirmed =
              waiting.length === 0 ? [] : [{ round, index: context.commitIndex, reads: waiting }];
            return { ...plan, decided: { ...plan.decided, confirmed } };
          }) as never,
        },
      },
    ),
    property: /ReadIndex/,
    steps: 18,
    isLong: true,
  },
  {
    name: 'a deposed leader counts the forwarded read of a node that has lost its disk',
    model: raft(
      { deposed: 1, reads: 1, 'lost-disks': 1 },
      {
        actions: {
          acceptRequests: assign(({ context, event }) => {
            const proposal = as<Parameters<typeof acceptRequests>[1]>(event);
            const reads = proposal.reads.map(({ needsRound: _, ...read }) => read);
            return acceptRequests(as(context), { ...proposal, reads });
          }) as never,
        },
      },
    ),
    property: /ReadIndex/,
    steps: 4,
  },
  {
    name: 'while voters change, only the new ones commit',
    model: raft(
      { timeouts: 2, changes: 1 },
      {
        guards: {
          majorityHoldsEntryOfThisTerm: ({ context }) =>
            majorityHoldsEntryOfThisTerm(withoutOldVoters(context)),
        },
        actions: {
          commit: assign(({ context }: { context: RaftContext }) =>
            commit(withoutOldVoters(context)),
          ) as never,
        },
      },
    ),
    property: /State Machine Safety|Leader Completeness/,
    steps: 14,
    isLong: true,
  },
  {
    // The search begins with state (b) of the paper's figure 8, for three nodes.
    name: 'a leader counts the copies of an entry of an earlier term',
    model: raft(
      { timeouts: 2 },
      {
        guards: {
          majorityHoldsEntryOfThisTerm: ({ context }) => {
            const next = Math.min(context.commitIndex + 1, context.log.length);
            return majorityHoldsEntryOfThisTerm({ ...context, term: termAt(context.log, next) });
          },
        },
      },
      {
        disks: {
          n1: { term: 2, votedFor: null, entries: [noOp(1)] },
          n2: { term: 2, votedFor: 'n2', entries: [noOp(2)] },
        },
        settings: { maxMessageBytes: 1 },
      },
    ),
    property: /Leader Completeness/,
    steps: 15,
    isLong: true,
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
