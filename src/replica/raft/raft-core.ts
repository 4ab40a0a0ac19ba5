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

/** The transition function of the Raft statechart. */
export const raftStepper = createStepper(raftMachine);

/** An effect of the Raft statechart that the replica must execute. `RaftCore` handles disk writes itself. */
export type RaftTask = Exclude<Released, { type: 'log.durable' }>;

/** The callbacks that `RaftCore` needs from its replica. */
type RaftCoreHost = {
  /** Executes an effect. Called only after the disk writes that the effect depends on are durable. */
  release(effect: RaftTask): void;
  /** Called after each disk sync, so that the replica can send any output of the effects that waited for the sync. */
  onSync(): void;
  /** Called once if the disk fails permanently. */
  onFailure(failure: DiskFailure): void;
};

/**
 * Runs the Raft statechart, and holds back its effects until the writes they depend on are durable. Events are handled
 * in batches called turns: replication, commit and the disk sync each happen once per turn.
 */
export class RaftCore {
  readonly actor: ChartActor<typeof raftMachine>;
  readonly #id: string;
  readonly #outlet: Outlet;
  readonly #host: RaftCoreHost;
  /** True if the statechart has received an event since the last call to `endTurn`. */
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

  /** True if no effect is waiting for a disk sync. */
  get isClear(): boolean {
    return this.#outlet.isClear;
  }

  get isTermDurable(): boolean {
    return this.#outlet.isTermDurable;
  }

  start(input: RaftInput): void {
    this.actor.start(input);
  }

  /** Sends an event to the Raft statechart. Does nothing if the disk has failed. */
  tell(event: RaftEvent): void {
    if (this.#outlet.hasFailed) return;
    this.#isOpen = true;
    this.actor.inbox.next(event);
  }

  /** Handles a peer's message. If it carries a newer term, the node adopts that term first (see `terms.ts`). */
  receive(message: RaftMessage): void {
    let event = triage(this.actor.snapshot.context.term, message, false);
    if (event?.type === 'term.seen') {
      this.tell(event);
      event = triage(this.actor.snapshot.context.term, message, true);
    }
    if (event !== null) this.tell(event);
  }

  /** Forces the next call to `endTurn` to do its work even if no event has arrived. */
  openTurn(): void {
    this.#isOpen = true;
  }

  /**
   * Ends the current turn (batch of events), and starts syncing its writes. Returns false if there was nothing to do.
   * Call it until it returns false, because executing the turn's effects may produce further events.
   */
  endTurn(): boolean {
    if (!this.#isOpen || this.#outlet.hasFailed) return false;
    this.#isOpen = false;
    this.actor.inbox.next({ type: 'turn.ended' });
    this.#outlet.endTurn();
    return true;
  }

  /** Stops Raft after another component has detected a disk failure. */
  fail(failure: DiskFailure): void {
    this.#outlet.fail(failure);
  }

  #release(effect: Released): void {
    if (effect.type !== 'log.durable') return this.#host.release(effect);
    // Only the leader needs `log.durable`, to count its own log towards the commit quorum.
    if (this.actor.snapshot.context.leader === this.#id) this.tell(effect);
  }
}

/** The types of the Raft effects that write to disk. */
type Written = 'persist' | 'compact' | 'snapshot.stage' | 'snapshot.install';
/**
 * What `Outlet` passes on: every Raft effect except disk writes, and the `log.durable` event, which tells Raft how much
 * of its log is on disk.
 */
export type Released = Exclude<RaftEffect, { type: Written }> | EventOf<RaftEvent, 'log.durable'>;

/** While so many effects wait for the disk, further messages that would wait are dropped. Raft tolerates their loss. */
const MAX_WAITING_EFFECTS = 4096;

type Acknowledgement = {
  readonly type: 'send';
  readonly to: string;
  readonly message: MessageBody<AppendResponse>;
};

/**
 * Routes the effects of the Raft statechart: writes go to the disk, and all other effects go to the host. Each effect
 * is held back only until the writes it depends on are durable. `#dependsOn` defines those dependencies.
 */
export class Outlet {
  readonly #queue: PersistFirst<Released>;
  readonly #host: PersistFirstHost<Released>;
  /**
   * `#voteSync`, `#logSync` and `#snapshotSync` hold the sequence number of the disk sync that makes the latest vote,
   * log entry or snapshot durable. Each is 0 before the first such write.
   */
  #voteSync = 0;
  /** The sequence number of the disk sync that persists the first term written by this process. */
  #firstVoteSync = 0;
  #logSync = 0;
  #snapshotSync = 0;
  /** The last successful `append.response` sent to the leader. */
  #sent: Acknowledgement | null = null;
  /** A successful `append.response` that the leader needs before the disk sync completes; see `#sendUrgentResponse`. */
  #urgent: Acknowledgement | null = null;

  constructor(disk: Disk, host: PersistFirstHost<Released>) {
    this.#host = host;
    this.#queue = new PersistFirst(disk, {
      release: (effect) => this.#release(effect),
      onSync: () => host.onSync(),
      onFailure: (failure, waiting) => host.onFailure(failure, waiting),
    });
  }

  /** True if no effect is waiting for a disk sync. */
  get isClear(): boolean {
    return this.#queue.isClear;
  }

  get isTermDurable(): boolean {
    return this.#queue.isDurable(this.#voteSync);
  }

  /** True once the disk has failed. No further effects are passed to the host after that. */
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
        if (effect.type === 'send' && this.#wouldOverflow(effect)) return;
        return this.#queue.put(effect, this.#dependsOn(effect));
    }
  }

  /** Syncs the writes of the current batch of events to disk. Effects that depend on them run after the sync. */
  endTurn(): void {
    this.#queue.endTurn();
    this.#sendUrgentResponse();
  }

  /** Called when another component has detected a disk failure. From then on, no Raft effect is executed. */
  fail(failure: DiskFailure): void {
    this.#queue.fail(failure);
  }

  /**
   * Returns the sequence number of the disk sync that must complete before the effect may be executed.
   *
   * Almost every effect waits for the latest term and vote to be durable. A node that lost them in a crash could vote
   * twice in one term, or become leader of the same term twice.
   */
  #dependsOn(effect: Exclude<Released, { type: 'log.durable' }>): number {
    if (effect.type === 'leader.changed') {
      // Forwarding requests to a new leader is not a vote, so it need not wait for the new term to be durable. The
      // first term is the exception: after a restart, a stored term is the only sign that this node may have responded
      // to clients (see `hasEarlierIncarnation`).
      return Math.max(this.#firstVoteSync, this.#snapshotSync);
    }
    if (effect.type !== 'send') {
      // Committed entries are already durable on a majority, so they can be applied before they reach this disk. They
      // must wait for a pending snapshot, though, because they are applied on top of it.
      return Math.max(this.#voteSync, this.#snapshotSync);
    }
    const { message } = effect;
    switch (message.type) {
      case 'append.response':
        // On success, the leader assumes that the entries are durable here. A rejection depends only on the term.
        return message.success ? Math.max(this.#voteSync, this.#logSync) : this.#voteSync;
      case 'snapshot.response':
        // The chunk must be durable, because the leader will not resend it. After the last chunk, the leader also
        // assumes that everything up to the snapshot is durable here.
        return Math.max(this.#voteSync, this.#logSync, this.#snapshotSync);
      case 'vote.request':
      case 'vote.response':
        // The message contains this node's vote. A candidate votes for itself.
        return this.#voteSync;
      case 'append.request':
        // The leader may send entries before they are on its own disk (Raft thesis, section 10.2.1). It counts its own
        // log towards the quorum only after `log.durable`.
        return this.#voteSync;
      case 'snapshot.request':
      case 'campaign.request':
      case 'prevote.request':
      case 'prevote.response':
        // These messages depend only on the term.
        return this.#voteSync;
    }
  }

  #wouldOverflow(effect: Extract<Released, { type: 'send' }>): boolean {
    return this.#queue.size >= MAX_WAITING_EFFECTS && !this.#queue.isDurable(this.#dependsOn(effect));
  }

  #release(effect: Released): void {
    if (isAcknowledgement(effect)) {
      this.#sent = effect;
      if (this.#urgent === effect) this.#urgent = null;
    }
    this.#host.release(effect);
  }

  /**
   * Marks an `append.response` as urgent if it confirms reads, acknowledges a heartbeat, or is the first in its term.
   * Any other response only acknowledges new entries, and can wait for the disk sync.
   */
  #noteUrgent(effect: Acknowledgement): void {
    const isOfNewEntries = this.#logSync === this.#queue.nextSync;
    const { term, round } = effect.message;
    const sent = this.#sent?.message;
    if (!isOfNewEntries || sent?.term !== term || round > sent.round) this.#urgent = effect;
  }

  /**
   * Responds to the leader without waiting for new entries to reach the disk. The response repeats the index that was
   * last acknowledged in this term, which is still valid, with the latest read-confirmation round.
   *
   * If nothing has been acknowledged in this term yet, it sends a rejection, which still shows that this follower is
   * alive. Without it, the leader would step down whenever the first write takes longer than an election timeout.
   */
  #sendUrgentResponse(): void {
    const urgent = this.#urgent;
    const sent = this.#sent;
    this.#urgent = null;
    if (urgent === null || this.#queue.hasFailed) return;
    if (sent?.message.term === urgent.message.term) {
      // Copy only the index from the previous response. The other fields must be current, because this node may since
      // have found that it lost log entries, and must report that.
      return this.#release({ ...urgent, message: { ...urgent.message, index: sent.message.index } });
    }
    if (!this.#queue.isDurable(this.#voteSync)) return;
    this.#release({ ...urgent, message: { ...urgent.message, success: false, index: 0 } });
  }
}

function isAcknowledgement(effect: Released): effect is Acknowledgement {
  return effect.type === 'send' && effect.message.type === 'append.response' && effect.message.success;
}
