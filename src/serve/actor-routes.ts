import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ActorView, ERROR, type JsonEvent } from '../../machines/operations.ts';
import { isFields } from '../maelstrom/values.ts';
import type { ChangeStreams } from './change-streams.ts';
import { addResource, type Door } from './door.ts';
import { HttpError, malformed } from './errors.ts';
import { etag, indexIn, jsonIn, keyIn, repetitionIn, wantsEvents } from './headers.ts';
import { catchUp, conditionIn, ENVELOPE_BYTES, failure, latestIndex, pageOf, watch } from './key-routes.ts';
import type { ServedNode } from './served-node.ts';

/** `/actors`: the actors of the user's machines. */

const PREFIX = '/actors/';

/** @param streams the changes of actors, by their names `type/id` */
export function addActorRoutes(door: Door, streams: ChangeStreams): void {
  const { node } = door;
  addResource(door, `${PREFIX}:type/*`, {
    GET: (request, reply) => {
      const { type, id } = actorIn(node, request);
      if (wantsEvents(request)) return watch({ ...door, streams }, request, reply, { key: `${type}/${id}` });
      return look(node, type, id, request, reply);
    },
    POST: (request, reply) => send(node, request, reply),
  });
  addResource(door, `${PREFIX}:type`, { GET: (request, reply) => list(node, request, reply) });
  addResource(door, '/actors', { GET: () => ({ types: node.actors.types }) });
}

/** @throws HttpError 404 when no machine has the name of the type */
function typeIn(node: ServedNode, request: FastifyRequest): string {
  const { type } = request.params as { readonly type: string };
  if (node.actors.types.includes(type)) return type;
  const known = node.actors.types.join(', ');
  const text =
    known === ''
      ? 'this cluster runs no machines; start its nodes with --actors FILE'
      : `the types are ${known}`;
  throw new HttpError(404, ERROR.keyDoesNotExist, `there is no actor type ${JSON.stringify(type)}: ${text}`);
}

function actorIn(node: ServedNode, request: FastifyRequest): { readonly type: string; readonly id: string } {
  const type = typeIn(node, request);
  // The type may be percent-encoded.
  const [spelled = ''] = request.url.slice(PREFIX.length).split('/');
  return { type, id: keyIn(request, `${PREFIX}${spelled}/`) };
}

async function send(node: ServedNode, request: FastifyRequest, reply: FastifyReply): Promise<object> {
  const { type, id } = actorIn(node, request);
  const event = jsonIn(request);
  if (!isFields(event) || typeof event.type !== 'string' || event.type === '') {
    throw malformed('the body must be an event, such as {"type": "PAY"}');
  }
  // These come from the machine itself, when a delay or a promise ends.
  if (event.type.startsWith('xstate.'))
    throw malformed(`${event.type} is an event that only XState may send`);
  const fault = await node.actors.faultOf(type, id, event as JsonEvent);
  if (fault !== null) throw new HttpError(409, ERROR.abort, fault);
  const ifIndex = conditionIn(request);
  const once = repetitionIn(request);
  const { outcome, index } = await node.request(
    {
      type: 'send',
      actor: type,
      id,
      event: event as JsonEvent,
      nowMs: node.wallMs(),
      ...(ifIndex === null ? {} : { ifIndex }),
      ...(once === null ? {} : { once }),
    },
    (request.body as string).length + ENVELOPE_BYTES,
  );
  if (index === null || outcome.type !== 'send_ok') throw failure(outcome);
  reply.headers({ 'actorum-index': index, etag: etag(index) });
  return { index, ...fieldsOf(outcome.actor), emitted: outcome.emitted };
}

async function look(
  node: ServedNode,
  type: string,
  id: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<object> {
  const seen = indexIn(request.headers['actorum-index'], 'Actorum-Index');
  if (seen !== null) await catchUp(node, seen);
  const { outcome, index } =
    seen === null
      ? await node.request({ type: 'look', actor: type, id }, id.length + ENVELOPE_BYTES)
      : { outcome: node.actors.look(type, id), index: node.status().appliedIndex };
  if (outcome.type !== 'look_ok') throw failure(outcome);
  reply.header('actorum-index', index ?? 0);
  const { actor, takes, written = 0 } = outcome;
  if (actor === null) throw new HttpError(404, ERROR.keyDoesNotExist, `${type} ${id} never had an event`);
  reply.header('etag', etag(written));
  return { index: written, ...fieldsOf(actor), takes };
}

async function list(node: ServedNode, request: FastifyRequest, reply: FastifyReply): Promise<object> {
  const type = typeIn(node, request);
  const { state } = request.query as { readonly state?: unknown };
  if (state !== undefined && typeof state !== 'string') throw malformed('state is given twice');
  const { limit, after } = pageOf(request);
  await catchUp(
    node,
    indexIn(request.headers['actorum-index'], 'Actorum-Index') ?? (await latestIndex(node)),
  );
  const found = node.actors.list(type, after, limit + 1, state ?? null);
  const { appliedIndex } = node.status();
  reply.header('actorum-index', appliedIndex);
  const items = found.slice(0, limit);
  return { items, next: found.length > limit ? (items.at(-1)?.id ?? null) : null, index: appliedIndex };
}

/** All fields are always there, so that clients need no special cases. */
function fieldsOf({ value, context, status, output = null }: ActorView): object {
  return { value, context, status, output };
}
