import { addResource, type OpenBackend, type RouteContext } from '../http/route-context.ts';
import { addActorRoutes } from '../routes/actor-routes.ts';
import { addBackupRoutes } from '../routes/backup-routes.ts';
import { addActorMetrics, addFormatMetrics, addPeerMetrics, createMetricHelpers } from '../routes/metrics.ts';
import { backupStore } from '../stores/postgres/backup.ts';
import type { Database } from '../stores/postgres/database.ts';
import { describeHealth, type HealthSources } from '../stores/postgres/health.ts';
import { asUnavailable, openReads } from '../stores/postgres/reads.ts';
import { PARTITIONS } from '../stores/postgres/rows.ts';
import { StepStreams } from '../stores/postgres/streams.ts';
import type { Topology } from '../stores/postgres/worker.ts';
import { notSupported, unavailable } from '../util/http-error.ts';

/** The parts of a started worker. */
export type WorkerParts = Parameters<typeof openReads>[2] &
  Pick<Parameters<typeof addActorMetrics>[1], 'notices' | 'measurements'> &
  HealthSources & { readonly database: Database };

/** The routes and metrics of a worker. */
export function postgresBackend(parts: WorkerParts): OpenBackend {
  const { database, worker, router, oldTransactions, types } = parts;
  return ({ timers, keepAliveMs }) => {
    const reads = openReads(database, worker.read, { ...parts, hasOtherCode: worker.hasOtherCode });
    const streams = new StepStreams(database, worker, timers, keepAliveMs);
    worker.events.subscribe((event) => {
      if (event.type === 'committed' && streams.size > 0)
        for (const { name, row } of event.changes) streams.wake(name, row?.summary);
    });
    router.forwarded.subscribe((name) => streams.wake(name));
    return {
      actors: {
        ...reads,
        types,
        executor: parts.executor,
        format: database.format,
        hasOtherCode: worker.hasOtherCode,
        watchProgress: router.progress.watch,
        secret: () => database.secret,
        request(op, _bytes, timeoutMs) {
          worker.witness(op.ifIndex);
          return router.request(op, timeoutMs);
        },
        read(type, id, seen) {
          worker.witness(seen);
          return reads.read(type, id, seen);
        },
        watch(type, id, after) {
          worker.witness(after);
          return streams.prepare(type, id, after);
        },
      },
      addRoutes(routes) {
        addActorRoutes(routes);
        addWorkerRoutes(routes, parts);
        addBackupRoutes(routes, backupStore(database, worker));
      },
      addMetrics(registry) {
        const { gauge, counter, latencies } = createMetricHelpers(registry);
        const counts = async (type: string) =>
          worker.hasLease ? (await reads.counts(type, {}, null)).groups : null;
        addActorMetrics(registry, { ...parts, counts, backlog: () => worker.owner?.backlog ?? null });
        addFormatMetrics(registry, database.format);
        addPeerMetrics(registry, () => router.transport?.peers() ?? []);
        gauge('healthy', '0 if the node has failed, otherwise 1', () => (worker.failure === null ? 1 : 0));
        gauge('open_requests', 'Pending client requests', () => router.openRequests);
        gauge('watchers', 'Open watch streams', () => streams.size);
        gauge('worker_has_lease', '1 if this worker has a session in the database', () =>
          worker.hasLease ? 1 : 0,
        );
        gauge(
          'clock_skew_seconds',
          "How far the database's clock is ahead of this worker's",
          () => worker.clock.skewMs / 1000,
        );
        gauge('worker_partitions', 'Partitions that this worker owns', () => worker.partitions);
        counter(
          'worker_lost_sessions_total',
          'Sessions that ended unexpectedly',
          () => worker.counts.lostSessions,
        );
        counter(
          'database_rollbacks_total',
          'How often the database has lost commits that it had confirmed',
          () => worker.counts.rollbacks,
        );
        gauge(
          'database_oldest_transaction_seconds',
          'Age of the oldest open transaction that holds vacuum back',
          () => oldTransactions.ageMs / 1000,
        );
        latencies('database_commit_duration_seconds', 'Duration of group commits', worker.commitTimes);
      },
      closeStreams: () => streams.close(),
    };
  };
}

function addWorkerRoutes(routes: RouteContext, parts: WorkerParts): void {
  const { id, database, worker } = parts;
  const everybody = { GET: null } as const;
  const health = () => {
    const failure = worker.failure ?? parts.executor.failure;
    if (failure !== null) throw unavailable(failure);
    return { node: id, store: 'postgres', partitions: worker.partitions };
  };
  const ready = () => {
    if (routes.closing.aborted || worker.isStopping) throw unavailable('this node is shutting down');
    if (parts.executor.problem !== null) throw unavailable(parts.executor.problem);
    if (!worker.hasLease || worker.outageReason !== null)
      throw unavailable(worker.outageReason ?? 'this worker has no lease');
    return health();
  };
  const members = async () => {
    const [row] = await database
      .rows<{ topology: Topology }>('topology', [], worker.read)
      .catch(asUnavailable);
    const { sessions = [], owners = [] } = row?.topology ?? {};
    const workers = sessions.map(({ session, worker: name, address }) => ({
      id: name,
      address,
      partitions: owners.filter((owner) => owner === session).length,
    }));
    return { store: 'postgres', workers, partitions: PARTITIONS };
  };
  addResource(routes, '/health', { GET: health }, everybody);
  addResource(routes, '/ready', { GET: ready }, everybody);
  addResource(routes, '/status', { GET: () => describeHealth(parts) });
  addResource(routes, '/members', { GET: members });
  const lacking = (what: string) => () => {
    throw notSupported(`${what} of the Raft store, and this worker keeps only actors in PostgreSQL`);
  };
  const keys = lacking('keys are a feature');
  for (const url of ['/kv', '/kv/*', '/registers/*', '/txn', '/leases', '/leases/*'])
    addResource(routes, url, { GET: keys, PUT: keys, POST: keys, DELETE: keys });
  const raft = lacking('this is a route');
  for (const url of ['/leader', '/peers', '/trace']) addResource(routes, url, { GET: raft, POST: raft });
}
