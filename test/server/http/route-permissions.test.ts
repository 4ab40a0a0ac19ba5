import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import type { Authorize } from '../../../src/server/index.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { readText, sendPlainly } from '../plain-request.ts';
import { bearer, startGuardedNode, writeTemporary } from './guarded-node.ts';

ignoreStalls();

const PERMISSIONS = ['metrics', 'read', 'write', 'admin'] as const;
type Permission = (typeof PERMISSIONS)[number];

/** A request, the least permission that a token needs for it, and whether it concerns only Ann's data. */
type Row = {
  readonly needs: Permission | null;
  readonly isAnns: boolean;
  readonly path?: string | undefined;
  readonly body?: unknown;
};

const PUBLIC: Row = { needs: null, isAnns: false };
const operator = (needs: Permission, path?: string): Row => ({ needs, isAnns: false, path });
const anns = (needs: Permission, path?: string, body?: unknown): Row => ({ needs, isAnns: true, path, body });

const ORDER = '/actors/order/ann';
const REPAIRS = ['retry', 'pause', 'resume', 'fire', 'migrate', 'discard'];

/** Each registered route needs a row. */
const ROUTES: { readonly [route: string]: readonly Row[] } = {
  'GET /': [PUBLIC],
  'GET /ui': [PUBLIC],
  'GET /ui/': [PUBLIC],
  'GET /health': [PUBLIC],
  'GET /ready': [PUBLIC],
  'GET /metrics': [operator('metrics')],
  'GET /openapi.json': [operator('read')],
  'GET /charts': [operator('read')],
  'GET /charts/:type': [operator('read', '/charts/order')],
  'GET /status': [operator('read')],
  'GET /members': [operator('read')],
  'POST /members': [operator('admin')],
  'GET /leader': [operator('read')],
  'POST /leader': [operator('admin')],
  'POST /init': [operator('admin')],
  'POST /compact': [operator('admin')],
  'GET /peers': [operator('admin')],
  'GET /trace': [operator('admin')],
  'GET /backup': [operator('read')],
  'POST /restore': [operator('admin')],
  'GET /outbox': [operator('read')],
  'GET /actors': [operator('read')],
  'POST /actors': [anns('read', '/actors', { actors: [{ type: 'order', id: 'ann' }] })],
  'GET /actors/:type': [
    anns('read', '/actors/order?where.customer=ann'),
    anns('read', '/actors/order?where.customer=ann&count=true'),
    operator('read', '/actors/order?where.customer=ann&stored=true'),
  ],
  'POST /actors/:type': [anns('write', '/actors/order?where.customer=ann', { action: 'retry' })],
  'GET /actors/:type/*': [
    anns('read', ORDER),
    anns('read', `${ORDER}?wait=1`),
    anns('read', `${ORDER}/history`),
    operator('read', `${ORDER}/export`),
  ],
  'POST /actors/:type/*': [
    anns('write', ORDER, { type: 'NOTE' }),
    anns('write', `${ORDER}/send`, { event: { type: 'NOTE' }, input: {} }),
    anns('write', `${ORDER}/replace`, { context: {} }),
    ...REPAIRS.map((repair) => anns('write', `${ORDER}/${repair}`)),
  ],
  'PUT /actors/:type/*': [anns('write', ORDER), { ...operator('write', ORDER), body: { snapshot: {} } }],
  'DELETE /actors/:type/*': [anns('write', ORDER)],
  'POST /batch': [
    anns('read', '/batch', [{ method: 'GET', path: 'TARGET' }]),
    anns('write', '/batch', [{ method: 'DELETE', path: 'TARGET' }]),
  ],
  'GET /kv': [anns('read', '/kv?prefix=ann')],
  'DELETE /kv': [anns('write', '/kv?prefix=ann')],
  'GET /kv/*': [anns('read', '/kv/ann')],
  'PUT /kv/*': [anns('write', '/kv/ann')],
  'DELETE /kv/*': [anns('write', '/kv/ann')],
  'GET /registers/*': [anns('read', '/registers/ann')],
  'POST /txn': [
    anns('read', '/txn', { success: [{ type: 'get', key: 'ann' }] }),
    anns('write', '/txn', { failure: [{ type: 'delete', key: 'ann' }] }),
  ],
  'POST /leases': [anns('write', '/leases', { ttlMs: 60_000 })],
  'GET /leases/:id': [anns('read', '/leases/7')],
  'DELETE /leases/:id': [anns('write', '/leases/7')],
  'POST /leases/:id/renew': [anns('write', '/leases/7/renew')],
};

/** A worker on PostgreSQL has these routes only to explain that they belong to Raft. */
const ONLY_ON_RAFT = /^\/(?:kv|registers|txn|leases|leader|peers|trace)\b/;

const order = createMachine({ id: 'order', meta: { indexes: { customer: () => 'ann' } }, on: { NOTE: {} } });

/** It allows everything to the tokens of the file, so that only their own permissions limit them. */
const authorize: Authorize = ({ headers, token, action, id, key, where }) => {
  if (token !== null) return true;
  const user = headers.authorization?.slice('Bearer '.length);
  if (user === undefined) return { deny: 'sign in first', status: 401 };
  return user === (action.startsWith('lease.') ? 'ann' : (id ?? key ?? where?.customer));
};

/** Whether a request gets past access control. A batch and a shared stream have the status in their body. */
async function isAdmitted(url: string, method: string, body: string | undefined, token: string | null) {
  const answer = await sendPlainly(url, { method, body, headers: bearer(token) });
  const isEndless = answer.headers['content-length'] === undefined;
  const text = await readText(answer, () => isEndless);
  const inner = /^(?:\[\{|data: \{"actor":0,)"status":(\d+)/.exec(text)?.[1];
  const status = Number(inner ?? answer.statusCode);
  expect(status, `${method} ${url}: ${text.slice(0, 200)}`).not.toBe(500);
  return status !== 401 && status !== 403;
}

describe.each(onPostgres() ? ['PostgreSQL'] : ['Raft', 'the conflict store'])('on %s', (store) => {
  it.each(['tokens', 'a hook', 'tokens and a hook'])(
    'with %s, each route admits exactly the callers of its row',
    async (guards) => {
      const [hasTokens, hasHook] = [guards.includes('tokens'), guards.includes('hook')];
      const hasActors = store !== 'the conflict store';
      const node = await startGuardedNode({
        ...(hasActors ? { machines: [order] } : { workload: 'lww-kv' }),
        ...(hasTokens && {
          tokenFile: writeTemporary(PERMISSIONS.map((one) => `may-${one} ${one}`).join('\n')),
        }),
        ...(hasHook && { authorize }),
      });
      const tokens = hasTokens ? PERMISSIONS.map((one) => `may-${one}`) : [];
      const callers = [null, 'bob', 'ann', ...tokens];
      const listAllowed = ({ needs, isAnns }: Row) => {
        if (needs === null) return callers;
        return [...(isAnns && hasHook ? ['ann'] : []), ...tokens.slice(PERMISSIONS.indexOf(needs))];
      };
      for (const { method, url } of node.routes) {
        const isLacking = onPostgres() && ONLY_ON_RAFT.test(url);
        const rows = isLacking ? [operator(method === 'GET' ? 'read' : 'write')] : ROUTES[`${method} ${url}`];
        if (rows === undefined) throw new Error(`add a row for ${method} ${url}`);
        for (const row of rows) {
          const { path = url, body = {} } = row;
          const text =
            method === 'GET'
              ? undefined
              : JSON.stringify(body).replace('TARGET', hasActors ? ORDER : '/kv/ann');
          const admitted = [];
          for (const caller of callers)
            if (await isAdmitted(node.url + path, method, text, caller)) admitted.push(caller);
          expect.soft(admitted, `${method} ${path} ${text}`).toEqual(listAllowed(row));
        }
      }
    },
  );
});
