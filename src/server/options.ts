import { join } from 'node:path';
import * as v from 'valibot';
import { MODES, type Mode } from '../../machines/conflict-store/operations.ts';
import { DEFAULT_LIMITS } from '../../machines/raft/settings.ts';
import type { Machines } from '../client/wire/machine-types.ts';
import { randomId } from '../core/host/entropy.ts';
import { HEAP_LIMIT_BYTES } from '../core/host/heap.ts';
import { isHttpUrl } from '../core/host/http-address.ts';
import { LOG_FORMATS, LOG_LEVELS, type LogFormat, type LogLevel } from '../core/host/log.ts';
import { inWords, UsageError } from '../core/util/usage.ts';
import { isFields } from '../core/wire/values.ts';
import { EXECUTOR_TIMEOUT_MS } from './actors/executor/executor.ts';
import type { OnError } from './actors/executor/ports.ts';
import { MAX_PROMISES } from './actors/model/sources.ts';
import { STOP_TIMEOUT_MS } from './actors/owner/ports.ts';
import type { Authorize } from './http/authorization.ts';
import { CredentialFiles } from './http/credential-files.ts';
import type { ConflictSettings } from './stores/conflict/conflict-node.ts';
import type { PostgresPool } from './stores/postgres/pool.ts';
import { formatHostAndPort, isLoopbackHost, readHostAndPort } from './transport/sockets.ts';

/** The options of `startNode`. `actorum serve` has the same options as flags: `dataDir` becomes `--data-dir`. */
export type NodeOptions = {
  /** The name of this node. Default: `n1`, or a random name if the store is PostgreSQL. */
  readonly id?: string | undefined;
  /**
   * Stores the actors in PostgreSQL instead of the embedded Raft store. Pass a `postgres://` URL or your application's
   * connection pool. The node never closes a pool that you pass. See docs/postgres.md.
   */
  readonly store?: string | PostgresPool | undefined;
  /** The PostgreSQL schema that holds the tables. Default: `actorum`. */
  readonly storeSchema?: string | undefined;
  /**
   * The duration of a PostgreSQL worker's lease. If a worker cannot reach the database for this long, other workers
   * take over its actors. Default: 3,000 ms.
   */
  readonly leaseMs?: number | undefined;
  /** With PostgreSQL: the address that other workers use to reach this worker, if it differs from `listen`. */
  readonly advertise?: string | undefined;
  /**
   * The initial members, as a map from node name to peer address: `{ n1: '10.0.0.1:7071' }`. Default: only this node.
   */
  readonly cluster?: { readonly [node: string]: string } | undefined;
  /** Joins a running cluster. The value is the HTTP URL of any of its members. */
  readonly join?: string | undefined;
  /**
   * If true, a node with an empty data directory never bootstraps a cluster by itself. It waits for an existing
   * cluster, or for `actorum admin init`. This keeps nodes that have lost their data from starting a second cluster.
   */
  readonly manualInit?: boolean | undefined;
  /**
   * Runs the leaderless conflict store instead of Raft. Every node then accepts reads and writes, even if it reaches
   * no other node. See docs/conflict-store.md.
   */
  readonly workload?: 'lww-kv' | undefined;
  /**
   * How the conflict store resolves concurrent writes to a key. `lww` (last write wins, the default) keeps only the
   * write with the latest timestamp. `vv` (version vectors) keeps all of them as siblings.
   */
  readonly mode?: Mode | undefined;
  /**
   * Conflict store only: an offset that is added to this node's clock, to experiment with clock skew. May be negative.
   */
  readonly clockOffsetMs?: number | undefined;
  /** Conflict store only: how often this node runs anti-entropy with each peer to sync their keys. Default: 500 ms. */
  readonly gossipIntervalMs?: number | undefined;
  /** Conflict store only: the minimum time to keep the tombstone of a deleted key. Default: one hour. */
  readonly tombstoneGraceMs?: number | undefined;
  /**
   * The directory in which this node stores its data. Default: `actorum-data/<id>`, which a node creates only if it
   * listens on loopback alone.
   */
  readonly dataDir?: string | undefined;
  /**
   * The machines to run. Pass one or more paths or file URLs of modules that export them, to run them in a separate
   * executor process. Or pass an object that maps each actor type to its machine (or a list of versions), to run them
   * in this process. See docs/actors/failures.md.
   */
  readonly actors?: Machines | ModulePath | readonly ModulePath[] | undefined;
  /** The listen address of the HTTP API. Port 0 picks any free port. Default: `127.0.0.1:7070`. */
  readonly http?: string | undefined;
  /** Also serves the keys over the etcd v3 protocol at this address, such as `127.0.0.1:2379`. See docs/etcd.md. */
  readonly etcd?: string | undefined;
  /** The URL of the etcd port in the member list, such as `https://n1.example.com:2379`. Default: its listen address. */
  readonly etcdAdvertise?: string | undefined;
  /**
   * The path of a CA certificate in PEM format. etcd clients must present a certificate signed by it, and may then read
   * and write all keys. An etcd port with `tls` requires it.
   */
  readonly etcdClientCa?: string | undefined;
  /**
   * The listen address for connections from other nodes. Default: this node's address in `cluster`, or else the `http`
   * address with the next higher port.
   */
  readonly listen?: string | undefined;
  /** Nodes connect only to peers with the same cluster name; `actorum` by default. */
  readonly clusterName?: string | undefined;
  /** Paths of PEM files: this node's certificate, its private key, and the CA that signed all node certificates. */
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca: string } | undefined;
  /** The path of a file of client tokens. Each line has a token followed by `metrics`, `read`, `write` or `admin`. */
  readonly tokenFile?: string | undefined;
  /**
   * The origins that may make cross-origin (CORS) requests to this node, such as `https://app.example.com`. `*` allows
   * every origin, but only for requests without cookies.
   */
  readonly allowOrigin?: string | readonly string[] | undefined;
  /**
   * Host names to accept in the `Host` header, such as a proxy's name. IP addresses and `localhost`
   * are always accepted.
   */
  readonly allowHost?: string | readonly string[] | undefined;
  /**
   * A hook that allows or denies each HTTP request (docs/access.md). With `actorum serve`, export it as `authorize`
   * from one of the `--actors` modules.
   */
  readonly authorize?: Authorize | undefined;
  /**
   * A hook that receives each error that fails a step or suspends an actor. If `actors` is a path, it receives a copy.
   * An `onError` that the module exports receives the original, also under `actorum serve`.
   */
  readonly onError?: OnError | undefined;
  /**
   * Allows listening beyond loopback without TLS. It also allows such an HTTP address, `handler` and `fetch` without
   * `authorize` or `tokenFile`, so that every client may do everything.
   */
  readonly insecure?: boolean | undefined;
  /** The maximum number of requests per second from one IP address. Further requests get 429. Default: no limit. */
  readonly rateLimit?: number | undefined;
  /** The lowest level that is logged to stderr; `warn` by default. */
  readonly logLevel?: LogLevel | undefined;
  readonly logFormat?: LogFormat | undefined;
  /**
   * The minimum time that a follower waits without hearing from a leader before it starts an election. Default: 400 ms.
   */
  readonly electionTimeoutMs?: number | undefined;
  /** The interval between the leader's heartbeats. Must be less than the election timeout. Default: 80 ms. */
  readonly heartbeatMs?: number | undefined;
  /** The maximum time that an actor may take to process one event. A longer step fails. Default: 1,000 ms. */
  readonly stepTimeoutMs?: number | undefined;
  /**
   * The maximum time that one actor's code, such as an invoked promise, may block the executor process. After that, the
   * actor is suspended and the process restarts. If `actors` is an object of machines, the limit applies only to code
   * before the first `await`. Default: 5,000 ms.
   */
  readonly executorTimeoutMs?: number | undefined;
  /** How long a graceful shutdown waits for running promises. Later ones can add half of it. Default: 6,000 ms. */
  readonly stopTimeoutMs?: number | undefined;
  /** The maximum number of invoked promises that this node runs concurrently. Further ones wait. Default: 1,024. */
  readonly maxPromises?: number | undefined;
  /**
   * How many calls of `send`, `create` and the node's other methods may be open for each actor type. Further ones wait
   * in order. Only for `startNode`. Default: 128.
   */
  readonly maxOpenCalls?: number | undefined;
};

export type ModulePath = string | URL;

export function isModulePath(value: unknown): value is ModulePath {
  return (typeof value === 'string' && value !== '') || (value instanceof URL && value.protocol === 'file:');
}

export const DEFAULTS = {
  id: 'n1',
  storeSchema: 'actorum',
  leaseMs: 3000,
  http: '127.0.0.1:7070',
  clusterName: 'actorum',
  logLevel: 'warn',
  logFormat: 'text',
  electionTimeoutMs: DEFAULT_LIMITS.electionTimeoutMs,
  heartbeatMs: DEFAULT_LIMITS.heartbeatMs,
  maxPromises: MAX_PROMISES,
  stepTimeoutMs: 1000,
  executorTimeoutMs: EXECUTOR_TIMEOUT_MS,
  stopTimeoutMs: STOP_TIMEOUT_MS,
  mode: 'lww',
  gossipIntervalMs: 500,
  tombstoneGraceMs: 3_600_000,
} as const;

/** How long a follower may be silent while it catches up, before the leader makes it start over. */
const CATCH_UP_GRACE_MS = 10_000;

const YEAR_MS = 365 * 24 * 60 * 60 * 1000;

/**
 * Builds a schema for a string option. `takes` describes the valid values in error messages, and `fits` tests whether a
 * value is valid.
 */
const text = (takes: string, fits = (given: string) => given !== '') =>
  v.pipe(v.string(takes), v.check(fits, takes));
const file = text('the path of a file');
const pemFile = text('a PEM file: certificate, key and CA belong together');
const address = text('a host and a port, such as 127.0.0.1:7070', (given) => readHostAndPort(given) !== null);
const wholeNumber = (max: number, min = 1) =>
  v.message(
    v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max)),
    `a whole number from ${min} to ${max}`,
  );

const some = (one: ReturnType<typeof text>) =>
  v.optional(
    v.pipe(
      v.unknown(),
      v.transform((given) => [given].flat()),
      v.array(one),
    ),
    [],
  );

const FIELDS = {
  id: v.optional(
    text('1 to 64 letters, digits, dots, dashes and underscores', (id) => /^[\w.-]{1,64}$/.test(id)),
  ),
  store: v.optional(
    v.custom<NonNullable<NodeOptions['store']>>(
      (given) =>
        typeof given === 'string'
          ? /^postgres(ql)?:\/\//.test(given)
          : isFields(given) && 'totalCount' in given,
      'a URL such as postgres://USER@HOST/DATABASE',
    ),
  ),
  storeSchema: v.optional(
    text('1 to 63 lowercase letters, digits and underscores', (name) =>
      /^(?!pg_|\d)[a-z\d_]{1,63}$/.test(name),
    ),
  ),
  leaseMs: v.optional(wholeNumber(600_000, 300)),
  advertise: v.optional(address),
  cluster: v.optional(
    v.custom<NonNullable<NodeOptions['cluster']>>(
      (given) =>
        isFields(given) && Object.values(given).every((hostAndPort) => typeof hostAndPort === 'string'),
      "names with addresses, such as { n1: '10.0.0.1:7071' }",
    ),
  ),
  join: v.optional(text('the HTTP address of a node, such as http://127.0.0.1:7070', isHttpUrl)),
  manualInit: v.optional(v.boolean('true or false')),
  workload: v.optional(v.literal('lww-kv', 'lww-kv; leave it out for the Raft store')),
  mode: v.optional(v.picklist(MODES, inWords(MODES))),
  // A larger negative offset could give timestamps before 1970, which are invalid.
  clockOffsetMs: v.optional(wholeNumber(50 * YEAR_MS, -50 * YEAR_MS)),
  gossipIntervalMs: v.optional(wholeNumber(3_600_000)),
  tombstoneGraceMs: v.optional(wholeNumber(YEAR_MS, 0)),
  dataDir: v.optional(text('the path of a directory')),
  actors: v.optional(
    v.custom(
      (given) => [given].flat().every(isModulePath) || isFields(given),
      'the path of a module, or machines by the names of their types, such as { order }',
    ),
  ),
  http: v.optional(address, DEFAULTS.http),
  etcd: v.optional(address),
  etcdAdvertise: v.optional(text('one URL without a path, such as https://n1.example.com:2379', isClientUrl)),
  etcdClientCa: v.optional(file),
  listen: v.optional(address),
  clusterName: v.optional(text('a name'), DEFAULTS.clusterName),
  tls: v.optional(v.object({ cert: pemFile, key: pemFile, ca: pemFile }, 'the files cert, key and ca')),
  tokenFile: v.optional(file),
  allowOrigin: some(text('an origin without a path, such as https://app.example.com, or *', isOrigin)),
  allowHost: some(
    text('a name without a scheme, such as app.example.com', (name) => /^[\w.-]+(?::\d+)?$/.test(name)),
  ),
  authorize: v.optional(v.custom<Authorize>((given) => typeof given === 'function', 'a function')),
  onError: v.optional(v.custom<OnError>((given) => typeof given === 'function', 'a function')),
  insecure: v.optional(v.boolean('true or false'), false),
  rateLimit: v.optional(
    v.message(v.pipe(v.number(), v.minValue(1)), 'a number of at least 1'),
    Number.POSITIVE_INFINITY,
  ),
  logLevel: v.optional(v.picklist(LOG_LEVELS, inWords(LOG_LEVELS)), DEFAULTS.logLevel),
  logFormat: v.optional(v.picklist(LOG_FORMATS, inWords(LOG_FORMATS)), DEFAULTS.logFormat),
  electionTimeoutMs: v.optional(wholeNumber(60_000), DEFAULTS.electionTimeoutMs),
  heartbeatMs: v.optional(wholeNumber(60_000), DEFAULTS.heartbeatMs),
  stepTimeoutMs: v.optional(wholeNumber(3_600_000)),
  executorTimeoutMs: v.optional(wholeNumber(3_600_000, 500)),
  stopTimeoutMs: v.optional(wholeNumber(3_600_000, 0), DEFAULTS.stopTimeoutMs),
  maxPromises: v.optional(wholeNumber(1_000_000), DEFAULTS.maxPromises),
  maxOpenCalls: v.optional(wholeNumber(1_000_000)),
} satisfies { readonly [field in keyof NodeOptions]-?: unknown };

const SCHEMA = v.object(FIELDS, 'an object');
type Fields = v.InferOutput<typeof SCHEMA> & { readonly id: string };

/** Formats an option's name for error messages, such as `tls.cert` for `startNode` or `--tls-cert` for the CLI. */
export type FormatOption = (field: keyof NodeOptions | `tls.${'cert' | 'key' | 'ca'}`) => string;

/** The validated options of a node, with the contents of the certificate and token files. */
export type ServeOptions = ReturnType<typeof checkOptions>;

/**
 * Validates the options, fills in defaults, and reads the certificate and token files.
 * @throws UsageError for an invalid option. The message names the option, its value and the allowed values
 */
export function checkOptions(options: NodeOptions, formatOption: FormatOption = (field) => field) {
  checkRuntime();
  const given = parseFields(options, formatOption);
  const conflict = checkConflictStore(given, formatOption);
  const { id, electionTimeoutMs, heartbeatMs } = given;
  if (given.join !== undefined && given.cluster !== undefined) {
    throw new UsageError(
      `${formatOption('join')} and ${formatOption('cluster')} are mutually exclusive`,
      'a joining node discovers the members automatically',
    );
  }
  if (heartbeatMs >= Math.max(2, electionTimeoutMs)) {
    throw new UsageError(
      `${formatOption('heartbeatMs')} is ${heartbeatMs}`,
      `it must be below ${formatOption('electionTimeoutMs')}, which is ${electionTimeoutMs}`,
    );
  }
  const postgres = checkPostgres(given, formatOption);
  const members = checkMembers(given, formatOption);
  const http = readHostAndPort(given.http)!;
  // By default, listen for peers on the HTTP host, at the HTTP port plus 1. A PostgreSQL worker on loopback can use any
  // free port instead, because other workers look up its address in the database.
  const hasAnyPort = http.port === 0 || (postgres !== null && isLoopback(given.http));
  const usual = formatHostAndPort({ ...http, port: hasAnyPort ? 0 : http.port + 1 });
  const listen = given.listen ?? given.cluster?.[id] ?? usual;
  const isOpen = checkExposure(given, listen, formatOption);
  return {
    formatOption,
    id,
    /** The PostgreSQL settings; null if the node uses another store. */
    postgres,
    /** The settings of the conflict store; null if the node uses another store. */
    conflict,
    members,
    joinUrl: given.join === undefined ? null : new URL(given.join).origin,
    isManualInit: given.manualInit === true,
    dataDir: given.dataDir ?? join('actorum-data', id),
    isDataDirNamed: given.dataDir !== undefined,
    ...checkTimeouts(given, formatOption),
    stopTimeoutMs: given.stopTimeoutMs,
    maxPromises: given.maxPromises,
    maxOpenCalls: given.maxOpenCalls,
    onError: given.onError,
    http,
    /** The address of the etcd port; null without one. */
    etcd: checkEtcd(given, listen, formatOption),
    listen,
    /** Whether the node may fall back to any free port if the `listen` port is in use. */
    isAnyPort: listen === usual && isLoopback(given.http),
    clusterName: given.clusterName,
    credentials: readCredentials(given, formatOption),
    access: normalizeAccess(given),
    /** Whether other machines can reach any of the node's ports. */
    isOpen,
    isHttpOpen: !isLoopback(given.http),
    isInsecure: given.insecure,
    rateLimit: given.rateLimit,
    logLevel: given.logLevel,
    logFormat: given.logFormat,
    settings: {
      // The checkpoint interval is a trade-off. A short one rewrites hot keys more often. A long one holds more changes
      // in memory, and makes log replay at start-up slower.
      checkpointEntries: 50_000,
      checkpointBytes: Math.min(6 * 1024 * 1024, Math.floor(HEAP_LIMIT_BYTES / 128)),
      // Caps the log that the leader keeps on disk for a follower that is catching up.
      retainedBytes: 1024 * 1024 * 1024,
      graceChecks: Math.ceil(CATCH_UP_GRACE_MS / electionTimeoutMs),
      electionTimeoutMs,
      heartbeatMs,
    },
  };
}

function readCredentials(given: Fields, formatOption: FormatOption): CredentialFiles {
  const { tls, etcdClientCa, tokenFile, cluster = {} } = given;
  const hasPeers = given.join !== undefined || Object.keys(cluster).length > 1;
  return new CredentialFiles({
    paths: { 'tls.cert': tls?.cert, 'tls.key': tls?.key, 'tls.ca': tls?.ca, etcdClientCa, tokenFile },
    needsAdminToken: hasPeers && tls === undefined,
    formatOption,
  });
}

/**
 * Returns the settings of the etcd port, or null without one.
 * @throws UsageError if the store is not Raft, or the port is the peer port or less protected than the HTTP port
 */
function checkEtcd(given: Fields, listen: string, formatOption: FormatOption) {
  const { etcd, etcdAdvertise, etcdClientCa, tls } = given;
  const [port, clientCa] = [formatOption('etcd'), formatOption('etcdClientCa')];
  if (etcdClientCa !== undefined && (etcd === undefined || tls === undefined))
    throw new UsageError(
      `${clientCa} needs ${port} and ${formatOption('tls.cert')}`,
      'add them, or leave it out',
    );
  if (etcdAdvertise !== undefined && etcd === undefined)
    throw new UsageError(`${formatOption('etcdAdvertise')} needs ${port}`, 'add it, or leave both out');
  if (etcd === undefined) return null;
  const other = (['store', 'workload'] as const).find((field) => given[field] !== undefined);
  if (other !== undefined)
    throw new UsageError(
      `${port} and ${formatOption(other)} are mutually exclusive`,
      "leave one out: only the Raft store serves etcd's protocol",
    );
  if (given.tokenFile !== undefined && etcdClientCa === undefined) {
    throw new UsageError(
      `${port} would bypass ${formatOption('tokenFile')}, because etcd's clients send no such token`,
      `authenticate them with client certificates, with TLS and ${clientCa} (docs/etcd.md)`,
    );
  }
  if (tls !== undefined && etcdClientCa === undefined) {
    throw new UsageError(
      `${port} with TLS needs ${clientCa}`,
      `name a CA that signs only etcd's clients; a certificate signed by ${formatOption('tls.ca')} also admits its holder as a node`,
    );
  }
  const bound = readHostAndPort(etcd)!;
  if (bound.port !== 0 && etcd === listen) {
    throw new UsageError(
      `${port} ${etcd} is this node's peer address, whose port is the HTTP port plus 1 by default`,
      `choose another port, or move the peer port with ${formatOption('listen')}`,
    );
  }
  return { ...bound, advertisedUrl: etcdAdvertise };
}

function isClientUrl(url: string): boolean {
  return isHttpUrl(url) && /^https?:\/\/[^\s/?#@,]+$/.test(url);
}

/** Normalizes the access options for `openHttp`. */
function normalizeAccess({ allowHost, allowOrigin, authorize }: Fields) {
  return {
    hosts: allowHost.map((name) => name.replace(/:\d+$/, '')),
    // Normalize HTTP origins to the form that browsers send: lower case, without the default port. Origins with other
    // schemes, such as `capacitor:`, only lose a trailing slash.
    origins: allowOrigin.map((origin) =>
      /^http/i.test(origin) ? new URL(origin).origin : origin.replace(/\/$/, ''),
    ),
    authorize,
  };
}

function isOrigin(given: string): boolean {
  return given === '*' || (/^[a-z][\w+.-]*:\/\/[^/*?#@]+\/?$/i.test(given) && URL.canParse(given));
}

/** Validates each option on its own, and fills in the defaults. */
function parseFields(options: NodeOptions, formatOption: FormatOption): Fields {
  const result = v.safeParse(SCHEMA, options, { abortEarly: true });
  if (!result.success) {
    const [issue] = result.issues;
    const path = (v.getDotPath(issue)?.replace(/\.\d+$/, '') ?? null) as keyof NodeOptions | null;
    // The URL of `store` may contain a password, and a text in place of `tls` may be a key.
    const hidden = path === 'store' ? 'not for PostgreSQL' : path === 'tls' ? 'not an object' : null;
    const shown = issue.input === undefined ? 'missing' : (hidden ?? issue.received);
    throw new UsageError(
      `${path === null ? 'the argument' : formatOption(path)} is ${shown}`,
      `it takes ${issue.message}`,
    );
  }
  const unknown = Object.keys(options).find((field) => !Object.hasOwn(FIELDS, field));
  const { store, id = store === undefined ? DEFAULTS.id : `w-${randomId().slice(0, 5)}` } = result.output;
  if (unknown === undefined) return { ...result.output, id };
  throw new UsageError(
    `there is no option ${unknown}`,
    `the options are ${inWords(Object.keys(FIELDS), 'and')}`,
  );
}

/**
 * Returns the settings of the conflict store, or null if the options select another store.
 * @throws UsageError if options for the conflict store are mixed with options for another store
 */
function checkConflictStore(given: Fields, formatOption: FormatOption): ConflictSettings | null {
  const isGiven = (field: keyof Fields) => given[field] !== undefined;
  const workload = `${formatOption('workload')} lww-kv`;
  if (given.workload === undefined) {
    const stray = (['mode', 'clockOffsetMs', 'gossipIntervalMs', 'tombstoneGraceMs'] as const).find(isGiven);
    if (stray === undefined) return null;
    throw new UsageError(
      `${formatOption(stray)} is for the conflict store`,
      `add ${workload}, or leave it out`,
    );
  }
  const stray =
    (['actors', 'store', 'join', 'manualInit', 'stepTimeoutMs', 'executorTimeoutMs'] as const).find(
      isGiven,
    ) ??
    (['electionTimeoutMs', 'heartbeatMs', 'maxPromises'] as const).find(
      (field) => given[field] !== DEFAULTS[field],
    );
  if (stray !== undefined) {
    throw new UsageError(
      `${formatOption(stray)} and ${workload} are mutually exclusive`,
      `leave one out: the conflict store has no actors and no leader, keeps its keys on disk, and needs all its nodes in ${formatOption('cluster')}`,
    );
  }
  return {
    mode: given.mode ?? DEFAULTS.mode,
    clockOffsetMs: given.clockOffsetMs ?? 0,
    gossipIntervalMs: given.gossipIntervalMs ?? DEFAULTS.gossipIntervalMs,
    tombstoneGraceMs: given.tombstoneGraceMs ?? DEFAULTS.tombstoneGraceMs,
  };
}

/**
 * Returns the PostgreSQL settings, or null if `store` is not set.
 * @throws UsageError if options for PostgreSQL are mixed with options for another store
 */
function checkPostgres(given: Fields, formatOption: FormatOption) {
  const { store, storeSchema: schema = DEFAULTS.storeSchema, leaseMs = DEFAULTS.leaseMs, advertise } = given;
  if (store === undefined) {
    const stray = (['storeSchema', 'leaseMs', 'advertise'] as const).find(
      (field) => given[field] !== undefined,
    );
    if (stray === undefined) return null;
    throw new UsageError(
      `${formatOption(stray)} is for PostgreSQL`,
      `add ${formatOption('store')} postgres://…, or leave it out`,
    );
  }
  const stray =
    (['cluster', 'join', 'manualInit', 'dataDir'] as const).find((field) => given[field] !== undefined) ??
    (['clusterName', 'electionTimeoutMs', 'heartbeatMs'] as const).find(
      (field) => given[field] !== DEFAULTS[field],
    );
  if (stray === undefined) return { store, schema, leaseMs, advertise };
  throw new UsageError(
    `${formatOption(stray)} is for the Raft store, and ${formatOption('store')} names PostgreSQL`,
    'leave it out: workers keep nothing on disk, and find each other through the database',
  );
}

/**
 * Checks that the node uses TLS if it listens on a non-loopback address, unless `insecure` is set.
 * @returns whether other hosts can reach this node
 */
function checkExposure(
  { http, etcd = http, tls, insecure }: Fields,
  listen: string,
  formatOption: FormatOption,
): boolean {
  const orInsecure = `${formatOption('insecure')} in a network that you trust`;
  const addresses = { http, listen, etcd };
  const open = (['http', 'listen', 'etcd'] as const).find((field) => !isLoopback(addresses[field])) ?? null;
  if (open === null || tls !== undefined || insecure) return open !== null;
  throw new UsageError(
    `${formatOption(open)} ${readHostAndPort(addresses[open])?.host} is open to other machines, and there is no TLS`,
    `add ${formatOption('tls.cert')}, ${formatOption('tls.key')} and ${formatOption('tls.ca')} (docs/deploy.md), or ${orInsecure}`,
  );
}

/** Rejects Bun and Deno. They lack parts of `node:inspector` and `node:async_hooks` needed to supervise user code. */
function checkRuntime(): void {
  const runtime = ['bun', 'deno'].find((name) => name in process.versions);
  if (runtime === undefined) return;
  throw new UsageError(
    `a node needs Node.js, and this is ${runtime} ${process.versions[runtime]}`,
    `start it with "npx actorum serve", and reach it from ${runtime} with actorum/client`,
  );
}

/** Returns the step timeout and the executor timeout. The first must be lower, so each default adapts to the other. */
function checkTimeouts(given: Fields, formatOption: FormatOption) {
  const stepTimeoutMs =
    given.stepTimeoutMs ??
    Math.min(DEFAULTS.stepTimeoutMs, Math.ceil((given.executorTimeoutMs ?? DEFAULTS.executorTimeoutMs) / 2));
  const executorTimeoutMs =
    given.executorTimeoutMs ?? Math.max(DEFAULTS.executorTimeoutMs, 2 * stepTimeoutMs);
  if (stepTimeoutMs < executorTimeoutMs) return { stepTimeoutMs, executorTimeoutMs };
  throw new UsageError(
    `${formatOption('stepTimeoutMs')} is ${stepTimeoutMs}`,
    `it must be below ${formatOption('executorTimeoutMs')}, which is ${executorTimeoutMs}`,
  );
}

/** Validates `cluster`, and returns the initial members with their addresses. */
function checkMembers(
  { cluster, id }: Fields,
  formatOption: FormatOption,
): { readonly [node: string]: string } {
  if (cluster === undefined) return {};
  for (const [name, hostAndPort] of Object.entries(cluster)) {
    if (name !== '' && readHostAndPort(hostAndPort) !== null) continue;
    throw new UsageError(
      `${formatOption('cluster')} has "${name}" at "${hostAndPort}"`,
      'each node needs a name, a host and a port, such as n1 at 10.0.0.1:7071',
    );
  }
  if (Object.hasOwn(cluster, id)) return cluster;
  throw new UsageError(
    `${formatOption('cluster')} does not name ${id}`,
    `start this node with one of its names as ${formatOption('id')}: ${Object.keys(cluster).join(', ')}`,
  );
}

/** Reports whether an address, such as `127.0.0.1:7070`, has a loopback host. */
function isLoopback(hostAndPort: string): boolean {
  return isLoopbackHost(readHostAndPort(hostAndPort)?.host ?? '');
}
