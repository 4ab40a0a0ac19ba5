import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startServer, type TestServer } from '../test-server.ts';

describe('/kv', () => {
  let server: TestServer;
  beforeAll(async () => {
    server = await startServer();
  });
  afterAll(() => server.close());

  type Headers = { readonly [name: string]: string };

  async function ask(method: string, path: string, body?: unknown, headers: Headers = {}) {
    const response = await fetch(`${server.url}${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    return {
      status: response.status,
      body: text === '' ? null : JSON.parse(text),
      headers: response.headers,
    };
  }

  it('writes, reads and deletes a value', async () => {
    const written = await ask('PUT', '/kv/a', { name: 'Ada' });
    const { index } = written.body;
    expect([written.status, written.body]).toEqual([200, { index }]);
    expect(written.headers.get('etag')).toBe(`"${index}"`);

    const read = await ask('GET', '/kv/a');
    expect([read.status, read.body]).toEqual([200, { name: 'Ada' }]);
    expect(read.headers.get('etag')).toBe(`"${index}"`);
    expect(Number(read.headers.get('actorum-index'))).toBeGreaterThanOrEqual(index);

    const deleted = await ask('DELETE', '/kv/a');
    expect([deleted.status, deleted.body]).toEqual([200, { index: index + 1 }]);
    const missing = await ask('GET', '/kv/a');
    expect([missing.status, missing.body]).toMatchObject([404, { code: 20, applied: false }]);
    expect(missing.headers.get('actorum-index')).toBe(String(index + 1));
    expect((await ask('DELETE', '/kv/a')).status).toBe(200);
  });

  it.each(['null', 'false', '0', '""', '"text"', '[1,{"__proto__":2}]', '{"constructor":{"prototype":1}}'])(
    'stores %s',
    async (value) => {
      expect((await ask('PUT', '/kv/any', value)).status).toBe(200);
      const response = await fetch(`${server.url}/kv/any`);
      expect([response.status, await response.text()]).toEqual([200, value]);
      expect(response.headers.get('content-type')).toMatch(/^application\/json/);
    },
  );

  it.each([
    'a b',
    'ü/ö?x=1&y#z',
    '100%',
    '%41',
    '%2F',
    'a//b',
    '\u0000\n',
    '👩‍🚀',
    '__proto__',
    ';a',
    'é'.repeat(512),
  ])('keeps the key %j', async (key) => {
    expect((await ask('PUT', `/kv/${encodeURIComponent(key)}`, JSON.stringify(key))).status).toBe(200);
    expect(server.node.requests).toContainEqual({ type: 'write', key, value: key });
    expect((await ask('GET', `/kv/${encodeURIComponent(key)}`)).body).toBe(key);
  });

  it('needs no encoding for slashes in keys', async () => {
    await ask('PUT', '/kv/users/17', 1);
    expect((await ask('GET', '/kv/users%2F17')).body).toBe(1);
  });

  it('changes a value only if its version is the expected one', async () => {
    const { body: first } = await ask('PUT', '/kv/cas', 1, { 'If-None-Match': '*' });
    expect((await ask('PUT', '/kv/cas', 2, { 'If-None-Match': '*' })).status).toBe(412);
    const { body: second } = await ask('PUT', '/kv/cas', 2, { 'If-Match': `"${first.index}"` });
    const late = await ask('PUT', '/kv/cas', 3, { 'If-Match': `"${first.index}"` });
    expect([late.status, late.body]).toMatchObject([412, { code: 22, applied: false }]);
    expect((await ask('DELETE', '/kv/cas', undefined, { 'If-Match': `"${first.index}"` })).status).toBe(412);
    expect((await ask('GET', '/kv/cas')).body).toBe(2);
    expect((await ask('DELETE', '/kv/cas', undefined, { 'If-Match': `W/"${second.index}"` })).status).toBe(
      200,
    );
    // No version of a key has index 0, so this must not create the key.
    expect((await ask('PUT', '/kv/cas', 4, { 'If-Match': '"0"' })).status).toBe(412);
    expect((await ask('GET', '/kv/cas')).status).toBe(404);
  });

  it('sends a value only if the client does not have it', async () => {
    const { headers } = await ask('PUT', '/kv/known', 1);
    const etag = headers.get('etag') ?? '';
    const known = await ask('GET', '/kv/known', undefined, { 'If-None-Match': `"1", ${etag}` });
    expect([known.status, known.body, known.headers.get('etag')]).toEqual([304, null, etag]);
    expect((await ask('GET', '/kv/known', undefined, { 'If-None-Match': '"1"' })).status).toBe(200);
    expect((await ask('GET', '/kv/known', undefined, { 'If-Match': '"1"' })).status).toBe(412);
    const head = await ask('HEAD', '/kv/known');
    expect([head.status, head.body, head.headers.get('etag')]).toEqual([200, null, etag]);
  });

  it("lets any node serve a read if it has reached the client's index", async () => {
    await ask('PUT', '/kv/seen', 1);
    server.node.state = { role: 'follower' };
    const { body } = await ask('GET', '/kv/seen', undefined, { 'Actorum-Index': '3' });
    server.node.state = {};
    expect(body).toBe(1);
    expect(server.node.requests.at(-1)).toEqual({
      type: 'ryw_read',
      key: 'seen',
      lastWriteIndex: 3,
      preferFollower: true,
    });
  });

  it('applies retried requests with the same Idempotency-Key once', async () => {
    const headers = { 'Idempotency-Key': 'order 17' };
    const first = await ask('PUT', '/kv/idempotencyKey', 1, headers);
    await ask('PUT', '/kv/idempotencyKey', 2);
    expect((await ask('PUT', '/kv/idempotencyKey', 1, headers)).body).toEqual(first.body);
    expect((await ask('GET', '/kv/idempotencyKey')).body).toBe(2);
  });

  it('forwards the sequence number of a request and its Idempotency-Floor to the store', async () => {
    const headers = { 'Idempotency-Key': 'client-a-17', 'Idempotency-Floor': '12' };
    await ask('PUT', '/kv/idempotencyKey', 1, headers);
    expect(server.node.requests.at(-1)).toMatchObject({
      idempotencyKey: { clientId: 'client-a-', number: 17, ackedBelow: 12 },
    });
  });

  it('lists keys in pages, in the order of their bytes', async () => {
    // In UTF-16, the emoji would come before U+FF5E.
    const keys = ['list/B', 'list/a', 'list/é', 'list/～', 'list/😀'];
    for (const key of [...keys].reverse()) await ask('PUT', `/kv/${encodeURIComponent(key)}`, key.length);
    const listed: string[] = [];
    let after = '';
    for (let pages = 0; pages < 9; pages += 1) {
      const query = new URLSearchParams({ prefix: 'list/', limit: '2', ...(after === '' ? {} : { after }) });
      const { body, headers } = await ask('GET', `/kv?${query}`);
      expect(headers.get('actorum-index')).toBe(String(body.index));
      for (const item of body.items) {
        expect(Object.keys(item)).toEqual(['key', 'value', 'index']);
        listed.push(item.key);
      }
      if (body.next === null) break;
      after = body.next;
    }
    expect(listed).toEqual(keys);
    expect((await ask('GET', '/kv?prefix=none')).body).toEqual({
      items: [],
      next: null,
      index: server.node.index,
    });
  });

  it('continues a list after a key that equals the prefix', async () => {
    for (const key of ['team', 'team/a']) await ask('PUT', `/kv/${key}`, 1);
    const { next } = (await ask('GET', '/kv?prefix=team&limit=1')).body;
    expect((await ask('GET', `/kv?prefix=team&after=${next}`)).body.items).toMatchObject([{ key: 'team/a' }]);
  });

  it('ends a page early when its values are large', async () => {
    for (let count = 0; count < 7; count += 1) server.node.write(`large/${count}`, 'x'.repeat(1_000_000));
    const { body } = await ask('GET', '/kv?prefix=large/');
    expect(body.items).toHaveLength(5);
    expect(body.next).toBe('large/4');
  });

  it.each([
    ['PUT', '/kv/a', 'x', {}, 'the body is not JSON'],
    ['PUT', '/kv/a', '', {}, 'the body is empty'],
    ['PUT', '/kv/a', '{"a":9007199254740993}', {}, 'send it as a string'],
    ['PUT', '/kv/a', '1e999', {}, 'a number beyond'],
    ['PUT', '/kv/a', `${'['.repeat(600)}${']'.repeat(600)}`, {}, 'nested deeper'],
    ['PUT', `/kv/${'x'.repeat(8193)}`, '1', {}, 'has 8193 bytes'],
    ['PUT', '/kv/', '1', {}, 'the key is empty'],
    ['GET', '/kv/%ff', undefined, {}, '%ff'],
    ['GET', '/kv/%zz', undefined, {}, '%zz'],
    ['GET', '/kv/a', undefined, { 'Actorum-Index': 'x' }, 'Actorum-Index is "x"'],
    ['PUT', '/kv/a', '1', { 'If-Match': '17' }, 'If-Match is "17"'],
    ['PUT', '/kv/a', '1', { 'If-Match': '*' }, 'If-Match must be one ETag'],
    ['PUT', '/kv/a', '1', { 'If-None-Match': '"1"' }, 'If-None-Match must be *'],
    ['PUT', '/kv/a', '1', { 'Idempotency-Key': 'x'.repeat(256) }, 'Idempotency-Key must have'],
    ['PUT', '/kv/a', '1', { 'Idempotency-Key': 'a-1', 'Idempotency-Floor': '2' }, 'a number from N'],
    ['GET', '/kv?limit=0', undefined, {}, 'limit is "0"'],
    ['GET', '/kv?limit=1001', undefined, {}, 'from 1 to 1000'],
    ['GET', '/kv?prefix=a&prefix=b', undefined, {}, 'prefix is given twice'],
  ] as const)('request %# is refused with $4', async (method, path, body, headers, text) => {
    const before = server.node.requests.length;
    const answer = await ask(method, path, body, headers);
    expect([answer.status, answer.body]).toEqual([
      400,
      { code: 12, text: expect.stringContaining(text), applied: false },
    ]);
    expect(server.node.requests).toHaveLength(before);
  });

  it.each([
    [11, 503, false],
    [0, 504, 'unknown'],
    [13, 504, 'unknown'],
    [12, 400, false],
    [14, 409, false],
  ])('maps error %i of the cluster to status %i', async (code, status, applied) => {
    server.node.failures = [{ code, text: 'why' }];
    const answer = await ask('PUT', '/kv/a', 1);
    expect([answer.status, answer.body]).toEqual([status, { code, text: 'why', applied }]);
    expect(answer.headers.has('retry-after')).toBe(status === 503);
  });
});
