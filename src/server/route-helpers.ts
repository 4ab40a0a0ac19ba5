import type { FastifyReply, FastifyRequest } from 'fastify';
import {
  type EncodedIdempotencyKey,
  ERROR,
  encodeIdempotencyKey,
  type IdempotencyKey,
} from '../../machines/operations.ts';
import type { Answer, PreparedStream } from '../actors/actor-service.ts';
import { type HttpError, malformed, operationFailed, preconditionFailed } from '../actors/errors.ts';
import { asEvents, type EventSink } from './change-streams.ts';
import { parseEtags, parseIndex } from './headers.ts';
import type { RouteContext } from './route-context.ts';

/** What the routes of keys and of actors share: conditions, pages, streams of events, and errors. */

const DEFAULT_PAGE = 100;
const MAX_PAGE = 1000;
/** The estimated size of an operation without its key and value. */
export const ENVELOPE_BYTES = 100;

type Query = { readonly [name: string]: string | undefined };

/** Sets `ifIndex` and the idempotency key on `op`. It mutates `op`, because a spread is several times slower. */
export function withConditions<Op extends object>(
  op: Op,
  ifIndex: number | null,
  idempotencyKey: IdempotencyKey | null,
): Op {
  const fields = op as { ifIndex?: number; once?: EncodedIdempotencyKey };
  if (ifIndex !== null) fields.ifIndex = ifIndex;
  if (idempotencyKey !== null) fields.once = encodeIdempotencyKey(idempotencyKey);
  return op;
}

/**
 * Parses `If-Match` and `If-None-Match` into the index that the target's last write must have. Returns 0 if the target
 * must not exist, and null without a condition.
 */
export function parseCondition({ headers }: FastifyRequest): number | null {
  const expected = parseEtags(headers['if-match'], 'If-Match');
  const known = parseEtags(headers['if-none-match'], 'If-None-Match');
  if (known !== null) {
    if (known === '*' && expected === null) return 0;
    throw malformed('If-None-Match must be * for a change, without If-Match');
  }
  if (expected === null) return null;
  const [version] = expected === '*' ? [] : expected;
  if (expected.length !== 1 || version === undefined) {
    throw malformed('If-Match must be one ETag for a change, such as "17"');
  }
  // Internally, index 0 means "must not exist". No write has that index, so this ETag can never match.
  if (version === 0) throw preconditionFailed('no key was last written at index 0');
  return version;
}

/**
 * Sets the headers of a paginated response, and returns its JSON body.
 * @param items each as JSON
 * @param more further JSON fields, each preceded by a comma
 */
export function formatPage(
  reply: FastifyReply,
  items: readonly string[],
  next: unknown,
  index: number,
  more = '',
): string {
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  return `{"items":[${items.join()}],"next":${JSON.stringify(next)}${more},"index":${index}}`;
}

/** Parses the pagination parameters: the page size `limit`, and the cursor `after`. */
export function parsePage(request: FastifyRequest): {
  readonly limit: number;
  readonly after: string | null;
} {
  const { limit: wanted, after } = request.query as Query;
  const limit = wanted === undefined ? DEFAULT_PAGE : Number(wanted);
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_PAGE) {
    throw malformed(`limit is ${JSON.stringify(wanted)}; it must be a number from 1 to ${MAX_PAGE}`);
  }
  return { limit, after: after || null };
}

/** Sends changes as server-sent events: those after `Last-Event-ID` or `since`, or all from now on. */
export async function watch(
  routes: RouteContext,
  request: FastifyRequest,
  reply: FastifyReply,
  prepare: (after: number | null) => Promise<PreparedStream>,
): Promise<FastifyReply> {
  const { since } = request.query as Query;
  const { index, open } = await prepare(
    parseIndex(request.headers['last-event-id'], 'Last-Event-ID') ?? parseIndex(since, 'since'),
  );
  const sink = beginEvents(routes, reply, { 'actorum-index': index });
  if (sink !== null) open(asEvents(sink));
  return reply;
}

/** Sends the headers of a stream of server-sent events. Returns null if the connection is closed. */
export function beginEvents(
  { openResponses }: RouteContext,
  reply: FastifyReply,
  headers = {},
): EventSink | null {
  reply.hijack();
  const sink = openResponses.stream(reply.raw);
  if (sink === null) return null;
  reply.raw.writeHead(200, {
    'content-type': 'text/event-stream; charset=utf-8',
    // `no-transform` forbids compression by proxies and middleware, which would buffer the events.
    'cache-control': 'no-store, no-transform',
    connection: 'close',
    'x-accel-buffering': 'no',
    ...headers,
  });
  return sink;
}

/** Converts an error outcome, or an outcome of an unexpected type, to an `HttpError`. */
export function failure(outcome: Answer['outcome']): HttpError {
  return operationFailed(
    outcome.type === 'error' ? outcome : { code: ERROR.crash, text: `unexpected outcome ${outcome.type}` },
  );
}
