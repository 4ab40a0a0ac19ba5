import { expect, vi } from 'vitest';
import { readText, sendPlainly } from '../../plain-request.ts';
import type { Calls } from './calls.ts';
import { createMachines } from './machines.ts';
import type { ActorReceipts, KeyReceipts, Results } from './receipts.ts';
import { ALL_VALUES, REQUESTS } from './requests.ts';

/** Finishes the work that scripts/fixtures/open-work.ts has begun. One failure does not hide the others. */

const eventually = (assert: () => Promise<void>) => vi.waitFor(assert, { timeout: 60_000, interval: 100 });

/** Returns the machines, with a service that accepts all orders but one, and the keys of each order's attempts. */
export function createWorkingMachines() {
  const attempts: Record<string, string[]> = {};
  const actors = createMachines(async (order, key) => {
    attempts[order] = [...(attempts[order] ?? []), key];
    if (order === 'declined') throw new Error('declined');
    return 'done';
  });
  return { actors, attempts };
}

/** Each repeated request gets its first response. */
export async function expectRepetitions(calls: Calls, results: Results): Promise<void> {
  const repeated: Record<string, unknown> = {};
  for (const name of Object.keys(results))
    repeated[name] = await REQUESTS[name]!(calls, name).catch((error) => error.message);
  expect.soft(repeated).toEqual(results);
}

export async function expectActors(calls: Calls, receipts: ActorReceipts, attempts: object): Promise<void> {
  const { node, client, ask } = calls;
  const awaitActor = (name: string, expected: object) =>
    eventually(async () => expect(await ask('GET', `/actors/${name}`), name).toMatchObject(expected));

  // Idempotency keys.
  await expectRepetitions(calls, receipts.results);
  for (const [name, value] of [
    ['Date', new Date(2)],
    ['object', {}],
  ] as const)
    await expect(
      client
        .actor('counter', 'client')
        .send({ type: 'ADD', value }, { idempotencyKey: `client.send ${name}` }),
    ).rejects.toMatchObject({ status: 409 });

  // Contexts.
  const { context } = await node.send('vault', 'a', { type: 'COMPARE', values: ALL_VALUES });
  expect.soft(context.differences).toEqual([]);
  expect.soft(context.compared).toEqual(expect.arrayContaining(['object', 'Date', 'instance', 'cycle']));

  // Timers.
  await awaitActor('alarm/a', {
    value: { own: 'rung', child: 'rung', far: 'set' },
    timers: [{ due: receipts.farDueMs }],
  });
  await awaitActor('counter/delayed', { context: { count: 1 } });
  expect(await client.actor('alarm', 'a').fire()).toMatchObject({ value: { far: 'rung' } });

  // Invocations keep their keys, and count their failures: `declined` has one attempt left.
  await awaitActor('order/suspended', { status: 'error' });
  await node.retry('order', 'suspended');
  for (const id of ['running', 'retried', 'suspended']) await awaitActor(`order/${id}`, { value: 'paid' });
  await awaitActor('order/declined', { value: 'failed' });
  expect
    .soft(attempts)
    .toEqual(Object.fromEntries(Object.entries(receipts.charges).map(([id, key]) => [id, [key]])));
  await awaitActor('order?where.customer=c-retried', { items: [{ id: 'retried', value: 'paid' }] });

  // Mailboxes.
  await awaitActor('inbox/dead', { deadLetters: [{ from: 'sender/a', event: { type: 'UNKNOWN' } }] });
  await node.resume('inbox', 'paused');
  await awaitActor('sender/a', { context: { thanks: 3 } });
  await awaitActor('inbox/paused', { context: { letters: ['first 7', 'second 7', 'third 7'] } });

  // Histories.
  const steps = await client.actor('counter', 'watched').history({ after: receipts.index });
  expect.soft(steps.map((step) => step.context.count)).toEqual([2, 3]);
}

export async function expectKeys(calls: Calls, { results, lease, lock, cookie }: KeyReceipts): Promise<void> {
  const { client, ask } = calls;
  const listKeys = async (prefix: string) => (await client.list({ prefix })).map(({ key }) => key);

  await expectRepetitions(calls, results);
  await expect(client.put('values/object', {}, { idempotencyKey: 'put object' })).rejects.toMatchObject({
    status: 409,
  });
  expect.soft(await listKeys('once/')).toEqual([]);
  for (const name of ['text', 'long text', 'object'] as const)
    expect.soft((await client.get(`values/${name}`)).value).toEqual(ALL_VALUES[name]);
  expect.soft((await client.session(cookie).get('session')).value).toBe('mine');

  // The lock is held, and then passes to the client that waits, and then to a new one.
  const isHeld = async () => (await client.transaction({ compare: [lock.isHeld] })).succeeded;
  expect(await isHeld()).toBe(true);
  const next = client.lock('locks/report', { ttlMs: 60_000 });
  await eventually(async () => expect(await listKeys('locks/report/')).toHaveLength(3));
  await ask('DELETE', `/leases/${lock.holder}`);
  expect(await isHeld()).toBe(false);
  const { results: queue } = await ask('POST', '/txn', {
    success: [{ type: 'get', prefix: 'locks/report/', contenders: true }],
  });
  expect(
    queue[0].items.toSorted((a: { created: number }, b: { created: number }) => a.created - b.created),
  ).toMatchObject([{ lease: lock.waiter }, {}]);
  await ask('DELETE', `/leases/${lock.waiter}`);
  expect((await next).token).toBeGreaterThan(lock.token);

  // One lease expires, and the other can be renewed and revoked.
  await eventually(async () => expect(await listKeys('leased/')).toEqual(['leased/long']));
  expect(await ask('POST', `/leases/${lease}/renew`, {})).toMatchObject({ ttlMs: 3_600_000 });
  await ask('DELETE', `/leases/${lease}`);
  expect(await listKeys('leased/')).toEqual([]);
}

/** A watcher of an actor gets the steps that it has missed, also if it may not read the history. */
export async function expectSignedCursor({ node }: Calls, { signedCursor }: ActorReceipts): Promise<void> {
  const headers = { accept: 'text/event-stream', 'last-event-id': signedCursor };
  const stream = await sendPlainly(`${node.url}/actors/counter/watched`, { headers });
  const text = await readText(stream, (received) => received.includes('"count":3'));
  expect.soft(text.match(/"count":\d/g), text).toEqual(['"count":2', '"count":3']);
}

export async function expectKeyCursor({ client }: Calls, cursor: string): Promise<void> {
  const changes: unknown[] = [];
  for await (const { key, value } of client.watch({ prefix: 'watched/' }, { since: cursor }))
    if (changes.push([key, value]) === 2) break;
  expect.soft(changes).toEqual([
    ['watched/b', 2],
    ['watched/a', undefined],
  ]);
}
