import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import type { WriteOperation } from '../../../machines/operations.ts';
import {
  type Bytes,
  type KeyRange,
  rangeOfKey,
  rangeOfPrefix,
  viewOf,
} from '../../../machines/register/index.ts';
import { type JsonText, toJson } from '../../../machines/util/index.ts';
import { WRITTEN } from '../../client/wire/etags.ts';
import { valueSizeOf } from '../../core/replica/raft/registers/index.ts';
import { costOf } from '../../core/util/index.ts';
import { bytesToText, textToBytes } from '../../core/wire/index.ts';
import { PAGE_CHARACTERS } from '../actors/actor-service.ts';
import { parseBody } from '../actors/model/bodies.ts';
import {
  etag,
  parseEtags,
  parseIndex,
  parseKey,
  parseKeyParameter,
  parseLeaseId,
  parseQuery,
  wantsEvents,
} from '../http/headers.ts';
import type { KeyStreams } from '../http/key-streams.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';
import {
  beginEvents,
  ENVELOPE_BYTES,
  failure,
  formatPage,
  parseCondition,
  parsePage,
  parseSince,
  withConditions,
} from '../http/route-helpers.ts';
import { QUERIES } from '../http/route-schemas.ts';
import type { KeyView } from '../stores/raft/keys/key-view.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import {
  changesGone,
  HttpError,
  notSupported,
  operationFailed,
  preconditionFailed,
} from '../util/http-error.ts';
import type { ClientOperation, KeyWriteOperation } from '../wire/operations.ts';
import type { Register } from '../wire/register-view.ts';
import { admitLease, discloseLease } from './lease-routes.ts';
import {
  awaitReadable,
  awaitStreamStart,
  checkIssued,
  commit,
  isBeyondLog,
  readInSlices,
} from './raft-requests.ts';
import { addRegisterRoute } from './register-route.ts';
import { deletePrefix } from './transaction-routes.ts';

/** The `/kv` routes of the Raft store, which read, write, list and watch keys. */

const PREFIX = '/kv/';
const KEY_PARAMETERS = ['prefix', 'after'];

export function addKeyRoutes(routes: RouteContext, node: ServedNode, streams: KeyStreams): void {
  const follow = async (request: FastifyRequest, reply: FastifyReply, range: KeyRange) => {
    const index = await awaitStreamStart(node, parseSince(request)?.index ?? null);
    streams.open(range, index, () => beginEvents(routes, reply, { 'actorum-index': index }));
    return reply;
  };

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
  const write = (op: KeyWriteOperation, request: FastifyRequest, reply: FastifyReply) =>
    allowed(request, 'kv.write', op.key as string, (isChecked) =>
      change(node, op, request, reply, isChecked),
    );
  const attach = async (op: WriteOperation, lease: string, request: FastifyRequest, reply: FastifyReply) => {
    await admitLease(node, routes.bindHook(request), lease);
    return write({ ...op, lease }, request, reply);
  };

  addClientResource(routes, `${PREFIX}*`, {
    GET: (request, reply) => {
      const key = parseKey(request, PREFIX);
      parseQuery(request, QUERIES.key);
      return allowed(request, 'kv.read', key, () =>
        wantsEvents(request)
          ? follow(request, reply, rangeOfKey(textToBytes(key)))
          : read(node, key, request, reply),
      );
    },
    PUT: (request, reply) => {
      const op = { type: 'write', key: parseKey(request, PREFIX), value: parseBody(request.body) } as const;
      refuseConflictOptions(request);
      const { lease } = parseQuery(request, ['lease']);
      return lease === undefined
        ? write(op, request, reply)
        : attach(op, parseLeaseId(lease), request, reply);
    },
    DELETE: (request, reply) => {
      refuseConflictOptions(request);
      parseQuery(request, []);
      return write({ type: 'delete', key: parseKey(request, PREFIX) }, request, reply);
    },
  });

  addClientResource(routes, '/kv', {
    GET: (request, reply) => {
      parseQuery(request, QUERIES.keys, KEY_PARAMETERS);
      const prefix = parseKeyParameter(request, 'prefix');
      return allowed(request, 'kv.list', bytesToText(prefix), () =>
        wantsEvents(request)
          ? follow(request, reply, rangeOfPrefix(prefix))
          : list(node, prefix, request, reply),
      );
    },
    DELETE: (request, reply) => deletePrefix(routes, node, request, reply),
  });

  addRegisterRoute(routes, (key, isChecked) => describeRegister(node, key, isChecked));
}

function refuseConflictOptions({ headers, query }: FastifyRequest): void {
  if (headers['actorum-context'] !== undefined)
    throw notSupported('Actorum-Context is for --workload lww-kv --mode vv; the Raft store takes If-Match');
  if ('copies' in (query as object))
    throw notSupported(
      'copies is for --workload lww-kv; omit it, because the Raft store always writes to a majority',
    );
}

async function describeRegister(node: ServedNode, key: string, isChecked: boolean): Promise<Register> {
  await awaitReadable(node, null);
  const [found] = node.keys.scan(rangeOfKey(textToBytes(key)));
  if (found === undefined) return { chart: 'linear-register', state: 'absent', versions: [] };
  return {
    chart: 'linear-register',
    state: 'present',
    versions: [{ value: viewOf(found), index: found.written }],
    ...(found.lease !== null && { lease: discloseLease(node, found.lease, isChecked) }),
  };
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
  const status = node.status();
  // A leader confirms every read with a majority, and a plain read does that at less cost.
  const op: ClientOperation =
    seen === null ||
    status.role === 'leader' ||
    (status.readObstacle !== 'notMember' && isBeyondLog(status, seen))
      ? { type: 'read', key }
      : { type: 'ryw_read', key, lastWriteIndex: seen, preferFollower: true };
  const { outcome, index } = await node.request(op, key.length + ENVELOPE_BYTES);
  if (outcome.type !== 'read_ok' && outcome.type !== 'ryw_read_ok') throw failure(outcome);
  const readIndex = outcome.type === 'ryw_read_ok' ? outcome.index : (index ?? 0);
  checkIssued(seen, readIndex);
  reply.header('actorum-index', readIndex);
  const { value, written } = outcome;
  if (written === undefined) {
    const text = `the key ${JSON.stringify(key)} does not exist`;
    throw expected === null
      ? operationFailed({ code: ERROR.keyDoesNotExist, text })
      : preconditionFailed(text);
  }
  reply.header('etag', etag(written)).header(WRITTEN, written);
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
  op: KeyWriteOperation,
  request: FastifyRequest,
  reply: FastifyReply,
  isChecked: boolean,
): Promise<string> {
  withConditions(op, parseCondition(request), null);
  const { index } = await commit(node, op, request, PREFIX + op.key, isChecked);
  reply.header('actorum-index', index).type('application/json; charset=utf-8');
  if (op.type === 'write') reply.header('etag', etag(index));
  return toJson({ index });
}

/** Responds with one page of the keys that start with `prefix`. Waits for this node to catch up, then reads locally. */
async function list(
  node: ServedNode,
  prefix: Bytes,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const { limit } = parsePage(request);
  const after = parseKeyParameter(request, 'after');
  const at = parseIndex(parseQuery(request, QUERIES.keys, KEY_PARAMETERS).at, 'at');
  const seen = parseIndex(request.headers['actorum-index'], 'Actorum-Index');
  await awaitReadable(node, at === null ? seen : (seen ?? 0));
  if (at !== null && at > node.status().revision) {
    const latest = await awaitReadable(node, null);
    const text = `at is ${at}, and the latest index is ${latest}; list again from the first page`;
    if (at > latest) throw new HttpError(410, ERROR.abort, text);
  }
  const range = { ...rangeOfPrefix(prefix), from: after < prefix ? prefix : `${after}\0` };
  function* readPage(keys: KeyView) {
    const { revision } = node.status();
    if (at !== null && at < node.keys.history.oldestReadable) throw changesGone(at);
    const texts: JsonText[] = [];
    let characters = 0;
    let last: string | null = null;
    for (const [key, item] of keys.walk(range, at ?? revision)) {
      yield costOf(key.length + valueSizeOf(item));
      if (item === undefined) continue;
      if (texts.length === limit || characters > PAGE_CHARACTERS) return { revision, texts, next: last };
      const state = keys.load(key, item);
      last = bytesToText(key);
      const text = toJson({ key: last, value: viewOf(state), index: state.written });
      texts.push(text);
      characters += text.length;
    }
    return { revision, texts, next: null };
  }
  const found = await readInSlices(node, node.keys.view(readPage));
  if ('code' in found) throw changesGone(at ?? 0);
  const { revision, texts, next } = found;
  const page = formatPage(reply, texts, next, at ?? revision);
  // The token of a session never goes back, also for a page of the past.
  return reply.header('actorum-index', revision).send(page);
}

function includes(versions: readonly number[] | '*', written: number): boolean {
  return versions === '*' || versions.includes(written);
}

function changedSince(key: string, written: number): HttpError {
  return preconditionFailed(`the key ${JSON.stringify(key)} was last written at index ${written}`);
}
