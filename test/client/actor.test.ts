import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { filter, firstValueFrom } from 'rxjs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { order } from '../../examples/order/order.ts';
import { order as machine } from '../../examples/order/order.ts';
import { type Cluster, type ClusterActor, connect, RequestFailed } from '../../src/client/index.ts';
import { type EmbeddedNode, startNode } from '../../src/server/index.ts';
import { STEP_TIMEOUT_MS } from '../server/in-process.ts';
import { ignoreStalls } from '../support/stalls.ts';

ignoreStalls();

const directory = mkdtempSync(join(tmpdir(), 'actor-client-'));
let node: EmbeddedNode;
let cluster: Cluster;

beforeAll(async () => {
  const options = { dataDir: join(directory, 'n1'), http: '127.0.0.1:0', actors: { order: machine } };
  node = await startNode({ ...options, stepTimeoutMs: STEP_TIMEOUT_MS });
  cluster = connect(node.url, { deadlineMs: 60_000, timeoutMs: 60_000 });
});
afterAll(async () => {
  cluster?.close();
  await node?.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** The first snapshot in this state. */
function reached(actor: ClusterActor<typeof order>, state: 'paid' | 'refunded') {
  return firstValueFrom(actor.pipe(filter((snapshot) => snapshot.matches(state))));
}

test('an actor accepts events, and its subscribers see every state', async () => {
  const actor = cluster.actor<typeof order>('order', 'a/ü?');
  expect(await actor.getSnapshot()).toBeUndefined();
  const charging = await actor.send({ type: 'PAY', amount: 5 });
  expect(charging).toMatchObject({ value: 'charging', context: { id: 'a/ü?', amount: 5 }, status: 'active' });
  const values: unknown[] = [];
  // Begins after the first event, although the actor may have gone on since.
  const later = cluster.actor<typeof order>('order', 'a/ü?', { since: charging.index });
  const paid = new Promise((resolve) => later.on('paid', resolve));
  const ended = (async () => {
    for await (const snapshot of later) {
      values.push(snapshot.value, ...snapshot.emitted);
      if (snapshot.status === 'done') break;
    }
  })();
  expect(await paid).toEqual({ type: 'paid', amount: 5 });
  const { index } = await actor.send({ type: 'CANCEL' });
  expect((await reached(actor, 'refunded')).index).toBeGreaterThan(index);
  await ended;
  const emitted = (type: string) => ({ type, amount: 5 });
  expect(values).toEqual(['paid', emitted('paid'), 'refunding', 'refunded', emitted('refunded')]);
  expect(await actor.getSnapshot()).toMatchObject({ value: 'refunded', output: undefined });
});

test('an event that the state does not accept is rejected with the list of accepted events', async () => {
  const actor = cluster.actor<typeof order>('order', 'refused');
  await actor.send({ type: 'PAY', amount: 5 });
  const paid = await reached(actor, 'paid');
  const refused = async () => {
    await actor.send({ type: 'RETURN' });
  };
  const error = await refused().catch((reason: unknown) => reason);
  expect(error).toBeInstanceOf(RequestFailed);
  expect((error as Error).stack, 'the stack leads to the caller').toMatch(/at (async )?refused/);
  expect(error).toMatchObject({ status: 409, applied: false, value: 'paid', accepts: ['SHIP', 'CANCEL'] });
  expect(String(error)).toContain(
    '409 order refused is paid: it accepts SHIP, CANCEL, not RETURN. It was not',
  );
  await actor.send({ type: 'SHIP' }, { ifUnchanged: paid });
  const late = actor.send({ type: 'RETURN' }, { ifUnchanged: paid });
  await expect(late).rejects.toMatchObject({ status: 412, applied: false, accepts: undefined });
});

test('events arrive in the order of the calls, also after one that is refused', async () => {
  const actor = cluster.actor<typeof order>('order', 'in order');
  await actor.send({ type: 'PAY', amount: 5 });
  await reached(actor, 'paid');
  const calls = (['RETURN', 'SHIP', 'RETURN'] as const).map((type) => actor.send({ type }));
  const outcomes = await Promise.allSettled(calls);
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled']);
});

test('an event whose deadline passes while it waits for an earlier one is never sent', async () => {
  const bodies: unknown[] = [];
  const silent = (_url: unknown, init?: RequestInit) => {
    bodies.push(init?.body);
    return new Promise<never>((_, reject) => {
      init?.signal?.addEventListener('abort', () => reject(init.signal?.reason));
    });
  };
  const options = { fetch: silent, timeoutMs: 60_000, deadlineMs: 60_000 };
  const lonely = connect('http://n1', options);
  const actor = lonely.actor<typeof order>('order', 'o-1');
  const first = actor.send({ type: 'PAY', amount: 5 }).catch((error: unknown) => error);
  const second = actor.send({ type: 'SHIP' }, { deadlineMs: 1 });
  await expect(second).rejects.toMatchObject({ applied: false, attempts: 0 });
  await expect(second).rejects.toThrow(
    'not sent, because earlier calls have not completed in time. It was not applied',
  );
  // The next one still waits for the first.
  const third = actor.send({ type: 'CANCEL' }).catch((error: unknown) => error);
  await new Promise(setImmediate);
  lonely.close();
  expect(await third).toMatchObject({ applied: false, attempts: 0 });
  expect(await first).toMatchObject({ applied: 'unknown', attempts: 1 });
  expect(bodies).toEqual(['{"type":"PAY","amount":5}']);
});

test('actors are listed over all pages, or by their state', async () => {
  const ids = Array.from({ length: 120 }, (_, i) => `z/${1000 + i}`);
  const [first] = await Promise.all(
    ids.map(async (id) => {
      const actor = cluster.actor<typeof order>('order', id);
      await actor.send({ type: 'PAY', amount: 5 });
      return actor;
    }),
  );
  const listed = await cluster.actors<typeof order>('order', { after: 'z/' });
  expect(listed.map(({ id }) => id)).toEqual(ids);
  await reached(first!, 'paid');
  const shipped = await first?.send({ type: 'SHIP' });
  expect(await cluster.actors<typeof order>('order', { state: 'shipped', after: 'z/' })).toEqual([
    {
      id: 'z/1000',
      value: 'shipped',
      status: 'active',
      version: null,
      since: expect.any(Number),
      index: shipped?.index,
      fields: {},
    },
  ]);
});

test('an unknown actor type is rejected with the list of known types', async () => {
  const actor = cluster.actor('oder', 'o-1');
  const text = 'there is no actor type "oder": the types are order';
  await expect(actor.getSnapshot()).rejects.toThrow(text);
  await expect(actor.send({ type: 'PAY' })).rejects.toThrow(text);
  await expect(firstValueFrom(actor)).rejects.toThrow(text);
  expect(() => cluster.actor('order', '..')).toThrow('id is ".."; it must be able to be part of a URL');
});

test('the types of an actor are inferred from its machine', () => {
  // Only the compiler reads this function.
  const typed = async (actor: ClusterActor<typeof order>) => {
    // @ts-expect-error: the machine has no such event
    await actor.send({ type: 'PAYY' });
    // @ts-expect-error: the event needs an amount
    await actor.send({ type: 'PAY' });
    // @ts-expect-error: the machine emits no such event
    actor.on('shipped', () => {});
    const snapshot = await actor.getSnapshot();
    // @ts-expect-error: the machine has no such state
    snapshot?.matches('payed');
    actor.on('paid', ({ amount }) => amount.toFixed());
    actor.on('*', ({ amount }) => amount.toFixed());
    return snapshot?.context.amount.toFixed();
  };
  expect(typed).toBeTypeOf('function');
});

test.each([
  [() => {}, 'event.note.0 is a Function'],
  [Symbol('a'), 'event.note.0 is a Symbol'],
  [Promise.resolve(), 'event.note.0 is a Promise'],
  [new Map([['a', new WeakMap()]]), 'event.note.0.0.1 is a WeakMap'],
  [{ toJSON: () => new WeakMap() }, 'event.note.0 is an object whose toJSON returns a WeakMap'],
])('an event that serialization would change is not sent: %s', async (value, text) => {
  const actor = cluster.actor('order', 'exact');
  await expect(actor.send({ type: 'PAY', amount: 5, unset: undefined, note: [value] })).rejects.toThrow(text);
  await expect(actor.create({ input: { note: [value] } })).rejects.toThrow(text.replace('event', 'input'));
  expect(await actor.getSnapshot()).toBeUndefined();
});
