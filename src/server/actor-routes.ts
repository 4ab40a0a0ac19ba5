import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ActorOperation, ERROR } from '../../machines/operations.ts';
import { historyText } from '../actors/history.ts';
import { answerText } from '../actors/record.ts';
import { wallMs } from '../host/clock.ts';
import { isFields } from '../protocol/values.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { traceRequest } from './actor-monitor.ts';
import type { ActorFilter, ActorService } from './actor-service.ts';
import { HttpError, malformed } from './errors.ts';
import {
  checkKey,
  etag,
  indexIn,
  jsonIn,
  keyIn,
  onceOf,
  queryIn,
  repetitionIn,
  wantsEvents,
} from './headers.ts';
import { conditionIn, ENVELOPE_BYTES, failure, pageOf, pageText, watch } from './key-routes.ts';
import { addResource, type RouteContext } from './route-context.ts';

/** `/actors`: the actors of the user's machines. */

const PREFIX = '/actors/';
const JSON_TYPE = 'application/json; charset=utf-8';
const REPAIRS = ['retry', 'pause', 'resume', 'replace'] as const;
const STATUSES = ['active', 'paused', 'done', 'stopped', 'error'];
const FILTERS = ['state', 'status', 'version', 'olderThan'] as const;
/** As long as the body of a request. */
const MAX_EVENT_LENGTH = 1024 * 1024;

/** A change of an actor, before it is checked. */
export type ActorCall = Pick<ActorOperation, 'actor' | 'id' | 'ifIndex' | 'once'> &
  (
    | { readonly type: 'send'; readonly event: unknown }
    | { readonly type: 'create'; readonly input?: unknown }
    | { readonly type: 'replace'; readonly state: unknown }
    | { readonly type: 'retry' | 'pause' | 'resume' | 'remove' }
  );

/**
 * Carries out a change of an actor. HTTP requests and the calls of an embedded node both come here.
 * @returns the index of the change, and the body of its answer as JSON
 * @throws HttpError when the call is malformed or refused, or its outcome is unknown
 */
export async function callActor(
  actors: ActorService,
  call: ActorCall,
  headers: FastifyRequest['headers'] | null = null,
): Promise<{ index: number; body: string }> {
  checkType(actors, call.actor);
  if (typeof call.id !== 'string') throw malformed(`the id is ${typeof call.id}; it must be a string`);
  checkKey(call.id, 'id');
  if (call.type === 'send') checkEvent(call.event);
  if (call.type === 'replace') checkState(call.state);
  const field = call.type === 'send' ? 'event' : call.type === 'replace' ? 'state' : 'input';
  const text = field in call ? encoded(actors, call[field as keyof ActorCall], field) : null;
  const op = (text === null ? call : { ...call, [field]: text }) as ActorOperation;
  const { outcome, index } = await traceRequest(op, headers, (traced) =>
    actors.request(traced, (text?.length ?? 0) + ENVELOPE_BYTES),
  );
  if (index === null || outcome.type === 'error') throw failure(outcome);
  if (outcome.type !== 'send_ok') return { index, body: JSON.stringify({ index }) };
  return { index, body: answerText(index, outcome.view, 'emitted', outcome.emitted) };
}

function checkEvent(event: unknown): void {
  if (!isFields(event) || typeof event.type !== 'string' || event.type === '')
    throw malformed('an event must be an object with a type, such as {"type": "PAY"}');
  // These come from the machine itself, when a delay or a promise ends. `xstate.route` goes to a state with a `route`.
  if (event.type.startsWith('xstate.') && event.type !== 'xstate.route')
    throw malformed(`${event.type} is an event that only XState may send`);
}

function checkState(state: unknown): void {
  const names = isFields(state) ? Object.keys(state) : [];
  if (!isFields(state) || names.length === 0 || names.some((name) => name !== 'value' && name !== 'context'))
    throw malformed('the new state must be {"value": …, "context": {…}}; one of the two may be left out');
  if ('value' in state && typeof state.value !== 'string' && !isFields(state.value))
    throw malformed('value must be a state value, such as "paid" or {"shipping": "packed"}');
  if ('context' in state && !isFields(state.context)) throw malformed('context must be an object');
}

function encoded(actors: ActorService, value: unknown, field: string): string {
  let text: string;
  try {
    text = actors.types.codec.encode(value, (path) => field + path);
  } catch (error) {
    throw malformed((error as Error).message);
  }
  if (text.length <= MAX_EVENT_LENGTH) return text;
  const problem = `the ${field} has ${text.length} characters; at most ${MAX_EVENT_LENGTH} are allowed`;
  throw new HttpError(413, ERROR.malformedRequest, problem);
}

export function addActorRoutes(routes: RouteContext): void {
  const { actors } = routes;
  addResource(routes, `${PREFIX}:type/*`, {
    GET: (request, reply) => {
      if (suffixIn(request, ['history']) !== null) return history(actors, request, reply);
      const { actor, id } = actorIn(actors, request);
      queryIn(request, ['since']);
      if (wantsEvents(request))
        return watch(routes, request, reply, (after) => actors.watch(actor, id, after));
      return readActor(actors, actor, id, request, reply);
    },
    POST: (request, reply) => {
      const body = jsonIn(request);
      // An id may end with the name of a repair, too. An event always has a type.
      const type = isFields(body) && body.type === undefined ? suffixIn(request, REPAIRS) : null;
      const target = actorIn(actors, request, type);
      return change(
        actors,
        type === null ? { type: 'send', ...target, event: body } : repairOf(type, target, body as object),
        request,
        reply,
      );
    },
    PUT: (request, reply) => {
      const target = actorIn(actors, request);
      const body = jsonIn(request);
      if (!isFields(body) || Object.keys(body).some((name) => name !== 'input'))
        throw malformed('the body must be {"input": …}, or {} for the input {"id": …}');
      return change(actors, { ...body, type: 'create', ...target }, request, reply);
    },
    DELETE: (request, reply) =>
      change(actors, { type: 'remove', ...actorIn(actors, request) }, request, reply),
  });
  addResource(routes, `${PREFIX}:type`, {
    GET: (request, reply) => list(actors, request, reply),
    POST: (request) => repairAll(actors, request),
  });
  addResource(routes, '/actors', {
    GET: (request) => {
      queryIn(request, []);
      return { types: actors.types.names };
    },
  });
}

/** @throws HttpError 404 when no machine has this name */
function checkType({ types }: ActorService, type: string): string {
  if (types.get(type) !== undefined) return type;
  const known = types.names.join(', ');
  const text =
    known === ''
      ? 'this node runs no machines; start every node with --actors FILE'
      : `the types are ${known}`;
  throw new HttpError(404, ERROR.keyDoesNotExist, `there is no actor type ${JSON.stringify(type)}: ${text}`);
}

function typeIn(actors: ActorService, request: FastifyRequest): string {
  return checkType(actors, (request.params as { readonly type: string }).type);
}

/** The last part of the path, if it follows an id and is one of these. An id that ends alike must encode its slash. */
function suffixIn<const T extends string>({ url }: FastifyRequest, suffixes: readonly T[]): T | null {
  const [path = ''] = url.split('?', 1);
  const parts = path.slice(PREFIX.length).split('/');
  return suffixes.find((suffix) => parts.length > 2 && parts.at(-1) === suffix) ?? null;
}

type Target = Pick<ActorCall, 'actor' | 'id' | 'ifIndex' | 'once'>;

function actorIn(actors: ActorService, request: FastifyRequest, suffix: string | null = null): Target {
  const actor = typeIn(actors, request);
  // The type may be percent-encoded.
  const [encodedType = ''] = request.url.slice(PREFIX.length).split('/');
  return { actor, id: keyIn(request, `${PREFIX}${encodedType}/`, suffix === null ? '' : `/${suffix}`) };
}

function repairOf(type: (typeof REPAIRS)[number] | 'remove', target: Target, fields: object): ActorCall {
  if (type === 'replace') return { type, ...target, state: fields };
  const [field] = Object.keys(fields);
  if (field === undefined) return { type, ...target };
  throw malformed(`only replace takes more fields, and the body has ${JSON.stringify(field)}`);
}

async function change(
  actors: ActorService,
  call: ActorCall,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  queryIn(request, []);
  const ifIndex = conditionIn(request);
  const once = repetitionIn(request);
  const { index, body } = await callActor(
    actors,
    {
      ...call,
      ...(ifIndex === null ? {} : { ifIndex }),
      ...(once === null ? {} : { once }),
    },
    request.headers,
  );
  reply.header('actorum-index', index).type(JSON_TYPE);
  if (call.type !== 'remove') reply.header('etag', etag(index));
  if (call.type === 'create') reply.code(201);
  return body;
}

async function readActor(
  actors: ActorService,
  actor: string,
  id: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const { outcome, index } = await actors.read(actor, id, seenIn(request));
  if (outcome.type !== 'look_ok') throw failure(outcome);
  reply.header('actorum-index', index ?? 0);
  const { view, takes, details, written = 0 } = outcome;
  if (view === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`);
  reply.header('etag', etag(written)).type(JSON_TYPE);
  return answerText(
    written,
    view,
    'takes',
    JSON.stringify(takes) + (details === undefined ? '' : `,${details}`),
  );
}

/** The index that the client has seen; null for a linearizable read. */
function seenIn({ headers }: FastifyRequest): number | null {
  return indexIn(headers['actorum-index'], 'Actorum-Index');
}

async function history(actors: ActorService, request: FastifyRequest, reply: FastifyReply): Promise<string> {
  const { actor, id } = actorIn(actors, request, 'history');
  const after = indexIn(queryIn(request, ['limit', 'after']).after, 'after') ?? 0;
  const { limit } = pageOf(request);
  const found = await actors.history(actor, id, { after, limit }, seenIn(request));
  if (found === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`);
  const { items, hasMore, index, isTruncated } = found;
  const texts = items.map((item) => historyText(item.index, item.step));
  return pageText(reply, texts, hasMore ? items.at(-1)?.index : null, index, `,"truncated":${isTruncated}`);
}

/**
 * The filter of a request, and where its page begins. With `olderThan`, `next` also has the time that the first page has
 * used. Otherwise a repair would meet the actors again that it has given a new state.
 */
function selectionIn(
  { state, status, version, olderThan }: { readonly [name in (typeof FILTERS)[number]]?: string },
  given: string | null,
): { readonly filter: ActorFilter; readonly after: string | null; nextOf(position: string): string } {
  if (status !== undefined && !STATUSES.includes(status))
    throw malformed(`status is ${JSON.stringify(status)}; it takes ${STATUSES.join(', ')}`);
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

async function list(actors: ActorService, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const type = typeIn(actors, request);
  const query = queryIn(request, [...FILTERS, 'limit', 'after', 'count', 'stored']);
  const [isCount, isStored] = [flagIn(query.count, 'count'), flagIn(query.stored, 'stored')];
  const { limit, after: given } = pageOf(request);
  const { filter, after, nextOf } = selectionIn(query, given);
  const seen = seenIn(request);
  if (!isCount) {
    const { items, hasMore, index } = await actors.list(
      type,
      filter,
      { after, limit, withRows: isStored },
      seen,
    );
    const texts = items.map(({ actor, row }) => JSON.stringify(isStored ? { ...actor, stored: row } : actor));
    return pageText(reply, texts, hasMore ? nextOf(items.at(-1)?.position ?? '') : null, index);
  }
  const { groups, index } = await actors.counts(type, filter, seen);
  reply.header('actorum-index', index);
  return { count: groups.reduce((sum, { count }) => sum + count, 0), groups, index };
}

/** Repairs or deletes one page of the actors that match a filter. Each has its own step. */
async function repairAll(actors: ActorService, request: FastifyRequest): Promise<object> {
  const actor = typeIn(actors, request);
  const query = queryIn(request, [...FILTERS, 'all', 'limit', 'after']);
  const { limit, after: given } = pageOf(request);
  const body = jsonIn(request);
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
  // Each actor has its own record of the key. A numbered key would have one record for all of them.
  const key = request.headers['idempotency-key'];
  const repetition = key === undefined ? {} : { once: onceOf(key) };
  const found = await actors.list(actor, filter, { after, limit, withRows: false }, seenIn(request));
  const page = found.items.map((item) => item.actor);
  // An actor that has had a step since the list may no longer match, and these two cannot be undone.
  const isConditional = isFiltered && (type === 'remove' || type === 'replace');
  const results = await Promise.allSettled(
    page.map(({ id, index }) =>
      callActor(
        actors,
        repairOf(type, { actor, id, ...(isConditional && { ifIndex: index }), ...repetition }, fields),
      ),
    ),
  );
  const refused = results.flatMap((result, place) => {
    if (result.status === 'fulfilled') return [];
    if (!(result.reason instanceof HttpError)) throw result.reason;
    const { status, message } = result.reason;
    const id = page[place]?.id;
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
