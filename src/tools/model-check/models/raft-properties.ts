import type { Membership } from '../../../../machines/raft/types.ts';
import type { Property, Witness, World } from '../model.ts';
import { findMembership, isQuorumOf } from './raft-derived-state.ts';
import { type EntryId, entryIdOf, type NodeEvent, type RaftNode, restoreLog } from './raft-node.ts';
import {
  ELECTION_SAFETY,
  LINEARIZABILITY,
  type RaftLimits,
  type RaftWorld,
  READ_INDEX,
  STATE_MACHINE_SAFETY,
} from './raft-world.ts';

/** Raft's guarantees (paper figures 2 and 3, thesis section 6.4), each with its witness. */

type Cluster = World<RaftNode, RaftWorld, NodeEvent>;
export type RaftProperty = Property<RaftNode, RaftWorld, NodeEvent>;

/** What the properties read of a node. Both logs begin at index 1, also after a compaction. */
type Facts = {
  readonly node: RaftNode;
  readonly context: RaftNode['snapshot']['context'];
  readonly leads: boolean;
  readonly log: readonly EntryId[];
  readonly stored: readonly EntryId[];
  /** The latest membership on its disk, if the members have changed. */
  readonly storedMembership: Membership | undefined;
};

/** Caches the facts of each node, because one state of a node occurs in thousands of states of the cluster. */
const factsCache = new WeakMap<RaftNode, Facts>();

function factsOf(node: RaftNode): Facts {
  const cached = factsCache.get(node);
  if (cached !== undefined) return cached;
  const { snapshot, disk } = node;
  const { context } = snapshot;
  const stored = [...disk.state.slice(0, disk.base.index), ...disk.entries];
  const facts = {
    node,
    context,
    leads: snapshot.matches('leader'),
    log: restoreLog(node).map(entryIdOf),
    stored: stored.map(entryIdOf),
    storedMembership: findMembership(stored),
  };
  factsCache.set(node, facts);
  return facts;
}

const nodesOf = ({ actors }: Cluster) => Object.values(actors).map(factsOf);

function someNode(test: (facts: Facts, world: RaftWorld) => boolean): (cluster: Cluster) => boolean {
  return (cluster) => nodesOf(cluster).some((facts) => test(facts, cluster.shared));
}

function everyNode(test: (facts: Facts, world: RaftWorld) => boolean): (cluster: Cluster) => boolean {
  return (cluster) => nodesOf(cluster).every((facts) => test(facts, cluster.shared));
}

function somePair(cluster: Cluster, test: (one: Facts, other: Facts) => boolean): boolean {
  const nodes = nodesOf(cluster);
  return nodes.some((one, i) => nodes.some((other, j) => i < j && test(one, other)));
}

const isSameEntry = (mark: EntryId, other: EntryId | undefined) =>
  mark[0] === other?.[0] && mark[1] === other[1];
const hasAllCommitted = (log: readonly EntryId[], { committed }: RaftWorld) =>
  committed.every(({ mark }, i) => isSameEntry(mark, log[i]));
const hasCampaigned = ({ context }: Facts) => context.votedFor === context.settings.id;

/** Whether the logs are equal up to the last entry that has the same index and term in both. */
function satisfiesLogMatching({ log }: Facts, { log: other }: Facts): boolean {
  const last = log.findLastIndex((mark, i) => mark[0] === other[i]?.[0]);
  return log.every((mark, i) => i > last || isSameEntry(mark, other[i]));
}

/** A property of the past, which `record` checks. */
function historyProperty(name: string, witness: Witness<RaftNode, RaftWorld, NodeEvent>): RaftProperty {
  return { kind: 'always', name, holds: ({ shared }) => shared.broken !== name, witness };
}

const SAFETY: readonly RaftProperty[] = [
  historyProperty(ELECTION_SAFETY, {
    name: 'two candidates in one term',
    holds: (cluster) =>
      somePair(
        cluster,
        (one, other) => one.context.term === other.context.term && hasCampaigned(one) && hasCampaigned(other),
      ),
  }),
  {
    kind: 'always',
    name: 'Log Matching: equal index and term mean equal logs up to there',
    holds: (cluster) => !somePair(cluster, (one, other) => !satisfiesLogMatching(one, other)),
    witness: {
      name: 'two logs with different entries at one index',
      holds: (cluster) =>
        somePair(cluster, (one, other) =>
          one.log.some((mark, i) => !isSameEntry(mark, other.log[i] ?? mark)),
        ),
    },
  },
  {
    kind: 'always',
    name: 'Leader Completeness: a leader has every entry that was committed in an earlier term',
    holds: everyNode(
      ({ leads, context, log }, { committed }) =>
        !leads ||
        committed.every(({ mark, inTerm }, i) => inTerm > context.term || isSameEntry(mark, log[i])),
    ),
    witness: {
      name: 'a candidate that lacks a committed entry',
      holds: someNode(
        ({ node, log }, world) => !hasAllCommitted(log, world) && node.snapshot.matches('candidate'),
      ),
    },
  },
  historyProperty(STATE_MACHINE_SAFETY, {
    name: 'a log that conflicts with a committed entry',
    holds: someNode(({ log }, { committed }) =>
      committed.some(({ mark }, i) => !isSameEntry(mark, log[i] ?? mark)),
    ),
  }),
  historyProperty(LINEARIZABILITY, {
    name: 'a response to a read that began after a write had completed',
    holds: ({ shared: { operations } }) => {
      const completed = operations.filter(({ until }) => until !== null);
      const writes = completed.filter(({ kind }) => kind === 'write');
      return completed.some(
        ({ kind, since }) => kind === 'read' && writes.some(({ until }) => until! <= since),
      );
    },
  }),
  historyProperty(READ_INDEX, {
    name: 'a read at a leader that has not applied a committed entry',
    holds: someNode(({ node, context: { reads } }, { readIndexes }) => {
      const isAhead = ({ number }: { number: number }) => node.state.length < (readIndexes[number - 1] ?? 0);
      return reads.waiting.some(isAhead) || reads.pending.some((round) => round.reads.some(isAhead));
    }),
  }),
];

/**
 * After a restart of all nodes, those that lack a committed entry must be unable to elect one of themselves. While the
 * members stay the same, the entry must also be on a majority, which is stricter for an even number of nodes.
 */
function createDurability(initial: Membership): RaftProperty {
  return {
    kind: 'always',
    name: 'Durability: a committed entry is on the disks of a majority',
    holds(cluster) {
      const nodes = nodesOf(cluster);
      const lacking = nodes.filter(({ stored }) => !hasAllCommitted(stored, cluster.shared));
      if (nodes.every(({ storedMembership }) => storedMembership === undefined))
        return 2 * lacking.length < nodes.length;
      return lacking.every((candidate) => {
        const voters = lacking.filter(
          ({ node, stored }) =>
            !node.disk.recovering &&
            isUpToDate(candidate.stored, { term: stored.at(-1)?.[0] ?? 0, index: stored.length }) &&
            reachesSnapshot(candidate.stored, node),
        );
        return !isQuorumOf(
          candidate.storedMembership ?? initial,
          voters.map(({ context }) => context.settings.id),
        );
      });
    },
    witness: {
      name: 'a disk that lacks a committed entry',
      holds: someNode(({ stored }, world) => !hasAllCommitted(stored, world)),
    },
  };
}

function isUpToDate(
  log: readonly EntryId[],
  other: { readonly term: number; readonly index: number },
): boolean {
  const termDifference = (log.at(-1)?.[0] ?? 0) - other.term;
  return termDifference === 0 ? log.length >= other.index : termDifference > 0;
}

/** Whether a log is as up to date as the snapshot for which this node has discarded its own, if it has. */
function reachesSnapshot(log: readonly EntryId[], { disk: { discardedFor } }: RaftNode): boolean {
  return discardedFor === undefined || isUpToDate(log, discardedFor);
}

/** A node that has discarded its log may vote, but must neither campaign nor count as a node that has lost its disk. */
const DISCARD: RaftProperty = {
  kind: 'always',
  name: 'Discard: a node that has discarded its state keeps its vote, and campaigns only after its snapshot',
  holds: everyNode(
    ({ node, context, log }) =>
      context.snapshots.recovering === 0 && (node.snapshot.matches('follower') || reachesSnapshot(log, node)),
  ),
  witness: {
    name: 'a node that waits for the snapshot for which it has discarded its state',
    holds: someNode(({ node, log }) => !reachesSnapshot(log, node)),
  },
};

const MATCH_INDEX: RaftProperty = {
  kind: 'always',
  name: 'Match Index: a leader counts only entries that a follower has stored',
  holds: (cluster) =>
    !somePair(cluster, (one, other) => overestimates(one, other) || overestimates(other, one)),
  witness: {
    name: 'a follower that has acknowledged a part of the log',
    holds: someNode(({ context, log }) =>
      Object.values(context.progress).some(({ match }) => match > 0 && match < log.length),
    ),
  },
};

function overestimates(leader: Facts, { node, context, stored }: Facts): boolean {
  // A later leader may have truncated the follower's log.
  if (!leader.leads || context.term > leader.context.term) return false;
  const match = leader.context.progress[context.settings.id]?.match ?? 0;
  // The vote of a follower that has discarded entries for a snapshot still protects them.
  if (match < (node.disk.discardedFor?.index ?? 0)) return false;
  return leader.log.some((mark, i) => i < match && !isSameEntry(mark, stored[i]));
}

const PERSISTENCE: RaftProperty = {
  kind: 'always',
  name: 'Persistence: a node stores its term, its vote and its log before it responds',
  holds: everyNode(({ node: { disk }, context, leads, log, stored }) => {
    if (disk.term !== context.term || disk.votedFor !== context.votedFor) return false;
    return leads || (log.length === stored.length && log.every((mark, i) => isSameEntry(mark, stored[i])));
  }),
  witness: {
    name: 'a follower with a vote and an entry',
    holds: someNode(({ leads, context, log }) => !leads && context.votedFor !== null && log.length > 0),
  },
};

/** The properties of the kind `always` that apply within these limits. */
export function invariantsOf(limits: RaftLimits, initial: Membership): readonly RaftProperty[] {
  return [
    ...SAFETY,
    ...(limits['lost-disks'] === 0 ? [createDurability(initial), MATCH_INDEX] : []),
    ...(limits['lost-disks'] === 0 && limits.discards > 0 ? [DISCARD] : []),
    // A search with crashes leaves this out, so that it continues until it can show the harm, such as two leaders.
    ...(limits.crashes === 0 ? [PERSISTENCE] : []),
  ];
}

const goal = (name: string, holds: RaftProperty['holds']): RaftProperty => ({
  kind: 'sometimes',
  name,
  holds,
});

const responseTo = (kind: 'write' | 'read') =>
  goal(`a ${kind} gets a response`, ({ shared }) =>
    shared.operations.some((one) => one.kind === kind && one.until !== null),
  );

/** Progress that a search can demand. A cluster that does nothing would satisfy every invariant. */
export const GOALS = {
  leader: goal('a node leads', ({ shared }) => Object.keys(shared.leaders).length > 0),
  write: responseTo('write'),
  read: responseTo('read'),
  successor: goal('a second node leads', ({ shared }) => new Set(Object.values(shared.leaders)).size > 1),
  catchUp: goal(
    'every node catches up with the leader',
    everyNode(
      ({ node, log }, { committed }) =>
        node.state.length === committed.length && log.length === committed.length,
    ),
  ),
  discard: goal(
    'a node discards its state',
    someNode(({ node }) => node.discard === 'done'),
  ),
  voteAfterDiscard: goal(
    'a leader is elected with the vote of a node that has discarded its state',
    someNode(
      ({ node: { disk }, log }, { leaders }) =>
        log.length === 0 &&
        disk.term > (disk.incoming?.leaderTerm ?? disk.term) &&
        leaders[disk.term] === disk.votedFor,
    ),
  ),
  returnAfterDiscard: goal(
    'a node that has discarded its state gets the log back',
    someNode(({ node, log }) => node.discard === 'done' && reachesSnapshot(log, node)),
  ),
  change: goal('a membership change completes', (cluster) =>
    nodesOf(cluster).some(
      ({ node, context }, _, all) =>
        node.snapshot.matches({ leader: 'serving' }) &&
        context.membership.outgoing.length === 0 &&
        context.membership.voters.length < all.length,
    ),
  ),
};
