import type { AnyEventObject } from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import { fromJson } from '../../../machines/util/parse-json.ts';
import type { ScriptedRequest } from '../../core/maelstrom/protocol/definition.ts';
import { deepFreeze, toJsonText } from '../../core/maelstrom/protocol/values.ts';
import { messageOf } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import { UsageError } from '../../core/util/usage.ts';
import type { Reply } from './workload.ts';

/** The requests that a protocol lists for its clients. */

/** A computed body that ends its client's requests. Users' functions cannot return it. */
export const NO_REQUEST: AnyEventObject = Object.freeze({ type: 'actorum.none' });

/**
 * The request that a client sends after these replies, and its receiver; null if the client is done.
 * @throws UsageError if the user's function throws, or returns no body
 */
export function nextRequest(
  requests: readonly ScriptedRequest[],
  replies: readonly AnyEventObject[],
): { readonly node: string; readonly request: AnyEventObject } | null {
  const next = requests[replies.length];
  if (next === undefined || !replies.every(isResult)) return null;
  const [node, body] = next;
  try {
    const request = typeof body === 'function' ? body(...replies) : body;
    if (request === NO_REQUEST) return null;
    if (typeof request?.type !== 'string') throw new Error(`it is ${JSON.stringify(request)}`);
    return { node, request: fromJson(toJsonText(request, 'it')) as JsonEvent };
  } catch (error) {
    throw new UsageError(
      `"requests" has no valid body for ${node} after the replies ${JSON.stringify(replies)}: ${messageOf(error)}`,
      'a body is JSON with a "type", or a function that gets the earlier replies as its arguments and returns that',
    );
  }
}

/** Whether a reply says what its request did. Other errors say that it failed, or that its outcome is unknown. */
export function isResult({ type, code }: AnyEventObject): boolean {
  return type !== 'error' || code === ERROR.keyDoesNotExist || code === ERROR.preconditionFailed;
}

/** A body as properties and computed requests see it. It is frozen. */
export function withoutIds({ msg_id: _own, in_reply_to: _request, ...body }: AnyEventObject): AnyEventObject {
  deepFreeze(body);
  return body;
}

/** A reply as a user's function sees it. A missing one is a timeout. */
export function toScriptedReply(reply: Reply): AnyEventObject {
  return withoutIds(typeof reply === 'string' ? { type: 'error', code: ERROR.timeout } : reply);
}

/** The shares of the load over which the requests of one client are spread. Close requests overlap with their effects. */
const SPREADS = [0.02, 0.2, 0.8];

/**
 * Draws the earliest times at which a client sends its requests beside a workload.
 * @returns milliseconds since the load began, in ascending order
 */
export function drawRequestTimes(count: number, loadMs: number, prng: Prng): number[] {
  const spreadMs = prng.pick(SPREADS) * loadMs;
  // The load must run before the first request, and after the last one.
  const fromMs = prng.between(0.1 * loadMs, 0.9 * loadMs - spreadMs);
  return Array.from({ length: count }, () => fromMs + prng.between(0, spreadMs)).sort((a, b) => a - b);
}
