import type { IncomingMessage, ServerResponse } from 'node:http';
import { fileURLToPath } from 'node:url';
import type { AnyStateMachine, EventFromLogic, InputFrom } from 'xstate';
import { encodeIdempotencyKey } from '../../machines/operations.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { ActorTypes } from '../actors/actor-types.ts';
import { HttpError } from '../actors/errors.ts';
import type { Replacement } from '../actors/persistence.ts';
import type { Issue } from '../actors/schemas.ts';
import { checkOptionNames } from '../client/options.ts';
import { ActorSnapshot } from '../client/snapshots.ts';
import { createLogger, type Logger } from '../host/log.ts';
import type { PostgresPool } from '../stores/postgres/pool.ts';
import { isUsageError } from '../util/usage.ts';
import { type ActorCall, callActor } from './actor-calls.ts';
import { runInChildProcess, runInProcess } from './executor/user-code.ts';
import { parseIdempotencyKey, parseIndex } from './headers.ts';
import type { HttpServer } from './http.ts';
import { loadPolyfills } from './load-machines.ts';
import {
  checkOptions,
  isModulePath,
  type Machines,
  type ModulePath,
  type NodeOptions,
  type ServeOptions,
} from './options.ts';
import type { UserCode } from './running-node.ts';
import { serve } from './serving.ts';

export type { DurableMeta } from '../actors/actor-types.ts';
export type { Schemas } from '../actors/schemas.ts';
export type { SourceOptions } from '../actors/sources.ts';
export type { StoredClass } from '../actors/values.ts';
export type { AccessRequest, Authorize, Limited, Verdict } from './authorization.ts';
export type { ActorSnapshot, NodeOptions, PostgresPool };

/**
 * `actorum/node`: runs a cluster node inside your own process.
 *
 * @example
 * const node = await startNode({ dataDir: 'data', actors: { order } });
 * await node.send('order', 'o-17', { type: 'PAY', amount: 5 });
 */

/** The machine of actor type `T`; a union if the type has several versions. */
type MachineOf<A extends Machines, T extends keyof A> = Extract<
  A[T] extends readonly (infer M)[] ? M : A[T],
  AnyStateMachine
>;

export type CallOptions = {
  /**
   * Makes retries safe. Calls with the same key for the same actor are applied only once, and return the same result. The
   * actor remembers the key for a day, or for `meta.idempotencyRetention`. A refused call does not use the key up.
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
   * If the actor rejected an event, `value` is its current state value, and `takes` lists the event types it accepts.
   */
  readonly value?: unknown;
  readonly takes?: readonly string[];
  /** The validation errors, if the event or input did not match its schema. */
  readonly issues?: readonly Issue[];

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
type Repair<A extends Machines> = <T extends keyof A & string>(
  type: T,
  id: string,
  options?: CallOptions,
) => Promise<ActorSnapshot<MachineOf<A, T>>>;

/**
 * A running node. Each call is routed to the node that owns the actor, and rejects with `ActorCallFailed` on failure.
 * Events and inputs are validated against the machine's schemas. The `authorize` hook is not called.
 */
export type EmbeddedNode<A extends Machines = Machines> = {
  readonly id: string;
  /** The base URL of this node's HTTP API. Pass it to `connect` from `actorum/client`. */
  readonly url: string;
  /**
   * Sends an event to an actor. The event may contain any value that can be stored in a context,
   * such as a Date or a Map.
   */
  send<T extends keyof A & string>(
    type: T,
    id: string,
    event: EventFromLogic<MachineOf<A, T>>,
    options?: CallOptions,
  ): Promise<ActorSnapshot<MachineOf<A, T>>>;
  /** Creates an actor. `input` defaults to `{ id }`. Fails with status 409 if the actor already exists. */
  create<T extends keyof A & string>(
    type: T,
    id: string,
    options?: CallOptions & { readonly input?: InputFrom<MachineOf<A, T>> },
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
   */
  handler(prefix?: string): (request: IncomingMessage, response: ServerResponse, next?: () => void) => void;
  /** Shuts down gracefully: hands this node's actors over to other nodes, and finishes the requests in flight. */
  stop(): Promise<void>;
};

/**
 * Starts a node, and resolves when it can serve requests. With the path of a module as `actors`, name the types of its
 * machines yourself: `startNode<{ order: typeof order }>({ actors: 'order.ts' })`.
 * @throws Error when an option, an address or the data directory cannot be used; the message says what to do
 */
export async function startNode<A extends Machines = Machines>(
  options: Omit<NodeOptions, 'actors'> & {
    readonly actors?: A | ModulePath | readonly ModulePath[] | undefined;
  } = {},
): Promise<EmbeddedNode<A>> {
  try {
    return (await start(options)) as never;
  } catch (error) {
    throw isUsageError(error) ? new Error(`${error.message}; ${error.hint}`) : error;
  }
}

async function start(options: NodeOptions): Promise<EmbeddedNode> {
  const checked = checkOptions(options);
  const problems: string[] = [];
  const log = createLogger(checked.logLevel, undefined, checked.logFormat);
  let onError = (text: string): void => void problems.push(text);
  const serving = await serve(checked, await openCode(options, checked, log), {
    ...log,
    error: (text) => onError(text),
  });
  onError = log.error;
  if (serving === null) throw new Error(problems.join('; '));
  const { id, actors: service, url, handle, close } = serving;
  serving.failures.subscribe(log.error);
  const failure = await serving.ready();
  if (failure !== null) {
    await close();
    throw new Error(failure);
  }
  return {
    id,
    url,
    send: (actor, id, event, given) => call(service, { type: 'send', actor, id, event }, given),
    create: (actor, id, given = {}) =>
      call(
        service,
        { type: 'create', actor, id, ...('input' in given ? { input: given.input } : {}) },
        given,
      ),
    retry: (actor, id, given) => call(service, { type: 'retry', actor, id }, given),
    pause: (actor, id, given) => call(service, { type: 'pause', actor, id }, given),
    resume: (actor, id, given) => call(service, { type: 'resume', actor, id }, given),
    replace: (actor, id, state, given) => call(service, { type: 'replace', actor, id, state }, given),
    delete: (actor, id, given) =>
      call(service, { type: 'remove', actor, id }, given).then(({ index }) => ({ index })),
    handler: (prefix = '') => mountHandler(handle, prefix),
    stop: close,
  };
}

async function openCode({ actors = {} }: NodeOptions, options: ServeOptions, log: Logger): Promise<UserCode> {
  const paths = [actors].flat().filter(isModulePath);
  const files = paths.map((path) =>
    path instanceof URL || path.startsWith('file:') ? fileURLToPath(path) : path,
  );
  if (files.length > 0) return runInChildProcess(files, options, log);
  await loadPolyfills(process.argv[1] ?? 'index.js');
  const named = Object.entries(actors as Machines).flatMap(([name, some]) =>
    [some].flat().map((machine) => ({ name, machine })),
  );
  return runInProcess(new ActorTypes(named), options);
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
  options: CallOptions = {},
): Promise<ActorSnapshot> {
  const known = ['idempotencyKey', 'ifIndex', ...(given.type === 'create' ? ['input'] : [])];
  checkOptionNames(given.type === 'remove' ? 'delete' : given.type, options, known);
  const { idempotencyKey, ifIndex } = options;
  try {
    const { body } = await callActor(
      { actors: service, ask: null, openCursors: null, isRich: true, headers: null },
      {
        ...given,
        ...(idempotencyKey === undefined
          ? {}
          : { once: encodeIdempotencyKey(parseIdempotencyKey(idempotencyKey)) }),
        ...(ifIndex === undefined ? {} : { ifIndex: parseIndex(String(ifIndex), 'ifIndex') ?? 0 }),
      },
    );
    return new ActorSnapshot(JSON.parse(body));
  } catch (error) {
    throw error instanceof HttpError ? new ActorCallFailed(error) : error;
  }
}
