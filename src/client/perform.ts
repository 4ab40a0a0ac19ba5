import {
  catchError,
  concatMap,
  first,
  from,
  lastValueFrom,
  merge,
  type Observable,
  of,
  repeat,
  takeUntil,
  tap,
  timeout,
  timer,
} from 'rxjs';
import { abortable, aborts } from './abort.ts';
import { classify, type Failure, type Reply, unanswered } from './answers.ts';
import type { Connection, Request } from './connection.ts';
import type { ClusterNode } from './nodes.ts';
import { checkDeadline } from './options.ts';
import { nowMs } from './platform.ts';
import { RequestFailed } from './request-failed.ts';

export type CallOptions = {
  /** Ends the operation early. It then fails with the reason of the signal as `cause`. */
  readonly signal?: AbortSignal | undefined;
  /** How long the operation may take with all its attempts; by default `deadlineMs` of the client. */
  readonly deadlineMs?: number | undefined;
};

/** The request waits until this is settled. The waiting time counts for its deadline. */
type Turn = { readonly turn?: Promise<unknown> };

/**
 * Sends a request to one node after another until it succeeds. Repeating is safe: reads change nothing, and the cluster
 * recognises the repetitions of a write by their `Idempotency-Key`.
 * @throws RequestFailed when the request is refused or aborted, or when its deadline passes
 */
export function perform(connection: Connection, request: Request, call: CallOptions & Turn): Promise<Reply> {
  if (request.method === 'GET') return retry(connection, request, call);
  return connection.named(request, (named) => retry(connection, named, call));
}

async function retry(connection: Connection, request: Request, call: CallOptions & Turn): Promise<Reply> {
  const { nodes, options, closed } = connection;
  const deadlineMs = checkDeadline(call.deadlineMs ?? options.deadlineMs);
  let { timeoutMs } = options;
  let hasTurn = false;
  let attempts = 0;
  let mayBeApplied = false;
  /** The node whose answer is awaited. */
  let asked: ClusterNode | undefined;
  let last: { readonly node: string; readonly failure: Failure } | undefined;

  const attempt = (node: ClusterNode) => {
    const startedAtMs = nowMs();
    attempts += 1;
    asked = node;
    return ask(connection, node, request, timeoutMs).pipe(
      tap((result) => {
        asked = undefined;
        if (isFinal(result)) nodes.answered(node);
        if ('index' in result) return connection.saw(result.index);
        // The cluster decides these when it applies the request. So they hold for all earlier attempts, too.
        const isDecided = result.status === 412 || result.refusal !== undefined;
        mayBeApplied = !isDecided && (mayBeApplied || result.applied === 'unknown');
        last = { node: node.url, failure: result };
        if (result.isTransient) nodes.failed(node, startedAtMs, result.pauseMs);
        // The request may be large, or the connection slow.
        if (result.isLate) timeoutMs *= 2;
      }),
    );
  };
  const turn: Observable<unknown> =
    call.turn === undefined ? of(null) : from(Promise.allSettled([call.turn]));
  const results = turn.pipe(
    tap(() => (hasTurn = true)),
    concatMap(() => nodes.next().pipe(concatMap(attempt), repeat())),
    first(isFinal),
    takeUntil(merge(aborts(call.signal, closed), timer(deadlineMs))),
  );
  const result = await lastValueFrom(results, { defaultValue: undefined });
  if (result !== undefined && 'index' in result) return result;

  // The error is made here and not in an operator, so that its stack leads to the caller.
  if (asked !== undefined) {
    mayBeApplied ||= request.method !== 'GET';
    // The reason of an earlier failure says more than that the last attempt was aborted.
    last ??= { node: asked.url, failure: silence(request, 'no answer') };
  }
  const why = hasTurn ? 'all nodes have failed recently' : 'the one before it has no answer yet';
  const expired = `no success within ${deadlineMs} ms: ${last?.failure.reason ?? why}`;
  const ended = closed.aborted ? 'the client was closed' : call.signal?.aborted ? 'it was aborted' : expired;
  const { status, refusal } = last?.failure ?? {};
  throw new RequestFailed(
    { ...request, applied: mayBeApplied ? 'unknown' : false, status, node: last?.node, attempts, refusal },
    result?.reason ?? ended,
    call.signal?.aborted ? { cause: call.signal.reason } : undefined,
  );
}

const isFinal = (result: Reply | Failure) => 'index' in result || !result.isTransient;

/** Sends a request to one node, once. */
function ask(
  connection: Connection,
  node: ClusterNode,
  request: Request,
  timeoutMs: number,
): Observable<Reply | Failure> {
  const seen = connection.index;
  const late = () => of({ ...silence(request, `no answer within ${timeoutMs} ms`), isLate: true });
  return abortable(async (signal) => {
    const response = await connection.send(node, request, signal);
    return classify(request, response, await response.text(), seen);
  }).pipe(
    catchError((error) => of(unanswered(request, error))),
    timeout({ first: timeoutMs, with: late }),
  );
}

function silence(request: Request, reason: string): Failure {
  return { reason, applied: request.method === 'GET' ? false : 'unknown', isTransient: true };
}
