import { Subject } from 'rxjs';
import type { EventOf } from '../../../../machines/chart.ts';
import type { ClientRequest, ClientResponse } from '../../../../machines/maelstrom/events.ts';
import type { RaftInput } from '../../../../machines/raft/context.ts';
import type { Entry, PeerMessage, RaftEffect, SnapshotRequest } from '../../../../machines/raft/events.ts';
import { lastIndex } from '../../../../machines/raft/log.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { isRecovering } from '../../../../machines/raft/recovery.ts';
import { mayDiscardState } from '../../../../machines/raft/snapshot-receiver.ts';
import type { Result } from '../../../../machines/requests/events.ts';
import { createInbox, emit } from '../../runtime/chart-actor.ts';
import type { DiskFailure, Ports } from '../../runtime/ports.ts';
import { createDivergenceError, describeMissingEvidence } from '../../storage/storage-error.ts';
import { runToEnd } from '../../util/sliced.ts';
import {
  describeReplay,
  logLossNotices,
  type RecoveryCauses,
  type ReplayProgress,
  recoveryHint,
  recoveryNotice,
} from '../notices.ts';
import type { NodeStreams, ReplicaOptions } from '../replica.ts';
import { connectRaft } from '../wiring.ts';
import type { SnapshotProgress } from './applied-state.ts';
import { Applier } from './applier.ts';
import { Clients } from './clients.ts';
import { createRaftInput, firstIncarnation, hasEarlierIncarnation } from './incarnation.ts';
import { Peers } from './peers.ts';
import { RaftCore } from './raft-core.ts';
import { ReadGate } from './read-gate.ts';
import { Readers } from './readers.ts';
import { ReplicatedState } from './replicated-state.ts';
import { Requests, requestDeadlineMs } from './requests.ts';
import { SavedCommit } from './saved-commit.ts';
import { Sessions } from './sessions.ts';
import { unlessCorrupt } from './state-items.ts';
import type { StateMachine } from './state-machine.ts';

/** The maximum number of client sessions per node (about 100 bytes each). The least recently used is evicted. */
const MAX_SESSIONS = 100_000;
/** The maximum number of read-your-writes reads that may be waiting on one node. Further reads are rejected. */
const MAX_READERS = 10_000;

/**
 * One node's replica of a state machine that Raft replicates. This class creates the parts that `wiring.ts` connects,
 * flushes their output at the end of each turn, and stops them if the disk fails.
 */
export class RaftReplica<Machine extends StateMachine = StateMachine> {
  readonly kind = 'raft';
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly failures = new Subject<DiskFailure>();
  /**
   * Emits the forwarded requests of the kind `call`, such as events for durable actors, which the application executes
   * on the leader instead of putting them into the log. Retries are emitted too. The application executes a call as the
   * leader of `term`, logs its effects with `append`, and responds with `reportResults`. A Maelstrom node has no calls.
   */
  readonly calls: Peers['calls'];
  readonly stateMachine: Machine;
  readonly state: ReplicatedState<Machine>;
  readonly sessions: Sessions;
  readonly readGate: ReadGate;
  readonly readers: Readers;
  readonly requests: Requests;
  readonly #nodeId: string;
  readonly #ports: Ports;
  readonly #streams: NodeStreams;
  readonly #raftCore: RaftCore;
  readonly #clients: Clients;
  readonly #peers: Peers;
  readonly #applier: Applier;
  readonly #raftInput: RaftInput;
  readonly #savedCommit: SavedCommit;
  readonly #isDiskFull: () => boolean;
  readonly #recoveryCauses: RecoveryCauses | undefined;
  /** The voters that have responded to a pre-vote as recovering nodes, since this node last had a leader. */
  readonly #recoveringVoters = new Set<string>();
  #hasDiscardedState = false;
  /** The index at which this node's data was found to differ from its cluster's, in this run or an earlier one. */
  #divergedAt: number | null;
  #hasEarlierIncarnation: boolean;
  /** True once the disk has failed. The replica then ignores all input. */
  #isStopped = false;
  #onDrained: (() => void) | null = null;
  /** The cached clock reading for the current batch of input; null until `#nowMs` is first called for that batch. */
  #turnTimeMs: number | null = null;

  constructor(
    id: string,
    voters: readonly string[],
    ports: Ports,
    options: ReplicaOptions,
    streams: NodeStreams,
    stateMachine: Machine,
  ) {
    this.#nodeId = id;
    const { steps } = streams;
    // A joining node belongs to no cluster until a leader adds it.
    this.#raftInput = createRaftInput(id, options.joins === true ? [] : voters, options);
    this.#ports = ports;
    this.#streams = streams;
    this.#savedCommit = new SavedCommit(ports.disk, options.store?.restored);
    const divergedAt = options.store?.restored?.counters.divergedAt;
    this.#divergedAt = typeof divergedAt === 'number' ? divergedAt : null;
    this.#isDiskFull = options.isDiskFull ?? (() => false);
    this.#recoveryCauses = options.recoveryCauses;
    // A joining node may replace an earlier node with the same name, which may have responded to clients.
    this.#hasEarlierIncarnation = options.joins === true || hasEarlierIncarnation(options.restored);
    // Only `ryw-kv` needs sessions. A `lin-kv` reply contains no log index, so there is nothing to remember.
    this.sessions = new Sessions(options.workload === 'ryw-kv' ? MAX_SESSIONS : 0, steps);
    this.stateMachine = stateMachine;
    this.state = new ReplicatedState(stateMachine, membershipOf(this.#raftInput.voters));
    this.readGate = new ReadGate(this.state, () => this.raft.snapshot.context);
    const deps = {
      id,
      ports,
      streams,
      state: this.state,
      sessions: this.sessions,
      readGate: this.readGate,
      raftContext: () => this.raft.snapshot.context,
      nowMs: () => this.#nowMs(),
      endTurn: () => this.endTurn(),
    };
    this.#clients = new Clients({ ...deps, hasEarlierIncarnation: () => this.#hasEarlierIncarnation });
    this.requests = this.#createRequests(options);
    this.readers = this.#createReaders(options);
    this.#raftCore = new RaftCore(
      id,
      ports,
      { ...deps, onFailure: (failure) => this.#fail(failure) },
      steps,
      options.raftStepper,
    );
    this.#applier = new Applier({ ...deps, onFailure: (failure) => this.#raftCore.fail(failure) }, options);
    this.#peers = new Peers({
      ...deps,
      appliedState: this.#applier.appliedState,
      savedCommit: this.#savedCommit,
      isTermDurable: () => this.#raftCore.isTermDurable,
      isStopped: () => this.#isStopped,
      onDivergence: (index) => this.haltAsDiverged(index),
      onMissingEvidence: (index) => this.halt(describeMissingEvidence(index)),
    });
    this.calls = this.#peers.calls;
    connectRaft({
      clients: this.#clients,
      requests: this.requests,
      peers: this.#peers,
      raft: this.#raftCore,
      applier: this.#applier,
      readers: this.readers,
      sessions: this.sessions,
      responses: createInbox(({ responses }) => emit(this.responses, responses)),
      status: createInbox((effect) => this.#reportStatus(effect)),
      streams,
    });
  }

  #createRequests(options: ReplicaOptions): Requests {
    return new Requests(
      {
        nowMs: () => this.#nowMs(),
        setTimer: (ms) => this.#ports.timers.set('requests', ms, () => this.#checkRequests()),
        sizeOf: (outcome) => this.stateMachine.sizeOf?.(outcome) ?? 0,
      },
      {
        deadlineMs: requestDeadlineMs(options.settings?.electionTimeoutMs),
        ...options.requests,
        id: this.#nodeId,
        incarnation: firstIncarnation(options),
      },
      this.#streams.steps,
    );
  }

  #createReaders(options: ReplicaOptions): Readers {
    return new Readers(
      {
        id: this.#nodeId,
        waitMs: options.rywWaitMs,
        maxReaders: MAX_READERS,
        timers: this.#ports.timers,
        nowMs: () => this.#nowMs(),
        appliedIndex: () => this.state.revision,
        isLeader: () => this.raft.snapshot.matches('leader'),
        obstacle: () => this.readGate.obstacle,
        serve: (key) => unlessCorrupt(() => this.state.readLocal(key)),
        endTurn: () => this.endTurn(),
      },
      this.#streams.steps,
    );
  }

  get raft(): RaftCore['actor'] {
    return this.#raftCore.actor;
  }

  /** True if this node is currently the only member of the cluster. */
  get isAlone(): boolean {
    // Check this first: if the disk failed during start-up, the Raft actor never started and has no snapshot.
    if (this.#isStopped) return false;
    const { peers, membership } = this.raft.snapshot.context;
    return peers.length === 0 && membership.voters.length > 0;
  }

  /**
   * True while the node is applying work that takes several turns, such as a large deletion. False if that waits for
   * the disk.
   */
  get isApplying(): boolean {
    return !this.#applier.queue.isIdle && !this.#applier.queue.isBlocked;
  }

  /** Records the commit index on the disk, which may cost a sync. See `SavedCommit`. Call it between turns. */
  saveCommitIndex(): void {
    if (!this.#isStopped) this.#savedCommit.save(this.raft.snapshot.context);
  }

  /** Takes a checkpoint if the next start would otherwise replay a long log. See `hasUnsavedWork`. */
  saveLongLog(): void {
    if (this.#isStopped) return;
    this.#applier.saveLongLog();
    this.endTurn();
  }

  /**
   * True while the log after the latest checkpoint has an entry that is expensive to replay, such as a large deletion.
   * The node has then requested a checkpoint, so that a restart need not repeat that work.
   */
  get hasUnsavedWork(): boolean {
    return !this.#isStopped && this.#applier.hasUnsavedWork;
  }

  /**
   * The progress of replaying the log after a restart: how many of the entries after the checkpoint the node has
   * applied again. Null unless it is replaying now. A replay begins only when the node learns that those entries are
   * committed.
   */
  get replay(): ReplayProgress | null {
    const { restored } = this.#raftInput;
    if (this.#isStopped || restored === undefined) return null;
    const from = restored.checkpoint?.index ?? 0;
    const through = restored.base.index + restored.entries.length;
    const { appliedIndex } = this.state;
    if (appliedIndex >= Math.min(through, this.raft.snapshot.context.commitIndex)) return null;
    return { appliedEntries: appliedIndex - from, totalEntries: through - from };
  }

  /** The size of the entries that were applied since the latest checkpoint began. */
  get unsavedBytes(): number {
    return this.#applier.appliedState.appliedBytes;
  }

  /** Returns the progress of the latest snapshot transfer to a follower, or null if there was none. */
  snapshotProgressOf(follower: string): SnapshotProgress | null {
    return this.#applier.appliedState.snapshotProgressOf(follower);
  }

  /**
   * Restarts the snapshot transfers of outdated checkpoints with the latest one. This frees the disk space of the
   * records that only those transfers needed.
   * @returns the followers whose transfers restart
   */
  restartSnapshots(): string[] {
    return this.#applier.appliedState.endOutdatedTransfers(
      this.raft.snapshot.context.snapshots.checkpoint?.index ?? 0,
    );
  }

  start(): void {
    if (this.#divergedAt !== null) return this.halt(createDivergenceError(this.#divergedAt).message);
    const checkpoint = this.#raftInput.restored?.checkpoint;
    if (checkpoint != null) unlessCorrupt(() => runToEnd(this.#applier.appliedState.restore(checkpoint)));
    if (this.#isStopped) return;
    this.#applier.reportIncarnation();
    this.#raftCore.start(this.#raftInput);
    this.endTurn();
  }

  submit(requests: readonly ClientRequest[]): void {
    this.#clients.submit(requests);
  }

  deliver(messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (this.#isStopped) return;
      this.#peers.receive(message);
      if (message.type === 'snapshot.request') this.#makeRoomFor(message);
      else if (message.type === 'prevote.response')
        this.#recoveringVoters[message.recovering === undefined ? 'delete' : 'add'](message.from);
    }
  }

  /**
   * Makes room for an incoming snapshot if the disk is too full to hold it beside the old data. The replica then
   * discards its log and its state, and stops. The node must restart to receive the rest of the snapshot.
   */
  #makeRoomFor(chunk: SnapshotRequest): void {
    if (this.#isStopped || !mayDiscardState(this.raft.snapshot.context, chunk) || !this.#isDiskFull()) return;
    this.#hasDiscardedState = true;
    const text = `${this.#nodeId} has no space for a snapshot beside its old data, so it discards that data and restarts. It keeps its vote, and returns by itself`;
    this.#raftCore.fail({ kind: 'full', text });
    this.#ports.disk.write({ type: 'discard' });
    // Ignore a failure of this sync. It leaves the disk unchanged, and the next start reports it or tries again.
    this.#ports.disk.sync(() => {});
  }

  /** True if the replica has stopped only to make room for a snapshot. */
  get hasDiscardedState(): boolean {
    return this.#hasDiscardedState;
  }

  /**
   * Appends entries to the log as the leader of `term`. Do not call this from inside a statechart transition, and call
   * `endTurn` afterwards.
   * @returns false if nothing was appended, because this node is not the leader of `term` or is transferring leadership
   */
  append(term: number, entries: readonly Entry[]): boolean {
    if (this.#isStopped) return false;
    const previousLastIndex = lastIndex(this.raft.snapshot.context.log);
    emit(this.#raftCore.inbox, { type: 'requests.proposed', from: this.#nodeId, term, entries, reads: [] });
    return lastIndex(this.raft.snapshot.context.log) > previousLastIndex;
  }

  /** Requests a checkpoint. It starts at once, unless another one is being written. */
  requestCheckpoint(): void {
    this.#applier.requestCheckpoint();
    this.endTurn();
  }

  /**
   * Asks the leader to send each commit index at once, instead of with its next message or after `batchDelayMs`. Call it
   * whenever a client waits for this node to apply entries. The leader complies for at least an election timeout, so
   * most calls send nothing.
   */
  requestCommitIndex(): void {
    emit(this.#peers.inbox, { type: 'commit.awaited' });
  }

  /** Starts a leadership transfer to the node `to`, if this node is the leader. */
  transferLeadership(to: string): void {
    emit(this.#raftCore.inbox, { type: 'transfer.requested', to });
    this.endTurn();
  }

  /**
   * Ends the current batch of input: flushes its messages and disk writes, and repeats while that causes new events.
   */
  endTurn(): void {
    if (this.#isStopped) return;
    this.#clients.flushReads();
    while (this.#raftCore.endTurn()) this.#clients.flushReads();
    this.#turnTimeMs = null;
    this.#applier.queue.endTurn();
    if (this.#raftCore.hasNoWaitingEffects && this.#applier.queue.isIdle) this.#finishDraining();
  }

  /** Calls back when the node has responded to every request that can finish without further messages. */
  drain(onDrained: () => void): void {
    this.#onDrained = onDrained;
    this.#raftCore.openTurn();
    this.endTurn();
  }

  #finishDraining(): void {
    const onDrained = this.#onDrained;
    this.#onDrained = null;
    if (onDrained === null) return;
    // In a single-node cluster, no peer message can complete the remaining requests, so time them out now.
    if (this.isAlone) {
      this.requests.checkDeadlines(Number.MAX_SAFE_INTEGER);
      this.#clients.flushReads();
    }
    this.readers.endAll();
    this.#applier.appliedState.endAllTransfers();
    onDrained();
  }

  /** Stops the replica permanently, as if its disk had failed. `text` tells the operator why, and what to do. */
  halt(text: string): void {
    this.#raftCore.fail({ kind: 'corrupt', text });
  }

  /**
   * Stops the replica because its data differs from its cluster's at this index, and marks its disk, so that it stays
   * stopped. After a restart it would know less of what is committed, and might give up the only copy of those entries.
   */
  haltAsDiverged(index: number): void {
    if (this.#isStopped) return;
    this.#divergedAt = index;
    this.#ports.disk.write({ type: 'store', changes: [], counters: { divergedAt: index } });
    this.halt(createDivergenceError(index).message);
    // The node has already stopped, so a failure of this sync changes nothing.
    this.#ports.disk.sync(() => {});
  }

  /** True if the replica has stopped because its data differs from its cluster's. */
  get hasDiverged(): boolean {
    return this.#divergedAt !== null;
  }

  /** Returns the current time. The value is cached, so that all events in one batch of input see the same time. */
  #nowMs(): number {
    this.#turnTimeMs ??= this.#ports.nowMs();
    return this.#turnTimeMs;
  }

  /**
   * Stops the replica and fails the pending requests of its own clients. Requests forwarded by other nodes get no
   * response; those nodes retry them with the next leader.
   */
  #fail(failure: DiskFailure): void {
    this.#isStopped = true;
    this.#applier.queue.stop();
    this.#applier.appliedState.endAllTransfers();
    this.#clients.dropRedirectedReads();
    this.requests.fail(failure.text);
    this.readers.failAll(failure.text);
    this.#clients.flushReads();
    emit(this.failures, failure);
  }

  #reportStatus(effect: EventOf<RaftEffect, 'leader.changed' | 'recovery'>): void {
    if (effect.type === 'recovery')
      return emit(
        this.#streams.notices,
        recoveryNotice(effect.node, effect.isOver, effect.node === this.#nodeId),
      );
    if (effect.leader !== null) this.#recoveringVoters.clear();
    if (isRecovering(this.raft.snapshot.context)) this.#hasEarlierIncarnation ||= effect.leader !== null;
    for (const notice of logLossNotices(this.raft.snapshot.context)) emit(this.#streams.notices, notice);
    emit(this.#streams.leaderChanges, { node: this.#nodeId, leader: effect.leader, term: effect.term });
  }

  /** Delivers results to the waiting clients. The result of a forwarded request goes to the node that forwarded it. */
  reportResults(results: readonly Result[]): void {
    this.#applier.reportResults(results);
  }

  #checkRequests(): void {
    if (this.#isStopped) return;
    const { replay } = this;
    this.requests.checkDeadlines(
      this.#nowMs(),
      replay === null
        ? recoveryHint(this.raft.snapshot.context, this.#recoveringVoters, this.#recoveryCauses)
        : ` (${describeReplay(this.#nodeId, replay)})`,
      this.#applier.appliedState.currentEntry,
    );
    this.endTurn();
  }
}
