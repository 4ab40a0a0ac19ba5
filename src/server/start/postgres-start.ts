import { networkInterfaces } from 'node:os';
import { firstValueFrom, ReplaySubject, Subject } from 'rxjs';
import { type Logger, monotonicMs, pause, randomId, sleep } from '../../core/platform/index.ts';
import { UsageError } from '../../core/util/index.ts';
import type { Notice } from '../../core/wire/index.ts';
import { nameOf } from '../actors/model/record.ts';
import type { Measurement } from '../actors/step/actor-monitor.ts';
import { postgresBackend, type WorkerParts } from '../backends/postgres-backend.ts';
import { listAdminTokens } from '../http/credential-files.ts';
import type { PostgresOptions } from '../options/serve-options.ts';
import { Database, DatabaseAway, MigrationBlocked } from '../stores/postgres/database.ts';
import { OldTransactions } from '../stores/postgres/old-transactions.ts';
import { Router } from '../stores/postgres/router.ts';
import { MAX_TYPE_BYTES, toText } from '../stores/postgres/rows.ts';
import { Worker } from '../stores/postgres/worker.ts';
import { formatHostAndPort, readHostAndPort } from '../transport/sockets.ts';
import { openTcp, type TcpOptions } from '../transport/tcp.ts';
import { derive } from '../util/live.ts';
import type { Closers } from './closers.ts';
import { logNotice } from './log-notice.ts';
import { logFormatRaises, openInterface, type Started, type UserCode } from './running-node.ts';

/** How long a worker keeps serving after it has left the cluster, to give the other workers time to notice. */
const LINGER_MS = 100;
const READY_POLL_MS = 10;
/** While the database is unreachable at start-up: the interval between connection attempts, and between warnings. */
const AWAY = { retryMs: 250, blockedRetryMs: 2000, warnMs: 30_000 } as const;

/**
 * Starts a worker: a node that stores its actors in PostgreSQL (`actorum serve --store`). If the database is
 * unreachable, the worker still starts its HTTP server, but reports that it is not ready.
 * @throws UsageError if the database or an address cannot be used
 */
export async function startWorker(
  options: PostgresOptions,
  code: UserCode,
  log: Logger,
  closers: Closers,
): Promise<Started> {
  const { id, maxPromises, stopTimeoutMs, store, schema, leaseMs, formatOption } = options;
  const { types, executor } = code;
  const long = types.names.find((type) => Buffer.byteLength(toText(nameOf(type, ''))) > MAX_TYPE_BYTES);
  if (long !== undefined)
    throw new UsageError(
      `the type ${long.slice(0, 60)}… is too long for PostgreSQL`,
      `give it at most ${MAX_TYPE_BYTES - 1} bytes`,
    );
  const database = new Database({ store, schema, timeoutMs: leaseMs, option: formatOption('store'), log });
  closers.add(() => database.close());
  const oldTransactions = new OldTransactions(database, log);
  closers.add(() => oldTransactions.close());
  const address = new ReplaySubject<string | null>(1);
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
  const connect = () => connectWorker(options, process, { database, worker, router }, log);
  const stopWorker = () => {
    address.next(null);
    return worker.stop();
  };
  closers.add(async () => {
    await stopWorker();
    router.close();
    await router.transport?.close();
  });
  const parts = {
    maxPromises,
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
  const server = await openInterface(options, postgresBackend(parts), code, log);
  closers.add(server.close);
  if (typeof first === 'string') address.next(first);
  else void awaitDatabase(first, connect, worker, log).then((found) => address.next(found));
  let isClosed = false;
  // The worker leaves the cluster before its HTTP server closes. Requests that arrive in between are forwarded to
  // the workers that have taken over its actors.
  closers.add(async () => {
    isClosed = true;
    await stopWorker();
    if (router.topology.sessions.length > 1) await sleep(LINGER_MS);
  });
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
  };
}

/** Sets up the database schema, and listens for other workers. Returns the address that they should connect to. */
async function connectWorker(
  options: PostgresOptions,
  process: string,
  { database, worker, router }: Pick<WorkerParts, 'database' | 'worker' | 'router'>,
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
  return options.advertise ?? resolveWildcardHost(router.transport.address);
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
  for (let problem: UsageError = first; !worker.isStopping;) {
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
    await pause(problem instanceof MigrationBlocked ? AWAY.blockedRetryMs : AWAY.retryMs);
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
  { listen, credentials, advertise, formatOption }: PostgresOptions,
  secret: string,
  options: Omit<TcpOptions, 'listen' | 'peers' | 'tls'>,
): ReturnType<typeof openTcp> {
  const tls = derive(credentials, (current) => {
    const secrets = listAdminTokens(current.tokens);
    return current.tls ?? { secrets: secrets.length > 0 ? secrets : [secret] };
  });
  const tcp = { ...options, listen, address: advertise, peers: {}, tls, gossips: false };
  return openTcp(tcp).catch((error: Error) => {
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
