import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import Fastify, {
  type FastifyError,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
} from 'fastify';
import { ERROR } from '../../machines/operations.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { HttpError, malformed, unavailable } from '../actors/errors.ts';
import { RICH_JSON } from '../client/values.ts';
import { monotonicMs, NamedTimers, pause } from '../host/clock.ts';
import type { Logger } from '../host/log.ts';
import type { Timers } from '../runtime/ports.ts';
import { type AccessOptions, checkToken, createRateLimit, originCheck, rightsOf } from './access.ts';
import { snapshotOf } from './actor-calls.ts';
import { type Authorize, askerOf } from './authorization.ts';
import { addBatchRoute } from './batch-route.ts';
import { addConsoleRoutes } from './console-routes.ts';
import { wantsEvents } from './headers.ts';
import { createMetrics } from './metrics.ts';
import { OpenResponses } from './open-responses.ts';
import { RequestLog } from './request-log.ts';
import { addResource, type Backend, type OpenBackend, type RouteContext } from './route-context.ts';

/** The HTTP interface of a node, for applications and operators. */

export type HttpOptions = {
  readonly backend: OpenBackend;
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  readonly log: Logger;
  /** Certificate and key in PEM; null for HTTP without TLS. */
  readonly tls?: { readonly cert: string | Buffer; readonly key: string | Buffer } | null;
  /** The tokens of clients (`readClientTokens`); null lets everybody in. */
  readonly tokens?: AccessOptions['tokens'];
  /** Names under which clients reach this node. IP addresses and names without a dot are always accepted. */
  readonly hosts?: readonly string[];
  /** The origins of other pages that may use this node. */
  readonly origins?: readonly string[];
  /** Takes the place of the hook that the modules of the actors export. */
  readonly authorize?: Authorize | undefined;
  readonly limits?: Partial<Limits>;
};

export type Limits = {
  /** The longest body of a request. */
  readonly bodyBytes: number;
  /** Requests that have no answer yet. Further ones get 429. */
  readonly openRequests: number;
  /** The memory for answers that clients have not read. Beyond it, the connection with the oldest one is closed. */
  readonly unreadBytes: number;
  /** Requests from one address. Further ones get 429. */
  readonly requestsPerSecond: number;
  readonly connections: number;
  /** A client must send the headers, and the whole request, within these times. */
  readonly headersMs: number;
  readonly requestMs: number;
  /** The memory for recent changes, from which watching clients resume. */
  readonly historyBytes: number;
  readonly keepAliveMs: number;
  /** Requests that take longer are logged. */
  readonly slowMs: number;
  /** When the node closes, clients have this time to use their connections once more, and learn that they end. */
  readonly drainMs: number;
};

const LIMITS: Limits = {
  bodyBytes: 1024 * 1024,
  openRequests: 10_000,
  unreadBytes: 128 * 1024 * 1024,
  requestsPerSecond: Number.POSITIVE_INFINITY,
  connections: 10_000,
  headersMs: 10_000,
  requestMs: 30_000,
  historyBytes: 32 * 1024 * 1024,
  keepAliveMs: 15_000,
  slowMs: 1_000,
  drainMs: 1_000,
};

export type HttpServer = {
  /** `http://HOST:PORT` */
  readonly url: string;
  readonly actors: ActorService;
  /** Answers a request that another server has received. Its URL must begin with the path of a route. */
  handle(request: IncomingMessage, response: ServerResponse): void;
  /** All routes, with the placeholders of the router. */
  readonly routes: readonly { readonly method: string; readonly url: string }[];
  /** Stops accepting connections, and finishes all requests that are under way. */
  close(): Promise<void>;
};

/** @throws Error when the address cannot be used */
export async function openHttp(options: HttpOptions): Promise<HttpServer> {
  const { host, port, log, tls = null, tokens = null, hosts = [], origins = [] } = options;
  const limits = { ...LIMITS, ...options.limits };
  const timers: Timers & { clearAll(): void } = new NamedTimers();
  const backend = options.backend({ ...limits, timers });
  const metrics = createMetrics(backend.addMetrics);
  const hookOf = () => options.authorize ?? (backend.actors.types.authorize as Authorize | undefined);
  const hasHook = () => hookOf() !== undefined;
  const access: AccessOptions = { tokens, hosts, origins, hasHook, host, certificate: tls?.cert ?? null };
  const checkOrigin = originCheck(access);
  const isWithinRate = createRateLimit(limits.requestsPerSecond);
  const requestLog = new RequestLog(log);
  const closing = new AbortController();

  const app = createApp(limits, tls);
  app.server.maxConnections = limits.connections;
  const openResponses = new OpenResponses(app.server, limits.unreadBytes);
  const admit = (request: FastifyRequest) => {
    if (openResponses.count - openResponses.streams > limits.openRequests)
      throw unavailable('too many requests are open', 429);
    if (limits.requestsPerSecond !== Number.POSITIVE_INFINITY && !isWithinRate(request.ip))
      throw unavailable(`${request.ip} sends more than ${limits.requestsPerSecond} requests a second`, 429);
  };
  const failureOf = failureLogger(requestLog);
  app.addHook('onRequest', (request, reply, done) => {
    reply.headers(HEADERS);
    if (checkOrigin(request, reply)) return;
    // Node still parses the requests that it has read from a closed connection.
    if (request.socket.destroyed) throw unavailable('the connection is closed', 429);
    admit(request);
    if (request.headers.accept === RICH_JSON && backend.forwards?.())
      reply.header('actorum-forwarded', 'true');
    done();
  });
  app.addHook('onSend', (_request, reply, payload, done) => {
    if (typeof payload === 'string') openResponses.reserve(reply.raw, Buffer.byteLength(payload));
    if (closing.signal.aborted) reply.header('connection', 'close');
    done();
  });
  app.addHook('onResponse', (request, reply, done) => {
    const { elapsedTime: ms, statusCode: status } = reply;
    // A stream is open for as long as the client wants.
    if (!wantsEvents(request) || status !== 200) {
      metrics.answered(request.method, request.routeOptions.url ?? 'unknown', status, ms / 1000);
      if (status < 500 && ms > limits.slowMs && !isWait(request))
        requestLog.add(request, reply, status, 'this is slow');
    }
    done();
  });
  app.setErrorHandler((error, request, reply) => send(reply, failureOf(error, request, reply)));
  app.setNotFoundHandler(({ url, headers }, reply) => {
    if (url === '/' && headers.accept?.includes('text/html')) return reply.redirect('ui/');
    const text = `there is no ${url.slice(0, 100)}; try /ui/, /actors, /kv/KEY, /kv?prefix=, /members, /health, /ready, /metrics or /openapi.json`;
    throw new HttpError(404, ERROR.notSupported, text);
  });
  const routes: RouteContext = {
    app,
    actors: backend.actors,
    openResponses,
    closing: closing.signal,
    clientRoutes: new Map(),
    failureOf,
    ...checksOf(access, hookOf, backend.actors),
  };
  const all = addRoutes(routes, backend, () => {
    addConsoleRoutes(routes);
    backend.addRoutes(routes);
    addBatchRoute(routes, { admit, answered: metrics.answered });
    addResource(routes, '/metrics', {
      GET: async (_request, reply) => reply.type(metrics.contentType).send(await metrics.text()),
    });
  });

  const url = await app.listen({ host, port }).catch((error: Error) => {
    backend.closeStreams();
    timers.clearAll();
    throw error;
  });
  return {
    url,
    actors: backend.actors,
    routes: all,
    handle: (request, response) => handOver(app, request, response),
    async close() {
      closing.abort();
      backend.closeStreams();
      await drain(app, openResponses, limits);
      timers.clearAll();
    },
  };
}

/** Closes the server, after the requests that are under way. */
async function drain(app: FastifyInstance, openResponses: OpenResponses, limits: Limits): Promise<void> {
  await until(async () => (await countConnections(app)) === 0, limits.drainMs);
  const closed = app.close();
  // A connection may be so new that its request is still on its way.
  await until(async () => (await countConnections(app)) === 0, ARRIVAL_MS);
  // Then only connections without a request are left, and clients that do not read their answer.
  await until(() => openResponses.count === 0, limits.requestMs);
  app.server.closeAllConnections();
  await closed;
}

function checksOf(
  access: AccessOptions,
  hookOf: () => Authorize | undefined,
  actors: ActorService,
): Pick<RouteContext, 'authorize' | 'authorizeClient' | 'askerOf'> {
  return {
    authorize: (request, rights) => checkToken(access, request, rights),
    authorizeClient: (request, rights) => checkToken(access, request, rights, access.hasHook()),
    askerOf({ raw: request }) {
      const hook = hookOf();
      if (hook === undefined) return null;
      const token = rightsOf(access, request);
      return token === 'admin'
        ? null
        : askerOf(hook, { request, token }, (type, id) => snapshotOf(actors, type, id));
    },
  };
}

/** Adds routes, and the OpenAPI document about them. Returns them all. */
function addRoutes(routes: RouteContext, backend: Backend, add: () => void): HttpServer['routes'] {
  const all: HttpServer['routes'][number][] = [];
  routes.app.addHook('onRoute', ({ method, url }) => {
    // A list of methods belongs to the answer 405.
    if (typeof method === 'string' && method !== 'HEAD') all.push({ method, url });
  });
  add();
  addResource(routes, '/openapi.json', {
    GET: async () => (await import('./openapi.ts')).documentOf(all, routes.actors.types, backend.operations),
  });
  return all;
}

/** Returns a function that gives the answer to an error, and logs the faults of the node. */
function failureLogger(requestLog: RequestLog) {
  return (error: unknown, request: FastifyRequest, reply: FastifyReply): HttpError => {
    const failure =
      error instanceof HttpError
        ? error
        : frameworkError(error as FastifyError, request.routeOptions.bodyLimit);
    const reason = failure.status === 500 ? ((error as Error).stack ?? String(error)) : failure.message;
    // Load balancers ask again and again. The log has the changes of the leader.
    const isProbe = request.url === '/ready' || request.url === '/health';
    if (failure.status >= 500 && !isProbe) requestLog.add(request, reply, failure.status, reason);
    return failure;
  };
}

/** Whether a request waits for an actor, and so may take its time. */
function isWait({ url, routeOptions }: FastifyRequest): boolean {
  return routeOptions.url === '/actors/:type/*' && /[?&](?:wait|state|tag|status)=/.test(url);
}

/** Lets the routes answer a request of another server. */
function handOver({ server }: FastifyInstance, request: IncomingMessage, response: ServerResponse): void {
  // Fastify would wait in vain for a body that a middleware has read.
  const isRead = request.readableEnded && request.method !== 'GET' && request.method !== 'HEAD';
  if (server.listening && !isRead) return void server.emit('request', request, response);
  const { status, headers, body } = server.listening
    ? malformed(
        'the server has read the body already; mount the node before body parsers such as express.json()',
      )
    : unavailable('this node has stopped');
  response.writeHead(status, { ...headers, 'content-type': 'application/json' }).end(JSON.stringify(body));
}

const POLL_MS = 10;
const ARRIVAL_MS = 100;

const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
} as const;

function createApp(limits: Limits, tls: HttpOptions['tls']): FastifyInstance {
  const server = {
    headersTimeout: limits.headersMs,
    connectionsCheckingInterval: Math.min(1_000, limits.headersMs),
    keepAlive: true,
    noDelay: true,
  };
  const options = {
    bodyLimit: limits.bodyBytes,
    // The type of an actor is the id of its machine.
    routerOptions: { maxParamLength: 4096 },
    requestTimeout: limits.requestMs,
    forceCloseConnections: 'idle',
    // Requests on open connections are still served while the node closes.
    return503OnClosing: false,
    // The routes have no JSON schemas. Fastify would load its compilers for them, which takes 60 ms.
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
    clientErrorHandler: refuseConnection,
    frameworkErrors: (error: FastifyError, _request: FastifyRequest, reply: FastifyReply) => {
      send(reply, malformed(error.message));
    },
  } as const;
  const app = (
    tls === null || tls === undefined
      ? Fastify({ ...options, http: server })
      : Fastify({ ...options, https: { ...server, ...tls } })
  ) as FastifyInstance;
  // All bodies are JSON, whatever their type: curl names another one by default.
  app.removeAllContentTypeParsers();
  // Fastify remembers the parser only for a type that is named.
  for (const type of ['*', 'application/json', RICH_JSON])
    app.addContentTypeParser(type, { parseAs: 'string' }, (_request, body, done) => done(null, body));
  return app;
}

function noSchemas(): never {
  throw new Error('a route has a JSON schema; check its request with valibot instead');
}

function send(reply: FastifyReply, error: HttpError): void {
  reply.code(error.status).headers(error.headers).send(error.body);
}

function frameworkError({ statusCode = 500, message }: FastifyError, bodyLimit: number): HttpError {
  const tooLarge = `the body is too large; the limit is ${bodyLimit} bytes`;
  const text = statusCode === 413 ? tooLarge : message;
  if (statusCode < 500) return new HttpError(statusCode, ERROR.malformedRequest, text);
  return new HttpError(500, ERROR.crash, 'an internal error; the log of the node has the details');
}

/** Answers a client whose request cannot be read, and closes the connection. */
function refuseConnection(error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const [status, text] = REFUSALS[error.code ?? ''] ?? ['400 Bad Request', 'this is not an HTTP request'];
  const body = JSON.stringify({ code: ERROR.malformedRequest, text, applied: false });
  socket.end(
    `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

const REFUSALS: { readonly [code: string]: readonly [status: string, text: string] } = {
  ERR_HTTP_REQUEST_TIMEOUT: ['408 Request Timeout', 'the request did not arrive in time'],
  HPE_HEADER_OVERFLOW: ['431 Request Header Fields Too Large', 'the headers are too long'],
};

function countConnections({ server }: FastifyInstance): Promise<number> {
  return new Promise((resolve) => server.getConnections((_, count) => resolve(count)));
}

/** Resolves when this holds, and at the latest after `timeoutMs`. */
async function until(holds: () => boolean | Promise<boolean>, timeoutMs: number): Promise<void> {
  const endMs = monotonicMs() + timeoutMs;
  while (!(await holds()) && monotonicMs() < endMs) await pause(POLL_MS);
}
