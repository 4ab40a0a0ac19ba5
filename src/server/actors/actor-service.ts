import type { Observable } from 'rxjs';
import { fromJson, type Json, type JsonText } from '../../../machines/util/index.ts';
import {
  type CountGroup,
  FILTER_NAMES,
  FILTERS,
  type Filter,
  type FilterTexts,
  type ListItem,
  type StateSummary,
} from '../../client/wire/actor-lists.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';
import type { ActorRow, ActorSummary, OutboxMessage } from '../wire/actor-changes.ts';
import type { FieldCondition } from '../wire/index-entries.ts';
import type { ActorOperation, ClientOutcome } from '../wire/operations.ts';
import type { HistoryEntry } from '../wire/stored-actors.ts';
import type { Executor } from './executor/executor.ts';
import type { ActorTypes } from './model/actor-types.ts';
import type { ProgressEvent } from './owner/ports.ts';

/**
 * The actor API used by the HTTP server. Both the Raft store and the PostgreSQL store implement it.
 *
 * Read methods accept `seen`, the highest commit index that the client has observed, and return data at least that
 * recent. If `seen` is null, the read is linearizable. All methods except `request` and `read` reject with an
 * `HttpError` if the store is unavailable.
 */
export type ActorService = {
  readonly types: ActorTypes;
  /** Runs user code. The server uses it to validate client input against the machines' schemas. */
  readonly executor: Executor;
  /** The format that all owners understand. A route passes it to `requireFormat` before it uses a newer feature. */
  readonly format: ClusterFormat;
  /** Reports whether an actor type that this node does not know is available on another node. */
  hasElsewhere?(type: string): Promise<boolean>;
  /** Reports whether another process runs a different machine for this actor type, as in a rolling deploy. */
  hasOtherCode?(type: string): boolean;
  /**
   * Executes a write on the process that owns the actor. Never rejects: errors are returned in the result.
   * @param timeoutMs the time that the caller has left, or Infinity if it has no deadline. Without it, the request is
   * admitted even under overload
   */
  request(op: ActorOperation, bytes: number, timeoutMs?: number): Promise<StoreResponse>;
  /** Reads an actor. The outcome is `read_actor_ok` or an error. The returned index can be passed to `watch`. */
  read(type: string, id: string, seen: number | null): Promise<StoreResponse>;
  /** Reads an actor's stored row, which is null if it does not exist. The read is linearizable. */
  readRow(type: string, id: string): Promise<{ readonly row: ActorRow | null; readonly index: number }>;
  /**
   * Returns an actor's steps after the given commit index, oldest first, or null if the actor does not exist.
   * `isTruncated` is true if some of the requested steps have already been discarded.
   */
  history(
    type: string,
    id: string,
    page: { readonly after: number; readonly limit: number },
    seen: number | null,
  ): Promise<(Page<HistoryEntry> & { readonly isTruncated: boolean }) | null>;
  /**
   * Lists the actors of a type, sorted by id in UTF-8 byte order. If `filter.beforeMs` is set, they are sorted by time
   * spent in their current state instead, longest first. If `filter.where` is set, the actors that match its first
   * condition are listed by id, and the caller must check the other conditions and `beforeMs`.
   * @param page `page.after` is the `position` of the last actor on the previous page
   * @throws HttpError 503 if an index that `filter.where` needs is still being built
   */
  list(type: string, filter: ActorFilter, page: ListOptions, seen: number | null): Promise<Page<FoundActor>>;
  /** Counts the matching actors, grouped by state, status and version. `filter.where` is ignored. */
  counts(
    type: string,
    filter: ActorFilter,
    seen: number | null,
  ): Promise<{ readonly groups: readonly CountGroup[]; readonly index: number }>;
  /**
   * Lists the events between actors that have not been delivered, sorted by id. The read is linearizable.
   * @param after the id of the last message on the previous page
   */
  messages(after: string | null, limit: number): Promise<Page<OutboxMessage>>;
  /**
   * Prepares a stream of one actor's steps. Each step has the same JSON format as the response to sending an event.
   * @param after the commit index after which the stream starts, or null to stream only future steps
   * @throws HttpError 410 if the steps after that index have been discarded
   */
  watch(type: string, id: string, after: number | null): Promise<PreparedStream>;
  /**
   * Listens to the progress events of the actor `type/id`. The listener first gets the recent ones, with
   * `isPast` set. Returns a function that removes the listener.
   */
  watchProgress(name: string, listener: (progress: ProgressEvent, isPast: boolean) => void): () => void;
  /** Returns the commit index of the actor's latest deletion after the index `after`, or 0 if there is none. */
  findDeletion(type: string, id: string, after: number): Promise<number>;
  /** Returns a random secret that all nodes share and no client knows. Valid only after a successful read or write. */
  secret(): string;
  /** Returns the time that actors see, in Unix milliseconds. Omitted if they use the host's wall clock. */
  readonly wallMs?: () => number;
};

/**
 * The outcome of an operation. `index` is the commit index at which it was applied or read, or null if there is none.
 */
export type StoreResponse = { readonly outcome: ClientOutcome; readonly index: number | null };

/** One page of results. `index` is the commit index at which the page was read. */
export type Page<T> = { readonly items: readonly T[]; readonly hasMore: boolean; readonly index: number };

/** The size limit of a page, in characters. Once it is exceeded, the remaining items go on the next page. */
export const PAGE_CHARACTERS = 4 * 1024 * 1024;

export type ListOptions = {
  readonly after: string | null;
  readonly limit: number;
  /** Whether to include each actor's stored row in the results. */
  readonly withRows: boolean;
};

/** A stream of the changes after `index`. It uses no resources until `open` is called. */
export type PreparedStream = {
  readonly index: number;
  open(sink: ChangeSink): void;
  /** Converts a commit index to the cursor from which a client resumes the stream. Default: the index itself. */
  readonly cursorOf?: (index: number) => string;
};

/** Receives the changes of a watch stream. If a method returns false, the stream pauses until the `drain` event. */
export type ChangeSink = {
  change(index: number, data: JsonText): boolean;
  /** Tells the client that it has received all changes up to `index` and can resume from there. */
  progress(index: number): boolean;
  /** Adds a listener. `drain` fires when the sink can accept more data; `close` fires when the client disconnects. */
  on(event: 'drain' | 'close', listener: () => void): unknown;
  /** Emits just before the client must reconnect with current credentials. The store then reports its `progress`. */
  readonly expiry?: Observable<void> | undefined;
  /**
   * Closes the stream after flushing buffered data. The client then reconnects. `destroy` also closes the stream, but
   * without flushing.
   */
  end(): unknown;
  destroy(): unknown;
  /** Reports an error to the client. Without this method, an error just ends the stream. */
  fail?(error: unknown): void;
  /** If set, a store may leave out each step that has the same state value and status as the one before it. */
  readonly needsOnlyStates?: boolean;
};

/**
 * A filter for listing or counting actors. An actor must match every field that is set. The filters that take a time
 * reach a store only as `beforeMs`.
 */
export type ActorFilter = FilterTexts & {
  /** Matches actors that entered their current state at or before this time, in Unix milliseconds. */
  readonly beforeMs?: number | undefined;
  /** One or more conditions on indexed fields. */
  readonly where?: readonly FieldCondition[] | undefined;
};

export type FoundActor = {
  readonly actor: ListItem;
  readonly position: string;
  /** The actor's stored row, or null unless `withRows` was requested. */
  readonly row: ActorRow | null;
};

export function describeSummary(
  { value, status, version, isRetrying }: ActorSummary,
  sinceMs: number,
): StateSummary {
  return {
    value: fromJson(value) as Json,
    status,
    version: version || null,
    since: sinceMs || null,
    ...(isRetrying && { retrying: true }),
  };
}

/** Reports whether an actor summary matches the filter. The filter's `beforeMs` and `where` are not checked here. */
export function matchesFilter(filter: ActorFilter, summary: ActorSummary): boolean {
  return FILTER_NAMES.every((name) => {
    const entry: Filter = FILTERS[name];
    const text = filter[name];
    return text === undefined || entry.takes === 'time' || entry.matches(summary, text);
  });
}

/**
 * Returns the first page of `all`. The page ends after `limit` items, or once it exceeds `PAGE_CHARACTERS` characters.
 */
export function takePage<T>(
  all: Iterable<T>,
  limit: number,
  lengthOf: (item: T) => number,
): Omit<Page<T>, 'index'> {
  const items: T[] = [];
  let characters = 0;
  for (const item of all) {
    if (items.length === limit || characters > PAGE_CHARACTERS) return { items, hasMore: true };
    items.push(item);
    characters += lengthOf(item);
  }
  return { items, hasMore: false };
}

/** How much of one actor's progress a node keeps, as `sizeOfProgress` counts it. That is about 20,000 short events. */
export const MAX_RECENT_PROGRESS = 5_000_000;

/** Estimates the memory of a progress event in bytes. */
export function sizeOfProgress({ name, event }: ProgressEvent): number {
  return 200 + name.length + event.length;
}
