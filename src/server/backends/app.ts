import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Server as TlsServer } from 'node:tls';
import Fastify, {
  type FastifyError,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
} from 'fastify';
import type { Registry } from 'prom-client';
import { ERROR } from '../../../machines/error-codes.ts';
import { RICH_JSON } from '../../client/wire/rich-json.ts';
import {
  type Logger,
  monotonicMs,
  NamedTimers,
  pollUntil,
  yieldToEventLoop,
} from '../../core/platform/index.ts';
import type { Timers } from '../../core/runtime/index.ts';
import { decodeText } from '../../core/util/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import {
  type AccessOptions,
  checkOwnCertificate,
  checkProxy,
  createOriginCheck,
  createRateLimit,
  findToken,
} from '../http/access.ts';
import { addAdmission } from '../http/admission.ts';
import { AuditLog } from '../http/audit-log.ts';
import type { Hook } from '../http/authorization.ts';
import { ByteBudget } from '../http/byte-budget.ts';
import { NO_CREDENTIALS, type NodeCredentials } from '../http/credential-files.ts';
import { trackRequests } from '../http/deadlines.ts';
import { callExecutor } from '../http/executor-calls.ts';
import { HEADER_LIMIT_BYTES, wantsEvents } from '../http/headers.ts';
import { IdleConnections } from '../http/idle-connections.ts';
import { LIMITS, type Limits } from '../http/limits.ts';
import { OpenResponses } from '../http/open-responses.ts';
import { RequestLog } from '../http/request-log.ts';
import { addResource, type Backend, type OpenBackend, type RouteContext } from '../http/route-context.ts';
import { addBatchRoute } from '../routes/batch-route.ts';
import { addConsoleRoutes } from '../routes/console-routes.ts';
import { addCredentialMetrics, addDenialMetrics, createMetrics } from '../routes/metrics.ts';
import { BACKLOG } from '../transport/sockets.ts';
import { HttpError, malformed, unavailable } from '../util/http-error.ts';
import { constant, type Live, until } from '../util/live.ts';
import { createChecks } from './request-checks.ts';

/** A node's HTTP server, which serves both the client API and the admin API. */

export type HttpOptions = {
  readonly backend: OpenBackend;
  readonly host: string;
  /** The port to listen on; 0 picks any free port. With null, the server does not listen, and serves only `handle`. */
  readonly port: number | null;
  readonly log: Logger;
  /** The node's certificate and the accepted bearer tokens. Default: plain HTTP without tokens. */
  readonly credentials?: Live<NodeCredentials>;
  /** Host names to accept in the `Host` header. IP addresses and names without a dot are always accepted. */
  readonly hosts?: readonly string[];
  /** The origins that may make cross-origin (CORS) requests to this node. */
  readonly origins?: readonly string[];
  /** The application's `authorize` hook. */
  readonly hook?: Hook | null;
  /** Whether a node without tokens or a hook also serves the visitors of a proxy. */
  readonly isInsecure?: boolean;
  readonly auditLog?: AuditLog;
  readonly budget?: ByteBudget;
  readonly etcdMetrics?: Registry | undefined;
  readonly limits?: Partial<Limits>;
};

type Route = { readonly method: string; readonly url: string };

export type HttpServer = {
  /** The server's base URL, such as `http://HOST:PORT`. Empty if it does not listen on a port. */
  readonly url: string;
  readonly actors: ActorService;
  /** Handles a request received by another HTTP server. The caller must strip any mount prefix from the URL first. */
  handle(request: IncomingMessage, response: ServerResponse): void;
  /** The routes of the API, as URL patterns such as `/actors/:type`. */
  readonly routes: readonly Route[];
  /** The router's whole table. It also has `HEAD`, and the routes that only return an error such as 405. */
  readonly routerTable: readonly Route[];
  /** Stops accepting connections, and waits for the requests in flight to finish. */
  close(): Promise<void>;
};

/**
 * Starts the HTTP server.
 * @throws Error if it cannot listen on the given address
 */
export async function openHttp(options: HttpOptions): Promise<HttpServer> {
  const { host, port, log, credentials = constant(NO_CREDENTIALS), hosts = [], origins = [] } = options;
  const { hook = null, auditLog = new AuditLog(log) } = options;
  const limits = { ...LIMITS, ...options.limits };
  const timers: Timers & { clearAll(): void } = new NamedTimers();
  const backend = options.backend({ ...limits, timers });
  const metrics = createMetrics((registry) => {
    backend.addMetrics(registry);
    addCredentialMetrics(registry, credentials);
    addDenialMetrics(registry, auditLog);
  }, options.etcdMetrics);
  const hasHook = () => hook !== null;
  const closing = new AbortController();
  const access: AccessOptions = {
    credentials: until(credentials, closing.signal),
    hosts,
    origins,
    hasHook,
    host,
  };
  const checkOrigin = createOriginCheck(access);
  const refusesProxies = !options.isInsecure && hook === null && credentials.current.tokens === null;
  const requestLog = new RequestLog(log);

  const app = createApp(limits, access.credentials);
  const openResponses = limitClients(app, limits, access, options.budget);
  trackRequests(app);
  const admit = createLoadCheck(limits, openResponses);
  const toHttpError = createErrorConverter(requestLog, auditLog);
  app.addHook('onRequest', (request, reply, done) => {
    reply.headers(HEADERS);
    if (refusesProxies) checkProxy(request);
    if (checkOrigin(request, reply)) return;
    admit(request, reply);
    // Fastify would read the body before it calls a handler for unknown paths.
    if (request.is404) throw notFound(request.url);
    if (request.url.startsWith('/ready')) checkOwnCertificate(access);
    const forwarding = request.headers.accept === RICH_JSON && backend.forwards?.();
    if (forwarding) reply.header('actorum-forwarded', forwarding);
    done();
  });
  app.addHook('onSend', (_request, reply, _payload, done) => {
    if (closing.signal.aborted) reply.header('connection', 'close');
    done();
  });
  app.addHook('onResponse', (request, reply, done) => {
    const { elapsedTime: ms, statusCode: status } = reply;
    // Keep streams out of the latency metrics, because the client decides how long they stay open.
    if (!wantsEvents(request) || status !== 200) {
      metrics.recordResponse(request.method, request.routeOptions.url ?? 'unknown', status, ms / 1000);
      if (status < 500 && ms > limits.slowMs && !isWait(request))
        requestLog.add(request, reply, status, 'slow request');
    }
    done();
  });
  app.setErrorHandler((error, request, reply) => send(reply, toHttpError(error, request, reply)));
  const routes: RouteContext = {
    app,
    actors: backend.actors,
    openResponses,
    closing: closing.signal,
    clientRoutes: new Map(),
    toHttpError,
    ...createChecks({
      access,
      hook,
      actors: backend.actors,
      auditLog,
      streamMs: limits.streamMs,
      openResponses,
    }),
  };
  const tables = addRoutes(routes, backend, () => {
    addConsoleRoutes(routes);
    backend.addRoutes(routes);
    addBatchRoute(routes, { admit, recordResponse: metrics.recordResponse });
    addResource(
      routes,
      '/metrics',
      {
        GET: async (_request, reply) => reply.type(metrics.contentType).send(await metrics.text()),
      },
      { GET: 'metrics' },
    );
  });

  const drain = prepareDrain(app, openResponses, limits);
  const isOpen = () => (port === null ? !closing.signal.aborted : app.server.listening);
  const url = await listen(app, host, port).catch((error: Error) => {
    backend.closeStreams();
    timers.clearAll();
    throw error;
  });
  return {
    url,
    actors: backend.actors,
    ...tables,
    handle: (request, response) => handOver(isOpen() ? app.server : null, request, response),
    async close() {
      closing.abort();
      backend.closeStreams();
      await (port === null ? app.close() : drain());
      timers.clearAll();
    },
  };
}

/** Limits the connections and the requests of a server, and their memory. */
function limitClients(
  app: FastifyInstance,
  limits: Limits,
  access: AccessOptions,
  budget = new ByteBudget(limits),
): OpenResponses {
  app.server.maxConnections = limits.connections;
  const openResponses = new OpenResponses(app.server, {
    limits,
    budget,
    idle: new IdleConnections(app.server, budget),
    lacksToken: (request) =>
      access.credentials.current.tokens === null ? access.hasHook() : findToken(access, request) === null,
  });
  addAdmission(app, openResponses, limits);
  return openResponses;
}

function notFound(url: string): HttpError {
  const text = `there is no ${url.slice(0, 100)}; try /ui/, /actors, /kv/KEY, /kv?prefix=, /members, /health, /ready, /metrics or /openapi.json`;
  return new HttpError(404, ERROR.notSupported, text);
}

/** Returns a function that throws an `HttpError` 429 if a request exceeds the limit of open requests or the rate. */
function createLoadCheck(limits: Limits, openResponses: OpenResponses) {
  const isWithinRate = createRateLimit(limits.requestsPerSecond);
  return (request: FastifyRequest, reply: FastifyReply) => {
    if (openResponses.isOverloaded(reply.raw)) throw unavailable('too many concurrent requests', 429);
    if (limits.requestsPerSecond !== Number.POSITIVE_INFINITY && !isWithinRate(request.ip))
      throw unavailable(
        `${request.ip} exceeded the limit of ${limits.requestsPerSecond} requests per second`,
        429,
      );
  };
}

async function listen(app: FastifyInstance, host: string, port: number | null): Promise<string> {
  if (port !== null) return app.listen({ host, port, backlog: BACKLOG });
  await app.ready();
  return '';
}

/**
 * Returns the function that closes the server gracefully. Open requests finish first. While clients are active, it keeps
 * serving them for a moment, because closing a connection could lose a request that is on its way.
 */
function prepareDrain(
  app: FastifyInstance,
  openResponses: OpenResponses,
  limits: Limits,
): () => Promise<void> {
  let activeAtMs = Number.NEGATIVE_INFINITY;
  const noteActivity = () => {
    activeAtMs = monotonicMs();
  };
  app.server.on('connection', noteActivity).on('request', noteActivity);
  const isUnused = async () => {
    // Requests may have arrived while this thread was busy.
    await yieldToEventLoop();
    if (openResponses.count > 0) noteActivity();
    return monotonicMs() - activeAtMs >= ARRIVAL_MS || (await countConnections(app)) === 0;
  };
  return async () => {
    await pollUntil(isUnused, limits.drainMs);
    const closed = app.close();
    // A connection that was just accepted may not have delivered its first request yet, so wait briefly for it.
    await pollUntil(isUnused, ARRIVAL_MS);
    // Wait for the requests in flight. Any connection left after that is idle or has a stalled client, so close it.
    await pollUntil(() => openResponses.count === 0, limits.requestMs);
    app.server.closeAllConnections();
    await closed;
  };
}

/** Calls `add` to register the routes, then adds `/openapi.json` to describe them. Returns the lists of routes. */
function addRoutes(routes: RouteContext, backend: Backend, add: () => void) {
  const served: Route[] = [];
  const routerTable: Route[] = [];
  routes.app.addHook('onRoute', ({ method, url }) => {
    for (const one of [method].flat()) routerTable.push({ method: one, url });
    // Only `addErrorRoute` registers a route for an array of methods.
    if (typeof method === 'string' && method !== 'HEAD') served.push({ method, url });
  });
  add();
  addResource(routes, '/openapi.json', {
    async GET() {
      const { types, executor } = routes.actors;
      const schemas = await callExecutor(executor, 'describeSchemas', undefined);
      if (schemas.failure !== undefined)
        throw new Error(`cannot convert the actors' schemas to JSON Schema: ${schemas.failure}`);
      return (await import('../http/openapi.ts')).buildDocument(
        served,
        types,
        schemas.value,
        backend.operations,
      );
    },
  });
  return { routes: served, routerTable };
}

/** Returns a function that converts any error to an `HttpError`, logs those with a 5xx status, and counts denials. */
function createErrorConverter(requestLog: RequestLog, { denials }: AuditLog) {
  return (error: unknown, request: FastifyRequest, reply: FastifyReply): HttpError => {
    const failure =
      error instanceof HttpError
        ? error
        : convertFrameworkError(error as FastifyError, request.routeOptions.bodyLimit);
    const reason = failure.status === 500 ? ((error as Error).stack ?? String(error)) : failure.message;
    // Do not log failed health probes. Load balancers repeat them constantly, and leader changes are logged anyway.
    const isProbe = /^\/(?:ready|health)(?:\?|$)/.test(request.url);
    // A joining node asks for its promotion until it has caught up, and logs the refusal itself.
    const isDeferredChange =
      failure.status === 503 && request.method === 'POST' && request.url === '/members';
    if (failure.status >= 500 && !isProbe && !isDeferredChange)
      requestLog.add(request, reply, failure.status, reason);
    if (failure.status === 401) denials.unauthenticated += 1;
    if (failure.status === 403) denials.forbidden += 1;
    return failure;
  };
}

/** Whether the request is a long poll that waits for an actor to reach a state. Such requests are slow by design. */
function isWait({ url, routeOptions }: FastifyRequest): boolean {
  return routeOptions.url === '/actors/:type/*' && /[?&](?:wait|state|tag|status)=/.test(url);
}

/** Dispatches a request from the application's own HTTP server to this node's routes; `server` is null after a stop. */
function handOver(server: Server | null, request: IncomingMessage, response: ServerResponse): void {
  // Fastify would wait forever for a body that a middleware has already consumed.
  const isRead = request.readableEnded && request.method !== 'GET' && request.method !== 'HEAD';
  if (server !== null && !isRead) return void server.emit('request', request, response);
  const { status, headers, body } =
    server !== null
      ? malformed(
          'the server has read the body already; mount the node before body parsers such as express.json()',
        )
      : unavailable('this node has stopped');
  response.writeHead(status, { ...headers, 'content-type': 'application/json' }).end(JSON.stringify(body));
}

/** A server is unused if it has had no request and no new connection for this long. */
const ARRIVAL_MS = 100;

const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  // Browsers send no fetch metadata over plain HTTP, except to loopback. This also keeps an `<object>` from loading.
  'x-frame-options': 'DENY',
} as const;

function createApp(limits: Limits, credentials: Live<NodeCredentials>): FastifyInstance {
  const { tls } = credentials.current;
  const server = {
    maxHeaderSize: HEADER_LIMIT_BYTES,
    headersTimeout: limits.headersMs,
    connectionsCheckingInterval: Math.min(1_000, limits.headersMs),
    keepAlive: true,
    noDelay: true,
  };
  const options = {
    bodyLimit: limits.bodyBytes,
    // Paths contain actor types, which are machine ids and can exceed Fastify's default limit of 100 characters.
    routerOptions: { maxParamLength: 4096 },
    requestTimeout: limits.requestMs,
    forceCloseConnections: 'idle',
    // Keep serving requests on existing connections during shutdown.
    return503OnClosing: false,
    // No route has a JSON schema, so skip Fastify's schema compilers, which take 60 ms to load.
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
    clientErrorHandler: refuseConnection,
    frameworkErrors: (error: FastifyError, { headers }: FastifyRequest, reply: FastifyReply) => {
      // No hook runs for a malformed URL, so Node.js would discard a body of any size.
      if (headers['content-length'] ?? headers['transfer-encoding']) reply.header('connection', 'close');
      send(reply, malformed(error.message));
    },
  } as const;
  const app = (
    tls === null
      ? Fastify({ ...options, http: server })
      : Fastify({ ...options, https: { ...server, ...tls, handshakeTimeout: limits.headersMs } })
  ) as FastifyInstance;
  credentials.changes.subscribe(() => {
    const renewed = credentials.current.tls;
    if (renewed !== null) (app.server as unknown as TlsServer).setSecureContext(renewed);
  });
  // Accept any content type, because `curl -d` labels even JSON as form data. The handlers parse the JSON.
  app.removeAllContentTypeParsers();
  // Register the common content types as well as `*`, because Fastify caches parser lookups only for explicit types.
  for (const type of ['*', 'application/json', RICH_JSON])
    app.addContentTypeParser(type, { parseAs: 'buffer' }, decodeBody);
  return app;
}

function decodeBody(
  _request: FastifyRequest,
  bytes: Buffer,
  done: (error: Error | null, text?: string) => void,
) {
  let text: string;
  try {
    text = decodeText(bytes);
  } catch {
    return done(malformed('the body is not UTF-8; send JSON in that encoding, and without compression'));
  }
  done(null, text);
}

function noSchemas(): never {
  throw new Error('a route has a JSON schema; check its request with valibot instead');
}

function send(reply: FastifyReply, error: HttpError): void {
  reply.code(error.status).headers(error.headers).send(error.body);
}

function convertFrameworkError({ statusCode = 500, message }: FastifyError, bodyLimit: number): HttpError {
  const tooLarge = `the body is too large; the limit is ${bodyLimit} bytes`;
  const text = statusCode === 413 ? tooLarge : message;
  if (statusCode < 500) return new HttpError(statusCode, ERROR.malformedRequest, text);
  return new HttpError(500, ERROR.crash, "internal error; see the node's log for details");
}

/** Responds to a request that the HTTP parser has rejected, and closes the connection. */
function refuseConnection(error: NodeJS.ErrnoException, socket: Socket): void {
  // Before the end of a TLS handshake, a response would wait forever.
  if (error.code === 'ECONNRESET' || error.code === 'ERR_TLS_HANDSHAKE_TIMEOUT' || !socket.writable) {
    socket.destroy();
    return;
  }
  const [status, text] = REFUSALS[error.code ?? ''] ?? ['400 Bad Request', 'this is not an HTTP request'];
  const body = JSON.stringify({ code: ERROR.malformedRequest, text, applied: false });
  socket.end(
    `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  // After a timeout the parser still works, and would pass on the request if its rest arrived.
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') socket.destroy();
}

const REFUSALS: { readonly [code: string]: readonly [status: string, text: string] } = {
  ERR_HTTP_REQUEST_TIMEOUT: ['408 Request Timeout', 'the request did not arrive in time'],
  HPE_HEADER_OVERFLOW: ['431 Request Header Fields Too Large', 'the headers are too long'],
  HPE_INVALID_URL: ['400 Bad Request', 'the URL is invalid; percent-encode characters outside ASCII'],
};

function countConnections({ server }: FastifyInstance): Promise<number> {
  return new Promise((resolve) => server.getConnections((_, count) => resolve(count)));
}
