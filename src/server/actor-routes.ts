import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ActorOperation, ERROR } from '../../machines/operations.ts';
import { answerText, nameOf } from '../actors/record.ts';
import { isFields } from '../protocol/values.ts';
import type { ChangeStreams } from './change-streams.ts';
import { HttpError, malformed } from './errors.ts';
import { checkKey, etag, indexIn, jsonIn, keyIn, repetitionIn, wantsEvents } from './headers.ts';
import { catchUp, conditionIn, ENVELOPE_BYTES, failure, latestIndex, pageOf, watch } from './key-routes.ts';
import { addResource, type RouteContext } from './route-context.ts';
import type { ServedNode } from './served-node.ts';

/** `/actors`: the actors of the user's machines. */

const PREFIX = '/actors/';
const JSON_TYPE = 'application/json; charset=utf-8';
const RETRY = '/retry';
const STATUSES = ['active', 'done', 'stopped', 'error'];
/** As long as the body of a request. */
const MAX_EVENT_LENGTH = 1024 * 1024;

/** A change of an actor, before it is checked. */
export type ActorCall = Pick<ActorOperation, 'actor' | 'id' | 'ifIndex' | 'once'> &
  (
    | { readonly type: 'send'; readonly event: unknown }
    | { readonly type: 'create'; readonly input?: unknown }
    | { readonly type: 'retry' | 'remove' }
  );

/**
 * Carries out a change of an actor. HTTP requests and the calls of an embedded node both come here.
 * @returns the index of the change, and the body of its answer as JSON
 * @throws HttpError when the call is malformed or refused, or its outcome is unknown
 */
export async function callActor(node: ServedNode, call: ActorCall): Promise<{ index: number; body: string }> {
  checkType(node, call.actor);
  if (typeof call.id !== 'string') throw malformed(`the id is ${typeof call.id}; it must be a string`);
  checkKey(call.id, 'id');
  if (call.type === 'send') checkEvent(call.event);
  const field = call.type === 'send' ? 'event' : 'input';
  const text = field in call ? encoded(node, call[field as keyof ActorCall], field) : null;
  const op = (text === null ? call : { ...call, [field]: text }) as ActorOperation;
  const { outcome, index } = await node.request(op, (text?.length ?? 0) + ENVELOPE_BYTES);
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
      const { actor, id } = actorIn(node, request);
      if (wantsEvents(request))
        return watch({ ...routes, streams }, request, reply, { key: nameOf(actor, id) });
      return readActor(node, actor, id, request, reply);
    },
    POST: (request, reply) => {
      const { actor, id } = actorIn(node, request);
      const event = jsonIn(request);
      // An id may end with these letters, too. An event always has a type.
      const isRetry = id.endsWith(RETRY) && isFields(event) && event.type === undefined;
      if (isRetry)
        return change(node, { type: 'retry', actor, id: id.slice(0, -RETRY.length) }, request, reply);
      return change(node, { type: 'send', actor, id, event }, request, reply);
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
  addResource(routes, `${PREFIX}:type`, { GET: (request, reply) => list(node, request, reply) });
  addResource(routes, '/actors', { GET: () => ({ types: node.actors.types.names }) });
}

/** @throws HttpError 404 when no machine has this name */
function checkType({ actors: { types } }: ServedNode, type: string): string {
  if (types.get(type) !== undefined) return type;
  const known = types.names.join(', ');
  const text =
    known === ''
      ? 'this cluster runs no machines; start its nodes with --actors FILE'
      : `the types are ${known}`;
  throw new HttpError(404, ERROR.keyDoesNotExist, `there is no actor type ${JSON.stringify(type)}: ${text}`);
}

function typeIn(node: ServedNode, request: FastifyRequest): string {
  return checkType(node, (request.params as { readonly type: string }).type);
}

function actorIn(node: ServedNode, request: FastifyRequest): { readonly actor: string; readonly id: string } {
  const actor = typeIn(node, request);
  // The type may be percent-encoded.
  const [encoded = ''] = request.url.slice(PREFIX.length).split('/');
  return { actor, id: keyIn(request, `${PREFIX}${encoded}/`) };
}

async function change(
  node: ServedNode,
  call: ActorCall,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<string> {
  const ifIndex = conditionIn(request);
  const once = repetitionIn(request);
  const { index, body } = await callActor(node, {
    ...call,
    ...(ifIndex === null ? {} : { ifIndex }),
    ...(once === null ? {} : { once }),
  });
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
      : { outcome: own, index: node.status().appliedIndex };
  if (outcome.type !== 'look_ok') throw failure(outcome);
  reply.header('actorum-index', index ?? 0);
  const { view, takes, written = 0 } = outcome;
  if (view === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${actor} ${id} does not exist`);
  reply.header('etag', etag(written)).type(JSON_TYPE);
  return answerText(written, view, 'takes', JSON.stringify(takes));
}

async function list(node: ServedNode, request: FastifyRequest, reply: FastifyReply): Promise<object> {
  const type = typeIn(node, request);
  const { state, status } = request.query as { readonly state?: unknown; readonly status?: string };
  if (state !== undefined && typeof state !== 'string') throw malformed('state is given twice');
  if (status !== undefined && !STATUSES.includes(status))
    throw malformed(`status is ${JSON.stringify(status)}; it takes ${STATUSES.join(', ')}`);
  const { limit, after } = pageOf(request);
  await catchUp(
    node,
    indexIn(request.headers['actorum-index'], 'Actorum-Index') ?? (await latestIndex(node)),
  );
  const found = node.actors.list(type, after, limit + 1, { state, status });
  const { appliedIndex } = node.status();
  reply.header('actorum-index', appliedIndex);
  const items = found.slice(0, limit);
  return { items, next: found.length > limit ? (items.at(-1)?.id ?? null) : null, index: appliedIndex };
}
