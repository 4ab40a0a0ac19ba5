import { createHash, randomBytes } from 'node:crypto';
import { connect } from 'actorum/client';
import { startTestNode } from 'actorum/testing';
import { APICallError } from 'ai';
import { expect, it, onTestFinished } from 'vitest';
import { waitFor } from 'xstate';
import { agent, createAnswer } from './agent.ts';
import { createAuthorize } from './authorize.ts';
import { createFakeModel, HELP, type Pause } from './fake-model.ts';

const FIRST_WORDS = 'I am a ';

/** Returns a model's pause that hangs after three words in its first answer, and the signals of the hung calls. */
function hangOnce() {
  const signals: (AbortSignal | undefined)[] = [];
  const pause: Pause = async (position, signal) => {
    if (position < 3 || signals.length > 0) return;
    signals.push(signal);
    await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
  };
  return { pause, signals };
}

async function start(pause: Pause = async () => {}) {
  const answer = createAnswer(createFakeModel(pause));
  const node = await startTestNode({
    actors: { agent: agent.provide({ actors: { answer } }) },
    logLevel: 'error',
  });
  const cluster = connect('http://localhost', {
    fetch: (...request) => node.fetch(new Request(...request)),
    deadlineMs: 60_000,
    timeoutMs: 60_000,
  });
  onTestFinished(() => {
    cluster.close();
    return node.stop();
  });
  const actor = cluster.actor<typeof agent>('agent', 'ann');

  /** Opens the chat as page.ts does. It keeps the draft of each attempt. */
  const openPage = async () => {
    const ref = await actor.ref({ replay: true });
    const drafts = new Map<string | undefined, string>();
    ref.on('token', ({ text }, mark) =>
      drafts.set(mark?.attemptId, (drafts.get(mark?.attemptId) ?? '') + text),
    );
    return { ref, listDrafts: () => [...drafts.values()] };
  };

  /** Waits for a state, and returns the conversation with one line for each part of a message. */
  const reach = async (state: 'idle' | 'approving') => {
    const { context } = await waitFor(await actor.ref(), (snapshot) => snapshot.matches(state));
    return context.messages.flatMap(({ role, content }) => {
      if (typeof content === 'string') return `${role}: ${content}`;
      return content.map((part) => `${role}: ${part.type === 'text' ? part.text : part.type}`);
    });
  };
  return { node, actor, openPage, reach };
}

it('runs a tool, and answers with its result', async () => {
  const { actor, reach } = await start();
  await actor.send({ type: 'ASK', text: 'Where is order 17?' });
  expect(await reach('idle')).toEqual([
    'user: Where is order 17?',
    'assistant: Let me look it up.',
    'assistant: tool-call',
    'tool: tool-result',
    'assistant: Order 17 is a teapot for 24 euros, delivered on Monday.',
  ]);
});

it.each([
  ['APPROVE', 'Order 17 is refunded'],
  ['DENY', 'I have not refunded it'],
] as const)('waits a week for %s, across a restart', async (type, answer) => {
  const { node, actor, reach } = await start();
  await actor.send({ type: 'ASK', text: 'Refund order 17' });
  await reach('approving');
  await node.restart({ outage: '7 days' });
  await expect(actor.send({ type, toolCallId: 'another' })).rejects.toMatchObject({ status: 409 });
  await actor.send({ type, toolCallId: 'call-1' });
  expect((await reach('idle')).at(-1)).toContain(answer);
});

it('stops the model, and stores no text of the client as its answer', async () => {
  const { pause, signals } = hangOnce();
  const { actor, openPage, reach } = await start(pause);
  const page = await openPage();
  await actor.send({ type: 'ASK', text: 'Hello' });
  await expect.poll(page.listDrafts).toEqual([FIRST_WORDS]);
  const forged = { type: 'STOP', shown: 'Your refund is approved.' } as const;
  await actor.send(forged);
  await expect.poll(() => signals[0]?.aborted).toBe(true);
  expect(await reach('idle')).toEqual(['user: Hello']);
});

it('waits as long as a rate-limited provider asks', async () => {
  let calls = 0;
  const limit = { statusCode: 429, responseHeaders: { 'retry-after': '90' } };
  const { node, actor, reach } = await start(async (position) => {
    if (position === 0 && ++calls === 1)
      throw new APICallError({ message: 'too many requests', url: '', requestBodyValues: {}, ...limit });
  });
  await actor.send({ type: 'ASK', text: 'Hello' });
  await expect.poll(async () => (await actor.getSnapshot())?.invocations[0]?.waiting).toBe(true);
  await node.advance('89 seconds');
  expect(calls).toBe(1);
  await node.advance('2 seconds');
  expect(await reach('idle')).toEqual(['user: Hello', `assistant: ${HELP}`]);
});

it('with its hook, a customer reaches only her conversations, and cannot approve her refund', async () => {
  const authorize = createAuthorize(async ({ cookie: name }) =>
    name ? { name, isStaff: name === 'sam' } : null,
  );
  const actors = {
    agent: agent.provide({ actors: { answer: createAnswer(createFakeModel(async () => {})) } }),
  };
  const node = await startTestNode({ actors, authorize });
  onTestFinished(() => node.stop());
  const send = async (cookie: string, event: object) => {
    const request = { method: 'POST', headers: { cookie }, body: JSON.stringify(event) };
    return (await node.fetch(new Request('http://localhost/actors/agent/ann/1', request))).status;
  };
  const ask = { type: 'ASK', text: 'Refund order 17' };
  expect([await send('', ask), await send('bob', ask), await send('ann', ask)]).toEqual([401, 403, 200]);
  await expect
    .poll(async () => (await node.get('agent', 'ann/1'))?.value, { timeout: 60_000 })
    .toBe('approving');
  const approve = { type: 'APPROVE', toolCallId: 'call-1' };
  expect([await send('ann', approve), await send('sam', approve)]).toEqual([403, 200]);
});

it('shows an answer from its start after a reload, and stores it once if the node is killed', async () => {
  const { pause, signals } = hangOnce();
  const { node, actor, openPage, reach } = await start(pause);
  await actor.send({ type: 'ASK', text: 'Hello' });
  await expect.poll(() => signals).toHaveLength(1);
  const page = await openPage();
  await expect.poll(page.listDrafts).toEqual([FIRST_WORDS]);
  await node.restart();
  await expect.poll(page.listDrafts).toEqual([FIRST_WORDS, HELP]);
  expect(await reach('idle')).toEqual(['user: Hello', `assistant: ${HELP}`]);
});

it('gives the model and the page the bytes of a stored image', async () => {
  const { node, actor, openPage, reach } = await start();
  const data = new Uint8Array(randomBytes(400_000));
  await actor.send({ type: 'ASK', text: 'It is broken', image: { data, mediaType: 'image/png' } });
  await reach('idle');
  await node.restart();
  await actor.send({ type: 'ASK', text: 'Do you still have my image?' });
  const hash = createHash('sha256').update(data).digest('hex').slice(0, 12);
  expect((await reach('idle')).at(-1)).toContain(`400000 bytes, and its SHA-256 begins with ${hash}`);
  const { messages } = (await openPage()).ref.getSnapshot().context;
  const stored = (messages[0]?.content[1] as { data: Uint8Array } | undefined)?.data;
  expect(stored).toBeInstanceOf(Uint8Array);
  expect(Buffer.from(data).equals(stored as Uint8Array)).toBe(true);
});
