import type {
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  onRequestHookHandler,
  preParsingHookHandler,
} from 'fastify';
import type { Registry } from 'prom-client';
import { ERROR } from '../../../machines/error-codes.ts';
import type { Rights } from '../../core/platform/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { HttpError } from '../util/http-error.ts';
import type { AuditEntry } from './audit-log.ts';
import type { Ask, Question } from './authorization.ts';
import type { StreamOptions } from './change-streams.ts';
import type { OpenResponses } from './open-responses.ts';
import type { RouteOperations } from './route-schemas.ts';

export type RequestChecks = {
  /** Checks the request's bearer token. Throws an `HttpError` 401 or 403 unless the token grants `rights`. */
  readonly authorize: (request: FastifyRequest, rights: Rights) => void;
  /**
   * Like `authorize` above, but accepts a missing or unknown token if the application has its own access hook, which
   * then checks the request.
   */
  readonly authorizeClient: (request: FastifyRequest, rights: Rights) => void;
  /** Whether the request's token rules out every change. */
  readonly isReadOnly: (request: FastifyRequest) => boolean;
  /** Binds the application's `authorize` hook to a request. Returns null if there is no hook, or for an admin token. */
  readonly bindHook: (request: FastifyRequest) => Ask | null;
  /**
   * Calls `end` when the client of a stream or a long poll must present its credentials again: within a minute if the
   * hook applies to it, and otherwise within a minute after its token has lost the `needed` rights (default: `read`).
   */
  readonly onStreamExpiry: (reply: FastifyReply, end: () => void, needed?: Rights) => void;
  /**
   * Awaits an operation, and writes it to the audit log unless it was refused.
   * @param entries a function gets the operation's result, or undefined if its outcome is unknown
   */
  readonly audit: <T>(
    request: FastifyRequest,
    entries: AuditEntry | ((result: T | undefined) => readonly AuditEntry[]),
    operation: Promise<T>,
  ) => Promise<T>;
};

/** The services and checks that all route handlers share. */
export type RouteContext = RequestChecks & {
  readonly app: FastifyInstance;
  readonly actors: ActorService;
  readonly openResponses: OpenResponses;
  /** Aborted when the node begins to shut down. */
  readonly closing: AbortSignal;
  /** Converts any error to an `HttpError`, and logs it if its status is 5xx. */
  readonly toHttpError: (error: unknown, request: FastifyRequest, reply: FastifyReply) => HttpError;
  /** Maps each URL pattern registered by `addClientResource` to its handlers. `/batch` dispatches its calls to them. */
  readonly clientRoutes: Map<string, Handlers>;
};

/** The part of the HTTP interface that depends on the store. */
export type Backend = {
  readonly actors: ActorService;
  /** Overrides for the OpenAPI document, for routes that behave differently than in the Raft store. */
  readonly operations?: RouteOperations;
  /** Adds the store's routes. The server adds the console, `/batch`, `/metrics` and `/openapi.json` itself. */
  addRoutes(routes: RouteContext): void;
  addMetrics(registry: Registry): void;
  /**
   * Whether this node forwards writes to another node. If so, clients that accept `RICH_JSON` get the
   * `Actorum-Forwarded` header, so that they can switch to the other node. Returns its value, or null.
   */
  forwards?(): 'true' | 'no-leader' | null;
  /** Ends all watch streams, and rejects new ones. */
  closeStreams(): void;
};

export type OpenBackend = (streams: StreamOptions) => Backend;

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

/** A route handler. It returns the response body, or sends the response itself and returns `reply`. */
export type Handler = (request: FastifyRequest, reply: FastifyReply) => unknown;

export type Handlers = { readonly [method in Method]?: Handler };
export type BodyLimit = { readonly bodyLimit: number; readonly preParsing?: preParsingHookHandler };
type BodyLimits = { readonly [method in Method]?: BodyLimit };
type NeededRights = { readonly [method in Method]?: Rights | null };

/** Maps admin routes to the `action` that is passed to the `authorize` hook. Unlisted routes use `operate`. */
const ACTIONS: {
  readonly [url: string]: Extract<Question['action'], 'types' | 'metrics' | 'backup' | 'trace'>;
} = {
  '/metrics': 'metrics',
  '/backup': 'backup',
  '/outbox': 'backup',
  '/trace': 'trace',
  '/openapi.json': 'types',
  '/charts': 'types',
  '/charts/:type': 'types',
};

/**
 * Registers the handlers of one URL. Other methods get 405 with an `Allow` header. Unless a method is public, the token
 * check and the application's `authorize` hook run automatically before its handler.
 * @param rights the rights required for each method; null makes a method public. Default: `read` for
 *   GET, otherwise `write`
 * @param bodyLimits the maximum body size in bytes for each method; overrides the node's limit
 */
export function addResource(
  routes: RouteContext,
  url: string,
  handlers: Handlers,
  rights?: NeededRights,
  bodyLimits?: BodyLimits,
): void {
  add(routes, url, handlers, rights, bodyLimits, (needed) => async (request) => {
    routes.authorize(request, needed);
    await routes.bindHook(request)?.({ action: ACTIONS[url] ?? 'operate' });
  });
}

/**
 * Like `addResource`, but for key and actor routes. It does not call the `authorize` hook: each handler must do that
 * itself, because only the handler knows which key or actor is accessed.
 */
export function addClientResource(
  routes: RouteContext,
  url: string,
  handlers: Handlers,
  rights?: NeededRights,
  bodyLimits?: BodyLimits,
): void {
  routes.clientRoutes.set(url, handlers);
  add(routes, url, handlers, rights, bodyLimits, (needed) => (request, _reply, done) => {
    routes.authorizeClient(request, needed);
    done();
  });
}

function add(
  { app }: RouteContext,
  url: string,
  handlers: Handlers,
  rights: NeededRights | undefined,
  bodyLimits: BodyLimits | undefined,
  check: (needed: Rights) => onRequestHookHandler,
): void {
  const methods = Object.keys(handlers) as Method[];
  for (const method of methods) {
    const needed = rights?.[method] === undefined ? (method === 'GET' ? 'read' : 'write') : rights[method];
    app.route({
      method,
      url,
      handler: handlers[method]!,
      ...bodyLimits?.[method],
      ...(needed === null ? {} : { onRequest: check(needed) }),
    });
  }
  const taken: readonly string[] = methods.includes('GET') ? [...methods, 'HEAD'] : methods;
  const allow = taken.join(', ');
  const others = app.supportedMethods.filter((method) => !taken.includes(method));
  addErrorRoute(app, others, url, (method) => {
    const text = `${method} is not allowed here; the allowed methods are ${allow}`;
    return new HttpError(405, ERROR.notSupported, text, { allow });
  });
}

/** Registers a route that only returns an error. It checks no token, so it must not read a body. */
export function addErrorRoute(
  app: FastifyInstance,
  methods: readonly string[],
  url: string,
  explain: (method: string) => HttpError,
): void {
  const refuse = ({ method }: FastifyRequest) => {
    throw explain(method);
  };
  app.route({ method: [...methods], url, onRequest: refuse, handler: refuse });
}
