import { type Observable, Subject } from 'rxjs';
import { ERROR } from '../../../../machines/error-codes.ts';
import {
  type Entry,
  hasActiveMajority,
  isMember,
  type RaftSettings,
} from '../../../../machines/raft/index.ts';
import {
  afterThisTurn,
  freshSeed,
  HEAP_LIMIT_BYTES,
  type Line,
  monotonicMs,
  NamedTimers,
  pause,
  pollUntil,
  randomId,
  wallMs,
} from '../../../core/platform/index.ts';
import { NodeStreams, type OpenedDisk } from '../../../core/replica/index.ts';
import type { DirectorySpace } from '../../../core/replica/open-disk.ts';
import { unlessCorrupt } from '../../../core/replica/raft/index.ts';
import {
  emit,
  FAILURE_DETECTOR_TIMERS,
  listen,
  type Ports,
  type Timers,
} from '../../../core/runtime/index.ts';
import type { DiskUse } from '../../../core/storage/files/index.ts';
import type { Tracer } from '../../../core/trace/index.ts';
import type { ClusterFormat, Notice } from '../../../core/wire/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import type { Executor } from '../../actors/executor/executor.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';
import type { Measurement } from '../../actors/step/actor-monitor.ts';
import type { PeerState, PeerTransport } from '../../transport/peer-transport.ts';
import { notSupported } from '../../util/http-error.ts';
import { type ClientOperation, SCRUB } from '../../wire/operations.ts';
import { servedProtocol } from '../../wire/served-shapes.ts';
import { DiskWatch } from '../disk-watch.ts';
import { PeerWire } from '../peer-wire.ts';
import { ProgressRelay } from '../progress-relay.ts';
import type { Invitation } from '../saved-invitation.ts';
import { timed } from '../timed-disk.ts';
import { describeMemberDisk } from './advice.ts';
import { Bootstrap } from './bootstrap.ts';
import { type Compaction, Compactor } from './compaction.ts';
import { DeletionCapacity } from './deletion-capacity.ts';
import { canGrow, GrowthGate } from './growth-gate.ts';
import { type ClusterHealth, HealthMonitor, REPORT_MS } from './health.ts';
import { IdleCheckpoints } from './idle-checkpoints.ts';
import { KeyTrimmer } from './key-trimmer.ts';
import { CLIENT, ClusterNode, type ClusterNodeOptions, type ClusterPorts } from './node.ts';
import { Purger } from './purger.ts';
import { QuorumSpace } from './quorum-space.ts';
import { checkReadiness, describeRemoval, findStreamObstacle } from './readiness.ts';
import { isOutvoted, Scrubber } from './scrubber.ts';
import type { ServedNode } from './served-node.ts';
import { SpaceReclaimer } from './space-reclaimer.ts';

export type NetworkNodeOptions = {
  readonly id: string;
  /** The ids of the cluster's initial voters. */
  readonly voters: readonly string[];
  /** If true, the node starts outside any cluster and waits for a leader to add it. */
  readonly joins: boolean;
  /** If true, a node with an empty log bootstraps a cluster only when `init` is called. */
  readonly isManualInit?: boolean;
  /** How long a node with an empty log waits for an existing cluster before it bootstraps one. Default: 0. */
  readonly listeningMs?: number;
  readonly storage: OpenedDisk;
  /** Measures and frees the disk space of the data directory. Null or omitted if the storage is in memory. */
  readonly space?: DirectorySpace | null;
  /** The cluster's format. A node without one, as in virtual time, keeps its idempotency records whole until they expire. */
  readonly format?: ClusterFormat;
  readonly transport: PeerTransport;
  readonly clusterName: string;
  readonly types: ActorTypes;
  readonly executor: Executor;
  readonly maxPromises?: number;
  readonly settings: Partial<RaftSettings>;
  /** The clocks and timers to use. Test nodes pass virtual time. Default: those of the host. */
  readonly clock?: Clock;
  /** The limit of the heap. Simulations pass a small one. Default: that of this process. */
  readonly heapBytes?: number;
  /** Seeds the election timeouts. Default: a random one. */
  readonly seed?: number;
  /** What the simulator supplies: the streams that it observes, its network for Raft's messages, and its options. */
  readonly simulated?: {
    readonly streams: NodeStreams;
    readonly wire: Ports['wire'];
    readonly options: Partial<ClusterNodeOptions>;
  };
};

type Clock = Pick<ClusterPorts, 'nowMs' | 'wallMs' | 'defer'> & {
  readonly timers: Timers & { clearAll(): void };
};

/**
 * The request timeout. It is longer than an election takes, so a leader change does not normally fail client requests.
 */
const REQUEST_MS = 5000;
const POLL_MS = 50;
/** At shutdown, the maximum time to wait for a checkpoint that saves the next start much work. */
const LAST_CHECKPOINT_MS = 10_000;
/**
 * The maximum number of times that a failure detection timer is postponed, by 10 ms each time, while messages are known
 * to be late. After that, the timer fires anyway.
 */
const MAX_DELAYS = 1000;
/** The lower limit that applies when only this node was blocked. It needs just a round trip to hear from the others. */
const MAX_OWN_DELAYS = 20;

/**
 * The Raft node of `actorum serve`: a `ClusterNode` with real clocks and sockets, whose requests return promises. Call
 * `start` before anything else.
 */
export class NetworkNode extends ClusterNode implements ServedNode {
  readonly progress: ProgressRelay;
  readonly syncs: Observable<number>;
  readonly measurements: Observable<Measurement>;
  /** Emits each time log entries are applied to the state machine. */
  readonly applied: Observable<unknown>;
  readonly #options: NetworkNodeOptions;
  readonly #streams: NodeStreams;
  readonly #wire: PeerWire;
  readonly #timers: Clock['timers'];
  readonly #health: HealthMonitor;
  readonly #deletions: DeletionCapacity;
  readonly #quorumSpace: QuorumSpace;
  readonly #reclaimer: SpaceReclaimer;
  readonly #purger: Purger;
  readonly #trimmer: KeyTrimmer | undefined;
  readonly #gate: GrowthGate;
  readonly #scrubber: Scrubber;
  readonly #bootstrap: Bootstrap;
  readonly #compactor: Compactor | null;
  readonly #idleCheckpoints: IdleCheckpoints | null;
  readonly #nowMs: () => number;
  /** The pending calls to `reaches`. Each is resolved once its log index has been applied. */
  readonly #waiting = new Set<{ readonly index: number; readonly resolve: (reached: boolean) => void }>();

  constructor(options: NetworkNodeOptions) {
    const { id, voters, storage, transport, executor, maxPromises } = options;
    const { space = null, heapBytes = HEAP_LIMIT_BYTES, simulated } = options;
    const streams = simulated?.streams ?? new NodeStreams();
    const syncs = new Subject<number>();
    const { clock = createHostClock((delays) => this.#expectsLateMessages(delays)) } = options;
    const { timers } = clock;
    const wire = new PeerWire(id, transport, servedProtocol(), streams);
    const measurements = new Subject<Measurement>();
    const progress = new ProgressRelay(() => transport);
    super(
      id,
      voters,
      { ...storage, disk: timed(storage.disk, (ms) => syncs.next(ms)) },
      {
        ...clock,
        wire: simulated?.wire ?? wire,
        executor,
        maxPromises,
        publishProgress: progress.publish,
        measure: (measurement) => measurements.next(measurement),
      },
      {
        ...chooseSettings(options),
        hasSpaceForCheckpoint: () => this.#reclaimer.hasSpaceForCheckpoint(),
        heapBytes,
        ...(space && {
          measureFreeSpace: () => ({
            freeBytes: this.#health.measureDisk()?.headroomBytes ?? 0,
            freeBytesByPeer: this.#health.listPeerHeadroom(),
          }),
          isDiskFull: () => this.#health.measureDisk()?.isFull === true,
          getHeadroomBytes: () => this.#quorumSpace.lowestHeadroomBytes,
        }),
        findDeletionLimit: () => this.#findDeletionLimit(),
        ...simulated?.options,
      },
      streams,
    );
    this.#options = options;
    this.#streams = streams;
    this.#wire = wire;
    this.#timers = timers;
    this.progress = progress;
    this.syncs = syncs.asObservable();
    this.measurements = measurements.asObservable();
    this.applied = streams.applied.asObservable();
    const notify = (notice: Notice) => emit(streams.notices, notice);
    const describeFull = (use: DiskUse) => describeMemberDisk(id, use, this.#isReceivingSnapshot);
    const disk = space && new DiskWatch(id, space, notify, describeFull);
    const scrubber = new Scrubber(clock);
    const { stateMachine } = this.replica;
    stateMachine.onScrub = (index) => scrubber.begin(index, stateMachine.items.freeze());
    this.#scrubber = scrubber;
    const { replica } = this;
    const deletions = new DeletionCapacity({ id, replica, disk, heapBytes, notify });
    this.#deletions = deletions;
    this.#health = new HealthMonitor({
      id,
      replica,
      transport,
      disk,
      scrubber,
      deletions,
      nowMs: clock.nowMs,
      notify,
    });
    this.#quorumSpace = new QuorumSpace(id, replica, this.#health);
    this.#reclaimer = new SpaceReclaimer({
      id,
      replica,
      health: this.#health,
      quorumSpace: this.#quorumSpace,
      deletions,
      scrubber,
      storage: storage.disk,
      backupAborts: this.backupAborts,
      isLeader: () => this.status().role === 'leader',
      dropHistory: () => this.#dropHistory(),
      notify,
    });
    this.#purger = new Purger({
      id,
      replica,
      health: this.#health,
      heapBytes,
      submit: (from, done) => this.serve({ type: 'purge', from }, 0, done),
      reaches: (index) => this.reaches(index, REQUEST_MS),
    });
    this.#trimmer = options.format && this.#createTrimmer(options.format);
    this.#gate = new GrowthGate({
      keys: this.replica.stateMachine.keys,
      timers,
      nowMs: clock.nowMs,
      isClusterFull: () => this.isFull,
      findLimitingDisk: () => (this.failure === null ? this.#quorumSpace.findLimitingDisk() : null),
      snapshots: () => this.replica.raft.snapshot.context.snapshots,
      explainUse: (use) => this.#trimmer?.explain(use) ?? '',
    });
    this.#bootstrap = new Bootstrap({ ...options, replica, health: this.#health, notify });
    this.#idleCheckpoints = space && new IdleCheckpoints(this.replica);
    this.#nowMs = clock.nowMs;
    // A compactor waits in real time.
    this.#compactor = simulated
      ? null
      : space && disk && new Compactor(this.replica, space, disk, storage.disk);
    listen(streams.applied, ({ entries }) => this.#onApplied(entries));
    listen(streams.leaderChanges, () => this.#health.sendReport());
    listen(this.failures, () => this.#interruptStreams());
  }

  #createTrimmer(format: ClusterFormat): KeyTrimmer {
    return new KeyTrimmer({
      replica: this.replica,
      types: this.#options.types,
      format,
      findLimitingDisk: () => this.#quorumSpace.findLimitingDisk()?.disk,
      findDeletionLimit: () => this.#findDeletionLimit(),
      request: (op, bytes) => new Promise((resolve) => this.ask(op, bytes, resolve)),
    });
  }

  override start(): void {
    super.start();
    this.#watchHealth();
  }

  #onApplied(entries: readonly Entry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0);
    this.#health.countApplied(bytes);
    this.#deletions.haltIfChangesFillHeap();
    this.#gate.countApplied(bytes);
    this.#idleCheckpoints?.countApplied(entries.length, bytes);
    this.#reclaimer.reclaim();
    const index = this.replica.stateMachine.revision;
    for (const waiting of this.#waiting)
      if (waiting.index <= index && this.#waiting.delete(waiting)) waiting.resolve(true);
  }

  #findDeletionLimit(): number | undefined {
    return this.#quorumSpace.findDeletionLimit(this.#deletions.limit);
  }

  get #isReceivingSnapshot(): boolean {
    return this.failure === null && this.#health.isReceivingSnapshot;
  }

  #interruptStreams(): void {
    if (!this.interruptions.observed) return;
    const obstacle = findStreamObstacle(this);
    if (obstacle !== null) emit(this.interruptions, obstacle);
  }

  /** Whether the silence of the leader, or of this leader's followers, has a cause other than a failure. */
  #expectsLateMessages(delays: number): boolean {
    const { transport } = this.#options;
    if (delays === 0 || transport.isTransferring) return true;
    if (delays < MAX_OWN_DELAYS && transport.isBlocked(this.id)) return true;
    const { context } = this.replica.raft.snapshot;
    const { leader, peers } = context;
    // The quorum check also notices a hung disk, so it waits only if it would fail.
    if (leader === this.id)
      return !hasActiveMajority(context) && peers.some((peer) => transport.isBlocked(peer));
    return leader !== null && transport.isBlocked(leader);
  }

  #watchHealth(): void {
    this.#timers.set('health', REPORT_MS, () => {
      if (this.failure !== null) return;
      this.#watchHealth();
      this.#health.tick();
      this.#interruptStreams();
      this.#compactor?.tick(this.#options.heapBytes ?? HEAP_LIMIT_BYTES);
      this.#idleCheckpoints?.tick(this.#nowMs());
      if (this.#compactor !== null) this.#watchScrubs();
      if (this.#options.space) this.replica.saveCommitIndex();
      this.#reclaimer.tick();
      this.#purger.tick();
      this.#trimmer?.tick();
    });
  }

  /** Starts a scrub when one is due, and stops this node for good if the majority has another result. */
  #watchScrubs(): void {
    const { latest, isDue } = this.#scrubber;
    const { role, membership } = this.status();
    if (this.isFull) this.#scrubber.end();
    else if (isDue && role === 'leader') void this.request({ type: SCRUB }, 0);
    if (latest === undefined || !isOutvoted(latest, membership, (node) => this.#health.scrubOf(node))) return;
    this.replica.haltAsDiverged(latest.index);
  }

  #dropHistory(): Promise<StoreResponse> {
    return this.request({ type: 'compact', revision: 'all' }, 0);
  }

  /** Tells the other members where this node serves etcd's protocol, for their lists of members. */
  announceEtcd(url: string): void {
    this.#health.announceEtcd(url);
  }

  health(): ClusterHealth {
    return this.#health.describe(this.#bootstrap.obstacle);
  }

  get isFull(): boolean {
    return this.#quorumSpace.isClusterFull;
  }

  protected override lacksSpace(): boolean {
    return this.#gate.lacksSpace;
  }

  protected override reserveDeletion(bytes: number): boolean {
    return this.keys.deletedBytes.reserve(bytes, this.#findDeletionLimit());
  }

  protected override isStalled(): boolean {
    return this.#health.isStalled;
  }

  init(): Promise<boolean> {
    return this.#bootstrap.init();
  }

  async compact(): Promise<Compaction> {
    if (this.#compactor === null) throw notSupported('this node has no data directory');
    // The entry also forces a new checkpoint. Only that truncates log that was kept for a follower.
    const { index } = await this.#dropHistory();
    if (index !== null) await this.reaches(index, REQUEST_MS);
    this.#scrubber.end();
    if (this.keys.unpurgedBytes > 0) await this.#purger.purgeAll();
    await this.#trimmer?.trimAll();
    return this.#compactor.compact();
  }

  request(op: ClientOperation, bytes: number, timeoutMs?: number, writer?: string): Promise<StoreResponse> {
    return new Promise((resolve) => this.serve(op, bytes, resolve, timeoutMs, writer));
  }

  /** The same as `request`, with a callback. */
  serve(
    op: ClientOperation,
    requestBytes: number,
    respond: (response: StoreResponse) => void,
    timeoutMs?: number,
    writer?: string,
  ): void {
    for (const tracer of this.#wire.tracers) tracer.heard(CLIENT, this.id, op);
    const done = (response: StoreResponse) => {
      for (const tracer of this.#wire.tracers) tracer.sent(this.id, CLIENT, response.outcome);
      respond(response);
    };
    if (this.#needsMembership(op)) {
      const text = describeRemoval(this.id);
      return done({ outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text }, index: null });
    }
    const bytes = requestBytes + this.#estimateResult(op);
    const ask = (onResponse: typeof respond) =>
      this.ask(op, bytes, (response) => onResponse(this.#softenRefusal(response)), timeoutMs, writer);
    if (canGrow(op)) this.#gate.admit(op, bytes, ask, done);
    else ask(done);
  }

  /** A deletion that only a full minority prevents fails as unavailable, like a write in the `GrowthGate`. */
  #softenRefusal(response: StoreResponse): StoreResponse {
    const { outcome, index } = response;
    if (outcome.type !== 'error' || outcome.reason !== 'noRoomToDelete' || this.isFull) return response;
    if (!this.#quorumSpace.findLimitingDisk()?.disk.isFull) return response;
    return { outcome: { type: 'error', code: outcome.code, text: outcome.text }, index };
  }

  /** Whether to refuse an operation because this node is no member. An operator can follow a removal through its node. */
  #needsMembership(op: ClientOperation): boolean {
    if (this.failure !== null || this.replica.readGate.obstacle !== 'notMember') return false;
    if (op.type === 'members' && op.local) return false;
    const isOperators = op.type === 'members' || op.type === 'change_members';
    return !isOperators || this.status().leader === null;
  }

  /**
   * A short transaction can have a long result, which each node builds, and may store under an idempotency key. So the
   * result counts as a part of the entry: for the limit of open requests, for disk space, and for the next checkpoint.
   */
  #estimateResult(op: ClientOperation): number {
    if (op.type !== 'txn' || this.failure !== null) return 0;
    return unlessCorrupt(() => this.keys.estimateResult(op)) ?? 0;
  }

  /** Delivers a batch of messages from another node to the replica. */
  receive(lines: readonly Line[], from: string): void {
    const messages = this.#wire.decode(this.#health.takeReports(this.progress.take(lines), from), from);
    if (messages.length > 0 && this.failure === null) this.deliver(this.#bootstrap.admit(messages));
  }

  reaches(index: number, timeoutMs: number): Promise<boolean> {
    if (this.replica.stateMachine.revision >= index) return Promise.resolve(true);
    this.replica.requestCommitIndex();
    return new Promise((resolve) => {
      const waiting = { index, resolve };
      this.#waiting.add(waiting);
      void pause(timeoutMs).then(() => {
        if (this.#waiting.delete(waiting)) resolve(false);
      });
    });
  }

  trace(tracer: Tracer): () => void {
    return this.#wire.trace(tracer);
  }

  peers(): readonly PeerState[] {
    return this.#options.transport.peers().filter(({ id, isConnected }) => isConnected || this.needs(id));
  }

  /**
   * Reports whether to stay connected to `node`. Members only stay connected to other members; a node that has not
   * joined yet keeps all of its connections.
   */
  needs(node: string): boolean {
    const { membership } = this.replica.raft.snapshot.context;
    return isMember(membership, node) || !isMember(membership, this.id);
  }

  /** All voters and learners if this node leads; otherwise null, because a follower's list may be out of date. */
  listLedMembers(): readonly string[] | null {
    const { leader, peers } = this.replica.raft.snapshot.context;
    return leader === this.id ? [this.id, ...peers] : null;
  }

  invitation(): Invitation {
    const { transport, clusterName, voters: bootstrapVoters } = this.#options;
    const { voters } = this.status().membership;
    const others = this.peers().flatMap(({ id, address }) => (address === null ? [] : [[id, address]]));
    return {
      cluster: clusterName,
      addresses: { ...Object.fromEntries(others), [this.id]: transport.address },
      bootstrapVoters: bootstrapVoters.every((node) => voters.includes(node)) ? bootstrapVoters : [],
    };
  }

  /** Resolves once this node serves requests and has caught up, or once it has failed. */
  async ready(): Promise<void> {
    while (this.failure === null && 'obstacle' in (await checkReadiness(this))) await pause(POLL_MS);
  }

  /** Finishes processing the messages and requests that have already arrived, then stops the node. */
  async close(): Promise<void> {
    if (this.#compactor !== null) {
      this.replica.saveCommitIndex();
      this.replica.saveLongLog();
      await pollUntil(() => !this.replica.hasUnsavedWork, LAST_CHECKPOINT_MS);
    }
    // Unless the node has already failed, wait for the replica to drain. Stop waiting if the last disk sync fails.
    if (this.failure === null) {
      await new Promise<void>((resolve) => {
        this.failures.subscribe(() => resolve());
        this.replica.drain(resolve);
      });
    }
    this.#compactor?.stop();
    this.stop();
    this.#gate.advance();
    this.#timers.clearAll();
    this.#streams.complete();
  }
}

/** The options of the `ClusterNode` that do not depend on the running node. */
function chooseSettings({ joins, seed, settings, types }: NetworkNodeOptions) {
  return {
    workload: 'ryw-kv',
    joins,
    seed: seed ?? freshSeed(),
    nonce: freshSeed(),
    epochNonce: freshSeed(),
    requests: { deadlineMs: REQUEST_MS },
    rywWaitMs: REQUEST_MS / 5,
    settings: { bootstrap: 'all', ...settings },
    types,
    store: { mode: 'lww', incarnationId: randomId(), gossipIntervalMs: 500, tombstoneGraceMs: 0 },
    open: () => {},
  } satisfies Partial<ClusterNodeOptions>;
}

function createHostClock(expectsLateMessages: (delays: number) => boolean): Clock {
  const timers = new NamedTimers(
    (name, delays) => FAILURE_DETECTOR_TIMERS.has(name) && expectsLateMessages(delays),
    MAX_DELAYS,
  );
  return { nowMs: monotonicMs, wallMs, timers, defer: afterThisTurn };
}
