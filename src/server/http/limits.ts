import { HEAP_LIMIT_BYTES } from '../../core/platform/index.ts';

/** The limits of the HTTP port. The etcd port has the same, and responds with etcd's errors. */
export type Limits = {
  /** The maximum size of a request body. Larger requests get 413. */
  readonly bodyBytes: number;
  /** The maximum size of a request on the etcd port, as protobuf. It is etcd's default. */
  readonly etcdRequestBytes: number;
  /** The maximum number of requests in flight, not counting streams. Further requests get 429. */
  readonly openRequests: number;
  /**
   * The maximum total size of arriving requests and of the responses that are buffered for slow clients. When it is
   * exceeded, the slowest clients are evicted.
   */
  readonly inFlightBytes: number;
  /** The maximum memory of the parsed values in the bodies of open requests. Further requests get 429. */
  readonly parsedBytes: number;
  /** The maximum number of requests per second from one IP address. Further requests get 429. */
  readonly requestsPerSecond: number;
  /** While etcd's watches wait for capacity in `inFlightBytes`, a client that reads nothing for this long is disconnected. */
  readonly stalledMs: number;
  /** The maximum number of streams and long polls. Further ones get 429. */
  readonly streams: number;
  /** It exceeds `streams`, so that probes and other requests still get a connection. */
  readonly connections: number;
  /** The longest time for which a stream relies on the credentials that have opened it. */
  readonly streamMs: number;
  /** The time that a client has for its handshake, and for a request's headers. `requestMs` is the time for the whole request. */
  readonly headersMs: number;
  readonly requestMs: number;
  /** The size of the in-memory buffer of actors' recent changes, from which their streams resume. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
  /** Requests that take longer than this are logged. */
  readonly slowMs: number;
  /**
   * How long the node keeps serving active clients at shutdown, at most. This gives clients time to receive a
   * `Connection: close` header and switch to another node.
   */
  readonly drainMs: number;
};

export const LIMITS: Limits = {
  bodyBytes: 1024 * 1024,
  etcdRequestBytes: 1.5 * 1024 * 1024,
  openRequests: 10_000,
  inFlightBytes: Math.min(128 * 1024 * 1024, HEAP_LIMIT_BYTES / 4),
  parsedBytes: HEAP_LIMIT_BYTES / 4,
  requestsPerSecond: Number.POSITIVE_INFINITY,
  stalledMs: 5000,
  streams: 10_000,
  connections: 12_000,
  streamMs: 60_000,
  headersMs: 10_000,
  requestMs: 30_000,
  historyBytes: 4 * 1024 * 1024,
  keepAliveMs: 15_000,
  slowMs: 1_000,
  drainMs: 1_000,
};
