import { Subject } from 'rxjs';
import type { EventOf } from '../../../../machines/chart.ts';
import type { RaftInput } from '../../../../machines/raft/context.ts';
import type {
  AppendResponse,
  MessageBody,
  RaftEffect,
  RaftEvent,
  RaftMessage,
} from '../../../../machines/raft/events.ts';
import { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { triage } from '../../../../machines/raft/terms.ts';
import { type ActorStep, ChartActor, createInbox, emit, listen } from '../../runtime/chart-actor.ts';
import { PersistFirst, type PersistFirstDependencies } from '../../runtime/persist-first.ts';
import type { Disk, DiskFailure, Ports, Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';

/** The transition function of the Raft statechart. */
export const raftStepper = createStepper(raftMachine);

/** An event of the Raft statechart, or a peer's message whose term has not been checked yet. */
export type RaftCoreEvent = RaftEvent | { readonly type: 'message.received'; readonly message: RaftMessage };

/** An effect of the Raft statechart that the replica must execute. `RaftCore` handles disk writes and timers itself. */
type RaftTask = Exclude<ReleasedEffect, { type: 'log.durable' | 'timer.set' | 'timer.clear' }>;

/** The callbacks that `RaftCore` needs from its replica. */
type RaftCoreDependencies = {
  /** Called after each disk sync and each timeout, so that the replica can send the output. */
  endTurn(): void;
  /** Called once if the disk fails permanently. */
  onFailure(failure: DiskFailure): void;
};

/**
 * Runs the Raft statechart, and holds back its effects until the writes they depend on are durable. Events are handled
 * in batches called turns: replication, commit and the disk sync each happen once per turn.
 */
export class RaftCore {
  readonly inbox = createInbox<RaftCoreEvent>((event) =>
    event.type === 'message.received' ? this.#receive(event.message) : this.#send(event),
  );
  /** Emits an effect only after the disk writes that it depends on are durable. */
  readonly outlet = new Subject<RaftTask>();
  readonly actor: ChartActor<typeof raftMachine>;
  readonly #nodeId: string;
  readonly #effectRouter: EffectRouter;
  readonly #timers: Timers;
  readonly #deps: RaftCoreDependencies;
  /** True if the statechart has received an event since the last call to `endTurn`. */
  #isTurnOpen = false;

  constructor(
    id: string,
    { disk, timers }: Ports,
    deps: RaftCoreDependencies,
    steps?: Subject<ActorStep>,
    stepper = raftStepper,
  ) {
    this.#nodeId = id;
    this.#timers = timers;
    this.#deps = deps;
    this.actor = new ChartActor('raft', stepper, steps);
    this.#effectRouter = new EffectRouter(disk, {
      release: (effect) => this.#release(effect),
      onSync: () => deps.endTurn(),
      onFailure: (failure) => deps.onFailure(failure),
    });
    listen(this.actor.outlet, (effect) => this.#effectRouter.route(effect));
  }

  /** True if no effect is waiting for a disk sync, and all writes are durable. */
  get hasNoWaitingEffects(): boolean {
    return this.#effectRouter.hasNoWaitingEffects;
  }

  get isTermDurable(): boolean {
    return this.#effectRouter.isTermDurable;
  }

  start(input: RaftInput): void {
    this.actor.start(input);
  }

  /** Sends an event to the Raft statechart. Does nothing if the disk has failed. */
  #send(event: RaftEvent): void {
    if (this.#effectRouter.hasFailed) return;
    this.#isTurnOpen = true;
    emit(this.actor.inbox, event);
  }

  /** Handles a peer's message. If it carries a newer term, the node adopts that term first (see `terms.ts`). */
  #receive(message: RaftMessage): void {
    let event = triage(this.actor.snapshot.context.term, message, false);
    if (event?.type === 'term.seen') {
      this.#send(event);
      event = triage(this.actor.snapshot.context.term, message, true);
    }
    if (event !== null) this.#send(event);
  }

  /** Forces the next call to `endTurn` to do its work even if no event has arrived. */
  openTurn(): void {
    this.#isTurnOpen = true;
  }

  /**
   * Ends the current turn (batch of events), and starts syncing its writes. Returns false if there was nothing to do.
   * Call it until it returns false, because executing the turn's effects may produce further events.
   */
  endTurn(): boolean {
    if (!this.#isTurnOpen || this.#effectRouter.hasFailed) return false;
    this.#isTurnOpen = false;
    emit(this.actor.inbox, { type: 'turn.ended' });
    this.#effectRouter.endTurn();
    return true;
  }

  /** Stops Raft after another component has detected a disk failure. */
  fail(failure: DiskFailure): void {
    this.#effectRouter.fail(failure);
  }

  #release(effect: ReleasedEffect): void {
    if (effect.type === 'timer.set') return this.#setTimer(effect.timer, effect.ms);
    if (effect.type === 'timer.clear') return this.#timers.clear(effect.timer);
    if (effect.type !== 'log.durable') return emit(this.outlet, effect);
    // Only the leader needs `log.durable`, to count its own log towards the commit quorum.
    if (this.actor.snapshot.context.leader === this.#nodeId) this.#send(effect);
  }

  #setTimer(timer: Extract<RaftEffect, { type: 'timer.set' }>['timer'], ms: number): void {
    const event: RaftEvent = { type: `${timer}.timeout` };
    // Fire a zero timeout immediately, without setting a timer.
    if (ms === 0) return this.#send(event);
    this.#timers.set(timer, ms, () => {
      this.#send(event);
      this.#deps.endTurn();
    });
  }
}

/** The types of the Raft effects that write to disk. */
type DiskWriteType = 'persist' | 'compact' | 'snapshot.stage' | 'snapshot.install' | 'snapshot.abandon';
/**
 * The effects that `EffectRouter` passes on: every Raft effect except disk writes, and the `log.durable` event, which
 * tells Raft how much of its log is on disk.
 */
export type ReleasedEffect = Exclude<RaftEffect, { type: DiskWriteType }> | EventOf<RaftEvent, 'log.durable'>;

/**
 * While this many effects wait for the disk, further messages that would wait are dropped. Raft tolerates their loss.
 */
const MAX_WAITING_EFFECTS = 4096;

type Acknowledgement = {
  readonly type: 'send';
  readonly to: string;
  readonly message: MessageBody<AppendResponse>;
};

/**
 * Routes the effects of the Raft statechart: writes go to the disk, and all others go to the replica. Each effect
 * is held back only until the writes it depends on are durable. `#requiredSyncOf` defines those dependencies.
 */
export class EffectRouter {
  readonly #effectQueue: PersistFirst<ReleasedEffect>;
  readonly #deps: PersistFirstDependencies<ReleasedEffect>;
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
  #lastAcknowledgement: Acknowledgement | null = null;
  /** A successful `append.response` that the leader needs before the disk sync completes; see `#sendUrgentResponse`. */
  #urgentAcknowledgement: Acknowledgement | null = null;

  constructor(disk: Disk, deps: PersistFirstDependencies<ReleasedEffect>) {
    this.#deps = deps;
    this.#effectQueue = new PersistFirst(disk, {
      release: (effect) => this.#release(effect),
      onSync: () => deps.onSync(),
      onFailure: (failure, waiting) => deps.onFailure(failure, waiting),
    });
  }

  /** True if no effect is waiting for a disk sync, and all writes are durable. */
  get hasNoWaitingEffects(): boolean {
    return this.#effectQueue.isClear;
  }

  get isTermDurable(): boolean {
    return this.#effectQueue.isDurable(this.#voteSync);
  }

  /** True once the disk has failed. No further effects are passed to the replica after that. */
  get hasFailed(): boolean {
    return this.#effectQueue.hasFailed;
  }

  route(effect: RaftEffect): void {
    switch (effect.type) {
      case 'persist': {
        const sync = this.#effectQueue.write(effect);
        if (effect.hardState !== null) this.#voteSync = sync;
        this.#firstVoteSync ||= this.#voteSync;
        const lastEntry = effect.log?.entries.at(-1);
        if (effect.log === null || lastEntry === undefined) return;
        this.#logSync = sync;
        const index = effect.log.from + effect.log.entries.length - 1;
        return this.#effectQueue.put({ type: 'log.durable', index, term: lastEntry.term }, sync);
      }
      case 'snapshot.stage':
        this.#snapshotSync = this.#effectQueue.write(effect);
        return;
      case 'snapshot.install':
        this.#snapshotSync = this.#effectQueue.write(effect);
        // Installing a snapshot also replaces the log, so messages that depend on the log must wait for this sync.
        this.#logSync = this.#snapshotSync;
        return;
      case 'compact':
      case 'snapshot.abandon':
        this.#effectQueue.write(effect);
        return;
      case 'timer.set':
      case 'timer.clear':
        // Timers send nothing to other nodes, so they do not wait for the disk.
        if (!this.#effectQueue.hasFailed) this.#deps.release(effect);
        return;
      default:
        if (isAcknowledgement(effect)) this.#markIfUrgent(effect);
        if (effect.type === 'send' && this.#wouldOverflow(effect)) return;
        return this.#effectQueue.put(effect, this.#requiredSyncOf(effect));
    }
  }

  /** Syncs the writes of the current batch of events to disk. Effects that depend on them run after the sync. */
  endTurn(): void {
    this.#effectQueue.endTurn();
    this.#sendUrgentResponse();
  }

  /** Called when another component has detected a disk failure. From then on, no Raft effect is executed. */
  fail(failure: DiskFailure): void {
    this.#effectQueue.fail(failure);
  }

  /**
   * Returns the sequence number of the disk sync that must complete before the effect may be executed.
   *
   * Almost every effect waits for the latest term and vote to be durable. A node that lost them in a crash could vote
   * twice in one term, or become leader of the same term twice.
   */
  #requiredSyncOf(effect: Exclude<ReleasedEffect, { type: 'log.durable' }>): number {
    if (effect.type === 'leader.changed') {
      // Forwarding requests to a new leader is not a vote, so it need not wait for the new term to be durable. The
      // first term is the exception: after a restart, a stored term is the only sign that this node may have responded
      // to clients (see `hasEarlierIncarnation`).
      return Math.max(this.#firstVoteSync, this.#snapshotSync);
    }
    if (effect.type !== 'send') {
      // Committed entries are already durable on a majority, so they can be applied before they reach this disk. They
      // must wait for a pending snapshot, though, because they are applied on top of it. Like a message, they also
      // wait until the term and the vote are durable.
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

  #wouldOverflow(effect: Extract<ReleasedEffect, { type: 'send' }>): boolean {
    return (
      this.#effectQueue.size >= MAX_WAITING_EFFECTS &&
      !this.#effectQueue.isDurable(this.#requiredSyncOf(effect))
    );
  }

  #release(effect: ReleasedEffect): void {
    if (isAcknowledgement(effect)) {
      this.#lastAcknowledgement = effect;
      if (this.#urgentAcknowledgement === effect) this.#urgentAcknowledgement = null;
    }
    this.#deps.release(effect);
  }

  /**
   * Marks an `append.response` as urgent if it confirms reads, acknowledges a heartbeat, or is the first in its term.
   * Any other response only acknowledges new entries, and can wait for the disk sync.
   */
  #markIfUrgent(effect: Acknowledgement): void {
    const acknowledgesNewEntries = this.#logSync === this.#effectQueue.nextSync;
    const { term, round } = effect.message;
    const lastSent = this.#lastAcknowledgement?.message;
    if (!acknowledgesNewEntries || lastSent?.term !== term || round > lastSent.round)
      this.#urgentAcknowledgement = effect;
  }

  /**
   * Responds to the leader without waiting for new entries to reach the disk. The response repeats the index that was
   * last acknowledged in this term, which is still valid, with the latest read-confirmation round.
   *
   * If nothing has been acknowledged in this term yet, it sends a rejection, which still shows that this follower is
   * alive. Without it, the leader would step down whenever the first write takes longer than an election timeout.
   */
  #sendUrgentResponse(): void {
    const urgent = this.#urgentAcknowledgement;
    const lastSent = this.#lastAcknowledgement;
    this.#urgentAcknowledgement = null;
    if (urgent === null || this.#effectQueue.hasFailed) return;
    if (lastSent?.message.term === urgent.message.term) {
      // Copy only the index from the previous response. The other fields must be current, because this node may since
      // have found that it lost log entries, and must report that.
      return this.#release({ ...urgent, message: { ...urgent.message, index: lastSent.message.index } });
    }
    if (!this.#effectQueue.isDurable(this.#voteSync)) return;
    this.#release({ ...urgent, message: { ...urgent.message, success: false, index: 0 } });
  }
}

function isAcknowledgement(effect: ReleasedEffect): effect is Acknowledgement {
  return effect.type === 'send' && effect.message.type === 'append.response' && effect.message.success;
}
