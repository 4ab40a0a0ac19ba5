import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from 'fastify';
import type { Registry } from 'prom-client';
import { ERROR } from '../../machines/operations.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { HttpError } from '../actors/errors.ts';
import type { Rights } from '../host/token.ts';
import type { Timers } from '../runtime/ports.ts';
import type { Ask, Question } from './authorization.ts';
import type { OpenResponses } from './open-responses.ts';
import type { Operations } from './route-schemas.ts';

/** The services and checks that all route handlers share. */
export type RouteContext = {
  readonly app: FastifyInstance;
  readonly actors: ActorService;
  readonly openResponses: OpenResponses;
  /** Aborted when the node begins to shut down. */
  readonly closing: AbortSignal;
  /** @throws HttpError 401 or 403 unless the client has these rights */
  readonly authorize: (request: FastifyRequest, rights: Rights) => void;
  /** Like `authorize`, but a client without a known token passes if the application has a hook to decide. */
  readonly authorizeClient: (request: FastifyRequest, rights: Rights) => void;
  /** Binds the application's hook to this request. Null without a hook, and for an admin token. */
  readonly bindHook: (request: FastifyRequest) => Ask | null;
  /** Converts any error to an `HttpError`, and logs it if its status is 5xx. */
  readonly toHttpError: (error: unknown, request: FastifyRequest, reply: FastifyReply) => HttpError;
  /** The handlers that `addClientResource` has registered, by URL pattern. `/batch` dispatches to them. */
  readonly clientRoutes: Map<string, Handlers>;
};

/** The part of the HTTP interface that depends on the store. */
export type Backend = {
  readonly actors: ActorService;
  /** The OpenAPI operations of the routes that differ from those of the Raft store. */
  readonly operations?: Operations;
  /** Adds the store's routes. The server adds the console, `/batch`, `/metrics` and `/openapi.json` itself. */
  addRoutes(routes: RouteContext): void;
  addMetrics(registry: Registry): void;
  /** Whether this node forwards writes to another node, which the client could contact directly. */
  forwards?(): boolean;
  /** Ends all streams, and opens no more. */
  closeStreams(): void;
};

export type OpenBackend = (streams: {
  readonly timers: Timers;
  /** The memory limit for the buffer of recent changes. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
}) => Backend;

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

/** A route handler. It returns the response body, or sends the response itself and returns `reply`. */
export type Handler = (request: FastifyRequest, reply: FastifyReply) => unknown;

type Handlers = { readonly [method in Method]?: Handler };
type NeededRights = { readonly [method in Method]?: Rights | null };

/** The `action` that the hook gets for each operator route. Routes that are not listed use `operate`. */
const ACTIONS: {
  readonly [url: string]: Extract<Question['action'], 'types' | 'metrics' | 'backup' | 'trace'>;
} = {
  '/metrics': 'metrics',
  '/backup': 'backup',
  '/trace': 'trace',
  '/openapi.json': 'types',
  '/charts': 'types',
  '/charts/:type': 'types',
};

/**
 * Adds the routes of one URL. Other methods get 405 with an `Allow` header. The application's hook runs before the
 * handler, so a handler cannot forget it.
 * @param rights the rights that each method needs; null makes it public. Default: `read` for GET, otherwise `write`
 * @param bodyLimit in bytes; overrides the node's limit
 */
export function addResource(
  routes: RouteContext,
  url: string,
  handlers: Handlers,
  rights?: NeededRights,
  bodyLimit?: number,
): void {
  add(routes, url, handlers, rights, bodyLimit, (needed) => async (request) => {
    routes.authorize(request, needed);
    await routes.bindHook(request)?.({ action: ACTIONS[url] ?? 'operate' });
  });
}

/** Like `addResource`, for keys and actors. Each handler must call the hook itself, with the key or the actor. */
export function addClientResource(
  routes: RouteContext,
  url: string,
  handlers: Handlers,
  rights?: NeededRights,
  bodyLimit?: number,
): void {
  routes.clientRoutes.set(url, handlers);
  add(routes, url, handlers, rights, bodyLimit, (needed) => (request, _reply, done) => {
    routes.authorizeClient(request, needed);
    done();
  });
}

function add(
  { app }: RouteContext,
  url: string,
  handlers: Handlers,
  rights: NeededRights | undefined,
  bodyLimit: number | undefined,
  check: (needed: Rights) => onRequestHookHandler,
): void {
  const methods = Object.keys(handlers) as Method[];
  for (const method of methods) {
    const needed = rights?.[method] === undefined ? (method === 'GET' ? 'read' : 'write') : rights[method];
    app.route({
      method,
      url,
      handler: handlers[method] as Handler,
      ...(bodyLimit === undefined ? {} : { bodyLimit }),
      ...(needed === null ? {} : { onRequest: check(needed) }),
    });
  }
  const taken: readonly string[] = methods.includes('GET') ? [...methods, 'HEAD'] : methods;
  const allow = taken.join(', ');
  app.route({
    method: app.supportedMethods.filter((method) => !taken.includes(method)),
    url,
    handler: ({ method }) => {
      const text = `${method} is not possible here; the methods are ${allow}`;
      throw new HttpError(405, ERROR.notSupported, text, { allow });
    },
  });
}
