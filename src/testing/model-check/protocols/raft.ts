import type { Progress, RaftContext, RaftInput } from '../../../../machines/raft/context.ts';
import { defersTo } from '../../../../machines/raft/election.ts';
import type { Entry, RaftEffect, RaftEvent, RaftMessage } from '../../../../machines/raft/events.ts';
import { entryAt, type Log, lastIndex, slice, termAt } from '../../../../machines/raft/log.ts';
import { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { markForwarded } from '../../../../machines/raft/reads.ts';
import { triage } from '../../../../machines/raft/terms.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import { createStepper, type Stepper } from '../../../runtime/step.ts';
import { type Model, type Outcome, type Sent, stateText, symmetries } from '../model.ts';
import {
  type Disk,
  externalEventsOf,
  type Mark,
  type NodeEvent,
  type Note,
  propertiesOf,
  type RaftLimits,
  type RaftNode,
  type RaftWorld,
  record,
} from './raft-world.ts';

/**
 * Raft's chart with its disk, as a system for the exhaustive search. Clients write and read one register. The chart runs as it is;
 * only its timers are replaced: a timeout may come at any time.
 */

type Machine = typeof raftMachine;
type RaftModel = Model<RaftNode, NodeEvent, RaftWorld>;

type Writable<T> = {
  -readonly [Field in keyof T]: T[Field] extends readonly (infer Item)[] ? Item[] : T[Field];
};

/** Where the search begins, if not with a new cluster. */
export type RaftStart = {
  /** What is on the disks, by node. */
  readonly disks?: { readonly [node: string]: Disk };
  readonly settings?: RaftInput['settings'];
};

const EMPTY_DISK: Disk = { term: 0, votedFor: null, entries: [] };

/** @param machine another version of the chart, for tests that plant a bug */
export function raftModel(
  limits: RaftLimits,
  machine: Machine = raftMachine,
  { disks = {}, settings = {} }: RaftStart = {},
): RaftModel {
  const { nodes, deposed, ...left } = limits;
  const actors = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
  const steppers = steppersOf(machine);
  const isSlow = limits.crashes > 0;

  const losses = limits['lost-disks'];
  const intact = losses > 0 ? actors.slice(0, -1) : actors;

  function start(
    id: string,
    { incarnation, disk, lossesLeft }: Omit<RaftNode, 'snapshot'>,
  ): Outcome<RaftNode, NodeEvent> {
    const isEmpty = disk.term === 0 && disk.entries.length === 0;
    const restored = { ...disk, base: { index: 0, term: 0 }, checkpoint: null, incoming: null };
    const { snapshot } = steppers.plain.start({
      id,
      voters: actors,
      seed: 1,
      settings,
      ...(incarnation === 1 ? {} : { incarnation }),
      ...(isEmpty ? {} : { restored }),
    });
    return { local: { snapshot, disk, incarnation, lossesLeft }, sent: [], note: null };
  }

  const model: RaftModel = {
    actors,
    symmetries: symmetries([actors]),
    shared: { left, leaders: {}, committed: [], operations: [], readIndexes: [], broken: null },
    start: (id) =>
      start(id, {
        incarnation: 1,
        disk: disks[id] ?? EMPTY_DISK,
        lossesLeft: intact.includes(id) ? 0 : losses,
      }),
    step(id, node, event) {
      const { snapshot, disk, incarnation, lossesLeft } = node;
      const { log, ownLog, term, leader } = snapshot.context;
      const leads = snapshot.matches('leader');
      const origin = { node: id, incarnation, floor: 1 };
      const tell = (told: RaftEvent, from = node) => [run(steppers.plain, id, from, told, isSlow)];
      switch (event.type) {
        case 'crash':
          return [start(id, { incarnation: incarnation + 1, disk, lossesLeft })];
        case 'lose-disk':
          return [start(id, { incarnation: incarnation + 1, disk: EMPTY_DISK, lossesLeft: lossesLeft - 1 })];
        case 'campaign':
          if (leads || snapshot.matches({ follower: 'following' })) return [];
          return tell({ type: 'election.timeout' });
        case 'heartbeat.timeout':
        case 'quorum.timeout':
          return leads ? tell(event) : [];
        case 'synced': {
          const entries = slice(log, 1, ownLog.writtenIndex);
          return tell(
            { type: 'log.durable', index: ownLog.writtenIndex, term },
            { ...node, disk: { ...disk, entries } },
          );
        }
        case 'write': {
          if (!leads) return [];
          const { number } = event;
          const entry: Entry = {
            term,
            op: { type: 'write', key: 'x', value: number },
            origin,
            number,
            bytes: 1,
          };
          return tell({ type: 'requests.proposed', from: id, term, entries: [entry], reads: [] });
        }
        case 'read': {
          if (leader === null) return [];
          const read = { origin, number: event.number, op: { type: 'read', key: 'x' } } as const;
          const reads = markForwarded(snapshot.context, term, [read]);
          const proposal: RaftEvent = { type: 'requests.proposed', from: id, term, entries: [], reads };
          return leads
            ? tell(proposal)
            : [{ local: node, sent: [{ to: leader, event: proposal }], note: null }];
        }
        case 'remove': {
          if (!leads) return [];
          const change = {
            type: 'change_members',
            add: [],
            learners: [],
            remove: event.nodes,
            ifIndex: null,
          } as const;
          return tell({
            type: 'change.requested',
            by: { node: id, term, incarnation, number: 1 },
            floor: 1,
            change,
          });
        }
        case 'prevote.request':
          if (!snapshot.matches({ candidate: 'preVote' })) return tell(event);
          return steppers.ties.map((stepper) => run(stepper, id, node, event, isSlow));
        default: {
          const outcomes = tell(event);
          const isQuiet = event.isAnswered === true && event.type === 'append.request' && event.term === term;
          return isQuiet ? outcomes.map((outcome) => ({ ...outcome, sent: [] })) : outcomes;
        }
      }
    },
    timeouts(_id, { snapshot, disk }) {
      const { progress, ownLog } = snapshot.context;
      const events: NodeEvent[] = [];
      if (snapshot.matches({ follower: 'following' })) events.push({ type: 'election.timeout' });
      if (Object.values(progress).some(({ due }) => due === 'soon')) events.push({ type: 'batch.timeout' });
      if (snapshot.matches('leader') && disk.entries.length < ownLog.writtenIndex)
        events.push({ type: 'synced' });
      return events;
    },
    externalEvents: (world) => externalEventsOf(actors, world),
    record: (world, id, note) => record(world, id, note as Note),
    view: viewOf,
    show: ({ snapshot: { value, context } }) =>
      `${stateText(value)}, term ${context.term}, log ${lastIndex(context.log)}, committed ${context.commitIndex}`,
    // A node sends a read once. Copies would only be answered twice.
    isRepeatable: ({ type }) => type !== 'requests.proposed',
    isDead,
    remainder: ({ snapshot, lossesLeft }, event) =>
      lossesLeft > 0 ? event : remainder(snapshot.context, event, isSlow),
    properties: propertiesOf(limits),
  };
  if (deposed > 0) return withoutSuccessor(startAfterElections(model, 2));
  // Before all nodes have the first entry, a node without its disk can start a second cluster (decision 0029).
  return losses > 0 ? startAfterElections(model, 1) : model;
}

/**
 * Begins the search after the first nodes have each won an election, and have committed an entry. An earlier leader has
 * heard nothing of a later one. The requests of the first election may still arrive, also a second time.
 */
function startAfterElections(model: RaftModel, elections: number): RaftModel {
  const { actors } = model;
  const nodes = new Map(actors.map((id) => [id, model.start(id)]));
  let { shared } = model;
  for (const [election, candidate] of actors.slice(0, elections).entries()) {
    const reachable = actors.slice(election);
    // The followers of an earlier leader first notice that it is silent.
    const followers = election === 0 ? [] : reachable;
    const queue: Sent<NodeEvent>[] = followers.map((to) => ({ to, event: { type: 'election.timeout' } }));
    queue.push({ to: candidate, event: { type: 'campaign' } });
    for (const { to, event } of queue) {
      const before = nodes.get(to) as Outcome<RaftNode, NodeEvent>;
      const [after] = model.step(to, before.local, event);
      if (after === undefined) continue;
      const late = to === actors[0] ? after.sent : [];
      nodes.set(to, { local: after.local, sent: [...before.sent, ...late], note: null });
      if (after.note !== null) shared = model.record(shared, to, after.note);
      queue.push(...after.sent.filter((message) => reachable.includes(message.to)));
    }
  }
  return {
    ...model,
    // The leaders and the node that may lose its disk differ from the others.
    symmetries: symmetries([actors.slice(elections, -1)]),
    shared,
    start: (id) => nodes.get(id) as Outcome<RaftNode, NodeEvent>,
  };
}

/** The second node, which leads the latest term, takes no more events. */
function withoutSuccessor(model: RaftModel): RaftModel {
  const successor = model.actors[1];
  return {
    ...model,
    step(id, node, event) {
      if (id === successor) return [];
      const isForOthers = ({ to }: Sent<NodeEvent>) => to !== successor;
      return model
        .step(id, node, event)
        .map((outcome) => ({ ...outcome, sent: outcome.sent.filter(isForOthers) }));
    },
    // Without the successor, no request may get an answer.
    properties: model.properties.filter(({ kind }) => kind === 'always'),
  };
}

type Steppers = { readonly plain: Stepper<Machine>; readonly ties: readonly Stepper<Machine>[] };

/**
 * When two nodes ask for pre-votes at the same time, their names decide which one goes first. The search tries both, so nodes can
 * swap names, and the result holds for any names.
 */
function steppersOf(machine: Machine): Steppers {
  const deferring = (from: string) =>
    createStepper(
      machine.provide({
        guards: {
          defersTo: ({ context, event }) =>
            defersTo(context, { ...(event as Parameters<typeof defersTo>[1]), from }),
        },
      }) as Machine,
    );
  const first = deferring('');
  return { plain: first, ties: [first, deferring('~')] };
}

/** Passes events to the chart until nothing follows from them, and carries out the effects. */
function run(
  stepper: Stepper<Machine>,
  id: string,
  node: RaftNode,
  first: RaftEvent,
  isSlow: boolean,
): Outcome<RaftNode, NodeEvent> {
  const { incarnation, lossesLeft } = node;
  let { snapshot, disk } = node;
  let applied = snapshot.context.commitIndex;
  const sent: Sent<NodeEvent>[] = [];
  const note: Writable<Note> = { leads: null, applied: null, written: [], read: [] };
  let event: RaftEvent | null = first;
  while (event !== null) {
    const effects: RaftEffect[] = [];
    const tell = (event: RaftEvent) => {
      const step = stepper.step(snapshot, event);
      snapshot = step.snapshot;
      effects.push(...step.effects);
    };
    if (isMessage(event)) {
      let next = triage(snapshot.context.term, event, false);
      if (next?.type === 'term.seen') {
        tell(next);
        next = triage(snapshot.context.term, event, true);
      }
      if (next !== null) tell(next);
    } else tell(event);
    tell({ type: 'turn.ended' });
    let isVoteWritten = false;
    let isLogWritten = false;
    for (const effect of effects) {
      switch (effect.type) {
        case 'send':
          sent.push({ to: effect.to, event: { ...effect.message, from: id } as NodeEvent });
          break;
        case 'persist':
          isVoteWritten ||= effect.hardState !== null;
          isLogWritten ||= effect.log !== null;
          if (effect.hardState !== null) disk = { entries: disk.entries, ...effect.hardState };
          break;
        case 'apply':
          note.applied = {
            from: note.applied?.from ?? effect.firstIndex,
            marks: [...(note.applied?.marks ?? []), ...effect.entries.map(markOf)],
          };
          applied = effect.firstIndex + effect.entries.length - 1;
          for (const { origin, number } of effect.entries) {
            if (origin?.node === id && origin.incarnation === incarnation) note.written.push(number);
          }
          break;
        case 'reads.confirmed':
          for (const { number } of effect.reads)
            note.read.push({ number, value: valueAt(snapshot.context.log, applied), index: applied });
          break;
        case 'leader.changed':
          if (effect.leader === id) note.leads = effect.term;
          break;
        default:
      }
    }
    event = null;
    const leads = snapshot.matches('leader');
    // Only the entries of a leader leave before they are on its disk. Everything else waits for the sync, so a crash before the
    // sync is a crash before the event.
    if (isVoteWritten || (isLogWritten && !(leads && isSlow))) {
      const { log, term } = snapshot.context;
      disk = { ...disk, entries: slice(log, 1, lastIndex(log)) };
      if (leads && isLogWritten) event = { type: 'log.durable', index: lastIndex(log), term };
    }
  }
  const isQuiet = note.leads === null && note.applied === null && note.read.length === 0;
  return { local: { snapshot, disk, incarnation, lossesLeft }, sent, note: isQuiet ? null : note };
}

function isMessage(event: RaftEvent): event is RaftMessage {
  return event.type.endsWith('.request') || event.type.endsWith('.response');
}

function markOf({ term, number }: Entry): Mark {
  return [term, number];
}

/** The value of the register after the entry at `index`. */
function valueAt(log: Log, index: number): number | null {
  for (let i = index; i > 0; i -= 1) {
    const { op } = entryAt(log, i);
    if (op?.type === 'write') return op.value as number;
  }
  return null;
}

/** What decides how a node goes on, and which messages it will not need any more. */

/**
 * Whether the node will ignore the message for ever: it is an answer of an earlier term, or to a campaign of this term that is
 * over. Terms never decrease, unless the node loses its disk.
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
 * What is left of an answered message. Of an earlier term, only its sender matters, which gets this node's term. An
 * `append.request` that brings nothing new still shows that the leader is alive, and after a crash what was committed. An
 * acknowledgement that the leader knows still shows that the follower is alive.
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
    const shown = { prevIndex: index, prevTerm: termAt(log, index), commitIndex: index };
    return { type, from, term, ...shown, entries: [], round: 0, isAnswered: true } as NodeEvent;
  }
  if (event.type === 'append.response' && event.success && Object.hasOwn(progress, from)) {
    const { match, ackedRound } = progress[from] as Progress;
    if (event.index <= match && event.round <= ackedRound) return { ...event, index: 0, round: 0 };
  }
  return event;
}

/** All that decides what a node does next. Timers, random numbers and statistics do not. */
function viewOf({ snapshot, disk, incarnation, lossesLeft }: RaftNode): unknown {
  const { value, context } = snapshot;
  const {
    log,
    memberships,
    settings: _settings,
    electionTimeout: _timeout,
    decided: _decided,
    dropped: _dropped,
    peers: _peers,
    membership: _membership,
    adminRequests,
    ...rest
  } = context;
  return {
    ...rest,
    value,
    incarnation,
    lossesLeft,
    // Their keys are "incarnation node".
    adminRequests: new Set(Object.entries(adminRequests).map(([key, number]) => [...key.split(' '), number])),
    log: slice(log, 1, lastIndex(log)).map(entryView),
    memberships: memberships.map(({ index, membership }) => [index, membershipView(membership)]),
    disk: [disk.term, disk.votedFor, disk.recovering === true, disk.entries.map(entryView)],
  };
}

const entryView = ({ term, number, origin, op }: Entry) => [
  term,
  number,
  origin?.node ?? null,
  op?.type === 'members' ? membershipView(op.membership) : null,
];

/** The lists of a membership are sorted by name, so an exchange of names changes their order. */
const membershipView = ({ voters, outgoing, learners }: Membership) => [
  new Set(voters),
  new Set(outgoing),
  new Set(learners),
];
