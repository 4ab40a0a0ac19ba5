import { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import type { ClientRequest, ClientResponse } from '../../../machines/maelstrom/events.ts';
import { isAdminOperation } from '../../../machines/raft/admin.ts';
import type { RaftInput } from '../../../machines/raft/context.ts';
import type {
  Entry,
  ForwardRequest,
  LeaderCall,
  PeerMessage,
  RaftEffect,
  RaftEvent,
} from '../../../machines/raft/events.ts';
import { isEvicted, lastIndex } from '../../../machines/raft/log.ts';
import { membersReply } from '../../../machines/raft/members-reply.ts';
import { membershipOf } from '../../../machines/raft/membership.ts';
import { findProtocolViolation } from '../../../machines/raft/message-validation.ts';
import { markForwarded } from '../../../machines/raft/reads.ts';
import { isRecovering } from '../../../machines/raft/recovery.ts';
import type { Checkpoint } from '../../../machines/raft/types.ts';
import type { Result, Submission } from '../../../machines/requests/events.ts';
import { toAdminEvent } from '../../../machines/requests/forwarding.ts';
import type { RywReadOperation } from '../../../machines/session/operations.ts';
import { emit, listen } from '../../runtime/chart-actor.ts';
import type { DiskFailure, Ports } from '../../runtime/ports.ts';
import { runToEnd, type Sliced } from '../../util/sliced.ts';
import { impossibleMessageNotice, logLossNotices, recoveryHint, recoveryNotice } from '../notices.ts';
import type { NodeStreams, ReplicaOptions } from '../replica.ts';
import { AppliedState, type SnapshotProgress } from './applied-state.ts';
import { ApplyQueue, BLOCKED } from './apply-queue.ts';
import { checkIncarnation, createRaftInput, firstIncarnation, hasEarlierIncarnation } from './incarnation.ts';
import { RaftCore, type RaftTask } from './raft-core.ts';
import { ReadGate } from './read-gate.ts';
import { Readers, type ReadRequest } from './readers.ts';
import { ReplicatedState } from './replicated-state.ts';
import { Requests, type RequestsHost } from './requests.ts';
import { Sessions } from './sessions.ts';
import { unlessCorrupt } from './state-items.ts';
import type { StateMachine } from './state-machine.ts';

/** The maximum number of client sessions per node (about 100 bytes each). The least recently used is evicted. */
const MAX_SESSIONS = 100_000;
/** The maximum number of read-your-writes reads that may be waiting on one node. Further reads are rejected. */
const MAX_READERS = 10_000;
/** How long to wait before the next attempt at a checkpoint for which the disk has no space. */
const CHECKPOINT_RETRY_MS = 50;
/** Work of this cost, as in a small transaction, counts as one entry towards the next checkpoint. */
const COST_PER_ENTRY = 3;
/**
 * The limit for the log between two checkpoints, as a share of the heap. Its changes take many times as much memory.
 */
const MAX_UNSAVED_HEAP_SHARE = 1 / 64;
/** The share of the heap that a snapshot may pin while a follower receives it. */
const MAX_PINNED_HEAP_SHARE = 1 / 16;

/**
 * A replica that uses Raft. It connects the Raft statechart to pending client requests, waiting reads, and a
 * `StateMachine`.
 */
export class RaftReplica<Machine extends StateMachine = StateMachine> {
  readonly kind = 'raft';
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly failures = new Subject<DiskFailure>();
  /**
   * Emits the forwarded requests of the kind `call`, including copies. The application executes them as the leader of
   * `term`, logs their effects with `append`, and responds with `reportResults`. A Maelstrom node has none.
   */
  readonly calls = new Subject<{
    readonly term: number;
    readonly requests: readonly LeaderCall[];
  }>();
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
  readonly #appliedState: AppliedState;
  readonly #applyQueue: ApplyQueue;
  readonly #hasSpaceForCheckpoint: () => boolean;
  readonly #measureFreeBytes: () => number;
  readonly #heapBytes: number;
  readonly #raftInput: RaftInput;
  #hasEarlierIncarnation: boolean;
  /** True once the disk has failed. The replica then ignores all input. */
  #isStopped = false;
  /** The cost of the entries since the latest checkpoint, beyond the one unit per entry that Raft counts. */
  #extraCost = 0;
  /** The index at which `#extraCost` last triggered a checkpoint. */
  #costlyWorkIndex = 0;
  /** Whether the next checkpoint is meant to free space. It then keeps no log for followers that are down. */
  #isFreeingSpace = false;
  #onDrained: (() => void) | null = null;
  /** When this node last asked a leader for commit indexes. */
  #commitRequest = { term: 0, sentMs: 0 };
  /** The cached clock reading for the current batch of input; null until `#nowMs` is first called for that batch. */
  #turnTimeMs: number | null = null;
  /**
   * Output buffered until the current batch of input ends: `#readResponses` holds responses produced locally, and
   * `#redirectedReads` holds read-your-writes reads to forward to the leader.
   */
  #readResponses: ClientResponse[] = [];
  #redirectedReads: Submission[] = [];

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
    // A joining node may replace an earlier node with the same name, which may have responded to clients.
    this.#hasEarlierIncarnation = options.joins === true || hasEarlierIncarnation(options.restored);
    // Only `ryw-kv` needs sessions. A `lin-kv` reply contains no log index, so there is nothing to remember.
    this.sessions = new Sessions(options.workload === 'ryw-kv' ? MAX_SESSIONS : 0, steps);
    this.stateMachine = stateMachine;
    this.state = new ReplicatedState(stateMachine, membershipOf(this.#raftInput.voters));
    this.#heapBytes = options.heapBytes ?? Number.POSITIVE_INFINITY;
    this.#hasSpaceForCheckpoint = options.hasSpaceForCheckpoint ?? (() => true);
    this.#measureFreeBytes = options.measureFreeBytes ?? (() => Number.MAX_SAFE_INTEGER);
    this.#appliedState = new AppliedState(this.state, ports.disk, {
      maxPinnedBytes: MAX_PINNED_HEAP_SHARE * this.#heapBytes,
      onCheckpoint: (index, items) => this.#reportCheckpoint(index, items),
      endTurn: () => this.endTurn(),
      onFailure: (failure) => this.#raftCore.fail(failure),
    });
    this.#applyQueue = new ApplyQueue(
      {
        timers: ports.timers,
        nowMs: () => ports.nowMs(),
        onProgress: (cost) => this.#reportApplied(cost),
        endTurn: () => this.endTurn(),
      },
      options.sliceCost,
    );
    this.readGate = new ReadGate(this.state, () => this.raft.snapshot.context);
    this.readers = new Readers(
      {
        id,
        waitMs: options.rywWaitMs,
        maxReaders: MAX_READERS,
        timers: ports.timers,
        nowMs: () => this.#nowMs(),
        appliedIndex: () => this.stateMachine.revision,
        isLeader: () => this.raft.snapshot.matches('leader'),
        obstacle: () => this.readGate.obstacle,
        serve: (key) => unlessCorrupt(() => this.state.readLocal(key)),
        onWait: () => this.requestCommitIndex(),
        redirect: (submission) => this.#redirectedReads.push(submission),
        endTurn: () => this.endTurn(),
        respond: (response) => this.#readResponses.push(response),
      },
      steps,
    );
    this.#raftCore = new RaftCore(
      id,
      ports.disk,
      {
        release: (effect) => this.#executeEffect(effect),
        onSync: () => this.endTurn(),
        onFailure: (failure) => this.#fail(failure),
      },
      steps,
      options.raftStepper,
    );
    this.requests = new Requests(
      {
        setTimer: (ms) => ports.timers.set('requests', ms, () => this.#checkRequests()),
        respond: (responses) => this.#respond(responses),
        sizeOf: (outcome) => stateMachine.sizeOf?.(outcome) ?? 0,
        settleRead: (read) => this.readers.settle(read),
        send: (to, message) => this.#forward(to, message),
      },
      { ...options.requests, id, incarnation: firstIncarnation(options) },
      steps,
    );
    listen(streams.applied, () => this.readers.advance(this.stateMachine.revision));
    listen(streams.leaderChanges, ({ leader }) => this.readers.changeLeader(leader === id));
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

  /** True while work on the replicated state takes more than one turn. Waiting for the disk does not count. */
  get isApplying(): boolean {
    return !this.#applyQueue.isIdle && !this.#applyQueue.isBlocked;
  }

  /** True while a restart would repeat much work, such as a large deletion. A checkpoint has then been requested. */
  get hasUnsavedWork(): boolean {
    return (
      !this.#isStopped &&
      (this.raft.snapshot.context.snapshots.checkpoint?.index ?? 0) < this.#costlyWorkIndex
    );
  }

  /** The size of the entries that were applied since the latest checkpoint began. */
  get unsavedBytes(): number {
    return this.#appliedState.appliedBytes;
  }

  /** Returns the progress of the latest snapshot transfer to a follower, or null if there was none. */
  snapshotProgressOf(follower: string): SnapshotProgress | null {
    return this.#appliedState.snapshotProgressOf(follower);
  }

  /**
   * Frees the records that only transfers of earlier checkpoints need. These start again with the latest one.
   * @returns their followers
   */
  restartSnapshots(): string[] {
    return this.#appliedState.endOutdatedTransfers(
      this.raft.snapshot.context.snapshots.checkpoint?.index ?? 0,
    );
  }

  start(): void {
    const checkpoint = this.#raftInput.restored?.checkpoint;
    if (checkpoint != null) unlessCorrupt(() => runToEnd(this.#appliedState.restore(checkpoint)));
    if (this.#isStopped) return;
    this.#followIncarnation();
    this.#raftCore.start(this.#raftInput);
    this.endTurn();
  }

  /** Accepts client requests. Read-your-writes reads and local member queries start here; the rest go to the leader. */
  submit(requests: readonly ClientRequest[]): void {
    const nowMs = this.#nowMs();
    const submissions: Submission[] = [];
    for (const request of requests) {
      const { client, msgId, op, bytes } = request;
      if (op.type === 'ryw_read') {
        this.#beginRead({ ...request, op: op as RywReadOperation });
      } else if (isAdminOperation(op) && op.type === 'members' && op.local) {
        const outcome = membersReply(this.raft.snapshot.context, op, this.state.appliedIndex);
        this.#readResponses.push({ client, msgId, outcome, index: null });
      } else {
        const kind = isAdminOperation(op) ? 'query' : this.stateMachine.kindOf(op);
        invariant(kind !== undefined, 'a node accepts only operations of its workload', () => op.type);
        submissions.push({
          client,
          msgId,
          op,
          kind,
          bytes,
          earlierMs: request.earlierMs,
          reader: null,
          sinceMs: nowMs,
          minIndex: 0,
        });
      }
    }
    if (submissions.length > 0) this.requests.submit(submissions, nowMs);
  }

  #beginRead(request: ReadRequest): void {
    const { client, op } = request;
    if (op.lastWriteIndex !== null) return this.readers.begin(request, op.lastWriteIndex, true);
    // The session's token tells how much the client has seen. A restart loses all sessions, so afterwards a missing
    // session does not prove that the client has seen nothing.
    const isTokenComplete = !this.#hasEarlierIncarnation || this.sessions.hasSession(client);
    this.readers.begin(request, this.sessions.tokenOf(client), isTokenComplete);
  }

  deliver(messages: readonly PeerMessage[]): void {
    if (this.#isStopped) return;
    for (const message of messages) this.#handleMessage(message);
  }

  /**
   * Appends entries to the log as the leader of `term`. Do not call this from inside a statechart transition, and call
   * `endTurn` afterwards.
   * @returns false if nothing was appended, because this node is not the leader of `term` or is transferring leadership
   */
  append(term: number, entries: readonly Entry[]): boolean {
    if (this.#isStopped) return false;
    const previousLastIndex = lastIndex(this.raft.snapshot.context.log);
    this.#raftCore.send({ type: 'requests.proposed', from: this.#nodeId, term, entries, reads: [] });
    return lastIndex(this.raft.snapshot.context.log) > previousLastIndex;
  }

  /** Requests a checkpoint to free space. A leader starts it at once, and a follower at the leader's next message. */
  requestCheckpoint(): void {
    this.#isFreeingSpace = true;
    this.#raftCore.send({ type: 'checkpoint.requested' });
    this.endTurn();
  }

  /**
   * Asks the leader to send each commit index at once, instead of with its next message or after `batchDelayMs`. Call it
   * whenever a client waits for this node to apply entries. The leader complies for at least an election timeout, so
   * most calls send nothing.
   */
  requestCommitIndex(): void {
    if (this.#isStopped) return;
    const { leader, term, settings } = this.raft.snapshot.context;
    if (leader === null || leader === this.#nodeId) return;
    const nowMs = this.#ports.nowMs();
    const latest = this.#commitRequest;
    if (latest.term === term && nowMs < latest.sentMs + settings.electionTimeoutMs / 2) return;
    this.#commitRequest = { term, sentMs: nowMs };
    this.#send(leader, { type: 'forward.request', term, entries: [], reads: [], awaitsCommit: true });
  }

  /** Starts a leadership transfer to the node `to`, if this node is the leader. */
  transferLeadership(to: string): void {
    this.#raftCore.send({ type: 'transfer.requested', to });
    this.endTurn();
  }

  /**
   * Ends the current batch of input: flushes its messages and disk writes, and repeats while that causes new events.
   */
  endTurn(): void {
    if (this.#isStopped) return;
    this.#flushReads();
    while (this.#raftCore.endTurn()) this.#flushReads();
    this.#turnTimeMs = null;
    this.#applyQueue.endTurn();
    if (this.#raftCore.hasNoWaitingEffects && this.#applyQueue.isIdle) this.#finishDraining();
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
      this.#flushReads();
    }
    this.readers.endAll();
    this.#appliedState.endAllTransfers();
    onDrained();
  }

  #respond(responses: readonly ClientResponse[]): void {
    for (const { client, index } of responses)
      if (index !== null) this.sessions.recordShownIndex(client, index);
    emit(this.responses, responses);
  }

  /** Stops the replica permanently, as if its disk had failed. `text` tells the operator why, and what to do. */
  halt(text: string): void {
    this.#raftCore.fail({ kind: 'corrupt', text });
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
    this.#applyQueue.stop();
    this.#appliedState.endAllTransfers();
    this.#redirectedReads = [];
    this.requests.fail(failure.text);
    this.readers.failAll(failure.text);
    this.#flushReads();
    emit(this.failures, failure);
  }

  #handleMessage(message: PeerMessage): void {
    if (message.type === 'forward.request') return this.#handleForwarded(message);
    if (message.type === 'forward.refusal') {
      return this.requests.followIncarnation(message.incarnation, message.index, this.#nowMs());
    }
    if (message.type === 'admin.request') return this.#raftCore.send(toAdminEvent(message));
    if (message.type === 'forward.response') return this.requests.handleResponse(message, this.#nowMs());
    const reason = findProtocolViolation(this.raft.snapshot.context, message);
    if (reason !== null) return emit(this.#streams.notices, impossibleMessageNotice(message, reason));
    this.#raftCore.receive(message);
    if (message.type !== 'append.request') return;
    const wasGateClosed = this.readGate.obstacle !== null;
    this.readGate.followLeader(message);
    if (wasGateClosed) this.readers.advance(this.stateMachine.revision);
  }

  /** Proposes the requests that a node has forwarded to this one as its leader. The node may be this one. */
  #handleForwarded(message: ForwardRequest): void {
    const { state } = this;
    const { from, term, entries, reads, awaitsCommit, actors: calls } = message;
    const refusal = checkIncarnation(message, state.incarnationOf(from), state.appliedIndex);
    if (refusal !== null && from !== this.#nodeId) this.#send(from, refusal);
    if (calls !== undefined) {
      emit(this.calls, { term, requests: calls });
      if (entries.length + reads.length === 0) return;
    }
    this.#raftCore.send({
      type: 'requests.proposed',
      from,
      term,
      entries: unlessCorrupt(() => entries.map((entry) => this.#stamp(entry))) ?? [],
      reads,
      ...(awaitsCommit && { awaitsCommit }),
    });
  }

  #stamp(entry: Entry): Entry {
    const { op } = entry;
    if (op === null || op.type === 'members') return entry;
    const stamped = this.stateMachine.stamp?.(op, this.raft.snapshot.context.term) ?? op;
    return stamped === op ? entry : { ...entry, op: stamped };
  }

  /**
   * Tells `Requests` which incarnation (run) of this node last had a request applied. `Requests` resends its pending
   * writes if the state machine would reject them as coming from the wrong incarnation.
   */
  #followIncarnation(): void {
    const { state } = this;
    this.requests.followIncarnation(state.incarnationOf(this.#nodeId), state.appliedIndex, this.#nowMs());
  }

  /** Sends the buffered read responses to clients, and forwards the redirected reads to the leader. */
  #flushReads(): void {
    if (this.#readResponses.length > 0) {
      const responses = this.#readResponses;
      this.#readResponses = [];
      this.#respond(responses);
    }
    if (this.#redirectedReads.length > 0) {
      const requests = this.#redirectedReads;
      this.#redirectedReads = [];
      this.requests.submit(requests, this.#nowMs());
    }
  }

  *#takeCheckpoint(checkpoint: Checkpoint): Sliced {
    // `#mayApply` may have begun a checkpoint already.
    while (this.#appliedState.isCheckpointing) yield BLOCKED;
    this.#extraCost = 0;
    if (this.#hasSpaceForCheckpoint()) return this.#appliedState.checkpoint(checkpoint);
    // Without the delay, a leader would start the next checkpoint in the same turn.
    this.#ports.timers.set('checkpoint', CHECKPOINT_RETRY_MS, () => {
      this.#raftCore.send({ type: 'checkpoint.skipped', index: checkpoint.index });
      this.endTurn();
    });
  }

  /**
   * Holds an entry back until a checkpoint has freed the memory of earlier ones. Raft's own checkpoints are at the
   * commit index, which may be many large deletions ahead on a node that was down.
   */
  readonly #mayApply = ({ op }: Entry): boolean => {
    const { stateMachine, appliedIndex: index, appliedTerm: term, membership } = this.state;
    const unsavedBytes = this.#appliedState.appliedBytes + stateMachine.footprint.changedBytes;
    const writesFitHeap = unsavedBytes <= MAX_UNSAVED_HEAP_SHARE * this.#heapBytes;
    if (op === null) return true;
    if (writesFitHeap && (op.type === 'members' || stateMachine.fitsHeap?.(op) !== false)) return true;
    if (this.#appliedState.isCheckpointing) return false;
    const hasLaterSnapshot = (this.raft.snapshot.context.snapshots.checkpoint?.index ?? 0) >= index;
    if (hasLaterSnapshot || !this.#hasSpaceForCheckpoint()) return true;
    this.#appliedState.checkpoint({ index, term, membership });
    return false;
  };

  #reportCheckpoint(index: number, items: number): void {
    // A checkpoint of `#mayApply` has replaced the one that Raft would send as a snapshot, so Raft needs a new one.
    if (index !== this.raft.snapshot.context.snapshots.checkpointing?.index)
      return this.#raftCore.send({ type: 'checkpoint.requested' });
    const event = {
      type: 'checkpoint.durable',
      index,
      ...(!this.#isFreeingSpace && { items }),
      ...(this.#ports.disk.readEntry && { freeBytes: this.#measureFreeBytes() }),
    } as const;
    this.#isFreeingSpace = false;
    this.#raftCore.send(event);
  }

  #executeEffect(effect: RaftTask): void {
    switch (effect.type) {
      case 'send':
        return this.#sendMessage(effect);
      case 'timer.set':
        return this.#setTimer(effect.timer, effect.ms);
      case 'timer.clear':
        return this.#ports.timers.clear(effect.timer);
      case 'apply':
        return this.#applyQueue.add(
          this.#appliedState.apply(effect.firstIndex, effect.entries, this.#mayApply),
          effect.entries.length,
        );
      case 'checkpoint':
        return this.#applyQueue.add(this.#takeCheckpoint(effect.checkpoint));
      case 'snapshot.send':
        return this.#sendSnapshotChunk(effect);
      case 'snapshot.end':
        return this.#appliedState.endTransfer(effect.to);
      case 'state.restore':
        return this.#applyQueue.add(this.#restore(effect.checkpoint));
      case 'reads.confirmed': {
        const { context } = this.raft.snapshot;
        return this.#applyQueue.addCallback(() =>
          this.reportResults(this.state.read(effect.index, effect.reads, context)),
        );
      }
      case 'request.settled':
        return this.reportResults([effect]);
      case 'recovery':
        return emit(
          this.#streams.notices,
          recoveryNotice(effect.node, effect.isOver, effect.node === this.#nodeId),
        );
      case 'leader.changed':
        if (effect.leader === this.#nodeId) this.readGate.followLeader({ term: effect.term, commitIndex: 0 });
        else this.#appliedState.endAllTransfers();
        this.requests.changeLeader(effect.leader, effect.term, this.#nowMs());
        if (isRecovering(this.raft.snapshot.context)) this.#hasEarlierIncarnation ||= effect.leader !== null;
        for (const notice of logLossNotices(this.raft.snapshot.context)) emit(this.#streams.notices, notice);
        return emit(this.#streams.leaderChanges, {
          node: this.#nodeId,
          leader: effect.leader,
          term: effect.term,
        });
    }
  }

  *#restore(checkpoint: Checkpoint): Sliced {
    yield* this.#appliedState.restore(checkpoint);
    this.#followIncarnation();
    emit(this.#streams.applied, { index: this.state.appliedIndex, entries: [] });
  }

  /**
   * Reports the results of the entries that the queue has applied, and counts their cost towards the next checkpoint.
   */
  #reportApplied(cost: number): void {
    const { entries, results, notificationCost } = this.#appliedState.takeApplied();
    this.#extraCost += cost - notificationCost - entries.length;
    if (entries.length === 0) return;
    const index = this.state.appliedIndex;
    this.reportResults(results);
    this.#followIncarnation();
    emit(this.#streams.applied, { index, entries });
    const { checkpointEntries, checkpointBytes } = this.raft.snapshot.context.settings;
    if (this.stateMachine.footprint.changedBytes >= checkpointBytes)
      this.#raftCore.send({ type: 'checkpoint.requested' });
    if (this.#extraCost < COST_PER_ENTRY * checkpointEntries) return;
    this.#extraCost = 0;
    this.#costlyWorkIndex = index;
    this.#raftCore.send({ type: 'checkpoint.requested' });
  }

  #sendMessage({ to, message }: Extract<RaftEffect, { type: 'send' }>): void {
    if (message.type !== 'append.request' || !message.entries.some(isEvicted)) return this.#send(to, message);
    const entries = this.#appliedState.loadEntries(message.prevIndex + 1, message.entries);
    if (entries !== null) this.#send(to, { ...message, entries });
  }

  #sendSnapshotChunk(effect: Extract<RaftEffect, { type: 'snapshot.send' }>): void {
    const { to, term, round, checkpoint, after } = effect;
    const { maxMessageBytes } = this.raft.snapshot.context.settings;
    const chunk = this.#appliedState.readNextChunk(to, checkpoint, after, maxMessageBytes);
    if (chunk === null) return this.#raftCore.send({ type: 'snapshot.unavailable', to });
    this.#send(to, { type: 'snapshot.request', term, round, checkpoint, ...chunk });
  }

  /** Sends requests to the leader, or results back to a follower. A message to this node itself is handled directly. */
  #forward(to: string, message: Parameters<RequestsHost['send']>[1]): void {
    if (to === this.#nodeId) return this.#handleMessage({ ...message, from: to });
    // A sole voter leads before its term is durable, and may finish queued work then. The response counts as lost.
    if (message.type === 'forward.response' && !this.#raftCore.isTermDurable) return;
    if (message.type !== 'forward.request') return this.#send(to, message);
    const reads = markForwarded(this.raft.snapshot.context, message.term, message.reads);
    this.#send(to, reads === message.reads ? message : { ...message, reads });
  }

  #send(to: string, body: Parameters<Ports['wire']['send']>[2]): void {
    this.#ports.wire.send(this.#nodeId, to, body);
  }

  #setTimer(timer: Extract<RaftEffect, { type: 'timer.set' }>['timer'], ms: number): void {
    const event: RaftEvent = { type: `${timer}.timeout` };
    // Fire a zero timeout immediately, without setting a timer.
    if (ms === 0) return this.#raftCore.send(event);
    this.#ports.timers.set(timer, ms, () => {
      this.#raftCore.send(event);
      this.endTurn();
    });
  }

  /** Delivers results to the waiting clients. The result of a forwarded request goes to the node that forwarded it. */
  reportResults(results: readonly Result[]): void {
    if (results.length > 0) this.requests.handleResults(results, this.#nowMs());
  }

  #checkRequests(): void {
    if (this.#isStopped) return;
    this.requests.checkDeadlines(
      this.#nowMs(),
      recoveryHint(this.raft.snapshot.context),
      this.#appliedState.currentEntry,
    );
    this.endTurn();
  }
}
