import * as v from 'valibot';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type AnyEventObject, assign, createMachine, sendParent, sendTo } from 'xstate';
import { ActorTypes } from '../../../src/actors/actor-types.ts';
import { Outbox } from '../../../src/actors/outbox.ts';
import { connect } from '../../../src/client/index.ts';
import type { EmbeddedNode, NodeOptions } from '../../../src/server/index.ts';
import { RollingDeploy } from '../../../src/stores/postgres/deploy.ts';
import { partitionOf } from '../../../src/stores/postgres/rows.ts';
import { PostgresStore } from '../../../src/stores/postgres/store.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { listener, register } from './machines.ts';
import { captured, PATIENT, range, worker, write } from './workers.ts';

describe.skipIf(!hasPostgres)('workers with different code', () => {
  it('answer 503 for types and versions that only some have, and apply the repetition after the deploy', async () => {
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

  it('answer 503 for an event that only the machine of another one has, and apply it after the deploy', async () => {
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
    const [a, b, c] = range(100)
      .map((id) => `door/${id}`)
      .filter((name) => partitionOf(name) < 128);
    const post = async ({ url }: EmbeddedNode, name = '', type = 'KICK') => {
      const headers = { 'idempotency-key': `${name} ${type}` };
      const body = JSON.stringify({ type });
      return (await fetch(`${url}/actors/${name}`, { method: 'POST', headers, body })).status;
    };
    expect([await post(old, a), await post(old, 'checked/a')]).toEqual([503, 503]);
    // This one is new only in this state.
    expect(await post(old, a, 'CLOSE')).toBe(503);
    // No machine takes these, so their refusals are final.
    expect([await post(old, b, 'NONE'), await post(old, 'checked/a', 'NONE')]).toEqual([409, 400]);
    expect([await post(old, c, 'END'), await post(old, c, 'OPEN'), await post(old, c)]).toEqual([
      200, 409, 409,
    ]);
    await old.stop();
    await expect.poll(() => post(next, a), PATIENT).toBe(200);
  });

  describe('keep an event between actors that only the machine of another one takes', () => {
    const heard = assign({
      heard: ({ context, event }: { context: { heard: string[] }; event: AnyEventObject }) => [
        ...context.heard,
        event.type,
      ],
    });
    const taking = (...events: string[]) =>
      Object.fromEntries(events.map((type) => [type, { actions: heard as never }]));
    const teller = createMachine({
      on: {
        TELL: {
          actions: sendTo(
            ({ system, event }) => system.get((event as AnyEventObject).to),
            ({ event }) => ({ type: (event as AnyEventObject).what }),
          ),
        },
      },
    });
    const inbox = (...events: string[]) =>
      createMachine({
        context: { heard: [] },
        initial: 'open',
        states: { open: { on: taking('OLD', ...events) }, other: { on: taking('MOVED') } },
      });
    /** The first worker keeps the lower half of the partitions. */
    const idAt = (type: string, isFirst: boolean) =>
      String(range(50).find((id) => partitionOf(`${type}/${id}`) < 128 === isFirst));
    const [inboxId, tellerId] = [idAt('inbox', true), idAt('teller', false)];

    async function deploying(older: NodeOptions['actors'], newer: NodeOptions['actors']) {
      const { server, store, storeSchema } = await newSchema();
      const log = captured();
      const old = await worker({ store, storeSchema, actors: { teller, ...older }, logLevel: 'warn' });
      const start = () => worker({ store, storeSchema, actors: { teller, ...newer } });
      const next = await start();
      const health = async () => (await fetch(`${next.url}/health`)).json();
      await expect.poll(health, PATIENT).toMatchObject({ partitions: 128 });
      const sql = (text: string) => server.sql(text.replaceAll('$schema', storeSchema));
      const holds = vi.spyOn(Outbox.prototype, 'settle');
      onTestFinished(() => holds.mockRestore());
      return {
        old,
        next,
        start,
        sql,
        log,
        older: { store, storeSchema, actors: { teller, ...older } },
        async tell(...events: string[]) {
          for (const what of events)
            await next.send('teller', tellerId, { type: 'TELL', to: `inbox/${inboxId}`, what });
        },
        held: () => expect.poll(() => holds.mock.calls.some(([, isHeld]) => isHeld), PATIENT).toBe(true),
        heard: async () =>
          (await sql("select context from $schema.actors where type = 'inbox'"))[0]?.context.heard,
      };
    }

    it.each([
      ['NEW', 'NEW'],
      ['MOVED', 'MOVED'],
      ['new.*', 'new.a.b'],
    ])('and deliver it in its order after the deploy: %s', async (descriptor, event) => {
      const { old, tell, held, heard } = await deploying({ inbox: inbox() }, { inbox: inbox(descriptor) });
      // No machine takes NONE, so it holds nothing up.
      await tell('NONE', 'OLD', event, 'OLD');
      await held();
      await expect.poll(heard, PATIENT).toEqual(['OLD']);
      await old.stop();
      await expect.poll(heard, PATIENT).toEqual(['OLD', event, 'OLD']);
    });

    it.each([
      ['to which it is new', {}],
      ['that takes it in another state', { NEW: 'asking' }],
    ])('also for a child %s', async (_, later) => {
      const parent = (...events: string[]) =>
        createMachine({
          context: { heard: [] },
          on: taking('NEW'),
          invoke: {
            src: createMachine({
              entry: sendTo(
                ({ system }) => system.get(`asker/${idAt('asker', false)}`),
                ({ self }) => ({ type: 'ASK', from: self }),
              ),
              initial: 'asking',
              states: {
                asking: {
                  on: Object.fromEntries(events.map((type) => [type, { actions: sendParent({ type }) }])),
                },
                later: { on: later },
              },
            }),
          },
        });
      const asker = createMachine({
        on: { ASK: { actions: sendTo(({ event }) => (event as AnyEventObject).from, { type: 'NEW' }) } },
      });
      const { old, held, heard } = await deploying(
        { asker, inbox: parent() },
        { asker, inbox: parent('NEW') },
      );
      await old.create('inbox', inboxId);
      await held();
      await old.stop();
      await expect.poll(heard, PATIENT).toEqual(['NEW']);
    });

    it('while that one restarts', async () => {
      const { old, next, start, sql, tell, held, heard } = await deploying(
        { inbox: inbox() },
        { inbox: inbox('NEW') },
      );
      await tell('NEW', 'OLD');
      await held();
      await next.stop();
      await expect
        .poll(() => sql('select distinct session from $schema.partitions'), PATIENT)
        .toEqual([{ session: expect.any(String) }]);
      // The older worker has renewed, and a client no longer waits.
      await expect(old.send('inbox', inboxId, { type: 'NEW' })).rejects.toMatchObject({ status: 409 });
      await start();
      await old.stop();
      await expect.poll(heard, PATIENT).toEqual(['NEW', 'OLD']);
    });

    it('while both have lost their sessions, and the older one is back first', async () => {
      const { old, next, start, sql, tell, held, heard } = await deploying(
        { inbox: inbox() },
        { inbox: inbox('NEW') },
      );
      await tell('NEW', 'OLD');
      await held();
      await next.stop();
      vi.mocked(Outbox.prototype.settle).mockClear();
      await sql('select $schema.end_sessions(array(select session from $schema.sessions))');
      await held();
      await start();
      await old.stop();
      await expect.poll(heard, PATIENT).toEqual(['NEW', 'OLD']);
    });

    it('that has an instance of a new class', async () => {
      class Money {
        cents = 5;
      }
      const payer = createMachine({
        meta: { classes: { Money } },
        on: {
          PAY: {
            actions: sendTo(
              ({ system }) => system.get(`inbox/${inboxId}`),
              () => ({ type: 'NEW', amount: new Money() }),
            ),
          },
        },
      });
      const { old, next, sql, tell, held, heard } = await deploying(
        { inbox: inbox() },
        { inbox: inbox('NEW'), payer },
      );
      await tell('OLD');
      await next.send('payer', idAt('payer', false), { type: 'PAY' });
      await tell('OLD');
      await held();
      await old.stop();
      expect(await sql("select status from $schema.actors where type = 'inbox'")).toEqual([
        { status: 'active' },
      ]);
      await expect.poll(heard, PATIENT).toEqual(['OLD', 'NEW', 'OLD']);
    });

    it('at an older worker that starts after that one has left', async () => {
      const { old, older, next, start, tell, held, heard } = await deploying(
        { inbox: inbox() },
        { inbox: inbox('NEW') },
      );
      await tell('NEW', 'OLD');
      await held();
      await next.stop();
      await old.stop();
      vi.mocked(Outbox.prototype.settle).mockClear();
      const again = await worker(older);
      await held();
      await again.stop();
      await start();
      await expect.poll(heard, PATIENT).toEqual(['NEW', 'OLD']);
    });

    it('until a minute after a rollback, and say what waits and what is dropped', async () => {
      const { next, sql, log, tell, held, heard } = await deploying(
        { inbox: inbox() },
        { inbox: inbox('NEW') },
      );
      await tell('NEW', 'NONE', 'OLD');
      await held();
      expect(await sql('select * from $schema.waiting_events order by place')).toEqual(
        ['NEW', 'NONE', 'OLD'].map((type, position) => ({
          receiver: `inbox/${inboxId}`,
          place: `${position + 1}`,
          sender: `teller/${tellerId}`,
          event: { type },
        })),
      );
      await next.stop();
      await sql("update $schema.sessions set ended_at = ended_at - interval '1 minute'");
      await expect.poll(heard, PATIENT).toEqual(['OLD']);
      const what = `inbox ${inboxId} does not take NEW from teller ${tellerId}`;
      expect(log.filter((line) => line.includes('does not take'))).toEqual([
        expect.stringContaining(`${what}, and the code of another worker does`),
        expect.stringContaining(`${what}, so the event is dropped`),
      ]);
    });

    it('even if the owner has not heard of that one yet', async () => {
      const { server, store, storeSchema } = await newSchema();
      const old = await worker({ store, storeSchema, actors: { inbox: inbox() } });
      const fetches = vi.spyOn(PostgresStore.prototype, 'fetchMessages');
      onTestFinished(() => fetches.mockRestore());
      await expect.poll(() => fetches.mock.contexts.length, PATIENT).toBeGreaterThan(0);
      const { code } = new RollingDeploy(new ActorTypes([{ name: 'inbox', machine: inbox('NEW') }]));
      const to = `inbox/${inboxId}`;
      const message = JSON.stringify({ id: 'm', from: 'teller/a', to, event: '{"type":"NEW"}' });
      await server.sql(`set local search_path = ${storeSchema};
        select join_cluster('new', 'new', 'new', '127.0.0.1:1', '${JSON.stringify(code)}', 600000, null, 0);
        insert into outbox values (1, 1, 0, 0, ${partitionOf(to)}, 'm', '${message}')`);
      const holds = vi.spyOn(Outbox.prototype, 'settle');
      onTestFinished(() => holds.mockRestore());
      (fetches.mock.contexts[0] as PostgresStore).fetchMessages();
      await expect.poll(() => holds.mock.calls.map(([, isHeld]) => isHeld), PATIENT).toEqual([true]);
      await old.stop();
    });
  });
});
