import type { ActorView, JsonEvent } from '../../machines/operations.ts';
import { ActorTypes } from '../actors/actor-types.ts';
import type { Replacement } from '../actors/persistence.ts';
import { createLogger } from '../host/log.ts';
import { isUsageError } from '../util/usage.ts';
import { type ActorCall, callActor } from './actor-routes.ts';
import type { ActorService } from './actor-service.ts';
import { HttpError } from './errors.ts';
import { indexIn, onceOf } from './headers.ts';
import { checkOptions, type NodeOptions } from './options.ts';
import { serve } from './serving.ts';

export type { DurableMeta } from '../actors/actor-types.ts';
export type { SourceOptions } from '../actors/sources.ts';
export type { StoredClass } from '../actors/values.ts';
export type { NodeOptions };

/**
 * A node of a cluster inside your own program (`actorum/node`).
 *
 * @example
 * const node = await startNode({ dataDir: 'data', actors: { order } });
 * await node.send('order', 'o-17', { type: 'PAY', amount: 5 });
 */

/** An actor after a step, as plain JSON. HTTP answers with the same. */
export type SentEvent = ActorView & {
  /** The index of the step. Later steps of the actor have higher ones. */
  readonly index: number;
  readonly emitted: readonly JsonEvent[];
};

export type CallOptions = {
  /** A call that is repeated with the same key within an hour is applied once, and answered alike. */
  readonly idempotencyKey?: string;
  /** Only if the actor's latest step has this index. Otherwise the call fails with status 412. */
  readonly ifIndex?: number;
};

/** A call that has failed. It has the status and the fields that HTTP would give (docs/http.md). */
export class ActorCallFailed extends Error {
  override readonly name = 'ActorCallFailed';
  readonly status: number;
  /** One of the codes of docs/protocol.md. */
  readonly code: number;
  /** False: the call has not happened and never will. `unknown`: it may have; repeat it with its idempotency key. */
  readonly applied: false | 'unknown';
  /** When an actor does not take an event: its state, and the types of events that it takes. */
  readonly value?: unknown;
  readonly takes?: readonly string[];

  constructor(error: Pick<HttpError, 'message' | 'status' | 'code' | 'applied' | 'details'>) {
    super(error.message);
    this.status = error.status;
    this.code = error.code;
    this.applied = error.applied;
    Object.assign(this, error.details);
  }
}

/** Each call goes to whichever node owns the actor, and rejects with `ActorCallFailed`. */
export type EmbeddedNode = {
  readonly id: string;
  /** The address of the HTTP interface, for `connect` of `actorum/client`. */
  readonly url: string;
  /** Sends an event to an actor. It may hold dates, maps and all other values that a context can. */
  send<Event extends { readonly type: string }>(
    type: string,
    id: string,
    event: Event,
    options?: CallOptions,
  ): Promise<SentEvent>;
  /** Creates an actor with this input, or with `{ id }`. Fails with status 409 if it exists. */
  create(type: string, id: string, options?: CallOptions & { readonly input?: unknown }): Promise<SentEvent>;
  /** Lets a suspended actor go on. */
  retry(type: string, id: string, options?: CallOptions): Promise<SentEvent>;
  /** Stops an actor: it refuses events, and its timers, invocations and messages wait. */
  pause(type: string, id: string, options?: CallOptions): Promise<SentEvent>;
  /** Lets a paused actor go on. */
  resume(type: string, id: string, options?: CallOptions): Promise<SentEvent>;
  /** Gives an actor another state value, another context, or both. No action runs. */
  replace(type: string, id: string, state: Replacement, options?: CallOptions): Promise<SentEvent>;
  /** Deletes an actor, and ends its timers and invocations. */
  delete(type: string, id: string, options?: CallOptions): Promise<{ readonly index: number }>;
  /** Hands the leadership over, finishes the open requests, and stops. */
  stop(): Promise<void>;
};

/**
 * Starts a node, and resolves when it can serve requests.
 * @throws Error when an option, an address or the data directory cannot be used; the message says what to do
 */
export async function startNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  try {
    return await start(options);
  } catch (error) {
    throw isUsageError(error) ? new Error(`${error.message}; ${error.hint}`) : error;
  }
}

async function start(options: NodeOptions): Promise<EmbeddedNode> {
  const checked = checkOptions(options);
  const { actors = {} } = options;
  const types = new ActorTypes(
    Object.entries(actors).flatMap(([name, some]) => [some].flat().map((machine) => ({ name, machine }))),
  );
  const problems: string[] = [];
  const log = createLogger(checked.logLevel, undefined, checked.logFormat);
  let onError = (text: string): void => void problems.push(text);
  const serving = await serve(checked, types, { ...log, error: (text) => onError(text) }, false);
  onError = log.error;
  if (serving === null) throw new Error(problems.join('; '));
  const { node, actors: service, url, close } = serving;
  node.failures.subscribe(log.error);
  await node.ready();
  const { failure } = node;
  if (failure !== null) {
    await close();
    throw new Error(failure);
  }
  return {
    id: node.id,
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
    delete: (actor, id, given) => call(service, { type: 'remove', actor, id }, given),
    stop: close,
  };
}

async function call(
  service: ActorService,
  given: ActorCall,
  { idempotencyKey, ifIndex }: CallOptions = {},
): Promise<SentEvent> {
  try {
    const { body } = await callActor(service, {
      ...given,
      ...(idempotencyKey === undefined ? {} : { once: onceOf(idempotencyKey) }),
      ...(ifIndex === undefined ? {} : { ifIndex: indexIn(String(ifIndex), 'ifIndex') ?? 0 }),
    });
    return JSON.parse(body);
  } catch (error) {
    throw error instanceof HttpError ? new ActorCallFailed(error) : error;
  }
}
