import type { ChangeMembersOperation } from '../../../machines/raft/admin.ts';
import type { RaftInput } from '../../../machines/raft/context.ts';
import type { AppendRequest, Entry, SnapshotRequest } from '../../../machines/raft/events.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import type { Model } from '../../../src/tools/paths/index.ts';
import { SOAK } from '../../support/more.ts';
import { restored } from '../../support/raft-chart.ts';
import { abandoning, changing, compacting, sending, sendingInTransfer, skipping } from './raft.compacted.ts';
import { type Bounds, raftDomain } from './raft.domain.ts';
import { isDefended, isHeard } from './raft.parts.ts';
import { raftReference } from './raft.reference.ts';
import { chartTests, type Subject } from './subject.ts';

type Machine = typeof raftMachine;

const cluster = (size: number): RaftInput => ({
  id: 'n1',
  voters: ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, size),
  seed: 7,
});

const old = (number: number): Entry => ({
  term: 1,
  op: { type: 'write', key: 'x', value: number },
  origin: { node: 'n2', incarnation: 1, floor: 1 },
  number,
  bytes: 100,
});
const moved = (membership: Membership): Entry => ({
  term: 1,
  op: { type: 'members', membership },
  origin: null,
  number: 0,
  bytes: 150,
});
const RESTORED = restored(1, [old(1), old(2), old(3)]);

const change = (
  add: readonly string[],
  learners: readonly string[],
  remove: readonly string[],
): ChangeMembersOperation => ({ type: 'change_members', add, learners, remove, ifIndex: null });

/**
 * Changes of one member and of several, changes without effect, impossible ones, and the removal of the
 * leader.
 */
const CHANGES = [
  change([], ['n4'], []),
  change(['n4'], [], []),
  change(['n4'], [], ['n3']),
  change([], [], ['n1']),
  change([], [], ['n2']),
  change([], [], ['n2', 'n3']),
  change([], [], ['n1', 'n2', 'n3', 'n4']),
  change(['n9'], [], []),
  change([], ['n2'], []),
  change([], [], ['n4', 'n9']),
];

const members = (
  voters: readonly string[],
  outgoing: readonly string[] = [],
  learners: readonly string[] = [],
): Membership => ({ voters, outgoing, learners });
const MEMBERSHIPS = [
  members(['n1', 'n2', 'n4'], ['n1', 'n2', 'n3']),
  members(['n2', 'n3'], ['n1', 'n2', 'n3']),
  members(['n2', 'n3']),
  members(['n1', 'n2', 'n3'], [], ['n4']),
];

const WIDE: Bounds = { maxTerm: 60, maxIndex: 40, maxRound: 20, speakers: ['n2', 'n3'] };
const MOVING: Bounds = { ...WIDE, speakers: ['n2', 'n3', 'n4'], changes: CHANGES, memberships: MEMBERSHIPS };
/** A node that is about to join a cluster, a learner, and a node that restarts during a change of members. */
const JOINING: RaftInput = { id: 'n1', voters: [], seed: 7 };
const LEARNING: RaftInput = {
  ...JOINING,
  restored: { ...RESTORED, entries: [old(1), moved(members(['n2', 'n3'], [], ['n1']))] },
};
const IN_CHANGE: RaftInput = {
  ...cluster(3),
  restored: { ...RESTORED, entries: [old(1), moved(members(['n1', 'n4'], ['n1', 'n2', 'n3']))] },
};
const LEAVING: RaftInput = {
  ...cluster(3),
  restored: { ...RESTORED, entries: [old(1), moved(members(['n2', 'n3'], ['n1', 'n2', 'n3']))] },
};

const SHRINKING: RaftInput = {
  ...cluster(3),
  restored: { ...RESTORED, entries: [old(1), moved(members(['n1'], ['n1', 'n2', 'n3']))] },
};

/** A heartbeat in term 0, in which these nodes start. */
const heartbeat: AppendRequest = {
  type: 'append.request',
  from: 'n2',
  term: 0,
  prevIndex: 0,
  prevTerm: 0,
  entries: [],
  commitIndex: 0,
  round: 0,
};

/** A snapshot chunk in term 0. No real snapshot has that term, but the tests need only its sender. */
const chunkOf = (from: string, after: string | null, next: string | null): SnapshotRequest => ({
  type: 'snapshot.request',
  from,
  term: 0,
  checkpoint: { index: 5, term: 0, membership: members(['n1', 'n2', 'n3']) },
  after,
  items: [],
  next,
  round: 0,
});

/**
 * The events of a leadership and of elections. Other events would soon end the leadership, or do not affect
 * it.
 */
const LEADING = [
  'turn.ended',
  'heartbeat.timeout',
  'batch.timeout',
  'append.response',
  'log.durable',
  'requests.proposed',
  'transfer.requested',
  'change.requested',
  'term.seen',
];
const ELECTION = ['election.timeout', 'prevote.response', 'vote.response'];

/** A node that becomes the leader and stays leader for long. */
function inOffice(bounds: Bounds, inputs: readonly RaftInput[], leading = LEADING): Model<Machine> {
  const model = raftDomain(bounds, inputs);
  return {
    ...model,
    *events(snapshot) {
      const kinds = snapshot.matches('leader') ? leading : ELECTION;
      for (const event of model.events(snapshot)) {
        const isRefusal = 'granted' in event && !event.granted;
        const endsOffice =
          (event.type === 'term.seen' && !isDefended('leader.serving', event)) ||
          (event.type === 'quorum.timeout' && !isHeard(snapshot.context));
        if (kinds.includes(event.type) && !isRefusal && !endsOffice) yield event;
      }
    },
  };
}

/** A leader of three whose disk confirms no write, while its followers acknowledge all entries. */
function stalling(bounds: Bounds): Model<Machine> {
  const kinds = ['turn.ended', 'append.response', 'requests.proposed', 'quorum.timeout', 'transfer.timeout'];
  const model = inOffice(bounds, [cluster(3)], kinds);
  return {
    ...model,
    *events(snapshot) {
      for (const event of model.events(snapshot)) {
        const isBehind = event.type === 'append.response' && (!event.success || event.from === 'n9');
        if (!isBehind) yield event;
      }
    },
  };
}

/** A node with an empty disk, until it leads. Answers are for this incarnation, or for an earlier one. */
function bootstrapping(bounds: Bounds): Model<Machine> {
  const model = inOffice(
    bounds,
    [3, 5].map((size) => ({ ...cluster(size), incarnation: 2 })),
    [],
  );
  return {
    ...model,
    *events(snapshot) {
      for (const event of model.events(snapshot)) {
        if ('granted' in event) yield* [1, 2].map((nonce) => ({ ...event, nonce }));
        else yield event;
      }
    },
  };
}

const NO_CHANGE =
  'without a change in progress the chart goes on to serving in the same step, and neither state has entry actions';
const RECOVERY = 'no node of the model loses entries: see test/machines/raft/recovery.test.ts';
const PASSES_THROUGH =
  'an established leader goes on to serving in the same step, and neither state has entry actions';

/** The gate takes a fifth of these walks, which still cover the chart. */
const some = (count: number) => (SOAK ? count : Math.max(4, count / 5));

const subject: Subject<Machine> = {
  machine: raftMachine,
  worlds: [
    { model: raftDomain({ maxTerm: 2, maxIndex: 2, maxRound: 1, speakers: [] }, [cluster(1)]), states: 96 },
    {
      model: raftDomain({ maxTerm: 1, maxIndex: 1, maxRound: 0, speakers: ['n2'] }, [cluster(2)]),
      states: 147,
    },
  ],
  kindOf: ({ input, state, events }) =>
    JSON.stringify([
      input.voters,
      state.value,
      state.context?.votedFor,
      events.slice(-2).map(({ type }) => type),
    ]),
  walks: [
    { model: raftDomain(WIDE, [1, 2, 3, 5].map(cluster)), seed: 3, count: some(60), steps: 150 },
    {
      model: inOffice(WIDE, [{ ...cluster(3), restored: RESTORED }, cluster(1), cluster(5)]),
      seed: 6,
      count: some(30),
      steps: 120,
    },
    { model: raftDomain(MOVING, [cluster(3), JOINING, LEARNING]), seed: 3, count: some(40), steps: 150 },
    {
      model: inOffice(MOVING, [cluster(3), cluster(1), IN_CHANGE, LEAVING]),
      seed: 6,
      count: some(60),
      steps: 200,
    },
    { model: bootstrapping(WIDE), seed: 9, count: some(50), steps: 30 },
    { model: stalling(WIDE), seed: 8, count: some(20), steps: 120 },
    { model: sending(WIDE), seed: 4, count: some(30), steps: 150 },
    { model: sendingInTransfer(WIDE), seed: 2, count: some(10), steps: 150 },
    { model: abandoning(WIDE), seed: 1, count: some(10), steps: 400 },
    {
      model: abandoning({ ...WIDE, changes: [change([], [], ['n2'])] }),
      seed: 1,
      count: some(10),
      steps: 400,
    },
    { model: compacting(WIDE), seed: 5, count: some(30), steps: 100 },
    { model: skipping(WIDE), seed: 5, count: 20, steps: 200 },
    {
      model: changing({ ...MOVING, changes: CHANGES.slice(0, 2) }, [IN_CHANGE, LEAVING, SHRINKING]),
      seed: 7,
      count: SOAK ? 40 : 28,
      steps: 160,
    },
  ],
  reference: raftReference,
  alarms: [
    // Two leaders in one term. The log of the second may or may not agree with this node's log.
    {
      input: cluster(3),
      events: [
        { ...heartbeat, from: 'n2' },
        { ...heartbeat, from: 'n3' },
      ],
    },
    {
      input: cluster(3),
      events: [
        { ...heartbeat, from: 'n2' },
        { ...heartbeat, from: 'n3', prevIndex: 5, prevTerm: 1 },
      ],
    },
    { input: cluster(3), events: [{ ...heartbeat, from: 'n2' }, chunkOf('n3', null, 'a')] },
    { input: cluster(3), events: [{ ...heartbeat, from: 'n2' }, chunkOf('n3', 'a', 'b')] },
  ],
  equivalent: {
    '(root) checkpoint.durable #2: removed':
      'without it the root counts the event like any other unhandled one',
    '(root) checkpoint.skipped #2: removed':
      'without it the root counts the event like any other unhandled one',
    'follower.following vote.request #2: removed':
      'without it the root answers, with the same guard and the same refusal',
    'leader.serving change.requested #1 [mayChange]: leads to leader.establishing':
      'an established leader with a change in progress goes on to changing in the same step',
    'leader.serving turn.ended: leads to leader.establishing': PASSES_THROUGH,
    'leader.serving change.requested #2 [changesNothing]: leads to leader.establishing': PASSES_THROUGH,
    'leader.establishing (always) #2 [isEstablished]: leads to leader.changing': NO_CHANGE,
    'leader.changing turn.ended #3: leads to leader.establishing':
      'an established leader with a change in progress returns in the same step',
    'leader.serving turn.ended: leads to leader.changing': NO_CHANGE,
    'leader.serving change.requested #2 [changesNothing]: leads to leader.changing': NO_CHANGE,
    'leader.transferring transfer.timeout: leads to leader.establishing': PASSES_THROUGH,
    'leader.transferring transfer.timeout: leads to leader.changing': NO_CHANGE,
    'leader.changing (always) [isChangeComplete]: leads to leader.establishing': PASSES_THROUGH,
    'leader requests.proposed [isForThisTerm]: leads to leader.establishing':
      'the leader returns to its state in the same step, and a transferring leader has its own transition',
    'leader.changing turn.ended #1 [mayLeaveJoint]: leads to leader.establishing':
      'an established leader with a change in progress returns in the same step',
  },
  unmodelled: {
    '(root) append.request #1 [matchesLog]: without reportRecovery': RECOVERY,
    '(root) append.request #2: without reportRecovery': RECOVERY,
    'leader append.response [isFromPeer]: without reportRecovery': RECOVERY,
    'leader snapshot.response [isFromPeer]: without reportRecovery': RECOVERY,
  },
};

export const raftTests = chartTests<Machine>(subject);
