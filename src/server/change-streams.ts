import type { Timers } from '../runtime/ports.ts';
import { ChangeHistory, type RecordedChange } from './change-history.ts';
import type { NodeStatus, ServedNode } from './served-node.ts';

/** Where the changes come from: the keys of a node, or its actors. */
export type ChangeSource = Pick<ServedNode, 'changes'> & {
  status(): Pick<NodeStatus, 'appliedIndex' | 'leader'>;
  /** The latest state of a key; null if it does not exist. */
  get(key: string): { readonly index: number } | null;
};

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

/**
 * Sends changes of keys to clients, as server-sent events. A client that reads slowly gets the changes from the common
 * history when it is ready for more, so it needs no memory of its own. If the history no longer has its next change,
 * the connection is closed.
 */
export class ChangeStreams {
  readonly #node: ChangeSource;
  readonly #options: Options;
  readonly #history: ChangeHistory;
  readonly #byKey = new Map<string, Set<ChangeStream>>();
  readonly #byPrefix = new Set<ChangeStream>();
  readonly #subscription: { unsubscribe(): void };
  #size = 0;
  #hasLeader = true;
  #isClosed = false;
  readonly #timer: string;

  constructor(node: ChangeSource, options: Options) {
    this.#node = node;
    this.#timer = `keep ${options.dataOf === undefined ? 'keys' : 'actors'} alive`;
    this.#options = options;
    this.#history = new ChangeHistory(node.status().appliedIndex, options.historyBytes);
    this.#subscription = node.changes.subscribe((change) => {
      if (change === null) return this.#restart();
      const recorded = this.#history.add(change);
      for (const stream of this.#byKey.get(change.key) ?? []) stream.offer(recorded);
      for (const stream of this.#byPrefix) stream.offer(recorded);
    });
    this.#keepAlive();
  }

  /** The number of clients that watch. */
  get size(): number {
    return this.#size;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether a client that has all changes up to `index` can get all later ones. */
  reachesBack(watched: Watched, index: number): boolean {
    if (index >= this.#history.floor) return true;
    // Without a later write, there was no later change.
    const item = 'key' in watched ? this.#node.get(watched.key) : null;
    return item !== null && item.index <= index;
  }

  /**
   * Sends all changes after `index` until the client disconnects.
   * @param index one from which `reachesBack`
   */
  open(response: EventSink, watched: Watched, index: number): void {
    const stream = new ChangeStream(
      response,
      this.#history,
      watched,
      Math.max(index, this.#history.floor),
      this.#options.dataOf ?? dataOfKey,
    );
    const streams = 'key' in watched ? (this.#byKey.get(watched.key) ?? new Set()) : this.#byPrefix;
    if ('key' in watched) this.#byKey.set(watched.key, streams);
    streams.add(stream);
    this.#size += 1;
    response.on('close', () => {
      if (streams.delete(stream)) this.#size -= 1;
      if ('key' in watched && streams.size === 0 && this.#byKey.get(watched.key) === streams) {
        this.#byKey.delete(watched.key);
      }
    });
    stream.start();
  }

  /** Ends all streams, and opens no more. The clients can resume at another node. */
  close(): void {
    this.#isClosed = true;
    this.#subscription.unsubscribe();
    this.#options.timers.clear(this.#timer);
    for (const stream of this.#all()) stream.end();
  }

  /** After a snapshot of the leader, the changes that it contains are unknown. */
  #restart(): void {
    this.#history.reset(this.#node.status().appliedIndex);
    for (const stream of this.#all()) stream.end();
  }

  /**
   * Shows the clients that their connections work, and finds those that are dead. A node that has had no leader since
   * the last time ends its streams, because other nodes may have changes that it does not get.
   */
  #keepAlive(): void {
    this.#options.timers.set(this.#timer, this.#options.keepAliveMs, () => {
      const hadLeader = this.#hasLeader;
      this.#hasLeader = this.#node.status().leader !== null;
      for (const stream of this.#all()) {
        if (hadLeader || this.#hasLeader) stream.keepAlive();
        else stream.end();
      }
      this.#keepAlive();
    });
  }

  #all(): ChangeStream[] {
    return [...this.#byPrefix, ...[...this.#byKey.values()].flatMap((streams) => [...streams])];
  }
}

/** The event of a changed or deleted key. */
function dataOfKey({ value }: RecordedChange, key: string | null): string {
  const name = key === null ? '' : `"key":${JSON.stringify(key)},`;
  return `{${name}${value === null ? '"deleted":true' : `"value":${value}`}}`;
}

class ChangeStream {
  readonly #response: EventSink;
  readonly #history: ChangeHistory;
  readonly #watched: Watched;
  readonly #dataOf: NonNullable<Options['dataOf']>;
  /** The client has every change up to this index, and if it is not behind, all later ones. */
  #index: number;
  /** The client must read before it gets more. */
  #isBehind = false;
  /** The client has read nothing since the last keep-alive. */
  #isStuck = false;

  constructor(
    response: EventSink,
    history: ChangeHistory,
    watched: Watched,
    index: number,
    dataOf: NonNullable<Options['dataOf']>,
  ) {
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
      this.#catchUp();
    });
    // An event without data is not shown to the application. It tells a browser from where to resume.
    this.#write(`retry: ${RECONNECT_MS}\nid: ${this.#index}\n\n`);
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
    this.#write(`: keep-alive\nid: ${this.#index}\n\n`);
  }

  end(): void {
    // A client that does not read would never see the end.
    if (this.#isBehind) this.#response.destroy();
    else this.#response.end();
  }

  /** Sends changes from the history until there are no more, or the client must read first. */
  #catchUp(): void {
    if (this.#index < this.#history.floor) {
      this.#response.destroy();
      return;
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
    this.#write(`id: ${change.index}\ndata: ${data}\n\n`);
  }

  #write(text: string): void {
    if (this.#response.destroyed || this.#response.writableEnded) return;
    this.#isBehind = !this.#response.write(text);
  }
}
