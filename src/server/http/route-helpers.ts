import type { FastifyReply, FastifyRequest } from 'fastify';
import { Subject } from 'rxjs';
import { ERROR } from '../../../machines/error-codes.ts';
import {
  type JsonFields,
  type JsonText,
  jsonList,
  jsonObject,
  toJson,
} from '../../../machines/util/index.ts';
import type { StoreResponse } from '../actors/actor-service.ts';
import { HttpError, malformed, operationFailed, preconditionFailed } from '../util/http-error.ts';
import type { IdempotencyKey } from '../wire/operations.ts';
import type { EventSink } from './change-streams.ts';
import { type Cursor, parseCursor, parseEtags } from './headers.ts';
import type { RouteContext } from './route-context.ts';

/** Helpers shared by the key and actor routes: conditional requests, pagination, server-sent events and errors. */

const DEFAULT_PAGE = 100;
const MAX_PAGE = 1000;
/** The estimated size of an encoded store operation, such as a write, excluding its key and value. */
export const ENVELOPE_BYTES = 100;

export type Query = { readonly [name: string]: string | undefined };

/** Sets `ifIndex` and the idempotency key on `op`. Mutates `op`, because copying it is several times slower. */
export function withConditions<Op extends object>(
  op: Op,
  ifIndex: number | null,
  idempotencyKey: IdempotencyKey | null,
): Op {
  const fields = op as { ifIndex?: number; idempotencyKey?: IdempotencyKey };
  if (ifIndex !== null) fields.ifIndex = ifIndex;
  if (idempotencyKey !== null) fields.idempotencyKey = idempotencyKey;
  return op;
}

/**
 * Parses the `If-Match` and `If-None-Match` headers of a write request. Returns the log index at which the key or actor
 * must have last been written, 0 if it must not exist, or null if the write is unconditional.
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
  // Reject the ETag "0" here. No write has index 0, and the store would interpret 0 as "must not exist".
  if (version === 0) throw preconditionFailed('no key was last written at index 0');
  return version;
}

/** Refuses `If-Match` and `If-None-Match` for a request that has no ETag. Ignoring them would drop a condition. */
export function refuseConditions({ headers }: FastifyRequest): void {
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw malformed('If-Match and If-None-Match are for one key; use the comparisons of POST /txn');
}

/**
 * Sets the headers of a paginated response, and returns its JSON body.
 * @param more extra fields for the body
 */
export function formatPage(
  reply: FastifyReply,
  items: readonly JsonText[],
  next: unknown,
  index: number,
  more: JsonFields = {},
): string {
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  return jsonObject({ items: jsonList(items), next: toJson(next), ...more, index });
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

/** Parses the position after which a stream begins; null if the request names none. */
export function parseSince({ headers, query }: FastifyRequest): Cursor | null {
  return (
    parseCursor(headers['last-event-id'], 'Last-Event-ID') ?? parseCursor((query as Query).since, 'since')
  );
}

/**
 * Writes the response headers for server-sent events, and returns the sink. Returns null if the connection is closed.
 */
export function beginEvents(
  { openResponses, onStreamExpiry }: RouteContext,
  reply: FastifyReply,
  headers = {},
): EventSink | null {
  const sink = openResponses.stream(reply.raw);
  reply.hijack();
  if (sink === null) return null;
  reply.raw.writeHead(200, {
    'content-type': 'text/event-stream; charset=utf-8',
    // `no-transform` forbids compression by proxies and middleware, which would buffer the events.
    'cache-control': 'no-store, no-transform',
    connection: 'close',
    'x-accel-buffering': 'no',
    ...headers,
  });
  const expiry = new Subject<void>();
  onStreamExpiry(reply, () => {
    // On a busy node, the index of the last keep-alive may have left the history already.
    expiry.next();
    // Other clients of server-sent events ignore this field, and reconnect as after any end.
    sink.write('reconnect: now\n\n');
    sink.end();
  });
  return Object.assign(sink, { expiry });
}

/** Returns the error for an actor, a type or a key that does not exist. `details` become fields of its body. */
export function notFound(text: string, details = {}): HttpError {
  return new HttpError(404, ERROR.keyDoesNotExist, text, {}, details);
}

/**
 * Converts the result of a failed store operation to an `HttpError`. Any other result is treated as an internal error.
 */
export function failure(outcome: StoreResponse['outcome']): HttpError {
  return operationFailed(
    outcome.type === 'error' ? outcome : { code: ERROR.crash, text: `unexpected outcome ${outcome.type}` },
  );
}
