import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { z } from 'zod';
import { type Cluster, connect } from '../../../src/client/index.ts';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';
import { backupCommand, restoreCommand } from '../../../src/server/cli/backup.ts';
import { runCommand } from '../../support/command.ts';
import { onPostgres } from '../../support/on-postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const PATIENT = { timeout: 60_000, interval: 50 };

const bill = createMachine({
  meta: { creation: 'explicit', idempotencyRetention: '3 days' },
  initial: 'invoicing',
  states: { invoicing: { on: { SENT: 'waiting' } }, waiting: { on: { PAID: 'paid' } }, paid: {} },
});
const wallet = createMachine({
  context: { count: 0 },
  on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
});

it('a webhook that arrives early and is retried is applied once, when the actor accepts it', async () => {
  // On PostgreSQL, some of these bills belong to the other worker.
  const { client } = await ownNodes({ bill }, onPostgres() ? 2 : 1);
  const pay = async (id: string) => {
    const actor = client.actor('bill', id);
    const deliver = () => actor.send({ type: 'PAID' }, { idempotencyKey: ' évt 1 😀\n' });
    await expect(deliver()).rejects.toMatchObject({ status: 404, applied: false });
    const created = await actor.create({ idempotencyKey: 'new' });
    expect(await actor.create({ idempotencyKey: 'new' })).toEqual(created);
    await expect(deliver()).rejects.toMatchObject({ status: 409, applied: false, value: 'invoicing' });
    await actor.send({ type: 'SENT' });
    const paid = await deliver();
    expect([paid.value, await deliver()]).toEqual(['paid', paid]);
  };
  await Promise.all([...'abcdefgh'].map(pay));
  if (onPostgres()) return;
  const put = () => client.put('lock', 'mine', { ifAbsent: true, idempotencyKey: 'k' });
  await client.put('lock', 'theirs');
  await expect(put()).rejects.toMatchObject({ status: 412 });
  await client.delete('lock');
  expect(await put()).toEqual(await put());
});

it('a retry may have a different field order, and different defaults from its schema', async () => {
  let defaults = 0;
  const schemas = { events: { ADD: z.object({ number: z.number().default(() => ++defaults) }) } };
  const checked = setup({ schemas }).createMachine({
    initial: 'open',
    states: { open: { on: { ADD: 'open' } } },
  });
  const { client } = await ownNodes({ wallet, checked }, onPostgres() ? 2 : 1);
  const options = { idempotencyKey: '鍵'.repeat(255) };
  for (const type of ['wallet', 'checked']) {
    const actor = client.actor(type, 'w');
    const first = await actor.send({ type: 'ADD', data: { cents: 5, bill: 'b' } }, options);
    expect(await actor.send({ data: { bill: 'b', cents: 5 }, type: 'ADD' }, options)).toEqual(first);
    const other = actor.send({ type: 'ADD', data: { cents: 6, bill: 'b' } }, options);
    await expect(other).rejects.toThrow('an earlier, different request');
  }
  const tooLong = client.actor('wallet', 'w').send({ type: 'ADD' }, { idempotencyKey: '鍵'.repeat(256) });
  await expect(tooLong).rejects.toThrow('1 to 255 characters');
});

it('keys, inputs and imports recognise the same retries as events', async () => {
  const { client } = await ownNodes({ wallet });
  const [first, reordered, other] = [
    [{ cents: 5, bill: { id: 'b', due: 1 } }],
    [{ bill: { due: 1, id: 'b' }, cents: 5 }],
    [{ cents: 5, bill: { id: 'b', due: 2 } }],
  ];
  const options = { idempotencyKey: 'k' };
  const padding = 'x'.repeat(1_100_000);
  const snapshotOf = (value: unknown) => ({ status: 'active', value: {}, context: { value, padding } });
  const calls: ((value: unknown) => Promise<{ readonly index: number }>)[] = [
    (input) => client.actor('wallet', 'new').create({ input, ...options }),
    (value) => client.actor('wallet', 'old').create({ snapshot: snapshotOf(value) as never, ...options }),
  ];
  if (!onPostgres())
    calls.push(
      (value) => client.put('a', value, options),
      async (value) => client.put('b', value, { ifUnchanged: await client.get('b'), ...options }),
      (value) => client.transaction({ success: [{ type: 'put', key: 'c', value }] }, options),
    );
  for (const call of calls) {
    const { index } = await call(first);
    expect(await call(reordered), String(call)).toMatchObject({ index });
    await expect(call(other)).rejects.toThrow('an earlier, different request');
  }
});

it('a promise asks another actor once, and keys keep their retention through a restore', async () => {
  let cluster: Cluster;
  let attempts = 0;
  const refund = fromPromise(async ({ self }) => {
    await cluster.actor('wallet', 'w').send({ type: 'ADD' }, { idempotencyKey: self.id });
    attempts += 1;
    if (attempts < 3) throw new Error('the next service is down');
  });
  const order = setup({ actors: { refund } }).createMachine({
    meta: { sources: { refund: { retries: 2, backoffMs: 1 } } },
    initial: 'refunding',
    states: { refunding: { invoke: { src: 'refund', onDone: 'done' } }, done: {} },
  });
  const source = await ownNodes({ bill, wallet, order });
  cluster = source.client;
  await cluster.actor('order', 'größe').create();
  await expect
    .poll(() => cluster.actor('order', 'größe').getSnapshot(), PATIENT)
    .toMatchObject({ value: 'done' });
  expect((await cluster.actor('wallet', 'w').getSnapshot())?.context).toEqual({ count: 1 });
  await cluster.actor('bill', 'b').create({ idempotencyKey: 'k' });

  const copy = await ownNodes({ bill, wallet, order });
  const [first, second] = [join(source.directory, '1.jsonl'), join(source.directory, '2.jsonl')];
  await runCommand(backupCommand, [source.urls[0]!, first]);
  await runCommand(restoreCommand, [copy.urls[0]!, first]);
  await copy.client.actor('bill', 'b').create({ idempotencyKey: 'k' });
  await runCommand(backupCommand, [copy.urls[0]!, second]);
  const lines = readFileSync(second, 'utf8').split('\n');
  const hoursOf = (name: string) =>
    Math.round(
      JSON.parse(lines.find((line) => line.includes(`"requests":"${name}`)) ?? '').retentionMs / 3_600_000,
    );
  expect([hoursOf('wallet/w'), hoursOf('bill/b')]).toEqual([7 * 24, 72]);
});

it("a rejected retry leaves the outcome of an earlier attempt with the caller's key unknown", async () => {
  const answers = [504, 409].map((status) =>
    Response.json(
      { applied: status === 409 ? false : 'unknown', ...(status === 409 && { accepts: [] }) },
      { status },
    ),
  );
  const client = connect(['http://a', 'http://b'], { fetch: async () => answers.shift()! });
  const sent = client.actor('bill', 'b').send({ type: 'PAID' }, { idempotencyKey: 'k' });
  await expect(sent).rejects.toMatchObject({ status: 409, applied: 'unknown' });
});

it('wrong options are errors', async () => {
  const client = connect('http://a', { fetch: () => expect.fail('a request was sent') });
  const actor = client.actor('bill', 'b');
  const wrong = { idempotency_key: 'k' } as never;
  const calls = [
    () => connect('http://a', wrong),
    () => client.get('a', wrong),
    () => client.put('a', 1, wrong),
    () => client.delete('a', wrong),
    () => client.update('a', () => 1, wrong),
    () => client.list(wrong),
    () => client.watch('a', wrong),
    () => client.actor('bill', 'b', wrong),
    () => client.actors('bill').retry(wrong),
    () => actor.send({ type: 'PAID' }, wrong),
    () => actor.create(wrong),
    () => actor.ref(wrong),
    () => actor.history(wrong),
    () => actor.getSnapshot(wrong),
  ];
  for (const call of calls) await expect(async () => call()).rejects.toThrow('no option "idempotency_key"');
  await expect(actor.send({ type: 'PAID' }, { idempotencyKey: 17 as never })).rejects.toThrow('is 17');
  expect(() => connect('http://a', { headers: { 'Idempotency-Key': 'k' } })).toThrow('"idempotencyKey"');
  const machine = createMachine({ meta: { idempotencyRetention: 'long' } });
  expect(() => new ActorTypes([{ name: 'bill', machine }])).toThrow(
    'meta.idempotencyRetention of bill is "long"',
  );
});
