import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type AnyEventObject, assign, createMachine, sendTo, setup, waitFor } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import type { AccessRequest, Authorize } from '../../../src/server/index.ts';
import { runCommand } from '../../support/command.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { readText, sendPlainly } from '../plain-request.ts';
import { bearer, startGuardedNode, writeTemporary } from './guarded-node.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 10 };
const SIGN_IN = { deny: 'sign in first', status: 401 } as const;
const STREAM = { accept: 'text/event-stream' };

const buildOrder = (id: string, meta = {}) =>
  createMachine({
    id,
    meta,
    context: { notes: 0 },
    initial: 'open',
    on: {
      NOTE: { actions: assign({ notes: ({ context }) => context.notes + 1 }) },
      REPLY: { actions: sendTo(({ event }) => (event as AnyEventObject).to, { type: 'SHIP' }) },
    },
    states: {
      open: { meta: { margin: 'internal' }, on: { SHIP: 'shipped' } },
      shipped: { id: 'shipped', route: {} },
    },
  });
const machines = [buildOrder('order')];

/** A token is `USER` or `USER.GENERATION`. */
const tokenOf = ({ headers }: AccessRequest) =>
  headers.authorization?.slice('Bearer '.length).split('.') ?? [];

/** Users may do anything with the actors and keys that begin with their names, and may list and use leases. */
const byName: Authorize = (request) => {
  const [user] = tokenOf(request);
  if (user === undefined) return SIGN_IN;
  const isOpen = user === 'root' || request.action === 'list' || request.action.startsWith('lease.');
  return (isOpen || (request.id ?? request.key)?.startsWith(`${user}/`)) && { user };
};

function connectAs(url: string, token: string | (() => string)) {
  const client = connect(url, { token, deadlineMs: 60_000, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

describe('a user', () => {
  it("reaches no other user's actor through an address in an import, a state, an input or an event", async () => {
    const { ask } = await startGuardedNode({ machines, authorize: byName });
    await ask('ann', 'PUT /actors/order/ann/1', {});
    const to = { xstate$$type: 1, id: 'order/ann/1' };
    const snapshot = { status: 'active', value: 'open', context: { notes: 0 } };
    for (const [line, body] of [
      ['PUT /actors/order/bob/1', { snapshot, timers: [{ event: { type: 'SHIP' }, due: 1, to }] }],
      ['PUT /actors/order/bob/1', { input: { to } }],
      ['POST /actors/order/bob/1', { type: 'REPLY', to }],
      ['POST /actors/order/bob/1/replace', { context: { to } }],
    ] as const)
      expect(await ask('bob', line, body)).toMatchObject({
        status: 403,
        body: { text: expect.stringContaining('operate') },
      });
    for (const forged of [to.id, [to.id], { id: to.id, sessionId: to.id }])
      expect((await ask('bob', 'POST /actors/order/bob/1', { type: 'REPLY', to: forged })).status).toBe(409);
    expect((await ask('ann', 'GET /actors/order/ann/1')).body.value).toBe('open');
  });

  it('can send xstate.route only to a type that allows it, and gets no meta with a restricted view', async () => {
    const authorize: Authorize = (request) => tokenOf(request)[0] === 'root' || { context: () => ({}) };
    const { ask } = await startGuardedNode({
      machines: [...machines, buildOrder('wizard', { allowRoutes: true })],
      authorize,
    });
    const route = { type: 'xstate.route', to: '#shipped' };
    expect((await ask('ann', 'POST /actors/order/1', route)).body.text).toContain('allowRoutes');
    expect((await ask('ann', 'POST /actors/wizard/1', route)).body.value).toBe('shipped');
    const note = (user: string) =>
      ask(user, 'POST /actors/order/1', { type: 'NOTE' }, { accept: 'application/vnd.actorum+json' });
    expect((await note('root')).body.meta).toEqual({ 'order.open': { margin: 'internal' } });
    expect((await note('ann')).body).not.toHaveProperty('meta');
  });

  it('learns why a value is invalid only if the hook would allow the request', async () => {
    const amount = v.object({ amount: v.number() });
    const bill = setup({ schemas: { input: amount, events: { PAY: amount } } }).createMachine({ id: 'bill' });
    const { ask } = await startGuardedNode({ machines: [bill], authorize: byName });
    for (const [method, valid, invalid] of [
      ['POST', { type: 'PAY', amount: 1 }, { type: 'PAY' }],
      ['POST', { type: 'PAY', amount: 1 }, { type: 'GUESS' }],
      ['PUT', { input: { amount: 1 } }, {}],
    ]) {
      const line = `${method} /actors/bill/ann/1`;
      for (const user of [null, 'bob'])
        expect(await ask(user, line, invalid)).toEqual(await ask(user, line, valid));
      expect((await ask('ann', line, invalid)).body.issues).toHaveLength(1);
    }
    expect(await ask(null, 'GET /actors/unknown/1')).toEqual(await ask(null, 'GET /actors/bill/1'));
  });
});

describe.skipIf(onPostgres())('a lease', () => {
  const GRANT = ['POST /leases', { ttlMs: 600_000 }, { 'idempotency-key': 'same' }] as const;

  it('can be used only by the user that the hook has named, also after a renewal and a restore', async () => {
    const first = await startGuardedNode({ authorize: byName });
    const { id } = (await first.ask('ann.1', ...GRANT)).body;
    expect((await first.ask('ann.2', ...GRANT)).body.id).toBe(id);
    expect((await first.ask('bob', ...GRANT)).body.id).not.toBe(id);
    await first.ask('ann', `POST /leases/${id}/renew`, {});
    const second = await startGuardedNode({ authorize: byName });
    await copyBackup(first.url, second.url, 'root');
    for (const { ask } of [first, second]) {
      for (const [user, status] of [
        ['bob', 403],
        ['ann', 200],
      ] as const) {
        const answers = [
          await ask(user, `GET /leases/${id}`),
          await ask(user, `PUT /kv/${user}/a?lease=${id}`, 1),
          await ask(user, 'POST /txn', { success: [{ type: 'put', key: `${user}/b`, value: 1, lease: id }] }),
          await ask(user, `POST /leases/${id}/renew`, {}),
          await ask(user, `DELETE /leases/${id}`),
        ];
        expect(answers).toMatchObject(answers.map(() => ({ status })));
      }
    }
  });

  it('of a user is refused to a client that the hook allows without a name', async () => {
    const { ask } = await startGuardedNode({
      authorize: (request) => tokenOf(request).length === 0 || byName(request),
    });
    const { id } = (await ask('ann', ...GRANT)).body;
    expect(await ask(null, `DELETE /leases/${id}`)).toMatchObject({
      status: 403,
      body: { text: `the lease ${id} belongs to another user` },
    });
  });

  it('keeps its id secret if the hook names no user', async () => {
    const { ask } = await startGuardedNode({ authorize: () => true });
    const { id } = (await ask('ann', ...GRANT)).body;
    expect((await ask('ann', ...GRANT)).body.id).toBe(id);
    expect((await ask('bob', ...GRANT)).body.id).not.toBe(id);
    await ask('ann', `PUT /kv/online?lease=${id}`, true);
    const { results } = (await ask('bob', 'POST /txn', { success: [{ type: 'get', key: 'online' }] })).body;
    expect(results[0].items).toMatchObject([{ lease: 'hidden' }]);
    expect((await ask('bob', 'GET /registers/online')).body.lease).toBe('hidden');
  });
});

async function copyBackup(from: string, to: string, token: string): Promise<void> {
  const tokenFile = writeTemporary(token);
  const options = [`${tokenFile}.backup`, '--token-file', tokenFile];
  expect(await runCommand(backupCommand, [from, ...options])).toMatchObject({ status: 0 });
  expect(await runCommand(restoreCommand, [to, ...options])).toMatchObject({ status: 0 });
}

describe('streams', () => {
  it.each([
    ['for each snapshot', true, 600_000],
    ['when a stream opens', false, 100],
  ])(
    'continue with a fresh token and end without one, if the hook decides %s',
    async (_, usesSnapshot, streamMs) => {
      let generation = 1;
      const authorize: Authorize = async (request) => {
        const isValid = Number(tokenOf(request)[1]) >= generation;
        if (usesSnapshot) await request.snapshot();
        return isValid || SIGN_IN;
      };
      const { url, ask } = await startGuardedNode({ machines, authorize, limits: { streamMs } });
      // This token outlasts one generation, as a real one is refreshed before its end.
      const fresh = await connectAs(url, () => `ann.${generation + 1}`)
        .actor('order', '1')
        .ref();
      const stale = await connectAs(url, 'ann.2').actor('order', '1').ref();
      const seen: number[] = [];
      fresh.subscribe(({ context }) => seen.push(context.notes));
      stale.subscribe({ error() {} });
      for (generation of [1, 2, 3]) {
        await ask('ann.9', 'POST /actors/order/1', { type: 'NOTE' });
        await waitFor(fresh, ({ context }) => context.notes === generation);
      }
      await expect.poll(() => stale.getSnapshot().error, PATIENT).toMatchObject({ status: 401 });
      await ask('ann.9', 'POST /actors/order/1', { type: 'NOTE' });
      await waitFor(fresh, ({ context }) => context.notes === 4);
      expect(seen).toEqual([1, 2, 3, 4]);
    },
  );

  it.each(['under a hook', 'when their token is removed'])('of every kind end %s', async (when) => {
    const tokenFile = writeTemporary('ann admin\nbob read');
    const guard = when === 'under a hook' ? { authorize: () => true } : { tokenFile };
    const { url, ask, reload } = await startGuardedNode({ machines, ...guard, limits: { streamMs: 50 } });
    const poll = ask('ann', 'GET /actors/order/1?wait=5m');
    const headers = { ...bearer('ann'), ...STREAM };
    const paths = ['/actors/order/1', ...(onPostgres() ? [] : ['/kv/a', '/kv?prefix=', '/trace'])];
    const streams = await Promise.all([
      ...paths.map((path) => sendPlainly(url + path, { headers })),
      sendPlainly(`${url}/actors`, {
        method: 'POST',
        headers,
        body: '{"actors":[{"type":"order","id":"1"}]}',
      }),
    ]);
    expect(streams.map(({ statusCode }) => statusCode)).toEqual(streams.map(() => 200));
    writeFileSync(tokenFile, 'bob read');
    await reload();
    await Promise.all(streams.map((stream) => readText(stream)));
    expect((await poll).body.text).toContain('must be authorized again');
  });

  it.skipIf(onPostgres())(
    'end with the latest index, because an earlier one may no longer be in the history',
    async () => {
      const tokenFile = writeTemporary('ann read\nbob write');
      const limits = { streamMs: 50, keepAliveMs: 600_000 };
      const { url, ask, reload } = await startGuardedNode({ machines, tokenFile, limits });
      const headers = { ...bearer('ann'), ...STREAM };
      const body = '{"actors":[{"type":"order","id":"quiet"}]}';
      const streams = await Promise.all([
        sendPlainly(`${url}/kv?prefix=quiet`, { headers }),
        sendPlainly(`${url}/actors/order/quiet`, { headers }),
        sendPlainly(`${url}/actors`, { method: 'POST', headers, body }),
      ]);
      const { index } = (await ask('bob', 'PUT /actors/order/busy', {})).body;
      writeFileSync(tokenFile, 'bob write');
      await reload();
      for (const stream of streams) {
        const [, last] = /(\d+)\n\nreconnect/.exec(await readText(stream)) ?? [];
        expect(Number(last)).toBeGreaterThanOrEqual(index);
      }
    },
  );

  it('leave connections for probes and requests when all their slots are taken', async () => {
    const { url, ask } = await startGuardedNode({ machines, limits: { streams: 2, connections: 6 } });
    const open = () => sendPlainly(`${url}/actors/order/1`, { headers: STREAM });
    const [first] = [await open(), await open()];
    for (let attempt = 0; attempt < 6; attempt++) expect((await open()).resume().statusCode).toBe(429);
    expect((await ask(null, 'GET /actors/order/1?wait=5m')).status).toBe(429);
    expect((await ask(null, 'GET /health')).status).toBe(200);
    expect((await ask(null, 'PUT /actors/order/1', {})).status).toBe(201);
    first.destroy();
    await expect.poll(async () => (await open()).resume().statusCode, PATIENT).toBe(200);
  });
});

describe('the hook', () => {
  const ids = Array.from({ length: 40 }, (_, position) => `ann/${position}`);
  const putAll = (prefix: string) => ids.map((id) => ({ method: 'PUT', path: prefix + id, body: '{}' }));

  it('runs at most 16 times at once for a request, and no further after a 401', async () => {
    const calls = { all: 0, running: 0, most: 0 };
    const authorize: Authorize = async (request) => {
      calls.all += 1;
      calls.running += 1;
      calls.most = Math.max(calls.most, calls.running);
      await nextTurn();
      calls.running -= 1;
      return request.action === 'list' || byName(request);
    };
    const { url, ask } = await startGuardedNode({ machines, authorize });
    await ask('ann', 'POST /batch', putAll('/actors/order/'));
    expect((await ask('ann', 'GET /actors/order')).body.items).toHaveLength(ids.length);
    calls.all = 0;
    expect((await ask(null, 'GET /actors/order')).status).toBe(401);
    const body = JSON.stringify({ actors: ids.map((id) => ({ type: 'order', id })) });
    const refusals = await readText(await sendPlainly(`${url}/actors`, { method: 'POST', body }));
    expect(refusals.match(/"status":401/g)).toHaveLength(ids.length);
    expect(calls).toMatchObject({ all: 1 + 16 + 16, most: 16 });
  });

  it.skipIf(onPostgres())('is no longer called for a prefix deletion whose client has gone', async () => {
    const asked: unknown[] = [];
    const authorize: Authorize = ({ request, action, key }) => {
      if (request.method !== 'DELETE' || action !== 'kv.write') return true;
      asked.push(key);
      request.socket.destroy();
      return true;
    };
    const { ask } = await startGuardedNode({ authorize });
    await ask('ann', 'POST /batch', putAll('/kv/'));
    await expect(ask('ann', 'DELETE /kv?prefix=ann/')).rejects.toThrow();
    expect((await ask('ann', 'GET /kv')).body.items).toHaveLength(ids.length);
    expect(asked).toEqual(['ann/0']);
  });
});

describe('the audit log', () => {
  const listEntries = (logged: readonly string[]) =>
    logged.map((line) => JSON.parse(line)).filter(({ audit }) => audit);

  it('names the caller of each backup, restore, import, repair and deletion, and denials are counted', async () => {
    const options = {
      machines,
      authorize: byName,
      tokenFile: writeTemporary('s3cret admin'),
      logFormat: 'json',
    } as const;
    const [{ url, ask, logged }, copy] = [await startGuardedNode(options), await startGuardedNode(options)];
    const snapshot = { status: 'active', value: 'open', context: { notes: 's3cret' } };
    await ask('s3cret', 'PUT /actors/order/ann/1', { snapshot });
    await copyBackup(url, copy.url, 's3cret');
    await ask('ann', 'POST /actors/order/ann/1', { type: 'SHIP' });
    await ask('ann', 'POST /actors/order/ann/1/replace', { context: snapshot.context });
    await ask('ann', 'POST /actors/order?all=true', { action: 'pause' });
    for (const user of [null, 'bob', 'bob', 'ann'])
      await ask(user, 'POST /batch', [{ method: 'DELETE', path: '/actors/order/ann/1' }]);
    const admin = {
      token: createHash('sha256').update('s3cret').digest('hex').slice(0, 8),
      client: '127.0.0.1',
    };
    expect(listEntries([...logged, ...copy.logged])).toMatchObject([
      { audit: 'import', type: 'order', id: 'ann/1', ...admin },
      { audit: 'backup', ...admin },
      ...['replace', 'pause', 'delete'].map((audit) => ({ audit, id: 'ann/1', user: 'ann', outcome: 'ok' })),
      { audit: 'restore.start', ...admin },
      { audit: 'restore', ...admin },
    ]);
    expect(logged.join()).not.toContain('s3cret');
    const metrics = await readText(await sendPlainly(`${url}/metrics`, { headers: bearer('s3cret') }));
    expect(metrics).toContain('denials_total{reason="unauthenticated"} 1\n');
    expect(metrics).toContain('denials_total{reason="forbidden"} 2\n');
  });

  it.skipIf(onPostgres())('has each prefix deletion that ran, and each change of the members', async () => {
    const { ask, logged } = await startGuardedNode({ authorize: byName, logFormat: 'json' });
    const conflict = await startGuardedNode({ authorize: byName, logFormat: 'json', workload: 'lww-kv' });
    await ask('ann', 'DELETE /kv?prefix=ann/a');
    await ask('ann', 'POST /txn', {
      success: [{ type: 'delete', prefix: 'ann/b' }],
      failure: [{ type: 'delete', prefix: 'ann/c' }],
    });
    await ask('root', 'POST /members', { learners: ['n2'] });
    await conflict.ask('root', 'POST /members', { add: ['n1'] });
    expect(listEntries([...logged, ...conflict.logged])).toMatchObject([
      { audit: 'kv.deletePrefix', key: 'ann/a', user: 'ann' },
      { audit: 'kv.deletePrefix', key: 'ann/b', user: 'ann' },
      { audit: 'members', change: expect.stringContaining('n2'), user: 'root' },
      { audit: 'members', change: expect.stringContaining('n1'), user: 'root' },
    ]);
  });

  it.skipIf(onPostgres())('cannot be forged by an id with a line break', async () => {
    const authorize: Authorize = ({ action, id }) => action !== 'history' || Promise.reject(new Error(id));
    const { ask, logged } = await startGuardedNode({ machines, authorize });
    const path = `/actors/order/${encodeURIComponent('a\r\nactorum info: audit backup\u2028actorum info: audit backup')}`;
    await ask('ann', `PUT ${path}`, {});
    await ask('ann', `GET ${path}/history`);
    await ask('ann', `DELETE ${path}`);
    expect(logged.join('').match(/^actorum info: audit \w+/gm)).toEqual(['actorum info: audit delete']);
  });
});
