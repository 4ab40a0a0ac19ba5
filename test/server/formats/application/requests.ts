import type { Calls } from './calls.ts';
import { Price } from './machines.ts';

/**
 * One request of each kind and value type, each under an idempotency key. A store keeps a hash of the request, and a
 * later release must recognize the repetition by it. Golden data has these requests, so they may only be added to.
 */

const JSON_VALUES = {
  null: null,
  boolean: true,
  number: -1.5e21,
  text: 'ä\0/😀\ud800',
  'long text': 'long '.repeat(500),
  array: [1, [{ b: 1, a: 2 }]],
  object: { b: { d: 1, c: 2 }, a: 1, 10: 1, 9: 1, '~': 1, value: { z: 1, y: 2 } },
};

/** The values that the client can send. */
const RICH_VALUES = {
  undefined: undefined,
  NaN: Number.NaN,
  Infinity: Number.NEGATIVE_INFINITY,
  BigInt: 2n ** 70n,
  Date: new Date(1),
  Map: new Map<unknown, unknown>([
    ['b', { z: 1, a: new Date(2) }],
    [1, 2],
  ]),
  Set: new Set(['b', 'a']),
  URL: new URL('https://example.com/a?b'),
  Error: Object.assign(new TypeError('no'), { stack: 'here', code: 7 }),
  Uint8Array: new Uint8Array([1, 2]),
  Float64Array: new Float64Array([0.5]),
  Buffer: Buffer.from('bytes'),
  ArrayBuffer: new Uint8Array([3]).buffer,
  DataView: new DataView(new Uint8Array([4]).buffer),
};

const cycle: Record<string, unknown> = { z: 1 };
cycle.self = cycle;

/** The values that an embedded node can send, and a context can hold. */
export const ALL_VALUES = {
  ...JSON_VALUES,
  ...RICH_VALUES,
  'negative zero': -0,
  RegExp: /a/g,
  instance: new Price(),
  cycle,
  shared: new Array(2).fill({ b: 1, a: 2 }),
};

/** Sends a request under a key. @returns the part of the response that a repetition must get, too */
type Request = (calls: Calls, idempotencyKey: string) => Promise<unknown>;
type Requests = Readonly<Record<string, Request>>;

const indexOf = async (response: Promise<{ readonly index: number }>) => (await response).index;
const http =
  (method: string, path: string, body?: unknown, headers = {}): Request =>
  ({ ask }, key) =>
    indexOf(ask(method, path, body, { 'idempotency-key': key, ...headers }));

function forEach(values: object, kind: string, create: (value: unknown, name: string) => Request): Requests {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [`${kind} ${name}`, create(value, name)]),
  );
}

const PLAIN_AND_RICH = { object: JSON_VALUES.object, Map: RICH_VALUES.Map };
const add = (value: unknown) => ({ value, type: 'ADD' });

export const ACTOR_REQUESTS: Requests = {
  ...forEach(
    { ...JSON_VALUES, ...RICH_VALUES },
    'client.send',
    (value) =>
      ({ client }, idempotencyKey) =>
        indexOf(client.actor('counter', 'client').send(add(value), { idempotencyKey })),
  ),
  ...forEach(
    ALL_VALUES,
    'node.send',
    (value) =>
      ({ node }, idempotencyKey) =>
        indexOf(node.send('counter', 'node', add(value), { idempotencyKey })),
  ),
  ...forEach(
    { ...PLAIN_AND_RICH, text: 'text', array: JSON_VALUES.array, Date: RICH_VALUES.Date },
    'client.create',
    (input) =>
      ({ client }, idempotencyKey) =>
        indexOf(client.actor('counter', idempotencyKey).create({ input, idempotencyKey })),
  ),
  ...forEach(
    PLAIN_AND_RICH,
    'node.create',
    (input) =>
      ({ node }, idempotencyKey) =>
        indexOf(node.create('counter', idempotencyKey, { input, idempotencyKey })),
  ),
  ...forEach(
    PLAIN_AND_RICH,
    'client.replace',
    (value) =>
      ({ client }, idempotencyKey) =>
        indexOf(
          client.actor('counter', 'client').replace({ context: { value, count: 0 } }, { idempotencyKey }),
        ),
  ),
  ...forEach(
    PLAIN_AND_RICH,
    'node.replace',
    (value) =>
      ({ node }, idempotencyKey) =>
        indexOf(node.replace('counter', 'node', { context: { value, count: 0 } }, { idempotencyKey })),
  ),
  ...forEach(
    PLAIN_AND_RICH,
    'create with a schema',
    (value) =>
      ({ client }, idempotencyKey) =>
        indexOf(
          client.actor('checked', idempotencyKey).create({ input: { value, removed: 1 }, idempotencyKey }),
        ),
  ),
  ...forEach(
    PLAIN_AND_RICH,
    'send with a schema',
    (value) =>
      ({ client }, idempotencyKey) =>
        indexOf(
          client
            .actor('checked', 'create with a schema object')
            .send({ ...add(value), removed: 1 }, { idempotencyKey }),
        ),
  ),
  // A node packs an import of over 1 MiB before it stores it.
  ...forEach(
    { ...PLAIN_AND_RICH, large: { text: 'x'.repeat(1_100_000), at: new Date(1) } },
    'client.import',
    (value) =>
      ({ client }, idempotencyKey) => {
        const snapshot = { status: 'active', value: 'late', context: { value, count: 0 }, children: {} };
        return indexOf(client.actor('counter', idempotencyKey).create({ snapshot, idempotencyKey }));
      },
  ),
  create: http('PUT', '/actors/counter/http', {}),
  send: http('POST', '/actors/counter/http', add(JSON_VALUES.object)),
  'numbered-1': http('POST', '/actors/counter/http', add(JSON_VALUES.object), { 'idempotency-floor': '1' }),
  'numbered-2': http(
    'POST',
    '/actors/counter/http',
    { ...add('2030-01-01T00:00:00.000Z'), $types: [['Date', 'value']] },
    {
      'idempotency-floor': '1',
      'content-type': 'application/vnd.actorum+json',
    },
  ),
  ...Object.fromEntries(
    ['pause', 'resume', 'fire', 'migrate', 'discard'].map((action) => [
      action,
      http('POST', `/actors/counter/http/${action}`, {}),
    ]),
  ),
  'create before delete': http('PUT', '/actors/counter/deleted', {}),
  delete: http('DELETE', '/actors/counter/deleted'),
  'create before bulk': http('PUT', '/actors/tally/a', {}),
  bulk: async ({ ask }, key) => {
    const { refused } = await ask(
      'POST',
      '/actors/tally?all=true',
      { action: 'replace', context: { count: 1, at: 2 } },
      { 'idempotency-key': key },
    );
    return [refused, (await ask('GET', '/actors/tally/a/history')).items.length];
  },
};

export const INPUT_REQUESTS = forEach(
  PLAIN_AND_RICH,
  'send with input',
  (input) =>
    ({ client }, idempotencyKey) =>
      indexOf(client.actor('counter', idempotencyKey).send(add(input), { input, idempotencyKey })),
);

export const KEY_REQUESTS: Requests = {
  ...forEach(
    JSON_VALUES,
    'put',
    (value, name) =>
      ({ client }, idempotencyKey) =>
        indexOf(client.put(`values/${name}`, value, { idempotencyKey })),
  ),
  'put if absent': http('PUT', '/kv/once/a', 1, { 'if-none-match': '*' }),
  'put if unchanged': async (calls, key) => {
    const index = await http('PUT', '/kv/once/b', 1)(calls, `${key}, first`);
    return http('PUT', '/kv/once/b', JSON_VALUES.object, { 'if-match': `"${index}"` })(calls, key);
  },
  'delete if unchanged': async (calls, key) => {
    const index = await http('PUT', '/kv/once/c', 1)(calls, `${key}, first`);
    return http('DELETE', '/kv/once/c', undefined, { 'if-match': `"${index}"` })(calls, key);
  },
  'keys-1': http('PUT', '/kv/once/d', JSON_VALUES.object, { 'idempotency-floor': '1' }),
  'delete key': http('DELETE', '/kv/once/a'),
  'delete prefix': http('DELETE', '/kv?prefix=once/'),
  transaction: http('POST', '/txn', {
    compare: [
      { key: 'values/object', value: JSON_VALUES.object },
      { key: 'none', version: 0 },
    ],
    success: [
      { type: 'put', key: 'once/e', value: JSON_VALUES.array },
      { type: 'get', prefix: 'once/', limit: 1 },
      { type: 'delete', key: 'once/e' },
    ],
    failure: [{ type: 'delete', prefix: 'once/' }],
  }),
  grant: async (calls, key) => {
    const { id } = await calls.ask('POST', '/leases', { ttlMs: 3_600_000 }, { 'idempotency-key': key });
    return [
      id,
      await http('PUT', `/kv/once/f?lease=${id}`, JSON_VALUES.object)(calls, 'put with a random lease'),
      await http('DELETE', `/leases/${id}`)(calls, 'revoke a random lease'),
    ];
  },
};

export const REQUESTS = { ...ACTOR_REQUESTS, ...INPUT_REQUESTS, ...KEY_REQUESTS };

/** Sends the requests in order. Each has its name as its key. @returns the results by name */
export async function sendAll(calls: Calls, requests: Requests): Promise<Record<string, unknown>> {
  const results: Record<string, unknown> = {};
  for (const [name, send] of Object.entries(requests)) results[name] = await send(calls, name);
  return results;
}

/** Lists the hash of each request above in a backup, except for those that contain the random id of a lease. */
export function listHashes(backup: string): string[] {
  return backup
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
    .flatMap(({ requests = '', results = [] }) =>
      results.map(([number, [, , hash]]: [number, unknown[]]) => ({
        key: requests.split('\n').at(-1),
        number,
        hash,
      })),
    )
    .map(({ key, number, hash }) => ({ name: number === 0 ? key : `${key}${number}`, hash }))
    .filter(({ name }) => name in REQUESTS)
    .map(({ name, hash }) => `${name}: ${hash}`)
    .sort();
}
