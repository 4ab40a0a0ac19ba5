import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import { REPAIR_NAMES, REQUESTS, type Repair } from '../../../machines/server/actor-requests.ts';
import { type JsonText, toJson } from '../../../machines/util/index.ts';
import { FILTER_NAMES } from '../../client/wire/actor-lists.ts';
import { RICH_JSON } from '../../client/wire/rich-json.ts';
import { wallMs } from '../../core/platform/index.ts';
import { isFields } from '../../core/wire/index.ts';
import type { FoundActor } from '../actors/actor-service.ts';
import { parseBody, reviveBody, type ValueText } from '../actors/model/bodies.ts';
import { nameOf } from '../actors/model/record.ts';
import { toRichJson } from '../actors/model/tagged-json.ts';
import { MAX_IMPORT_BYTES } from '../actors/step/export.ts';
import { formatHistoryItem } from '../actors/step/history.ts';
import { isCurrent } from '../actors/step/show.ts';
import { Cursors } from '../http/cursors.ts';
import { findClient, parseDeadline } from '../http/deadlines.ts';
import { type Caller, unlessForbidden } from '../http/disclosure.ts';
import {
  etag,
  parseFlag,
  parseIdempotencyHeaders,
  parseIdempotencyKey,
  parseIndex,
  parseKey,
  parseQuery,
  wantsEvents,
} from '../http/headers.ts';
import { allowLargeBodies } from '../http/large-bodies.ts';
import { LIMITS } from '../http/limits.ts';
import { addClientResource, addResource, type Handlers, type RouteContext } from '../http/route-context.ts';
import { formatPage, notFound, parseCondition, parsePage, withConditions } from '../http/route-helpers.ts';
import { QUERIES } from '../http/route-schemas.ts';
import { HttpError, malformed, requireFormat } from '../util/http-error.ts';
import { encodeRow } from '../wire/actor-encoding.ts';
import {
  type ActorCall,
  admit,
  callActor,
  checkState,
  readActor,
  readExport,
  requireType,
} from './actor-calls.ts';
import { parseFilters } from './actor-filters.ts';
import {
  checkEscapes,
  checkWhere,
  countActors,
  isWhere,
  listActors,
  parseWhere,
  type Selection,
} from './actor-lists.ts';
import { waitFor, watchMany, watchOne } from './actor-watches.ts';
import { keepSelection } from './bulk-selection.ts';

/** The routes under `/actors`, which read, change, list and watch actors. */

const PREFIX = '/actors/';
/** The last path segments with which a `POST` is no plain event. */
const COMMANDS = ['send', ...REPAIR_NAMES] as const;
const JSON_TYPE = 'application/json; charset=utf-8';
/** The maximum body size of `POST /actors`. It is enough to watch 1,000 actors with long ids. */
const WATCH_BODY_BYTES = 4 * 1024 * 1024;

export function addActorRoutes(routes: RouteContext): void {
  const { actors } = routes;
  const cursors = new Cursors(() => actors.secret());
  const buildCaller = (request: FastifyRequest): Caller => {
    const ask = routes.bindHook(request);
    return {
      actors,
      ask,
      openCursors: ask && ((name) => cursors.open(request.raw, name)),
      isRich: request.headers.accept?.includes(RICH_JSON) === true,
      headers: request.headers,
      deadlineMs: parseDeadline(request),
      id: findClient(request),
      audit: (entry, operation) => routes.audit(request, entry, operation),
    };
  };
  const forOneActor: Handlers = {
    GET: (request, reply) => {
      const caller = buildCaller(request);
      if (matchSuffix(request, ['history']) !== null) return history(caller, request, reply);
      if (matchSuffix(request, ['export']) !== null) return exportOne(routes, caller, request, reply);
      const { actor, id } = parseTarget(request);
      const isStream = wantsEvents(request);
      const query = parseQuery(request, isStream ? ['since', 'replay'] : QUERIES.actor);
      if (isStream) {
        const replay = parseFlag(query.replay, 'replay');
        return watchOne(routes, caller, { type: actor, id, replay }, request, reply);
      }
      if (Object.keys(query).some((name) => name !== 'since'))
        return waitFor(routes, caller, { type: actor, id }, query, reply);
      return read(caller, actor, id, request, reply);
    },
    POST: (request, reply) => {
      const body = parseRichBody(request);
      // In a path like `/actors/order/a/retry`, `retry` may be a command or part of the actor id. If the body has a
      // `type`, it is an event, and `retry` is part of the id. `send` is always a command, because an event whose
      // caller has forgotten the wrapper would otherwise reach another actor.
      const type = matchSuffix(request, isFields(body) && body.type === undefined ? COMMANDS : ['send']);
      return change(buildCaller(request), buildPost(type, parseTarget(request, type), body), request, reply);
    },
    PUT: async (request, reply) => {
      const target = parseTarget(request);
      const sent = readBodyText(request);
      if (sent !== null && sent.text.length > LIMITS.bodyBytes)
        return change(buildCaller(request), { type: 'import', ...target, body: sent }, request, reply);
      const body = parseBody(request.body);
      if (isFields(body) && 'snapshot' in body)
        return change(buildCaller(request), { type: 'import', ...target, state: body }, request, reply);
      if (isRich(request)) reviveBody(body, false);
      if (!isFields(body) || Object.keys(body).some((name) => name !== 'input'))
        throw malformed('the body must be {"input": …}, {"snapshot": …}, or {} for the input {"id": …}');
      return change(buildCaller(request), { ...body, type: 'create', ...target }, request, reply);
    },
    DELETE: (request, reply) =>
      change(buildCaller(request), { type: 'remove', ...parseTarget(request) }, request, reply),
  };
  const forImports = allowLargeBodies(MAX_IMPORT_BYTES, (request) =>
    routes.bindHook(request)?.({ action: 'operate' }),
  );
  addClientResource(routes, `${PREFIX}:type/*`, forOneActor, {}, { PUT: forImports });
  addClientResource(routes, `${PREFIX}:type`, {
    GET: (request, reply) => list(routes, buildCaller(request), request, reply),
    POST: (request) => repairAll(buildCaller(request), request),
  });
  addClientResource(
    routes,
    '/actors',
    {
      GET: async (request) => {
        parseQuery(request, []);
        await routes.bindHook(request)?.({ action: 'types' });
        return { types: actors.types.names };
      },
      POST: (request, reply) => {
        parseQuery(request, []);
        return watchMany(routes, buildCaller(request), request, reply);
      },
    },
    { POST: 'read' },
    { POST: { bodyLimit: WATCH_BODY_BYTES } },
  );
  addResource(routes, '/outbox', {
    GET: async (request, reply) => {
      parseQuery(request, QUERIES.outbox);
      const { after, limit } = parsePage(request);
      const { items, hasMore, index } = await actors.messages(after, limit);
      const texts = items.map((message) => toJson(message));
      return formatPage(reply, texts, hasMore ? items.at(-1)?.id : null, index);
    },
  });
}

/**
 * Parses the JSON body. For the content type `RICH_JSON`, also revives the dates, maps and so on listed in `$types`.
 */
function parseRichBody(request: FastifyRequest): unknown {
  const body = parseBody(request.body);
  return isRich(request) ? reviveBody(body, false) : body;
}

function readBodyText(request: FastifyRequest): ValueText | null {
  const { body: text } = request;
  return typeof text === 'string' ? { text, format: isRich(request) ? 'rich' : 'json' } : null;
}

function isRich({ headers }: FastifyRequest): boolean {
  return headers['content-type']?.startsWith(RICH_JSON) === true;
}

function readType(request: FastifyRequest): string {
  return (request.params as { readonly type: string }).type;
}

/**
 * Returns the last path segment if it is one of `suffixes` and follows an actor id, and otherwise null. To address an
 * actor whose id ends in such a suffix, such as `a/history`, clients must percent-encode the slash.
 */
function matchSuffix<const T extends string>({ url }: FastifyRequest, suffixes: readonly T[]): T | null {
  const [path = ''] = url.split('?', 1);
  const parts = path.slice(PREFIX.length).split('/');
  return suffixes.find((suffix) => parts.length > 2 && parts.at(-1) === suffix) ?? null;
}

type Target = Pick<ActorCall, 'actor' | 'id' | 'ifIndex' | 'idempotencyKey'>;

function parseTarget(request: FastifyRequest, suffix: string | null = null): Target {
  const actor = readType(request);
  // Cut the `/actors/TYPE/` prefix from the raw URL instead of building it, because TYPE may be percent-encoded.
  const { url } = request;
  const prefix = url.startsWith(PREFIX) ? url.slice(0, url.indexOf('/', PREFIX.length) + 1) : PREFIX;
  return { actor, id: parseKey(request, prefix, suffix === null ? '' : `/${suffix}`, 'id') };
}

function buildPost(
  command: (typeof COMMANDS)[number] | null,
  { actor, id }: Target,
  body: unknown,
): ActorCall {
  if (command === null) return { type: 'send', actor, id, event: body };
  if (command !== 'send') return buildRepair(command, { actor, id }, body as object);
  const { event, input, ...others } = isFields(body) ? body : {};
  if (event === undefined || Object.keys(others).length > 0)
    throw malformed(
      'the body must be {"event": {"type": …}, "input": …}; the input may be left out. If the id of the actor ends in /send, write %2Fsend',
    );
  return { type: 'send', actor, id, event, input };
}

function buildRepair(type: Repair | 'remove', target: Target, fields: object): ActorCall {
  if (type === 'replace') return { type, ...target, state: fields };
  for (const [name, value] of Object.entries(fields)) {
    if (name !== REQUESTS[type].payload?.field)
      throw malformed(`${type} takes no field ${JSON.stringify(name)}; remove it from the body`);
    if (typeof value !== 'string')
      throw malformed(`${name} must be a string, as a GET of the actor shows it`);
  }
  return { ...fields, type, ...target };
}

async function change(
  caller: Caller,
  call: ActorCall,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  parseQuery(request, []);
  const { index, body, cursor } = await callActor(
    caller,
    withConditions(call, parseCondition(request), parseIdempotencyHeaders(request)),
    readBodyText(request),
  );
  reply.header('actorum-index', index).type(JSON_TYPE);
  if (cursor !== undefined) reply.header('actorum-cursor', cursor);
  if (call.type !== 'remove') reply.header('etag', etag(index));
  if (call.type === 'create' || call.type === 'import') reply.code(201);
  return body;
}

async function read(
  caller: Caller,
  actor: string,
  id: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const seen = parseSeenIndex(request);
  const { text, written, index, cursor, absent } = await readActor(
    await admit(caller, 'read', actor, id),
    seen,
  );
  reply.header('actorum-index', index);
  if (cursor !== undefined) reply.header('actorum-cursor', cursor);
  if (text === null) {
    const details = caller.actors.types.get(actor)?.isExplicit ? { creation: 'explicit' } : {};
    throw notFound(`${actor} ${id} does not exist`, { ...details, ...absent });
  }
  reply.header('etag', etag(written)).type(JSON_TYPE);
  return text;
}

/**
 * Parses `Actorum-Index`, the latest log index that the client has seen. Null (no header) means a linearizable read.
 */
function parseSeenIndex({ headers }: FastifyRequest): number | null {
  return parseIndex(headers['actorum-index'], 'Actorum-Index');
}

/** An export has the inputs of invocations and the events of timers, so it needs the permissions of a backup. */
async function exportOne(
  routes: RouteContext,
  caller: Caller,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const { actor, id } = parseTarget(request, 'export');
  parseQuery(request, []);
  routes.authorize(request, 'read');
  await caller.ask?.({ action: 'backup' });
  const { text, index } = await readExport(await admit(caller, 'read', actor, id));
  reply.header('actorum-index', index).type(JSON_TYPE);
  return text;
}

/** A page ends after this many characters. With `$types`, its steps can be far longer than they are in the store. */
const MAX_HISTORY_LENGTH = 8_000_000;

async function history(caller: Caller, request: FastifyRequest, reply: FastifyReply): Promise<string> {
  const { actor, id } = parseTarget(request, 'history');
  const after = parseIndex(parseQuery(request, QUERIES.history).after, 'after') ?? 0;
  const { limit } = parsePage(request);
  const permission = await admit(caller, 'history', actor, id);
  const found = await caller.actors.history(actor, id, { after, limit }, parseSeenIndex(request));
  if (found === null) throw notFound(`${actor} ${id} does not exist`);
  const { items, hasMore, index, isTruncated } = found;
  // Authorize each step separately, because the actor may have belonged to another user at the time of that step.
  const shown: Promise<JsonText | null>[] = [];
  let length = 0;
  for (const { index: at, step } of items) {
    if (length > MAX_HISTORY_LENGTH) break;
    const text = toRichJson(formatHistoryItem(at, step));
    length += text.length;
    shown.push(unlessForbidden(permission.show({ text, view: step.view })));
  }
  const texts = (await Promise.all(shown)).filter((text) => text !== null);
  const next = hasMore || shown.length < items.length ? items[shown.length - 1]?.index : null;
  return formatPage(reply, texts, next, index, { truncated: isTruncated });
}

/**
 * Authorizes a list or count request, and returns its actor type and filter.
 * @throws HttpError 401 or 403 if the `authorize` hook denies it, 404 for an unknown type, and 400 for an unknown index
 */
async function select(
  caller: Caller,
  action: 'list' | 'count',
  { filter, timeTests }: Pick<Selection, 'filter' | 'timeTests'>,
  request: FastifyRequest,
): Promise<Selection & { readonly user: string | undefined }> {
  const type = await requireType(caller, readType(request));
  const where = parseWhere(request.query as never);
  const texts = Object.fromEntries(where.map(({ name, text }) => [name, text]));
  const grant = await caller.ask?.({ action, type: type.name, where: texts });
  checkWhere(caller, type, where);
  checkEscapes(type, filter.state);
  return {
    caller,
    user: grant?.user,
    type: type.name,
    filter: where.length === 0 ? filter : { ...filter, where },
    timeTests,
    seen: parseSeenIndex(request),
    isAbandoned: () => request.socket.destroyed,
  };
}

async function list(
  routes: RouteContext,
  caller: Caller,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<unknown> {
  const query = parseQuery(request, QUERIES.list);
  const [isCount, isStored] = [parseFlag(query.count, 'count'), parseFlag(query.stored, 'stored')];
  const { limit, after: given } = parsePage(request);
  const { after, buildCursor, ...filters } = parseFilters(query, given, (caller.actors.wallMs ?? wallMs)());
  const selection = await select(caller, isCount ? 'count' : 'list', filters, request);
  if (!isCount) {
    if (isStored) {
      routes.authorize(request, 'read');
      await caller.ask?.({ action: 'backup' });
    }
    const page = { after, limit, withRows: isStored };
    const { items, hasMore, index } = await listActors(selection, page);
    const texts = items.map(({ actor, row }) =>
      toJson(isStored ? { ...actor, stored: row && encodeRow(row) } : actor),
    );
    return formatPage(reply, texts, hasMore ? buildCursor(items.at(-1)?.position ?? '') : null, index);
  }
  const { groups, index } = await countActors(selection);
  reply.header('actorum-index', index);
  return { count: groups.reduce((sum, { count }) => sum + count, 0), groups, index };
}

/**
 * Applies one action, such as retry, pause or delete, to a page of the actors that match a filter. This is not atomic:
 * each actor is committed separately. A repetition with the same idempotency key gets the same actors.
 */
async function repairAll(caller: Caller, request: FastifyRequest): Promise<object> {
  const actor = readType(request);
  const query = parseQuery(request, QUERIES.bulk);
  const { limit, after: given } = parsePage(request);
  const { after, buildCursor, ...filters } = parseFilters(query, given, (caller.actors.wallMs ?? wallMs)());
  const selection = await select(caller, 'list', filters, request);
  const body = parseRichBody(request);
  const { action, ...fields } = isFields(body) ? body : { action: null };
  const type = action === 'delete' ? 'remove' : REPAIR_NAMES.find((name) => name === action);
  if (type === undefined)
    throw malformed(
      `the body must be {"action": …} with ${REPAIR_NAMES.join(', ')} or delete; an event needs an id in the path`,
    );
  const isFiltered = FILTER_NAMES.some((name) => name in query) || Object.keys(query).some(isWhere);
  if (!isFiltered && !parseFlag(query.all, 'all'))
    throw malformed(
      `this would ${action} every ${actor}; add one of ${FILTER_NAMES.join(', ')}, where.NAME, or all=true`,
    );
  buildRepair(type, { actor, id: '' }, fields);
  if (type === 'replace') checkState(fields);
  // A node of format 26 may have served the first attempt without storing its selection.
  if (parseFlag(query.repeated, 'repeated'))
    requireFormat(caller.actors.format, 27, 'a repeated bulk change');
  // Ignore the `Idempotency-Floor` header, because it makes the store track idempotency keys per client instead of per
  // actor. All calls below share one key, so every call after the first would be mistaken for a retry.
  const key = request.headers['idempotency-key'];
  const repetition = key === undefined ? {} : { idempotencyKey: parseIdempotencyKey(key) };
  const found = await listActors(selection, { after, limit, withRows: type === 'migrate' });
  const needsStep = ({ actor: { id }, row }: FoundActor) =>
    type !== 'migrate' || row === null || !isCurrent(caller.actors.types, nameOf(actor, id), row);
  const wanted = found.items.filter(needsStep);
  const scope = { type: actor, isChecked: caller.ask !== null, user: selection.user };
  const page = await keepSelection(caller.actors, request, scope, {
    actors: wanted.map(({ actor: { id, index } }) => [id, index]),
    current: found.items.length - wanted.length,
    next: found.hasMore ? buildCursor(found.items.at(-1)?.position ?? '') : null,
    index: found.index,
  });
  // Delete and replace cannot be undone, so they skip an actor that has changed since it was listed.
  const isConditional = isFiltered && (type === 'remove' || type === 'replace');
  const results = await callAll(
    { ...caller, openCursors: null, isRich: false, headers: null, deadlineMs: undefined },
    page.actors.map(([id, index]) =>
      buildRepair(type, { actor, id, ...(isConditional && { ifIndex: index }), ...repetition }, fields),
    ),
  );
  const indexes = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value.index] : []));
  const changed = indexes.length;
  const refused = results.flatMap((result, position) => {
    if (result.status === 'fulfilled') return [];
    if (!(result.reason instanceof HttpError)) throw result.reason;
    const { status, message } = result.reason;
    const [id] = page.actors[position]!;
    if (status === 412) return { id, text: `${actor} ${id} changed after it was selected; select it again` };
    if (status < 429) return { id, text: message };
    const text = `at least ${changed} of the ${results.length} actors on this page have changed, but not all have responded: ${message}`;
    throw new HttpError(504, ERROR.timeout, text, {}, { changed });
  });
  const current = type === 'migrate' ? { current: page.current } : {};
  return { changed, ...current, refused, next: page.next, index: Math.max(page.index, ...indexes) };
}

/**
 * Runs calls concurrently. Those that a busy owner has not applied are repeated for as long as others succeed, because
 * a request without an idempotency key cannot be repeated safely.
 */
async function callAll(
  caller: Caller,
  calls: readonly ActorCall[],
): Promise<PromiseSettledResult<{ readonly index: number }>[]> {
  const results = await Promise.allSettled(calls.map((call) => callActor(caller, call)));
  const isPostponed = results.map(
    (result) => result.status === 'rejected' && result.reason?.code === ERROR.temporarilyUnavailable,
  );
  const postponed = calls.filter((_, position) => isPostponed[position]);
  if (postponed.length === 0 || postponed.length === calls.length) return results;
  const repeated = (await callAll(caller, postponed)).values();
  return results.map((result, position) =>
    isPostponed[position] ? (repeated.next().value ?? result) : result,
  );
}
