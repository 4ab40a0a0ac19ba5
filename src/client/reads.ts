import type { ClientConnection } from './connection.ts';
import type { Consistency } from './options.ts';
import { type CallOptions, perform, type Scheduling } from './perform.ts';
import type { ClusterRequest } from './request.ts';
import { RequestFailed } from './request-failed.ts';
import type { ServedReply } from './responses.ts';

/** A key with its value. */
export type Entry<T> = {
  readonly key: string;
  /** Undefined if the key does not exist. */
  readonly value: T;
  /**
   * The index of the latest write to this key, or of its deletion; 0 if there was none. Later writes have higher ones.
   * Always 0 in the conflict store.
   */
  readonly index: number;
  /** Conflict store in `lww` mode only: the timestamp of the write, in seconds since 1970. Not returned by `get`. */
  readonly ts?: number;
  /** Conflict store in `vv` mode only: pass this context to `put` or `delete` to replace the value. */
  readonly context?: string;
  /**
   * Conflict store only: no reachable node had all writes of this client. A read may have missed one of them, and a
   * write may lose to one.
   */
  readonly stale?: true;
  /**
   * Conflict store only: the node has this write on disk, but no majority has confirmed it. It is replicated when the
   * nodes reach each other, and lost if that disk fails first. Do not repeat it.
   */
  readonly underReplicated?: true;
};

export type ReadOptions = CallOptions & { readonly consistency?: Consistency | undefined };

export type PageOptions = ReadOptions & {
  /** Starts after this key or id, in UTF-8 byte order. */
  readonly after?: string | undefined;
  /** The maximum number of items to return. */
  readonly limit?: number | undefined;
};

export type ListOptions = PageOptions & {
  /** Returns only keys with this prefix. */
  readonly prefix?: string | undefined;
};

export type WatchOptions = {
  /** Cancels the watch. */
  readonly signal?: AbortSignal | undefined;
  /** Starts with the first change after this index, instead of the current state. */
  readonly since?: number | undefined;
};

/** One key, or all keys with a prefix. */
export type Target = string | { readonly prefix: string };

/** Reads a path from the log index that the consistency demands. */
export function read(
  connection: ClientConnection,
  request: Pick<ClusterRequest, 'type' | 'key' | 'path' | 'isAlone'>,
  options: ReadOptions & Scheduling,
): Promise<ServedReply> {
  const { consistency = connection.consistency } = options;
  return perform(connection, { ...request, method: 'GET', consistency }, options, options);
}

/** Copies the flag `stale` of a response to a result. */
export function markStale<T>(result: T, { stale }: { readonly stale?: true }): T {
  return stale ? { ...result, stale } : result;
}

/** A key, and the index at which it was read. */
export async function getEntry<T>(
  connection: ClientConnection,
  key: string,
  options: ReadOptions & Scheduling,
): Promise<{ readonly entry: Entry<T | undefined>; readonly index: number }> {
  const reply = await read(connection, { type: 'get', key, path: keyPathOf(key) }, options);
  if (reply.mode === 'vv')
    return { entry: markStale(toEntry<T>('get', { ...(reply.body as object), key }), reply), index: 0 };
  const value = reply.status === 404 ? undefined : (reply.body as T);
  return { entry: markStale({ key, value, index: reply.written }, reply), index: reply.index };
}

/**
 * Converts an item of the conflict store.
 * @throws RequestFailed with status 409 if it has several values
 */
export function toEntry<T>(
  type: string,
  item: { key: string; values?: readonly T[]; context?: string },
): Entry<T> {
  const { key, values = [], context } = item;
  if (context === undefined) return { ...item, index: 0 } as Entry<T>;
  if (values.length <= 1) return { key, value: values[0]!, index: 0, context };
  throw new RequestFailed(
    { type, key, applied: false, status: 409, node: undefined, attempts: 1 },
    `the key has ${values.length} concurrent values; read them with siblings or listSiblings, or resolve them with merge`,
  );
}

type Page<Item> = {
  readonly items: readonly Item[];
  readonly next: string | number | null;
  readonly index: number;
  /** A history has lost steps before these. */
  readonly truncated?: boolean;
  readonly stale?: true;
};

/** Nodes give at most so many items at a time. */
const LONGEST_PAGE = 1000;

/**
 * The pages of a list. Each page is at least as new as the one before.
 * @param query the conditions for the items
 * @param continueFrom returns further parameters for the page after this one
 */
export async function* pagesOf<Item>(
  connection: ClientConnection,
  request: Pick<ClusterRequest, 'type' | 'key' | 'path'>,
  query: Query,
  options: PageOptions,
  continueFrom: (page: Page<Item>) => Query = () => ({}),
): AsyncGenerator<Page<Item>, void> {
  const { limit = Number.POSITIVE_INFINITY } = options;
  let { after, consistency } = options;
  let left = limit;
  let further: Query = {};
  while (left > 0) {
    const size = left === Number.POSITIVE_INFINITY ? undefined : String(Math.min(left, LONGEST_PAGE));
    const path = request.path + textOf({ ...query, ...further, after, limit: size });
    const reply = await read(connection, { ...request, path, isAlone: true }, { ...options, consistency });
    const page = markStale(reply.body as unknown as Page<Item>, reply);
    yield page;
    if (page.next === null) return;
    left -= page.items.length;
    after = String(page.next);
    further = continueFrom(page);
    // This client has seen the first page, so the session's guarantee is enough for the others.
    if (connection.pool.mode === null) consistency = 'session';
  }
}

/** The entries whose keys have a prefix, page by page. All pages are of the index `at`, or of that of the first. */
export function listEntries<T>(
  connection: ClientConnection,
  { prefix = '', ...options }: ListOptions,
  at?: number,
): AsyncGenerator<Page<Entry<T>>, void> {
  const request = { type: 'list', key: prefix, path: '/kv' };
  return pagesOf(connection, request, { prefix, at: at?.toString() }, options, ({ index }) =>
    connection.pool.mode === null ? { at: String(index) } : {},
  );
}

export function keyPathOf(key: string): string {
  return `/kv/${encodeURIComponent(key)}`;
}

type Query = { readonly [name: string]: string | undefined };

/** The query of a URL, with the question mark. */
export function textOf(query: Query): string {
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeParameter(value)}`],
  );
  return given.length === 0 ? '' : `?${given.join('&')}`;
}

/** In a key that is not UTF-8, the lone surrogates U+DC80 to U+DCFF stand for the bytes 0x80 to 0xFF. */
export function encodeParameter(text: string): string {
  return text.replace(/([\udc80-\udcff])|[^\udc80-\udcff]+/gu, (part, byte) =>
    byte === undefined
      ? encodeURIComponent(part)
      : `%${part.charCodeAt(0).toString(16).slice(2).toUpperCase()}`,
  );
}
