import { expect, it, onTestFinished } from 'vitest';
import { type AnyEventObject, assign, createMachine, fromPromise } from 'xstate';
import { type Cluster, connect } from '../../../src/client/index.ts';
import { DELTA_JSON } from '../../../src/client/wire/snapshot-deltas.ts';
import type { Authorize } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 20 };
const LONG = Array.from({ length: 4000 }, (_, at) => `ü😀${at}`).join(' ');

/** Returns a machine, and the running calls of its invocation. */
function buildChat() {
  const calls: { emit(event: AnyEventObject): void; end(): void; fail(): void }[] = [];
  const src = fromPromise(({ emit }) => new Promise<void>((end, fail) => calls.push({ emit, end, fail })));
  const chat = createMachine({
    context: { text: LONG, count: 0, owner: 'ann' },
    meta: { sources: { answer: { retries: 1, backoffMs: 1 } } },
    initial: 'idle',
    on: { SET: { actions: assign(({ event: { type: _, ...fields } }) => fields) } },
    states: {
      idle: { on: { ASK: 'answering' } },
      answering: { invoke: { id: 'answer', src, onDone: 'idle' } },
    },
  });
  const awaitCall = async (number: number) => {
    await expect.poll(() => calls.length, PATIENT).toBeGreaterThan(number);
    return calls.at(number)!;
  };
  return { chat, awaitCall };
}

/** Connects a client, and records the text of its streams. */
function connectRecording(url: string) {
  const wire = { text: '' };
  const record: typeof fetch = async (...request) => {
    const response = await fetch(...request);
    if (!response.headers.get('content-type')?.includes('event-stream')) return response;
    const copy = new TransformStream({
      transform(chunk, controller) {
        wire.text += Buffer.from(chunk);
        controller.enqueue(chunk);
      },
    });
    return new Response(response.body?.pipeThrough(copy), response);
  };
  const client = connect(url, { fetch: record, deadlineMs: 100_000, timeoutMs: 20_000 });
  onTestFinished(() => client.close());
  return { client, wire };
}

async function openStream(url: string, headers: Record<string, string> = {}, body?: object) {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const response = await fetch(url, {
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
    headers: { accept: 'text/event-stream', ...headers },
    signal: abort.signal,
  });
  const stream = {
    text: '',
    until: (part: string) => expect.poll(() => stream.text.includes(part), PATIENT).toBe(true),
  };
  const sink = new WritableStream({
    write(text) {
      stream.text += text;
    },
  });
  response.body
    ?.pipeThrough(new TextDecoderStream())
    .pipeTo(sink)
    .catch(() => {});
  return stream;
}

/** Opens a ref, and lists its tokens as `attempt.position text`. */
async function followTokens(client: Cluster, replay: boolean) {
  const ref = await client.actor('chat', 'a').ref({ replay });
  const tokens: string[] = [];
  const attemptIds = new Set<string>();
  ref.on('token', ({ text }, mark) => {
    const { attemptId, attempt, position } = mark!;
    tokens.push(`${attempt}.${position} ${text}`);
    attemptIds.add(attemptId);
  });
  await expect.poll(() => ref.connection.getSnapshot().status, PATIENT).toBe('connected');
  return { attemptIds, expect: (...all: string[]) => expect.poll(() => tokens, PATIENT).toEqual(all) };
}

it('sends the client deltas, a whole snapshot after a restart, and plain consumers whole snapshots', async () => {
  const { urls, restart } = await ownNodes({ chat: buildChat().chat });
  const { client, wire } = connectRecording(urls[0]!);
  const actor = client.actor('chat', 'a');
  const ref = await actor.ref();
  const { index: since } = ref.getSnapshot();
  await expect.poll(() => ref.connection.getSnapshot().status, PATIENT).toBe('connected');
  const plain = await openStream(`${urls[0]}/actors/chat/a`);
  const seen: unknown[] = [];
  const sent: unknown[] = [];
  ref.subscribe(({ context }) => seen.push(context));
  const change = async (count: number) => {
    sent.push(
      (await actor.send({ type: 'SET', count, at: new Date(count), text: `${LONG}😀${count}` })).context,
    );
    await expect.poll(() => seen, PATIENT).toEqual(sent);
  };
  for (const count of [1, 2, 3]) await change(count);
  expect(wire.text.length).toBeLessThan(2000);
  await plain.until('"count":3');
  expect(plain.text.split(LONG)).toHaveLength(4);

  await restart();
  for (const count of [4, 5]) await change(count);
  expect(Math.round(wire.text.length / LONG.length)).toBe(1);

  const looped: unknown[] = [];
  for await (const { context } of client.actor('chat', 'a', { since })) if (looped.push(context) === 5) break;
  expect(looped).toEqual(sent);
  expect(Math.round(wire.text.length / LONG.length)).toBe(2);
});

it("sends an invocation's events to watchers on every node, after the invoking step, and stores none", async () => {
  const { chat, awaitCall } = buildChat();
  const { urls, client, ask } = await ownNodes({ chat }, 2);
  // Workers divide their partitions after the start, which would restart the invocation.
  const isBalanced = async () =>
    ((await ask('GET', '/members')).body.workers ?? []).every(
      ({ partitions }: { partitions: number }) => partitions === 128,
    );
  await expect.poll(isBalanced, PATIENT).toBe(true);
  const actor = client.actor('chat', 'a');
  await actor.create();
  const logs = await Promise.all(
    urls.map(async (url) => {
      const ref = await connectRecording(url).client.actor('chat', 'a').ref();
      const log: unknown[] = [];
      ref.on('*', (event) => log.push([ref.getSnapshot().value, event]));
      return log;
    }),
  );
  await actor.send({ type: 'ASK' });
  await awaitCall(0);
  // Progress is best effort while nodes connect or elect, so repeat until both have one.
  const token = { type: 'token', at: new Date(5), text: LONG };
  const emitUntilSeen = async () => {
    (await awaitCall(-1)).emit(token);
    return logs.map((log) => log[0]);
  };
  await expect
    .poll(emitUntilSeen, { ...PATIENT, interval: 100 })
    .toEqual(urls.map(() => ['answering', token]));
  expect(JSON.stringify(await actor.history())).not.toContain('token');
});

it('keeps progress in order with the steps, and continues it on the next connection', async () => {
  const { chat, awaitCall } = buildChat();
  const { urls, client } = await ownNodes({ chat });
  const { index: since } = await client.actor('chat', 'a').create();
  const actor = client.actor('chat', 'a', { since });
  const plain = await openStream(`${urls[0]}/actors/chat/a`);
  const { index } = await actor.send({ type: 'ASK' });
  const call = await awaitCall(0);
  for (const text of ['one', 'two']) call.emit({ type: 'token', text });
  call.end();
  await plain.until('"idle"');
  const listParts = ({ text }: { text: string }) => text.match(/(?<=")(answering|one|two|idle)(?=")/g);
  expect(listParts(plain)).toEqual(['answering', 'one', 'two', 'idle']);
  expect(plain.text).toContain('event: progress\ndata: {"type":"token","text":"one"}\n\n');

  const resume = async (position: object) => {
    const stream = await openStream(
      `${urls[0]}/actors`,
      {},
      { actors: [{ type: 'chat', id: 'a', ...position }] },
    );
    await stream.until('"idle"');
    return stream;
  };
  const texts: string[] = [];
  actor.on('token', ({ text }) => texts.push(text));
  const late = await resume({ since, serial: 0 });
  expect(listParts(late)).toEqual(listParts(plain));
  const serial = Number(/"serial":(\d+)/.exec(late.text)?.[1]);
  expect(listParts(await resume({ since: index, serial }))).toEqual(['two', 'idle']);
  expect(listParts(await resume({ since }))).toEqual(['answering', 'idle']);
  await expect.poll(() => texts, PATIENT).toEqual(['one', 'two']);
});

it('lets authorize decide on deltas and on progress, by the step before each event, also under a new owner', async () => {
  const { chat, awaitCall } = buildChat();
  const authorize: Authorize = async ({ headers, snapshot }) => {
    if (headers.user === undefined || headers.user === (await snapshot())?.context.owner) return true;
    return { context: ({ text }) => ({ text }) };
  };
  const { urls, client, restart } = await ownNodes({ chat }, 1, { authorize });
  const actor = client.actor('chat', 'a');
  await actor.send({ type: 'ASK' });
  await awaitCall(0);
  await restart();
  const call = await awaitCall(1);
  const watchAs = (user: string) =>
    openStream(`${urls[0]}/actors/chat/a`, { user, accept: `text/event-stream, ${DELTA_JSON}` });
  const [ann, bob] = [await watchAs('ann'), await watchAs('bob')];
  call.emit({ type: 'token', text: 'for-ann' });
  await ann.until('for-ann');
  await actor.send({ type: 'SET', owner: 'bob' });
  await actor.send({ type: 'SET', note: 'for-bob' });
  call.emit({ type: 'last', text: 'for-bob' });
  await Promise.all([ann.until('{"type":"last"}'), bob.until('{"type":"last","text":"for-bob"}')]);
  expect(ann.text).toContain('data: [');
  expect(ann.text).not.toContain('for-bob');
  expect(bob.text).toContain('{"type":"token"}');
  expect(bob.text).not.toContain('for-ann');
});

it('marks each attempt, and replays only the running one to a new ref that asks for it', async () => {
  const { chat, awaitCall } = buildChat();
  const { urls, client, restart } = await ownNodes({ chat });
  const open = (replay: boolean) => followTokens(connectRecording(urls[0]!).client, replay);
  const emit = async (call: number, text: string) => (await awaitCall(call)).emit({ type: 'token', text });
  const actor = client.actor('chat', 'a');
  const witness = await open(false);
  await actor.send({ type: 'ASK' });
  await emit(0, 'finished');
  (await awaitCall(0)).end();
  await expect.poll(async () => (await actor.getSnapshot())?.value, PATIENT).toBe('idle');
  await actor.send({ type: 'ASK' });
  await emit(1, 'failed');
  (await awaitCall(1)).fail();
  await emit(2, 'a');
  await actor.send({ type: 'SET', count: 1 });
  await emit(2, 'b');
  await witness.expect('1.0 finished', '1.0 failed', '2.0 a', '2.1 b');

  const [replaying, plain] = [await open(true), await open(false)];
  const stream = await openStream(`${urls[0]}/actors/chat/a?replay=true`);
  await emit(2, 'c');
  await replaying.expect('2.0 a', '2.1 b', '2.2 c');
  await plain.expect('2.2 c');
  await stream.until('"c"');
  expect(stream.text.match(/event: attempt|"attempt":.*\d|"text":"\w+"/g)).toEqual([
    'event: attempt',
    '"attempt":2,"position":0',
    ...['a', 'b', 'c'].map((text) => `"text":"${text}"`),
  ]);

  await restart();
  await emit(3, 'again');
  await replaying.expect('2.0 a', '2.1 b', '2.2 c', '3.0 again');
  await expect.poll(() => witness.attemptIds.size, PATIENT).toBe(4);
});

it('replays an answer of 15,000 tokens in full', async () => {
  const { chat, awaitCall } = buildChat();
  const { client } = await ownNodes({ chat });
  await client.actor('chat', 'a').send({ type: 'ASK' });
  const call = await awaitCall(0);
  const emitHalf = () => {
    for (let count = 0; count < 7500; count += 1) call.emit({ type: 'token', text: 'word' });
  };
  emitHalf();
  // An actor may emit 10,000 events a second.
  const emittedMs = performance.now();
  await expect.poll(() => performance.now(), PATIENT).toBeGreaterThan(emittedMs + 1000);
  emitHalf();
  const ref = await client.actor('chat', 'a').ref({ replay: true });
  let next = 0;
  ref.on('token', (_, mark) => {
    if (mark?.position === next) next += 1;
  });
  await expect.poll(() => next, PATIENT).toBe(15_000);
});

it('replays the events from before the latest step only with the history permission', async () => {
  const { chat, awaitCall } = buildChat();
  const authorize: Authorize = ({ action, headers }) => action !== 'history' || headers.user === 'ann';
  const { urls, client, ask } = await ownNodes({ chat }, 1, { authorize });
  const witness = await openStream(`${urls[0]}/actors/chat/a`);
  const emitAfter = async (event: AnyEventObject, call: number, text: string) => {
    await client.actor('chat', 'a').send(event);
    (await awaitCall(call)).emit({ type: 'token', text });
    await witness.until(text);
  };
  await emitAfter({ type: 'ASK' }, 0, 'of-deleted');
  await ask('DELETE', '/actors/chat/a');
  await emitAfter({ type: 'ASK' }, 1, 'of-earlier');
  await emitAfter({ type: 'SET', count: 1 }, 1, 'of-present');
  const listTokens = async (user: string, position: object) => {
    const actors = [{ type: 'chat', id: 'a', ...position }];
    const stream = await openStream(`${urls[0]}/actors`, { user }, { actors });
    await stream.until('of-present');
    return stream.text.match(/of-\w+/g);
  };
  // A client can make up its serial.
  for (const position of [{ replay: true }, { serial: 1 }]) {
    expect(await listTokens('ann', position)).toEqual(['of-earlier', 'of-present']);
    expect(await listTokens('bob', position)).toEqual(['of-present']);
  }
  const refused = await ask('POST', '/actors', { actors: [{ type: 'chat', id: 'a', replay: 1 }] });
  expect(refused.body.text).toBe('actors[0].replay is 1; it takes true or false');
});
