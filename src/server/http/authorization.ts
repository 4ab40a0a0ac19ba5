import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type {
  AnyEventObject,
  ContextFrom,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
  StateValue,
} from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import type { Repair } from '../../../machines/server/actor-requests.ts';
import { fromJson } from '../../../machines/util/index.ts';
import type { MachineOf, Machines } from '../../client/wire/machine-types.ts';
import { revive, richText } from '../../client/wire/rich-json.ts';
import { isFields } from '../../core/wire/index.ts';
import { decodeField, type ValueText } from '../actors/model/bodies.ts';
import { toRichJson } from '../actors/model/tagged-json.ts';
import { type Codec, describeError } from '../actors/model/values.ts';
import { HttpError } from '../util/http-error.ts';

/**
 * Types and helpers for the application's `authorize` hook, which allows or denies HTTP requests. See docs/access.md.
 */

/** An actor's snapshot as the `authorize` hook sees it, with the full context. */
export type AuthorizedSnapshot = {
  readonly value: StateValue;
  readonly status: string;
  readonly context: AnyEventObject['context'];
};

/**
 * The conditions of a list request. Maps each index name to the value of its `where.NAME` query parameter.
 * @inline
 */
type Where = { readonly [name: string]: string };

/** An action that a client requests, and its target, for the `authorize` hook. */
export type Question =
  | ({ readonly type: string; readonly id: string } & (
      | { readonly action: 'read' | 'history' | 'delete' | Repair }
      | { readonly action: 'send'; readonly event: ValueText }
      | { readonly action: 'create'; readonly input: ValueText | null }
    ))
  | { readonly action: 'list' | 'count'; readonly type: string; readonly where: Where }
  | { readonly action: 'kv.read' | 'kv.write' | 'kv.list' | 'kv.deletePrefix'; readonly key: string }
  | { readonly action: 'lease.grant' }
  | { readonly action: 'lease.use'; readonly lease: string }
  | { readonly action: 'types' | 'metrics' | 'backup' | 'trace' | 'operate' };

/**
 * The argument of the `authorize` hook. Which optional fields are set depends on `action`. If `A` is the type of your
 * machines, checking `type` narrows the types of `event`, `input` and `snapshot`.
 */
export type AccessRequest<A extends Machines = Machines> = string extends keyof A
  ? AnyAccessRequest
  : Omit<AnyAccessRequest, keyof AccessTarget<A, keyof A>> &
      ({ [T in keyof A]: AccessTarget<A, T> }[keyof A] | NoTarget);

/** The fields of an `AccessRequest` that targets an actor of type `T`. */
export type AccessTarget<A, T extends keyof A> = {
  readonly type: T & string;
  readonly event?: EventFromLogic<MachineOf<A, T>>;
  readonly input?: InputFrom<MachineOf<A, T>>;
  snapshot(): Promise<
    | {
        readonly value: SnapshotFrom<MachineOf<A, T>>['value'];
        readonly status: string;
        readonly context: ContextFrom<MachineOf<A, T>>;
      }
    | undefined
  >;
};

/** @inline */
type NoTarget = {
  readonly type?: never;
  readonly event?: never;
  readonly input?: never;
  snapshot(): Promise<undefined>;
};

/**
 * The actions that the `authorize` hook can allow or deny.
 * @useDeclaredType
 */
export type AccessAction = Question['action'];

/** An `AccessRequest` for machines whose types are not known. */
export type AnyAccessRequest = {
  readonly action: AccessAction;
  /** The actor type that the request targets, such as `order`. */
  readonly type?: string;
  readonly id?: string;
  /**
   * For `send`: the event, as its schema returns it. If the schema rejects it, the hook gets it as it was sent, and only
   * decides whether the client learns why.
   */
  readonly event?: AnyEventObject;
  /** For `create`: the actor's input. Its schema applies in the same way. */
  readonly input?: unknown;
  /** For `list` and `count`: the conditions on indexed fields, such as `{ customer: 'c-7' }`. */
  readonly where?: Where;
  /** For `kv.read` and `kv.write`: the key. For `kv.list` and `kv.deletePrefix`: the key prefix. */
  readonly key?: string;
  /** For `lease.use`: the id of the lease that the client reads, renews, revokes, or attaches a key to. */
  readonly lease?: string;
  readonly headers: IncomingHttpHeaders;
  /**
   * The Node.js request, including any properties added by your middleware. All calls in one `POST /batch` request
   * share this object. A hook that a module exports runs in another process, and gets a copy with only `method`, `url`,
   * `headers` and `socket.remoteAddress`.
   */
  readonly request: IncomingMessage;
  /** The rights that the token file grants to the client's bearer token; null if the token is missing or unknown. */
  readonly token: 'read' | 'write' | null;
  /**
   * Reads the target actor. Returns undefined if it does not exist, or if the request does not target a single actor.
   */
  snapshot(): Promise<AuthorizedSnapshot | undefined>;
};

/** A result of the `authorize` hook that allows the request, and names its user. */
export type Identified = {
  /** The audit log shows this name. A lease that is granted to a named user can be used only by that user. */
  readonly user: string;
};

/** A result of the `authorize` hook that allows the request, but lets the client see only part of the actor. */
export type Limited = Partial<Identified> & {
  /** Receives a copy of the actor's context, and returns the part that the client may see. */
  readonly context: (context: AuthorizedSnapshot['context']) => unknown;
  /**
   * Additional parts of the snapshot that the client may see. They are hidden by default, because they may leak the
   * context. `emitted` and `events` reveal the payloads of emitted events and of events in the history; otherwise only
   * the event types are shown. `details` reveals error messages, timers and invocations.
   */
  readonly show?: readonly ('output' | 'emitted' | 'events' | 'details')[];
  /** The indexed fields that the client may see in lists and use in `where` filters. Default: none. */
  readonly fields?: readonly string[];
};

/**
 * The result of the `authorize` hook. `true` and `{ user }` allow the request, and a `Limited` object allows it but hides
 * part of the actor. Any other value denies it. The snapshot in a write's response is authorized separately, as a `read`.
 */
export type Verdict =
  boolean | undefined | null | Identified | Limited | { readonly deny: string; readonly status?: 401 | 403 };

/**
 * A hook that allows or denies each HTTP request. Pass it to `startNode`, or export it as `authorize` from one of
 * the `--actors` modules.
 *
 * @example
 * export const authorize: Authorize = async ({ headers, action, type, id, event }) => {
 *   if (type !== 'cart' || id !== (await userOf(headers.cookie))) return false;
 *   return action === 'read' || action === 'create' || event?.type === 'ADD';
 * };
 */
export type Authorize<A extends Machines = Machines> = (
  request: AccessRequest<A>,
) => Verdict | Promise<Verdict>;

/** The restrictions of a `Limited` result from the `authorize` hook, evaluated for one snapshot. */
export type Limit = {
  /** The part of the context that the client may see, as the JSON of `{ context }` with `$types` annotations. */
  readonly context: string;
  readonly show: NonNullable<Limited['show']>;
  readonly fields: readonly string[];
};

/** The access that a client gets when the `authorize` hook allows its request. */
export type Grant = {
  /** What the client may see, or null for everything. Its context is filled in only if a snapshot was being checked. */
  readonly limit: Limit | null;
  /** True if the hook called `snapshot()`. Its decision may then change whenever the actor's state changes. */
  readonly dependsOnActor: boolean;
  readonly user?: string | undefined;
};

export const UNLIMITED: Grant = { limit: null, dependsOnActor: false };

/** The arguments for one call of the `authorize` hook, as plain data that can be sent to another process. */
export type HookCall = Pick<AccessRequest, 'headers' | 'token'> & {
  readonly question: Question;
  /** The JSON of the snapshot to authorize, or null to use the actor's current state. */
  readonly snapshot: string | null;
};

/** The result of the `authorize` hook as plain data: a grant, a denial, or the `stack` of an error that it threw. */
export type HookResult =
  Grant | { readonly deny: string; readonly status: 401 | 403 } | { readonly stack: string };

/** The non-serializable inputs of the `authorize` hook: the HTTP request, and a way to read actors. */
type HookDependencies = Pick<AccessRequest, 'request'> & {
  /** Returns the JSON of an actor's current snapshot, or null if the actor does not exist. */
  read(type: string, id: string): Promise<string | null>;
};

/**
 * Calls the `authorize` hook for one client's request.
 * @param snapshot the JSON of the snapshot to authorize. Default: the actor's current state
 * @throws HttpError 401 or 403 if the hook denies the request, and 500 if the hook itself fails
 */
export type Ask = (question: Question, snapshot?: string | null) => Promise<Grant>;

/** Actions whose responses cannot be redacted. For these, a `Limited` result from the hook counts as a denial. */
const ALL_OR_NOTHING: readonly string[] = ['backup', 'trace', 'operate'];

/**
 * Runs the user's `authorize` hook, either in this process or in an executor process.
 * @throws HttpError if reading the actor with `deps.read` fails
 */
export type Hook = (call: HookCall, deps: HookDependencies) => Promise<HookResult>;

/** Wraps the user's `authorize` function for running in this process. `codec` decodes events and inputs for it. */
export function createHook(authorize: Authorize, codec: Codec): Hook {
  return (call, deps) => runHook(authorize, codec, call, deps);
}

/** Returns a function that calls the `authorize` hook for one client's request. */
export function bindHook(hook: Hook, token: HookCall['token'], deps: HookDependencies): Ask {
  return async (question, snapshot = null) => {
    const result = await hook({ question, snapshot, token, headers: deps.request.headers }, deps);
    if ('deny' in result) throw denied(result.deny, result.status);
    if ('stack' in result) throw hookFailed(result.stack);
    return result;
  };
}

/**
 * Runs the user's `authorize` hook, and the `context` function in its result, if there is one.
 * @throws HttpError if reading the actor with `deps.read` fails
 */
async function runHook(
  hook: Authorize,
  codec: Codec,
  call: HookCall,
  { request, read }: HookDependencies,
): Promise<HookResult> {
  const { question, headers, token } = call;
  let dependsOnActor = false;
  const snapshot = async () => {
    dependsOnActor = true;
    const text = call.snapshot ?? ('id' in question ? await read(question.type, question.id) : null);
    return text === null ? undefined : parseSnapshot(text);
  };
  const refusal = {
    deny: `the application does not allow "${question.action}" for this client`,
    status: 403,
  } as const;
  try {
    const verdict = await hook({ ...decodeQuestion(question, codec), headers, token, request, snapshot });
    if (verdict === true) return { limit: null, dependsOnActor };
    if (!isFields(verdict)) return refusal;
    if ('deny' in verdict) return { deny: String(verdict.deny), status: verdict.status === 401 ? 401 : 403 };
    const { user, ...limited } = verdict as Limited;
    if ('user' in verdict && (typeof user !== 'string' || user === ''))
      throw new Error('`user` in its result must be a string that is not empty');
    const isUnlimited = user !== undefined && !('context' in verdict) && Object.keys(limited).length === 0;
    if (isUnlimited) return { limit: null, dependsOnActor, user };
    // Fail closed: if the hook returns an object with a misspelled `context` property, do not grant full access.
    if (typeof limited.context !== 'function')
      throw new Error('its result must be true, false, { user }, { context } or { deny }');
    if (ALL_OR_NOTHING.includes(question.action)) return refusal;
    return { limit: applyLimit(limited, call.snapshot), dependsOnActor, user };
  } catch (error) {
    if (error instanceof HttpError) throw error;
    return { stack: (error instanceof Error && error.stack) || describeError(error) };
  }
}

function decodeQuestion(
  question: Question,
  codec: Codec,
): Omit<AccessRequest, 'headers' | 'request' | 'token' | 'snapshot'> {
  if (question.action === 'send')
    return { ...question, event: decodeField(codec, question.event, 'event') as AnyEventObject };
  if (question.action !== 'create') return question;
  const { id, input } = question;
  return { ...question, input: input === null ? { id } : decodeField(codec, input, 'input') };
}

function parseSnapshot(text: string): AuthorizedSnapshot {
  const { value, status, context } = revive(fromJson(toRichJson(text)) as AuthorizedSnapshot);
  return { value, status, context };
}

function applyLimit({ context: select, show = [], fields = [] }: Limited, snapshot: string | null): Limit {
  const whole = snapshot === null ? null : parseSnapshot(snapshot).context;
  const context = whole === null ? null : (select(whole) ?? {});
  if (context instanceof Promise) throw new Error('`context` must not return a promise');
  return { context: richText({ context }), show: [...show], fields: [...fields] };
}

function denied(text: string, status: 401 | 403): HttpError {
  if (status !== 401) return new HttpError(403, ERROR.abort, text);
  return new HttpError(401, ERROR.abort, text, { 'www-authenticate': 'Bearer' });
}

/** Builds the 500 error for an `authorize` hook that has thrown. `stack` is logged, but not sent to the client. */
function hookFailed(stack: string): HttpError {
  const text = "the authorize hook failed; see the node's log for details";
  return Object.assign(new HttpError(500, ERROR.temporarilyUnavailable, text), {
    stack: `authorize: ${stack}`,
  });
}

/** Whether the error means that access was denied (401 or 403), rather than that something failed. */
export function isDenial(error: unknown): boolean {
  return error instanceof HttpError && (error.status === 401 || error.status === 403);
}

/** Whether the hook has denied one action (403). After a 401, the request must end instead of leaving something out. */
export function isForbidden(error: unknown): boolean {
  return error instanceof HttpError && error.status === 403;
}
