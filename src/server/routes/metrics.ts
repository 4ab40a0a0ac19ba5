import { Counter, collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import type { Observable } from 'rxjs';
import type { CountGroup } from '../../client/wire/actor-lists.ts';
import type { DiskUse } from '../../core/storage/files/index.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';
import type { Executor } from '../actors/executor/executor.ts';
import type { ActorTypes } from '../actors/model/actor-types.ts';
import { splitName } from '../actors/model/record.ts';
import type { Backlog } from '../actors/owner/ports.ts';
import type { AuditLog } from '../http/audit-log.ts';
import { listExpiries, type NodeCredentials } from '../http/credential-files.ts';
import type { PeerStatus } from '../stores/conflict/status.ts';
import { decodeDiskUse } from '../stores/raft/health.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import type { PeerState } from '../transport/peer-transport.ts';
import type { Live } from '../util/live.ts';
import { addHistogram, type Observe } from './histogram.ts';

/** The upper bounds of the latency buckets, in seconds. They range from a local read to a write that times out. */
export const LATENCY_BUCKETS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

const STEP_BUCKETS = [0.0001, 0.00025, ...LATENCY_BUCKETS.slice(0, -3)];
/** Buckets for longer durations, such as calls to other services, or timers delayed by an outage. */
const DELAY_BUCKETS = [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300];
const STATUSES = ['active', 'paused', 'done', 'error'];

export type Metrics = {
  /** Renders all metrics in the Prometheus text format. */
  text(): Promise<string>;
  readonly contentType: string;
  /** Records a response. `route` is the URL pattern, not the URL, to keep label cardinality low. */
  recordResponse(method: string, route: string, status: number, seconds: number): void;
};

let processRegistry: Registry | undefined;

/**
 * All nodes of a process share these metrics. prom-client cannot stop their timer and their observer, and the observer
 * keeps its registry alive. In a node's own registry, it would keep the whole node in memory after its stop.
 */
function getProcessRegistry(): Registry {
  if (processRegistry !== undefined) return processRegistry;
  processRegistry = new Registry();
  collectDefaultMetrics({ register: processRegistry });
  // Remove these default gauges: promtool rejects them, because the suffix `_total` is reserved for counters. The
  // gauges without that suffix report the same counts, broken down by type.
  // See test/project/library-workarounds.test.ts.
  for (const what of ['handles', 'requests', 'resources'])
    processRegistry.removeSingleMetric(`nodejs_active_${what}_total`);
  return processRegistry;
}

/**
 * Creates the Prometheus registry, with the process metrics and the HTTP request metrics.
 * @param addOthers registers the store's own metrics
 * @param etcdMetrics those of the etcd port
 */
export function createMetrics(
  addOthers: (registry: Registry) => void,
  etcdMetrics = new Registry(),
): Metrics {
  const registry = Registry.merge([getProcessRegistry(), etcdMetrics]);
  addOthers(registry);
  const seconds = addHistogram(
    registry,
    'actorum_http_request_duration_seconds',
    'Time from receiving the request headers to finishing the response',
    LATENCY_BUCKETS,
  );
  const routes: {
    readonly method: string;
    readonly route: string;
    readonly observe: Observe;
    readonly counts: Map<number, number>;
  }[] = [];
  const add = createCollector(registry);
  add(Counter, 'http_requests_total', 'Completed requests', ['method', 'route', 'status'], (self) => {
    for (const { method, route, counts } of routes)
      for (const [status, count] of counts) self.inc({ method, route, status }, count);
  });
  return {
    text: () => registry.metrics(),
    contentType: registry.contentType,
    recordResponse(method, route, status, duration) {
      let one = routes.find((known) => known.route === route && known.method === method);
      if (one === undefined) {
        one = { method, route, observe: seconds({ method, route }), counts: new Map() };
        routes.push(one);
      }
      one.observe(duration);
      one.counts.set(status, (one.counts.get(status) ?? 0) + 1);
    },
  };
}

/** Returns a function that registers a gauge or a counter. Each scrape resets it, and `collect` then fills it again. */
export function createCollector(registry: Registry) {
  return <Metric extends Gauge | Counter>(
    Kind: new (options: { name: string; help: string }) => Metric,
    name: string,
    help: string,
    labelNames: readonly string[],
    collect: (self: Metric) => void | Promise<void>,
  ): void => {
    const options = {
      name: `actorum_${name}`,
      help,
      labelNames,
      registers: [registry],
      collect() {
        metric.reset();
        return collect(metric);
      },
    };
    const metric: Metric = new Kind(options);
  };
}

/** Returns helpers that register gauges, counters and latency histograms without labels. */
export function createMetricHelpers(registry: Registry) {
  const add = createCollector(registry);
  const reading =
    (Kind: typeof Gauge | typeof Counter) => (name: string, help: string, value: () => number) =>
      add<Gauge | Counter>(Kind, name, help, [], (self) => self.inc(value()));
  return {
    gauge: reading(Gauge),
    counter: reading(Counter),
    /** Registers a latency histogram. `times` emits durations in milliseconds, which are recorded in seconds. */
    latencies(name: string, help: string, times: Observable<number>): void {
      const observe = addHistogram(registry, `actorum_${name}`, help, LATENCY_BUCKETS)();
      times.subscribe((ms) => observe(ms / 1000));
    },
  };
}

/** Returns a function that registers a gauge or a counter with one value for each peer. */
function createPeerMetrics<Peer extends { readonly id: string }>(
  registry: Registry,
  prefix: string,
  peers: () => readonly Peer[],
) {
  const add = createCollector(registry);
  return (Kind: typeof Gauge | typeof Counter, name: string, help: string, value: (peer: Peer) => number) =>
    add<Gauge | Counter>(Kind, `${prefix}_${name}`, help, ['peer'], (self) => {
      for (const peer of peers()) self.inc({ peer: peer.id }, value(peer));
    });
}

/** Registers the conflict store's metrics of its exchange with each other member. */
export function addGossipMetrics(registry: Registry, peers: () => readonly PeerStatus[]): void {
  const add = createPeerMetrics(registry, 'conflict_store', peers);
  add(Gauge, 'reachable', '1 if this peer has responded recently', (peer) => Number(peer.isReachable));
  add(Gauge, 'lag_seconds', 'Time since the last complete comparison', (peer) => peer.lagMs / 1000);
  add(Gauge, 'clock_skew_seconds', "How far this peer's clock is ahead", (peer) => peer.clockSkewMs / 1000);
}

/** Registers the Raft store's metrics. `streams` returns the number of open watch streams. */
export function addRaftMetrics(registry: Registry, node: ServedNode, streams: () => number): void {
  const { actors, notices, measurements } = node;
  const { gauge, latencies } = createMetricHelpers(registry);
  const counts = (type: string) => node.keys.readSlicer.run(actors.counts(type));
  addActorMetrics(registry, {
    types: actors.types,
    executor: node.executor,
    counts,
    backlog: () => actors.backlog,
    notices,
    measurements,
  });
  const status = () => node.status();
  gauge('raft_is_leader', '1 if this node is the leader', () => (status().role === 'leader' ? 1 : 0));
  gauge('raft_has_leader', '1 if this node knows the leader', () => (status().leader === null ? 0 : 1));
  gauge('raft_term', 'The current term', () => status().term);
  gauge('raft_last_index', 'Last index in the local log', () => status().lastIndex);
  gauge('raft_commit_index', 'Highest committed index', () => status().commitIndex);
  gauge('raft_applied_index', 'Highest applied index', () => status().appliedIndex);
  gauge('raft_voters', 'Number of voters', () => status().membership.voters.length);
  gauge('raft_learners', 'Number of learners', () => status().membership.learners.length);
  gauge('healthy', '0 if the node has failed, otherwise 1', () => (status().failure === null ? 1 : 0));
  gauge('open_requests', 'Pending client requests', () => node.openRequests);
  gauge('watchers', 'Open watch streams', streams);
  gauge(
    'clock_skew_seconds',
    "How far the leader's clock is ahead of this node's",
    () => node.clockSkewMs / 1000,
  );
  addHealthMetrics(registry, node);
  latencies('disk_sync_duration_seconds', 'Duration of disk syncs', node.syncs);
  addPeerMetrics(
    registry,
    () => node.peers(),
    (peer) => status().match[peer.id] ?? 0,
  );
}

/** Registers the metrics for this node's replication lag, catch-up progress and disk space. */
function addHealthMetrics(registry: Registry, node: ServedNode): void {
  const { gauge } = createMetricHelpers(registry);
  const own = () => node.health().members.find(({ id }) => id === node.id);
  const catchUp = () => own()?.catchUp;
  gauge('raft_lag_entries', 'Committed entries that this node lacks', () => own()?.lagEntries ?? 0);
  gauge('raft_catching_up', '1 if this node is more than a second behind', () => (catchUp() ? 1 : 0));
  gauge('raft_too_slow', '1 if this node replicates more slowly than the cluster writes', () =>
    catchUp()?.isTooSlow ? 1 : 0,
  );
  gauge(
    'raft_catch_up_log_bytes',
    'Bytes of log that this node has yet to receive',
    () => catchUp()?.logBytes ?? 0,
  );
  gauge(
    'raft_snapshot_received_ratio',
    'Fraction of the incoming snapshot received; 0 if there is none',
    () => {
      const snapshot = catchUp()?.snapshot;
      return snapshot ? snapshot.items / Math.max(1, snapshot.totalItems) : 0;
    },
  );
  addDiskMetrics(registry, () => {
    const disk = own()?.disk;
    return disk && decodeDiskUse(disk);
  });
}

export function addDiskMetrics(registry: Registry, disk: () => DiskUse | null | undefined): void {
  const { gauge } = createMetricHelpers(registry);
  gauge('disk_total_bytes', 'The size of the file system', () => disk()?.totalBytes ?? 0);
  gauge('disk_free_bytes', 'Free space available to this node', () => disk()?.freeBytes ?? 0);
  gauge('disk_file_bytes', 'The size of the database and the journals', () => disk()?.fileBytes ?? 0);
  gauge('disk_reusable_bytes', 'Unused space in the database', () => disk()?.reusableBytes ?? 0);
  gauge(
    'disk_room_bytes',
    'How much the data can grow before writes are refused',
    () => disk()?.headroomBytes ?? 0,
  );
  gauge('disk_full', '1 if only the reserve of this disk is left', () => (disk()?.isFull ? 1 : 0));
}

/**
 * Registers the per-peer transport metrics.
 * @param matchOf returns a peer's Raft match index. Only the Raft store passes it
 */
export function addPeerMetrics(
  registry: Registry,
  peers: () => readonly PeerState[],
  matchOf?: (peer: PeerState) => number,
): void {
  const addPerPeer = createPeerMetrics(registry, 'peer', peers);
  addPerPeer(Gauge, 'connected', '1 if this peer is connected', (peer) => (peer.isConnected ? 1 : 0));
  addPerPeer(Gauge, 'queue_bytes', 'Messages queued for this peer', (peer) => peer.waitingBytes);
  addPerPeer(Gauge, 'silence_seconds', 'Time since the last message', (peer) => (peer.silentMs ?? 0) / 1000);
  addPerPeer(Counter, 'messages_sent_total', 'Messages sent to this peer', (peer) => peer.sent);
  addPerPeer(Counter, 'messages_received_total', 'Messages received from this peer', (peer) => peer.received);
  addPerPeer(
    Counter,
    'messages_dropped_total',
    'Messages dropped because the queue was full',
    (peer) => peer.dropped,
  );
  addPerPeer(
    Counter,
    'damaged_frames_total',
    'Frames from this peer whose checksum did not match',
    (peer) => peer.damaged,
  );
  if (matchOf !== undefined)
    addPerPeer(
      Gauge,
      'match_index',
      'Last index replicated to this peer, as reported by the leader',
      matchOf,
    );
}

type ActorFigures = Pick<ServedNode, 'notices' | 'measurements'> & {
  readonly types: ActorTypes;
  readonly executor: Pick<Executor, 'restarts'>;
  /** Counts the actors of a type. Resolves with null, or rejects, while the store is unavailable. */
  counts(type: string): Promise<readonly CountGroup[] | null>;
  backlog(): Backlog | null;
};

/**
 * Registers the actor metrics. Every node reports the number of stored actors. The other metrics, such as step
 * durations, cover only the actors that run on this node.
 */
export function addActorMetrics(
  registry: Registry,
  { types, executor, counts, backlog, notices, measurements }: ActorFigures,
): void {
  const add = createCollector(registry);
  const histogram = (name: string, help: string, buckets: number[]) =>
    addHistogram(registry, `actorum_${name}`, help, buckets);
  add(Gauge, 'actors', 'Stored actors', ['type', 'status'], async (self) => {
    const all = await Promise.all(types.names.map((type) => counts(type).catch(() => null)));
    for (const [position, type] of types.names.entries()) {
      const groups = all[position];
      if (groups == null) continue;
      for (const status of STATUSES) self.set({ type, status }, 0);
      for (const { status, count } of groups) self.inc({ type, status }, count);
    }
  });
  add(Gauge, 'invocations', 'Invocations that are running or waiting', ['source', 'state'], (self) => {
    for (const [source, counts] of backlog()?.sources ?? [])
      for (const [state, count] of Object.entries(counts)) self.set({ source, state }, count);
  });
  add(Gauge, 'outbox_events', 'Events between actors that are queued for delivery', [], (self) =>
    self.set(backlog()?.outbox.waiting ?? 0),
  );
  add(Gauge, 'dead_letters', 'Dead letters: events that their receivers could not handle', [], (self) =>
    self.set(backlog()?.outbox.deadLetters ?? 0),
  );
  const failures = new Counter({
    name: 'actorum_actor_failures_total',
    help: 'Failed steps, actors that are incompatible with the code, and unhandled errors',
    registers: [registry],
  });
  notices.subscribe(({ kind }) => (kind === 'failed actor' ? failures.inc() : undefined));
  createMetricHelpers(registry).counter(
    'executor_restarts_total',
    'Restarts of the executor after it crashed or was blocked for too long',
    () => executor.restarts,
  );
  const times = {
    step: byType(
      histogram('actor_step_duration_seconds', 'Step duration, excluding the commit', STEP_BUCKETS),
    ),
    timer: byType(histogram('actor_timer_lag_seconds', 'How late timers fire', DELAY_BUCKETS)),
  };
  const attempts = histogram('invocation_duration_seconds', 'Duration of promise attempts', DELAY_BUCKETS);
  const retries = new Counter({
    name: 'actorum_invocation_retries_total',
    help: 'Failed attempts that were retried',
    labelNames: ['source'],
    registers: [registry],
  });
  measurements.subscribe((one) => {
    if (one.kind === 'retry') retries.inc({ source: one.source });
    else if (one.kind === 'attempt') attempts({ source: one.source, outcome: one.outcome })(one.ms / 1000);
    else times[one.kind](splitName(one.actor)[0])(one.ms / 1000);
  });
}

function byType(histogram: ReturnType<typeof addHistogram>): (type: string) => Observe {
  const known = new Map<string, Observe>();
  return (type) => known.get(type) ?? known.set(type, histogram({ type })).get(type)!;
}

export function addFormatMetrics(registry: Registry, format: ClusterFormat): void {
  const { gauge } = createMetricHelpers(registry);
  gauge('cluster_format', 'The format that this node writes', () => format.current);
  gauge('newest_format', 'The newest format that this node supports', () => format.supported.newest);
}

export function addCredentialMetrics(
  registry: Registry,
  credentials: Live<NodeCredentials> & { readonly isStale?: boolean },
): void {
  const { gauge } = createMetricHelpers(registry);
  gauge('credentials_stale', '1 if a changed certificate or token file cannot be used', () =>
    credentials.isStale ? 1 : 0,
  );
  const add = createCollector(registry);
  const help = 'When the first certificate in the file of an option expires';
  add(Gauge, 'certificate_expiry_timestamp_seconds', help, ['option'], (self) => {
    for (const { option, endMs } of listExpiries(credentials.current)) self.set({ option }, endMs / 1000);
  });
}

export function addDenialMetrics(registry: Registry, { denials }: AuditLog): void {
  const add = createCollector(registry);
  const help =
    'Requests that got 401 (unauthenticated) or 403 (forbidden), and failed handshakes on the etcd port (certificate)';
  add(Counter, 'access_denials_total', help, ['reason'], (self) => {
    for (const [reason, count] of Object.entries(denials)) self.inc({ reason }, count);
  });
}
