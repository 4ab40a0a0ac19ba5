import { concat, defer, filter, firstValueFrom, map, type Observable } from 'rxjs';
import { abortable } from './abort.ts';
import { INDEX, type Reply } from './answers.ts';
import type { Connection } from './connection.ts';
import type { Consistency } from './options.ts';
import { type CallOptions, perform } from './perform.ts';
import type { Request } from './request.ts';
import { inBrief, RequestFailed } from './request-failed.ts';
import { follow } from './stream.ts';
import type { Demand } from './watch.ts';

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
  /** Only in the conflict store. Mode lww: the timestamp of the write, in seconds since 1970; `get` lacks it. */
  readonly ts?: number;
  /** Only in the conflict store. Mode vv: a `put` or `delete` with this context replaces the value. */
  readonly context?: string;
};

export type ReadOptions = CallOptions & { readonly consistency?: Consistency | undefined };

export type PageOptions = ReadOptions & {
  /** Only what comes after this key or id, in the order of their UTF-8 bytes. */
  readonly after?: string | undefined;
  /** The most items. */
  readonly limit?: number | undefined;
};

export type ListOptions = PageOptions & {
  /** Only keys that begin with this text. */
  readonly prefix?: string | undefined;
};

export type WatchOptions = {
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined;
  /** Begins with the first change after this index, instead of the present state. */
  readonly since?: number | undefined;
};

/** One key, or all keys with a prefix. */
export type Target = string | { readonly prefix: string };

/** Reads a path from the log index that the consistency demands. */
export function read(
  connection: Connection,
  request: Pick<Request, 'type' | 'key' | 'path' | 'isPage'>,
  options: ReadOptions,
): Promise<Reply> {
  const { consistency = connection.options.consistency } = options;
  const headers = consistency === 'session' ? { [INDEX]: String(connection.index) } : {};
  return perform(connection, { ...request, method: 'GET', headers }, options);
}

/** A key, and the index at which it was read. */
export async function getEntry<T>(
  connection: Connection,
  key: string,
  options: ReadOptions,
): Promise<{ readonly entry: Entry<T | undefined>; readonly index: number }> {
  const reply = await read(connection, { type: 'get', key, path: pathOf(key) }, options);
  if (reply.mode === 'vv') return { entry: toEntry<T>('get', { ...(reply.body as object), key }), index: 0 };
  const value = reply.status === 404 ? undefined : (reply.body as T);
  return { entry: { key, value, index: reply.written }, index: reply.index };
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
  if (values.length <= 1) return { key, value: values[0] as T, index: 0, context };
  throw new RequestFailed(
    { type, key, applied: false, status: 409, node: undefined, attempts: 1 },
    `the key has ${values.length} concurrent values; read them with siblings or listSiblings, or resolve them with merge`,
  );
}

type Page<Item> = {
  readonly items: readonly Item[];
  readonly next: string | null;
  readonly index: number;
  /** A history has lost steps before these. */
  readonly truncated?: boolean;
};

/** Nodes give at most so many items at a time. */
const LONGEST_PAGE = 1000;

/**
 * The pages of a list. Each page is at least as new as the one before.
 * @param query the conditions for the items
 */
export async function* pagesOf<Item>(
  connection: Connection,
  request: Pick<Request, 'type' | 'key' | 'path'>,
  query: Query,
  options: PageOptions,
): AsyncGenerator<Page<Item>, void> {
  const { limit = Number.POSITIVE_INFINITY } = options;
  let { after, consistency } = options;
  let left = limit;
  while (left > 0) {
    const size = left === Number.POSITIVE_INFINITY ? undefined : String(Math.min(left, LONGEST_PAGE));
    const path = request.path + textOf({ ...query, after, limit: size });
    const { body } = await read(connection, { ...request, path, isPage: true }, { ...options, consistency });
    const page = body as unknown as Page<Item>;
    yield page;
    if (page.next === null) return;
    left -= page.items.length;
    after = page.next;
    // This client has seen the first page, so the session's guarantee is enough for the others.
    if (connection.mode === null) consistency = 'session';
  }
}

/** The entries whose keys have a prefix, page by page. */
export function entriesOf<T>(
  connection: Connection,
  { prefix = '', ...options }: ListOptions,
): AsyncGenerator<Page<Entry<T>>, void> {
  return pagesOf(connection, { type: 'list', key: prefix, path: '/kv' }, { prefix }, options);
}

/** The present state of the target, and then its changes. */
export function changesOf<T>(
  connection: Connection,
  target: Target,
  since: number | undefined,
  demand: Demand,
): Observable<Entry<T | undefined>> {
  const isKey = typeof target === 'string';
  /** Listed entries that are newer than the beginning of the stream, which contains them again. */
  const listed = new Map<string, number>();
  let after = since;
  async function* present(signal: AbortSignal): AsyncGenerator<Entry<T | undefined>, void> {
    if (isKey) {
      const { entry, index } = await getEntry<T>(connection, target, { signal, consistency: 'linearizable' });
      after = index;
      yield entry;
      return;
    }
    for await (const page of entriesOf<T>(connection, { ...target, signal, consistency: 'linearizable' })) {
      after ??= page.index;
      for (const entry of page.items) {
        if (entry.index > after) listed.set(entry.key, entry.index);
        yield entry;
      }
      await firstValueFrom(demand);
    }
  }
  const [key, path] = isKey ? [target, pathOf(target)] : [target.prefix, `/kv${textOf(target)}`];
  const request = { type: 'watch', key, method: 'GET', path } as const;
  const changes = defer(() => follow(connection, request, after ?? 0, demand)).pipe(
    map(({ index, data }) => {
      const change = JSON.parse(data) as { readonly key?: string; readonly value?: T };
      connection.saw(index);
      return { key: change.key ?? key, value: change.value, index };
    }),
    filter((entry) => entry.index > (listed.get(entry.key) ?? 0)),
  );
  return since === undefined ? concat(abortable(present), changes) : changes;
}

export function pathOf(key: string): string {
  return `/kv/${partOf('key', key)}`;
}

/** A name as a part of a path. @param what what the error calls the name */
export function partOf(what: string, name: string): string {
  // Browsers and Node remove these two from any path, also when they are encoded.
  if (name === '' || name === '.' || name === '..') {
    throw new RangeError(`the ${what} ${inBrief(name)} cannot be part of a URL: choose another one`);
  }
  return encodeURIComponent(name);
}

type Query = { readonly [name: string]: string | undefined };

/** The query of a URL, with the question mark. */
export function textOf(query: Query): string {
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return given.length === 0 ? '' : `?${given.join('&')}`;
}
