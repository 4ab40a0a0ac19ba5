import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import { SOAK } from '../../../support/more.ts';
import { hasPostgres, newSchema, PostgresServer } from '../../../support/postgres.ts';
import { PATIENT, range, worker, workers, write } from './workers.ts';

/** What PostgreSQL's own tools copy of a store, and what they leave out. */

describe.skipIf(!hasPostgres)('the tables', () => {
  it('grant the function `send` to no other role after a restore without privileges', async () => {
    const { server, store, storeSchema } = await newSchema();
    const sql = (text: string) => server.sql(text.replaceAll('$schema', storeSchema));
    await (await worker({ store, storeSchema })).stop();
    const restore = await server.dump(storeSchema);
    await sql('drop schema $schema cascade');
    await restore('--no-acl');
    await sql(`create role $schema_reader; create role $schema_shop;
      grant usage on schema $schema to $schema_reader, $schema_shop`);
    const sendAs = (role: string) =>
      sql(`set local role ${role}; select $schema.send('register', 'r', '{"type": "WRITE"}')`);
    await expect(sendAs('$schema_reader')).rejects.toMatchObject({ code: '42501' });
    await sendAs('app');
    await sql('grant execute on function $schema.send to $schema_shop');
    await expect(sendAs('$schema_reader')).rejects.toMatchObject({ code: '42501' });
    await sendAs('$schema_shop');

    await worker({ store, storeSchema });
    expect(
      await sql("select has_function_privilege('$schema_reader', '$schema.send'::regproc, 'execute') as may"),
    ).toEqual([{ may: false }]);
    await sendAs('$schema_shop');
  });

  it.runIf(SOAK).each(['before', 'after'])(
    'move by logical replication, with events %s the first worker',
    async (when) => {
      const [old, next] = await Promise.all([
        PostgresServer.start('wal_level=logical'),
        PostgresServer.start(),
      ]);
      for (const server of [old, next]) onTestFinished(() => server.end());
      const send = (server: PostgresServer, first: number) =>
        server.sql(`select actorum.send('listener', 'l', jsonb_build_object('type', 'HEAR', 'number', n))
        from generate_series(${first}, ${first + 2}) n`);
      const before = await worker({ store: old.url });
      await old.sql('create publication everything for all tables');
      await before.create('listener', 'l');
      await before.pause('listener', 'l');
      await before.create('register', 'r');
      await before.delete('register', 'r');
      await before.stop();
      await old.sql("select setval('actorum.outbox_position', 1000)");
      await send(old, 0);

      await (await old.dump('actorum'))('--schema-only', next);
      await next.sql(
        `create subscription everything connection '${old.urlOf('admin')}' publication everything`,
      );
      await expect
        .poll(() => next.sql("select from pg_subscription_rel where srsubstate not in ('s', 'r')"), PATIENT)
        .toEqual([]);
      await next.sql('drop subscription everything');
      if (when === 'before') await send(next, 3);
      const after = await worker({ store: next.url });
      if (when === 'after') await send(next, 3);
      await after.create('register', 'r');
      await after.delete('register', 'r');
      await after.resume('listener', 'l');
      const client = connect(after.url);
      onTestFinished(() => client.close());
      await expect
        .poll(async () => (await client.actor('listener', 'l').getSnapshot())?.context.heard, PATIENT)
        .toEqual(range(6));
    },
  );

  it('erase the stored responses of a deleted actor, however many it had', async () => {
    const { client, sql } = await workers();
    const actor = client.actor('register', 'r');
    await actor.send(write('personal'), { idempotencyKey: 'first' });
    await sql(`insert into $schema.requests select number, index, hash, expires_at, key || n, series, outcome, actor
      from $schema.requests, generate_series(1, 2500) n`);
    await actor.delete();
    const successor = await actor.send(write('other'), { idempotencyKey: 'second' });
    await expect
      .poll(() => sql("select from $schema.requests where outcome like '%personal%' limit 1"), PATIENT)
      .toEqual([]);
    expect(await actor.send(write('personal'), { idempotencyKey: 'first' })).toMatchObject({
      status: 'stopped',
    });
    expect(await actor.send(write('other'), { idempotencyKey: 'second' })).toEqual(successor);
  });
});
