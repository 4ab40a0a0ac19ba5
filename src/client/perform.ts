import { onAbort, pause, within } from './abort.ts';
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
  if (request.method === 'GET') return repeat(connection, request, call);
  return connection.named(request, (named) => repeat(connection, named, call));
}

async function repeat(connection: Connection, request: Request, call: CallOptions & Turn): Promise<Reply> {
  const { nodes, options, closed } = connection;
  const deadlineMs = checkDeadline(call.deadlineMs ?? options.deadlineMs);
  return within([call.signal, closed], deadlineMs, async (signal) => {
    let { timeoutMs } = options;
    let attempts = 0;
    let mayBeApplied = false;
    let last: { readonly node: string; readonly failure: Failure } | undefined;
    const failed = (reason: string) => {
      const applied = mayBeApplied ? 'unknown' : false;
      const details = {
        ...request,
        applied,
        status: last?.failure.status,
        node: last?.node,
        attempts,
        refusal: last?.failure.refusal,
      } as const;
      return new RequestFailed(
        details,
        reason,
        call.signal?.aborted ? { cause: call.signal.reason } : undefined,
      );
    };
    const hasTurn = call.turn === undefined || (await isSettled(call.turn, signal));
    while (!signal.aborted) {
      const node = nodes.next();
      const startedAtMs = nowMs();
      if (node.readyAtMs > startedAtMs) {
        await pause(node.readyAtMs - startedAtMs, signal);
        continue;
      }
      attempts += 1;
      const result = await attempt(connection, node, request, timeoutMs, signal);
      if ('index' in result) {
        nodes.answered(node);
        connection.saw(result.index);
        return result;
      }
      // The cluster decides these when it applies the request. So they hold for all earlier attempts, too.
      const isDecided = result.status === 412 || result.refusal !== undefined;
      mayBeApplied = !isDecided && (mayBeApplied || result.applied === 'unknown');
      // The reason of an earlier failure says more than that the last attempt was aborted.
      if (last === undefined || !signal.aborted) last = { node: node.url, failure: result };
      if (!result.isTransient) {
        nodes.answered(node);
        throw failed(result.reason);
      }
      if (!signal.aborted) nodes.failed(node, startedAtMs, result.pauseMs);
      // The request may be large, or the connection slow.
      if (result.isLate) timeoutMs *= 2;
    }
    if (closed.aborted) throw failed('the client was closed');
    if (call.signal?.aborted) throw failed('it was aborted');
    const why = hasTurn ? 'all nodes have failed recently' : 'the one before it has no answer yet';
    throw failed(`no success within ${deadlineMs} ms: ${last?.failure.reason ?? why}`);
  });
}

/** Waits for a promise. Resolves with false if the signal is aborted before. */
function isSettled(promise: Promise<unknown>, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const release = onAbort(signal, () => resolve(false));
    const end = () => {
      release();
      resolve(true);
    };
    promise.then(end, end);
  });
}

/** Sends a request to one node, once. */
function attempt(
  connection: Connection,
  node: ClusterNode,
  request: Request,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Reply | Failure> {
  const seen = connection.index;
  return within([signal], timeoutMs, async (own) => {
    try {
      const response = await connection.send(node, request, own);
      return classify(request, response, await response.text(), seen);
    } catch (error) {
      if (!own.aborted) return unanswered(request, error);
      const isLate = !signal.aborted;
      const reason = isLate ? `no answer within ${timeoutMs} ms` : 'no answer';
      return { reason, applied: request.method === 'GET' ? false : 'unknown', isTransient: true, isLate };
    }
  });
}
