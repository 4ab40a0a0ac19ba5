import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type AnyEventObject, assign, createMachine, sendTo } from 'xstate';
import { connect } from '../../../../src/client/index.ts';
import type { EmbeddedNode } from '../../../../src/server/index.ts';
import { partitionOf } from '../../../../src/server/stores/postgres/rows.ts';
import { hasPostgres, newSchema } from '../../../support/postgres.ts';
import { listener, register } from './machines.ts';
import { PATIENT, range, worker, write } from './workers.ts';

describe.skipIf(!hasPostgres)('workers with different code', () => {
  it('respond with 503 for types and versions that only some have, and apply the retry after the deploy', async () => {
    const cart = (version: string) => createMachine({ ...(register.config as object), version });
    const { store, storeSchema } = await newSchema();
    const next = await worker({ store, storeSchema, actors: { cart: cart('2'), listener } });
    // The older worker gets the upper half of the partitions.
    const [cartId, listenerId] = ['cart', 'listener'].map((type) =>
      String(range(20).find((id) => partitionOf(`${type}/${id}`) >= 128)),
    ) as [string, string];
    await next.create('cart', cartId);
    const old = await worker({ store, storeSchema, actors: { cart: cart('1') } });
    await expect
      .poll(async () => (await fetch(`${old.url}/health`)).json(), PATIENT)
      .toMatchObject({ partitions: 128 });
    const statuses = ({ url }: EmbeddedNode) => {
      const post = (path: string, event: object) =>
        fetch(url + path, {
          method: 'POST',
          headers: { 'idempotency-key': path },
          body: JSON.stringify(event),
        });
      const answers = [
        post(`/actors/listener/${listenerId}`, { type: 'HEAR', number: 1 }),
        post(`/actors/cart/${cartId}`, write(1)),
        fetch(`${url}/actors/cart/${cartId}`),
        fetch(`${url}/actors/none/a`),
      ];
      // On a busy machine, a request may be forwarded twice.
      return Promise.all(answers.map(async (answer) => (await answer).status)).then((all) =>
        all.join().replaceAll('504', '503'),
      );
    };
    expect([await statuses(old), await statuses(next)]).toEqual(['503,503,503,404', '503,503,200,404']);
    const client = connect([old.url, next.url], { deadlineMs: 60_000 });
    onTestFinished(() => client.close());
    const sent = client.actor('listener', listenerId).send({ type: 'HEAR', number: 2 });
    await old.stop();
    expect([(await sent).context, await statuses(next)]).toEqual([{ heard: [2] }, '200,200,200,404']);
    // Without other code, the refusal is final.
    await next.stop();
    const alone = await worker({ store, storeSchema, actors: { cart: cart('1') } });
    await expect(alone.send('cart', cartId, write(2))).rejects.toMatchObject({ status: 409 });
  });

  it('report a new index as being backfilled for as long as a worker without it owns actors', async () => {
    const { store, storeSchema } = await newSchema();
    const indexes = { value: ({ context }: { context: { value: number } }) => context.value };
    const indexed = createMachine({ ...(register.config as object), meta: { indexes } });
    const old = await worker({ store, storeSchema, actors: { register } });
    await Promise.all(range(20).map((id) => old.send('register', String(id), write(7))));
    const next = await worker({ store, storeSchema, actors: { register: indexed } });
    const client = connect([next.url], { deadlineMs: 60_000 });
    onTestFinished(() => client.close());
    const find = () =>
      client.actors('register', { where: { value: 7 } }).then(({ length }) => length, String);
    await expect
      .poll(find, PATIENT)
      .toMatch(/after 1 attempt: 503 the index value of register is being filled \([1-9]\d% done\)/);
    await expect
      .poll(async () => (await fetch(`${old.url}/actors/register?where.value=7`)).status, PATIENT)
      .toBe(503);
    await old.stop();
    await expect.poll(find, PATIENT).toBe(20);
  });

  it('respond with 503 for an event that their machine does not know, and apply it after the deploy', async () => {
    const { store, storeSchema } = await newSchema();
    const door = (on: object, more = {}) =>
      createMachine({
        initial: 'shut',
        states: {
          shut: { on: { OPEN: 'open', END: 'gone', ...on } },
          open: { on: { CLOSE: 'shut' } },
          gone: { type: 'final' },
        },
        ...more,
      });
    const schemas = { events: { OPEN: v.object({}) } };
    const actors = { door: door({}), checked: door({}, { schemas }) };
    const old = await worker({ store, storeSchema, actors });
    const newer = door({ KICK: 'open', CLOSE: 'gone' });
    const next = await worker({ store, storeSchema, actors: { door: newer, checked: newer } });
    await expect
      .poll(async () => (await fetch(`${old.url}/health`)).json(), PATIENT)
      .toMatchObject({ partitions: 128 });
    // The first worker keeps the lower half of the partitions.
    const [a, b] = range(100)
      .map((id) => `door/${id}`)
      .filter((name) => partitionOf(name) < 128);
    const post = async ({ url }: EmbeddedNode, name = '', type = 'KICK') => {
      const headers = { 'idempotency-key': `${name} ${type}` };
      const body = JSON.stringify({ type });
      return (await fetch(`${url}/actors/${name}`, { method: 'POST', headers, body })).status;
    };
    expect([await post(old, a), await post(old, 'checked/a')]).toEqual([503, 503]);
    // The machine knows this one, so its refusal is final.
    expect(await post(old, b, 'CLOSE')).toBe(409);
    await old.stop();
    await expect.poll(() => post(next, a), PATIENT).toBe(200);
    await expect.poll(() => post(next, b, 'NONE'), PATIENT).toBe(409);
  });

  it('keep an event of an actor that the owner does not know, and deliver it when the partition moves', async () => {
    const hear = assign({
      heard: ({ context, event }: { context: { heard: string[] }; event: AnyEventObject }) => [
        ...context.heard,
        event.type,
      ],
    });
    const inbox = (...events: string[]) =>
      createMachine({
        context: { heard: [] },
        on: Object.fromEntries(events.map((type) => [type, { actions: hear as never }])),
      });
    // The first worker keeps the lower half of the partitions.
    const receiver = `inbox/${range(50).find((id) => partitionOf(`inbox/${id}`) < 128)}`;
    const tell = sendTo(
      ({ system }) => system.get(receiver),
      ({ event }) => ({ type: (event as AnyEventObject).what }),
    );
    const teller = createMachine({ on: { TELL: { actions: tell } } });
    const { server, store, storeSchema } = await newSchema();
    const old = await worker({ store, storeSchema, actors: { teller, inbox: inbox('OLD') } });
    const next = await worker({ store, storeSchema, actors: { teller, inbox: inbox('OLD', 'NEW') } });
    await expect
      .poll(async () => (await fetch(`${next.url}/health`)).json(), PATIENT)
      .toMatchObject({ partitions: 128 });
    const heard = async () =>
      (await server.sql(`select context from ${storeSchema}.actors where type = 'inbox'`))[0]?.context.heard;
    for (const what of ['NEW', 'OLD']) await next.send('teller', 'a', { type: 'TELL', what });
    await expect.poll(heard, PATIENT).toEqual(['OLD']);
    expect(await server.sql(`select * from ${storeSchema}.waiting_events`)).toEqual([
      { receiver, place: '1', sender: 'teller/a', event: { type: 'NEW' }, is_dead_letter: true },
    ]);
    await old.stop();
    await expect.poll(heard, PATIENT).toEqual(['OLD', 'NEW']);
  });
});
