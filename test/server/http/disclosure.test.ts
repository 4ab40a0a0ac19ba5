import { describe, expect, it, onTestFinished } from 'vitest';
import { assign, emit, setup } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import type { Authorize } from '../../../src/server/index.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { type OwnNodes, ownNodes } from '../own-nodes.ts';
import { readText, sendPlainly } from '../plain-request.ts';

/** Which permission data needs, whatever route it takes. Each secret is marked with the permission that reveals it. */

ignoreStalls();

const note = setup({ types: { context: {} as { text: string } } }).createMachine({
  context: { text: '' },
  meta: { indexes: { text: ({ context }: { context: { text: string } }) => context.text } },
  initial: 'open',
  on: {
    SET: {
      actions: [
        assign(({ event }) => ({ text: event.text })),
        emit(({ event }) => ({ ...event, type: 'set' })),
      ],
    },
    TOUCH: { actions: emit({ type: 'touched' }) },
    THROW: {
      actions: ({ context }) => {
        throw new Error(context.text);
      },
    },
    LOCK: '.locked',
    OPEN: '.open',
  },
  states: { open: {}, locked: {} },
});

/** The header `x-refuse` lists the actions that a user lacks. */
const authorize: Authorize = ({ headers, action }) => !`${headers['x-refuse']}`.split(' ').includes(action);
const GUEST = { 'x-refuse': 'history' };
const STREAM = { accept: 'text/event-stream' };

type Call = { method: string; path: string; body?: unknown; headers?: Record<string, string> };

/** Sends an event with all rights, and returns its index. */
async function set({ ask }: OwnNodes, id: string, text: string, more = {}): Promise<number> {
  return (await ask('POST', `/actors/note/${id}`, { type: 'SET', text, ...more })).body.index;
}

/** Returns all that a node sends, with the headers. It reads a stream until that shows `last`. */
async function receive(
  url: string,
  { method, path, body, headers = {} }: Call,
  last: string,
): Promise<string> {
  const answer = await sendPlainly(url + path, { method, headers, body: JSON.stringify(body) });
  const isStream = answer.headers['content-type']?.includes('event-stream') === true;
  return JSON.stringify(answer.headers) + (await readText(answer, (text) => isStream && text.includes(last)));
}

/** Reads the actor `a` as the guest of `receive`, and returns the cursor of the response. */
async function readCursor(url: string): Promise<string | undefined> {
  const answer = await sendPlainly(`${url}/actors/note/a`, { headers: GUEST });
  return answer.resume().headers['actorum-cursor']?.toString();
}

type Operation = { operationId: string; parameters: { name: string }[]; responses: object };

/** The bodies of the operations that need one. Others get `{}`. */
const BODIES: { readonly [operation: string]: (id: string, since: number) => readonly unknown[] } = {
  sendEvent: () => [{ type: 'TOUCH' }, { type: 'THROW' }, { type: 'UNKNOWN' }],
  replaceActor: () => [{ value: 'open' }],
  changeActors: () => [{ action: 'retry' }],
  watchActors: (id, since) => [{ actors: [{ type: 'note', id, since }] }],
  batch: (id) => [
    [
      { method: 'GET', path: `/actors/note/${id}` },
      { method: 'GET', path: `/actors/note/${id}/history` },
      { method: 'POST', path: `/actors/note/${id}`, body: '{"type":"TOUCH"}' },
    ],
  ],
};

/** Builds calls of an operation against one actor, with each parameter that could widen the response. */
function buildCalls(
  method: string,
  pattern: string,
  operation: Operation,
  id: string,
  indexes: number[],
): Call[] {
  const { operationId, parameters, responses } = operation;
  const path = pattern.replace('{type}', 'note').replace(/\{(?:id|key)\}/, id);
  const takes = (name: string) => parameters.some((parameter) => parameter.name === name);
  const bodies = (since: number) => BODIES[operationId.replace(/_note$/, '')]?.(id, since) ?? [{}];
  if (method !== 'GET') {
    const query = takes('all') ? '?all=true' : '';
    const sinces = operationId === 'watchActors' ? indexes : [0];
    return sinces.flatMap(bodies).map((body) => ({ method, path: path + query, body }));
  }
  const queries = ['', ...['stored', 'count'].filter(takes).map((name) => `?${name}=true`)];
  if (takes('where.NAME')) queries.push('?where.text=secret-of-read', '?where.text=secret-of-history');
  const calls: Call[] = queries.map((query) => ({ method, path: path + query }));
  if (!path.startsWith('/actors') || !JSON.stringify(responses).includes('event-stream')) return calls;
  return calls.concat(
    indexes.flatMap((index) => [
      { method, path: `${path}?since=${index}`, headers: STREAM },
      {
        method,
        path,
        headers: { ...STREAM, 'last-event-id': `${index}.${'0'.repeat(17)}1234567890123456789` },
      },
      { method, path: `${path}?since=${index}&state=open&wait=20` },
    ]),
  );
}

it('shows each secret only with its permission, on every route of the OpenAPI document', async () => {
  const nodes = await ownNodes({ note }, 1, { authorize });
  const [url] = nodes.urls as [string];
  const { paths } = (await nodes.ask('GET', '/openapi.json')).body;
  const operations = Object.entries<{ [method: string]: Operation }>(paths)
    .flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, one]) => [method.toUpperCase(), path, one] as const),
    )
    // Reads come before the changes that would add to the history, and deletions come last.
    .sort(([a], [b]) => 'GET POST PUT DELETE'.indexOf(a) - 'GET POST PUT DELETE'.indexOf(b));
  for (const [refused, expected] of [
    ['', ['secret-of-history', 'secret-of-read']],
    ['history', ['secret-of-read']],
    ['history read', []],
  ] as const) {
    const id = `n${refused.length}`;
    const indexes = [0, await set(nodes, id, 'secret-of-deleted'), await set(nodes, id, 'secret-of-deleted')];
    await nodes.ask('DELETE', `/actors/note/${id}`);
    indexes.push(await set(nodes, id, 'secret-of-history'), await set(nodes, id, 'secret-of-history'));
    // What the latest step has emitted is history, too.
    await set(nodes, id, 'secret-of-read', { reason: 'secret-of-history' });
    const last = refused.includes('read') ? '403' : 'secret-of-read';
    const revealed = new Set<string>();
    const reads = new Set<string>();
    for (const [method, path, operation] of operations)
      for (const call of buildCalls(method, path, operation, id, indexes)) {
        // The document has each route of actors twice: for any type, and for `note`.
        if (method === 'GET' && reads.has(JSON.stringify(call))) continue;
        reads.add(JSON.stringify(call));
        // The last three actions show all data, or change the cluster.
        const headers = { ...call.headers, 'x-refuse': `${refused} backup trace operate` };
        const secrets = (await receive(url, { ...call, headers }, last)).match(/secret-of-\w+/g) ?? [];
        expect(expected, JSON.stringify([refused, call])).toEqual(expect.arrayContaining(secrets));
        for (const secret of secrets) revealed.add(secret);
      }
    expect([...revealed].sort()).toEqual(expected);
  }
});

describe('a client without the permission `history`', () => {
  const textsIn = (answer: string) =>
    [...answer.matchAll(/"context":\{"text":"(\w+)"/g)].map(([, text]) => text);

  it('resumes without a gap only from a position that it has seen', async () => {
    const nodes = await ownNodes({ note }, onPostgres() ? 2 : 3, { authorize });
    const [first, second] = nodes.urls as [string, string];
    const resume = async (url: string, since: unknown, id = 'a', user = {}) => {
      const headers = { ...GUEST, ...STREAM, ...user };
      return receive(url, { method: 'GET', path: `/actors/note/${id}?since=${since}`, headers }, '"three"');
    };
    for (const id of ['a', 'b']) await set(nodes, id, 'draft');
    const seen = await set(nodes, 'a', 'seen');
    const cursor = await readCursor(first);
    for (const text of ['one', 'two', 'three']) for (const id of ['a', 'b']) await set(nodes, id, text);

    expect(textsIn(await resume(second, seen)), 'a plain index at another node').toEqual(['three']);
    expect(textsIn(await resume(first, seen, 'a', { cookie: 'other' })), 'of another user').toEqual([
      'three',
    ]);
    expect(textsIn(await resume(first, seen)), 'at the node that has shown it').toEqual([
      'one',
      'two',
      'three',
    ]);
    const resumed = await resume(second, cursor, 'a', { cookie: 'renewed' });
    expect(textsIn(resumed), 'a cursor at another node').toEqual(['one', 'two', 'three']);
    const [, idOfOne] = /id: (\S+)\ndata: .*"one"/.exec(resumed) ?? [];
    expect(textsIn(await resume(first, idOfOne, 'a', { cookie: 'again' })), 'an event id').toEqual([
      'two',
      'three',
    ]);
    const forB = `${await set(nodes, 'b', 'four')}`;
    await set(nodes, 'b', 'five');
    await set(nodes, 'b', 'three');
    const signature = cursor?.split('.')[1];
    expect(textsIn(await resume(first, `${forB}.${signature}`, 'b')), 'a forged cursor').toEqual(['three']);
    // A stream that has left steps out gives no cursor that would reach them.
    const [, opening] = /id: (\S+)/.exec(await resume(first, 0, 'a', { cookie: 'new' })) ?? [];
    expect(textsIn(await resume(first, opening, 'a', { cookie: 'new' }))).toEqual(['three']);
  });

  it('receives every step through the client library, although its requests reach different nodes', async () => {
    let requests = 0;
    const nodes = await ownNodes({ note }, 1, { authorize });
    await set(nodes, 'a', 'draft');
    await set(nodes, 'a', 'seen');
    // Each request looks like that of another client, so only cursors can prove a position. Streams break after a step.
    const guest = connect(nodes.urls, {
      deadlineMs: 60_000,
      timeoutMs: 60_000,
      fetch: async (url, init) => {
        const isStream = JSON.stringify(init?.headers).includes('event-stream');
        if (isStream) for (const text of ['missed', 'latest']) await set(nodes, 'a', text);
        const answer = await fetch(url, {
          ...init,
          headers: { ...init?.headers, ...GUEST, cookie: `${++requests}` },
        });
        return isStream ? new Response(answer.body?.pipeThrough(endingAfter('latest')), answer) : answer;
      },
    });
    onTestFinished(() => guest.close());
    const texts: string[] = [];
    guest.actor('note', 'a').subscribe(({ context }) => texts.push(context.text));
    await expect
      .poll(() => texts.slice(0, 5), { timeout: 30_000 })
      .toEqual(['seen', 'missed', 'latest', 'missed', 'latest']);
  });
});

function endingAfter(text: string): TransformStream<Uint8Array, Uint8Array> {
  return new TransformStream({
    transform(part, controller) {
      controller.enqueue(part);
      if (Buffer.from(part).includes(text)) controller.terminate();
    },
  });
}

it('shows nothing of a deleted actor to a new reader, even without a hook', async () => {
  const nodes = await ownNodes({ note });
  const seen = await set(nodes, 'a', 'first');
  await set(nodes, 'a', 'deleted');
  await nodes.ask('DELETE', '/actors/note/a');
  await set(nodes, 'a', 'successor');
  const contextsAfter = async (since: number) => {
    const call = { method: 'GET', path: `/actors/note/a?since=${since}`, headers: STREAM };
    return (await receive(nodes.urls[0]!, call, 'successor')).match(/(?<="context":)(?:null|\{.*?\})/g);
  };
  expect(await contextsAfter(0)).toEqual(['{"text":"successor"}']);
  expect(await contextsAfter(seen)).toEqual(['{"text":"deleted"}', 'null', '{"text":"successor"}']);
});

it('shows nothing of a deleted actor to a client that resumes with the permission for its successor', async () => {
  const nodes = await ownNodes({ note }, 1, { authorize });
  const [url] = nodes.urls as [string];
  const cursor = await readCursor(url);
  const resume = async (last: string) => {
    const call = { method: 'GET', path: `/actors/note/a?since=${cursor}`, headers: { ...GUEST, ...STREAM } };
    return (await receive(url, call, last)).match(/deleted|stopped|first|second/g);
  };
  await set(nodes, 'a', 'deleted');
  await nodes.ask('DELETE', '/actors/note/a');
  expect(await resume('stopped')).toEqual(['deleted', 'deleted', 'stopped']);
  for (const text of ['first', 'second']) await set(nodes, 'a', text);
  expect(await resume('second')).toEqual(['stopped', 'first', 'first', 'second', 'second']);
});

it('authorizes again before a stream continues with the successor of a deleted actor', async () => {
  let isShared = true;
  const nodes = await ownNodes({ note }, 1, { authorize: ({ headers }) => isShared || !headers['x-refuse'] });
  await set(nodes, 'a', 'shared');
  const stream = await fetch(`${nodes.urls[0]}/actors/note/a`, { headers: { ...GUEST, ...STREAM } });
  await nodes.ask('DELETE', '/actors/note/a');
  isShared = false;
  await set(nodes, 'a', 'private');
  expect(await stream.text()).toMatch(/^(?!.*private).*"stopped"/s);
});
