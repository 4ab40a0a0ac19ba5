import {
  EMPTY,
  finalize,
  map,
  merge,
  mergeWith,
  type Observable,
  pairwise,
  repeat,
  Subject,
  type Subscription,
  startWith,
  takeUntil,
  tap,
} from 'rxjs';
import type { JsonText } from '../../../machines/util/index.ts';
import { unlessCorrupt } from '../../core/replica/raft/index.ts';
import { type Timers, timerOf } from '../../core/runtime/index.ts';
import type { ChangeSink } from '../actors/actor-service.ts';
import { ChangeHistory, type RecordedChange } from '../stores/raft/change-history.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import type { ActorSummary } from '../wire/actor-changes.ts';
import { isSameSummary } from '../wire/stored-actors.ts';

type ChangeSource = Pick<ServedNode, 'actors' | 'status' | 'interruptions'>;

/** The part of an HTTP response that a stream uses. It disconnects a client that stops reading. */
export type EventSink = Pick<ChangeSink, 'expiry'> & {
  readonly destroyed: boolean;
  /** Returns false when the writer should wait for `drain`, which never comes after the end. */
  write(text: string): boolean;
  on(event: 'drain' | 'close', listener: () => void): unknown;
  end(): unknown;
  destroy(): unknown;
};

export type StreamOptions = {
  readonly timers: Timers;
  /** The size of the in-memory buffer of recent changes, from which slow or reconnecting clients catch up. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
};

/** How long a browser waits before it reconnects. */
const RECONNECT_MS = 1000;

/** Adapts an HTTP response to write changes as server-sent events. `cursorOf` converts a log index to an event id. */
export function asEvents(response: EventSink, cursorOf: (index: number) => string = String): ChangeSink {
  let hasBegun = false;
  const write = (text: string) => response.write(text);
  return {
    change: (index, data) => write(`id: ${cursorOf(index)}\ndata: ${data}\n\n`),
    // Browsers do not dispatch an event without data, but they remember its id and resume from there.
    progress(index) {
      const first = hasBegun ? ': keep-alive' : `retry: ${RECONNECT_MS}`;
      hasBegun = true;
      return write(`${first}\nid: ${cursorOf(index)}\n\n`);
    },
    on: (event, listener) => response.on(event, listener),
    expiry: response.expiry,
    end: () => response.end(),
    destroy: () => response.destroy(),
  };
}

/**
 * Emits at each interval whether the node is in contact with its cluster. It is not if it has known no leader twice in a
 * row. An interruption emits false at once. The node's streams should then end, because they may be missing changes.
 */
export function observeContact(
  node: Pick<ServedNode, 'status' | 'interruptions'>,
  timers: Timers,
  name: string,
  intervalMs: number,
): Observable<boolean> {
  return timerOf(timers, name, intervalMs).pipe(
    repeat(),
    map(() => node.status().leader !== null),
    startWith(true),
    pairwise(),
    map(([before, now]) => before || now),
    mergeWith(node.interruptions.pipe(map(() => false))),
  );
}

/**
 * Streams the changes of actors. Changes are not queued per client: once a slow client can receive again, it
 * catches up from the shared `ChangeHistory` buffer. If the changes it needs are gone by then, it is disconnected.
 */
export class ChangeStreams {
  readonly #node: ChangeSource;
  readonly #history: ChangeHistory;
  /**
   * Maps each watched key to a subject that emits its changes, so that a change reaches only the streams for its key.
   */
  readonly #changesByKey = new Map<string, Subject<NewChange>>();
  readonly #keepAlives = new Subject<void>();
  /** Emits to end all open streams. */
  readonly #ends = new Subject<void>();
  readonly #subscription: Subscription;
  #size = 0;

  constructor(node: ChangeSource, options: StreamOptions) {
    this.#node = node;
    this.#history = new ChangeHistory(node.status().revision, options.historyBytes);
    this.#subscription = node.actors.changes.subscribe((change) => {
      if (change === null) return this.#restart();
      const entry = this.#history.add(change);
      this.#changesByKey.get(change.key)?.next(shareChange(entry, change.summary));
    });
    // Keep-alives let both sides detect dead connections.
    const contact = observeContact(node, options.timers, 'keep actors alive', options.keepAliveMs);
    this.#subscription.add(
      contact.subscribe((hasContact) => (hasContact ? this.#keepAlives : this.#ends).next()),
    );
  }

  /** The number of open streams. */
  get size(): number {
    return this.#size;
  }

  get isClosed(): boolean {
    return this.#subscription.closed;
  }

  /** Whether all changes after `index` are still available, so that a stream can resume from there. */
  reachesBack(key: string, index: number): boolean {
    return index >= this.#history.floor || this.#past(key, index) !== null;
  }

  /** Yields the changes to `key` after `index` that are still in the in-memory buffer. */
  *recent(key: string, index: number): Generator<RecordedChange, void> {
    for (const change of this.#history.after(index)) if (change.key === key) yield change;
  }

  /**
   * Sends all changes after `index` until the client disconnects.
   * @param index an index for which `reachesBack` is true
   */
  open(response: ChangeSink, key: string, index: number): void {
    const stream = new ChangeStream(response, this.#history, key, index, (after) => this.#past(key, after));
    const closed = new Subject<void>();
    response.on('close', () => closed.next());
    this.#size += 1;
    merge(
      this.#observeChanges(key).pipe(tap((change) => stream.offer(change))),
      merge(this.#keepAlives, response.expiry ?? EMPTY).pipe(tap(() => stream.keepAlive())),
      this.#ends.pipe(tap(() => response.end())),
    )
      .pipe(takeUntil(closed))
      .subscribe({ complete: () => (this.#size -= 1) });
    stream.start();
  }

  /** Ends all streams, and rejects new ones. Clients can resume on another node. */
  close(): void {
    this.#subscription.unsubscribe();
    this.#ends.next();
  }

  #past(key: string, after: number): Iterable<RecordedChange> | null {
    // A stream cannot resume from an index that precedes the last restore from a backup, because its client may have
    // seen writes that the backup lacks.
    const isLost = after < this.#node.status().restoredAt;
    return isLost ? null : this.#node.actors.past(key, after);
  }

  /**
   * Ends all streams after a Raft snapshot is installed, because a snapshot does not contain the individual changes.
   */
  #restart(): void {
    this.#history.reset(this.#node.status().revision);
    this.#ends.next();
  }

  #observeChanges(key: string): Observable<NewChange> {
    const changes = this.#changesByKey.getOrInsertComputed(key, () => new Subject());
    return changes.pipe(finalize(() => changes.observed || this.#changesByKey.delete(key)));
  }
}

/** A change that has just been committed. A deletion has no summary. */
type NewChange = RecordedChange & { readonly summary: ActorSummary | undefined };

/** Each read of an entry's value may build it again. The result builds it once for all streams, and only on demand. */
function shareChange(entry: RecordedChange, summary: NewChange['summary']): NewChange {
  let value: JsonText | undefined;
  return {
    index: entry.index,
    key: entry.key,
    summary,
    get value() {
      value ??= entry.value;
      return value;
    },
  };
}

class ChangeStream {
  readonly #response: ChangeSink;
  readonly #history: ChangeHistory;
  readonly #key: string;
  readonly #past: (after: number) => Iterable<RecordedChange> | null;
  /** All watched changes up to this index have been sent to the client. */
  #index: number;
  /** True while the response buffer is full and the stream is waiting for `drain`. */
  #isBehind = false;
  /** The summary of the latest change that was sent, if it is known. */
  #summary: NewChange['summary'];

  constructor(
    response: ChangeSink,
    history: ChangeHistory,
    key: string,
    index: number,
    past: (after: number) => Iterable<RecordedChange> | null,
  ) {
    this.#past = past;
    this.#response = response;
    this.#history = history;
    this.#key = key;
    this.#index = index;
  }

  start(): void {
    this.#response.on('drain', () => {
      this.#isBehind = false;
      unlessCorrupt(() => this.#catchUp());
    });
    this.#isBehind = !this.#response.progress(this.#index);
    if (!this.#isBehind) this.#catchUp();
  }

  /** Sends a new change, unless the stream is waiting for `drain`. */
  offer(change: NewChange): void {
    const { index, summary } = change;
    if (this.#isBehind || index <= this.#index) return;
    const keepsState = summary !== undefined && isSameSummary(this.#summary, summary);
    if (keepsState && this.#response.needsOnlyStates) this.#index = index;
    else this.#send(change, summary);
  }

  keepAlive(): void {
    if (this.#isBehind) return;
    // Report the latest index, so that a client whose keys rarely change still has a recent index to resume from.
    this.#index = Math.max(this.#index, this.#history.latest);
    this.#isBehind = !this.#response.progress(this.#index);
  }

  /** Sends missed changes until the client is up to date, or the response buffer is full. */
  #catchUp(): void {
    // Prefer reading the key's changes from disk. With many watched actors, that is cheaper than scanning the in-memory
    // buffer of all recent changes once per actor.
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
      if (change.key === this.#key) this.#send(change);
      else this.#index = change.index;
      if (this.#isBehind) return;
    }
  }

  #send(change: RecordedChange, summary?: ActorSummary): void {
    this.#index = change.index;
    this.#summary = summary;
    this.#isBehind = !this.#response.change(change.index, change.value);
  }
}
