import type { ClientConnection } from './connection.ts';
import type { CallOptions, Scheduling } from './perform.ts';
import { keyPathOf, type ListOptions, markStale, pagesOf, read } from './reads.ts';
import { RequestFailed } from './request-failed.ts';

/** One node's view of a key in the conflict store, in `vv` mode. */
export type Siblings<T> = {
  readonly key: string;
  /** The values that no write has replaced. Empty if the key does not exist. */
  readonly values: readonly T[];
  /** Whether there are several values that were written concurrently. */
  readonly conflict: boolean;
  /**
   * An opaque causal context, valid for this key on every node. Pass it to `put` or `delete` to replace exactly these
   * values.
   */
  readonly context: string;
  /** No reachable node had all writes of this client, so the read may have missed one. */
  readonly stale?: true;
};

export type SiblingsListOptions = ListOptions & {
  /** Returns only the keys that have several values. */
  readonly conflicts?: boolean | undefined;
};

export async function readSiblings<T>(
  connection: ClientConnection,
  key: string,
  options: CallOptions & Scheduling,
): Promise<Siblings<T>> {
  const reply = await read(connection, { type: 'siblings', key, path: keyPathOf(key) }, options);
  checkMode('siblings', key, connection);
  // The error for a missing key has only the context.
  const { values = [], conflict = false, context } = reply.body as Partial<Siblings<T>> & { context: string };
  return markStale({ key, values, conflict, context }, reply);
}

export async function* listSiblings<T>(
  connection: ClientConnection,
  { prefix = '', conflicts, ...options }: SiblingsListOptions,
  onStale: () => void,
): AsyncGenerator<Siblings<T>, void> {
  const request = { type: 'listSiblings', key: prefix, path: '/kv' };
  const query = { prefix, conflicts: conflicts ? 'true' : undefined };
  for await (const page of pagesOf<Siblings<T>>(connection, request, query, options)) {
    checkMode(request.type, prefix, connection);
    if (page.stale) onStale();
    yield* page.items.map((item) => markStale(item, page));
  }
}

function checkMode(type: string, key: string, { pool }: ClientConnection): void {
  if (pool.mode === 'vv') return;
  throw new RequestFailed(
    { type, key, applied: false, status: 400, node: undefined, attempts: 1 },
    'only `actorum serve --workload lww-kv --mode vv` keeps siblings; use get or list for this cluster',
  );
}
