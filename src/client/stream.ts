import {
  catchError,
  concatMap,
  defer,
  EMPTY,
  from,
  map,
  mergeMap,
  type Observable,
  repeat,
  takeWhile,
  timeout,
} from 'rxjs';
import { abortable } from '../core/util/abort.ts';
import type { ClientConnection } from './connection.ts';
import { type ClusterNode, Nodes } from './nodes.ts';
import { nowMs } from './platform.ts';
import type { ClusterRequest } from './request.ts';
import { RequestFailed } from './request-failed.ts';
import { type FailedAttempt, mediaTypeOf, networkFailure, refusal, toRawResponse } from './responses.ts';
import type { Demand } from './watch.ts';

/** The server-sent events of one index. A transaction has several, and only its last one has an id. */
export type StreamEvent = { readonly index: number; readonly data: readonly string[] };

/** Nodes send something every 15 seconds. After a longer silence the connection is broken. */
const SILENCE_MS = 45_000;
/** A node has this time to authorize and open the streams of many actors. */
const OPENING_MS = 10_000;

/** A token can expire just before the application renews it. So a stream retries for this long after a 401. */
const GRACE_MS = 5000;

export class RenewalGrace {
  #endMs: number | null = null;

  /** Notes a refusal, and returns whether to retry. */
  covers(status: number | undefined): boolean {
    if (status !== 401) return false;
    this.#endMs ??= nowMs() + GRACE_MS;
    return nowMs() < this.#endMs;
  }

  /** Called when a node has accepted the credentials. */
  reset(): void {
    this.#endMs = null;
  }
}

/**
 * Follows a stream of events. When it breaks, it continues after the last event at any node that responds, for as long as
 * that takes.
 * @param after the index or cursor after which the events begin
 * @returns the events. They fail with `RequestFailed` when the nodes refuse the request; with status 410 when the nodes no
 *   longer have the events.
 */
export function follow(
  connection: ClientConnection,
  request: ClusterRequest,
  after: number | string,
  demand: Demand,
): Observable<StreamEvent> {
  return defer(() => {
    // Streams are long. So each chooses its own node, and they spread over the cluster.
    const nodes = new Nodes(connection.pool.urls);
    /** How often a node has said that it no longer has the events after `cursor`. */
    let misses = 0;
    /** The nodes that were asked since the first of those responses. */
    const asked = new Set<string>();
    let cursor = String(after);
    let attempts = 0;
    const grace = new RenewalGrace();
    const attempt = (node: ClusterNode) => {
      const [startedAtMs, before] = [nowMs(), cursor];
      attempts += 1;
      const texts: string[] = [];
      const headers = { accept: 'text/event-stream', ...request.headers, 'last-event-id': cursor };
      return eventsFrom(connection, node, { ...request, headers }, demand).pipe(
        mergeMap(({ id, event, data }) => {
          grace.reset();
          if (event === 'progress' || event === 'attempt') return [];
          if (data !== undefined) texts.push(data);
          if (id === undefined) return [];
          // Events without data show how far the stream is. Libraries for server-sent events hide them.
          cursor = id;
          return texts.length === 0 ? [] : [{ index: Number.parseInt(cursor, 10), data: texts.splice(0) }];
        }),
        catchError((error) => {
          const { reason, status, isTransient, pauseMs } = failureOf(request, error);
          if (Number(cursor) > Number(before)) {
            nodes.noteResponse(node);
            misses = 0;
            asked.clear();
          }
          const isGone = status === 410 && !isTransient;
          if (isGone) misses += 1;
          if (misses > 0) asked.add(node.url);
          // Each node gets its chance, but the stream does not wait for one that is down.
          const isLost = Math.min(misses, asked.size) >= new Set(connection.pool.urls).size;
          if (isGone ? isLost : !isTransient && !(attempts > 1 && grace.covers(status))) {
            throw new RequestFailed({ ...request, applied: false, status, node: node.url, attempts }, reason);
          }
          nodes.failed(node, startedAtMs, pauseMs);
          return EMPTY;
        }),
      );
    };
    return nodes.next().pipe(concatMap(attempt), repeat());
  });
}

/** A node or a proxy has responded with something other than a stream. */
class Refused {
  readonly failure: FailedAttempt;

  constructor(failure: FailedAttempt) {
    this.failure = failure;
  }
}

/** Interprets an error of `eventsFrom`. */
export function failureOf(request: ClusterRequest, error: unknown): FailedAttempt {
  return error instanceof Refused ? error.failure : networkFailure(request, error);
}

/**
 * The fields of the events of one connection. It completes only if the node asks for a new request, with current
 * credentials. Any other end is an error.
 */
export function eventsFrom(
  connection: ClientConnection,
  node: ClusterNode,
  request: ClusterRequest,
  demand: Demand,
): Observable<ReturnType<typeof fieldsOf>> {
  const open = async (signal: AbortSignal) => {
    const response = await connection.pool.send(node, request, signal);
    const isStream = mediaTypeOf(response) === 'text/event-stream';
    if (response.status === 200 && isStream && response.body !== null) return response.body.getReader();
    throw new Refused(refusal(request, toRawResponse(response, await response.text())));
  };
  const decoder = new TextDecoder();
  let rest = '';
  return abortable((signal) =>
    from(open(signal)).pipe(
      timeout(
        request.method === 'GET'
          ? connection.pool.options.timeoutMs
          : Math.max(connection.pool.options.timeoutMs, OPENING_MS),
      ),
      // The consumer may take its time with each event. That is no silence of the node.
      concatMap((reader) =>
        demand.pipe(
          concatMap(() => from(reader.read()).pipe(timeout(SILENCE_MS))),
          repeat(),
        ),
      ),
      mergeMap(({ done, value }) => {
        if (done) throw new Error('the stream has ended');
        const blocks = (rest + decoder.decode(value, { stream: true })).split('\n\n');
        rest = blocks.pop() ?? '';
        return blocks;
      }),
      map(fieldsOf),
      takeWhile(({ reconnect }) => reconnect === undefined),
    ),
  );
}

function fieldsOf(block: string): { readonly [name: string]: string | undefined } {
  return Object.fromEntries(
    block.split('\n').map((line) => {
      const end = line.indexOf(': ');
      return [line.slice(0, end), line.slice(end + 2)];
    }),
  );
}
