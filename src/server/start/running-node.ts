import type { Observable } from 'rxjs';
import type { Logger } from '../../core/platform/index.ts';
import { UsageError } from '../../core/util/index.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';
import type { Executor } from '../actors/executor/executor.ts';
import type { ActorTypes } from '../actors/model/actor-types.ts';
import { type HttpOptions, type HttpServer, openHttp } from '../backends/app.ts';
import { createHook, type Hook } from '../http/authorization.ts';
import type { OpenBackend } from '../http/route-context.ts';
import type { CommonOptions } from '../options/serve-options.ts';
import type { NetworkNode } from '../stores/raft/network-node.ts';

/** Start-up code and types shared by the Raft, PostgreSQL and conflict stores. */

/** The user's machines and `authorize` hook, and the executor that runs them. */
export type UserCode = {
  readonly types: ActorTypes;
  readonly executor: Executor;
  /** The `authorize` hook that the user's modules export. */
  readonly hook: Hook | null;
  /** Stops the executor. */
  close(): Promise<void>;
};

/** A running node and its HTTP server. */
export type Serving = Omit<HttpServer, 'close'> & {
  readonly id: string;
  /** The node's data directory or database, in a form suitable for log messages. */
  readonly store: string;
  /** The underlying Raft node; undefined for the other stores. */
  readonly node?: NetworkNode;
  /** Whether an application may mount the HTTP interface: the node has a hook, tokens or the option `insecure`. */
  readonly mayBePublic?: boolean;
  /** Emits the reason when the node fails permanently. */
  readonly failures: Observable<string>;
  /** Resolves with null when the node can serve requests, or with the reason why it never will. */
  ready(): Promise<string | null>;
  /** Like `ready`, for a node that also serves alone: does not wait for peers that it cannot reach. */
  started?(): Promise<string | null>;
  /** Shuts down gracefully: hands this node's actors over to other nodes, and finishes the requests in flight. */
  close(): Promise<void>;
};

/** A node whose start has succeeded. Its stack of closers stops it. */
export type Started = Omit<Serving, 'close'>;

/** What the HTTP port and the etcd port of one node have in common. */
export type SharedByPorts = Pick<HttpOptions, 'auditLog' | 'budget' | 'etcdMetrics'>;

/**
 * Starts the node's HTTP server.
 * @throws UsageError if the server cannot listen on the configured address
 */
export function openInterface(
  options: Pick<
    CommonOptions,
    'http' | 'credentials' | 'rateLimit' | 'access' | 'isInsecure' | 'formatOption'
  >,
  backend: OpenBackend,
  code: UserCode,
  log: Logger,
  shared: SharedByPorts = {},
): Promise<HttpServer> {
  const { http, credentials, rateLimit, isInsecure, formatOption } = options;
  const limits = { requestsPerSecond: rateLimit };
  const { authorize, ...access } = options.access;
  const hook = authorize === undefined ? code.hook : createHook(authorize, code.types.codec);
  return openHttp({
    backend,
    ...http,
    log,
    credentials,
    ...access,
    hook,
    isInsecure,
    limits,
    ...shared,
  }).catch((error: Error) => {
    throw new UsageError(
      `${formatOption('http')} ${http.host}:${http.port}: ${error.message}`,
      'choose another address',
    );
  });
}

export function logFormatRaises(log: Logger, { raises }: ClusterFormat): void {
  raises.subscribe((format) =>
    log.info(`the cluster now writes format ${format}, which all members support`),
  );
}
