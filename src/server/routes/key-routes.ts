import type { FastifyReply, FastifyRequest } from 'fastify';
import { toJson } from '../../../machines/json.ts';
import {
  type ClientOperation,
  type DeleteOperation,
  ERROR,
  type WriteOperation,
} from '../../../machines/operations.ts';
import { type PreparedStream, takePage } from '../../actors/actor-service.ts';
import {
  changesGone,
  type HttpError,
  notSupported,
  operationFailed,
  preconditionFailed,
  unavailable,
} from '../../actors/model/errors.ts';
import { scopeToTarget } from '../../protocol/idempotency.ts';
import { RESTORING } from '../../replica/raft/backup.ts';
import { READ_REFUSALS } from '../../replica/raft/read-gate.ts';
import type { ServedNode } from '../../stores/raft/served-node.ts';
import type { ChangeStreams, Watched } from '../http/change-streams.ts';
import {
  etag,
  parseEtags,
  parseIdempotencyHeaders,
  parseIndex,
  parseJsonBody,
  parseKey,
  parseQuery,
  scopeNumberedKey,
  wantsEvents,
} from '../http/headers.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';
import {
  ENVELOPE_BYTES,
  failure,
  formatPage,
  parseCondition,
  parsePage,
  watch,
  withConditions,
} from '../http/route-helpers.ts';
import { QUERIES } from '../http/route-schemas.ts';
import { addRegisterRoute, type Register } from './register-route.ts';

/** The `/kv` routes of the Raft store, which read, write, list and watch keys. */

const PREFIX = '/kv/';
/** How long a request waits for this node to apply the log index that it needs. After that, it gets 503. */
export const CATCH_UP_MS = 5_000;

export function addKeyRoutes(routes: RouteContext, node: ServedNode, streams: ChangeStreams): void {
  const follow = (request: FastifyRequest, reply: FastifyReply, watched: Watched) =>
    watch(routes, request, reply, (since) => prepareStream(node, streams, watched, since?.index ?? null));

  /** Authorizes the request with the application's `authorize` hook, if one applies, and then calls `run`. */
  const allowed = <T>(
    request: FastifyRequest,
    action: `kv.${'read' | 'write' | 'list'}`,
    key: string,
    run: (isChecked: boolean) => Promise<T>,
  ) =>
    routes
      .bindHook(request)?.({ action, key })
      .then(() => run(true)) ?? run(false);
  const write = (op: WriteOperation | DeleteOperation, request: FastifyRequest, reply: FastifyReply) =>
    allowed(request, 'kv.write', op.key as string, (isChecked) =>
      change(node, op, request, reply, isChecked),
    );

  addClientResource(routes, `${PREFIX}*`, {
    GET: (request, reply) => {
      const key = parseKey(request, PREFIX);
      parseQuery(request, QUERIES.key);
      return allowed(request, 'kv.read', key, () =>
        wantsEvents(request) ? follow(request, reply, { key }) : read(node, key, request, reply),
      );
    },
    PUT: (request, reply) =>
      write({ type: 'write', key: parseKey(request, PREFIX), value: parseJsonBody(request) }, request, reply),
    DELETE: (request, reply) => write({ type: 'delete', key: parseKey(request, PREFIX) }, request, reply),
  });

  addClientResource(routes, '/kv', {
    GET: (request, reply) => {
      const { prefix = '' } = parseQuery(request, QUERIES.keys);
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

async function read(
  node: ServedNode,
  key: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const seen = parseIndex(request.headers['actorum-index'], 'Actorum-Index');
  const expected = parseEtags(request.headers['if-match'], 'If-Match');
  const known = parseEtags(request.headers['if-none-match'], 'If-None-Match');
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

/**
 * Writes or deletes a key, and returns the response body.
 * @param isChecked whether this client is subject to the `authorize` hook
 */
async function change(
  node: ServedNode,
  op: WriteOperation | DeleteOperation,
  request: FastifyRequest,
  reply: FastifyReply,
  isChecked: boolean,
): Promise<string> {
  if (request.headers['actorum-context'] !== undefined)
    throw notSupported('Actorum-Context is for --workload lww-kv --mode vv; the Raft store takes If-Match');
  const ifIndex = parseCondition(request);
  const idempotencyKey = parseIdempotencyHeaders(request);
  parseQuery(request, []);
  const length = typeof request.body === 'string' ? request.body.length : 0;
  const { outcome, index } = await node.request(
    withConditions(
      op,
      ifIndex,
      idempotencyKey &&
        scopeToTarget(
          isChecked ? scopeNumberedKey(PREFIX + op.key, idempotencyKey) : idempotencyKey,
          PREFIX + op.key,
        ),
    ),
    length + ENVELOPE_BYTES,
  );
  if (index === null || outcome.type === 'error') throw failure(outcome);
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  if (op.type === 'write') reply.header('etag', etag(index));
  return toJson({ index });
}

/** Responds with one page of the keys that start with `prefix`. Waits for this node to catch up, then reads locally. */
async function list(
  node: ServedNode,
  prefix: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const { limit, after } = parsePage(request);
  await awaitReadable(node, parseIndex(request.headers['actorum-index'], 'Actorum-Index'));
  function* texts() {
    for (const { key, value, index } of node.list(prefix, after, limit + 1))
      yield { key, text: toJson({ key, value, index }) };
  }
  const { items, hasMore } = takePage(texts(), limit, ({ text }) => text.length);
  const next = hasMore ? items.at(-1)?.key : null;
  return reply.send(
    formatPage(
      reply,
      items.map(({ text }) => text),
      next,
      node.status().revision,
    ),
  );
}

/**
 * Prepares a stream of the changes after index `after`, or of all future changes if `after` is null.
 * @see ActorService.watch
 */
export async function prepareStream(
  node: ServedNode,
  streams: ChangeStreams,
  watched: Watched,
  after: number | null,
): Promise<PreparedStream> {
  // Do a linearizable read first, which fails if this node is partitioned from the cluster. Otherwise such a node would
  // open a stream that never delivers a change or an error.
  const latest = await awaitReadable(node, null);
  const index = after ?? latest;
  await catchUp(node, index);
  if (streams.isClosed) throw unavailable('this node is shutting down');
  if (after !== null && !streams.reachesBack(watched, index)) throw changesGone(index);
  return { index, open: (sink) => (streams.isClosed ? sink.end() : streams.open(sink, watched, index)) };
}

/**
 * Waits until a request may read this node's own state. Every route calls it before such a read.
 * @param seen the token of the client's session, or null for a linearizable read
 * @returns the index that the node had to reach
 * @throws HttpError 503 if the client should ask another node, or ask again later
 */
export async function awaitReadable(node: ServedNode, seen: number | null): Promise<number> {
  const { readObstacle } = node.status();
  // These can last long, and another node answers a session at once.
  if (seen !== null && (readObstacle === 'notMember' || readObstacle === 'recovering'))
    throw unavailable(`${node.id} ${READ_REFUSALS[readObstacle]}`);
  const needsLeader = seen === null || readObstacle === 'starting';
  const index = Math.max(seen ?? 0, needsLeader ? await latestIndex(node) : 0);
  await catchUp(node, index);
  return index;
}

/** Performs a linearizable read, and returns its log index. No write completed before this call has a higher index. */
async function latestIndex(node: ServedNode): Promise<number> {
  const { outcome, index } = await node.request({ type: 'read', key: null }, ENVELOPE_BYTES);
  if (index === null || outcome.type === 'error') throw failure(outcome);
  return index;
}

/**
 * Waits until this node has applied the log up to `index`.
 * @throws HttpError 503 on timeout, or while a backup is being restored
 */
async function catchUp(node: ServedNode, index: number): Promise<void> {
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
