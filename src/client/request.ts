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
  /** A batch cannot carry it, because it has a query or is not for one key or actor. */
  readonly isAlone?: boolean;
};
