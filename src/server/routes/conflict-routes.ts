import type { FastifyReply, FastifyRequest } from 'fastify';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import type { StoreOperation } from '../../../machines/conflict-store/operations.ts';
import { ERROR } from '../../../machines/error-codes.ts';
import { read } from '../../../machines/register/index.ts';
import type { ClockToken } from '../../../machines/session/token.ts';
import { jsonList, jsonObject, toJson } from '../../../machines/util/index.ts';
import { MAJORITY } from '../../client/wire/majority.ts';
import { SESSION, STAMP } from '../../client/wire/sessions.ts';
import { monotonicMs } from '../../core/platform/index.ts';
import { type CopyRequest, OVERLOADED_ERROR, type Readiness } from '../../core/replica/gossip/index.ts';
import { takePage } from '../actors/actor-service.ts';
import { parseBody } from '../actors/model/bodies.ts';
import { parseDeadline } from '../http/deadlines.ts';
import { parseFlag, parseKey, parseQuery, wantsEvents } from '../http/headers.ts';
import { addClientResource, type Handler, type RouteContext } from '../http/route-context.ts';
import { ENVELOPE_BYTES, failure, notFound, parsePage } from '../http/route-helpers.ts';
import { QUERIES } from '../http/route-schemas.ts';
import type { ConflictNode } from '../stores/conflict/conflict-node.ts';
import { MAX_CONTEXT_BYTES } from '../stores/conflict/contexts.ts';
import {
  HttpError,
  malformed,
  notSupported,
  operationFailed,
  partlyUnavailable,
  unavailable,
} from '../util/http-error.ts';
import type { Register } from '../wire/register-view.ts';
import { awaitSession, parseStamp, whenDurable } from './conflict-sessions.ts';
import { addRegisterRoute } from './register-route.ts';

/** The `/kv` routes of the leaderless conflict store. Each node serves them from its local state. */

const PREFIX = '/kv/';
const JSON_TYPE = 'application/json; charset=utf-8';
/**
 * The longest time that a request waits for a node to meet its peers. A node that has restarted with its data responds
 * before the client takes it for silent, because it may have the only copy of that client's writes.
 */
const MEETING_MS = { empty: 1500, restarted: 500 } as const;
/** How long a write waits for its copies. With `Actorum-Timeout-Ms`, it leaves a part of that time for the response. */
const COPIES_TIMEOUT = { defaultMs: 5000, maxMs: 60_000, share: 0.9 } as const;
/** How long a write without `copies` waits for a majority. Its 202 must arrive well before the client's deadline. */
const MAJORITY_TIMEOUT = { maxMs: 2000, share: 0.5 } as const;
const PARAMETERS = {
  'kv.read': [],
  'kv.write': QUERIES.conflictWrite,
  'kv.list': QUERIES.conflictKeys,
} as const;

const NO_CONDITIONS =
  'nodes accept writes without asking each other. Use Actorum-Context in mode vv, or Raft';
/** Request headers that only the Raft store supports, each with the error message that the conflict store returns. */
const REFUSED_HEADERS = [
  ['If-Match', NO_CONDITIONS],
  ['If-None-Match', NO_CONDITIONS],
  ['Idempotency-Key', 'another node would not recognise a duplicate. Read the key to learn the outcome'],
  ['Actorum-Index', 'there is no log. Send Actorum-Session to read your own writes'],
].map(([name = '', reason]) => ({
  header: name.toLowerCase(),
  text: `the conflict store does not support ${name}: ${reason}`,
}));

/** A request that the node may serve. `token` is null without `Actorum-Session`, and empty for a new session. */
type Call = {
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly token: ClockToken | null;
  /** Whether the request is a write, and the node expects a majority to confirm it. */
  readonly expectsMajority: boolean;
  /** Whether a write gets `Actorum-Stamp`. A node of format 26 would refuse that header in a batch. */
  readonly issuesStamp: boolean;
};

export function addConflictRoutes(routes: RouteContext, node: ConflictNode): void {
  /** Wraps a handler with the header checks and the `authorize` hook. */
  const checked =
    (
      action: `kv.${'read' | 'write' | 'list'}`,
      handle: (node: ConflictNode, key: string, call: Call) => unknown,
    ): Handler =>
    async (request, reply) => {
      reply.header('actorum-mode', node.mode);
      checkHeaders(node, request);
      const isList = action === 'kv.list';
      const { prefix = '' } = parseQuery(request, PARAMETERS[action]);
      const key = isList ? prefix : parseKey(request, PREFIX);
      await routes.bindHook(request)?.({ action, key });
      const needsPeers = action !== 'kv.write' || !node.hasMetCluster;
      if (needsPeers && isMeeting(node.readiness)) await awaitMeeting(node, request);
      checkMembership(node);
      const expectsMajority = action === 'kv.write' && node.reachesMajority;
      if (action === 'kv.write' && needsMajority(request) && !expectsMajority) throw cutOff(node);
      const token = request.headers[SESSION] ? await awaitSession(node, request) : null;
      const issuesStamp = routes.actors.format.current >= 27;
      return handle(node, key, { request, reply, token, expectsMajority, issuesStamp });
    };
  addClientResource(routes, `${PREFIX}*`, {
    GET: checked('kv.read', readKey),
    PUT: checked('kv.write', writeKey),
    DELETE: checked('kv.write', deleteKey),
  });
  addClientResource(routes, '/kv', { GET: checked('kv.list', listKeys) });
  addRegisterRoute(routes, (key) => {
    checkMembership(node);
    const register = describeRegister(node, key);
    if (register.state === 'absent') checkCompleteness(node);
    return whenDurable(node, key, register);
  });
}

/** Whether a write would rather be refused than get 202. The parameter `copies` overrides the header. */
function needsMajority(request: FastifyRequest): boolean {
  const text = request.raw.headers[MAJORITY] as string | undefined;
  return (
    parseFlag(text, 'Actorum-Majority') && parseQuery(request, QUERIES.conflictWrite).copies === undefined
  );
}

/** Returns the error of a node that knows that a write would not reach a majority. */
export function cutOff({ id, majority }: ConflictNode): HttpError {
  const text = `${id} cannot store a write on a majority of ${majority} members, because too many are unreachable or full; try another node`;
  return new HttpError(503, ERROR.temporarilyUnavailable, text, { 'retry-after': '1' }, { cutOff: true });
}

/** Whether the node has just started, and does not know yet if its peers have keys. */
function isMeeting(readiness: Readiness): boolean {
  return readiness.state === 'syncing' && readiness.total === 0;
}

async function awaitMeeting(node: ConflictNode, request: FastifyRequest): Promise<void> {
  const maxMs = node.hasMetCluster ? MEETING_MS.restarted : MEETING_MS.empty;
  await node.waitFor((now) => !isMeeting(now), Math.min(maxMs, getTimeLeftMs(request) / 2));
}

/** Throws an `HttpError` 503 if the node knows that it is outside its cluster, or if its disk hangs. */
function checkMembership(node: ConflictNode): void {
  const { state } = node.readiness;
  if (state === 'outside' || state === 'foreign' || state === 'refused' || node.isDiskHung)
    throw unavailable(`${node.obstacle}`);
}

/** Throws an `HttpError` 503 if the node knows that it may lack keys of its peers. The client can ask one of those. */
function checkCompleteness(node: ConflictNode): void {
  const { readiness } = node;
  const isCopying = readiness.state === 'syncing' && readiness.total > 0;
  const isInterrupted = readiness.state === 'waiting' && node.hasMetCluster;
  if (isCopying || isInterrupted) throw unavailable(`${node.obstacle}`);
}

/** Throws an `HttpError` 400 if the request has a header that this store or mode would otherwise silently ignore. */
function checkHeaders({ mode }: ConflictNode, request: FastifyRequest): void {
  const { headers, method } = request;
  const refused = REFUSED_HEADERS.find(({ header }) => headers[header] !== undefined);
  if (refused !== undefined) throw notSupported(refused.text);
  if (wantsEvents(request))
    throw notSupported('the conflict store cannot watch keys: their changes have no order. Read them again');
  if (headers[STAMP] !== undefined && (mode === 'vv' || (method !== 'PUT' && method !== 'DELETE')))
    throw notSupported('only PUT and DELETE in mode lww take Actorum-Stamp');
  if (headers['actorum-context'] === undefined) return;
  if (mode === 'lww')
    throw notSupported('Actorum-Context needs --mode vv; in mode lww the latest timestamp wins');
  if (method !== 'PUT' && method !== 'DELETE') throw notSupported('only PUT and DELETE take Actorum-Context');
}

async function readKey(node: ConflictNode, key: string, { reply }: Call): Promise<string> {
  const found = await whenDurable(node, key, findValue(node, key));
  if (typeof found !== 'string') throw found;
  reply.type(JSON_TYPE);
  return found;
}

/** Returns a key's response as text, or its 404. Parsed, a waiting value could take twenty times as much memory. */
function findValue(node: ConflictNode, key: string): string | Error {
  if (node.mode === 'vv') {
    const siblings = readSiblings(node, key);
    if (siblings.values.length > 0) return JSON.stringify(siblings);
    checkCompleteness(node);
    return keyMissing(key, { context: siblings.context });
  }
  const entry = node.entry(key);
  if (entry === null) checkCompleteness(node);
  return entry === null || entry.deleted ? keyMissing(key) : JSON.stringify(entry.value);
}

function writeKey(node: ConflictNode, key: string, call: Call) {
  const { request } = call;
  const value = parseBody(request.body);
  const bytes = Buffer.byteLength(request.body as string) + ENVELOPE_BYTES;
  return change(
    node,
    call,
    { type: 'kv_write', key, value, context: parseContext(node, key, request) },
    bytes,
  );
}

async function deleteKey(node: ConflictNode, key: string, call: Call) {
  if (node.mode === 'vv' && call.request.headers['actorum-context'] === undefined)
    throw malformed(
      'in mode vv a deletion removes only the values that its context has seen; read the key, and pass the `context` of that read, over HTTP in Actorum-Context',
    );
  const context = parseContext(node, key, call.request);
  const deleted = change(node, call, { type: 'kv_delete', key, context }, ENVELOPE_BYTES);
  if (node.mode === 'lww') return deleted;
  const remaining = read(node.versions(key)).length;
  return { ...(await deleted), remaining };
}

function listKeys(node: ConflictNode, prefix: string, { request, reply }: Call) {
  const { limit, after } = parsePage(request);
  const selection = parseFlag(parseQuery(request, QUERIES.conflictKeys).conflicts, 'conflicts')
    ? 'conflicts'
    : 'all';
  if (selection === 'conflicts' && node.mode === 'lww')
    throw notSupported('conflicts=true needs --mode vv; in mode lww a key has only one value');
  checkCompleteness(node);
  function* all() {
    for (const key of node.listKeys(prefix, after, selection)) {
      const entry = node.mode === 'lww' ? node.entry(key) : null;
      if (entry !== null) {
        yield { key, value: entry.value, ts: entry.ts };
        continue;
      }
      // The index counts stored versions, some of which the lineage may have replaced since.
      const siblings = readSiblings(node, key);
      if (selection === 'conflicts' ? siblings.conflict : siblings.values.length > 0)
        yield { key, ...siblings };
    }
  }
  const texts = all().map((item) => ({ key: item.key, text: toJson(item) }));
  const { items, hasMore } = takePage(texts, limit, ({ text }) => text.length);
  const next = toJson(hasMore ? items.at(-1)?.key : null);
  reply.type(JSON_TYPE);
  return whenDurable(node, prefix, jsonObject({ items: jsonList(items.map(({ text }) => text)), next }));
}

/**
 * Reads a key's siblings (concurrent values) and its causal context. The context also covers overwritten and deleted
 * versions, because other nodes may still hold them.
 */
function readSiblings(node: ConflictNode, key: string) {
  const versions = node.versions(key);
  const values = read(versions).map(({ value }) => value);
  return { values, conflict: values.length > 1, context: node.contextOf(key, versions) };
}

function describeRegister(node: ConflictNode, key: string): Register {
  if (node.mode === 'lww') {
    const chart = 'lww-register';
    const entry = node.entry(key);
    if (entry === null) return { chart, state: 'absent', versions: [] };
    if (entry.deleted) return { chart, state: 'deleted', versions: [] };
    return { chart, state: 'live', versions: [{ value: entry.value, ts: entry.ts }] };
  }
  const slots = node.versions(key);
  const versions = read(slots).map(({ value, vc }) => ({ value, vector: Object.fromEntries(vc) }));
  const state = slots.length === 0 ? 'absent' : (['deleted', 'settled'][versions.length] ?? 'conflicted');
  return { chart: 'siblings-register', state, versions, context: readSiblings(node, key).context };
}

/**
 * Parses the parameter `copies`. Returns null without it.
 * @throws HttpError 400 if the cluster has fewer members, and 503 if this node reaches fewer
 */
function parseCopies(node: ConflictNode, request: FastifyRequest): CopyRequest | null {
  const { copies: text } = parseQuery(request, QUERIES.conflictWrite);
  if (text === undefined) return null;
  const [copies, members] = [Number(text), node.nodes.length];
  if (!/^[1-9]\d*$/.test(text) || copies > members)
    throw malformed(
      `copies is ${JSON.stringify(text)}; it must be a number from 1 to ${members}, the number of members`,
    );
  const unreachable = node.progress
    .filter(({ contact }) => contact === 'unreachable')
    .map(({ name }) => name);
  if (copies > members - unreachable.length)
    throw partlyUnavailable(
      `copies is ${copies}, and ${node.id} cannot reach ${unreachable.join(', ')}; try another node, or ask for fewer copies`,
    );
  const { defaultMs, maxMs, share } = COPIES_TIMEOUT;
  const leftMs = getTimeLeftMs(request);
  return { copies, timeoutMs: Number.isFinite(leftMs) ? Math.min(maxMs, share * leftMs) : defaultMs };
}

/** What a write without `copies` waits for. It gets no time if this node knows that too many peers are down or full. */
function chooseMajority(node: ConflictNode, { request, expectsMajority }: Call): CopyRequest {
  const { maxMs, share } = MAJORITY_TIMEOUT;
  return {
    copies: node.majority,
    timeoutMs: expectsMajority ? Math.min(maxMs, share * getTimeLeftMs(request)) : 0,
  };
}

/** The time until the deadline of a request; infinite without one. */
function getTimeLeftMs(request: FastifyRequest): number {
  return Math.max(0, parseDeadline(request) - monotonicMs());
}

async function change(
  node: ConflictNode,
  call: Call,
  op: Extract<StoreOperation, { type: 'kv_write' | 'kv_delete' }> & { readonly key: string },
  bytes: number,
) {
  const { request, reply, token } = call;
  const required = parseCopies(node, request);
  const wanted = required ?? chooseMajority(node, call);
  const shortage = node.findShortage(op.key, 'value' in op);
  if (shortage !== null) throw partlyUnavailable(shortage);
  const written = node.request({ ...op, supersedes: true, ...parseStamp(node, request) }, bytes);
  const newToken = node.issueToken(token ?? []);
  const copied = wanted.copies > 1 && wanted.timeoutMs > 0 ? node.awaitCopies(op.key, wanted) : 1;
  const outcome = await written;
  const count = outcome.type === 'error' ? null : await copied;
  if (count !== null && count < wanted.copies) {
    const text = `only ${count} of ${wanted.copies} copies were confirmed in time. The write is on the disk of ${node.id}, and may still reach the others; read the key before you repeat it`;
    if (required !== null) throw operationFailed({ code: ERROR.timeout, text });
    reply.code(202);
  }
  if (outcome.type !== 'error') reply.header(SESSION, newToken);
  if (outcome.type === 'stamped' && call.issuesStamp) reply.header(STAMP, node.encodeStamp(outcome.ts));
  if (outcome.type === 'stamped') return { ts: outcome.ts };
  if (outcome.type === 'versioned') return { context: node.encodeContext(op.key, outcome.vc) };
  const isRefused = outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable;
  if (!isRefused || outcome === OVERLOADED_ERROR || node.failure !== null) throw failure(outcome);
  // The write was rejected because the key has too many siblings. Do not return 503, because a retry would fail too.
  throw operationFailed({ code: ERROR.abort, text: outcome.text });
}

/**
 * Decodes the `Actorum-Context` header into a version vector, which identifies the versions that this write replaces.
 * Returns an empty vector if the header is absent.
 */
function parseContext(node: ConflictNode, key: string, { headers }: FastifyRequest): VersionVector {
  const context = headers['actorum-context'];
  if (context === undefined) return [];
  const vector = node.decodeContext(key, String(context));
  if (typeof vector !== 'string') return vector;
  if (vector === 'unknown')
    throw unavailable(
      `${node.id} cannot verify Actorum-Context until it has met the node that issued it; ask another node`,
    );
  const problem =
    context.length > MAX_CONTEXT_BYTES
      ? `has ${context.length} bytes, and the limit is ${MAX_CONTEXT_BYTES}`
      : `is ${JSON.stringify(context.slice(0, 60))}, which this cluster has not issued for the key ${JSON.stringify(key)}`;
  throw malformed(
    `Actorum-Context ${problem}; read the key again, and send the "context" from that response unchanged`,
  );
}

function keyMissing(key: string, details = {}): HttpError {
  return notFound(`the key ${JSON.stringify(key)} does not exist`, details);
}
