import type { FastifyReply, FastifyRequest } from 'fastify';
import {
  type ClientOperation,
  type DeleteOperation,
  type EncodedIdempotencyKey,
  ERROR,
  encodeIdempotencyKey,
  type IdempotencyKey,
  type WriteOperation,
} from '../../machines/operations.ts';
import { type Answer, firstPage, type PreparedStream } from '../actors/actor-service.ts';
import {
  changesGone,
  type HttpError,
  malformed,
  notSupported,
  operationFailed,
  preconditionFailed,
  unavailable,
} from '../actors/errors.ts';
import { scopeToTarget } from '../protocol/idempotency.ts';
import { RESTORING } from '../replica/raft/backup.ts';
import { asEvents, type ChangeStreams, type EventSink, type Watched } from './change-streams.ts';
import {
  etag,
  indexIn,
  jsonIn,
  keyIn,
  ownedBy,
  parseIdempotencyHeaders,
  queryIn,
  versionsIn,
  wantsEvents,
} from './headers.ts';
import { addRegisterRoute, type Register } from './register-route.ts';
import { addClientResource, type RouteContext } from './route-context.ts';
import { QUERIES } from './route-schemas.ts';
import type { ServedNode } from './served-node.ts';

/** `/kv`: the keys of the store and their changes. */

const PREFIX = '/kv/';
const DEFAULT_PAGE = 100;
const LONGEST_PAGE = 1000;
/** How long a node may take to apply an index that the client has seen elsewhere. */
const CATCH_UP_MS = 5_000;
/** The space of an operation around its key and value. */
export const ENVELOPE_BYTES = 100;

export function addKeyRoutes(routes: RouteContext, node: ServedNode, streams: ChangeStreams): void {
  const follow = (request: FastifyRequest, reply: FastifyReply, watched: Watched) =>
    watch(routes, request, reply, (after) => prepareStream(node, streams, watched, after));

  /** Runs a function as soon as the hook, if there is one, has allowed the request. */
  const allowed = <T>(
    request: FastifyRequest,
    action: `kv.${'read' | 'write' | 'list'}`,
    key: string,
    run: (isChecked: boolean) => Promise<T>,
  ) =>
    routes
      .askerOf(request)?.({ action, key })
      .then(() => run(true)) ?? run(false);
  const write = (op: WriteOperation | DeleteOperation, request: FastifyRequest, reply: FastifyReply) =>
    allowed(request, 'kv.write', op.key as string, (isChecked) =>
      change(node, op, request, reply, isChecked),
    );

  addClientResource(routes, `${PREFIX}*`, {
    GET: (request, reply) => {
      const key = keyIn(request, PREFIX);
      queryIn(request, QUERIES.key);
      return allowed(request, 'kv.read', key, () =>
        wantsEvents(request) ? follow(request, reply, { key }) : read(node, key, request, reply),
      );
    },
    PUT: (request, reply) =>
      write({ type: 'write', key: keyIn(request, PREFIX), value: jsonIn(request) }, request, reply),
    DELETE: (request, reply) => write({ type: 'delete', key: keyIn(request, PREFIX) }, request, reply),
  });

  addClientResource(routes, '/kv', {
    GET: (request, reply) => {
      const { prefix = '' } = queryIn(request, QUERIES.keys);
      return allowed(request, 'kv.list', prefix, () =>
        wantsEvents(request) ? follow(request, reply, { prefix }) : list(node, prefix, request, reply),
      );
    },
  });

  addRegisterRoute(routes, (key) => describeRegister(node, key));
}

async function describeRegister(node: ServedNode, key: string): Promise<Register> {
  const { outcome } = await node.request({ type: 'read', key }, key.length + ENVELOPE_BYTES);
  if (outcome.type !== 'read_ok') throw failure(outcome);
  const { value, written } = outcome;
  if (written === undefined) return { chart: 'linear-register', state: 'absent', versions: [] };
  return { chart: 'linear-register', state: 'present', versions: [{ value, index: written }] };
}

type Query = { readonly [name: string]: string | undefined };

async function read(
  node: ServedNode,
  key: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const seen = indexIn(request.headers['actorum-index'], 'Actorum-Index');
  const expected = versionsIn(request.headers['if-match'], 'If-Match');
  const known = versionsIn(request.headers['if-none-match'], 'If-None-Match');
  const op: ClientOperation =
    seen === null
      ? { type: 'read', key }
      : { type: 'ryw_read', key, lastWriteIndex: seen, preferFollower: true };
  const { outcome, index } = await node.request(op, key.length + ENVELOPE_BYTES);
  if (outcome.type !== 'read_ok' && outcome.type !== 'ryw_read_ok') throw failure(outcome);
  reply.header('actorum-index', outcome.type === 'ryw_read_ok' ? outcome.index : (index ?? 0));
  const { value, written } = outcome;
  if (written === undefined) {
    const text = `the key ${JSON.stringify(key)} does not exist`;
    throw expected === null
      ? operationFailed({ code: ERROR.keyDoesNotExist, text })
      : preconditionFailed(text);
  }
  reply.header('etag', etag(written));
  if (expected !== null && !includes(expected, written)) throw changedSince(key, written);
  if (known !== null && includes(known, written)) return reply.code(304).send();
  return reply.type('application/json').send(JSON.stringify(value));
}

/** Carries out a write or a deletion. @param isChecked a hook limits what this client may do */
async function change(
  node: ServedNode,
  op: WriteOperation | DeleteOperation,
  request: FastifyRequest,
  reply: FastifyReply,
  isChecked: boolean,
): Promise<string> {
  if (request.headers['actorum-context'] !== undefined)
    throw notSupported('Actorum-Context is for --workload lww-kv --mode vv; the Raft store takes If-Match');
  const ifIndex = conditionIn(request);
  const idempotencyKey = parseIdempotencyHeaders(request);
  queryIn(request, []);
  const length = typeof request.body === 'string' ? request.body.length : 0;
  const { outcome, index } = await node.request(
    withConditions(
      op,
      ifIndex,
      idempotencyKey &&
        scopeToTarget(isChecked ? ownedBy(PREFIX + op.key, idempotencyKey) : idempotencyKey, PREFIX + op.key),
    ),
    length + ENVELOPE_BYTES,
  );
  if (index === null || outcome.type === 'error') throw failure(outcome);
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  if (op.type === 'write') reply.header('etag', etag(index));
  return `{"index":${index}}`;
}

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

/** A page of the keys with a prefix, as the node has them. */
async function list(
  node: ServedNode,
  prefix: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const { limit, after } = pageOf(request);
  await catchUp(
    node,
    indexIn(request.headers['actorum-index'], 'Actorum-Index') ?? (await latestIndex(node)),
  );
  function* texts() {
    for (const { key, value, index } of node.list(prefix, after, limit + 1))
      yield { key, text: JSON.stringify({ key, value, index }) };
  }
  const { items, hasMore } = firstPage(texts(), limit, ({ text }) => text.length);
  const next = hasMore ? items.at(-1)?.key : null;
  return reply.send(
    pageText(
      reply,
      items.map(({ text }) => text),
      next,
      node.status().revision,
    ),
  );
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
  if (!Number.isInteger(limit) || limit < 1 || limit > LONGEST_PAGE) {
    throw malformed(`limit is ${JSON.stringify(wanted)}; it must be a number from 1 to ${LONGEST_PAGE}`);
  }
  return { limit, after: after || null };
}

/** @see ActorService.watch */
export async function prepareStream(
  node: ServedNode,
  streams: ChangeStreams,
  watched: Watched,
  after: number | null,
): Promise<PreparedStream> {
  // A node that is cut off from the cluster would send nothing, and the client would notice nothing.
  const latest = await latestIndex(node);
  const index = after ?? latest;
  await catchUp(node, index);
  if (streams.isClosed) throw unavailable('this node is shutting down');
  if (after !== null && !streams.reachesBack(watched, index)) throw changesGone(index);
  return { index, open: (sink) => (streams.isClosed ? sink.end() : streams.open(sink, watched, index)) };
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

/** The index that the cluster has reached now, confirmed by a majority. */
export async function latestIndex(node: ServedNode): Promise<number> {
  const { outcome, index } = await node.request({ type: 'read', key: null }, ENVELOPE_BYTES);
  if (index === null || outcome.type === 'error') throw failure(outcome);
  return index;
}

/** Waits until this node has applied `index`. @throws HttpError 503 when it does not in time */
export async function catchUp(node: ServedNode, index: number): Promise<void> {
  if (node.status().revision < index && !(await node.reaches(index, CATCH_UP_MS)))
    throw unavailable(`this node has not reached index ${index} yet`);
  if (node.status().isRestoring) throw failure(RESTORING);
}

function includes(versions: readonly number[] | '*', written: number): boolean {
  return versions === '*' || versions.includes(written);
}

function changedSince(key: string, written: number): HttpError {
  return preconditionFailed(`the key ${JSON.stringify(key)} was last written at index ${written}`);
}

export function failure(outcome: Answer['outcome']): HttpError {
  return operationFailed(
    outcome.type === 'error' ? outcome : { code: ERROR.crash, text: `unexpected outcome ${outcome.type}` },
  );
}
