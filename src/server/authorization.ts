import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { AnyEventObject, StateValue } from 'xstate';
import { ERROR } from '../../machines/operations.ts';
import { HttpError } from '../actors/errors.ts';
import { describeError } from '../actors/values.ts';
import { isFields } from '../protocol/values.ts';

/** The `authorize` hook of an application. See docs/access.md. */

/** An actor as the hook sees it, with its whole context. */
export type AuthorizedSnapshot = {
  readonly value: StateValue;
  readonly status: string;
  readonly context: AnyEventObject['context'];
};

/** The action that a client requests, which the hook allows or denies. */
export type Question =
  | ({ readonly type: string; readonly id: string } & (
      | { readonly action: 'read' | 'history' | 'delete' | 'retry' | 'pause' | 'resume' | 'replace' | 'fire' }
      | { readonly action: 'send'; readonly event: AnyEventObject }
      | { readonly action: 'create'; readonly input: unknown }
    ))
  | { readonly action: 'list' | 'count'; readonly type: string }
  | { readonly action: 'kv.read' | 'kv.write' | 'kv.list'; readonly key: string }
  | { readonly action: 'types' | 'metrics' | 'backup' | 'trace' | 'operate' };

/** The argument of the hook. Only the fields of its `action` are set. */
export type AccessRequest = {
  readonly action: Question['action'];
  /** The type of the actor, or of the actors to list or count. */
  readonly type?: string;
  readonly id?: string;
  /** For `send`: the event as the machine will get it, after its schema. */
  readonly event?: AnyEventObject;
  /** For `create`: the input as the machine will get it, after its schema. */
  readonly input?: unknown;
  /** The key; for `kv.list`, the prefix. */
  readonly key?: string;
  readonly headers: IncomingHttpHeaders;
  /** The request, with what the middleware of your own server has added. All calls of a batch have the same object. */
  readonly request: IncomingMessage;
  /** The rights of the client's token from the token file; null without one. */
  readonly token: 'read' | 'write' | null;
  /** Reads the actor. Undefined if it does not exist, or the request concerns no single actor. */
  snapshot(): Promise<AuthorizedSnapshot | undefined>;
};

/** A verdict that lets the client see only a part of an actor. */
export type Limited = {
  /** Returns the part of the context that the client may see. Its argument is a copy. */
  readonly context: (context: AuthorizedSnapshot['context']) => unknown;
  /**
   * The further fields that the client may see. They are hidden by default, because they may reveal the context. Unless
   * listed, `emitted` and `events` (in the history) show only event types. `details` covers error messages, timers and
   * invocations.
   */
  readonly show?: readonly ('output' | 'emitted' | 'events' | 'details')[];
};

/** `true` allows the request, and `Limited` allows it for a part of the actor. Any other value denies it. */
export type Verdict =
  | boolean
  | undefined
  | null
  | Limited
  | { readonly deny: string; readonly status?: 401 | 403 };

/**
 * Decides each request of the HTTP interface. Export it as `authorize` from a module of `--actors`, or give it to `startNode`.
 *
 * @example
 * export const authorize: Authorize = async ({ headers, action, type, id }) =>
 *   type === 'cart' && ['read', 'create', 'send'].includes(action) && id === (await userOf(headers.cookie));
 */
export type Authorize = (request: AccessRequest) => Verdict | Promise<Verdict>;

/** The result of the hook when it allows an action. */
export type Grant = {
  /** Null if the client may see the whole actor. */
  readonly limited: Limited | null;
  /** The hook called `snapshot()`, so its verdict may change with the actor's next step. */
  readonly dependsOnActor: boolean;
};

/**
 * Asks the hook on behalf of one client.
 * @param snapshot what the hook's `snapshot()` returns instead of the actor's current state
 * @throws HttpError 401 or 403 when the hook refuses, and 500 when it fails
 */
export type Ask = (question: Question, snapshot?: AuthorizedSnapshot) => Promise<Grant>;

/** A `Limited` verdict denies these actions, because their responses cannot be filtered by actor context. */
const ALL_OR_NOTHING: readonly string[] = ['backup', 'trace', 'operate'];

/**
 * Binds the hook to one client's request.
 * @param read reads the current state of an actor
 */
export function bindHook(
  hook: Authorize,
  client: Pick<AccessRequest, 'request' | 'token'>,
  read: (type: string, id: string) => Promise<AuthorizedSnapshot | undefined>,
): Ask {
  return async (question, given) => {
    let dependsOnActor = false;
    const snapshot = async () => {
      dependsOnActor = true;
      return given ?? ('id' in question ? await read(question.type, question.id) : undefined);
    };
    let verdict: Verdict;
    try {
      verdict = await hook({ ...question, ...client, headers: client.request.headers, snapshot });
    } catch (error) {
      throw error instanceof HttpError ? error : hookFailed(error, ERROR.temporarilyUnavailable);
    }
    if (verdict === true) return { limited: null, dependsOnActor };
    if (isFields(verdict) && 'deny' in verdict) throw denied(String(verdict.deny), verdict.status);
    if (isFields(verdict)) {
      // Fail closed: an object with a misspelled `context` must not grant full access.
      if (typeof verdict.context !== 'function')
        throw hookFailed(
          'its result must be true, false, { context } or { deny }',
          ERROR.temporarilyUnavailable,
        );
      if (!ALL_OR_NOTHING.includes(question.action)) return { limited: verdict as Limited, dependsOnActor };
    }
    throw denied(`the application does not allow "${question.action}" for this client`);
  };
}

function denied(text: string, status: unknown = 403): HttpError {
  if (status !== 401) return new HttpError(403, ERROR.abort, text);
  return new HttpError(401, ERROR.abort, text, { 'www-authenticate': 'Bearer' });
}

/** Builds the 500 error for a failed hook. The cause goes into `stack`, which is logged but not sent to the client. */
export function hookFailed(error: unknown, code: number): HttpError {
  const failure = new HttpError(
    500,
    code,
    'the authorize hook has failed; the log of the node has the details',
  );
  failure.stack = `authorize: ${(error instanceof Error && error.stack) || describeError(error)}`;
  return failure;
}

/** Whether the error is a denial by the hook, as opposed to a failure. */
export function isDenial(error: unknown): boolean {
  return error instanceof HttpError && (error.status === 401 || error.status === 403);
}
