import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Validator } from '@seriousme/openapi-schema-validator';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { fetchTrusting, requestJson } from '../../../src/core/platform/request-json.ts';
import { ItemJournal } from '../../../src/core/replica/gossip/item-journal.ts';
import { MAX_SIBLINGS } from '../../../src/core/replica/gossip/siblings-limit.ts';
import { directoryStorage } from '../../../src/core/replica/open-disk.ts';
import type { OpenedDisk } from '../../../src/core/replica/replica.ts';
import { DurableDisk } from '../../../src/core/storage/durable-disk.ts';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { readServeOptions } from '../../../src/server/cli/serve.ts';
import type { NodeOptions } from '../../../src/server/index.ts';
import { ConflictNode } from '../../../src/server/stores/conflict/conflict-node.ts';
import { createAuthority } from '../../support/certificates.ts';
import { freePorts } from '../../support/ports.ts';
import { isInstalled } from '../../support/programs.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { makeFolder, startConflictNode } from '../conflict-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 30_000, interval: 50 };
const RAFT = { workload: undefined, mode: undefined } as const;

type Headers = Record<string, string>;
type Body = { context: string; text: string; [field: string]: unknown };

async function ask({ url }: { url: string }, request: string, value?: unknown, headers: Headers = {}) {
  const [method = '', path] = request.split(' ');
  const body = value === undefined ? null : JSON.stringify(value);
  const response = await fetch(url + path, { method, headers, body });
  return { status: response.status, body: (await response.json()) as Body };
}

const withContext = ({ body }: { body: Body }) => ({ 'actorum-context': body.context });
const readValues = async (node: { url: string }, key: string) =>
  ((await ask(node, `GET /kv/${key}`)).body.values as unknown[] | undefined)?.toSorted();

/** The options of two nodes of one cluster. */
async function pair(): Promise<[NodeOptions, NodeOptions]> {
  const [first, second] = await freePorts(2);
  const cluster = { n1: `127.0.0.1:${first}`, n2: `127.0.0.1:${second}` };
  return [
    { id: 'n1', cluster },
    { id: 'n2', cluster },
  ];
}

/** The hash of each file of a data directory, except for locks. */
function hashFiles(dataDir: string): string[] {
  const names = readdirSync(dataDir).filter((name) => !name.includes('lock'));
  return names.map(
    (name) =>
      `${name} ${createHash('md5')
        .update(readFileSync(join(dataDir, name)))
        .digest('hex')}`,
  );
}

const awaitReady = (node: { url: string }) =>
  expect.poll(() => ask(node, 'GET /ready'), PATIENT).toMatchObject({ status: 200 });

/** Starts a cluster of two nodes. Each keeps its options. */
async function startPair(more: NodeOptions = {}) {
  const start = async (own: NodeOptions) => {
    const options = { ...own, ...more, dataDir: join(makeFolder(), 'data') };
    const node = await startConflictNode(options);
    await awaitReady(node);
    return { ...node, options };
  };
  const [first, second] = await pair();
  return Promise.all([start(first), start(second)]);
}

function captureLog(): () => string {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  return () => write.mock.calls.map(([text]) => text).join('');
}

describe('mode vv', () => {
  it('serves requests without its peer, keeps concurrent writes, and accepts a context of another node', async () => {
    const [first, second] = await pair();
    const dataDir = join(makeFolder(), 'n1');
    let n1 = await startConflictNode({ ...first, dataDir });
    expect(await ask(n1, 'GET /ready')).toMatchObject({
      status: 503,
      body: { text: expect.stringContaining('cannot reach n2') },
    });
    expect((await ask(n1, 'GET /members')).body).toMatchObject({ nodes: ['n1', 'n2'], unreachable: ['n2'] });
    expect(await ask(n1, 'PUT /kv/k?copies=2', 'refused')).toMatchObject({
      status: 503,
      body: { applied: false },
    });
    const a = await ask(n1, 'PUT /kv/k', 'a');
    expect(a).toEqual({ status: 202, body: { context: expect.any(String) } });
    await ask(n1, 'PUT /kv/k', 'b');
    await n1.stop();

    // n2 has not seen the write that this context names.
    const n2 = await startConflictNode(second);
    const long = 'c'.repeat(900_000);
    await ask(n2, 'PUT /kv/k', long, withContext(a));
    n1 = await startConflictNode({ ...first, dataDir });
    for (const node of [n1, n2]) {
      // Poll only the lengths. The message of each failed comparison would hold the long value, and stall both nodes.
      const readLengths = async () => (await readValues(node, 'k'))?.map((value) => String(value).length);
      await expect.poll(readLengths, { ...PATIENT, interval: 200 }).toEqual([1, long.length]);
      expect(await readValues(node, 'k')).toEqual(['b', long]);
    }
    const both = await ask(n1, 'GET /kv/k');
    expect(both.body.conflict).toBe(true);
    await ask(n2, 'PUT /kv/k', 'd', withContext(both));
    await expect
      .poll(async () => (await ask(n1, 'GET /kv/k')).body, PATIENT)
      .toEqual({ values: ['d'], conflict: false, context: expect.any(String) });
    const metrics = await (await fetch(`${n1.url}/metrics`)).text();
    expect(metrics).toMatch(/^actorum_conflict_store_keys 1$.*^actorum_peer_connected\{peer="n2"\} 1$/ms);
  });

  it('deletes only the writes that the context covers, and accepts a write after the deletion', async () => {
    const node = await startConflictNode();
    const state = async () => (await ask(node, 'GET /registers/k')).body.state;
    expect(await state()).toBe('absent');
    const a = await ask(node, 'PUT /kv/k', 'a');
    const b = await ask(node, 'PUT /kv/k', 'b');
    expect(await state()).toBe('conflicted');
    expect(await ask(node, 'DELETE /kv/k')).toMatchObject({
      status: 400,
      body: { applied: false, text: expect.stringContaining('Actorum-Context') },
    });
    expect((await ask(node, 'DELETE /kv/k', undefined, withContext(a))).body.remaining).toBe(1);
    expect(await state()).toBe('settled');
    await ask(node, 'DELETE /kv/k', undefined, withContext(b));
    expect(await state()).toBe('deleted');
    const missing = await ask(node, 'GET /kv/k');
    expect(missing).toMatchObject({ status: 404, body: { code: 20, applied: false } });
    await ask(node, 'PUT /kv/k', null, withContext(missing));
    expect(await readValues(node, 'k')).toEqual([null]);
  });

  it('refuses a bad context, and changes nothing', async () => {
    const [node, stranger] = await Promise.all([startConflictNode(), startConflictNode()]);
    const { context } = (await ask(node, 'PUT /kv/k', 'a')).body;
    const huge = Buffer.from('[["application",9007199254740990]]').toString('base64url');
    const bad = [
      '',
      'nonsense',
      '{"application":1}',
      context.replace(/^[^.]*/, huge),
      // Both have the same vector as the write of "a".
      (await ask(node, 'PUT /kv/other', 'x')).body.context,
      (await ask(stranger, 'PUT /kv/k', 'x')).body.context,
    ];
    const before = await ask(node, 'GET /registers/k');
    for (const text of bad) {
      for (const method of ['PUT', 'DELETE']) {
        const answer = await ask(node, `${method} /kv/k`, 'b', { 'actorum-context': text });
        expect(answer, text).toMatchObject({ status: 400, body: { code: 12, applied: false } });
      }
    }
    expect(await ask(node, 'GET /registers/k')).toEqual(before);
  });

  it('rejects a sibling beyond the limit with a definite error, and resolves all siblings in one write', async () => {
    const node = await startConflictNode((await pair())[0]);
    const calls = Array.from({ length: MAX_SIBLINGS }, () => ({ method: 'PUT', path: '/kv/k', body: '1' }));
    await ask(node, 'POST /batch', calls);
    expect(await ask(node, 'PUT /kv/k', 2)).toMatchObject({ status: 409, body: { applied: false } });
    const headers = withContext(await ask(node, 'GET /kv/k'));
    await ask(node, 'POST /batch', [{ method: 'PUT', path: '/kv/k', body: '3', headers }]);
    expect(await readValues(node, 'k')).toEqual([3]);
  });
});

describe('an operator', () => {
  it('lists and counts the keys in conflict, also at a peer and after a restart', async () => {
    const [n1, n2] = await startPair();
    // This value looks like the end of a stored version.
    const value = [[[[1]]], ['x']];
    for (const key of ['a', 'a', 'p/1', 'p/1', 'p/2', 'p/3', 'p/3', 'p/4', 'p/4', 'p/5', 'p/5'])
      await ask(n1, `PUT /kv/${key}`, value);
    await ask(n1, 'PUT /kv/p/3', 1, withContext(await ask(n1, 'GET /kv/p/3')));
    await ask(n1, 'DELETE /kv/p/4', undefined, withContext(await ask(n1, 'GET /kv/p/4')));
    await n1.stop();
    for (const node of [await startConflictNode(n1.options), n2]) {
      await awaitReady(node);
      const client = connect(node.url, { deadlineMs: PATIENT.timeout });
      const listed = await client.listSiblings({ prefix: 'p/', conflicts: true });
      client.close();
      expect(listed.map(({ key }) => key)).toEqual(['p/1', 'p/5']);
      expect((await ask(node, 'GET /kv?conflicts=true&after=a&limit=1')).body.next).toBe('p/1');
      expect((await ask(node, 'GET /status')).body).toMatchObject({ keys: 6, conflicts: 3 });
    }
  });

  it('is warned of a wrong clock and of a lost peer, and gets all documented metrics', async () => {
    const [first, second] = await pair();
    const [n1, n2] = await Promise.all([
      startConflictNode(first),
      startConflictNode({ ...second, clockOffsetMs: -3_600_000 }),
    ]);
    const readWarnings = async () => (await ask(n1, 'GET /status')).body.warnings;
    await expect.poll(readWarnings, PATIENT).toEqual([expect.stringMatching(/clock of n2 is .* behind/)]);
    await n2.stop();
    await expect.poll(readWarnings, PATIENT).toContain('n1 cannot reach n2; both keep accepting writes');
    const metrics = await (await fetch(`${n1.url}/metrics`)).text();
    expect(metrics).toContain('actorum_conflict_store_reachable{peer="n2"} 0');
    expect(metrics).toMatch(/^actorum_conflict_store_clock_skew_seconds\{peer="n2"\} -3[56]\d\d\b/m);
    const pages = ['examples/alerts.yml', 'docs/reference/monitoring.md'].map((file) =>
      readFileSync(file, 'utf8'),
    );
    for (const name of pages.join().match(/actorum_conflict_store_\w+/g)!)
      expect(metrics).toContain(`# TYPE ${name} `);
  });
});

describe('mode lww', () => {
  it('responds to a write that waits for copies when it shuts down', async () => {
    const [n1, n2] = await startPair({ mode: 'lww', gossipIntervalMs: 2500 });
    await n2.stop();
    // This is longer than a shutdown waits before it closes the connection.
    const written = ask(n1, 'PUT /kv/k?copies=2', 1, { 'actorum-timeout-ms': '60000' });
    await expect.poll(() => ask(n1, 'GET /kv/k'), PATIENT).toMatchObject({ status: 200 });
    const [response] = await Promise.all([written, n1.stop()]);
    expect(response).toMatchObject({ status: 504, body: { applied: 'unknown' } });
  });

  it('is the default, stamps writes with the skewed clock, and refuses a context', async () => {
    const node = await startConflictNode({ mode: undefined, clockOffsetMs: -86_400_000 });
    const before = Date.now();
    const { ts } = (await ask(node, 'PUT /kv/k', { a: 1 })).body;
    expect(ts).toBeGreaterThan(before / 1000 - 86_401);
    expect(ts).toBeLessThan(Date.now() / 1000 - 86_399);
    expect((await ask(node, 'PUT /kv/k', 2, { 'actorum-context': 'x' })).body.text).toContain('--mode vv');
    expect((await ask(node, 'GET /kv?conflicts=true')).body.text).toContain('--mode vv');
    expect(await ask(node, 'GET /kv/k')).toEqual({ status: 200, body: { a: 1 } });
    expect((await ask(node, 'DELETE /kv/k')).status).toBe(200);
    expect((await ask(node, 'GET /kv/k')).status).toBe(404);
    expect((await ask(node, 'GET /registers/k')).body).toMatchObject({
      chart: 'lww-register',
      state: 'deleted',
    });
  });
});

describe.each(['lww', 'vv'] as const)('in mode %s', (mode) => {
  it('loads a value once for a read', async () => {
    const node = await startConflictNode({ mode });
    await ask(node, 'PUT /kv/k', 1);
    const load = vi.spyOn(ItemJournal.prototype, 'get');
    onTestFinished(() => load.mockRestore());
    expect((await ask(node, 'GET /kv/k')).status).toBe(200);
    expect(load).toHaveBeenCalledTimes(1);
  });

  it('lists pages of keys by their UTF-8 bytes, without deleted ones', async () => {
    const node = await startConflictNode({ mode });
    const keys = [...Array.from({ length: 30 }, (_, i) => `p/${i + 10}`), 'p/\uffff', 'p/😀'];
    const paths = ['a', 'p/0', 'q', ...keys].map((key) => `/kv/${encodeURIComponent(key)}`);
    const [, deleted] = await Promise.all(paths.map((path) => ask(node, `PUT ${path}`, 1)));
    await ask(node, 'DELETE /kv/p/0', undefined, deleted && mode === 'vv' ? withContext(deleted) : {});
    const listed: string[] = [];
    for (let after: unknown = ''; after !== null;) {
      const { body } = await ask(node, `GET /kv?prefix=p/&limit=3&after=${encodeURIComponent(`${after}`)}`);
      listed.push(...(body.items as { key: string }[]).map(({ key }) => key));
      after = body.next;
    }
    expect(listed).toEqual(keys);
  });

  it('acknowledges a change with copies when the peer has it, and otherwise says whether it was applied', async () => {
    // With this interval, a peer counts as unreachable only after 20 seconds.
    const [n1, n2] = await startPair({ mode, gossipIntervalMs: 2500 });
    const client = connect(n1.url, { deadlineMs: PATIENT.timeout });
    onTestFinished(() => client.close());
    const { context } = await client.put('k', 'a', { copies: 2 });
    expect((await ask(n2, 'GET /kv/k')).status).toBe(200);
    await client.delete('k', { context, copies: 2 });
    expect((await ask(n2, 'GET /kv/k')).status).toBe(404);
    for (const copies of ['0', '3', '1.5', '02', 'all', ''])
      expect((await ask(n1, `PUT /kv/k?copies=${copies}`, 1)).body.text).toContain('from 1 to 2');
    const tooMany = { copies: 3 };
    await expect(client.delete('k', { context, ...tooMany })).rejects.toThrow('from 1 to 2');
    await expect(
      mode === 'vv' ? client.merge('k', () => 1, tooMany) : client.put('k', 1, tooMany),
    ).rejects.toThrow('from 1 to 2');
    await n2.stop();
    expect(await ask(n1, 'PUT /kv/k?copies=2', 'b', { 'actorum-timeout-ms': '50' })).toMatchObject({
      status: 504,
      body: { applied: 'unknown', text: expect.stringContaining('only 1 of 2 copies') },
    });
    expect((await client.get('k')).value).toBe('b');
  });

  it('responds with 200 when a majority has a change, and otherwise keeps it and responds with 202', async () => {
    const [n1, n2] = await startPair({ mode });
    const client = connect(n1.url, { deadlineMs: PATIENT.timeout });
    onTestFinished(() => client.close());
    const awaitCopies = vi.spyOn(ConflictNode.prototype, 'awaitCopies');
    onTestFinished(() => awaitCopies.mockRestore());
    // On a busy machine, the peer may confirm too late.
    let key = 0;
    await expect.poll(() => client.put(`k${++key}`, 1), PATIENT).not.toHaveProperty('underReplicated');
    expect((await ask(n2, `GET /kv/k${key}`)).status).toBe(200);
    expect((await ask(n1, 'GET /ready?majority=true')).status).toBe(200);

    const silence = vi.spyOn(ConflictNode.prototype, 'receive').mockReturnValue();
    onTestFinished(() => silence.mockRestore());
    const [put, other] = await Promise.all([client.put('a', 1), client.put('b', 2)]);
    expect([put.underReplicated, other.underReplicated]).toEqual([true, true]);
    expect((await ask(n1, 'PUT /kv/c?copies=1', 3)).status).toBe(200);
    silence.mockRestore();
    await expect.poll(() => ask(n2, 'GET /kv/b'), PATIENT).toMatchObject({ status: 200 });

    await n2.stop();
    await expect.poll(async () => (await ask(n1, 'GET /members')).body.unreachable, PATIENT).toEqual(['n2']);
    awaitCopies.mockClear();
    expect(await client.delete('a', { context: put.context })).toMatchObject({ underReplicated: true });
    expect((await ask(n1, 'PUT /kv/d', 4)).status).toBe(202);
    expect((await ask(n1, 'GET /kv/d')).status).toBe(200);
    const [majority, cutOff] = [
      { 'actorum-majority': 'true' },
      { status: 503, body: { cutOff: true, applied: false } },
    ];
    expect(await ask(n1, 'PUT /kv/e', 5, majority)).toMatchObject(cutOff);
    expect(
      (await ask(n1, 'POST /batch', [{ method: 'PUT', path: '/kv/e', body: '5' }], majority)).body,
    ).toMatchObject([cutOff]);
    expect((await ask(n1, 'GET /kv/e', undefined, majority)).status).toBe(404);
    expect((await ask(n1, 'PUT /kv/e?copies=1', 5, majority)).status).toBe(200);
    expect((await ask(n1, 'PUT /kv/e', 5, { 'actorum-majority': 'yes' })).status).toBe(400);
    expect(await ask(n1, 'GET /ready?majority=true')).toMatchObject(cutOff);
    expect((await ask(n1, 'GET /ready')).status).toBe(200);
    expect(awaitCopies).not.toHaveBeenCalled();
  });

  it('rejects requests that need the Raft store, and explains why', async () => {
    const node = await startConflictNode({ mode });
    const refused: [string, Headers?][] = [
      ['PUT /kv/k', { 'if-match': '"1"' }],
      ['PUT /kv/k', { 'if-none-match': '*' }],
      ['PUT /kv/k', { 'idempotency-key': 'once' }],
      ['DELETE /kv/k', { 'if-match': '"1"' }],
      ['GET /kv/k', { 'actorum-index': '0' }],
      ['GET /kv/k', { accept: 'text/event-stream' }],
      ['GET /kv', { accept: 'text/event-stream' }],
      ['POST /actors/order/o-1'],
      ['POST /leader'],
      ['GET /peers'],
      ['GET /backup'],
      ['POST /restore'],
    ];
    for (const [request, headers] of refused) {
      const answer = await ask(node, request, request.startsWith('GET') ? undefined : {}, headers);
      const body = { code: 10, applied: false, text: expect.stringContaining('conflict store') };
      expect(answer, request).toEqual({ status: 400, body });
    }
    await expect(node.send('order', 'o-1', { type: 'PAY' })).rejects.toThrow('runs no actors');
    expect((await ask(node, 'GET /kv')).body).toEqual({ items: [], next: null });
  });

  it('describes its own routes in OpenAPI', async () => {
    const { body } = await ask(await startConflictNode({ mode }), 'GET /openapi.json');
    expect(await new Validator().validate(body)).toEqual({ valid: true });
    const paths = JSON.stringify(body.paths);
    expect(paths).not.toMatch(/If-Match|\/actors|\/backup/);
    expect(paths.includes('Actorum-Context')).toBe(mode === 'vv');
  });
});

it('checks tokens, and asks the hook about each key', async () => {
  const tokenFile = join(makeFolder(), 'tokens');
  writeFileSync(tokenFile, 'reader-0123456789abcdef read\n', { mode: 0o600 });
  const node = await startConflictNode({ tokenFile, authorize: ({ key }) => key === 'open' });
  const reader = { authorization: 'Bearer reader-0123456789abcdef' };
  expect((await ask(node, 'PUT /kv/open', 1, reader)).status).toBe(403);
  expect((await ask(node, 'PUT /kv/open', 1)).status).toBe(200);
  expect((await ask(node, 'PUT /kv/secret', 1)).status).toBe(403);
  for (const request of ['GET /kv/secret', 'DELETE /kv/secret', 'GET /kv?prefix=s', 'GET /registers/secret'])
    expect((await ask(node, request)).status, request).toBe(403);
  expect((await ask(node, 'GET /trace')).status).toBe(401);
});

it.skipIf(!isInstalled('openssl'))('serves and replicates over TLS', async () => {
  const [folder, issue] = [makeFolder(), createAuthority()];
  const { ca, ...own } = issue('node');
  const tls = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') };
  for (const [name, pem] of Object.entries({ ...own, ca })) writeFileSync(join(folder, name), pem);
  const [first, second] = await pair();
  const n1 = await startConflictNode({ ...first, tls });
  const n2 = await startConflictNode({ ...second, tls });
  expect(n1.url).toMatch(/^https:/);
  await requestJson(`${n1.url}/kv/k`, { ca, method: 'PUT', body: 'a' });
  await expect
    .poll(() => requestJson(`${n2.url}/kv/k`, { ca }), PATIENT)
    .toMatchObject({ body: { values: ['a'] } });
});

it.skipIf(!isInstalled('openssl'))('accepts its signatures after a change of all certificates', async () => {
  const [folder, options] = [makeFolder(), await pair()];
  const tls = { cert: join(folder, 'cert'), key: join(folder, 'key'), ca: join(folder, 'ca') };
  const startWithNewCa = () => {
    const pems = createAuthority()('node');
    for (const [name, pem] of Object.entries(pems)) writeFileSync(join(folder, name), pem);
    const start = async (own: NodeOptions) => {
      const { url, stop } = await startConflictNode({ ...own, tls, dataDir: join(folder, own.id!) });
      await expect
        .poll(() => requestJson(`${url}/ready`, { ca: pems.ca }), PATIENT)
        .toMatchObject({ status: 200 });
      const client = connect(url, { fetch: fetchTrusting(pems.ca), deadlineMs: 60_000, timeoutMs: 60_000 });
      onTestFinished(() => client.close());
      return { client, stop };
    };
    return Promise.all([start(options[0]), start(options[1])]);
  };
  const before = await startWithNewCa();
  const { client: writer } = before[0];
  const { context = '' } = await writer.put('k', 'old');
  await Promise.all(before.map(({ stop }) => stop()));
  for (const { client } of await startWithNewCa()) {
    const session = client.session(writer.token);
    await session.put('k', 'new', { context });
    expect((await session.siblings('k')).values).not.toContain('old');
  }
});

describe('maintenance', () => {
  it('replaces every node, and no node reports an existing key as missing meanwhile', async () => {
    const nodes = await startPair();
    const body = JSON.stringify('x'.repeat(8000));
    for (const part of 'abc') {
      await ask(
        nodes[0],
        'POST /batch',
        Array.from({ length: 100 }, (_, i) => ({ method: 'PUT', path: `/kv/${part}${i}`, body })),
      );
    }
    for (const { options, url, stop } of nodes) {
      await stop();
      rmSync(options.dataDir, { recursive: true });
      const starting = startConflictNode({ ...options, http: new URL(url).host });
      const statusOf = async (request: string) => (await ask({ url }, request).catch(() => null))?.status;
      for (let i = 0; (await statusOf('GET /ready')) !== 200; i += 1)
        expect(await statusOf(`GET /kv/a${i % 100}`)).not.toBe(404);
      expect(await (await fetch(`${url}/metrics`)).text()).toContain('actorum_conflict_store_keys 300\n');
      await starting;
    }
  });

  it('acknowledges nothing at a replacement with the wrong mode, which can be corrected', async () => {
    const [n1, { options, stop }] = await startPair();
    await ask(n1, 'PUT /kv/k', 'a');
    await stop();
    rmSync(options.dataDir, { recursive: true });
    const wrong = await startConflictNode({ ...options, mode: undefined });
    await expect.poll(async () => (await ask(wrong, 'GET /ready')).body.text, PATIENT).toContain('mode vv');
    expect((await ask(wrong, 'PUT /kv/k', 'b')).status).toBe(503);
    await wrong.stop();
    const corrected = await startConflictNode(options);
    await awaitReady(corrected);
    expect(await readValues(corrected, 'k')).toEqual(['a']);
    await corrected.stop();
    await startConflictNode(options);
  });

  it('reports no key as missing after its initial sync was interrupted', async () => {
    const [n1, n2] = await startPair();
    await Promise.all([n1.stop(), n2.stop()]);
    const storage = await directoryStorage(n2.options.dataDir, 'lww-kv', () => {});
    const { disk } = (await new Promise<unknown>((opened) =>
      storage.open('n2', ['n1', 'n2'], opened),
    )) as OpenedDisk;
    disk.write({ type: 'store', changes: [], counters: { isFilled: false } });
    await storage.close();
    const node = await startConflictNode(n2.options);
    for (const path of ['/ready', '/kv', '/kv/k']) expect((await ask(node, `GET ${path}`)).status).toBe(503);
    await ask(node, 'PUT /kv/k', 'a');
    expect(await readValues(node, 'k')).toEqual(['a']);
  });

  it('ends open requests while its disk hangs, and takes no more writes into its memory', async () => {
    const [n1, n2] = await startPair();
    const { sync } = DurableDisk.prototype;
    const held: (() => void)[] = [];
    const spy = vi.spyOn(DurableDisk.prototype, 'sync');
    const write = vi.spyOn(DurableDisk.prototype, 'write');
    onTestFinished(() => write.mockRestore());
    spy.mockImplementation(function (this: DurableDisk<unknown>, done) {
      // Either node may sync first, but n1 stores the first key.
      const first = write.mock.calls.findIndex(([one]) => one.type === 'store' && one.changes.length > 0);
      if (this === write.mock.contexts[first]) held.push(() => sync.call(this, done));
      else sync.call(this, done);
    });
    try {
      const batch = await ask(n1, 'POST /batch', [
        { method: 'PUT', path: '/kv/k', body: '"a"' },
        { method: 'GET', path: '/kv/k' },
      ]);
      expect(batch.body).toMatchObject([{ status: 504 }, { status: 504 }]);
      expect((await ask(n1, 'GET /ready')).status).toBe(503);
      expect(await ask(n1, 'PUT /kv/k', 'b')).toMatchObject({ status: 503, body: { applied: false } });
      const receive = vi.spyOn(ConflictNode.prototype, 'receive');
      onTestFinished(() => receive.mockRestore());
      await ask(n2, 'PUT /kv/pushed', 'c');
      await expect.poll(() => JSON.stringify(receive.mock.calls), PATIENT).toContain('pushed');
      expect((await ask(n1, 'GET /status')).body.keys).toBe(1);
    } finally {
      spy.mockRestore();
      for (const resume of held) resume();
    }
    await expect.poll(() => readValues(n1, 'pushed'), PATIENT).toEqual(['c']);
    expect(await readValues(n1, 'k')).toEqual(['a']);
  });

  it('warns if a node stops with writes that no peer has confirmed', async () => {
    const log = captureLog();
    const [n1, n2] = await startPair({ logLevel: 'warn' });
    for (const node of [n1, n2]) {
      await ask(node, 'PUT /kv/k', 1);
      await node.stop();
    }
    expect(log().match(/latest writes of n\d/g)).toEqual(['latest writes of n2']);
  });

  it('restores a single node, whose new writes no old context covers', async () => {
    const [dataDir, copy] = [join(makeFolder(), 'data'), join(makeFolder(), 'copy')];
    await (await startConflictNode({ dataDir })).stop();
    cpSync(dataDir, copy, { recursive: true });
    const lost = await ask(await startConflictNode({ dataDir }), 'PUT /kv/k', 'a');
    const restored = await startConflictNode({ dataDir: copy });
    await ask(restored, 'PUT /kv/k', 'b');
    await ask(restored, 'PUT /kv/k', 'c', withContext(lost));
    expect(await readValues(restored, 'k')).toEqual(['b', 'c']);
  });

  it('applies a context at a node that has missed the restarts of its issuer', async () => {
    const [n1, n2] = await startPair();
    await ask(n1, 'PUT /kv/k', 'old');
    await ask(n1, 'PUT /kv/k', 'sibling');
    await expect.poll(() => readValues(n2, 'k'), PATIENT).toEqual(['old', 'sibling']);
    let seen = await ask(n1, 'GET /kv/k');
    await Promise.all([n1.stop(), n2.stop()]);
    for (const { options } of [n1, n1, n2]) {
      const alone = await startConflictNode(options);
      await ask(alone, 'PUT /kv/k', 'new', withContext(seen));
      seen = await ask(alone, 'GET /kv/k');
      expect(seen.body.values).toEqual(['new']);
      await alone.stop();
    }
  });

  it('restores a copy that is older than a member, with the present options', async () => {
    const [first, second] = await pair();
    const [dataDir, copy] = [join(makeFolder(), 'data'), join(makeFolder(), 'copy')];
    await (await startConflictNode({ dataDir })).stop();
    cpSync(dataDir, copy, { recursive: true });
    const n1 = await startConflictNode({ dataDir, listen: first.cluster?.n1 });
    const n2 = await startConflictNode(second);
    await expect
      .poll(() => ask(n1, 'POST /members', { add: ['n2'] }), PATIENT)
      .toMatchObject({ status: 200 });
    await awaitReady(n2);
    await ask(n2, 'PUT /kv/k', 'a');
    await n1.stop();
    const restored = await vi.waitFor(() => startConflictNode({ ...first, dataDir: copy }), PATIENT);
    await expect.poll(() => readValues(restored, 'k'), PATIENT).toEqual(['a']);
  });

  it('adds a node and removes one', async () => {
    const log = captureLog();
    const print = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    onTestFinished(() => print.mockRestore());
    const admin = (words: string, { url }: { url: string }) =>
      adminCommand([...words.split(' '), '--via', url]);
    const [first, second] = await pair();
    const n1 = await startConflictNode({ listen: first.cluster?.n1 });
    await ask(n1, 'PUT /kv/k', 'a');
    for (const words of ['add n2', 'remove n2', 'remove n1']) expect(await admin(words, n1)).toBe(1);
    expect(log()).toMatch(/n2 is not connected.*n2 is not a member.*n1 cannot remove itself/s);
    await expect(admin('transfer n2', n1)).rejects.toThrow('is for the Raft store');
    expect((await ask(n1, 'POST /members', { add: 'n2' })).status).toBe(400);

    const dataDir = join(makeFolder(), 'n2');
    let n2 = await startConflictNode({ ...second, dataDir });
    await expect.poll(async () => (await ask(n2, 'GET /ready')).body.text, PATIENT).toContain('admin add n2');
    expect(await admin('add n2', n1)).toBe(0);
    expect(print).toHaveBeenLastCalledWith('n1  member\nn2  member\n');
    await awaitReady(n2);
    expect(await admin('remove n1', n2)).toBe(0);
    await expect.poll(async () => (await ask(n1, 'GET /kv/k')).status, PATIENT).toBe(503);
    await Promise.all([n1.stop(), n2.stop()]);

    n2 = await startConflictNode({ ...second, dataDir });
    expect((await ask(n2, 'GET /members')).body.nodes).toEqual(['n2']);
    await ask(n2, 'PUT /kv/k', 'b', withContext(await ask(n2, 'GET /kv/k')));
    expect(await readValues(n2, 'k')).toEqual(['b']);
  });
});

describe('a mismatched cluster', () => {
  it.each([
    ['--workload lww-kv --actors order.ts', '--actors and --workload lww-kv are mutually exclusive'],
    [
      '--workload lww-kv --store postgres://localhost/shop',
      '--store and --workload lww-kv are mutually exclusive',
    ],
    ['--workload lww-kv --join http://127.0.0.1:7070', '--join and --workload lww-kv are mutually exclusive'],
    ['--workload lww-kv --heartbeat-ms 5', '--heartbeat-ms and --workload lww-kv are mutually exclusive'],
    ['--mode vv', '--mode is for the conflict store'],
    ['--clock-offset-ms -500', '--clock-offset-ms is for the conflict store'],
  ])('is rejected in the options: %s', (args, text) => {
    expect(() => readServeOptions(args.split(' '), {})).toThrow(text);
  });

  it.each([
    [{}, RAFT, 'holds a conflict store (lww-kv), and this node needs a log'],
    [{}, { mode: undefined }, 'written with mode vv, and this node has mode lww'],
    [{}, { clusterName: 'shop' }, 'start it with clusterName actorum'],
    [{}, { id: 'n2' }, 'belongs to node n1'],
    [RAFT, {}, 'holds a log (lin-kv, ryw-kv), and this node needs a conflict store'],
  ])('cannot use the directory, and leaves it untouched (%#)', async (own, other, text) => {
    const dataDir = join(makeFolder(), 'data');
    const node = await startConflictNode({ ...own, dataDir });
    await ask(node, 'PUT /kv/k', 'kept');
    await node.stop();
    const before = hashFiles(dataDir);
    await expect(startConflictNode({ ...other, dataDir })).rejects.toThrow(text);
    expect(hashFiles(dataDir)).toEqual(before);
    const again = await startConflictNode({ ...own, dataDir });
    expect(JSON.stringify((await ask(again, 'GET /kv/k')).body)).toContain('kept');
  });

  it('cannot change the members of a directory through its options', async () => {
    const dataDir = join(makeFolder(), 'data');
    await (await startConflictNode({ dataDir })).stop();
    await expect(startConflictNode({ ...(await pair())[0], dataDir })).rejects.toThrow('cluster n1, n2');
    await startConflictNode({ dataDir });
  });

  it('cannot have its directory used by a node, even with the same options', async () => {
    const [[n1, n2], strangers] = await Promise.all([startPair(), startPair()]);
    const { dataDir } = strangers[1].options;
    await ask(strangers[1], 'PUT /kv/foreign', 1);
    await Promise.all([n2, ...strangers].map((node) => node.stop()));
    const before = hashFiles(dataDir);
    await expect(startConflictNode({ ...n2.options, dataDir })).rejects.toThrow('belongs to another cluster');
    expect(hashFiles(dataDir)).toEqual(before);
    expect((await ask(n1, 'GET /kv')).body.items).toEqual([]);
  });

  it('is refused as a peer, and the log names both', async () => {
    const log = captureLog();
    const [first, second] = await pair();
    const n1 = await startConflictNode({ ...first, logLevel: 'warn' });
    await ask(n1, 'PUT /kv/k', 1);
    await startConflictNode({ ...second, mode: 'lww' });
    await expect.poll(log, PATIENT).toMatch(/n2 belongs to .*mode lww\), and n1 to .*mode vv/);
    await expect(startConflictNode({ ...RAFT, id: 'n3', join: n1.url })).rejects.toThrow('admin add');
  });

  it('rejects a context if it runs Raft', async () => {
    const node = await startConflictNode(RAFT);
    expect((await ask(node, 'PUT /kv/k', 1, { 'actorum-context': 'x' })).status).toBe(400);
    for (const method of ['PUT', 'DELETE'])
      expect((await ask(node, `${method} /kv/k?copies=2`, 1)).body.text).toContain('a majority');
    expect((await ask(node, 'GET /registers/k')).body).toMatchObject({
      chart: 'linear-register',
      state: 'absent',
    });
  });
});
