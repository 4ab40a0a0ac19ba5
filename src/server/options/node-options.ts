import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { DEFAULT_LIMITS } from '../../../machines/raft/index.ts';
import type { Machines } from '../../client/wire/machine-types.ts';
import type { LogFormat, LogLevel } from '../../core/platform/index.ts';
import { EXECUTOR_TIMEOUT_MS } from '../actors/executor/executor.ts';
import type { OnError } from '../actors/executor/ports.ts';
import { MAX_PROMISES } from '../actors/model/sources.ts';
import { STOP_TIMEOUT_MS } from '../actors/owner/ports.ts';
import type { Authorize } from '../http/authorization.ts';
import type { PostgresPool } from '../stores/postgres/pool.ts';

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
   * are always accepted. Any other name needs `authorize`, `tokenFile` or `insecure`.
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
   * Allows listening beyond loopback without TLS. It also allows such an HTTP address, `allowHost`, `handler` and `fetch` without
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

/** Formats an option's name for error messages, such as `tls.cert` for `startNode` or `--tls-cert` for the CLI. */
export type FormatOption = (field: keyof NodeOptions | `tls.${'cert' | 'key' | 'ca'}`) => string;
