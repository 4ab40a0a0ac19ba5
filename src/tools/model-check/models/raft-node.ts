import type { SnapshotFrom } from 'xstate';
import type { RestoredState } from '../../../../machines/raft/context.ts';
import type { Entry, RaftEffect, RaftEvent, RaftMessage } from '../../../../machines/raft/events.ts';
import { type Log, lastIndex, slice } from '../../../../machines/raft/log.ts';
import type { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { triage } from '../../../../machines/raft/terms.ts';
import type { Membership } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Stepper } from '../../../core/runtime/step.ts';
import type { EventOutcome, Sent } from '../model.ts';
import { checkQuorums } from './raft-derived-state.ts';

/** A node in a check: Raft's chart, with a disk and a state machine that change only through the chart's effects. */
export type RaftNode = {
  readonly snapshot: SnapshotFrom<typeof raftMachine>;
  readonly disk: Disk;
  /** The entries that a leader has written after those of `disk`. A crash loses them. */
  readonly unsynced: readonly Entry[];
  /** The state machine: every entry that it has applied. */
  readonly state: readonly Entry[];
  /** The number of this incarnation: 1 for the first. */
  readonly incarnation: number;
  /** How often this node may still lose its disk. Until then, its term can decrease. */
  readonly lossesLeft: number;
  /** Until a node has discarded its state, its commit index can decrease. */
  readonly discard: 'never' | 'possible' | 'done';
};

/** `state` is the content of the checkpoint. */
type Disk = RestoredState & { readonly state: readonly Entry[] };

export const EMPTY_DISK: Disk = {
  term: 0,
  votedFor: null,
  base: { index: 0, term: 0 },
  entries: [],
  checkpoint: null,
  incoming: null,
  state: [],
};

/** Events that the chart does not have. */
type ModelEvent =
  | { readonly type: 'campaign' | 'crash' | 'lose-disk' | 'synced' }
  | { readonly type: 'write' | 'read'; readonly number: number }
  | { readonly type: 'add' | 'remove'; readonly nodes: readonly string[] }
  | { readonly type: 'transfer'; readonly to: string };

export type NodeEvent = (RaftEvent | ModelEvent) & {
  /** The responses to this message are in flight already. */
  readonly hasResponses?: true;
  /** The content of a snapshot, which is all in its last chunk. */
  readonly state?: readonly Entry[];
};

/** What distinguishes the entries at one index. */
export type EntryId = readonly [term: number, number: number];

/** What happened in one turn of a node. */
export type TurnNote = {
  /** The term whose election it has won. */
  leads: number | null;
  /** Its term and its whole state machine, if that has changed. */
  applied: { readonly term: number; readonly marks: readonly EntryId[] } | null;
  readonly written: number[];
  readonly read: { readonly number: number; readonly value: number | null; readonly index: number }[];
};

/** Passes one event to a node, and carries out all that follows from it. */
export class Turn {
  readonly #stepper: Stepper<typeof raftMachine>;
  readonly #node: { -readonly [Field in keyof RaftNode]: RaftNode[Field] };
  readonly #sent: Sent<NodeEvent>[] = [];
  readonly #note: TurnNote = { leads: null, applied: null, written: [], read: [] };

  constructor(stepper: Stepper<typeof raftMachine>, node: RaftNode) {
    this.#stepper = stepper;
    this.#node = { ...node };
  }

  /**
   * Only the entries of a leader leave before they are on its disk. Everything else waits for the sync, so a crash
   * before the sync is a crash before the event.
   *
   * @param hasSeparateSync whether the sync of a leader's entries is an event of its own, `synced`
   */
  run(event: NodeEvent, hasSeparateSync: boolean): EventOutcome<RaftNode, NodeEvent> {
    const node = this.#node;
    const note = this.#note;
    const { state } = node;
    if (event.type === 'synced') this.#reportSync();
    else this.#handle(event as RaftEvent);
    if (!hasSeparateSync && node.unsynced.length > 0 && node.snapshot.matches('leader')) this.#reportSync();
    if (!node.snapshot.matches('leader')) this.#sync();
    const { term, snapshots } = node.snapshot.context;
    const index = snapshots.checkpointing?.index;
    if (index === node.disk.state.length) this.#handle({ type: 'checkpoint.durable', index });
    // A search with crashes skips this check, like the property Persistence, so that it continues until it can show the
    // harm.
    if (!hasSeparateSync) this.#checkVotes();
    if (node.state !== state) note.applied = { term, marks: node.state.map(entryIdOf) };
    const isQuiet = note.leads === null && note.applied === null && note.read.length === 0;
    return { local: node, sent: this.#sent, note: isQuiet ? null : note };
  }

  #checkVotes(): void {
    for (const { to, event } of this.#sent) {
      if (event.type !== 'vote.response' || !event.granted) continue;
      invariant(this.#node.snapshot.context.votedFor === to, 'a node records each vote that it grants');
    }
  }

  #handle(event: RaftEvent): void {
    if (isMessage(event)) this.#receive(event);
    else this.#stepChart(event);
    this.#stepChart({ type: 'turn.ended' });
  }

  #receive(message: RaftMessage): void {
    const { term, votedFor } = this.#node.snapshot.context;
    let next = triage(term, message, false);
    if (next?.type === 'term.seen') {
      this.#stepChart(next);
      next = triage(this.#node.snapshot.context.term, message, true);
    }
    if (next !== null) this.#stepChart(next);
    const isSameVote = this.#node.snapshot.context.votedFor === votedFor;
    invariant(message.term >= term || isSameVote, 'a request from an earlier term gets no vote');
  }

  #stepChart(event: RaftEvent): void {
    const previousLeaderTerm = this.#node.snapshot.matches('leader')
      ? this.#node.snapshot.context.term
      : null;
    const { snapshot, effects } = this.#stepper.step(this.#node.snapshot, event);
    checkQuorums(this.#node.snapshot.context, snapshot.context);
    this.#node.snapshot = snapshot;
    if (snapshot.matches('leader') && snapshot.context.term !== previousLeaderTerm)
      this.#note.leads = snapshot.context.term;
    for (const effect of effects) {
      this.#store(effect, event);
      this.#carryOut(effect);
    }
  }

  #carryOut(effect: RaftEffect): void {
    const node = this.#node;
    const { state, disk, incarnation } = node;
    const from = node.snapshot.context.settings.id;
    switch (effect.type) {
      case 'send':
        this.#sent.push({ to: effect.to, event: { ...effect.message, from } as NodeEvent });
        break;
      case 'snapshot.send': {
        const { to, ...chunk } = effect;
        const content = { items: [], next: null, state: state.slice(0, chunk.checkpoint.index) };
        this.#sent.push({ to, event: { ...chunk, ...content, type: 'snapshot.request', from } });
        break;
      }
      case 'apply':
        invariant(effect.firstIndex === state.length + 1, 'a node applies each entry once, in order', () => ({
          applied: state.length,
          next: effect.firstIndex,
        }));
        node.state = [...state, ...effect.entries];
        for (const { op, origin, number } of effect.entries) {
          const isOwn = origin?.node === from && origin.incarnation === incarnation;
          if (isOwn && op?.type === 'write') this.#note.written.push(number);
        }
        break;
      case 'state.restore':
        invariant(disk.state.length >= state.length, 'a snapshot never undoes an applied entry');
        node.state = disk.state;
        break;
      case 'reads.confirmed': {
        const value = state.findLast(({ op }) => op?.type === 'write')?.number ?? null;
        for (const { op, number } of effect.reads) {
          if (op.type === 'read') this.#note.read.push({ number, value, index: state.length });
        }
        break;
      }
      default:
    }
  }

  /** Carries out the effects that concern the disk. */
  #store(effect: RaftEffect, cause: NodeEvent): void {
    const node = this.#node;
    switch (effect.type) {
      case 'persist':
        if (effect.hardState !== null) node.disk = { ...node.disk, recovering: false, ...effect.hardState };
        if (effect.log !== null) this.#write(effect.log.from, effect.log.entries);
        break;
      case 'checkpoint':
        if (durableIndexOf(node.disk) < effect.checkpoint.index) this.#sync();
        node.disk = { ...node.disk, checkpoint: effect.checkpoint, state: node.state };
        break;
      case 'compact': {
        const entries = node.disk.entries.slice(effect.through - node.disk.base.index);
        node.disk = { ...node.disk, base: { index: effect.through, term: effect.term }, entries };
        break;
      }
      case 'snapshot.stage': {
        const { index, term } = effect.checkpoint;
        node.disk = {
          ...node.disk,
          incoming: { index, term, after: effect.next, leaderTerm: node.disk.term },
        };
        break;
      }
      case 'snapshot.abandon':
        node.disk = { ...node.disk, incoming: null };
        break;
      case 'snapshot.install': {
        const { checkpoint } = effect;
        const base = { index: checkpoint.index, term: checkpoint.term };
        node.disk = { ...node.disk, base, entries: [], checkpoint, incoming: null, state: cause.state ?? [] };
        node.unsynced = [];
        break;
      }
      default:
    }
  }

  /** Replaces the end of the stored log, from the index `from` on. */
  #write(from: number, entries: readonly Entry[]): void {
    const { disk, unsynced } = this.#node;
    const kept = from - 1 - disk.base.index;
    invariant(kept <= disk.entries.length + unsynced.length, 'the log on disk has no gap', () => ({ from }));
    this.#node.disk = { ...disk, entries: disk.entries.slice(0, kept) };
    this.#node.unsynced = [...unsynced.slice(0, Math.max(0, kept - disk.entries.length)), ...entries];
  }

  #sync(): void {
    const { disk, unsynced } = this.#node;
    if (unsynced.length === 0) return;
    this.#node.disk = { ...disk, entries: [...disk.entries, ...unsynced] };
    this.#node.unsynced = [];
  }

  #reportSync(): void {
    this.#sync();
    const { disk, snapshot } = this.#node;
    this.#handle({ type: 'log.durable', index: durableIndexOf(disk), term: snapshot.context.term });
  }
}

function isMessage(event: RaftEvent): event is RaftMessage {
  return event.type.endsWith('.request') || event.type.endsWith('.response');
}

const durableIndexOf = ({ base, entries }: Disk) => base.index + entries.length;

export const entryIdOf = ({ term, number }: Entry): EntryId => [term, number];

/** The entries that were not compacted. */
export const retainedEntries = (log: Log) => slice(log, log.base.index + 1, lastIndex(log));

/** The whole log from index 1, also after a compaction. */
export function restoreLog({ state, snapshot }: RaftNode): readonly Entry[] {
  const { log } = snapshot.context;
  return [...state.slice(0, log.base.index), ...retainedEntries(log)];
}

/** All that decides what a node does next. Timers, random numbers and statistics do not. */
export function viewOf(node: RaftNode): unknown {
  const { snapshot, disk, unsynced, state, incarnation, lossesLeft, discard } = node;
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
    discard,
    // Their keys are "incarnation node".
    adminRequests: new Set(Object.entries(adminRequests).map(([key, number]) => [...key.split(' '), number])),
    log: [log.base, retainedEntries(log).map(entryView)],
    state: state.map(entryIdOf),
    unsynced: unsynced.length,
    memberships: memberships.map(({ index, membership }) => [index, membershipView(membership)]),
    disk: [
      disk.term,
      disk.votedFor,
      disk.recovering === true,
      disk.discardedFor?.index ?? 0,
      disk.incoming,
      disk.base.index,
      disk.state.length,
      disk.entries.map(entryView),
    ],
  };
}

const entryView = ({ term, number, origin, op }: Entry) => [
  term,
  number,
  origin?.node ?? null,
  op?.type === 'members' ? membershipView(op.membership as Membership) : null,
];

/** Converts the lists of a membership to sets. The lists are sorted by name, so a symmetry would change their order. */
const membershipView = ({ voters, outgoing, learners }: Membership) => [
  new Set(voters),
  new Set(outgoing),
  new Set(learners),
];
