import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createRateLimit } from '../../../src/server/http/access.ts';
import { startServer, type TestServer } from '../test-server.ts';

describe('the HTTP interface under bad input', () => {
  let server: TestServer;
  afterEach(() => server.close());

  /** Sends text, and returns everything that the node sends until it closes the connection. */
  function send(...parts: readonly string[]): Promise<string> {
    return new Promise((resolve) => {
      const { hostname, port } = new URL(server.url);
      let text = '';
      const socket = connect(Number(port), hostname, () => {
        for (const part of parts) socket.write(part);
      });
      socket.on('data', (chunk) => {
        text += String(chunk);
      });
      // The node may close the connection while this side still sends.
      socket.on('error', () => {});
      socket.on('close', () => resolve(text));
    });
  }

  const answerIn = (text: string) => {
    const [head = '', body = ''] = text.split('\r\n\r\n');
    return { status: Number(head.split(' ')[1]), body: JSON.parse(body) };
  };

  it('responds to text that is not HTTP, and to headers that are too long', async () => {
    server = await startServer();
    expect(answerIn(await send('garbage\r\n\r\n'))).toMatchObject({ status: 400, body: { applied: false } });
    expect(answerIn(await send('\u0016\u0003\u0001\u0002\u0000\u0001'.repeat(20)))).toMatchObject({
      status: 400,
    });
    const long = `GET /kv/a HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(100_000)}\r\n\r\n`;
    expect(answerIn(await send(long))).toMatchObject({ status: 431, body: { code: 12, applied: false } });
  });

  it('asks for percent-encoding if a query has other characters than ASCII, as curl sends them', async () => {
    server = await startServer();
    expect(answerIn(await send('GET /kv?prefix=ü HTTP/1.1\r\nHost: a\r\n\r\n'))).toMatchObject({
      status: 400,
      body: { text: expect.stringContaining('percent-encode') },
    });
  });

  it('limits the memory of parsed bodies, however short their text is', async () => {
    server = await startServer({ limits: { parsedBytes: 1_000_000 } });
    const request = server.node.request.bind(server.node);
    const waiting: (() => void)[] = [];
    const spy = vi.spyOn(server.node, 'request').mockImplementation(async (...given) => {
      await new Promise<void>((resolve) => waiting.push(resolve));
      return request(...given);
    });
    const put = async (value: unknown) =>
      (await fetch(`${server.url}/kv/a`, { method: 'PUT', body: JSON.stringify(value) })).status;
    const table = Array.from({ length: 20_000 }, () => []);
    const open = [put(table), put(table), put('x'.repeat(900_000)), put(table.slice(0, 100))];
    await vi.waitFor(() => expect(waiting).toHaveLength(4), 60_000);
    expect(await put(table)).toBe(429);
    spy.mockRestore();
    for (const resolve of waiting) resolve();
    expect([...(await Promise.all(open)), await put(table)]).toEqual([200, 200, 200, 200, 200]);
  });

  it('refuses a body that is too large, with and without its length', async () => {
    server = await startServer({ limits: { bodyBytes: 1000 } });
    const put = (body: string | ReadableStream, more: object = {}) =>
      fetch(`${server.url}/kv/a`, { method: 'PUT', body, ...more });
    const known = await put('x'.repeat(5_000_000));
    expect([known.status, await known.json()]).toEqual([
      413,
      { code: 12, text: 'the body is too large; the limit is 1000 bytes', applied: false },
    ]);
    const stream = new Blob(['x'.repeat(2000)]).stream();
    expect((await put(stream, { duplex: 'half' })).status).toBe(413);
    expect((await put(JSON.stringify('x'.repeat(998)))).status).toBe(200);
    expect(server.node.requests).toHaveLength(1);
  });

  it.each([
    ['headers', 20],
    ['body', -1],
  ])('does not apply a request if the rest of its %s arrives after the 408', async (_, cut) => {
    server = await startServer({ limits: { headersMs: 100, requestMs: 200 } });
    const request = 'PUT /kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n123';
    const socket = connect({
      host: '127.0.0.1',
      port: Number(new URL(server.url).port),
      allowHalfOpen: true,
    });
    socket.on('error', () => {});
    socket.write(request.slice(0, cut));
    expect(String(await once(socket, 'data'))).toContain('"applied":false');
    await new Promise((resolve) => socket.write(request.slice(cut), resolve));
    // By the time another connection has timed out, the server would have read the rest.
    await send('GET /');
    socket.destroy();
    expect(server.node.requests).toEqual([]);
  });

  it('closes the connections of clients that do not finish a request, or never start one', async () => {
    server = await startServer({ limits: { headersMs: 100, requestMs: 200 } });
    const slow = await Promise.all([
      send('GET /kv/a HTTP/1.1\r\nHost: a\r\n'),
      send('PUT /kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n123'),
      send(''),
    ]);
    for (const text of slow.slice(0, 2)) {
      expect(answerIn(text)).toEqual({
        status: 408,
        body: { code: 12, text: 'the request did not arrive in time', applied: false },
      });
    }
    expect(server.node.requests).toEqual([]);
  });

  it('responds to unknown paths and methods with JSON', async () => {
    server = await startServer();
    const ask = async (path: string, method = 'GET') => {
      const response = await fetch(`${server.url}${path}`, { method });
      return { status: response.status, body: await response.json(), allow: response.headers.get('allow') };
    };
    for (const path of ['/nothing', '/kvx', '/KV/a', '/__proto__']) {
      expect(await ask(path)).toMatchObject({ status: 404, body: { code: 10, applied: false } });
    }
    expect(await ask('/kv/a', 'POST')).toMatchObject({ status: 405, allow: 'GET, PUT, DELETE, HEAD' });
    expect(await ask('/kv/a', 'OPTIONS')).toMatchObject({ status: 405, body: { code: 10, applied: false } });
    expect(await ask('/kv', 'PUT')).toMatchObject({ status: 405, allow: 'GET, DELETE, HEAD' });
    expect(await ask('/health', 'POST')).toMatchObject({ status: 405 });
  });

  it('responds with 429 while too many requests are in flight', async () => {
    server = await startServer({ limits: { openRequests: 1 } });
    let release = () => {};
    server.node.stepper = new Promise((resolve) => {
      release = resolve;
    });
    const first = fetch(`${server.url}/kv/a`);
    while (server.node.requests.length === 0) await new Promise(setImmediate);
    const response = await fetch(`${server.url}/kv/a`);
    expect([response.status, await response.json()]).toMatchObject([429, { code: 11, applied: false }]);
    expect(response.headers.get('retry-after')).toBe('1');
    release();
    expect((await first).status).toBe(404);
    expect((await fetch(`${server.url}/kv/a`)).status).toBe(404);
  });

  it('limits the requests of each address in each second', () => {
    let ms = 5000;
    const isWithinRate = createRateLimit(2, () => ms);
    expect(['a', 'a', 'b', 'a', 'b'].map(isWithinRate)).toEqual([true, true, true, false, true]);
    ms += 1000;
    expect(isWithinRate('a')).toBe(true);
  });
});
