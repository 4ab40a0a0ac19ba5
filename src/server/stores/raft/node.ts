import { map, type Observable, Subject, takeUntil } from 'rxjs';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { ClientRequest, ClientResponse, NodeMessage } from '../../../../machines/maelstrom/index.ts';
import { isQuorum, isRecovering, isVoter, lastIndex, matchIndexes } from '../../../../machines/raft/index.ts';
import type {
  LeaderChange,
  NodeCore,
  NodeOptions,
  NodeStreams,
  OpenedDisk,
} from '../../../core/replica/index.ts';
import {
  type FrozenItems,
  Member,
  RaftReplica,
  type RestoreStatus,
  unlessCorrupt,
} from '../../../core/replica/raft/index.ts';
import { type ActorStep, emit, listen, type Ports } from '../../../core/runtime/index.ts';
import { advance, SLICE_BUDGET, type Sliced, type Slicer, TransientMap } from '../../../core/util/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';
import { type OwnerDependencies, STOP_TIMEOUT_MS } from '../../actors/owner/ports.ts';
import { unavailable } from '../../util/http-error.ts';
import { toReply } from '../../wire/actor-messages.ts';
import type { ClientOperation, ClientOutcome } from '../../wire/operations.ts';
import { LoadShedder } from '../load-shedder.ts';
import { ClockSkew } from './clock-skew.ts';
import type { KeyStore } from './keys/key-store.ts';
import { LeaseTimer } from './lease-timer.ts';
import { NodeActors } from './node-actors.ts';
import { RaftActors } from './raft-actors.ts';
import { renewLeases } from './renewals.ts';
import type { NodeStatus } from './served-node.ts';
import { MAX_ITEMS_PER_ABORT, RESTORING_ERROR } from './state/backup.ts';
import { MAX_SWEPT_CLIENTS } from './state/idempotency.ts';
import { type ServedReplica, ServedState, type ServedStateOptions } from './state/served-state.ts';
import { StepDown } from './step-down.ts';

/**
 * The dependencies of a `ClusterNode`: the replica's clocks, timers and network, plus what is
 * needed to run actors.
 */
export type ClusterPorts = Omit<Ports, 'disk'> &
  Pick<OwnerDependencies, 'executor' | 'maxPromises' | 'measure' | 'publishProgress'> & {
    /** Calls `run` after all input that has already arrived has been passed to the node. */
    defer(run: () => void): void;
  };

export type ClusterNodeOptions = NodeOptions &
  ServedStateOptions & {
    readonly types: ActorTypes;
    /**
     * The random part of this node's epoch ids. Default: `nonce`. Servers pass a separate value, because clients can see
     * epoch ids, whereas the first leader's `nonce` becomes the secret part of the cluster id.
     */
    readonly epochNonce?: number;
  };

type RaftSnapshot = ServedReplica['raft']['snapshot'];
type Standing = Pick<NodeStatus, 'role' | 'match'> & { readonly snapshot: RaftSnapshot };

const MINUTE_MS = 60 * 1000;
/** How often the leader checks for expired idempotency records. */
const EXPIRY_MS = 10_000;
const SWEEP_MS = 10;
/** About the size of the entry that ends a lease. */
const EXPIRY_BYTES = 200;
/**
 * At shutdown, the maximum time that a leader waits for pending actor writes to commit before it transfers leadership.
 */
const RELEASE_MS = 1000;
const HANDOVER_MS = 3000;
const POLL_MS = 5;
const PROMISES_POLL_MS = 50;
/**
 * While a commit is in flight, the leader waits for this many requests to accumulate before it submits them as a batch.
 * It waits at most `LINGER_MS`.
 */
const MIN_BATCH_REQUESTS = 24;
const LINGER_MS = 4;
/** The leader aborts a restore that has made no progress for this long. */
const RESTORE_IDLE_MS = 10_000;
const DURING_RESTORE: ReadonlySet<string> = new Set([
  'restore',
  'members',
  'change_members',
  'transfer_leadership',
]);
/** The client id of the requests that this process submits to its own replica. */
export const CLIENT = 'application';

/**
 * A Raft node that hosts the key-value store and durable actors. All I/O goes through injected interfaces (ports), so
 * `actorum serve` and `sim FILE` share this class. `network-node.ts` supplies real clocks and
 * sockets.
 */
export class ClusterNode implements NodeCore {
  readonly id: string;
  readonly replica: ServedReplica;
  readonly actors: NodeActors;
  readonly executor: OwnerDependencies['executor'];
  readonly keys: KeyStore;
  /** Emits the responses to the requests passed to `submit`. */
  readonly responses = new Subject<readonly ClientResponse[]>();
  readonly leaderChanges: Observable<LeaderChange>;
  readonly notices: Observable<Notice>;
  /** The reason why the node rejects all requests, such as a disk failure. Null while the node is healthy. */
  failure: string | null = null;
  readonly failures: Observable<string>;
  /** These two never emit here; see `ServedNode`. */
  readonly interruptions = new Subject<string>();
  readonly backupAborts = new Subject<string>();
  readonly #ports: ClusterPorts;
  /** Emits when a snapshot or a restore has replaced the state. */
  readonly #resets = new Subject<null>();
  readonly #stops = new Subject<null>();
  readonly #member: Member;
  readonly #durable: RaftActors;
  readonly #skew: ClockSkew;
  readonly #stepDown: StepDown;
  readonly #shedder: LoadShedder;
  readonly #open = new TransientMap<number, (response: StoreResponse) => void>();
  /** The client requests that are queued for the next batch. */
  #requests: ClientRequest[] = [];
  #messages: NodeMessage[] = [];
  #isTurnDue = false;
  #linger: 'off' | 'on' | 'over' = 'off';
  #isStopped = false;
  #lastId = 0;
  #restore: RestoreStatus;
  /** Each request asks for the status, and Raft's snapshot changes only with each batch. */
  #standing: Standing | null = null;
  /**
   * The current value of the replicated minute counter that drives idempotency record expiry, and the local monotonic
   * time at which this node first saw that value.
   */
  #minute = { number: -1, sinceMs: 0 };

  /** @param voters the initial members of the cluster */
  constructor(
    id: string,
    voters: readonly string[],
    storage: OpenedDisk,
    ports: ClusterPorts,
    options: ClusterNodeOptions,
    streams: NodeStreams,
  ) {
    const { types } = options;
    const notify = (notice: Notice) => emit(streams.notices, notice);
    this.id = id;
    this.#ports = ports;
    this.executor = ports.executor;
    // The executor outlives a node that restarts within its process.
    listen(ports.executor.notices.pipe(takeUntil(this.#stops)), notify);
    this.#skew = new ClockSkew(ports, notify);
    const send: Ports['wire']['send'] = (src, to, body) =>
      ports.wire.send(src, to, this.#skew.stamp(to, body));
    const stateMachine = new ServedState(options, streams.steps);
    this.#member = new Member(
      [id, voters, storage, { ...ports, wire: { send } }, options, streams],
      (...parts) => new RaftReplica(...parts, stateMachine),
    );
    const replica = this.#member.replica as ServedReplica;
    this.replica = replica;
    this.#shedder = new LoadShedder(ports.nowMs, replica.requests.deadlineMs);
    const observe = (step: ActorStep) => emit(streams.steps, step);
    const observer = () => (streams.steps.observed ? observe : null);
    const lacksSpace = () => this.lacksSpace();
    const hasActors = types.names.length > 0;
    const agrees = (node: string) => node === id || this.#skew.agreesWith(node);
    const hasTrustedClock = () => !hasActors || isQuorum(replica.raft.snapshot.context.membership, agrees);
    const deps = {
      ...ports,
      types,
      notify,
      observer,
      lacksSpace,
      reserveDeletion: (name: string, type: 'remove' | 'discard') =>
        unlessCorrupt(() =>
          this.reserveDeletion(replica.stateMachine.actorTables.estimateDeletion(name, type)),
        ) ?? false,
      hasTrustedClock,
      wake: () => this.#endTurnSoon(),
    };
    const nonce = (options.epochNonce ?? options.nonce ?? options.seed).toString(36).padStart(7, '0');
    this.#durable = new RaftActors(id, replica, streams, deps, nonce);
    this.#stepDown = new StepDown({
      id,
      notify,
      nowMs: ports.nowMs,
      status: () => this.status(),
      transferTo: (to) => this.ask({ type: 'transfer_leadership', to }, 0, () => {}),
    });
    this.leaderChanges = streams.leaderChanges.asObservable();
    this.notices = streams.notices.asObservable();
    this.failures = replica.failures.pipe(map(({ text }) => text));
    this.keys = replica.stateMachine.keys;
    for (const slicer of this.#slicers) slicer.pace(ports, options.sliceCost);
    this.actors = new NodeActors(types, replica.stateMachine.actorTables, this.#durable, this.#resets);
    const leaseTimer = new LeaseTimer(
      replica,
      ports,
      (op, done) => this.#submitOne(op, EXPIRY_BYTES, done),
      notify,
    );
    this.#restore = replica.stateMachine.restoreStatus;
    listen(streams.applied, ({ entries }) => {
      const [before, restore] = [this.#restore, replica.stateMachine.restoreStatus];
      if (entries.length === 0 || restore.floor !== before.floor) emit(this.#resets, null);
      if (restore !== before) this.#watchRestore();
      leaseTimer.update();
      if (this.#linger === 'on') this.#endTurnSoon();
    });
    // A backup restore is aborted if it stalls for too long. Reset that timeout on a leader change, because the
    // restoring client cannot make progress during an election.
    listen(streams.leaderChanges, () => {
      if (replica.stateMachine.isRestoring) this.#watchRestore();
    });
    listen(replica.responses, (responses) => this.#respond(responses));
    listen(replica.failures, ({ text }) => {
      this.failure = text;
      this.#refuseWaiting();
    });
  }

  start(): void {
    this.#member.start();
    this.#expireRecords();
    this.#watchRestore();
  }

  /** Reports whether a disk is too full for actor steps. Always false here; `NetworkNode` measures real disks. */
  protected lacksSpace(): boolean {
    return false;
  }

  /** Reserves disk space for the removal records of an actor. `NetworkNode` returns false if a disk lacks it. */
  protected reserveDeletion(_bytes: number): boolean {
    return true;
  }

  get #slicers(): readonly Slicer[] {
    return [this.keys.readSlicer, this.keys.watches.backlogSlicer, this.keys.watches.deliverySlicer];
  }

  /** Always false here; `NetworkNode` compares its progress with the reports of the other members. */
  protected isStalled(): boolean {
    return false;
  }

  get openRequests(): number {
    return this.#open.size;
  }

  /** How far the leader's wall clock is ahead of this node's, in milliseconds. */
  get clockSkewMs(): number {
    return this.status().role === 'leader' ? 0 : this.#skew.ms;
  }

  /**
   * Submits an operation to the cluster. Calls `done` exactly once, with the outcome or an error.
   * @param timeoutMs see `ActorService.request`
   * @param writer see `ServedNode.request`
   */
  ask(
    op: ClientOperation,
    bytes: number,
    done: (response: StoreResponse) => void,
    timeoutMs?: number,
    writer?: string,
  ): void {
    if (op.type === 'renew_leases')
      return renewLeases(op.ids, (part, next) => this.#submitOne(part, bytes, next), done);
    if (timeoutMs === undefined) return this.#submitOne(op, bytes, done);
    const { leader } = this.replica.raft.snapshot.context;
    const respond = this.#shedder.admit(op, bytes, timeoutMs, done, leader ?? '', writer);
    if (respond !== null)
      this.#submitOne(op, bytes, respond, Math.max(0, this.replica.requests.deadlineMs - timeoutMs));
  }

  #submitOne(
    op: ClientOperation,
    bytes: number,
    done: (response: StoreResponse) => void,
    earlierMs = 0,
  ): void {
    if (this.failure !== null) return done(this.#refusal());
    if (this.replica.stateMachine.isRestoring && !DURING_RESTORE.has(op.type))
      return done({ outcome: RESTORING_ERROR, index: null });
    this.#lastId += 1;
    this.#open.set(this.#lastId, done);
    this.submit([{ client: CLIENT, msgId: this.#lastId, op, bytes, earlierMs }]);
  }

  submit(requests: readonly ClientRequest[]): void {
    for (const request of requests) this.#requests.push(request);
    this.#endTurnSoon();
  }

  deliver(messages: readonly NodeMessage[]): void {
    for (const message of messages) {
      this.#skew.hear(message);
      this.#messages.push(message);
    }
    this.#endTurnSoon();
  }

  /** A no-op: this node schedules its own flushes in `#endTurnSoon`. */
  endTurn(): void {}

  snapshot(): { readonly index: number; readonly items: FrozenItems } {
    const { idempotency, items, revision } = this.replica.stateMachine;
    idempotency.flush();
    return { index: revision, items: items.freeze() };
  }

  get clusterId(): string {
    return this.#member.clusterId;
  }

  status(): NodeStatus {
    const { state, stateMachine, raft } = this.replica;
    const { context } = raft.snapshot;
    const { leader, term, membership, log, commitIndex } = context;
    if (this.#standing?.snapshot !== raft.snapshot) this.#standing = describeStanding(this.id, raft.snapshot);
    return {
      leader,
      role: this.#standing.role,
      term,
      membership,
      match: this.#standing.match,
      lastIndex: lastIndex(log),
      commitIndex,
      appliedIndex: state.appliedIndex,
      revision: stateMachine.revision,
      restoredAt: stateMachine.restoreStatus.floor,
      isRestoring: stateMachine.isRestoring,
      readObstacle: this.replica.readGate.obstacle,
      isRecovering: isRecovering(context),
      replay: this.replica.replay,
      isStalled: this.isStalled(),
      failure: this.failure,
    };
  }

  /**
   * Prepares for a graceful shutdown. If this node is the leader, it lets running promises finish, and then transfers
   * leadership to the most up-to-date voter. Calls `done` once, when the transfer has finished or timed out.
   * @param stopTimeoutMs how long to wait for a running promise
   */
  handOver(done: () => void, stopTimeoutMs = STOP_TIMEOUT_MS): void {
    const { timers, nowMs } = this.#ports;
    const endMs = nowMs() + stopTimeoutMs;
    this.executor.isDraining = true;
    const wait = () => {
      if (this.failure !== null) return done();
      if (this.#durable.windDown({ timeoutMs: stopTimeoutMs, leftMs: endMs - nowMs() }))
        timers.set('handover', PROMISES_POLL_MS, wait);
      else this.#transfer(done);
    };
    wait();
  }

  #transfer(done: () => void): void {
    const { timers, nowMs } = this.#ports;
    const endMs = nowMs() + RELEASE_MS;
    this.#endLinger();
    this.#durable.release();
    const transfer = () => {
      if (!this.#durable.isIdle && nowMs() < endMs) return timers.set('handover', POLL_MS, transfer);
      const { role, match, membership } = this.status();
      const others = role === 'leader' ? membership.voters.filter((voter) => voter !== this.id) : [];
      const [successor] = others.toSorted((a, b) => (match[b] ?? 0) - (match[a] ?? 0));
      if (successor === undefined) return done();
      timers.set('handover', HANDOVER_MS, done);
      const late = nowMs() + HANDOVER_MS;
      this.ask({ type: 'transfer_leadership', to: successor }, 0, () =>
        nowMs() < late ? timers.set('handover', 0, done) : undefined,
      );
    };
    transfer();
  }

  /**
   * Stops the node: cancels the actors' running invocations, completes the change streams, and ignores further input.
   */
  stop(): void {
    this.#isStopped = true;
    this.#durable.close();
    this.failure ??= 'it has stopped';
    this.#refuseWaiting();
    for (const slicer of this.#slicers) slicer.stop(unavailable(`${this.id} has stopped`));
    this.#stops.next(null);
    this.#resets.complete();
    this.#durable.commits.complete();
  }

  #deliverQueued(): void {
    const messages = this.#messages.splice(0);
    this.#member.deliver(messages);
    // The watches of a follower should not wait for the leader's next message to learn of a commit.
    if (this.keys.watches.size > 0 && messages.some(({ type }) => type === 'append.request'))
      this.replica.requestCommitIndex();
  }

  /** Schedules processing of the queued messages and requests as one batch, so that they share one disk sync. */
  #endTurnSoon(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    this.#ports.defer(() => {
      if (this.#isStopped) return;
      if (this.#messages.length > 0) this.#deliverQueued();
      const isLingering = this.#lingers();
      if (!isLingering && this.#requests.length > 0) this.replica.submit(this.#requests.splice(0));
      // Clear the flag here rather than at the start of the callback. Work that was scheduled up to this point is
      // handled below, so it does not need another callback.
      this.#isTurnDue = false;
      if (this.#messages.length > 0 || (!isLingering && this.#requests.length > 0)) this.#endTurnSoon();
      this.#durable.work();
      this.replica.endTurn();
      this.#stepDown.check(this.#durable.obstacle);
    });
  }

  /**
   * Decides whether to delay the queued requests to form a larger batch, and updates the linger timer. Each batch costs
   * a disk sync on every node, so a small batch waits while a commit is in flight.
   */
  #lingers(): boolean {
    const { length } = this.#requests;
    const mayWait =
      length > 0 && length < MIN_BATCH_REQUESTS && this.#linger !== 'over' && this.#isCommitting;
    const { timers } = this.#ports;
    if (mayWait && this.#linger === 'off') timers.set('linger', LINGER_MS, () => this.#endLinger());
    if (!mayWait && this.#linger !== 'off') timers.clear('linger');
    this.#linger = mayWait ? 'on' : 'off';
    return mayWait;
  }

  #endLinger(): void {
    if (this.#linger !== 'on') return;
    this.#linger = 'over';
    this.#endTurnSoon();
  }

  get #isCommitting(): boolean {
    if (this.failure !== null) return false;
    const { leader, log, commitIndex } = this.replica.raft.snapshot.context;
    return leader === this.id && commitIndex < lastIndex(log);
  }

  /**
   * Rejects the queued requests. They never reached the replica, so the error can guarantee that they had no effect.
   */
  #refuseWaiting(): void {
    const refusal = this.#refusal();
    this.#respond(this.#requests.splice(0).map(({ client, msgId }) => ({ client, msgId, ...refusal })));
  }

  #refusal(): StoreResponse {
    const text = `${this.id} accepts no more requests: ${this.failure}`;
    return { outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text }, index: null };
  }

  #respond(responses: readonly ClientResponse[]): void {
    let others: ClientResponse[] | null = null;
    for (const response of responses) {
      const { client, msgId, index } = response;
      const outcome = response.outcome as ClientOutcome;
      if (client !== CLIENT) {
        others ??= [];
        others.push({ ...response, outcome: toReply(outcome) });
        continue;
      }
      const done = this.#open.get(msgId ?? 0);
      this.#open.delete(msgId ?? 0);
      done?.({ outcome, index });
    }
    if (others !== null) emit(this.responses, others);
  }

  /**
   * Resets the timer that makes the leader abort a stalled backup restore. An abort deletes the restored data in
   * batches, so if one is already in progress, this schedules the next batch instead. Must be called whenever the
   * restore status changes.
   */
  #watchRestore(): void {
    this.#restore = this.replica.stateMachine.restoreStatus;
    const { id, phase } = this.#restore;
    const { timers } = this.#ports;
    if (phase === 'over') return timers.clear('restore');
    const abort = () => {
      timers.set('restore', 1000, abort);
      if (this.failure === null && this.status().role === 'leader')
        this.ask({ type: 'restore', id, action: 'abort' }, 100 * MAX_ITEMS_PER_ABORT, () => {});
    };
    timers.set('restore', phase === 'aborting' ? 1 : RESTORE_IDLE_MS, abort);
  }

  /**
   * Periodically expires idempotency records. Their age is measured by a replicated minute counter, which the leader
   * increments after each minute on its monotonic clock. A wall-clock jump therefore cannot expire records early.
   */
  #expireRecords(delayMs = EXPIRY_MS, check = this.#checkExpiry()): void {
    this.#ports.timers.set('idempotency', delayMs, () => {
      if (this.failure !== null) return;
      this.#expireRecords();
      if (unlessCorrupt(() => advance(check, SLICE_BUDGET))?.done === false) this.#expireRecords(0, check);
    });
  }

  *#checkExpiry(): Sliced {
    const { nowMs } = this.#ports;
    const { idempotency } = this.replica.stateMachine;
    const { minute } = idempotency;
    if (minute !== this.#minute.number) this.#minute = { number: minute, sinceMs: nowMs() };
    if (this.status().role !== 'leader') return;
    const isDue = nowMs() - this.#minute.sinceMs >= MINUTE_MS && !(yield* idempotency.isEmpty());
    const isSweeping = yield* idempotency.isSweeping();
    if (!isDue && !isSweeping) return;
    // The `expire_keys` request is small but can delete many records. Pass an inflated byte size for it, so that the
    // deletions count towards the size threshold that triggers the next checkpoint.
    const op = { type: 'expire_keys', minute: isDue ? minute + 1 : minute } as const;
    this.ask(op, isSweeping ? 100 * MAX_SWEPT_CLIENTS : 0, ({ index }) =>
      index === null || this.#isStopped ? undefined : this.#expireRecords(SWEEP_MS),
    );
  }
}

function describeStanding(id: string, snapshot: RaftSnapshot): Standing {
  const match = matchIndexes(snapshot.context);
  if (snapshot.matches('leader')) return { snapshot, match, role: 'leader' };
  if (!snapshot.matches('follower')) return { snapshot, match, role: 'candidate' };
  return { snapshot, match, role: isVoter(snapshot.context.membership, id) ? 'follower' : 'learner' };
}
