import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { AnyEventObject, StateValue } from 'xstate';
import { ERROR } from '../../machines/operations.ts';
import { HttpError } from '../actors/errors.ts';
import { describeError } from '../actors/values.ts';
import { isFields } from '../protocol/values.ts';

/**
 * Types and helpers for the application's `authorize` hook, which allows or denies HTTP requests. See docs/access.md.
 */

/** An actor's snapshot as the `authorize` hook sees it, with the full context. */
export type AuthorizedSnapshot = {
  readonly value: StateValue;
  readonly status: string;
  readonly context: AnyEventObject['context'];
};

/** An action that a client requests, and its target. The `authorize` hook allows or denies it. */
export type Question =
  | ({ readonly type: string; readonly id: string } & (
      | {
          readonly action:
            | 'read'
            | 'history'
            | 'delete'
            | 'retry'
            | 'pause'
            | 'resume'
            | 'replace'
            | 'fire'
            | 'discard'
            | 'migrate';
        }
      | { readonly action: 'send'; readonly event: AnyEventObject }
      | { readonly action: 'create'; readonly input: unknown }
    ))
  | { readonly action: 'list' | 'count'; readonly type: string }
  | { readonly action: 'kv.read' | 'kv.write' | 'kv.list'; readonly key: string }
  | { readonly action: 'types' | 'metrics' | 'backup' | 'trace' | 'operate' };

/** The argument of the `authorize` hook. Which optional fields are set depends on `action`. */
export type AccessRequest = {
  readonly action: Question['action'];
  /** The actor type that the request targets, such as `order`. */
  readonly type?: string;
  readonly id?: string;
  /** For `send`: the event, after schema validation and any transformation by the schema. */
  readonly event?: AnyEventObject;
  /** For `create`: the actor's input, after schema validation and any transformation by the schema. */
  readonly input?: unknown;
  /** For `kv.read` and `kv.write`: the key. For `kv.list`: the key prefix. */
  readonly key?: string;
  readonly headers: IncomingHttpHeaders;
  /**
   * The Node.js request, including any properties added by your middleware. All calls in one `POST /batch` request
   * share this object.
   */
  readonly request: IncomingMessage;
  /** The rights that the token file grants to the client's bearer token; null if the token is missing or unknown. */
  readonly token: 'read' | 'write' | null;
  /**
   * Reads the target actor. Returns undefined if it does not exist, or if the request does not target a single actor.
   */
  snapshot(): Promise<AuthorizedSnapshot | undefined>;
};

/** A result of the `authorize` hook that allows the request, but lets the client see only part of the actor. */
export type Limited = {
  /** Receives a copy of the actor's context, and returns the part that the client may see. */
  readonly context: (context: AuthorizedSnapshot['context']) => unknown;
  /**
   * Additional parts of the snapshot that the client may see. They are hidden by default, because they may leak the
   * context. `emitted` and `events` reveal the payloads of emitted events and of events in the history; otherwise only
   * the event types are shown. `details` reveals error messages, timers and invocations.
   */
  readonly show?: readonly ('output' | 'emitted' | 'events' | 'details')[];
};

/**
 * The result of the `authorize` hook. `true` allows the request. A `Limited` object allows it, but hides part of the
 * actor. Any other value denies it.
 */
export type Verdict =
  | boolean
  | undefined
  | null
  | Limited
  | { readonly deny: string; readonly status?: 401 | 403 };

/**
 * A hook that allows or denies each HTTP request. Pass it to `startNode`, or export it as `authorize` from one of
 * the `--actors` modules.
 *
 * @example
 * export const authorize: Authorize = async ({ headers, action, type, id }) =>
 *   type === 'cart' && ['read', 'create', 'send'].includes(action) && id === (await userOf(headers.cookie));
 */
export type Authorize = (request: AccessRequest) => Verdict | Promise<Verdict>;

/** The access that a client gets when the `authorize` hook allows its request. */
export type Grant = {
  /** The parts of the actor that the client may see; null if it may see everything. */
  readonly limited: Limited | null;
  /** True if the hook called `snapshot()`. Its decision may then change whenever the actor's state changes. */
  readonly dependsOnActor: boolean;
};

/**
 * Calls the `authorize` hook for one client's request.
 * @param snapshot if given, the hook's `snapshot()` returns this instead of the actor's current state
 * @throws HttpError 401 or 403 if the hook denies the request, and 500 if the hook itself fails
 */
export type Ask = (question: Question, snapshot?: AuthorizedSnapshot) => Promise<Grant>;

/** Actions whose responses cannot be redacted. For these, a `Limited` result from the hook counts as a denial. */
const ALL_OR_NOTHING: readonly string[] = ['backup', 'trace', 'operate'];

/**
 * Returns a function that calls the `authorize` hook for one client's request.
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
      // Fail closed: if the hook returns an object with a misspelled `context` property, do not grant full access.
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

/**
 * Builds the 500 error for a hook that has failed. The original error goes into `stack`, which is logged but
 * never sent to the client.
 */
export function hookFailed(error: unknown, code: number): HttpError {
  const failure = new HttpError(
    500,
    code,
    'the authorize hook has failed; the log of the node has the details',
  );
  failure.stack = `authorize: ${(error instanceof Error && error.stack) || describeError(error)}`;
  return failure;
}

/** Whether the error means that access was denied (401 or 403), rather than that something failed. */
export function isDenial(error: unknown): boolean {
  return error instanceof HttpError && (error.status === 401 || error.status === 403);
}
