import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { assign, emit, fromPromise, setup, waitFor } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import { createLogger } from '../../../src/core/platform/log.ts';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';
import { loadMachines } from '../../../src/server/executor/load-machines.ts';
import type { AccessRequest, Authorize } from '../../../src/server/index.ts';
import { checkOptions } from '../../../src/server/options/serve-options.ts';
import type { Serving } from '../../../src/server/start/running-node.ts';
import { serve } from '../../../src/server/start/serving.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { codeOf } from '../in-process.ts';
import { sharedStore } from '../own-nodes.ts';
import { readText, sendPlainly } from '../plain-request.ts';

ignoreStalls();

const SECRET = 'the-secret';
type Context = { owner: string; card: string; since: Map<string, Date> };
const leak = ({ context }: { context: Context }) => {
  throw new Error(`declined: ${context.card}`);
};

/** It copies its card to every place that a client might see. */
const account = setup({
  types: { context: {} as Context },
  actors: { bank: fromPromise(({ input }) => Promise.reject(new Error(String(input)))) },
}).createMachine({
  meta: { sources: { bank: { retries: 9, backoffMs: 6e8 } } },
  context: { owner: '', card: '', since: new Map() },
  output: ({ context }) => context.card,
  initial: 'open',
  on: {
    SET: {
      actions: [
        assign(({ event: { owner, card } }) => ({ owner, card, since: new Map([[card, new Date(1)]]) })),
        emit(({ context }) => ({ type: 'changed', ...context })),
      ],
    },
    TOUCH: { actions: emit(({ context }) => ({ type: 'touched', ...context })) },
    THROW: { actions: leak },
    CALL: '.calling',
    FAIL: '.failing',
    CLOSE: '.closed',
  },
  states: {
    open: {},
    calling: { invoke: { src: 'bank', input: ({ context }) => context.card } },
    failing: { after: { 1: { actions: leak } } },
    closed: { type: 'final' },
  },
});

const userOf = ({ headers }: AccessRequest) => headers.authorization?.slice('Bearer '.length) ?? 'nobody';
/** Users have the actors and keys that begin with their names, and may list. */
const byName: Authorize = (request) =>
  request.action === 'list' || (request.id ?? request.key ?? '').startsWith(`${userOf(request)}/`);
const byContext: Authorize = async (request) =>
  request.action === 'list' || (await request.snapshot())?.context.owner === userOf(request);

const directory = mkdtempSync(join(tmpdir(), 'actorum-authorize-'));
let hook: Authorize;
let withTokens: Serving;
let serving: Serving;

async function start(name: string, more = {}): Promise<Serving> {
  const authorize: Authorize = (request) => hook(request);
  const options = { ...(await sharedStore(join(directory, name))), http: '127.0.0.1:0', authorize };
  const types = new ActorTypes([{ name: 'account', machine: account }]);
  const log = createLogger('silent');
  const started = (await serve(checkOptions({ ...options, ...more }), codeOf(types), log))!;
  await started.ready();
  return started;
}
beforeAll(async () => {
  writeFileSync(join(directory, 'tokens'), 'root admin\nreader read\n');
  [serving, withTokens] = await Promise.all([
    start('a'),
    onPostgres() ? (undefined as never) : start('b', { tokenFile: join(directory, 'tokens') }),
  ]);
});
afterAll(async () => {
  await Promise.all([serving?.close(), withTokens?.close()]);
  rmSync(directory, { recursive: true, force: true });
});
beforeEach(() => {
  hook = byName;
});

type Call = readonly [method: string, path: string, body?: unknown, headers?: Record<string, string>];
const STREAM = { accept: 'text/event-stream' };

/** One request. The text of a stream is all that has arrived until it pauses. */
async function ask(user: string, call: Call, node = serving) {
  const answer = await sendAs(user, call, node);
  const isEndless = /event-stream|jsonl/.test(answer.headers['content-type'] ?? '');
  const text = await (isEndless ? readUntilPause(answer) : readText(answer));
  return { status: answer.statusCode, text, headers: JSON.stringify(answer.headers) };
}

/** One request. Its text is read to the end, or until it contains a word. */
async function askUntil(word: string, user: string, call: Call): Promise<string> {
  return readText(await sendAs(user, call, serving), (text) => text.includes(word));
}

function sendAs(user: string, [method, path, body, headers]: Call, { url }: Serving) {
  return sendPlainly(url + path, {
    method,
    body: JSON.stringify(body),
    headers: { authorization: `Bearer ${user}`, ...headers },
  });
}

async function readUntilPause(answer: IncomingMessage): Promise<string> {
  const parts = answer.setEncoding('utf8')[Symbol.asyncIterator]();
  const pause = () => new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), 100));
  let text = '';
  let part: IteratorResult<string> | undefined = await parts.next();
  while (part?.value !== undefined) {
    text += part.value;
    part = await Promise.race([parts.next(), pause()]);
  }
  answer.destroy();
  return text;
}

/** Requests with all rights. */
async function asOperator(...calls: Call[]): Promise<string[]> {
  const [before, texts] = [hook, [] as string[]];
  hook = () => true;
  for (const call of calls) texts.push((await ask('', call)).text);
  hook = before;
  return texts;
}

function clientOf(token: string) {
  const cluster = connect(serving.url, { token, deadlineMs: 60_000, timeoutMs: 60_000 });
  onTestFinished(() => cluster.close());
  return cluster;
}

/** The ways to use each route against an actor and a key with this id. */
function attacksOn(id: string): { readonly [route: string]: readonly Call[] } {
  const paths = [`/actors/account/${id}`, `/actors/%61ccount/${encodeURIComponent(id)}`];
  const each = (make: (path: string) => Call[]) => paths.flatMap(make);
  const single = {
    'GET /actors/:type/*': each((path) => [
      ['GET', path],
      ['HEAD', path],
      ['GET', path, undefined, { 'actorum-index': '0' }],
      ['GET', `${path}/history`],
      ['GET', `${path}?since=0`, undefined, STREAM],
      ['GET', `${path}?state=open&since=0&wait=50`],
      ['GET', `${path}?wait=1`],
    ]),
    'POST /actors/:type/*': each((path) => [
      ['POST', path, { type: 'TOUCH' }, { 'idempotency-key': 'known' }],
      ['POST', path, { type: 'THROW' }],
      ['POST', path, { type: 'NONE' }, { 'if-match': '"1"' }],
      ...['retry', 'pause', 'resume', 'fire'].map((name): Call => ['POST', `${path}/${name}`, {}]),
      ['POST', `${path}/replace`, { value: 'open' }],
    ]),
    'PUT /actors/:type/*': each((path) => [['PUT', path, {}]]),
    'DELETE /actors/:type/*': each((path) => [['DELETE', path]]),
    'GET /kv/*': [
      ['GET', `/kv/${id}`],
      ['GET', `/kv/${id}?since=0`, undefined, STREAM],
    ],
    'PUT /kv/*': [['PUT', `/kv/${id}`, 1]],
    'DELETE /kv/*': [['DELETE', `/kv/${id}`]],
  } satisfies { [route: string]: Call[] };
  const batch = Object.values<Call[]>(single)
    .flat()
    .map(([method, path, body, headers]) => ({ method, path, headers, body: JSON.stringify(body) }));
  const queries = ['', 'limit=1', 'olderThan=0&limit=1', 'state=open', 'stored=true', 'count=true'];
  const actions = [{ action: 'pause' }, { action: 'replace', value: 'open' }, { action: 'delete' }];
  return {
    ...single,
    'POST /batch': [['POST', '/batch', batch]],
    'GET /actors/:type': queries.map((query) => ['GET', `/actors/account?${query}`]),
    'POST /actors/:type': actions.map((body) => ['POST', '/actors/account?all=true&limit=1', body]),
    'POST /actors': [['POST', '/actors', { actors: [{ type: 'account', id, since: 0 }] }]],
    'DELETE /kv': [['DELETE', `/kv?prefix=${id[0]}`]],
    'POST /txn': ['get', 'delete'].flatMap((type) =>
      [{ key: id }, { prefix: id[0] }].map(
        (keys): Call => ['POST', '/txn', { success: [{ type, ...keys }] }],
      ),
    ),
    'GET /kv': [
      ['GET', '/kv'],
      ['GET', `/kv?prefix=${id[0]}&since=0`, undefined, STREAM],
    ],
  };
}

/** These have no data of actors, and load balancers and browsers need them without credentials. */
const PUBLIC = /^GET \/(?:|health|ready|ui\b.*)$/;

describe.each([
  ['its id', byName, 'alice/one'],
  ['its context', byContext, 'alice/two'],
])('an actor that belongs to a user by %s', (_, rule, id) => {
  it('cannot be read or changed by another user through any route', async () => {
    hook = rule;
    const path = `/actors/account/${id}`;
    const reads: Call[] = [
      ['GET', `${path}/history`],
      ['GET', `/kv/${id}`],
    ];
    const stateOf = async () =>
      (await asOperator(...reads)).map((text) => text.replace(/,"index":\d+\}$/, ''));
    await asOperator(
      ['POST', path, { type: 'SET', owner: 'alice', card: SECRET }],
      ['POST', `${path}b`, { type: 'SET', owner: 'alice', card: SECRET }],
      ['POST', path, { type: 'TOUCH' }, { 'idempotency-key': 'known' }],
      ['PUT', `/kv/${id}`, SECRET],
    );
    const [before, attacks] = [await stateOf(), attacksOn(id)];
    const routes = serving.routes.map(({ method, url }) => `${method} ${url}`);
    expect(routes).toEqual(expect.arrayContaining([...Object.keys(attacks), 'GET /backup', 'GET /trace']));
    for (const { method, url } of serving.routes) {
      const route = `${method} ${url}`;
      const filled = url
        .replace(':type', 'account')
        .replace('/leases/:id', '/leases/7')
        .replace(/:\w+|\*/g, id);
      // A route without attacks must refuse the user altogether.
      for (const call of attacks[route] ?? [[method, filled, method === 'GET' ? undefined : {}] as const]) {
        const { status, text, headers } = await ask('bob', call);
        const where = `${call[0]} ${call[1]}`;
        // The script of the console has all kinds of words.
        const leak = PUBLIC.test(route) ? /the-secret|alice/i : /the-secret|alice|"open"|etag/i;
        expect(text + headers, where).not.toMatch(leak);
        if (!(route in attacks) && !PUBLIC.test(route)) expect(status, where).toBe(403);
      }
    }
    expect(await stateOf()).toEqual(before);
    // The same requests do reach the actor for its owner.
    for (const route of ['GET /actors/:type/*', 'POST /actors', 'POST /batch'])
      expect(await askUntil(SECRET, 'alice', attacks[route]?.[0] as Call), route).toContain(SECRET);
  });
});

describe('a limited view', () => {
  const limited = { context: ({ owner }: Context) => ({ owner, at: new Date(2) }) };

  it.each(['TOUCH', 'CALL', 'FAIL', 'CLOSE'])('hides the context in all fields after %s', async (type) => {
    const [id, path] = [`hidden-${type}`, `/actors/account/hidden-${type}`];
    await asOperator(['POST', path, { type: 'SET', owner: 'carol', card: SECRET }], ['POST', path, { type }]);
    const sign = {
      TOUCH: '"open"',
      CALL: `"error":"${SECRET}"`,
      FAIL: 'declined',
      CLOSE: `"output":"${SECRET}"`,
    }[type];
    await expect.poll(async () => (await asOperator(['GET', path]))[0], { timeout: 30_000 }).toContain(sign);
    hook = (request) =>
      (request.id === id || request.id === undefined) && !request.action.startsWith('kv.') && limited;
    const attacks = attacksOn(id);
    const calls: Call[] = [
      ...['GET /actors/:type/*', 'GET /actors/:type', 'POST /actors'].flatMap(
        (route) => attacks[route]?.slice(0, 7) ?? [],
      ),
      ...['/backup', '/trace', '/metrics'].map((one): Call => ['GET', one]),
      ['POST', '/actors/account?all=true', { action: 'retry' }],
      ...(attacks['POST /actors/:type/*']?.slice(0, 8) ?? []),
      ...(attacks['POST /batch'] ?? []),
    ];
    const accept = type === 'TOUCH' || type === 'FAIL' ? 'application/vnd.actorum+json' : '*/*';
    let all = '';
    for (const [method, at, body, headers] of calls) {
      const { text } = await ask('', [
        method,
        at,
        body,
        { ...headers, accept: `${headers?.accept}, ${accept}` },
      ]);
      expect(text, `${method} ${at}`).not.toContain(SECRET);
      all += text;
    }
    expect(all).toContain('"context":{"owner":"carol","at":"1970-01-01T00:00:00.002Z"}');
    expect(all.includes('$types')).toBe(accept !== '*/*');
  });

  it('shows the fields that the hook names', async () => {
    hook = () => ({ ...limited, show: ['emitted', 'output'] });
    const actor = clientOf('').actor('account', 'shown');
    const { context, emitted } = await actor.send({ type: 'SET', owner: 'dan', card: 'c' });
    expect(context).toEqual({ owner: 'dan', at: new Date(2) });
    expect(emitted).toEqual([
      { type: 'changed', owner: 'dan', card: 'c', since: new Map([['c', new Date(1)]]) },
    ]);
    expect((await actor.send({ type: 'CLOSE' })).output).toBe('c');
    expect((await actor.history()).map(({ event }) => event)).toEqual([{ type: 'SET' }, { type: 'CLOSE' }]);
  });
});

it('decides on each event, also within a batch', async () => {
  const requests = new Set<unknown>();
  hook = ({ event, request }) =>
    requests.add(request) && (event?.type === 'TOUCH' || { deny: 'sign in', status: 401 });
  const cluster = clientOf('');
  const sent = ['TOUCH', 'CLOSE', 'TOUCH'].map((type, i) =>
    cluster.actor('account', `each-${i}`).send({ type }),
  );
  expect(await Promise.allSettled(sent)).toMatchObject([
    { value: { value: 'open' } },
    { reason: { status: 401, applied: false, message: expect.stringContaining('sign in') } },
    { value: { value: 'open' } },
  ]);
  expect(requests.size).toBe(1);
});

it("lists and repairs a user's own actors, page by page", async () => {
  const ids = ['eve/1', 'eve/2', 'eve/3'];
  await asOperator(...['eva', ...ids, 'evi'].map((id): Call => ['PUT', `/actors/account/${id}`, {}]));
  const page = async (query: string) =>
    JSON.parse((await ask('eve', ['GET', `/actors/account?${query}`])).text);
  expect(await page('limit=2')).toMatchObject({ items: [{ id: 'eve/1' }, { id: 'eve/2' }], next: 'eve/2' });
  expect(await page('limit=2&after=eve/2')).toMatchObject({ items: [{ id: 'eve/3' }], next: null });
  hook = (request) => byName(request) && !(request.action === 'pause' && request.id === 'eve/2');
  expect(await clientOf('eve').actors('account').pause({ all: true })).toMatchObject({
    changed: 2,
    refused: [{ id: 'eve/2' }],
  });
});

it('stops authorizing the actors of a list when its client has disconnected', async () => {
  await asOperator(...['a', 'b'].map((id): Call => ['PUT', `/actors/account/0gone-${id}`, {}]));
  const [controller, asked] = [new AbortController(), [] as unknown[]];
  hook = async ({ action, id, request }) => {
    if (action === 'list') return true;
    asked.push(id);
    controller.abort();
    if (!request.socket.destroyed) await once(request.socket, 'close').catch(() => {});
    return false;
  };
  await fetch(`${serving.url}/actors/account?limit=1`, { signal: controller.signal }).catch(() => {});
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(asked).toEqual(['0gone-a']);
});

it('ends the stream of an actor that has got another owner, before its next snapshot', async () => {
  const set = (owner: string, card: string) =>
    asOperator(['POST', '/actors/account/sold', { type: 'SET', owner, card }]);
  await set('fay', '0');
  const cards: string[] = [];
  hook = (request) => userOf(request) === 'root' || byContext(request);
  const ref = await clientOf('fay').actor('account', 'sold').ref();
  ref.subscribe({ next: ({ context }) => cards.push(context.card), error() {} });
  const sold = clientOf('root').actor('account', 'sold');
  await Promise.all(['1', '2', '3'].map((card) => sold.send({ type: 'SET', owner: 'fay', card })));
  await waitFor(ref, ({ context }) => context.card === '3');
  await sold.send({ type: 'SET', owner: 'gil', card: SECRET });
  await expect(waitFor(ref, () => false)).rejects.toMatchObject({ status: 403 });
  expect(cards).toEqual(['1', '2', '3']);
});

it('keeps the steps of an earlier owner out of a history', async () => {
  const path = '/actors/account/bought';
  await asOperator(
    ['POST', path, { type: 'SET', owner: 'hal', card: SECRET }],
    ['POST', path, { type: 'SET', owner: 'ivy', card: 'new' }],
  );
  hook = byContext;
  const steps = await clientOf('ivy').actor('account', 'bought').history({ limit: 1 });
  expect(steps.map(({ context }) => context.card)).toEqual(['new']);
});

// PostgreSQL keeps the steps of a deleted actor for a while, so it still has the first response.
it.skipIf(onPostgres())(
  "shows nothing of another user's actor in the response to a retried request",
  async () => {
    const path = '/actors/account/again';
    // The record of this request lacks its large snapshot, and the history goes with the actor.
    const first: Call = [
      'POST',
      path,
      { type: 'SET', owner: 'jo', card: 'c'.repeat(3000) },
      { 'idempotency-key': 'k' },
    ];
    await asOperator(first, ['DELETE', path], ['POST', path, { type: 'SET', owner: 'kim', card: SECRET }]);
    hook = (request) => request.event?.owner === userOf(request) || byContext(request);
    const { status, text } = await ask('jo', first);
    expect([status, JSON.parse(text)]).toMatchObject([200, { value: null, context: null }]);
    expect(text).not.toContain(SECRET);
    hook = () => true;
    expect((await ask('jo', first)).text).not.toContain(SECRET);
    expect((await ask('jo', ['GET', path])).text).toContain(SECRET);
  },
);

it.each(['read', 'snapshot', 'limit'])(
  'keeps serving the other refs of a client while the hook fails for one, in its %s',
  async (where) => {
    const [cluster, ids] = [clientOf(''), [`${where}-bad`, `${where}-good`]];
    let isBroken = false;
    const check = (fails: boolean): undefined => {
      if (isBroken && fails) throw new Error('a bug');
    };
    hook = async ({ action, id, snapshot }) => {
      if (action !== 'read' || id !== ids[0]) return true;
      check(where === 'read');
      check(where === 'snapshot' && (await snapshot())?.context.card === '1');
      return { context: ({ card }) => check(where === 'limit' && card === '1') ?? { card } };
    };
    const set = (id: string, card: string) =>
      cluster.actor('account', id).send({ type: 'SET', owner: '', card });
    const bad = await cluster.actor('account', ids[0]!).ref();
    isBroken = true;
    for (const card of ['1', '2']) await set(bad.id, card);
    const good = await cluster.actor('account', ids[1]!).ref();
    const statuses: string[] = [];
    good.connection.subscribe(({ status }) => statuses.push(status));
    await expect.poll(() => bad.connection.getSnapshot().status, { timeout: 30_000 }).toBe('reconnecting');
    await set(good.id, '1');
    await waitFor(good, ({ context }) => context.card === '1', { timeout: 30_000 });
    expect(statuses).not.toContain('reconnecting');
    isBroken = false;
    await waitFor(bad, ({ context }) => context.card === '2');
    await expect.poll(() => bad.connection.getSnapshot().status, { timeout: 30_000 }).toBe('connected');
  },
);

it('does not prepare hundreds of large snapshots for a client that reads none', async () => {
  const card = 'c'.repeat(100_000);
  await asOperator(['POST', '/actors/account/large', { type: 'SET', owner: '', card: '' }]);
  let shown = 0;
  // Only the view is large, so the store need not read hundreds of large snapshots.
  const large = { card, since: new Map([[card, new Date(1)]]) };
  hook = () => ({ context: (context) => ({ ...context, ...large, count: shown++ }) });
  const body = JSON.stringify({ actors: Array(400).fill({ type: 'account', id: 'large', since: 0 }) });
  const answer = await fetch(`${serving.url}/actors`, { method: 'POST', body });
  await expect.poll(() => shown, { timeout: 30_000 }).toBeGreaterThan(0);
  await answer.body?.cancel();
  expect(shown).toBeLessThan(200);
});

it('keeps the request sequence numbers of one user from invalidating those of another', async () => {
  const numbered = (n: number) => ({ 'idempotency-key': `client-${n}`, 'idempotency-floor': `${n}` });
  for (const path of ['/actors/account/USER/n', ...(onPostgres() ? [] : ['/kv/USER/n'])]) {
    await ask('bob', ['PUT', path.replace('USER', 'bob'), {}, numbered(900)]);
    expect((await ask('ida', ['PUT', path.replace('USER', 'ida'), {}, numbered(1)])).status).toBeLessThan(
      300,
    );
  }
});

it.each<[string, Authorize, number]>([
  ['returns nothing', () => undefined, 403],
  ['returns a text', () => 'no' as never, 403],
  ['misspells a limit', () => ({ hide: ['card'] }) as never, 500],
  ['names a user and misspells a limit', () => ({ user: 'ann', hide: ['card'] }), 500],
  ['names a user and has an undefined limit', () => ({ user: 'ann', context: undefined }), 500],
  ['throws', () => Promise.reject(new Error(SECRET)), 500],
])('refuses a request when the hook %s', async (_, given, status) => {
  hook = given;
  const answer = await ask('', ['POST', '/actors/account/never', { type: 'TOUCH' }]);
  expect([answer.status, JSON.parse(answer.text).applied]).toEqual([status, false]);
  expect(answer.text).not.toContain(SECRET);
  expect((await ask('', ['GET', '/actors/other/a'])).text).not.toContain('account');
  expect((await asOperator(['GET', '/actors/account/never']))[0]).toContain('does not exist');
});

it.skipIf(onPostgres())(
  'lets administrators pass, and needs a token for all but keys and actors',
  async () => {
    const tokens: unknown[] = [];
    const status = async (user: string, ...call: Call) => (await ask(user, call, withTokens)).status;
    hook = ({ token }) => tokens.push(token) > 0;
    expect([await status('bob', 'PUT', '/kv/a', 1), await status('reader', 'GET', '/kv/a')]).toEqual([
      200, 200,
    ]);
    expect(tokens).toEqual([null, 'read']);
    for (const path of ['/backup', '/metrics', '/actors/account?stored=true'])
      expect(await status('bob', 'GET', path)).toBe(401);
    expect(await status('reader', 'PUT', '/kv/a', 1)).toBe(403);
    const calls = [
      { method: 'DELETE', path: '/kv/a' },
      { method: 'GET', path: '/kv/a' },
    ];
    const { text } = await ask('reader', ['POST', '/batch', calls], withTokens);
    expect(JSON.parse(text)).toMatchObject([{ status: 403 }, { status: 200, body: 1 }]);
    hook = () => false;
    expect([await status('root', 'GET', '/backup'), await status('reader', 'GET', '/kv/a')]).toEqual([
      200, 403,
    ]);
  },
);

it.skipIf(onPostgres())('takes the hook from a module of --actors', async () => {
  const file = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const files = [
    'examples/order/order.ts',
    file('hook.mjs', 'export const authorize = ({ id }) => id === "mine";'),
  ];
  const types = new ActorTypes(await loadMachines(files));
  const options = checkOptions({ dataDir: join(directory, 'c'), http: '127.0.0.1:0' });
  const own = (await serve(options, codeOf(types), createLogger('silent')))!;
  onTestFinished(() => own.close());
  await own.ready();
  const statuses = ['mine', 'yours'].map(
    async (id) => (await ask('', ['GET', `/actors/order/${id}`], own)).status,
  );
  expect(await Promise.all(statuses)).toEqual([404, 403]);
  await expect(loadMachines([...files, file('b.mjs', 'export function authorize() {}')])).rejects.toThrow(
    'each export',
  );
  await expect(loadMachines([file('c.mjs', 'export const authorize = true;')])).rejects.toThrow(
    'is not a function',
  );
});
