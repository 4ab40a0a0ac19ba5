import type { Consistency } from './options.ts';

/** A request that any node of the cluster can serve. */
export type ClusterRequest = {
  /** The name of the operation, for errors: `put`, `get` … */
  readonly type: string;
  readonly key: string;
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST';
  /** The path with its query, such as `/kv/x`. */
  readonly path: string;
  /** With names in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Only for a request that may be a read. */
  readonly consistency?: Consistency;
  /** A batch cannot carry it, because it has a query or is not for one key or actor. */
  readonly isAlone?: boolean;
  /**
   * The time on the wall clock after which a write must not be sent, because the cluster may have forgotten an earlier
   * attempt. The deadline cannot ensure this: its timer stops while the computer sleeps.
   */
  readonly expiresAtMs?: number;
  /** Replaces `path` once an attempt may have been applied. */
  readonly repeatedPath?: string | undefined;
  /** In a bulk change: the number of actors that its earlier requests have changed. */
  readonly changed?: number;
  /** A node of the conflict store may accept this write even if it reaches no majority. */
  readonly maySettle?: boolean;
};

export const HEALTH_REQUEST: ClusterRequest = { type: 'health', key: '', method: 'GET', path: '/health' };

/** Why a write is not sent after its `expiresAtMs`. */
export const EXPIRED_WRITE =
  'the clock has advanced by more than 30 minutes, as after a sleep, so a retry could apply the write twice';
