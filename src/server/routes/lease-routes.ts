import type { FastifyReply, FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import type { Bytes } from '../../../machines/register/index.ts';
import { LEASE_NOT_FOUND, TTL_MS } from '../../../machines/server/index.ts';
import { randomLeaseId } from '../../core/platform/index.ts';
import { bytesToText, inBrief, isCount, isFields } from '../../core/wire/index.ts';
import { parseBody } from '../actors/model/bodies.ts';
import type { Ask } from '../http/authorization.ts';
import { hashClient } from '../http/cursors.ts';
import { parseKeyParameter, parseLeaseId, parseQuery } from '../http/headers.ts';
import { addClientResource, type RouteContext } from '../http/route-context.ts';
import { ENVELOPE_BYTES, failure, parsePage, refuseConditions } from '../http/route-helpers.ts';
import { QUERIES } from '../http/route-schemas.ts';
import { createByteBudget } from '../stores/raft/keys/leases.ts';
import type { ServedNode } from '../stores/raft/served-node.ts';
import { HttpError, malformed } from '../util/http-error.ts';
import type { LeaseOperation } from '../wire/operations.ts';
import { awaitReadable, commit, readInSlices } from './raft-requests.ts';

/** The size of a page of a lease's keys, which is about 10,000 short ones. */
const PAGE_BYTES = 1024 * 1024;

/** Adds the `/leases` routes of the Raft store. */
export function addLeaseRoutes(routes: RouteContext, node: ServedNode): void {
  /** Returns the id in the path, if the `authorize` hook lets the client use that lease. */
  const admit = async (request: FastifyRequest, parameters: readonly string[] = []) => {
    parseQuery(request, parameters, ['after']);
    refuseConditions(request);
    const id = parseLeaseId((request.params as { readonly id: string }).id);
    await admitLease(node, routes.bindHook(request), id);
    return id;
  };
  /** Lists one page of the keys of a lease, if the hook allows this action for each. */
  const listKeys = async (
    request: FastifyRequest,
    id: string,
    action: 'kv.read' | 'kv.write',
    after: Bytes,
    limit = Number.POSITIVE_INFINITY,
  ) => {
    await awaitReadable(node, null);
    const hasCapacity = createByteBudget(PAGE_BYTES);
    let count = 0;
    const fits = (key: Bytes) => {
      count += 1;
      return count <= limit && hasCapacity(key);
    };
    const work = node.keys.leases.listKeys(id, fits, after === '' ? '' : `${after}\0`);
    const { names, hasMore } = await readInSlices(node, work);
    const keys = names.map(bytesToText);
    const ask = routes.bindHook(request);
    if (ask !== null) for (const key of keys) await ask({ action, key });
    return { keys, next: hasMore ? names.at(-1)! : null };
  };
  const admitRevocation = async (request: FastifyRequest, id: string) => {
    for (let after: Bytes | null = ''; after !== null;)
      after = (await listKeys(request, id, 'kv.write', after)).next;
  };
  const change = async (op: LeaseOperation, target: string, request: FastifyRequest, reply: FastifyReply) => {
    const { outcome, index } = await commit(node, op, request, target, routes.bindHook(request) !== null);
    if (outcome.type !== 'lease_ok') throw failure(outcome);
    reply.header('actorum-index', index);
    return op.action === 'revoke' ? { index } : { id: outcome.id, ttlMs: outcome.ttlMs, index };
  };

  addClientResource(routes, '/leases', {
    async POST(request, reply) {
      parseQuery(request, []);
      const grant = await routes.bindHook(request)?.({ action: 'lease.grant' });
      const op = { type: 'lease', action: 'grant', id: randomLeaseId(), ttlMs: parseTtl(request) } as const;
      if (grant === undefined) return change(op, '/leases', request, reply);
      // Two users must get two leases, even if they choose the same idempotency key.
      const { user: owner } = grant;
      if (owner !== undefined)
        return change({ ...op, owner }, `/leases of ${JSON.stringify(owner)}`, request, reply);
      const client = { socket: request.socket, headers: { ...request.headers, host: 'any node' } };
      return change(op, `/leases of ${hashClient(client, '')}`, request, reply);
    },
  });

  addClientResource(routes, '/leases/:id', {
    async GET(request, reply) {
      const id = await admit(request, QUERIES.lease);
      const after = parseKeyParameter(request, 'after');
      const limit = 'limit' in (request.query as object) ? parsePage(request).limit : undefined;
      const { keys, next } = await listKeys(request, id, 'kv.read', after, limit);
      const { outcome, index } = await node.request({ type: 'read_lease', id }, ENVELOPE_BYTES);
      if (outcome.type !== 'read_lease_ok') throw failure(outcome);
      reply.header('actorum-index', index);
      const { ttlMs, remainingMs } = outcome;
      return { id, ttlMs, remainingMs, keys, next: next === null ? null : bytesToText(next), index };
    },
    async DELETE(request, reply) {
      const id = await admit(request);
      if (routes.bindHook(request) !== null) await admitRevocation(request, id);
      return change({ type: 'lease', action: 'revoke', id }, `/leases/${id}`, request, reply);
    },
  });

  addClientResource(routes, '/leases/:id/renew', {
    // It ignores idempotency keys: a stored response would promise a TTL that has partly passed.
    async POST(request, reply) {
      const id = await admit(request);
      const { outcome, index } = await node.request({ type: 'renew_leases', ids: [id] }, ENVELOPE_BYTES);
      if (outcome.type !== 'renew_leases_ok') throw failure(outcome);
      const [ttlMs] = outcome.ttlsMs;
      if (ttlMs === 0) throw failure(LEASE_NOT_FOUND);
      reply.header('actorum-index', index);
      return { id, ttlMs, index };
    },
  });
}

/** @throws HttpError 401 or 403 if the hook denies the use of a lease, or names another user than at its grant */
export async function admitLease(node: ServedNode, ask: Ask | null, id: string): Promise<void> {
  if (ask === null) return;
  const { user } = await ask({ action: 'lease.use', lease: id });
  // An owner never changes, so only a node that lacks the lease has to catch up.
  if (!node.keys.leases.has(id)) await awaitReadable(node, null);
  const owner = node.keys.leases.findOwner(id);
  if (owner !== undefined && owner !== user)
    throw new HttpError(403, ERROR.abort, `the lease ${id} belongs to another user`);
}

/** Returns the id of a key's lease as its reader may see it. Under a hook, the id alone protects a lease without an owner. */
export function discloseLease(node: ServedNode, id: string, isChecked: boolean): string {
  return isChecked && node.keys.leases.findOwner(id) === undefined ? 'hidden' : id;
}

function parseTtl(request: FastifyRequest): number {
  const body = parseBody(request.body);
  if (!isFields(body) || Object.keys(body).join() !== 'ttlMs')
    throw malformed('the body must have only the field ttlMs, as in {"ttlMs": 10000}');
  const { ttlMs } = body;
  if (isCount(ttlMs) && ttlMs >= TTL_MS.min && ttlMs <= TTL_MS.max) return ttlMs;
  throw malformed(
    `ttlMs is ${inBrief(ttlMs)}; it must be a whole number from ${TTL_MS.min} to ${TTL_MS.max}`,
  );
}
