import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createMachine } from 'xstate';
import { ByteBudget } from '../../../src/server/http/byte-budget.ts';
import { LIMITS } from '../../../src/server/http/limits.ts';
import type { Authorize } from '../../../src/server/index.ts';
import { createAuthority } from '../../support/certificates.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { readText, sendPlainly } from '../plain-request.ts';
import { startServer } from '../test-server.ts';
import { startGuardedNode, writeTemporary } from './guarded-node.ts';

ignoreStalls();

const PATIENCE = { timeout: 60_000 };
const MB = 1_000_000;
const order = createMachine({ id: 'order', initial: 'open', states: { open: {}, paid: {} } });
const deny: Authorize = () => ({ deny: 'sign in first', status: 401 });
/** No deadline closes a connection in these tests. */
const NO_DEADLINES = { headersMs: 300_000, requestMs: 300_000 };

const start = (options: Parameters<typeof startGuardedNode>[0]) =>
  startGuardedNode({
    machines: [order],
    tokenFile: writeTemporary('ours admin'),
    ...options,
    limits: { ...NO_DEADLINES, ...options.limits },
  });

const head = (line: string, bodyBytes = 0, more = '') =>
  `${line} HTTP/1.1\r\nHost: a\r\nContent-Length: ${bodyBytes}\r\n${more}\r\n`;

/** Sends text on a new connection. `status` is that of the first response; 0 if the connection closes without one. */
function send(url: string, text: string): Socket & { readonly status: Promise<number> } {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(text);
  const status = new Promise<number>((resolve) =>
    socket.on('data', (chunk) => resolve(Number(String(chunk).split(' ')[1]))).on('close', () => resolve(0)),
  );
  return Object.assign(socket, { status });
}

const repeat = <T>(length: number, make: () => T) => Array.from({ length }, make);
const countOpen = (sockets: readonly Socket[]) => sockets.filter(({ closed }) => !closed).length;

describe.each(onPostgres() ? ['PostgreSQL'] : ['Raft', 'the conflict store'])('on %s', (store) => {
  const ofStore = store === 'the conflict store' ? ({ workload: 'lww-kv', machines: [] } as const) : {};
  const listRequests = ({ routerTable }: Awaited<ReturnType<typeof start>>) => [
    ...routerTable.map(
      ({ method, url }) => `${method} ${url.replace(':type', 'order').replace(/:id|\*/, '7')}`,
    ),
    'POST /nothing',
  ];
  const isPublic = (line: string) => /^(GET|HEAD) \/(ui\/?|health|ready)?$/.test(line);

  it('each route and method responds to a client without a token before its body arrives', async () => {
    const node = await start(ofStore);
    const requests = listRequests(node);
    expect(requests).toEqual(expect.arrayContaining(['POST /health', 'HEAD /kv/7', 'PUT /kv/7']));
    for (const line of requests) {
      const socket = send(node.url, head(line, MB));
      expect(await socket.status, line).toBeOneOf(isPublic(line) ? [200, 302] : [400, 401, 404, 405]);
      socket.destroy();
    }
  });

  it('with a hook, each route and method refuses, or counts the body in the budget', async () => {
    // Two of these bodies exceed the share of anonymous clients.
    const node = await start({ ...ofStore, authorize: deny, limits: { inFlightBytes: 400_000 } });
    for (const line of listRequests(node).filter((one) => !isPublic(one) && !/^(GET|HEAD) /.test(one))) {
      const sockets = repeat(2, () => send(node.url, head(line, MB) + 'x'.repeat(60_000)));
      const status = await Promise.race(sockets.map((socket) => socket.status));
      expect(status, line).toBeOneOf([0, 400, 401, 404, 405, 429]);
      for (const socket of sockets) socket.destroy();
    }
  });
});

describe('a client with a token is served', () => {
  const large = 'x'.repeat(MB);
  const writeLarge = async (node: Awaited<ReturnType<typeof start>>) =>
    (await node.ask('ours', 'PUT /actors/order/a', { input: large })).status;

  it('while unfinished bodies use up the share of the others, and its own body is not evicted', async () => {
    const node = await start({ authorize: deny, limits: { inFlightBytes: 8 * MB } });
    const body = JSON.stringify({ input: large });
    const ours = send(node.url, head('PUT /actors/order/a', body.length, 'Authorization: Bearer ours\r\n'));
    ours.write(body.slice(0, -1));
    const others = repeat(20, () => send(node.url, head('POST /actors/order/a', MB + 1) + large));
    await expect.poll(() => countOpen(others), PATIENCE).toBeLessThanOrEqual(2);
    ours.write('}');
    expect(await ours.status).toBe(201);
  });

  it('while others wait for a slow hook, whose requests count even after their clients have gone', async () => {
    const waiting: (() => void)[] = [];
    const authorize = () => new Promise<boolean>((resolve) => waiting.push(() => resolve(false)));
    const node = await start({ authorize, limits: { inFlightBytes: 32 * MB } });
    const body = JSON.stringify({ type: 'NOTE', large });
    const post = () => send(node.url, head('POST /actors/order/a', body.length) + body);
    const first = post();
    await expect.poll(() => waiting.length, PATIENCE).toBe(1);
    first.destroy();
    await once(first, 'close');
    expect(await post().status).toBe(429);
    expect((await node.ask(null, 'GET /health')).status).toBe(200);
    expect(await writeLarge(node)).toBe(201);
    waiting.pop()?.();
    post();
    await expect.poll(() => waiting.length, PATIENCE).toBe(1);
    waiting.pop()?.();
  });

  it('while others have all open requests', async () => {
    const waiting: (() => void)[] = [];
    const authorize = () => new Promise<boolean>((resolve) => waiting.push(() => resolve(false)));
    const node = await start({ authorize, limits: { openRequests: 3 } });
    repeat(3, () => send(node.url, head('GET /actors/order/a')));
    await expect.poll(() => waiting.length, PATIENCE).toBe(3);
    expect(await send(node.url, head('GET /actors/order/a')).status).toBe(429);
    expect(await writeLarge(node)).toBe(201);
    for (const answer of waiting) answer();
  });

  it('while silent clients have all connections', async () => {
    const node = await start({ limits: { connections: 10 } });
    const others = repeat(30, () => send(node.url, ''));
    await expect.poll(() => countOpen(others), PATIENCE).toBeLessThanOrEqual(10);
    expect(await writeLarge(node)).toBe(201);
  });
});

it.each(['', head('GET /health')])('unfinished headers count in the budget, after %j', async (before) => {
  const node = await start({ limits: { inFlightBytes: MB } });
  const others = repeat(20, () => send(node.url, `${before}GET / HTTP/1.1\r\nCookie: ${'x'.repeat(50_000)}`));
  await expect.poll(() => countOpen(others), PATIENCE).toBeLessThanOrEqual(5);
});

it('the users of a hook leave the anonymous share when it allows their request', async () => {
  const node = await start({ authorize: () => true, limits: { inFlightBytes: 200_000 } });
  await node.ask('ann', 'PUT /actors/order/a', {});
  const streams: Socket[] = [];
  while (streams.length < 30) {
    const stream = send(node.url, head('GET /actors/order/a', 0, 'Accept: text/event-stream\r\n'));
    expect(await stream.status).toBe(200);
    streams.push(stream);
  }
  expect(countOpen(streams)).toBe(30);
});

it('the long polls that a hook has allowed do not count as waiting for it', async () => {
  const authorize = vi.fn(() => true);
  const node = await start({ authorize, limits: { inFlightBytes: 200_000 } });
  await node.ask('ours', 'PUT /actors/order/a', {});
  const statuses: number[] = [];
  for (let polls = 1; polls <= 20; polls += 1) {
    const calls = authorize.mock.calls.length;
    const { status } = send(node.url, head('GET /actors/order/a?state=paid&wait=1m'));
    void status.then((one) => statuses.push(one));
    await expect.poll(() => authorize.mock.calls.length > calls || statuses.length > 0, PATIENCE).toBe(true);
    expect(statuses).toEqual([]);
  }
});

it('a node stops parsing a long pipeline without a token', async () => {
  const node = await start({});
  let parsed = 0;
  const count = () => {
    parsed += 1;
  };
  subscribe('http.server.request.start', count);
  onTestFinished(() => void unsubscribe('http.server.request.start', count));
  const socket = send(node.url, head('GET /actors/order/a').repeat(500));
  await expect.poll(() => socket.closed, PATIENCE).toBe(true);
  expect(parsed).toBe(33);
});

it.each([
  ['POST /health', 405],
  ['PUT /kv/%zz', 400],
])('a node closes a connection that goes on sending the body of %s', async (line, status) => {
  const socket = send((await start({})).url, head(line, 100 * MB));
  expect(await socket.status).toBe(status);
  socket.write(Buffer.alloc(20 * MB));
  await expect.poll(() => socket.closed, PATIENCE).toBe(true);
});

it.each([
  ['aborted', head('PUT /kv/a', MB), 0],
  ['too large', head('PUT /kv/a', 5 * MB), 413],
  ['of a malformed type', head('PUT /kv/a', MB, 'Content-Type: ?\r\n'), 415],
])('a body that is %s leaves nothing in the budget', async (_, start, status) => {
  const budget = new ByteBudget(LIMITS);
  const held = new Set<object>();
  const hold = vi.spyOn(budget, 'hold').mockImplementation((holder) => void held.add(holder));
  vi.spyOn(budget, 'release').mockImplementation((holder) => void held.delete(holder));
  const server = await startServer({ budget });
  onTestFinished(() => server.close());
  const socket = send(server.url, start + 'x'.repeat(MB / 4));
  if (status !== 0) await socket.status;
  socket.end('x'.repeat(MB / 4));
  await expect.poll(() => socket.closed, PATIENCE).toBe(true);
  expect(hold).toHaveBeenCalled();
  await expect.poll(() => held.size, PATIENCE).toBe(0);
});

it.skipIf(!isInstalled('openssl'))('a TLS handshake has a deadline', async () => {
  const server = await startServer({ tls: createAuthority()('n1'), limits: { headersMs: 100 } });
  onTestFinished(() => server.close());
  expect(await Promise.all(['', '\u0016\u0003'].map((text) => send(server.url, text).status))).toEqual([
    0, 0,
  ]);
});

it('a page of another origin may link to the console, but may not embed or open anything else', async () => {
  const server = await startServer();
  onTestFinished(() => server.close());
  server.node.write('a', 1);
  const load = async (path: string, site: string, dest: string) => {
    const headers = { 'sec-fetch-site': site, 'sec-fetch-dest': dest };
    const response = await sendPlainly(server.url + path, { headers });
    await readText(response);
    // This covers the addresses for which a browser sends no fetch metadata.
    expect(response.headers['x-frame-options']).toBe('DENY');
    return response.statusCode;
  };
  for (const site of ['cross-site', 'same-site']) {
    for (const dest of ['object', 'script', 'iframe', 'document'])
      expect([await load('/kv/a', site, dest), await load('/kv/b', site, dest)]).toEqual([403, 403]);
    expect([await load('/ui/', site, 'document'), await load('/ui/', site, 'object')]).toEqual([200, 403]);
  }
  expect([await load('/kv/a', 'none', 'document'), await load('/kv/a', 'same-origin', 'empty')]).toEqual([
    200, 200,
  ]);
});
