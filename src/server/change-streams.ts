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
  /** Reads from disk all changes of a key after an index; null if some of them are no longer stored. */
  past(key: string, after: number): Iterable<RecordedChange> | null;
};

/** The change source for keys. Old values are not stored, so `past` succeeds only if the key has not changed. */
export function keySource(node: Pick<ServedNode, 'changes' | 'status' | 'get'>): ChangeSource {
  return {
    changes: node.changes,
    status: () => node.status(),
    past: (key, after) => ((node.get(key)?.index ?? Number.POSITIVE_INFINITY) <= after ? [] : null),
  };
}

/** The change source for actors. `past` reads the actor's stored history. */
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
  /** The memory limit for the buffer of recent changes. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
  /** Formats the data of an event. `key` is null for a client that watches a single key. */
  readonly formatData?: (change: RecordedChange, key: string | null) => string;
};

/** How long a browser waits before it reconnects. */
const RECONNECT_MS = 1000;

/** Writes changes as server-sent events. */
export function asEvents(response: EventSink): ChangeSink {
  let hasBegun = false;
  const write = (text: string) => response.destroyed || response.writableEnded || response.write(text);
  return {
    change: (index, data) => write(`id: ${index}\ndata: ${data}\n\n`),
    // Browsers do not dispatch an event without data, but they remember its id and resume from there.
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
 * Streams changes of keys to clients. A slow client has no buffer of its own: when it is ready again, it catches up
 * from the shared `ChangeHistory`. If the history has already dropped its next change, its connection is closed.
 */
export class ChangeStreams {
  readonly #node: ChangeSource;
  readonly #options: Options;
  readonly #history: ChangeHistory;
  /** Every change, for the streams that watch a prefix. */
  readonly #changes = new Subject<RecordedChange>();
  /** The changes of each watched key, so that a change does not visit the streams of other keys. */
  readonly #changesByKey = new Map<string, Subject<RecordedChange>>();
  readonly #keepAlives = new Subject<void>();
  /** Emits to end all open streams. */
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
    // Keep-alives let both sides detect dead connections. If this node has no leader at two keep-alives in a row, it
    // ends its streams, because it may be missing changes that other nodes have.
    const name = `keep ${options.formatData === undefined ? 'keys' : 'actors'} alive`;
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

  /** The number of open streams. */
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
   * @param index an index for which `reachesBack` is true
   */
  open(response: ChangeSink, watched: Watched, index: number): void {
    const stream = new ChangeStream(
      response,
      this.#history,
      watched,
      index,
      (after) => this.#past(watched, after),
      this.#options.formatData ?? formatKeyChange,
    );
    const closed = new Subject<void>();
    response.on('close', () => closed.next());
    this.#size += 1;
    merge(
      this.#observeChanges(watched).pipe(tap((change) => stream.offer(change))),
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
    // An index from before a restore cannot be resumed: the client may have seen writes that the backup lacks.
    const isLost = after < this.#node.status().restoredAt;
    return 'key' in watched && !isLost ? this.#node.past(watched.key, after) : null;
  }

  /** Ends all streams after a snapshot has replaced the state, because the changes within it are unknown. */
  #restart(): void {
    this.#history.reset(this.#node.status().revision);
    this.#ends.next();
  }

  /** The changes of the watched key. For a prefix these are all changes, and the stream filters them. */
  #observeChanges(watched: Watched): Observable<RecordedChange> {
    if (!('key' in watched)) return this.#changes;
    const changes = this.#changesByKey.get(watched.key) ?? new Subject();
    this.#changesByKey.set(watched.key, changes);
    return changes.pipe(finalize(() => changes.observed || this.#changesByKey.delete(watched.key)));
  }
}

/** The event of a changed or deleted key. */
function formatKeyChange({ value }: RecordedChange, key: string | null): string {
  const name = key === null ? '' : `"key":${JSON.stringify(key)},`;
  return `{${name}${value === null ? '"deleted":true' : `"value":${value}`}}`;
}

class ChangeStream {
  readonly #response: ChangeSink;
  readonly #history: ChangeHistory;
  readonly #watched: Watched;
  readonly #past: (after: number) => Iterable<RecordedChange> | null;
  readonly #formatData: NonNullable<Options['formatData']>;
  /** All watched changes up to this index have been sent to the client. */
  #index: number;
  /** The response buffer is full, so the stream waits for `drain`. */
  #isBehind = false;
  /** The client has read nothing since the last keep-alive. */
  #isStuck = false;

  constructor(
    response: ChangeSink,
    history: ChangeHistory,
    watched: Watched,
    index: number,
    past: (after: number) => Iterable<RecordedChange> | null,
    formatData: NonNullable<Options['formatData']>,
  ) {
    this.#past = past;
    this.#formatData = formatData;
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

  /** Sends a new change, unless the stream is waiting for `drain` or does not watch its key. */
  offer(change: RecordedChange): void {
    if (!this.#isBehind && change.index > this.#index && this.#isWatched(change.key)) this.#send(change);
  }

  keepAlive(): void {
    if (this.#isStuck) this.#response.destroy();
    if (this.#isBehind) {
      this.#isStuck = true;
      return;
    }
    // Advance the client's index, so that it can resume later even if its own keys rarely change.
    this.#index = Math.max(this.#index, this.#history.latest);
    this.#isBehind = !this.#response.progress(this.#index);
  }

  end(): void {
    // A graceful end would wait forever for a client that does not read.
    if (this.#isBehind) this.#response.destroy();
    else this.#response.end();
  }

  /** Sends missed changes until the client is up to date, or the response buffer is full. */
  #catchUp(): void {
    // Prefer the key's own stored changes. Scanning the shared history for each of many watched actors costs more.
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
    const data = this.#formatData(change, 'key' in this.#watched ? null : change.key);
    this.#isBehind = !this.#response.change(change.index, data);
  }
}
