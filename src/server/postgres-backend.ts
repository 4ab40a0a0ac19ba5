import { networkInterfaces } from 'node:os';
import { firstValueFrom, ReplaySubject, Subject } from 'rxjs';
import { ERROR } from '../../machines/error-codes.ts';
import { monotonicMs, pause, sleep } from '../core/host/clock.ts';
import { randomId } from '../core/host/entropy.ts';
import type { Logger } from '../core/host/log.ts';
import { UsageError } from '../core/util/usage.ts';
import type { Notice } from '../core/wire/notice.ts';
import { nameOf } from './actors/model/record.ts';
import type { Measurement } from './actors/step/actor-monitor.ts';
import { listAdminTokens } from './http/credential-files.ts';
import { addResource, type OpenBackend, type RouteContext } from './http/route-context.ts';
import type { ServeOptions } from './options.ts';
import { addActorRoutes } from './routes/actor-routes.ts';
import { addBackupRoutes } from './routes/backup-routes.ts';
import { addActorMetrics, addFormatMetrics, addPeerMetrics, createMetricHelpers } from './routes/metrics.ts';
import { logFormatRaises, logNotice, openInterface, type Serving, type UserCode } from './running-node.ts';
import { backupStore } from './stores/postgres/backup.ts';
import { Database, DatabaseAway } from './stores/postgres/database.ts';
import { describeHealth } from './stores/postgres/health.ts';
import { OldTransactions } from './stores/postgres/old-transactions.ts';
import { asUnavailable, openReads } from './stores/postgres/reads.ts';
import { Router } from './stores/postgres/router.ts';
import { MAX_TYPE_BYTES, PARTITIONS, toText } from './stores/postgres/rows.ts';
import { StepStreams } from './stores/postgres/streams.ts';
import { type Topology, Worker } from './stores/postgres/worker.ts';
import { formatHostAndPort, readHostAndPort } from './transport/sockets.ts';
import { openTcp, type TcpOptions } from './transport/tcp.ts';
import { HttpError, unavailable } from './util/http-error.ts';
import { derive } from './util/live.ts';

/** How long a worker keeps serving after it has left the cluster, to give the other workers time to notice. */
const LINGER_MS = 100;
const READY_POLL_MS = 10;
/** While the database is unreachable at start-up: the interval between connection attempts, and between warnings. */
const AWAY = { retryMs: 250, warnMs: 30_000 } as const;

/**
 * Starts a worker: a node that stores its actors in PostgreSQL (`actorum serve --store`). If the database is
 * unreachable, the worker still starts its HTTP server, but reports that it is not ready.
 * @throws UsageError if the database or an address cannot be used
 */
export async function serveOnPostgres(
  options: ServeOptions & { readonly postgres: object },
  code: UserCode,
  log: Logger,
): Promise<Serving> {
  const { id, maxPromises, stopTimeoutMs, postgres } = options;
  const { types, executor } = code;
  const { leaseMs } = postgres;
  const long = types.names.find((type) => Buffer.byteLength(toText(nameOf(type, ''))) > MAX_TYPE_BYTES);
  if (long !== undefined)
    throw new UsageError(
      `the type ${long.slice(0, 60)}… is too long for PostgreSQL`,
      `give it at most ${MAX_TYPE_BYTES - 1} bytes`,
    );
  const database = new Database({
    ...postgres,
    timeoutMs: leaseMs,
    option: options.formatOption('store'),
    log,
  });
  /** Cleanup functions, which `closeAll` runs in reverse order. */
  const opened: (() => unknown)[] = [() => database.close()];
  const closeAll = async () => {
    for (const close of opened.splice(0).reverse()) await close();
  };
  const address = new ReplaySubject<string | null>(1);
  try {
    const process = `${id}.${randomId()}`;
    const notices = new Subject<Notice>();
    const measurements = new Subject<Measurement>();
    notices.subscribe((notice) => logNotice(log, notice));
    const notify = (notice: Notice) => notices.next(notice);
    executor.notices.subscribe(notify);
    const worker = new Worker({
      id,
      process,
      database,
      leaseMs,
      log,
      types,
      executor,
      maxPromises,
      stopTimeoutMs,
      measure: (measurement) => measurements.next(measurement),
      notify,
      address: firstValueFrom(address),
    });
    const router = new Router(process, worker, database);
    const oldTransactions = new OldTransactions(database, log);
    const connect = () => connectWorker(options, process, { database, worker, router }, log);
    const leave = async () => {
      address.next(null);
      await worker.stop();
      if (router.topology.sessions.length > 1) await sleep(LINGER_MS);
    };
    opened.push(
      () => oldTransactions.close(),
      () => router.transport?.close(),
      () => router.close(),
      () => worker.stop(),
    );
    const parts = {
      id,
      process,
      database,
      worker,
      router,
      oldTransactions,
      types,
      executor,
      notices,
      measurements,
    };
    const first = await connect().catch((error) =>
      error instanceof DatabaseAway ? error : Promise.reject(error),
    );
    const server = await openInterface(options, createBackend(parts), code, log);
    if (typeof first === 'string') address.next(first);
    else void awaitDatabase(first, connect, worker, log).then((found) => address.next(found));
    // Cleanup runs in reverse order, so the worker leaves the cluster before its HTTP server closes. Requests that
    // arrive in between are forwarded to the workers that have taken over its actors.
    opened.push(server.close, leave);
    let isClosed = false;
    return {
      ...server,
      id,
      store: database.title,
      failures: worker.failures,
      async ready() {
        const isServed = () =>
          worker.hasLease && (worker.partitions > 0 || router.topology.sessions.length > 1);
        while (!isServed() && worker.failure === null && !isClosed) await pause(READY_POLL_MS);
        return isClosed ? 'it has stopped' : worker.failure;
      },
      close() {
        isClosed = true;
        return closeAll();
      },
    };
  } catch (error) {
    address.next(null);
    await closeAll();
    throw error;
  }
}

/** Sets up the database schema, and listens for other workers. Returns the address that they should connect to. */
async function connectWorker(
  options: ServeOptions,
  process: string,
  { database, worker, router }: Pick<Parts, 'database' | 'worker' | 'router'>,
  log: Logger,
): Promise<string> {
  const { cluster, secret } = await database.prepare();
  logFormatRaises(log, database.format);
  router.transport = await openTransport(options, secret, {
    id: process,
    cluster,
    format: database.format,
    isMember: (name) => router.isMember(name),
    onMessages: (lines, from) => router.receive(lines, from),
    onWarning: log.warn,
    onInfo: log.debug,
  });
  if (worker.isStopping) await router.transport.close();
  return options.postgres?.advertise ?? resolveWildcardHost(router.transport.address);
}

/**
 * Retries `connect` while the database is unreachable. Returns its result, or null if the worker stops first. Any other
 * error, such as a wrong password, makes the worker fail.
 */
async function awaitDatabase(
  first: DatabaseAway,
  connect: () => Promise<string>,
  worker: Worker,
  log: Logger,
): Promise<string | null> {
  let warnedMs = Number.NEGATIVE_INFINITY;
  for (let problem: UsageError = first; !worker.isStopping; ) {
    if (!(problem instanceof DatabaseAway)) {
      worker.fail(`${problem.message}; ${problem.hint}`);
      break;
    }
    worker.outageReason = problem.message;
    if (monotonicMs() >= warnedMs + AWAY.warnMs) {
      warnedMs = monotonicMs();
      log.warn(
        `${problem.message}; this worker is not ready and will keep retrying. If the problem persists, ${problem.hint}`,
      );
    }
    await pause(AWAY.retryMs);
    try {
      if (!worker.isStopping) return await connect();
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      problem = error;
    }
  }
  return null;
}

/**
 * Opens the TCP transport between workers. If neither certificates nor admin tokens are configured, workers
 * authenticate with `secret`, which is stored in the database.
 */
function openTransport(
  { listen, credentials, postgres, formatOption }: ServeOptions,
  secret: string,
  options: Omit<TcpOptions, 'listen' | 'peers' | 'tls'>,
): ReturnType<typeof openTcp> {
  const tls = derive(credentials, (current) => {
    const secrets = listAdminTokens(current.tokens);
    return current.tls ?? { secrets: secrets.length > 0 ? secrets : [secret] };
  });
  return openTcp({
    ...options,
    listen,
    address: postgres?.advertise,
    peers: {},
    tls,
    gossips: false,
  }).catch((error: Error) => {
    throw new UsageError(`${formatOption('listen')} ${listen}: ${error.message}`, 'choose another address');
  });
}

/** Replaces a wildcard host, such as `0.0.0.0`, with this machine's first external IPv4 address. */
function resolveWildcardHost(address: string): string {
  const { host, port } = readHostAndPort(address)!;
  if (host !== '0.0.0.0' && host !== '::') return address;
  const all = Object.values(networkInterfaces()).flatMap((some) => some ?? []);
  const own = all.find(({ family, internal }) => family === 'IPv4' && !internal);
  return formatHostAndPort({ host: own?.address ?? '127.0.0.1', port });
}

type Parts = Parameters<typeof openReads>[2] &
  Pick<Parameters<typeof addActorMetrics>[1], 'notices' | 'measurements'> & {
    readonly id: string;
    readonly process: string;
    readonly database: Database;
    readonly worker: Worker;
    readonly router: Router;
    readonly oldTransactions: OldTransactions;
  };

function createBackend(parts: Parts): OpenBackend {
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

function addWorkerRoutes(routes: RouteContext, parts: Parts): void {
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
    throw new HttpError(
      400,
      ERROR.notSupported,
      `${what} of the Raft store, and this worker keeps only actors in PostgreSQL`,
    );
  };
  const keys = lacking('keys are a feature');
  for (const url of ['/kv', '/kv/*', '/registers/*', '/txn', '/leases', '/leases/*'])
    addResource(routes, url, { GET: keys, PUT: keys, POST: keys, DELETE: keys });
  const raft = lacking('this is a route');
  for (const url of ['/leader', '/peers', '/trace']) addResource(routes, url, { GET: raft, POST: raft });
}
