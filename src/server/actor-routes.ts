import type { FastifyReply, FastifyRequest } from 'fastify';
import { encodeRow } from '../../machines/durable/encoding.ts';
import { ERROR, encodeIdempotencyKey } from '../../machines/operations.ts';
import type { ActorFilter, FoundActor, ListOptions, Page } from '../actors/actor-service.ts';
import { HttpError, malformed, unavailable } from '../actors/errors.ts';
import { formatHistoryItem } from '../actors/history.ts';
import { RICH_JSON, revive } from '../client/values.ts';
import { wallMs, yieldToEventLoop } from '../host/clock.ts';
import { isFields } from '../protocol/values.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { shownTo } from './actor-answers.ts';
import {
  type ActorCall,
  admit,
  type Caller,
  callActor,
  checkState,
  checkStatus,
  grantFor,
  readActor,
} from './actor-calls.ts';
import { prepareActor, waitFor, watchMany } from './actor-watches.ts';
import { isDenial } from './authorization.ts';
import {
  etag,
  indexIn,
  jsonIn,
  keyIn,
  parseIdempotencyHeaders,
  parseIdempotencyKey,
  queryIn,
  wantsEvents,
} from './headers.ts';
import { addClientResource, type RouteContext } from './route-context.ts';
import { conditionIn, pageOf, pageText, watch, withConditions } from './route-helpers.ts';
import { QUERIES } from './route-schemas.ts';

/** The routes under `/actors`, which read, change, list and watch actors. */

const PREFIX = '/actors/';
const JSON_TYPE = 'application/json; charset=utf-8';
const REPAIRS = ['retry', 'pause', 'resume', 'replace', 'fire'] as const;
const FILTERS = ['state', 'status', 'version', 'olderThan'] as const;
/** The body limit of `POST /actors`: enough for 1,000 actors with long ids. */
const WATCH_BODY_BYTES = 4 * 1024 * 1024;
/** The page size for further scans, when the hook has hidden too many actors to fill the client's page. */
const SCANNED = 1000;

export function addActorRoutes(routes: RouteContext): void {
  const { actors } = routes;
  const callerOf = (request: FastifyRequest): Caller => ({
    actors,
    ask: routes.askerOf(request),
    isRich: request.headers.accept?.includes(RICH_JSON) === true,
    headers: request.headers,
  });
  addClientResource(routes, `${PREFIX}:type/*`, {
    GET: (request, reply) => {
      const caller = callerOf(request);
      if (suffixIn(request, ['history']) !== null) return history(caller, request, reply);
      const { actor, id } = actorIn(request);
      const isStream = wantsEvents(request);
      const query = queryIn(request, isStream ? ['since'] : QUERIES.actor);
      if (isStream) return watch(routes, request, reply, (after) => prepareActor(caller, actor, id, after));
      if (Object.keys(query).some((name) => name !== 'since'))
        return waitFor(caller, actor, id, query, reply);
      return read(caller, actor, id, request, reply);
    },
    POST: (request, reply) => {
      const body = valueIn(request);
      // A path that ends in `/retry` may name a repair or be part of the id. The body decides: only an event has a
      // `type`.
      const type = isFields(body) && body.type === undefined ? suffixIn(request, REPAIRS) : null;
      const { actor, id } = actorIn(request, type);
      return change(
        callerOf(request),
        type === null
          ? { type: 'send', actor, id, event: body }
          : repairOf(type, { actor, id }, body as object),
        request,
        reply,
      );
    },
    PUT: (request, reply) => {
      const target = actorIn(request);
      const body = valueIn(request);
      if (!isFields(body) || Object.keys(body).some((name) => name !== 'input'))
        throw malformed('the body must be {"input": …}, or {} for the input {"id": …}');
      return change(callerOf(request), { ...body, type: 'create', ...target }, request, reply);
    },
    DELETE: (request, reply) =>
      change(callerOf(request), { type: 'remove', ...actorIn(request) }, request, reply),
  });
  addClientResource(routes, `${PREFIX}:type`, {
    GET: (request, reply) => list(routes, callerOf(request), request, reply),
    POST: (request) => repairAll(callerOf(request), request),
  });
  addClientResource(
    routes,
    '/actors',
    {
      GET: async (request) => {
        queryIn(request, []);
        await routes.askerOf(request)?.({ action: 'types' });
        return { types: actors.types.names };
      },
      POST: (request, reply) => {
        queryIn(request, []);
        return watchMany(routes, callerOf(request), request, reply);
      },
    },
    { POST: 'read' },
    WATCH_BODY_BYTES,
  );
}

/** Parses the JSON body. For `RICH_JSON`, it also restores the dates, maps and other values that `$types` lists. */
function valueIn(request: FastifyRequest): unknown {
  const body = jsonIn(request);
  if (!request.headers['content-type']?.startsWith(RICH_JSON)) return body;
  return revive(body, (entry) => {
    const limits =
      'clients cannot send a RegExp, a BigInt of over 1000 digits, or a URL with a host of 400 characters';
    throw malformed(
      `$types has ${JSON.stringify(entry).slice(0, 200)}, which does not fit the body or the limits: ${limits}`,
    );
  });
}

function typeIn(request: FastifyRequest): string {
  return (request.params as { readonly type: string }).type;
}

/**
 * Returns the last path segment if it follows an id and is one of `suffixes`. An id that itself ends in such a segment
 * must percent-encode its slash.
 */
function suffixIn<const T extends string>({ url }: FastifyRequest, suffixes: readonly T[]): T | null {
  const [path = ''] = url.split('?', 1);
  const parts = path.slice(PREFIX.length).split('/');
  return suffixes.find((suffix) => parts.length > 2 && parts.at(-1) === suffix) ?? null;
}

type Target = Pick<ActorCall, 'actor' | 'id' | 'ifIndex' | 'once'>;

function actorIn(request: FastifyRequest, suffix: string | null = null): Target {
  const actor = typeIn(request);
  // Take the prefix from the URL, because the type may be percent-encoded there.
  const { url } = request;
  const prefix = url.startsWith(PREFIX) ? url.slice(0, url.indexOf('/', PREFIX.length) + 1) : PREFIX;
  return { actor, id: keyIn(request, prefix, suffix === null ? '' : `/${suffix}`) };
}

function repairOf(type: (typeof REPAIRS)[number] | 'remove', target: Target, fields: object): ActorCall {
  if (type === 'replace') return { type, ...target, state: fields };
  if (type === 'fire' && 'timer' in fields && Object.keys(fields).length === 1) {
    if (typeof fields.timer === 'string') return { type, ...target, timer: fields.timer };
    throw malformed('timer must be the key of one of the timers that a GET of the actor lists');
  }
  const [field] = Object.keys(fields);
  if (field === undefined) return { type, ...target };
  throw malformed(`only replace and fire take more fields, and the body has ${JSON.stringify(field)}`);
}

async function change(
  caller: Caller,
  call: ActorCall,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  queryIn(request, []);
  const { index, body } = await callActor(
    caller,
    withConditions(call, conditionIn(request), parseIdempotencyHeaders(request)),
  );
  reply.header('actorum-index', index).type(JSON_TYPE);
  if (call.type !== 'remove') reply.header('etag', etag(index));
  if (call.type === 'create') reply.code(201);
  return body;
}

async function read(
  caller: Caller,
  actor: string,
  id: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const { text, written, index } = await readActor(caller, actor, id, seenIn(request));
  reply.header('actorum-index', index);
  if (text === null) {
    const details = caller.actors.types.get(actor)?.isExplicit ? { creation: 'explicit' } : {};
    throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`, {}, details);
  }
  reply.header('etag', etag(written)).type(JSON_TYPE);
  return text;
}

/** The `Actorum-Index` header: the latest index that the client has seen. Null asks for a linearizable read. */
function seenIn({ headers }: FastifyRequest): number | null {
  return indexIn(headers['actorum-index'], 'Actorum-Index');
}

async function history(caller: Caller, request: FastifyRequest, reply: FastifyReply): Promise<string> {
  const { actor, id } = actorIn(request, 'history');
  const after = indexIn(queryIn(request, QUERIES.history).after, 'after') ?? 0;
  const { limit } = pageOf(request);
  const question = { action: 'history', type: actor, id } as const;
  const { audience, dependsOnActor } = await admit(caller, question);
  const found = await caller.actors.history(actor, id, { after, limit }, seenIn(request));
  if (found === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`);
  const { items, hasMore, index, isTruncated } = found;
  // Authorize each step separately, because the actor may have belonged to another user at that time.
  const grants = dependsOnActor
    ? await Promise.all(items.map(({ step }) => grantFor(caller, question, step.view)))
    : items.map(() => audience);
  const texts = items.flatMap(({ index: at, step }, position) => {
    const grant = grants[position];
    return grant
      ? shownTo({ ...audience, limited: grant.limited }, formatHistoryItem(at, step), step.view)
      : [];
  });
  return pageText(reply, texts, hasMore ? items.at(-1)?.index : null, index, `,"truncated":${isTruncated}`);
}

/**
 * Parses the filter and the page cursor of a request. With `olderThan`, the cursor also carries the cutoff time of the
 * first page. Otherwise a bulk repair could select actors again that it has just changed.
 */
function selectionIn(
  { state, status, version, olderThan }: { readonly [name in (typeof FILTERS)[number]]?: string },
  given: string | null,
): { readonly filter: ActorFilter; readonly after: string | null; nextOf(position: string): string } {
  checkStatus(status);
  if (olderThan === undefined)
    return { filter: { state, status, version }, after: given, nextOf: (id) => id };
  const ageMs = durationOf(olderThan);
  if (ageMs === null) throw malformed(`olderThan is ${JSON.stringify(olderThan)}; it takes ${DURATIONS}`);
  const [, first, after = null] = /^(\d+)\/(\d+\/.+)$/s.exec(given ?? '') ?? [];
  if (given !== null && after === null)
    throw malformed(
      `after is ${JSON.stringify(given)}; with olderThan it takes the "next" of the previous page`,
    );
  const beforeMs = Math.min(
    Math.max(0, Math.floor(wallMs() - ageMs)),
    Number(first ?? Number.POSITIVE_INFINITY),
  );
  return {
    filter: { state, status, version, beforeMs },
    after,
    nextOf: (position) => `${beforeMs}/${position}`,
  };
}

function flagIn(text: string | undefined, name: string): boolean {
  if (text === undefined || text === 'true' || text === 'false') return text === 'true';
  throw malformed(`${name} is ${JSON.stringify(text)}; it takes true or false`);
}

/**
 * Returns a page of the actors that the hook lets the caller read. A full page ends with a readable actor, so the
 * cursor does not reveal the id of a hidden one.
 */
async function readablePage(
  { actors, ask }: Caller,
  type: string,
  filter: ActorFilter,
  options: ListOptions,
  request: FastifyRequest,
): Promise<Page<FoundActor>> {
  const seen = seenIn(request);
  if (ask === null) return actors.list(type, filter, options, seen);
  const items: FoundActor[] = [];
  const isReadable = ({ actor: { id } }: FoundActor) =>
    ask({ action: 'read', type, id }).then(
      // Raw rows cannot be filtered, so omit them for a caller with limited access.
      ({ limited }) => limited === null || !options.withRows,
      (error) => (isDenial(error) ? false : Promise.reject(error)),
    );
  for (let { after, limit } = options; ; limit = SCANNED) {
    const page = await actors.list(type, filter, { ...options, after, limit }, seen);
    const verdicts = await Promise.all(page.items.map(isReadable));
    items.push(...page.items.filter((_, position) => verdicts[position]));
    const hasMore = page.hasMore || items.length > options.limit;
    if (!page.hasMore || items.length >= options.limit || (options.withRows && items.length > 0))
      return { items: items.slice(0, options.limit), hasMore, index: page.index };
    after = page.items.at(-1)?.position ?? null;
    await yieldToEventLoop();
    // Stop when the client has disconnected. Otherwise its retries would pile up scans.
    if (request.socket.destroyed) throw unavailable('the connection is closed', 429);
  }
}

async function list(
  routes: RouteContext,
  caller: Caller,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<unknown> {
  const type = typeIn(request);
  const query = queryIn(request, QUERIES.list);
  const [isCount, isStored] = [flagIn(query.count, 'count'), flagIn(query.stored, 'stored')];
  const { limit, after: given } = pageOf(request);
  const { filter, after, nextOf } = selectionIn(query, given);
  const seen = seenIn(request);
  await admit(caller, { action: isCount ? 'count' : 'list', type });
  if (!isCount) {
    if (isStored) {
      routes.authorize(request, 'read');
      await caller.ask?.({ action: 'backup' });
    }
    const page = { after, limit, withRows: isStored };
    const { items, hasMore, index } = await readablePage(caller, type, filter, page, request);
    const texts = items.map(({ actor, row }) =>
      JSON.stringify(isStored ? { ...actor, stored: row && encodeRow(row) } : actor),
    );
    return pageText(reply, texts, hasMore ? nextOf(items.at(-1)?.position ?? '') : null, index);
  }
  const { groups, index } = await caller.actors.counts(type, filter, seen);
  reply.header('actorum-index', index);
  return { count: groups.reduce((sum, { count }) => sum + count, 0), groups, index };
}

/** Repairs or deletes one page of the actors that match a filter. Each actor commits separately. */
async function repairAll(caller: Caller, request: FastifyRequest): Promise<object> {
  const actor = typeIn(request);
  const query = queryIn(request, QUERIES.bulk);
  const { limit, after: given } = pageOf(request);
  await admit(caller, { action: 'list', type: actor });
  const body = valueIn(request);
  const { action, ...fields } = isFields(body) ? body : { action: null };
  const type = action === 'delete' ? 'remove' : REPAIRS.find((name) => name === action);
  if (type === undefined)
    throw malformed(
      `the body must be {"action": …} with ${REPAIRS.join(', ')} or delete; an event needs an id in the path`,
    );
  const isFiltered = FILTERS.some((name) => name in query);
  if (!isFiltered && !flagIn(query.all, 'all'))
    throw malformed(`this would ${action} every ${actor}; add one of ${FILTERS.join(', ')}, or all=true`);
  const { filter, after, nextOf } = selectionIn(query, given);
  repairOf(type, { actor, id: '' }, fields);
  if (type === 'replace') checkState(fields);
  // Ignore `Idempotency-Floor`: a plain key is scoped to each actor, but all actors would share a numbered one.
  const key = request.headers['idempotency-key'];
  const repetition = key === undefined ? {} : { once: encodeIdempotencyKey(parseIdempotencyKey(key)) };
  const found = await readablePage(caller, actor, filter, { after, limit, withRows: false }, request);
  const page = found.items.map((item) => item.actor);
  // Delete and replace cannot be undone, so they skip an actor that has changed since it was listed.
  const isConditional = isFiltered && (type === 'remove' || type === 'replace');
  const results = await Promise.allSettled(
    page.map(({ id, index }) =>
      callActor(
        { ...caller, isRich: false, headers: null },
        repairOf(type, { actor, id, ...(isConditional && { ifIndex: index }), ...repetition }, fields),
      ),
    ),
  );
  const refused = results.flatMap((result, position) => {
    if (result.status === 'fulfilled') return [];
    if (!(result.reason instanceof HttpError)) throw result.reason;
    const { status, message } = result.reason;
    const id = page[position]?.id;
    if (status === 412)
      return { id, text: `${actor} ${id} took a step after its selection; select it again` };
    if (status < 429) return { id, text: message };
    throw new HttpError(
      504,
      ERROR.timeout,
      `some of the actors may have changed, and others not: ${message}`,
    );
  });
  const next = found.hasMore ? nextOf(found.items.at(-1)?.position ?? '') : null;
  const indexes = results.map((result) => (result.status === 'fulfilled' ? result.value.index : 0));
  return { changed: page.length - refused.length, refused, next, index: Math.max(found.index, ...indexes) };
}
