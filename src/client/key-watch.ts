import {
  catchError,
  concat,
  defer,
  firstValueFrom,
  ignoreElements,
  map,
  mergeMap,
  type Observable,
  repeat,
  timer,
} from 'rxjs';
import { fromJson } from '../../machines/util/parse-json.ts';
import { abortable } from '../core/util/abort.ts';
import type { ClientConnection } from './connection.ts';
import { type Entry, getEntry, keyPathOf, listEntries, type Target, textOf } from './reads.ts';
import { RequestFailed } from './request-failed.ts';
import { follow } from './stream.ts';
import type { Demand } from './watch.ts';

/** An initial value or a change. A deleted key has the value `undefined`. */
export type WatchEntry<T> = Entry<T | undefined> & {
  /** Pass this as `since` to resume watching the same target right after this entry. */
  readonly cursor: string;
};

/** Marks the end of the initial values: the entries so far are the complete state at `index`. */
export type Synced = { readonly synced: true; readonly index: number; readonly cursor: string };

export type KeyWatchOptions = {
  /** Cancels the watch. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Resumes after the entry with this `cursor`. You can also pass the index of a read or write, to get all later
   * changes.
   */
  readonly since?: string | number | undefined;
};

/** A cursor is `INDEX`, `INDEX:KEY` among the initial values at that index, or `INDEX+COUNT` within the next transaction. */
export const CURSOR = /^(\d+)(?::(.+)|\+(\d+))?$/s;
const RELIST_PAUSE_MS = 200;

/** One subscription to a key or a prefix. */
export class KeyWatch<T> {
  readonly #connection: ClientConnection;
  readonly #target: Target;
  readonly #demand: Demand;
  /** The index after which the changes begin. */
  #index = 0;
  /** The cursor of the latest entry; null before the first. */
  #cursor: string | null = null;
  /** The keys that exist as far as the subscriber knows, with their indexes. */
  readonly #shown = new Map<string, number>();

  constructor(connection: ClientConnection, target: Target, demand: Demand) {
    this.#connection = connection;
    this.#target = target;
    this.#demand = demand;
  }

  /** The present state and then its changes. After a gap it lists again, and shows what differs. */
  mirror(): Observable<WatchEntry<T> | Synced> {
    const initial = abortable((signal) =>
      this.#cursor === null ? this.#list(signal) : this.#listAgain(this.#cursor, signal),
    );
    return concat(initial, this.#follow(0)).pipe(
      map((event) => this.#remember(event)),
      catchError((error) => {
        if (this.#cursor === null || !canListAgain(error)) throw error;
        return timer(RELIST_PAUSE_MS).pipe(ignoreElements());
      }),
      repeat(),
    );
  }

  /** What follows a cursor. A gap is an error here, because the keys that the subscriber knows are unknown. */
  resume(since: string | number): Observable<WatchEntry<T> | Synced> {
    const [, index, after, skipped = 0] = CURSOR.exec(String(since)) ?? [];
    this.#index = Number(index);
    if (after === undefined) return concat([this.#markSynced(String(since))], this.#follow(Number(skipped)));
    return concat(
      abortable((signal) => this.#list(signal, after)),
      this.#follow(0),
    );
  }

  #remember(event: WatchEntry<T> | Synced): WatchEntry<T> | Synced {
    this.#cursor = event.cursor;
    if ('synced' in event) return event;
    if (event.value === undefined) this.#shown.delete(event.key);
    else this.#shown.set(event.key, event.index);
    return event;
  }

  #markSynced(cursor = String(this.#index)): Synced {
    return { synced: true, index: this.#index, cursor };
  }

  /** @param after continues the list at `#index` after this key */
  async *#list(signal: AbortSignal, after?: string): AsyncGenerator<WatchEntry<T> | Synced, void> {
    const options = { signal, consistency: 'linearizable', lane: 'streams' } as const;
    if (typeof this.#target === 'string') {
      const { entry, index } = await getEntry<T>(this.#connection, this.#target, options);
      this.#index = index;
      yield { ...entry, cursor: String(index) };
    } else {
      const at = after === undefined ? undefined : this.#index;
      for await (const { items, index } of listEntries<T>(
        this.#connection,
        { ...this.#target, ...options, after },
        at,
      )) {
        this.#index = index;
        for (const entry of items) yield { ...entry, cursor: `${index}:${entry.key}` };
        await firstValueFrom(this.#demand);
      }
    }
    yield this.#markSynced();
  }

  /** The entries keep the cursor from before the gap: a watch that continued among them would miss deletions. */
  async *#listAgain(cursor: string, signal: AbortSignal): AsyncGenerator<WatchEntry<T> | Synced, void> {
    const gone = new Set(this.#shown.keys());
    for await (const event of this.#list(signal)) {
      if ('synced' in event || event.value === undefined) continue;
      gone.delete(event.key);
      if (this.#shown.get(event.key) !== event.index) yield { ...event, cursor };
    }
    for (const key of gone) yield { key, value: undefined, index: this.#index, cursor };
    yield this.#markSynced();
  }

  /** @param skipped how many changes of the first revision the subscriber has already */
  #follow(skipped: number): Observable<WatchEntry<T>> {
    const target = this.#target;
    const [key, path] =
      typeof target === 'string' ? [target, keyPathOf(target)] : [target.prefix, `/kv${textOf(target)}`];
    const request = { type: 'watch', key, method: 'GET', path } as const;
    return defer(() => follow(this.#connection, request, this.#index, this.#demand)).pipe(
      mergeMap(({ index, data }, revisions) => {
        this.#connection.saw(index);
        const entries = data.map((text, position) => {
          const change = fromJson(text) as { readonly key?: string; readonly value?: T };
          const cursor = position === data.length - 1 ? String(index) : `${index - 1}+${position + 1}`;
          return { key: change.key ?? key, value: change.value, index, cursor };
        });
        return revisions === 0 ? entries.slice(skipped) : entries;
      }),
    );
  }
}

/** Only a refusal ends a watch that has begun. A new one would not know which keys the subscriber has. */
function canListAgain(error: unknown): boolean {
  return error instanceof RequestFailed && (error.status === 410 || error.isTransient);
}
