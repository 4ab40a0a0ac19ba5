import { catchError, concatMap, defer, EMPTY, NEVER, Observable, repeat, type Subscription, tap } from 'rxjs';
import type { Json } from '../../machines/util/json.ts';
import { fromJson } from '../../machines/util/parse-json.ts';
import type { ClientConnection } from './connection.ts';
import { type ClusterNode, Nodes } from './nodes.ts';
import { after, nowMs } from './platform.ts';
import type { ClusterRequest } from './request.ts';
import { RequestFailed } from './request-failed.ts';
import { refusal } from './responses.ts';
import { eventsFrom, failureOf, RenewalGrace } from './stream.ts';
import { AT_ONCE } from './watch.ts';
import type { ProgressMark } from './wire/progress.ts';
import { RICH_JSON, revive } from './wire/rich-json.ts';
import { DELTA_JSON, type DeltaBase, expandSnapshot } from './wire/snapshot-deltas.ts';

/** An actor that a client follows. Each has its own cursor, because a store may count the indexes of each actor apart. */
export type Followed = {
  readonly type: string;
  readonly id: string;
  /** The index after which its snapshots begin, or the cursor that a node has given for that index. */
  readonly since: number | string;
  /** Comes from the read before the stream, and lets its first snapshot be a delta. */
  readonly base?: DeltaBase | undefined;
  /** Whether the progress events begin with the earlier ones of the attempts that are running. */
  readonly replay?: boolean | undefined;
  /** Called with each event that an invocation emits. */
  readonly onProgress?: ((event: never, mark: ProgressMark) => void) | undefined;
  /** Called with an index up to which no snapshot will come, because steps are hidden or no longer stored. */
  readonly onReached?: ((index: number) => void) | undefined;
  /** Called when the connection is made, and when it is lost. */
  readonly onConnection?: ((isConnected: boolean) => void) | undefined;
};

export type Listeners = Pick<Followed, 'onConnection' | 'onProgress' | 'onReached'>;

type Watcher = Pick<Followed, 'type' | 'id' | 'replay' | keyof Listeners> & {
  base?: Followed['base'];
  /** The serial of its last progress event, or 0. A new connection continues after that. */
  serial: number;
  since: Followed['since'];
  /** How many nodes in a row no longer had its snapshots. */
  misses: number;
  readonly grace: RenewalGrace;
  next(snapshot: Json): void;
  error(error: RequestFailed): void;
};

/** An event of `POST /actors`: a snapshot's cursor, a progress event or a refusal for the actor at this place of the request. */
type Line = { readonly actor: number } & (
  | { readonly cursor?: string }
  | { readonly serial: number; readonly mark: ProgressMark; readonly event: Json }
  | { readonly status: number; readonly error: Json }
);

export const ACCEPTED_STREAM = `text/event-stream, ${RICH_JSON}, ${DELTA_JSON}`;

/** Nodes take so many actors in one request. Further ones get another connection. */
const MAX_ACTORS = 1000;
/**
 * A new actor subscribes all others of its stream again. So it joins a small stream, which is merged into the next larger
 * one when it is full. That costs about 20 subscriptions per actor, and few of a browser's six connections.
 */
const SMALL_STREAMS = [32, 200];
/** The request is made again when no actor has joined for `QUIET_MS`, and at the latest `LONGEST_MS` after one has. */
const QUIET_MS = 15;
const LONGEST_MS = 200;
/** The request is made again after this time if a node has failed for one of its actors. */
const RETRY_MS = 1000;

const streamsOf = new WeakMap<ClientConnection['pool'], SharedStream[]>();

/**
 * The snapshots of an actor, as nodes send them. The actors of a client share a few connections. When one breaks, each goes on
 * after its last snapshot at any node. They fail with `RequestFailed`; with status 410 when no node has the next one.
 */
export function followActor(connection: ClientConnection, actor: Followed): Observable<Json> {
  return new Observable((subscriber) => {
    const streams = streamsOf.get(connection.pool) ?? [];
    streamsOf.set(connection.pool, streams);
    const watcher: Watcher = {
      ...actor,
      serial: 0,
      misses: 0,
      grace: new RenewalGrace(),
      next: (snapshot) => subscriber.next(snapshot),
      error: (error) => subscriber.error(error),
    };
    addWatcher(connection, streams, watcher);
    return () => {
      for (const stream of streams) stream.remove(watcher);
    };
  });
}

function addWatcher(connection: ClientConnection, streams: SharedStream[], watcher: Watcher): void {
  const moving = [watcher];
  const renewing = streams.find(({ isRenewing, free }) => isRenewing && free > 0);
  if (renewing !== undefined) return renewing.add(moving);
  for (let level = 0; moving.length > 0; level += 1) {
    const stream = streams[level] ?? new SharedStream(connection, SMALL_STREAMS[level] ?? MAX_ACTORS);
    streams[level] = stream;
    if (stream.free >= moving.length) stream.add(moving.splice(0));
    else if (level < SMALL_STREAMS.length) moving.push(...stream.takeAll());
  }
}

/** One request for the snapshots of many actors. Nodes keep no state about it, so a new actor needs a new request. */
class SharedStream {
  readonly #connection: ClientConnection;
  readonly #capacity: number;
  readonly #nodes: Nodes;
  readonly #watchers = new Set<Watcher>();
  #subscription: Subscription | undefined;
  /** The number of actors in the open request. */
  #asked = 0;
  #cancelRetry: (() => void) | null = null;
  #renewal: { readonly latestMs: number; cancel(): void } | null = null;

  constructor(connection: ClientConnection, capacity: number) {
    this.#capacity = capacity;
    this.#connection = connection;
    // Streams are long. So each chooses its own node, and they spread over the cluster.
    this.#nodes = new Nodes(connection.pool.urls);
  }

  get free(): number {
    return this.#capacity - this.#watchers.size;
  }

  /** Whether the request is about to be made again, so that another actor costs nothing. */
  get isRenewing(): boolean {
    return this.#renewal !== null;
  }

  add(watchers: readonly Watcher[]): void {
    for (const watcher of watchers) this.#watchers.add(watcher);
    this.#renewSoon();
  }

  remove(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher)) return;
    if (this.#watchers.size === 0) this.#close();
    else if (this.#watchers.size * 2 < this.#asked) this.#renewSoon();
  }

  takeAll(): readonly Watcher[] {
    const watchers = [...this.#watchers];
    this.#watchers.clear();
    this.#close();
    return watchers;
  }

  #close(): void {
    this.#renewal?.cancel();
    this.#renewal = null;
    this.#cancelRetry?.();
    this.#cancelRetry = null;
    this.#subscription?.unsubscribe();
  }

  #renewSoon(): void {
    const latestMs = this.#renewal?.latestMs ?? nowMs() + LONGEST_MS;
    if (this.#renewal !== null && latestMs - nowMs() < QUIET_MS) return;
    this.#renewal?.cancel();
    const cancel = after(QUIET_MS, () => {
      this.#close();
      const attempts = concatMap((node: ClusterNode) => defer(() => this.#attempt(node)));
      this.#subscription = this.#nodes.next().pipe(attempts, repeat()).subscribe();
    });
    this.#renewal = { latestMs, cancel };
  }

  #attempt(node: ClusterNode): Observable<unknown> {
    const [startedAtMs, asked] = [nowMs(), [...this.#watchers]];
    this.#asked = asked.length;
    /** The text to which each actor's next delta refers. */
    const texts = asked.map(({ base }) => base?.text ?? '');
    const request: ClusterRequest = {
      type: 'subscribe',
      key: '',
      method: 'POST',
      path: '/actors',
      headers: { accept: ACCEPTED_STREAM },
      body: JSON.stringify({
        actors: asked.map(({ type, id, since, serial, replay, base }) => ({
          type,
          id,
          since,
          serial,
          replay,
          base: base?.hash,
        })),
      }),
    };
    const fail = (watcher: Watcher, status: number | undefined, reason: string) => {
      const details = { type: 'subscribe', key: `${watcher.type}/${watcher.id}`, node: node.url, status };
      watcher.error(new RequestFailed({ ...details, applied: false, attempts: watcher.misses + 1 }, reason));
    };
    let [isConnected, isMoving] = [false, false];
    const failed = new Set<Watcher>();
    /** The end of this request concerns only these. Actors that have joined since wait for the next one. */
    const served = () => asked.filter((watcher) => this.#watchers.has(watcher) && !failed.has(watcher));
    const onEvent = ({
      data,
      reached,
      snapshot: sent = '',
    }: {
      readonly [name: string]: string | undefined;
    }) => {
      if (reached !== undefined) {
        const [actor, cursor = ''] = reached.split(' ');
        const watcher = asked[Number(actor)];
        if (watcher !== undefined && Number(cursor) > Number(watcher.since)) watcher.since = cursor;
        watcher?.onReached?.(Number.parseInt(cursor, 10));
      }
      const line = data === undefined ? null : (fromJson(data) as Line);
      // The refusals come first.
      if (!isConnected && (line === null || !('status' in line))) {
        isConnected = true;
        this.#nodes.noteResponse(node);
        for (const watcher of served()) {
          watcher.misses = 0;
          watcher.grace.reset();
          watcher.onConnection?.(true);
        }
      }
      const watcher = asked[line?.actor ?? -1];
      if (line === null || watcher === undefined || !this.#watchers.has(watcher)) return;
      if ('event' in line) {
        watcher.serial = line.serial;
        return watcher.onProgress?.(revive(line.event) as never, line.mark);
      }
      if (!('status' in line)) {
        const text = expandSnapshot(texts[line.actor] ?? '', sent);
        const snapshot = fromJson(text) as Json & { readonly index: number };
        texts[line.actor] = text;
        watcher.base = undefined;
        watcher.since = line.cursor ?? snapshot.index;
        return watcher.next(snapshot);
      }
      if (line.status === 410 && watcher.misses + 1 < this.#connection.pool.urls.length) {
        watcher.misses += 1;
        isMoving = true;
        throw new Error('another node may still have the snapshots');
      }
      const rejection = { status: line.status, header: () => null, body: line.error, text: '' };
      const { reason, isTransient } = refusal(request, rejection);
      // The credentials of an open stream may have expired. Only the refusal of a new request is final.
      const mayHaveExpired = isConnected && (line.status === 401 || line.status === 403);
      if (!isTransient && !mayHaveExpired && !watcher.grace.covers(line.status))
        return fail(watcher, line.status, reason);
      failed.add(watcher);
      if (mayHaveExpired && nowMs() - startedAtMs > RETRY_MS) return this.#renewSoon();
      this.#cancelRetry ??= after(RETRY_MS, () => this.#renewSoon());
      watcher.onConnection?.(false);
    };
    return eventsFrom(this.#connection, node, request, AT_ONCE).pipe(
      tap(onEvent),
      catchError((error) => {
        const { reason, status, isTransient, pauseMs } = failureOf(request, error);
        this.#nodes.failed(node, startedAtMs, pauseMs);
        if (served().length === 0) {
          // The node has ended a stream without actors. The retry, or an actor that joins, asks the next one.
          this.#nodes.choose(nowMs());
          return NEVER;
        }
        for (const watcher of isMoving ? [] : served()) {
          if (isTransient || watcher.grace.covers(status)) watcher.onConnection?.(false);
          else fail(watcher, status, reason);
        }
        return EMPTY;
      }),
    );
  }
}
