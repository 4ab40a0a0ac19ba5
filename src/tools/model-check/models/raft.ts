import type { RaftContext } from '../../../../machines/raft/context.ts';
import { defersTo } from '../../../../machines/raft/election.ts';
import type { Entry, RaftEvent, SnapshotRequest } from '../../../../machines/raft/events.ts';
import { termAt } from '../../../../machines/raft/log.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { markForwarded } from '../../../../machines/raft/reads.ts';
import { mayDiscardState } from '../../../../machines/raft/snapshot-receiver.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import { InvariantViolation, invariant } from '../../../../machines/util/assert.ts';
import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { createStepper, type Stepper } from '../../../core/runtime/step.ts';
import { configOf, createMachineWithStepLimit } from '../../paths/config.ts';
import { createOutcome, type EventOutcome, type Model, symmetries } from '../model.ts';
import { checkDerivedState, findMembership } from './raft-derived-state.ts';
import {
  EMPTY_DISK,
  type NodeEvent,
  type RaftNode,
  restoreLog,
  Turn,
  type TurnNote,
  viewOf,
} from './raft-node.ts';
import { invariantsOf } from './raft-properties.ts';
import { describeEvent, showNode } from './raft-text.ts';
import { externalEventsOf, type RaftLimits, type RaftWorld, record } from './raft-world.ts';

/**
 * Raft's chart with its disk, as a system for the exhaustive search. Clients write and read one register. The chart runs as it is;
 * only its timers are replaced: a timeout may come at any time.
 */

type Machine = typeof raftMachine;
export type RaftModel = Model<RaftNode, NodeEvent, RaftWorld>;

export type LogSizes = {
  /** The size of a write, which decides how many entries fit into a message. Default: 1. */
  readonly writeBytes?: number;
  /** How many entries the log keeps before a checkpoint. Default: none, so a follower that lags needs a snapshot. */
  readonly trailingEntries?: number;
};

/** An operator's requests get higher numbers than all writes. A leader would take a write with the same number for a copy. */
const MAX_WRITES = 100;

/**
 * A cluster whose disks are empty.
 * @param machine another version of the chart, for tests that plant a bug
 */
export function createCluster(
  limits: RaftLimits,
  machine: Machine = raftMachine,
  sizes: LogSizes = {},
): RaftModel {
  const { nodes, deposed: _deposed, discards, ...left } = limits;
  const actors = nameNodes(nodes);
  const initial = membershipOf(actors);
  const hasSeparateSync = limits.crashes > 0;
  const { start, step } = createNodeSteps(actors, machine, hasSeparateSync, sizes);

  return {
    actors,
    symmetries: symmetries([actors]),
    shared: { left, leaders: {}, committed: [], operations: [], readIndexes: [], broken: null },
    start: (id) =>
      start(id, {
        incarnation: 1,
        disk: EMPTY_DISK,
        lossesLeft: id === actors.at(-1) ? limits['lost-disks'] : 0,
        discard: actors.indexOf(id) >= nodes - discards ? 'possible' : 'never',
      }),
    step(id, node, event) {
      try {
        const outcomes = step(id, node, event);
        for (const { local } of outcomes) compareWithLog(local, initial);
        return outcomes;
      } catch (error) {
        if (!(error instanceof InvariantViolation)) throw error;
        throw new Error(`an assertion does not hold: ${error.message}`, { cause: error });
      }
    },
    timeouts: (_id, node) => timeoutsOf(node),
    externalEvents: (world) => externalEventsOf(actors, world),
    record: (world, id, note) => record(world, id, note as TurnNote),
    view: viewOf,
    show: showNode,
    describe: describeEvent,
    // A node forwards a read only once. A duplicate would only get a second response.
    isRepeatable: ({ type }) => type !== 'requests.proposed',
    isDead,
    remainder: ({ snapshot, lossesLeft, discard }, event) =>
      lossesLeft > 0 || discard === 'possible' ? event : remainder(snapshot.context, event, hasSeparateSync),
    properties: invariantsOf(limits, initial),
  };
}

/** How one node starts, and what it may do on each event. */
function createNodeSteps(
  actors: string[],
  machine: Machine,
  hasSeparateSync: boolean,
  { writeBytes = 1, trailingEntries = 0 }: LogSizes,
) {
  const steppers = stepperCache.getOrInsertComputed(machine, createSteppers);
  const [plain] = steppers;

  function start(
    id: string,
    { incarnation, disk, lossesLeft, discard }: Omit<RaftNode, 'snapshot' | 'unsynced' | 'state'>,
  ): EventOutcome<RaftNode, NodeEvent> {
    const isEmpty = disk.term === 0 && disk.entries.length === 0;
    const { snapshot } = plain.start({
      id,
      voters: actors,
      seed: 1,
      settings: { trailingEntries, retainedBytes: 0 },
      ...(incarnation === 1 ? {} : { incarnation }),
      ...(isEmpty ? {} : { restored: disk }),
    });
    return createOutcome({
      snapshot,
      disk,
      unsynced: [],
      state: disk.state,
      incarnation,
      lossesLeft,
      discard,
    });
  }

  /** The node stores a first chunk, finds its disk full, and restarts without its log and its state if it may. */
  function makeRoom(id: string, node: RaftNode, event: SnapshotRequest): EventOutcome<RaftNode, NodeEvent>[] {
    if (node.discard !== 'possible') return [];
    const chunk = { ...event, next: 'first chunk' };
    const { local } = new Turn(plain, node).run(chunk, hasSeparateSync);
    if (!mayDiscardState(local.snapshot.context, chunk)) return [];
    const { term, votedFor, incoming, recovering = false } = local.disk;
    const disk = { ...EMPTY_DISK, term, votedFor, incoming, recovering, discardedFor: event.checkpoint };
    return [start(id, { ...node, disk, incarnation: node.incarnation + 1, discard: 'done' })];
  }

  function step(id: string, node: RaftNode, event: NodeEvent): readonly EventOutcome<RaftNode, NodeEvent>[] {
    const { snapshot, incarnation, lossesLeft } = node;
    const { term, leader, membership } = snapshot.context;
    const leads = snapshot.matches('leader');
    const origin = { node: id, incarnation, floor: 1 };
    const runTurn = (nodeEvent: NodeEvent, stepper = plain) => [
      new Turn(stepper, node).run(nodeEvent, hasSeparateSync),
    ];
    switch (event.type) {
      case 'crash':
        return [start(id, { ...node, incarnation: incarnation + 1 })];
      case 'lose-disk':
        return [
          start(id, { ...node, incarnation: incarnation + 1, disk: EMPTY_DISK, lossesLeft: lossesLeft - 1 }),
        ];
      case 'campaign':
        if (leads || snapshot.matches({ follower: 'following' })) return [];
        return runTurn({ type: 'election.timeout' });
      case 'heartbeat.timeout':
      case 'quorum.timeout':
        return leads ? runTurn(event) : [];
      case 'write': {
        if (!leads) return [];
        const { number } = event;
        const op = { type: 'write', key: 'x', value: number } as const;
        const entry: Entry = { term, op, origin, number, bytes: writeBytes };
        return runTurn({ type: 'requests.proposed', from: id, term, entries: [entry], reads: [] });
      }
      case 'read': {
        if (leader === null) return [];
        const read = { origin, number: event.number, op: { type: 'read', key: 'x' } } as const;
        const reads = markForwarded(snapshot.context, term, [read]);
        const proposal: RaftEvent = { type: 'requests.proposed', from: id, term, entries: [], reads };
        return leads ? runTurn(proposal) : [createOutcome(node, [{ to: leader, event: proposal }])];
      }
      case 'add':
      case 'remove':
      case 'transfer':
        if (event.type === 'add' && event.nodes.every((one) => membership.voters.includes(one))) return [];
        return leads ? runTurn(toAdminRequest(node, event)) : [];
      case 'snapshot.request':
        return [...runTurn(event), ...makeRoom(id, node, event)];
      case 'prevote.request':
        if (!snapshot.matches({ candidate: 'preVote' })) return runTurn(event);
        return steppers.flatMap((stepper) => runTurn(event, stepper));
      default: {
        const outcomes = runTurn(event);
        const isQuiet = event.hasResponses === true && event.type === 'append.request' && event.term === term;
        return isQuiet ? outcomes.map((outcome) => ({ ...outcome, sent: [] })) : outcomes;
      }
    }
  }

  return { start, step };
}

function compareWithLog(node: RaftNode, initial: Membership): void {
  const { context } = node.snapshot;
  invariant(node.state.length === context.commitIndex, 'a node has applied its log up to its commit index');
  const entries = restoreLog(node);
  checkDerivedState(context, (index) => findMembership(entries.slice(0, index)) ?? initial);
}

function timeoutsOf({ snapshot, unsynced }: RaftNode): readonly NodeEvent[] {
  const events: NodeEvent[] = [];
  if (snapshot.matches({ follower: 'following' })) events.push({ type: 'election.timeout' });
  if (snapshot.matches({ leader: 'transferring' })) events.push({ type: 'transfer.timeout' });
  if (Object.values(snapshot.context.progress).some(({ due }) => due === 'soon'))
    events.push({ type: 'batch.timeout' });
  if (unsynced.length > 0) events.push({ type: 'synced' });
  return events;
}

function toAdminRequest(
  { snapshot, incarnation }: RaftNode,
  event: Extract<NodeEvent, { type: 'add' | 'remove' | 'transfer' }>,
): RaftEvent {
  if (event.type === 'transfer') return { type: 'transfer.requested', to: event.to };
  const { settings, term, adminRequests, membership } = snapshot.context;
  const number = Math.max(MAX_WRITES, ...Object.values(adminRequests)) + 1;
  const by = { node: settings.id, term, incarnation, number };
  const added = event.type === 'add' ? event.nodes : [];
  const change = {
    type: 'change_members',
    add: added.filter((one) => membership.learners.includes(one)),
    learners: added.filter((one) => !membership.learners.includes(one)),
    remove: event.type === 'remove' ? event.nodes : [],
    ifIndex: null,
  } as const;
  return { type: 'change.requested', by, floor: 1, change };
}

type Steppers = readonly [plain: Stepper<Machine>, other: Stepper<Machine>];

/** The searches of one chart share its compiled transitions. */
const stepperCache = new WeakMap<Machine, Steppers>();

/**
 * When two nodes ask for pre-votes at the same time, their names decide which one goes first. The search tries both, so nodes can
 * swap names, and the result holds for any names.
 */
function createSteppers(chart: Machine): Steppers {
  const machine = createMachineWithStepLimit(configOf(chart), chart);
  const createDeferringStepper = (from: string) =>
    createStepper(
      machine.provide({
        guards: {
          defersTo: ({ context, event }) =>
            defersTo(context, { ...(event as Parameters<typeof defersTo>[1]), from }),
        },
      }) as Machine,
    );
  return [createDeferringStepper(''), createDeferringStepper('~')];
}

/**
 * Whether the node will ignore the message for ever: it is a response of an earlier term, or to a campaign of this term
 * that is over. Terms never decrease, unless the node loses its disk.
 */
function isDead({ snapshot, lossesLeft }: RaftNode, event: NodeEvent): boolean {
  if (lossesLeft > 0) return false;
  const { term } = snapshot.context;
  switch (event.type) {
    case 'vote.response':
      return event.term < term || (event.term === term && !snapshot.matches({ candidate: 'vote' }));
    case 'prevote.response':
    case 'append.response':
    case 'requests.proposed':
      return event.term < term;
    default:
      return false;
  }
}

/**
 * What is left of a message after its response. Of an earlier term, only its sender matters, which gets this node's
 * term. An `append.request` that brings nothing new still shows that the leader is alive, and after a crash what was
 * committed. An acknowledgement that the leader knows still shows that the follower is alive.
 */
function remainder(context: RaftContext, event: NodeEvent, mayCrash: boolean): NodeEvent {
  const { term, log, commitIndex, progress } = context;
  if (!('from' in event) || !('term' in event) || event.term > term) return event;
  const { type, from } = event;
  if (event.term < term) return { type, from, term: -1 } as NodeEvent;
  if (event.type === 'append.request') {
    const { match = 0, readmits } = event;
    const through = event.prevIndex + event.entries.length;
    if (through > commitIndex || readmits !== undefined || match > (mayCrash ? 0 : commitIndex)) return event;
    const index = mayCrash ? Math.min(event.commitIndex, through) : 0;
    if (index > 0 && index < log.base.index) return event;
    const shown = { prevIndex: index, prevTerm: termAt(log, index), commitIndex: index };
    return { type, from, term, ...shown, entries: [], round: 0, hasResponses: true } as NodeEvent;
  }
  if (event.type === 'append.response' && event.success && Object.hasOwn(progress, from)) {
    const { match, ackedRound } = progress[from]!;
    if (event.index <= match && event.round <= ackedRound) return { ...event, index: 0, round: 0 };
  }
  return event;
}
