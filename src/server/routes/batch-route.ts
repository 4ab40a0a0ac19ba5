import type { OutgoingHttpHeaders } from 'node:http';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import { type JsonText, jsonList, jsonObject, parseJson, toJson } from '../../../machines/util/index.ts';
import { RICH_JSON } from '../../client/wire/rich-json.ts';
import { NamedTimers, pause, yieldToEventLoop } from '../../core/platform/index.ts';
import { isFields, nestsTooDeep } from '../../core/wire/index.ts';
import type { OpenResponses } from '../http/open-responses.ts';
import { addClientResource, type Handler, type Method, type RouteContext } from '../http/route-context.ts';
import { HttpError, malformed } from '../util/http-error.ts';

/**
 * `POST /batch` runs many key and actor calls in one HTTP request. Each call goes through its normal route handler, so
 * it is validated, authorized and handled exactly like a separate request.
 */

export const MAX_CALLS = 256;
/**
 * The maximum total length of the response bodies in a batch, in characters. Calls whose response does not fit get 504,
 * and the client must retry them individually.
 */
const MAX_LENGTH = 8 * 1024 * 1024;
/** A batch with `Actorum-Attempt` that takes longer is streamed, so that no call waits for a slow one. */
const STREAM_AFTER_MS = 100;
/** The maximum number of concurrent actor reads in one batch. This bounds memory, because one actor can be 12 MB. */
const ACTOR_READS = 16;
/**
 * So many key reads of a batch run first. If their responses fill it, the node does not load the other values. Those
 * form a single group, because each group needs its own confirmation from a quorum. For the same reason, a smaller
 * number would slow down ordinary batches.
 */
const FIRST_KEY_READS = 32;
/** The headers that each call in a batch may set. All others, such as credentials, come from the batch request. */
const CALL_HEADERS: readonly string[] = [
  'idempotency-key',
  'idempotency-floor',
  'if-match',
  'if-none-match',
  'actorum-index',
  'actorum-session',
  'actorum-stamp',
  'actorum-context',
  'actorum-timeout-ms',
  'content-type',
  'traceparent',
];
const METHODS: readonly unknown[] = ['GET', 'PUT', 'POST', 'DELETE'] satisfies Method[];
/** Matches the path of one key or actor. Like `HEADER` below, it accepts only characters that are valid in HTTP. */
const PATH = /^\/(?:kv|actors\/([^/]+))\/[!-~]*$/;
const HEADER = /^[\t -~\x80-\xff]*$/;
const JSON_LINES = 'application/jsonl';
const NO_QUERY = Object.freeze({});

export type BatchPorts = {
  /** Checks the load and rate limits for one call. Throws an `HttpError` 429 if either is exceeded. */
  admit(request: FastifyRequest, reply: FastifyReply): void;
  recordResponse(method: string, route: string, status: number, seconds: number): void;
};

/** Collects the response to one call. It implements the methods of `FastifyReply` that the route handlers use. */
class CallReply {
  status = 200;
  readonly headers: { [name: string]: string } = {};
  body = 'null';

  header(name: string, value: string | number): this {
    this.headers[name] = String(value);
    return this;
  }

  type(): this {
    return this;
  }

  code(status: number): this {
    this.status = status;
    return this;
  }

  send(body = 'null'): this {
    this.body = body;
    return this;
  }

  fail({ status, headers, body }: HttpError): void {
    for (const [name, value] of Object.entries(headers)) this.header(name, value);
    this.code(status).send(JSON.stringify(body));
  }
}

export function addBatchRoute(routes: RouteContext, ports: BatchPorts): void {
  const POST: Handler = async (request, reply) => {
    const calls = parseCalls(request);
    let mayWrite = false;
    let length = 0;
    let isFull = false;
    const runActorRead = createGroupRunner(ACTOR_READS, ACTOR_READS);
    const runKeyRead = createGroupRunner(FIRST_KEY_READS, MAX_CALLS, STREAM_AFTER_MS);
    const carryOut = async (given: unknown): Promise<JsonText> => {
      const callReply = new CallReply();
      let found: ReturnType<typeof routeCall> | undefined;
      try {
        found = routeCall(routes, request, given);
        ports.admit(request, reply);
        if (found.call.method !== 'GET' && !mayWrite) {
          routes.authorizeClient(request, 'write');
          mayWrite = true;
        }
        const { handler, call, url } = found;
        const run = () => handler(call, callReply as unknown as FastifyReply);
        const runInGroup = url === '/kv/*' ? runKeyRead : runActorRead;
        const result = await (call.method === 'GET'
          ? runInGroup(async () => (isFull || reply.raw.destroyed ? throwTooLong() : run()))
          : run());
        if (result !== callReply)
          callReply.body = typeof result === 'string' ? result : JSON.stringify(result);
        if (length + callReply.body.length > MAX_LENGTH) {
          isFull = true;
          throwTooLong();
        }
        length += callReply.body.length;
      } catch (error) {
        callReply.fail(routes.toHttpError(error, request, reply));
      }
      if (found !== undefined)
        ports.recordResponse(found.call.method, found.url, callReply.status, reply.elapsedTime / 1000);
      return jsonObject({
        status: callReply.status,
        headers: toJson(callReply.headers),
        body: callReply.body as JsonText,
      });
    };
    const { openResponses } = routes;
    const uncount = openResponses.countCalls(reply.raw, calls.length);
    return respond(openResponses, request, reply, calls.map(carryOut)).finally(uncount);
  };
  addClientResource(routes, '/batch', { POST }, { POST: 'read' });
}

/** Responds with the list of all responses, or streams each as a line with its position. */
async function respond(
  openResponses: OpenResponses,
  request: FastifyRequest,
  reply: FastifyReply,
  pending: readonly Promise<JsonText>[],
): Promise<JsonText | FastifyReply> {
  const all = Promise.all(pending);
  const timers = new NamedTimers();
  const isSlow = await new Promise<boolean>((resolve, reject) => {
    all.then(() => resolve(false), reject);
    if ('actorum-attempt' in request.headers) timers.set('stream', STREAM_AFTER_MS, () => resolve(true));
  });
  timers.clearAll();
  // A response would end the accounting of a request that still waits for its authorization.
  if (!isSlow || openResponses.isAnonymous(request.raw)) {
    reply.type('application/json; charset=utf-8');
    return jsonList(await all);
  }
  const { raw } = reply;
  // The second header tells nginx not to buffer the response.
  reply.type(JSON_LINES).header('x-accel-buffering', 'no').hijack();
  raw.writeHead(200, reply.getHeaders() as OutgoingHttpHeaders);
  const write = (response: JsonText, position: number) => {
    if (raw.destroyed) return;
    raw.write(`{"position":${position},${response.slice(1).replaceAll('\n', ' ')}\n`);
    openResponses.reserve(raw, raw.writableLength);
  };
  await Promise.all(pending.map(async (response, position) => write(await response, position)));
  raw.end();
  return reply;
}

function throwTooLong(): never {
  const text = 'the batch response is too large; retry this call on its own';
  throw new HttpError(504, ERROR.timeout, text, {}, { tooLarge: true });
}

/**
 * Returns a function that runs tasks in groups. Between two groups it yields to the event loop.
 * @param patienceMs how long after the first outcome of a group the next one starts at the latest
 */
function createGroupRunner(
  firstSize: number,
  laterSize: number,
  patienceMs?: number,
): (task: () => Promise<unknown>) => Promise<unknown> {
  let before: Promise<void> | null = null;
  const group: Promise<unknown>[] = [];
  return (task) => {
    const size = before === null ? firstSize : laterSize;
    if (group.length === size) before = awaitGroup(group.splice(0), patienceMs).then(yieldToEventLoop);
    const result = before === null ? task() : before.then(task);
    group.push(result);
    return result;
  };
}

function awaitGroup(group: readonly Promise<unknown>[], patienceMs?: number): Promise<unknown> {
  const all = Promise.allSettled(group);
  if (patienceMs === undefined) return all;
  const wait = () => pause(patienceMs);
  return Promise.race([all, Promise.race(group).then(wait, wait)]);
}

function parseCalls({ body }: FastifyRequest): readonly unknown[] {
  const calls = typeof body === 'string' && !nestsTooDeep(body) ? parseJson(body) : null;
  if (Array.isArray(calls) && calls.length <= MAX_CALLS) return calls;
  throw malformed(
    `the body must be a list of up to ${MAX_CALLS} calls: {"method", "path", "headers", "body"}`,
  );
}

/** Validates one call of a batch, converts it to a request, and finds its route handler. */
function routeCall({ clientRoutes }: RouteContext, batch: FastifyRequest, given: unknown) {
  const { method, path, headers = NO_QUERY, body } = isFields(given) ? given : ({} as never);
  const match = typeof path === 'string' && !/[?#]/.test(path) ? PATH.exec(path) : null;
  if (match === null || !METHODS.includes(method) || !isFields(headers))
    throw malformed('a call needs a "method", and the "path" of one key or actor without a query');
  // As the body of a request of its own, a text with a lone surrogate would not be UTF-8.
  if (body !== undefined && (typeof body !== 'string' || /\p{Surrogate}/u.test(body)))
    throw malformed('the "body" of a call must be a string with JSON, and without lone surrogates');
  const own: { [name: string]: string } = batch.headers.accept?.includes(RICH_JSON)
    ? { accept: RICH_JSON }
    : {};
  for (const [name, value] of Object.entries(headers)) {
    const lower = name.toLowerCase();
    if (!CALL_HEADERS.includes(lower) || typeof value !== 'string' || !HEADER.test(value))
      throw malformed(
        `a call cannot have this header ${JSON.stringify(name)}; it takes ${CALL_HEADERS.join(', ')}`,
      );
    own[lower] = value;
  }
  const [, type] = match;
  const url = type === undefined ? '/kv/*' : '/actors/:type/*';
  const handler = clientRoutes.get(url)?.[method as Method];
  if (handler === undefined)
    throw new HttpError(404, ERROR.notSupported, `this node has no ${method} ${url}`);
  const params = { type: type?.includes('%') ? decodeType(type) : type };
  const call = { method, url: path, headers: own, body, params, query: NO_QUERY, raw: batch.raw };
  return { url, handler, call: call as unknown as FastifyRequest };
}

function decodeType(type: string): string {
  try {
    return decodeURIComponent(type);
  } catch {
    throw malformed(`the type ${JSON.stringify(type)} is not percent-encoded UTF-8`);
  }
}
