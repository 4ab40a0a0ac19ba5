import {
  finalize,
  map,
  merge,
  type Observable,
  pairwise,
  repeat,
  Subject,
  type Subscription,
  startWith,
  takeUntil,
  tap,
} from 'rxjs';
import type { ChangeSink } from '../actors/actor-service.ts';
import { unlessDamaged } from '../replica/raft/state-items.ts';
import { type Timers, timerOf } from '../runtime/ports.ts';
import { ChangeHistory, type RecordedChange } from '../stores/raft/change-history.ts';
import type { NodeStatus, ServedNode } from '../stores/raft/served-node.ts';

/** Where the changes come from: the keys of a node, or its actors. */
export type ChangeSource = Pick<ServedNode, 'changes'> & {
  status(): Pick<NodeStatus, 'revision' | 'restoredAt' | 'leader'>;
  /** All changes of a key after an index, from the disk; null if they are not all known. */
  past(key: string, after: number): Iterable<RecordedChange> | null;
};

/** The keys of a node. Their earlier values are not stored, so their past is known only if nothing has happened. */
export function keySource(node: Pick<ServedNode, 'changes' | 'status' | 'get'>): ChangeSource {
  return {
    changes: node.changes,
    status: () => node.status(),
    past: (key, after) => ((node.get(key)?.index ?? Number.POSITIVE_INFINITY) <= after ? [] : null),
  };
}

/** The actors of a node. Their past is in their histories. */
export function actorSource(node: Pick<ServedNode, 'actors' | 'status'>): ChangeSource {
  const { actors } = node;
  return {
    changes: actors.changes,
    status: () => node.status(),
    past: (key, after) => actors.past(key, after),
  };
}

/** The changes that a client wants: those of one key, or of all keys that start with `prefix`. */
export type Watched = { readonly key: string } | { readonly prefix: string };

/** The part of an HTTP response that a stream uses. */
export type EventSink = {
  readonly destroyed: boolean;
  readonly writableEnded: boolean;
  /** Returns false when the writer should wait for `drain`. */
  write(text: string): boolean;
  on(event: 'drain' | 'close', listener: () => void): unknown;
  end(): unknown;
  destroy(): unknown;
};

type Options = {
  readonly timers: Timers;
  /** The memory for recent changes. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
  /** The text of an event. The name of the key is only given to clients that watch several. */
  readonly dataOf?: (change: RecordedChange, key: string | null) => string;
};

/** How long a browser waits before it reconnects. */
const RECONNECT_MS = 1000;

/** Writes changes as server-sent events. */
export function asEvents(response: EventSink): ChangeSink {
  let hasBegun = false;
  const write = (text: string) => response.destroyed || response.writableEnded || response.write(text);
  return {
    change: (index, data) => write(`id: ${index}\ndata: ${data}\n\n`),
    // An event without data is not shown to the application. It tells a browser from where to resume.
    progress(index) {
      const first = hasBegun ? ': keep-alive' : `retry: ${RECONNECT_MS}`;
      hasBegun = true;
      return write(`${first}\nid: ${index}\n\n`);
    },
    on: (event, listener) => response.on(event, listener),
    end: () => response.end(),
    destroy: () => response.destroy(),
  };
}

/**
 * Sends changes of keys to clients. A client that reads slowly gets the changes from the common
 * history when it is ready for more, so it needs no memory of its own. If the history no longer has its next change,
 * the connection is closed.
 */
export class ChangeStreams {
  readonly #node: ChangeSource;
  readonly #options: Options;
  readonly #history: ChangeHistory;
  /** Every change, for the streams that watch a prefix. */
  readonly #changes = new Subject<RecordedChange>();
  /** The changes of each watched key. A change costs nothing for the streams of other keys. */
  readonly #changesByKey = new Map<string, Subject<RecordedChange>>();
  readonly #keepAlives = new Subject<void>();
  /** Ends the streams that are open. */
  readonly #ends = new Subject<void>();
  readonly #subscription: Subscription;
  #size = 0;

  constructor(node: ChangeSource, options: Options) {
    this.#node = node;
    this.#options = options;
    this.#history = new ChangeHistory(node.status().revision, options.historyBytes);
    this.#subscription = node.changes.subscribe((change) => {
      if (change === null) return this.#restart();
      const recorded = this.#history.add(change);
      this.#changesByKey.get(change.key)?.next(recorded);
      this.#changes.next(recorded);
    });
    // A keep-alive shows the clients that their connections work, and finds those that are dead. A node that has had no
    // leader since the last one ends its streams, because other nodes may have changes that it does not get.
    const name = `keep ${options.dataOf === undefined ? 'keys' : 'actors'} alive`;
    const leadership = timerOf(options.timers, name, options.keepAliveMs).pipe(
      repeat(),
      map(() => node.status().leader !== null),
      startWith(true),
      pairwise(),
    );
    this.#subscription.add(
      leadership.subscribe(([before, now]) => (before || now ? this.#keepAlives : this.#ends).next()),
    );
  }

  /** The number of clients that watch. */
  get size(): number {
    return this.#size;
  }

  get isClosed(): boolean {
    return this.#subscription.closed;
  }

  /** Whether a client that has all changes up to `index` can get all later ones. */
  reachesBack(watched: Watched, index: number): boolean {
    return index >= this.#history.floor || this.#past(watched, index) !== null;
  }

  /**
   * Sends all changes after `index` until the client disconnects.
   * @param index one from which `reachesBack`
   */
  open(response: ChangeSink, watched: Watched, index: number): void {
    const stream = new ChangeStream(
      response,
      this.#history,
      watched,
      index,
      (after) => this.#past(watched, after),
      this.#options.dataOf ?? dataOfKey,
    );
    const closed = new Subject<void>();
    response.on('close', () => closed.next());
    this.#size += 1;
    merge(
      this.#changesOf(watched).pipe(tap((change) => stream.offer(change))),
      this.#keepAlives.pipe(tap(() => stream.keepAlive())),
      this.#ends.pipe(tap(() => stream.end())),
    )
      .pipe(takeUntil(closed))
      .subscribe({ complete: () => (this.#size -= 1) });
    stream.start();
  }

  /** Ends all streams, and opens no more. The clients can resume at another node. */
  close(): void {
    this.#subscription.unsubscribe();
    this.#ends.next();
  }

  #past(watched: Watched, after: number): Iterable<RecordedChange> | null {
    // The client may have seen writes that the backup lacks.
    const isLost = after < this.#node.status().restoredAt;
    return 'key' in watched && !isLost ? this.#node.past(watched.key, after) : null;
  }

  /** After a snapshot of the leader, the changes that it contains are unknown. */
  #restart(): void {
    this.#history.reset(this.#node.status().revision);
    this.#ends.next();
  }

  /** The changes that may concern a stream. */
  #changesOf(watched: Watched): Observable<RecordedChange> {
    if (!('key' in watched)) return this.#changes;
    const changes = this.#changesByKey.get(watched.key) ?? new Subject();
    this.#changesByKey.set(watched.key, changes);
    return changes.pipe(finalize(() => changes.observed || this.#changesByKey.delete(watched.key)));
  }
}

/** The event of a changed or deleted key. */
function dataOfKey({ value }: RecordedChange, key: string | null): string {
  const name = key === null ? '' : `"key":${JSON.stringify(key)},`;
  return `{${name}${value === null ? '"deleted":true' : `"value":${value}`}}`;
}

class ChangeStream {
  readonly #response: ChangeSink;
  readonly #history: ChangeHistory;
  readonly #watched: Watched;
  readonly #past: (after: number) => Iterable<RecordedChange> | null;
  readonly #dataOf: NonNullable<Options['dataOf']>;
  /** The client has every change up to this index, and if it is not behind, all later ones. */
  #index: number;
  /** The client must read before it gets more. */
  #isBehind = false;
  /** The client has read nothing since the last keep-alive. */
  #isStuck = false;

  constructor(
    response: ChangeSink,
    history: ChangeHistory,
    watched: Watched,
    index: number,
    past: (after: number) => Iterable<RecordedChange> | null,
    dataOf: NonNullable<Options['dataOf']>,
  ) {
    this.#past = past;
    this.#dataOf = dataOf;
    this.#response = response;
    this.#history = history;
    this.#watched = watched;
    this.#index = index;
  }

  start(): void {
    this.#response.on('drain', () => {
      this.#isBehind = false;
      this.#isStuck = false;
      unlessDamaged(() => this.#catchUp());
    });
    this.#isBehind = !this.#response.progress(this.#index);
    if (!this.#isBehind) this.#catchUp();
  }

  /** Takes a new change. */
  offer(change: RecordedChange): void {
    if (!this.#isBehind && change.index > this.#index && this.#isWatched(change.key)) this.#send(change);
  }

  keepAlive(): void {
    if (this.#isStuck) this.#response.destroy();
    if (this.#isBehind) {
      this.#isStuck = true;
      return;
    }
    // With this index, the client can resume later, even if its own keys have not changed for long.
    this.#index = Math.max(this.#index, this.#history.latest);
    this.#isBehind = !this.#response.progress(this.#index);
  }

  end(): void {
    // A client that does not read would never see the end.
    if (this.#isBehind) this.#response.destroy();
    else this.#response.end();
  }

  /** Sends changes from the history until there are no more, or the client must read first. */
  #catchUp(): void {
    // The past of one key costs less than a walk through the changes of all keys, for each of a client's many actors.
    const past = this.#index < this.#history.latest ? this.#past(this.#index) : null;
    if (past === null && this.#index < this.#history.floor) return void this.#response.destroy();
    if (past !== null) {
      for (const change of past) {
        this.#send(change);
        if (this.#isBehind) return;
      }
      this.#index = Math.max(this.#index, this.#history.latest);
    }
    for (const change of this.#history.after(this.#index)) {
      if (this.#isWatched(change.key)) this.#send(change);
      else this.#index = change.index;
      if (this.#isBehind) return;
    }
  }

  #isWatched(key: string): boolean {
    return 'key' in this.#watched ? key === this.#watched.key : key.startsWith(this.#watched.prefix);
  }

  #send(change: RecordedChange): void {
    this.#index = change.index;
    const data = this.#dataOf(change, 'key' in this.#watched ? null : change.key);
    this.#isBehind = !this.#response.change(change.index, data);
  }
}
