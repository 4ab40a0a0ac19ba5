import type { Observable } from 'rxjs';
import { splitName } from '../actors/record.ts';
import type { Logger } from '../host/log.ts';
import type { Notice } from '../protocol/notice.ts';
import type { NetworkNode } from '../stores/raft/network-node.ts';
import { UsageError } from '../util/usage.ts';
import { type HttpServer, openHttp } from './http.ts';
import type { ServeOptions } from './options.ts';
import type { OpenBackend } from './route-context.ts';

/** The start-up code and types that all three stores share. */

/** A node with its HTTP server. */
export type Serving = Omit<HttpServer, 'close'> & {
  readonly id: string;
  /** Where the node keeps its data, as text for messages: a directory or a database. */
  readonly store: string;
  /** Set only for the Raft store. */
  readonly node?: NetworkNode;
  /** Emits the reason when the node fails permanently. */
  readonly failures: Observable<string>;
  /** Resolves with null when the node can serve requests, or with the reason why it never will. */
  ready(): Promise<string | null>;
  /** Hands the node's actors over to other nodes, finishes the open requests, and stops. */
  close(): Promise<void>;
};

/** @throws UsageError when the address cannot be used */
export function openInterface(options: ServeOptions, backend: OpenBackend, log: Logger): Promise<HttpServer> {
  const { http, tls, tokens, rateLimit, formatOption } = options;
  const limits = { requestsPerSecond: rateLimit };
  return openHttp({ backend, ...http, log, tls, tokens, ...options.access, limits }).catch((error: Error) => {
    throw new UsageError(
      `${formatOption('http')} ${http.host}:${http.port}: ${error.message}`,
      'choose another address',
    );
  });
}

export function logNotice(log: Logger, { kind, text, actor }: Notice): void {
  const [type, id] = actor === undefined ? [] : splitName(actor);
  const fields = type === undefined ? {} : { type, id: id as string };
  (kind === 'log restored' || kind === 'actor log' ? log.info : log.warn)(text, fields);
}
