import type { ActorRow, ActorSummary } from '../../machines/durable/changes.ts';
import type { Json } from '../../machines/json.ts';
import type { ActorOperation, ActorView, ClientOutcome } from '../../machines/operations.ts';
import type { HistoryEntry } from '../protocol/stored-actors.ts';
import type { ActorTypes } from './actor-types.ts';
import { isActiveIn } from './migration.ts';
import type { Deploy } from './ports.ts';

/**
 * The actors of a cluster, as the HTTP interface sees them. The Raft store and PostgreSQL both implement it.
 *
 * Each read takes `seen`, an index that the client has seen. The answer is at least as new as that index. With null,
 * the read is linearizable. All methods but `request` and `read` reject with an `HttpError` when the store cannot
 * answer.
 */
export type ActorService = {
  readonly types: ActorTypes;
  /** Whether another node runs a type that this one lacks. */
  hasElsewhere?(type: string): Promise<boolean>;
  /** @see OwnerHost.deploy */
  readonly deploy?: Deploy;
  /** Carries out a change at the owner of the actor. Resolves with its outcome or an error, and never rejects. */
  request(op: ActorOperation, bytes: number): Promise<Answer>;
  /** Resolves with `look_ok` or an error. A watch of this actor can begin at the index of the answer. */
  read(type: string, id: string, seen: number | null): Promise<Answer>;
  /**
   * The steps of an actor after an index, oldest first; null if the actor does not exist. `isTruncated` is true if the
   * history has dropped some of the requested steps.
   */
  history(
    type: string,
    id: string,
    page: { readonly after: number; readonly limit: number },
    seen: number | null,
  ): Promise<(Page<HistoryEntry> & { readonly isTruncated: boolean }) | null>;
  /**
   * Lists the actors of a type, sorted by the UTF-8 bytes of their ids. With `beforeMs`, the actors that have been in
   * their state longest come first.
   * @param page `after` is the `position` of the last actor of the previous page
   */
  list(type: string, filter: ActorFilter, page: ListOptions, seen: number | null): Promise<Page<FoundActor>>;
  /** The number of actors for each state value, status and version. */
  counts(
    type: string,
    filter: ActorFilter,
    seen: number | null,
  ): Promise<{ readonly groups: readonly ActorCount[]; readonly index: number }>;
  /**
   * Prepares a stream of the steps of one actor. The stream carries each step as the JSON of an answer to an event.
   * @param after the index after which it begins; null for now
   * @throws HttpError 410 when the steps after that index are no longer known
   */
  watch(type: string, id: string, after: number | null): Promise<PreparedStream>;
};

/** The outcome of an operation, and the index at which it was applied or read; null without one. */
export type Answer = { readonly outcome: ClientOutcome; readonly index: number | null };

/** A page of items, whether more pages follow, and the index at which the items were read. */
export type Page<T> = { readonly items: readonly T[]; readonly hasMore: boolean; readonly index: number };

/** A page ends early when its items have more characters than this. */
export const PAGE_CHARACTERS = 4 * 1024 * 1024;

export type ListOptions = {
  readonly after: string | null;
  readonly limit: number;
  /** Each actor comes with its `row`. */
  readonly withRows: boolean;
};

/** A stream that begins after `index`. It uses no resources until `open` is called. */
export type PreparedStream = { readonly index: number; open(sink: ChangeSink): void };

/** Takes the changes of a stream. After a call that returns false, the stream waits for `drain`. */
export type ChangeSink = {
  change(index: number, data: string): boolean;
  /** The client has all changes up to this index, and can resume from it. */
  progress(index: number): boolean;
  /** `drain`: the sink can take more changes. `close`: the client has gone, so the stream must stop. */
  on(event: 'drain' | 'close', listener: () => void): unknown;
  /**
   * Ends the stream, so that the client resumes it. `end` waits until the client has read everything; `destroy` does
   * not.
   */
  end(): unknown;
  destroy(): unknown;
};

/** Selects actors of a type. All given conditions must hold. */
export type ActorFilter = {
  /** An active state, such as `paid` or `shipping.packed`. */
  readonly state?: string | undefined;
  readonly status?: string | undefined;
  /** Empty for actors without a version. */
  readonly version?: string | undefined;
  /** Selects the actors that entered their state value at this time or before, in milliseconds since 1970. */
  readonly beforeMs?: number | undefined;
};

/** What lists and counts show of a stored actor. `since` is in milliseconds since 1970; null if it is not known. */
type Summary = {
  readonly value: Json;
  readonly status: ActorView['status'];
  readonly version: string | null;
  readonly since: number | null;
};

export type ListedActor = Summary & { readonly id: string; readonly index: number };
export type FoundActor = {
  readonly actor: ListedActor;
  readonly position: string;
  /** Null unless the list was read with `withRows`. */
  readonly row: ActorRow | null;
};
/** A group of actors. `since` tells when the actor that has been in this state longest entered it. */
export type ActorCount = Summary & { readonly count: number };

export function describeSummary({ value, status, version }: ActorSummary, sinceMs: number): Summary {
  return { value: JSON.parse(value), status, version: version || null, since: sinceMs || null };
}

/** Whether the actors with this summary match a filter, apart from its `beforeMs`. */
export function matchesFilter({ state, status, version }: ActorFilter, summary: ActorSummary): boolean {
  return (
    summary.status === (status ?? summary.status) &&
    summary.version === (version ?? summary.version) &&
    (state === undefined || isActiveIn(JSON.parse(summary.value), state.split('.')))
  );
}

/** Takes one page from a sequence: at most `limit` items, and about `PAGE_CHARACTERS` characters. */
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
