// The client took a key's index from its ETag, and 0 if it could not read that. Proxies that compress change the tag, so
// `update` failed until its deadline, and blamed other writers.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { startServer, type TestServer } from '../test-server.ts';

let server: TestServer;
beforeEach(async () => {
  server = await startServer();
});
afterEach(() => server.close());

type Rewrites = { readonly [header: string]: (value: string) => string | null };

/** A client behind a proxy that rewrites headers of responses, or removes them. */
function connectBehind(rewrites: Rewrites) {
  return connect(server.url, {
    deadlineMs: 60_000,
    async fetch(url, init) {
      const response = await fetch(url, init);
      const headers = [...response.headers].flatMap(([name, value]): [string, string][] => {
        const changed = name in rewrites ? rewrites[name]!(value) : value;
        return changed === null ? [] : [[name, changed]];
      });
      return new Response(response.body, { status: response.status, headers });
    },
  });
}

const remove = () => null;
const append = (suffix: string) => (tag: string) => `${tag.slice(0, -1)}${suffix}"`;

it.each<[string, Rewrites]>([
  ['appends to the tag', { etag: append('-gzip') }],
  ['removes the tag', { etag: remove }],
  ['writes a tag of its own', { etag: () => '"99"' }],
  ['weakens the only header with the version', { etag: (tag) => `W/${tag}`, 'actorum-written': remove }],
  ['appends to the only header with the version', { etag: append('-zstd'), 'actorum-written': remove }],
])('reads and updates a key through a proxy that %s', async (_, rewrites) => {
  const client = connectBehind(rewrites);
  const { index } = await client.put('count', 0);
  await client.put('other', 0);
  expect((await client.get('count')).index).toBe(index);
  let calls = 0;
  await client.update('count', () => ++calls);
  expect([calls, (await client.get('count')).value]).toEqual([1, 1]);
  client.close();
});

it.each<[Rewrites, string, RegExp]>([
  [{ etag: remove, 'actorum-written': remove }, 'a', /neither Actorum-Written nor an ETag/],
  [{ etag: () => 'W/"11-Kq5sNclPz7QV2+lfQIuc6R7oRu0"', 'actorum-written': () => '' }, 'a', /neither/],
  [{ 'actorum-index': remove }, 'a', /a proxy has removed/],
  [{ 'actorum-index': () => '' }, 'missing', /a proxy has removed/],
])('never guesses an index that it cannot read (%#)', async (rewrites, key, reason) => {
  const client = connectBehind(rewrites);
  await client.put('a', { index: 1000 });
  // The read is retried until its deadline, which must not end before the first response.
  const readWithin = (deadlineMs: number): Promise<string> =>
    client
      .get(key, { deadlineMs })
      .then(JSON.stringify, (error) =>
        error.status === undefined ? readWithin(2 * deadlineMs) : error.message,
      );
  expect(await readWithin(100)).toMatch(reason);
  client.close();
});

it.each(['W/"N"', '"N-gzip"', 'W/"N-br"', '"N--gzip"', '"N-gzip-zstd"'])(
  'accepts %s as a condition',
  async (form) => {
    const put = (headers = {}) => fetch(`${server.url}/kv/a`, { method: 'PUT', body: '1', headers });
    const tag = form.replace('N', (await put()).headers.get('actorum-index')!);
    expect((await fetch(`${server.url}/kv/a`, { headers: { 'if-none-match': tag } })).status).toBe(304);
    expect([(await put({ 'if-match': tag })).status, (await put({ 'if-match': tag })).status]).toEqual([
      200, 412,
    ]);
  },
);
