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

/** What the routes of a resource need. */
export type RouteContext = {
  readonly app: FastifyInstance;
  readonly actors: ActorService;
  readonly openResponses: OpenResponses;
  /** Aborted when the node begins to shut down. */
  readonly closing: AbortSignal;
  /** @throws HttpError 401 or 403 unless the client has these rights */
  readonly authorize: (request: FastifyRequest, rights: Rights) => void;
  /** The same, but a client without a token passes if a hook decides on it. */
  readonly authorizeClient: (request: FastifyRequest, rights: Rights) => void;
  /** Asks the application's hook for this client. Null without a hook, and for an administrator. */
  readonly askerOf: (request: FastifyRequest) => Ask | null;
  /** The answer to an error. It logs those of the node. */
  readonly failureOf: (error: unknown, request: FastifyRequest, reply: FastifyReply) => HttpError;
  /** The handlers of `addClientResource`, by their URLs. */
  readonly clientRoutes: Map<string, Handlers>;
};

/** The part of the HTTP interface that depends on the store. */
export type Backend = {
  readonly actors: ActorService;
  /** What OpenAPI says about the routes that differ from those of the Raft store. */
  readonly operations?: Operations;
  /** Adds all but the console, `/batch` and `/metrics`. */
  addRoutes(routes: RouteContext): void;
  addMetrics(registry: Registry): void;
  /** Whether this node passes changes on to another one, which a client could ask directly. */
  forwards?(): boolean;
  /** Ends all streams, and opens no more. */
  closeStreams(): void;
};

export type OpenBackend = (streams: {
  readonly timers: Timers;
  /** The memory for recent changes. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
}) => Backend;

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

/** Returns the body of the answer, or sends the answer itself and returns the reply. */
export type Handler = (request: FastifyRequest, reply: FastifyReply) => unknown;

type Handlers = { readonly [method in Method]?: Handler };
type NeededRights = { readonly [method in Method]?: Rights | null };

/** What the hook is asked about a resource of operators; `operate` for all others. */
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
 * Adds a resource with its methods. All other methods get 405 and the list of these. The hook of the application decides
 * on each request as a whole, so no resource can forget it.
 * @param rights what a client must be allowed; null for everybody. By default, `read` for GET and `write` for others
 * @param bodyLimit in bytes, in place of the node's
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
    await routes.askerOf(request)?.({ action: ACTIONS[url] ?? 'operate' });
  });
}

/** Adds a resource of keys or actors. Its handlers must ask the hook about each one themselves. @see addResource */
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
