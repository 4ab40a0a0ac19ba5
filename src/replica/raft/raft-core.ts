import type { Subject } from 'rxjs';
import type { EventOf } from '../../../machines/chart.ts';
import type { RaftInput } from '../../../machines/raft/context.ts';
import type {
  AppendResponse,
  MessageBody,
  RaftEffect,
  RaftEvent,
  RaftMessage,
} from '../../../machines/raft/events.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { triage } from '../../../machines/raft/terms.ts';
import { type ActorStep, ChartActor, listen } from '../../runtime/chart-actor.ts';
import { PersistFirst, type PersistFirstHost } from '../../runtime/persist-first.ts';
import type { Disk, DiskFailure } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';

/** The stepper of the raft chart. */
export const raftStepper = createStepper(raftMachine);

/** An effect that the node carries out; `RaftCore` handles all others itself. */
export type RaftTask = Exclude<Released, { type: 'log.durable' }>;

/** The callbacks of `RaftCore`. */
type RaftCoreHost = {
  /** Carries out an effect. The writes that it depends on are durable. */
  release(effect: RaftTask): void;
  /** A sync has ended. The effects that it released may have opened a turn. */
  onSync(): void;
  /** The disk has failed for good. Called once. */
  onFailure(failure: DiskFailure): void;
};

/**
 * The raft actor and its outlet. Events come in turns: the chart replicates and commits once for all events of a turn,
 * and one sync makes all their writes durable.
 */
export class RaftCore {
  readonly actor: ChartActor<typeof raftMachine>;
  readonly #id: string;
  readonly #outlet: Outlet;
  readonly #host: RaftCoreHost;
  /** The actor has taken an event since the last turn ended. */
  #isOpen = false;

  constructor(id: string, disk: Disk, host: RaftCoreHost, steps?: Subject<ActorStep>, stepper = raftStepper) {
    this.#id = id;
    this.#host = host;
    this.actor = new ChartActor('raft', stepper, steps);
    this.#outlet = new Outlet(disk, {
      release: (effect) => this.#release(effect),
      onSync: () => host.onSync(),
      onFailure: (failure) => host.onFailure(failure),
    });
    listen(this.actor.outlet, (effect) => this.#outlet.take(effect));
  }

  /** No effect waits for the disk. */
  get isClear(): boolean {
    return this.#outlet.isClear;
  }

  start(input: RaftInput): void {
    this.actor.start(input);
  }

  /** Passes an event to the chart. Ignores it if the disk has failed. */
  tell(event: RaftEvent): void {
    if (this.#outlet.hasFailed) return;
    this.#isOpen = true;
    this.actor.inbox.next(event);
  }

  /** Takes a message of another node. A newer term is handled before the message itself: see `terms.ts`. */
  receive(message: RaftMessage): void {
    let event = triage(this.actor.snapshot.context.term, message, false);
    if (event?.type === 'term.seen') {
      this.tell(event);
      event = triage(this.actor.snapshot.context.term, message, true);
    }
    if (event !== null) this.tell(event);
  }

  /** Opens a turn without an event, so that the next `endTurn` ends one. */
  openTurn(): void {
    this.#isOpen = true;
  }

  /**
   * Ends the open turn. @returns false if there was none. After true, call it again: the effects may have opened
   * another turn
   */
  endTurn(): boolean {
    if (!this.#isOpen || this.#outlet.hasFailed) return false;
    this.#isOpen = false;
    this.actor.inbox.next({ type: 'turn.ended' });
    this.#outlet.endTurn();
    return true;
  }

  /** Stops the core, because another user of the disk found that the disk has failed. */
  fail(failure: DiskFailure): void {
    this.#outlet.fail(failure);
  }

  #release(effect: Released): void {
    if (effect.type !== 'log.durable') return this.#host.release(effect);
    // Only a leader counts copies of the log, so other nodes skip this event.
    if (this.actor.snapshot.context.leader === this.#id) this.tell(effect);
  }
}

/** The effects that are writes. */
type Written = 'persist' | 'compact' | 'snapshot.stage' | 'snapshot.install';
/** The other effects, and the event that tells the chart how far its log is durable. */
export type Released = Exclude<RaftEffect, { type: Written }> | EventOf<RaftEvent, 'log.durable'>;

type Acknowledgement = {
  readonly type: 'send';
  readonly to: string;
  readonly message: MessageBody<AppendResponse>;
};

/**
 * Carries the effects of the raft chart to the disk and to the node. An effect waits only for the writes that it depends
 * on: `#dependsOn` says which, and why.
 */
export class Outlet {
  readonly #queue: PersistFirst<Released>;
  readonly #host: PersistFirstHost<Released>;
  /** The numbers of the syncs that make the latest vote, log entries and snapshot durable; 0 before the first write. */
  #voteSync = 0;
  /** The sync that makes the first term of this incarnation durable. */
  #firstVoteSync = 0;
  #logSync = 0;
  #snapshotSync = 0;
  /** The latest acknowledgement that was sent. */
  #sent: Acknowledgement | null = null;
  /** An acknowledgement of this turn that should not wait for the disk: see `#answerNow`. */
  #urgent: Acknowledgement | null = null;

  constructor(disk: Disk, host: PersistFirstHost<Released>) {
    this.#host = host;
    this.#queue = new PersistFirst(disk, {
      release: (effect) => this.#release(effect),
      onSync: () => host.onSync(),
      onFailure: (failure, waiting) => host.onFailure(failure, waiting),
    });
  }

  /** No effect waits for the disk. */
  get isClear(): boolean {
    return this.#queue.isClear;
  }

  /** The disk has failed. No effect is released any more. */
  get hasFailed(): boolean {
    return this.#queue.hasFailed;
  }

  take(effect: RaftEffect): void {
    switch (effect.type) {
      case 'persist': {
        const sync = this.#queue.write(effect);
        if (effect.hardState !== null) this.#voteSync = sync;
        this.#firstVoteSync ||= this.#voteSync;
        const last = effect.log?.entries.at(-1);
        if (effect.log === null || last === undefined) return;
        this.#logSync = sync;
        const index = effect.log.from + effect.log.entries.length - 1;
        return this.#queue.put({ type: 'log.durable', index, term: last.term }, sync);
      }
      case 'snapshot.stage':
        this.#snapshotSync = this.#queue.write(effect);
        return;
      case 'snapshot.install':
        this.#snapshotSync = this.#queue.write(effect);
        // The snapshot replaces the log, too.
        this.#logSync = this.#snapshotSync;
        return;
      case 'compact':
        this.#queue.write(effect);
        return;
      case 'timer.set':
      case 'timer.clear':
        // Timers send nothing to other nodes, so they do not wait for the disk.
        if (!this.#queue.hasFailed) this.#host.release(effect);
        return;
      default:
        if (isAcknowledgement(effect)) this.#noteUrgent(effect);
        return this.#queue.put(effect, this.#dependsOn(effect));
    }
  }

  /** Makes the writes of this turn durable, and releases what waited for them. */
  endTurn(): void {
    this.#queue.endTurn();
    this.#answerNow();
  }

  /** Stops the outlet, because another user of the disk found that the disk has failed. */
  fail(failure: DiskFailure): void {
    this.#queue.fail(failure);
  }

  /**
   * The sync that must end before an effect is released.
   *
   * Almost all effects wait for the latest term and vote. A node that forgot them could vote twice in a term, or lead it
   * twice.
   */
  #dependsOn(effect: Exclude<Released, { type: 'log.durable' }>): number {
    if (effect.type === 'leader.changed') {
      // A node may forward requests to a new leader while its own disk still writes the new term, because forwarding
      // is no vote. The first term is an exception: after a restart, a term on the disk shows that clients may have
      // had answers (`hasEarlierIncarnation`).
      return Math.max(this.#firstVoteSync, this.#snapshotSync);
    }
    if (effect.type !== 'send') {
      // Committed entries are applied and answered before they are on this disk, because a majority has them on disk.
      // But the state of a snapshot is read from this disk, and later entries are applied to it.
      return Math.max(this.#voteSync, this.#snapshotSync);
    }
    const { message } = effect;
    switch (message.type) {
      case 'append.response':
        // The leader counts this copy of the log as durable. A refusal depends only on the term.
        return message.success ? Math.max(this.#voteSync, this.#logSync) : this.#voteSync;
      case 'snapshot.response':
        // The leader does not send this chunk again. After the last chunk, it counts the log up to the snapshot as
        // durable.
        return Math.max(this.#voteSync, this.#logSync, this.#snapshotSync);
      case 'vote.request':
      case 'vote.response':
        // The message contains this node's vote. A candidate votes for itself.
        return this.#voteSync;
      case 'append.request':
        // Followers may get the entries before they are on the leader's disk (thesis section 10.2.1). The leader
        // counts its own copy only after `log.durable`.
        return this.#voteSync;
      case 'snapshot.request':
      case 'campaign.request':
      case 'prevote.request':
      case 'prevote.response':
        // These messages depend only on the term.
        return this.#voteSync;
    }
  }

  #release(effect: Released): void {
    if (isAcknowledgement(effect)) {
      this.#sent = effect;
      if (this.#urgent === effect) this.#urgent = null;
    }
    this.#host.release(effect);
  }

  /**
   * Marks an acknowledgement as urgent if it confirms reads or answers a heartbeat. An acknowledgement of new entries
   * can wait for the disk.
   */
  #noteUrgent(effect: Acknowledgement): void {
    const isOfNewEntries = this.#logSync === this.#queue.nextSync;
    const { term, round } = effect.message;
    const sent = this.#sent?.message;
    if (!isOfNewEntries || sent?.term !== term || round > sent.round) this.#urgent = effect;
  }

  /**
   * Answers the leader before the new entries are on disk: repeats the last acknowledgement, with the new round of
   * reads. An acknowledgement stays true for the whole term.
   *
   * In a new term there is no earlier one. Then a refusal shows the leader that this node follows it. Otherwise the
   * leader would step down if its followers need longer than an election timeout to write the first entries.
   */
  #answerNow(): void {
    const urgent = this.#urgent;
    const sent = this.#sent;
    this.#urgent = null;
    if (urgent === null || this.#queue.hasFailed) return;
    if (sent?.message.term === urgent.message.term) {
      // All other fields are the new ones: the node may have noticed meanwhile that it is recovering.
      return this.#release({ ...urgent, message: { ...urgent.message, index: sent.message.index } });
    }
    if (!this.#queue.isDurable(this.#voteSync)) return;
    this.#release({ ...urgent, message: { ...urgent.message, success: false, index: 0 } });
  }
}

function isAcknowledgement(effect: Released): effect is Acknowledgement {
  return effect.type === 'send' && effect.message.type === 'append.response' && effect.message.success;
}
