import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ActorOperation, ERROR } from '../../machines/operations.ts';
import { historyText } from '../actors/history.ts';
import { answerText, nameOf } from '../actors/record.ts';
import { eventsHeard, wallMs } from '../host/clock.ts';
import { isFields } from '../protocol/values.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { traceRequest } from './actor-monitor.ts';
import type { ChangeStreams } from './change-streams.ts';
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
import {
  catchUp,
  conditionIn,
  ENVELOPE_BYTES,
  failure,
  latestIndex,
  pageFrom,
  pageOf,
  watch,
} from './key-routes.ts';
import type { ActorFilter } from './node-actors.ts';
import { addResource, type RouteContext } from './route-context.ts';
import type { ServedNode } from './served-node.ts';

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
  node: ServedNode,
  call: ActorCall,
  headers: FastifyRequest['headers'] | null = null,
): Promise<{ index: number; body: string }> {
  checkType(node, call.actor);
  if (typeof call.id !== 'string') throw malformed(`the id is ${typeof call.id}; it must be a string`);
  checkKey(call.id, 'id');
  if (call.type === 'send') checkEvent(call.event);
  if (call.type === 'replace') checkState(call.state);
  const field = call.type === 'send' ? 'event' : call.type === 'replace' ? 'state' : 'input';
  const text = field in call ? encoded(node, call[field as keyof ActorCall], field) : null;
  const op = (text === null ? call : { ...call, [field]: text }) as ActorOperation;
  const { outcome, index } = await traceRequest(op, headers, (traced) =>
    node.request(traced, (text?.length ?? 0) + ENVELOPE_BYTES),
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

function encoded({ actors }: ServedNode, value: unknown, field: string): string {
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

/** @param streams the changes of actors, by their names `type/id` */
export function addActorRoutes(routes: RouteContext, streams: ChangeStreams): void {
  const { node } = routes;
  addResource(routes, `${PREFIX}:type/*`, {
    GET: (request, reply) => {
      if (suffixIn(request, ['history']) !== null) return history(node, request, reply);
      const { actor, id } = actorIn(node, request);
      queryIn(request, ['since']);
      if (wantsEvents(request))
        return watch({ ...routes, streams }, request, reply, { key: nameOf(actor, id) });
      return readActor(node, actor, id, request, reply);
    },
    POST: (request, reply) => {
      const body = jsonIn(request);
      // An id may end with the name of a repair, too. An event always has a type.
      const type = isFields(body) && body.type === undefined ? suffixIn(request, REPAIRS) : null;
      const target = actorIn(node, request, type);
      return change(
        node,
        type === null ? { type: 'send', ...target, event: body } : repairOf(type, target, body as object),
        request,
        reply,
      );
    },
    PUT: (request, reply) => {
      const target = actorIn(node, request);
      const body = jsonIn(request);
      if (!isFields(body) || Object.keys(body).some((name) => name !== 'input'))
        throw malformed('the body must be {"input": …}, or {} for the input {"id": …}');
      return change(node, { ...body, type: 'create', ...target }, request, reply);
    },
    DELETE: (request, reply) => change(node, { type: 'remove', ...actorIn(node, request) }, request, reply),
  });
  addResource(routes, `${PREFIX}:type`, {
    GET: (request, reply) => list(node, request, reply),
    POST: (request) => repairAll(node, request),
  });
  addResource(routes, '/actors', {
    GET: (request) => {
      queryIn(request, []);
      return { types: node.actors.types.names };
    },
  });
}

/** @throws HttpError 404 when no machine has this name */
function checkType({ actors: { types } }: ServedNode, type: string): string {
  if (types.get(type) !== undefined) return type;
  const known = types.names.join(', ');
  const text =
    known === ''
      ? 'this node runs no machines; start every node with --actors FILE'
      : `the types are ${known}`;
  throw new HttpError(404, ERROR.keyDoesNotExist, `there is no actor type ${JSON.stringify(type)}: ${text}`);
}

function typeIn(node: ServedNode, request: FastifyRequest): string {
  return checkType(node, (request.params as { readonly type: string }).type);
}

/** The last part of the path, if it follows an id and is one of these. An id that ends alike must encode its slash. */
function suffixIn<const T extends string>({ url }: FastifyRequest, suffixes: readonly T[]): T | null {
  const [path = ''] = url.split('?', 1);
  const parts = path.slice(PREFIX.length).split('/');
  return suffixes.find((suffix) => parts.length > 2 && parts.at(-1) === suffix) ?? null;
}

type Target = Pick<ActorCall, 'actor' | 'id' | 'ifIndex' | 'once'>;

function actorIn(node: ServedNode, request: FastifyRequest, suffix: string | null = null): Target {
  const actor = typeIn(node, request);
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
  node: ServedNode,
  call: ActorCall,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  queryIn(request, []);
  const ifIndex = conditionIn(request);
  const once = repetitionIn(request);
  const { index, body } = await callActor(
    node,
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
  node: ServedNode,
  actor: string,
  id: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const seen = indexIn(request.headers['actorum-index'], 'Actorum-Index');
  if (seen !== null) await catchUp(node, seen);
  // Only the owner runs migrations.
  const own = seen === null ? null : node.actors.readActor(actor, id);
  const { outcome, index } =
    own === null
      ? await node.request({ type: 'look', actor, id }, id.length + ENVELOPE_BYTES)
      : { outcome: own, index: node.status().revision };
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

/** Waits until this node has all that the client has seen, or by default all that is committed. */
async function catchUpFor(node: ServedNode, { headers }: FastifyRequest): Promise<void> {
  await catchUp(node, indexIn(headers['actorum-index'], 'Actorum-Index') ?? (await latestIndex(node)));
}

/** The body of a page. @param more further JSON fields, each after a comma */
function pageText(
  node: ServedNode,
  reply: FastifyReply,
  { items, next }: ReturnType<typeof pageFrom>,
  more = '',
): string {
  const { revision } = node.status();
  reply.header('actorum-index', revision).type(JSON_TYPE);
  return `{"items":[${items.join()}],"next":${JSON.stringify(next)}${more},"index":${revision}}`;
}

async function history(node: ServedNode, request: FastifyRequest, reply: FastifyReply): Promise<string> {
  const { actor, id } = actorIn(node, request, 'history');
  const after = indexIn(queryIn(request, ['limit', 'after']).after, 'after') ?? 0;
  const { limit } = pageOf(request);
  await catchUpFor(node, request);
  const found = node.actors.history(actor, id, after);
  if (found === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`);
  const page = pageFrom(found.steps(), limit, ({ index, step }) => [historyText(index, step), index]);
  return pageText(node, reply, page, `,"truncated":${found.isTruncated}`);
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

async function list(node: ServedNode, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
  const type = typeIn(node, request);
  const query = queryIn(request, [...FILTERS, 'limit', 'after', 'count', 'stored']);
  const [isCount, isStored] = [flagIn(query.count, 'count'), flagIn(query.stored, 'stored')];
  const { limit, after: given } = pageOf(request);
  const { filter, after, nextOf } = selectionIn(query, given);
  await catchUpFor(node, request);
  if (!isCount) {
    const page = pageFrom(
      node.actors.list(type, filter, after, limit + 1),
      limit,
      ({ actor, row, position }) => [
        JSON.stringify(isStored ? { ...actor, stored: row } : actor),
        nextOf(position),
      ],
    );
    return pageText(node, reply, page);
  }
  const { beforeMs } = filter;
  const groups =
    beforeMs === undefined
      ? node.actors.counts(type, filter)
      : await node.actors.countOlder(type, { ...filter, beforeMs }, eventsHeard);
  const { revision: index } = node.status();
  reply.header('actorum-index', index);
  return { count: groups.reduce((sum, { count }) => sum + count, 0), groups, index };
}

/** Repairs or deletes one page of the actors that match a filter. Each has its own step. */
async function repairAll(node: ServedNode, request: FastifyRequest): Promise<object> {
  const actor = typeIn(node, request);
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
  await catchUpFor(node, request);
  const found = Array.from(node.actors.list(actor, filter, after, limit + 1), ({ actor, position }) => ({
    ...actor,
    position: nextOf(position),
  }));
  const page = found.slice(0, limit);
  // An actor that has had a step since the list may no longer match, and these two cannot be undone.
  const isConditional = isFiltered && (type === 'remove' || type === 'replace');
  const results = await Promise.allSettled(
    page.map(({ id, index }) =>
      callActor(
        node,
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
  const next = found.length > limit ? page.at(-1)?.position : null;
  return { changed: page.length - refused.length, refused, next, index: node.status().revision };
}
