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
import { indexIn, versionsIn } from './headers.ts';
import type { RouteContext } from './route-context.ts';

/** What the routes of keys and of actors share: conditions, pages, streams of events, and errors. */

const DEFAULT_PAGE = 100;
const MAX_PAGE = 1000;
/** The bytes that an operation takes besides its key and value. */
export const ENVELOPE_BYTES = 100;

type Query = { readonly [name: string]: string | undefined };

/** Adds the fields that are given to a new operation. A copy by spread would take several times as long. */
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

/** The index at which the key must have been written last; 0 if it must not exist, null without a condition. */
export function conditionIn({ headers }: FastifyRequest): number | null {
  const expected = versionsIn(headers['if-match'], 'If-Match');
  const known = versionsIn(headers['if-none-match'], 'If-None-Match');
  if (known !== null) {
    if (known === '*' && expected === null) return 0;
    throw malformed('If-None-Match must be * for a change, without If-Match');
  }
  if (expected === null) return null;
  const [version] = expected === '*' ? [] : expected;
  if (expected.length !== 1 || version === undefined) {
    throw malformed('If-Match must be one ETag for a change, such as "17"');
  }
  // No key was written at index 0, and the node takes it for a key that does not exist.
  if (version === 0) throw preconditionFailed('no key was last written at index 0');
  return version;
}

/**
 * The body of a page.
 * @param items as JSON
 * @param more further JSON fields, each after a comma
 */
export function pageText(
  reply: FastifyReply,
  items: readonly string[],
  next: unknown,
  index: number,
  more = '',
): string {
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  return `{"items":[${items.join()}],"next":${JSON.stringify(next)}${more},"index":${index}}`;
}

/** The page that a client wants: how many items, and after which one. */
export function pageOf(request: FastifyRequest): { readonly limit: number; readonly after: string | null } {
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
    indexIn(request.headers['last-event-id'], 'Last-Event-ID') ?? indexIn(since, 'since'),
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
    // Compression in a proxy or a middleware would hold events back.
    'cache-control': 'no-store, no-transform',
    connection: 'close',
    'x-accel-buffering': 'no',
    ...headers,
  });
  return sink;
}

/** The HTTP error for an outcome that is not the expected one. */
export function failure(outcome: Answer['outcome']): HttpError {
  return operationFailed(
    outcome.type === 'error' ? outcome : { code: ERROR.crash, text: `unexpected outcome ${outcome.type}` },
  );
}
