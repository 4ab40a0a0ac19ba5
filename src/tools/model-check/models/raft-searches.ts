import type { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { DEFAULT_LIMITS, REPEATED_BYTES } from '../../../../machines/raft/settings.ts';
import type { EventOutcome, Sent } from '../model.ts';
import { createCluster, type LogSizes, type RaftModel } from './raft.ts';
import type { NodeEvent, RaftNode } from './raft-node.ts';
import { type PreludeStage, startAfter } from './raft-prelude.ts';
import { GOALS, type RaftProperty } from './raft-properties.ts';
import { NO_EVENTS, type RaftLimits } from './raft-world.ts';

/**
 * A search that begins where one of Raft's rules is about to matter. Figure 8 needs four elections, and a search from
 * a new cluster cannot finish that many.
 */
export type RaftSearch = LogSizes & {
  readonly name: string;
  readonly prelude?: readonly PreludeStage[];
  /** What may happen after the prelude. */
  readonly limits: Partial<RaftLimits>;
  /** Nodes that take no part after the prelude. */
  readonly stopped?: readonly string[];
  /** The nodes that get a leader's entries after the prelude. Default: all. The others still take part in elections. */
  readonly replicas?: readonly string[];
  /** Turns off `isDead` and `remainder`. Both assume that the chart ignores outdated messages, which this search tests. */
  readonly keepsOutdated?: true;
  readonly goals?: readonly RaftProperty[];
};

const N1_LEADS: PreludeStage = { node: 'n1', event: 'campaign' };
const N1_WRITES_ALONE: PreludeStage = { node: 'n1', event: 'write', reaches: [] };
const N1_WRITES_TO_N2: PreludeStage = { node: 'n1', event: 'write', reaches: ['n2'] };
const N1_COMPACTS: PreludeStage = { node: 'n1', event: 'checkpoint.requested', reaches: [] };
const N1_RESTARTS: PreludeStage = { node: 'n1', event: 'crash' };
const N2_TAKES_OVER: PreludeStage = { node: 'n2', event: 'campaign', reaches: ['n3'] };
const N2_WRITES: PreludeStage = { node: 'n2', event: 'write', reaches: ['n3'] };
const N2_RESTARTS: PreludeStage = { node: 'n2', event: 'crash' };

const N2_COMPACTS: PreludeStage = { node: 'n2', event: 'checkpoint.requested', reaches: [] };
const N1_SENDS_SNAPSHOT: PreludeStage = {
  node: 'n1',
  event: 'heartbeat.timeout',
  until: 'snapshot.request',
  staysInFlight: true,
};
const N3_GETS_SNAPSHOT = [N1_LEADS, N1_WRITES_TO_N2, N1_COMPACTS, { ...N1_SENDS_SNAPSHOT, reaches: ['n3'] }];
const changeMembers = (type: 'add' | 'remove', node: string): PreludeStage => ({
  node: 'n1',
  event: { type, nodes: [node] },
});

/** The searches for single rules. */
const RULE_SEARCHES: readonly RaftSearch[] = [
  { name: 'rival candidates', limits: { timeouts: 2, crashes: 1 }, replicas: [], goals: [GOALS.leader] },
  { name: 'a vote after the election', limits: { timeouts: 2 } },
  { name: 'a third candidate', limits: { timeouts: 3 }, replicas: [] },
  { name: 'a leader that steps down', limits: { timeouts: 2, heartbeats: 2 }, replicas: [] },
  {
    name: 'votes from an earlier term',
    prelude: [{ ...N1_LEADS, until: 'vote.response', staysInFlight: true }],
    limits: { timeouts: 2 },
    replicas: [],
    keepsOutdated: true,
  },
  {
    name: 'reordered entries',
    prelude: [N1_LEADS],
    limits: { writes: 2, heartbeats: 1 },
    stopped: ['n3'],
    keepsOutdated: true,
    goals: [GOALS.write],
  },
  { name: 'a crash during a write', prelude: [N1_LEADS], limits: { writes: 1, crashes: 1 } },
  {
    name: 'an election during a write',
    prelude: [N1_LEADS],
    limits: { writes: 1, timeouts: 1 },
    goals: [GOALS.successor],
  },
  {
    name: 'a longer log from an older term',
    prelude: [
      N1_LEADS,
      N1_WRITES_ALONE,
      N1_WRITES_ALONE,
      N1_RESTARTS,
      { node: 'n2', event: 'campaign', until: 'append.request', staysInFlight: true },
    ],
    limits: { timeouts: 1 },
    goals: [GOALS.catchUp],
  },
  {
    name: 'figure 8 of the paper',
    prelude: [
      N1_LEADS,
      N1_WRITES_ALONE,
      N1_RESTARTS,
      { ...N2_TAKES_OVER, until: 'append.request' },
      N2_RESTARTS,
      { ...N1_LEADS, until: 'append.request', staysInFlight: true },
    ],
    limits: { timeouts: 1 },
    replicas: ['n3'],
    // The write of term 1 travels without the entry of term 3.
    writeBytes: DEFAULT_LIMITS.maxMessageBytes,
  },
  {
    name: 'the repair of a conflicting log',
    prelude: [
      N1_LEADS,
      N1_WRITES_ALONE,
      N1_WRITES_ALONE,
      N2_TAKES_OVER,
      N2_WRITES,
      N2_RESTARTS,
      N2_TAKES_OVER,
    ],
    limits: { heartbeats: 2 },
    stopped: ['n3'],
    keepsOutdated: true,
    // A repeated probe carries the commit index, but no entries.
    writeBytes: REPEATED_BYTES,
    goals: [GOALS.catchUp],
  },
  {
    name: 'a deposed leader',
    prelude: [N1_LEADS, { node: 'n1', event: 'read', staysInFlight: true }, N2_TAKES_OVER, N2_WRITES],
    limits: { writes: 1, reads: 1, heartbeats: 1 },
    stopped: ['n2'],
    keepsOutdated: true,
  },
  {
    name: 'a read at a new leader',
    prelude: [N1_LEADS, N1_WRITES_TO_N2, N2_RESTARTS],
    limits: { timeouts: 1, reads: 1, transfers: 1 },
    stopped: ['n1'],
    goals: [GOALS.read],
  },
  {
    name: 'two nodes of five',
    prelude: [N1_LEADS, { node: 'n3', event: 'campaign', reaches: ['n4', 'n5'] }],
    limits: { nodes: 5, timeouts: 1, writes: 1, reads: 1, crashes: 1 },
    stopped: ['n3', 'n4', 'n5'],
  },
  {
    name: 'acknowledgements from an earlier term',
    prelude: [
      N1_LEADS,
      N1_WRITES_TO_N2,
      { node: 'n1', event: 'write', reaches: ['n2'], staysInFlight: true },
      { node: 'n3', event: 'campaign', reaches: ['n4', 'n5'] },
      { node: 'n3', event: 'heartbeat.timeout', reaches: ['n1'] },
      { ...N1_LEADS, reaches: ['n4', 'n5'], until: 'append.request', staysInFlight: true },
    ],
    limits: { nodes: 5, writes: 1 },
    stopped: ['n2', 'n3', 'n5'],
    keepsOutdated: true,
  },
  {
    name: 'a read that three nodes confirm',
    prelude: [N1_LEADS],
    limits: { nodes: 4, reads: 1 },
    stopped: ['n4'],
    goals: [GOALS.read],
  },
  {
    name: 'a deposed leader with a learner',
    prelude: [N1_LEADS, changeMembers('remove', 'n4'), changeMembers('add', 'n4'), N2_TAKES_OVER, N2_WRITES],
    limits: { nodes: 4, writes: 1, reads: 1, transfers: 1 },
    stopped: ['n2', 'n3'],
  },
  {
    name: 'a learner in place of a voter',
    prelude: [N1_LEADS, changeMembers('remove', 'n3'), changeMembers('add', 'n3')],
    limits: { writes: 1, reads: 1 },
    stopped: ['n2'],
  },
  { name: 'two nodes of four', prelude: [N1_LEADS], limits: { nodes: 4, writes: 1 }, stopped: ['n3', 'n4'] },
  { name: 'rivals among four nodes', limits: { nodes: 4, timeouts: 2 }, replicas: [] },
  {
    name: 'a snapshot for a conflicting log',
    prelude: [N1_LEADS, N1_WRITES_ALONE, N2_TAKES_OVER, N2_COMPACTS],
    limits: { heartbeats: 1, writes: 1, crashes: 1 },
    stopped: ['n3'],
    keepsOutdated: true,
    goals: [GOALS.catchUp],
  },
  {
    name: 'a late snapshot',
    prelude: [N1_LEADS, { node: 'n1', event: 'write', reaches: ['n3'], staysInFlight: true }, N1_COMPACTS],
    limits: { heartbeats: 1, writes: 1, crashes: 1 },
    stopped: ['n3'],
  },
  {
    name: 'a late response to a snapshot',
    prelude: [
      N1_LEADS,
      N1_WRITES_TO_N2,
      N1_COMPACTS,
      { node: 'n1', event: 'heartbeat.timeout', staysInFlight: true },
      N2_TAKES_OVER,
      N2_WRITES,
    ],
    limits: { writes: 1, reads: 1 },
    stopped: ['n2', 'n3'],
    keepsOutdated: true,
  },
  {
    name: 'a voter with a compacted log',
    prelude: [N1_LEADS, N1_WRITES_TO_N2, N1_COMPACTS, N1_RESTARTS],
    limits: { timeouts: 1, reads: 1 },
    stopped: ['n2'],
  },
  { name: 'a leadership transfer', prelude: [N1_LEADS], limits: { transfers: 1 }, goals: [GOALS.successor] },
  {
    name: 'an election during a membership change',
    prelude: [N1_LEADS],
    limits: { changes: 1, timeouts: 1 },
    replicas: ['n2'],
    goals: [GOALS.change],
  },
  {
    name: 'membership changes at a deposed leader',
    prelude: [N1_LEADS, N2_TAKES_OVER],
    limits: { changes: 2, timeouts: 1, crashes: 1 },
    stopped: ['n2', 'n3'],
  },
  {
    name: 'an election after a lost disk',
    prelude: [N1_LEADS, { node: 'n1', event: 'write', reaches: ['n3'] }],
    limits: { timeouts: 1, 'lost-disks': 1, crashes: 1 },
    stopped: ['n1'],
    replicas: [],
  },
  {
    name: 'a read after a lost disk',
    ...planSearch({ ...NO_EVENTS, deposed: 1, reads: 1, 'lost-disks': 1 }),
  },
  {
    name: 'crashes and an election while a follower discards its state',
    prelude: N3_GETS_SNAPSHOT,
    limits: { discards: 1, timeouts: 1, crashes: 2 },
    stopped: ['n1'],
    goals: [GOALS.discard, GOALS.voteAfterDiscard, GOALS.returnAfterDiscard],
  },
  {
    name: 'a removal while a follower discards its state',
    prelude: N3_GETS_SNAPSHOT,
    limits: { discards: 1, changes: 1, crashes: 1 },
    replicas: ['n2'],
    goals: [GOALS.discard, GOALS.returnAfterDiscard, GOALS.change],
  },
  {
    name: 'a follower that the quorum needs discards its state',
    prelude: N3_GETS_SNAPSHOT,
    limits: { discards: 1, writes: 1, heartbeats: 1, crashes: 1 },
    stopped: ['n2'],
    keepsOutdated: true,
    goals: [GOALS.returnAfterDiscard, GOALS.write],
  },
  {
    name: 'a late chunk makes a follower discard acknowledged entries',
    prelude: [
      N1_LEADS,
      { ...N1_WRITES_TO_N2, staysInFlight: true },
      N1_WRITES_TO_N2,
      N1_COMPACTS,
      { ...N1_SENDS_SNAPSHOT, reaches: ['n3'] },
    ],
    limits: { discards: 1, heartbeats: 2 },
    trailingEntries: 1,
    stopped: ['n2'],
    keepsOutdated: true,
    goals: [GOALS.returnAfterDiscard],
  },
  {
    name: 'former voters that discard their state',
    prelude: [
      N1_LEADS,
      { node: 'n1', event: { type: 'remove', nodes: ['n2', 'n3', 'n4'] }, reaches: ['n3', 'n4'] },
      { node: 'n1', event: { type: 'add', nodes: ['n3', 'n4'] }, reaches: ['n3', 'n4'] },
      N1_WRITES_ALONE,
      N1_COMPACTS,
      { ...N1_SENDS_SNAPSHOT, reaches: ['n3', 'n4'] },
    ],
    limits: { nodes: 4, discards: 2, timeouts: 1, crashes: 1 },
    stopped: ['n1'],
    replicas: [],
    goals: [GOALS.discard],
  },
];

/** Something that clients, operators or faults do to a running cluster. */
type Feature = Pick<RaftSearch, 'name' | 'limits' | 'prelude'> & {
  /** An earlier use of the feature, which a situation leaves unfinished, or hides from a follower. */
  readonly use?: PreludeStage;
};

/** @param nodes the size of the cluster whose last node is promoted */
function listFeatures(nodes: number): readonly Feature[] {
  const remove = changeMembers('remove', `n${nodes}`);
  const add = changeMembers('add', `n${nodes}`);
  return [
    { name: 'a write', limits: { writes: 1 } },
    { name: 'a read', limits: { reads: 1 }, use: { node: 'n1', event: 'read' } },
    { name: 'a transfer', limits: { transfers: 1 } },
    { name: 'a removal', limits: { changes: 1 } },
    {
      name: 'a promotion',
      limits: { nodes, additions: 1 },
      prelude: [remove, { node: 'n1', event: 'write' }, add],
      use: add,
    },
    { name: 'a compaction', limits: { checkpoints: 1 } },
    { name: 'an election', limits: { timeouts: 1 } },
    { name: 'a crash', limits: { crashes: 1 } },
  ];
}

/** A state that takes a prelude to reach. `reaches` are the nodes that see the earlier use of a feature. */
type Situation = RaftSearch & Pick<PreludeStage, 'reaches'>;

const SITUATIONS: readonly Situation[] = [
  {
    name: 'a truncation',
    reaches: [],
    prelude: [N1_WRITES_ALONE, N2_TAKES_OVER],
    limits: { heartbeats: 1 },
    stopped: ['n3', 'n4'],
  },
  {
    name: 'a snapshot',
    reaches: ['n2', 'n4'],
    prelude: [{ node: 'n1', event: 'write', reaches: ['n2', 'n4'] }, N1_COMPACTS],
    limits: { heartbeats: 1 },
    stopped: ['n2', 'n4'],
  },
  {
    name: 'a snapshot that truncates',
    reaches: [],
    prelude: [N1_WRITES_ALONE, N2_TAKES_OVER, N2_COMPACTS],
    limits: { heartbeats: 1 },
    stopped: ['n3', 'n4'],
  },
  {
    name: 'a minority',
    reaches: [],
    prelude: [N2_TAKES_OVER, N2_WRITES],
    limits: { writes: 1, reads: 1 },
    stopped: ['n2', 'n3'],
  },
];

/** Both features in every order. n3 votes but gets no entries, so there is always a node that lags. */
function combineFeatures(one: Feature, other: Feature): RaftSearch {
  return {
    name: `${one.name} and ${other.name}`,
    prelude: [N1_LEADS, ...(one.prelude ?? []), ...(other.prelude ?? [])],
    limits: { ...one.limits, ...other.limits },
    replicas: ['n1', 'n2'],
  };
}

function placeFeature(feature: Feature, { reaches = [], ...situation }: Situation): RaftSearch {
  const use = feature.use === undefined ? [] : [{ ...feature.use, reaches }];
  return {
    ...situation,
    name: `${feature.name} and ${situation.name}`,
    prelude: [N1_LEADS, ...(feature.prelude ?? []), ...use, ...(situation.prelude ?? [])],
    limits: { ...situation.limits, ...feature.limits },
  };
}

/** What `actorum check raft` runs without options: the single rules, and then each feature with everything else. */
export const RAFT_SEARCHES: readonly RaftSearch[] = [
  ...RULE_SEARCHES,
  ...listFeatures(3).flatMap((one, i, all) => all.slice(i + 1).map((other) => combineFeatures(one, other))),
  // A situation needs three voters beside the learner.
  ...listFeatures(4).flatMap((feature) => SITUATIONS.map((situation) => placeFeature(feature, situation))),
];

/** The search for the limits that a user has chosen. */
function planSearch(limits: RaftLimits): Omit<RaftSearch, 'name'> {
  const first: PreludeStage = { ...N1_LEADS, staysInFlight: true };
  if (limits.deposed > 0 && limits.nodes > 1) {
    const reaches = Array.from({ length: limits.nodes - 2 }, (_, i) => `n${i + 3}`);
    return { limits, prelude: [first, { ...N2_TAKES_OVER, reaches }], stopped: ['n2'] };
  }
  const goals = [GOALS.leader];
  if (limits.writes > 0) goals.push(GOALS.write);
  if (limits.reads > 0) goals.push(GOALS.read);
  // Before all nodes have the first entry, a node without its disk can start a second cluster
  // (docs/raft.md#recovering-nodes).
  return { limits, goals, prelude: limits['lost-disks'] > 0 ? [first] : [] };
}

/** @param machine another version of the chart, for tests that plant a bug */
export function raftModel(limits: Partial<RaftLimits>, machine?: typeof raftMachine): RaftModel {
  return createRaftSearch(planSearch({ ...NO_EVENTS, ...limits }), machine);
}

/** @param machine another version of the chart, for tests that plant a bug */
export function createRaftSearch(search: Omit<RaftSearch, 'name'>, machine?: typeof raftMachine): RaftModel {
  const { limits, prelude = [], stopped = [], goals = [] } = search;
  const cluster = createCluster({ ...NO_EVENTS, ...limits }, machine, search);
  const { model, hasFailed } = startAfter(cluster, prelude);
  const unreduced: RaftModel = { ...model, isDead: () => false, remainder: (_node, event) => event };
  if (hasFailed) return unreduced;
  const { replicas = model.actors } = search;
  const isDelivered = ({ to, event }: Sent<NodeEvent>) =>
    !stopped.includes(to) && (event.type !== 'append.request' || replicas.includes(to));
  const restrict = (outcome: EventOutcome<RaftNode, NodeEvent>) => ({
    ...outcome,
    sent: outcome.sent.filter(isDelivered),
  });
  return {
    ...(search.keepsOutdated ? unreduced : model),
    start: (id) => restrict(model.start(id)),
    step: (id, node, event) => (stopped.includes(id) ? [] : model.step(id, node, event).map(restrict)),
    properties: [...model.properties, ...goals],
  };
}
