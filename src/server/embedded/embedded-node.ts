import type { IncomingMessage, ServerResponse } from 'node:http';
import * as v from 'valibot';
import type { EventFromLogic, InputFrom } from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import { fromJson } from '../../../machines/util/index.ts';
import { conditions, createChecker, fields, settings } from '../../client/argument-checks.ts';
import { COUNT, CREATION, EVENT, IDEMPOTENCY_KEY, NAME, STATE } from '../../client/signatures.ts';
import { ActorSnapshot, type SentSnapshot } from '../../client/snapshots.ts';
import type { CallWindow } from '../../client/window.ts';
import type { CreateArguments, MachineOf, Machines } from '../../client/wire/machine-types.ts';
import { buildCreateBody } from '../../client/wire/machine-types.ts';
import { asObject, withHint } from '../../core/util/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { ActorTypes } from '../actors/model/actor-types.ts';
import type { Issue } from '../actors/model/schemas.ts';
import type { Replacement } from '../actors/step/restore.ts';
import type { HttpServer } from '../backends/app.ts';
import type { Caller } from '../http/disclosure.ts';
import { parseIdempotencyKey } from '../http/headers.ts';
import { createFetch } from '../http/web-fetch.ts';
import { type ActorCall, callActor } from '../routes/actor-calls.ts';
import type { Serving } from '../start/running-node.ts';
import { HttpError } from '../util/http-error.ts';

/** The options for a direct call to an embedded node, such as `send`. Used by `startNode` and `startTestNode`. */

export type CallOptions = {
  /**
   * Makes retries safe. Calls with the same key for the same actor are applied only once, and return the same result.
   * The actor remembers the key for seven days, or for `meta.idempotencyRetention`. After a rejection, the key can be
   * reused.
   */
  readonly idempotencyKey?: string;
  /**
   * Applies the call only if the actor's latest snapshot has this `index`. Otherwise the call fails with status 412.
   */
  readonly ifIndex?: number;
};

/** The error thrown by a failed call. It has the same status and fields as an HTTP error response (docs/http.md). */
export class ActorCallFailed extends Error {
  override readonly name = 'ActorCallFailed';
  readonly status: number;
  /** The error code, as listed in docs/protocol.md. */
  readonly code: number;
  /**
   * Whether the call took effect. `false`: it did not, and never will. `'unknown'`: it may have, so retry it only with
   * the same idempotency key.
   */
  readonly applied: false | 'unknown';
  /**
   * If the actor rejected an event, `value` is its current state value, and `accepts` lists the event types it accepts.
   */
  readonly value?: unknown;
  readonly accepts?: readonly string[];
  /** The validation errors, if the event or input did not match its schema. */
  readonly issues?: readonly Issue[];

  /** @internal */
  constructor(error: Pick<HttpError, 'message' | 'status' | 'code' | 'applied' | 'details'>) {
    super(error.message);
    this.status = error.status;
    this.code = error.code;
    this.applied = error.applied;
    Object.assign(this, error.details);
  }
}

/**
 * The signature of `retry`, `pause` and `resume`. Each changes an actor's status, and resolves with its new snapshot.
 */
export type Repair<A extends Machines> = <T extends keyof A & string>(
  type: T,
  id: string,
  options?: CallOptions,
) => Promise<ActorSnapshot<MachineOf<A, T>>>;

/**
 * A running node. Each call is routed to the node that owns the actor, and rejects with `ActorCallFailed` on failure,
 * or with a `TypeError` for an argument that it cannot use. Events and inputs are validated against the machine's schemas. The `authorize` hook is not called.
 */
export type EmbeddedNode<A extends Machines = Machines> = {
  readonly id: string;
  /** The base URL of this node's HTTP API. Pass it to `connect` from `actorum/client`. */
  readonly url: string;
  /**
   * Sends an event to an actor. The event may contain any value that can be stored in a context,
   * such as a Date or a Map. With `input`, a missing actor is created from it, in the same commit as the event.
   */
  send<T extends keyof A & string>(
    type: T,
    id: string,
    event: EventFromLogic<MachineOf<A, T>>,
    options?: CallOptions & { readonly input?: InputFrom<MachineOf<A, T>> | undefined },
  ): Promise<ActorSnapshot<MachineOf<A, T>>>;
  /** Creates an actor from `input` (default `{ id }`) or a persisted `snapshot`. Fails with status 409 if it exists. */
  create<T extends keyof A & string>(
    type: T,
    id: string,
    ...options: CreateArguments<MachineOf<A, T>, CallOptions>
  ): Promise<ActorSnapshot<MachineOf<A, T>>>;
  /** Restarts an actor that was suspended because of an error. */
  readonly retry: Repair<A>;
  /** Pauses an actor. Until it is resumed, it rejects events, and its timers, invocations and messages are on hold. */
  readonly pause: Repair<A>;
  /** Resumes a paused actor. */
  readonly resume: Repair<A>;
  /** Overwrites an actor's state value, its context, or both, without running any actions. */
  replace<T extends keyof A & string>(
    type: T,
    id: string,
    state: Replacement,
    options?: CallOptions,
  ): Promise<ActorSnapshot<MachineOf<A, T>>>;
  /** Deletes an actor, and cancels its timers and invocations. */
  delete(type: keyof A & string, id: string, options?: CallOptions): Promise<{ readonly index: number }>;
  /**
   * Returns a request listener that serves the HTTP API from your own server. Requests whose path is not under `prefix`
   * are passed to `next`, or get 404 if there is no `next`.
   *
   * @example
   * createServer(node.handler('/api')).listen(3000);
   * app.use('/api', node.handler()); // Express removes the prefix itself
   * @throws Error unless the node has an `authorize` hook, a `tokenFile` or `insecure: true`
   */
  handler(prefix?: string): (request: IncomingMessage, response: ServerResponse, next?: () => void) => void;
  /**
   * Serves the HTTP API, including streams, as a Fetch API handler. The `authorize` hook applies. The caller must strip
   * any mount prefix from the path. Responds with 403 unless the node has a hook, a `tokenFile` or `insecure: true`.
   *
   * @example
   * app.all('/actors/*', (c) => node.fetch(c.req.raw)); // Hono
   */
  readonly fetch: (request: Request) => Promise<Response>;
  /** Shuts down gracefully: hands this node's actors over to other nodes, and finishes the requests in flight. */
  stop(): Promise<void>;
  /** Calls `stop` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void>;
};

/** Returns both ways to stop a node. */
export function stoppedBy(
  stop: () => Promise<void>,
): Pick<EmbeddedNode, 'stop' | typeof Symbol.asyncDispose> {
  return { stop, [Symbol.asyncDispose]: stop };
}

const OPTIONS = { ...settings({ idempotencyKey: IDEMPOTENCY_KEY }), ...conditions({ ifIndex: COUNT }) };
const takes = (entries: v.ObjectEntries = {}, options: v.GenericSchema = fields(OPTIONS)) =>
  v.object({ type: NAME, id: NAME, ...entries, options });
const INPUT_OPTIONS = fields({ input: CREATION.input!, ...OPTIONS });
const IMPORT_OPTIONS = fields({ ...CREATION, ...OPTIONS });

const checkArguments = createChecker({
  send: takes({ event: EVENT }, INPUT_OPTIONS),
  create: takes(
    {},
    v.lazy((options) => ('snapshot' in asObject(options) ? IMPORT_OPTIONS : INPUT_OPTIONS)),
  ),
  replace: takes({ state: STATE }),
  retry: takes(),
  pause: takes(),
  resume: takes(),
  delete: takes(),
});

/** The application's own calls are one caller. The id of a client cannot contain a space. */
const APPLICATION = 'embedded node';

/** `mayBePublic` is undefined for a test node, which has no real data. */
type Server = Pick<Serving, 'actors' | 'handle' | 'mayBePublic'>;

const UNPROTECTED =
  'node.handler() and node.fetch() would let every visitor read and change all data; give startNode an authorize hook ' +
  '(docs/access.md) or a tokenFile, or insecure: true if your own code checks each request';

/**
 * Builds the methods of an `EmbeddedNode`. `getServer` runs on each call, as a restart replaces the server.
 * @param slot a test node has none, because virtual time says nothing about load
 */
export function bindCalls(
  getServer: () => Server | Promise<Server>,
  slot?: { readonly window: CallWindow; readonly latest: Server; track<T>(call: Promise<T>): Promise<T> },
): Omit<EmbeddedNode, 'id' | 'url' | 'stop' | typeof Symbol.asyncDispose> {
  const withServer = <T>(use: (server: Server) => T | Promise<T>) => {
    const server = getServer();
    return server instanceof Promise ? server.then(use) : use(server);
  };
  const handle: HttpServer['handle'] = (request, response) =>
    void withServer((server) => {
      // A hot reload may have removed the hook since the handler was mounted.
      if (server.mayBePublic !== false) return server.handle(request, response);
      const { status, body } = new HttpError(403, ERROR.abort, UNPROTECTED);
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    });
  const fetch = createFetch(handle);
  type Method = Parameters<typeof checkArguments>[0];
  type Given = { readonly type: string; readonly id: string; readonly options: CallOptions } & Record<
    string,
    unknown
  >;
  const change = async (
    method: Method,
    given: Given,
    toCall: (plain: Given) => Omit<ActorCall, 'actor' | 'id'>,
  ) => {
    const plain = checkArguments(method, given);
    const checked = { ...toCall(plain), actor: String(given.type), id: String(given.id) } as ActorCall;
    return withServer(({ actors }) => {
      const result = call(actors, checked, given.options, slot?.window);
      return slot?.track(result) ?? result;
    });
  };
  const repair =
    (method: 'retry' | 'pause' | 'resume'): Repair<Machines> =>
    (type, id, options = {}) =>
      change(method, { type, id, options }, () => ({ type: method }));
  return {
    send: (type, id, event, options = {}) =>
      change('send', { type, id, event, options }, () => ({ type: 'send', event, input: options.input })),
    create: (type, id, ...[options = {}]) =>
      change('create', { type, id, options }, () =>
        'snapshot' in options
          ? { type: 'import', state: buildCreateBody(options) }
          : { type: 'create', ...buildCreateBody(options) },
      ),
    retry: repair('retry'),
    pause: repair('pause'),
    resume: repair('resume'),
    replace: (type, id, state, options = {}) =>
      change('replace', { type, id, state, options }, (plain) => ({ type: 'replace', state: plain.state })),
    delete: (type, id, options = {}) =>
      change('delete', { type, id, options }, () => ({ type: 'remove' })).then(({ index }) => ({ index })),
    handler(prefix = '') {
      if (slot?.latest.mayBePublic === false) throw new Error(UNPROTECTED);
      return mountHandler(handle, prefix);
    },
    fetch: async (request) => withServer(() => fetch(request)),
  };
}

/** Builds the registry of actor types from machine objects. Throws `UsageError` if a machine is invalid. */
export async function buildActorTypes(machines: Machines): Promise<ActorTypes> {
  return new ActorTypes(
    Object.entries(machines).flatMap(([name, some]) => [some].flat().map((machine) => ({ name, machine }))),
  );
}

/** Runs `run`, and appends the hint of any `UsageError` to its message, since only the CLI prints hints by itself. */
export async function explainUsageErrors<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    throw withHint(error);
  }
}

/**
 * Runs a call from the application's own code, which bypasses the `authorize` hook.
 * @throws ActorCallFailed in place of any `HttpError`
 */
export async function callAsApplication<T>(
  actors: ActorService,
  run: (caller: Caller) => Promise<T>,
): Promise<T> {
  try {
    const deadlineMs = Number.POSITIVE_INFINITY;
    return await run({
      actors,
      ask: null,
      openCursors: null,
      isRich: true,
      headers: null,
      audit: null,
      deadlineMs,
      id: APPLICATION,
    });
  } catch (error) {
    throw error instanceof HttpError ? new ActorCallFailed(error) : error;
  }
}

function mountHandler(handle: HttpServer['handle'], given: string): ReturnType<EmbeddedNode['handler']> {
  if (typeof given !== 'string' || !/^(?:\/[^?#]*)?$/.test(given))
    throw new TypeError(
      'the prefix must be a path such as "/api"; pass the result of handler() to your server',
    );
  const prefix = given.replace(/\/+$/, '');
  return (request, response, next = () => void response.writeHead(404).end()) => {
    if (!request.url?.startsWith(`${prefix}/`)) return next();
    request.url = request.url.slice(prefix.length);
    handle(request, response);
  };
}

async function call(
  service: ActorService,
  given: ActorCall,
  options: CallOptions,
  window: CallWindow | undefined,
): Promise<ActorSnapshot> {
  const { idempotencyKey, ifIndex } = options;
  const { body } = await callAsApplication(service, async (caller) => {
    const conditional = {
      ...given,
      ...(idempotencyKey === undefined ? {} : { idempotencyKey: parseIdempotencyKey(idempotencyKey) }),
      ...(ifIndex === undefined ? {} : { ifIndex }),
    };
    const ticket = window?.enter({ lane: `actors/${given.actor}`, target: given.id });
    try {
      const result = await callActor(caller, conditional, null, ticket);
      ticket?.release(null);
      return result;
    } catch (error) {
      if (error instanceof HttpError && ticket?.hasPlace)
        ticket.release(error.status < 429 ? null : error.message);
      throw error;
    } finally {
      ticket?.end();
    }
  });
  return new ActorSnapshot(fromJson(body) as SentSnapshot);
}
