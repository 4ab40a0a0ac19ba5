import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { monotonicMs } from '../../../../src/core/platform/clock.ts';
import { createLogger } from '../../../../src/core/platform/log.ts';
import { FORMAT, PREVIOUS_FORMAT } from '../../../../src/core/wire/format.ts';
import { Database } from '../../../../src/server/stores/postgres/database.ts';
import { beginLocking, Patience } from '../../../../src/server/stores/postgres/migration-locks.ts';
import { hasPostgres, newSchema } from '../../../support/postgres.ts';
import { goldenPath, listFormats, SCHEMA } from '../../formats/golden.ts';
import { connected, PATIENT } from './workers.ts';

/** Lists the definition of each column, index, function and view. */
const DEFINITIONS = `
  select concat_ws(' ', table_name, column_name, udt_name, is_nullable, column_default, collation_name) as text
    from information_schema.columns where table_schema = '${SCHEMA}'
  union all select indexdef from pg_indexes where schemaname = '${SCHEMA}'
  union all select pg_get_functiondef(oid) from pg_proc where pronamespace = '${SCHEMA}'::regnamespace
  union all select definition from pg_views where schemaname = '${SCHEMA}'
  order by 1`;

/** Creates a database with the golden dump of a format, or an empty one. */
async function load(format: number | null) {
  const { server, storeSchema: name } = await newSchema();
  await server.sql(`create database ${name} owner app`);
  const store = server.urlOf('app', name);
  const client = new pg.Client(store);
  await client.connect();
  onTestFinished(() => client.end());
  const sql = async (text: string) => (await client.query(text)).rows;
  if (format !== null) await sql(gunzipSync(readFileSync(goldenPath(format, 'postgres.sql.gz'))).toString());
  await sql(`set search_path = ${SCHEMA}`);
  const prepare = () => connected(store, SCHEMA).prepare();
  const readAll = async () => [
    await sql(DEFINITIONS),
    await sql('select * from store'),
    await sql('select * from sessions'),
  ];
  return { server, name, store, sql, prepare, readAll };
}

/** Returns a pool whose connection breaks, or finds the disk full, at one statement of a transaction. */
function failingPool(store: string, position: number, fault: 'kill' | 'full disk'): pg.Pool {
  const pool = new pg.Pool({ connectionString: store }).on('error', () => {});
  onTestFinished(() => pool.end());
  const statement =
    fault === 'kill'
      ? 'select pg_terminate_backend(pg_backend_pid())'
      : 'do $$ begin raise disk_full; end $$';
  return pool.on('connect', (client) => {
    const query = client.query.bind(client) as (config: pg.QueryConfig) => unknown;
    let count = Number.NaN;
    Object.assign(client, {
      query(config: pg.QueryConfig) {
        count = config.text?.includes('idle_in_transaction') ? 0 : count + 1;
        const fails = count === position;
        if (config.text === 'commit') count = Number.NaN;
        return query(fails ? { text: statement } : config);
      },
    });
  });
}

describe.skipIf(!hasPostgres)('a schema of an earlier release', () => {
  it('ends up like a new one, and keeps the grants and views of its users', async () => {
    const fresh = await load(null);
    await fresh.prepare();
    const expected = await fresh.sql(DEFINITIONS);
    for (const format of listFormats()) {
      const { sql, prepare } = await load(format);
      await sql(`grant execute on function send to pg_monitor; grant select on actors to pg_monitor;
        create temporary view mine as select * from actors`);
      await Promise.all([prepare(), prepare()]);
      expect(await sql(DEFINITIONS), `format ${format}`).toEqual(expected);
      expect(
        await sql(`select version, (select count(*) > 0 from mine) as view,
          has_function_privilege('pg_monitor', 'send'::regproc, 'execute') as send,
          has_table_privilege('pg_monitor', 'actors', 'select') as read from store`),
      ).toEqual([{ version: Math.max(format, PREVIOUS_FORMAT), view: true, send: true, read: true }]);
    }
  });

  // A migration locks sessions, or only the views, depending on the release that it starts from.
  it.each(listFormats().filter((format) => format < FORMAT))(
    'of format %d gives up behind the locks of a backup, and names its session',
    async (format) => {
      const { store, sql, prepare, readAll } = await load(format);
      const before = await readAll();
      const [{ names, pid }] =
        await sql(`select string_agg(table_name, ', ') as names, pg_backend_pid() as pid
        from information_schema.tables where table_schema = '${SCHEMA}'`);
      await sql(`set application_name = pg_dump; begin; lock table ${names} in access share mode`);
      // A stall of this process can end an attempt for another reason.
      const attempt = () =>
        connected(store, SCHEMA, 3000)
          .prepare()
          .catch((error) => error.message);
      await expect
        .poll(attempt, PATIENT)
        .toContain(`pid ${pid} (user app, application pg_dump), which locks `);
      expect(await readAll()).toEqual(before);
      await sql('commit');
      await prepare();
    },
  );

  // Each attempt gave up after a twentieth of a lease, so it never outlasted queries that overlap.
  it.each(['actors', 'permits'])('gets its turn among overlapping readers of %s', async (relation) => {
    const { store, sql } = await load(25);
    const readers = new pg.Pool({ connectionString: store });
    let isReading = true;
    const reading = [0, 1, 2].map(async (position) => {
      await setTimeout(100 * position);
      while (isReading)
        await readers.query(`select pg_sleep(0.3), (select count(*) from ${SCHEMA}.${relation})`);
    });
    onTestFinished(async () => {
      isReading = false;
      await Promise.all(reading).finally(() => readers.end());
    });
    await setTimeout(300);
    const database = connected(store, SCHEMA, 1000);
    await expect.poll(() => database.prepare().catch(String), PATIENT).toHaveProperty('cluster');
    expect(await sql('select version from store')).toEqual([{ version: PREVIOUS_FORMAT }]);
  });

  it('waits for readers as long as they have taken, but only briefly for a table that running workers use', async () => {
    const { sql } = await load(PREVIOUS_FORMAT);
    const measureWait = async (patienceMs: number) => {
      await sql('begin');
      await beginLocking((text) => sql(text.replaceAll('$schema', SCHEMA)), 60_000, patienceMs);
      return sql('show lock_timeout').finally(() => sql('rollback'));
    };
    await sql('update sessions set expires_at = now()');
    expect(await measureWait(20_000)).toEqual([{ lock_timeout: '20s' }]);
    await sql("select join_cluster('s', 'p', 'w1', '', '', '[]', 600000, null, 0, 26, 26)");
    expect(await measureWait(20_000)).toEqual([{ lock_timeout: '1s' }]);
    expect(await measureWait(0)).toEqual([{ lock_timeout: '500ms' }]);

    const backup = [{ transaction: '3/7', pid: 1, user: null, application: null, tables: 'sessions' }];
    const patience = new Patience();
    patience.add(backup, monotonicMs() - 5000);
    expect(patience.take(backup)).toBe(0);
    expect(patience.take([{ ...backup[0]!, transaction: '3/8' }])).toBeGreaterThanOrEqual(10_000);
  });

  // A new table belonged to the login that had migrated, so the running workers could not use it.
  it('gives new tables and functions to the owner, with the grants of the other workers, whoever migrates', async () => {
    const { server, name, sql } = await load(23);
    const [member, grantee] = [`${name}_member`, `${name}_grantee`];
    await server.sql(`create user ${member} in role app; create user ${grantee}`);
    await sql(
      `grant usage on schema ${SCHEMA} to ${grantee}; grant all on all tables in schema ${SCHEMA} to ${grantee}`,
    );
    await connected(server.urlOf(member, name), SCHEMA).prepare();
    expect(
      await sql(`select relowner::regrole::text as owner from pg_class where relnamespace = '${SCHEMA}'::regnamespace
        union select proowner::regrole::text from pg_proc where pronamespace = '${SCHEMA}'::regnamespace`),
    ).toEqual([{ owner: 'app' }]);
    await connected(server.urlOf(grantee, name), SCHEMA).prepare();
  });

  it('keeps a view that calls send without an input', async () => {
    const { sql, prepare } = await load(24);
    await sql(`create view mine as select send('t', 'x', '{"type": "ADD"}')`);
    await prepare();
    expect(await sql(`select *, send('t', 'x', '{"type": "ADD"}', 'key') as again from mine`)).toEqual([
      { send: expect.any(String), again: expect.any(String) },
    ]);
  });

  it.each(['kill', 'full disk'] as const)('is unchanged after a %s at any statement', async (fault) => {
    const { store, sql, readAll } = await load(18);
    const before = await readAll();
    let position = 0;
    for (; ; position += 1) {
      const options = { schema: SCHEMA, timeoutMs: 60_000, option: 'store', log: createLogger('silent') };
      const database = new Database({ ...options, store: failingPool(store, position, fault) });
      if (await database.prepare().catch(() => null)) break;
      expect(await readAll(), `statement ${position}`).toEqual(before);
    }
    expect(position).toBeGreaterThan(8);
    expect(await sql('select version from store')).toEqual([{ version: PREVIOUS_FORMAT }]);
  });

  it('is unchanged while a worker runs that is older than the previous release', async () => {
    const { sql, prepare, readAll } = await load(23);
    const join = () =>
      sql("select join_cluster('s', 'p', 'w1', '', '', '[]', 600000, null, 0, 23, 23) as answer");
    await join();
    const before = await readAll();
    await expect(prepare()).rejects.toMatchObject({
      message: expect.stringContaining('in use by w1 in format 23'),
      hint: expect.stringContaining('stop the whole cluster'),
    });
    expect(await readAll()).toEqual(before);

    // The worker was killed, or only paused.
    await sql('update sessions set expires_at = now()');
    await prepare();
    expect(await sql("select renew('s', 600000, 0, '[]', false, null)")).toEqual([{ renew: null }]);
    expect(await join()).toEqual([{ answer: 'the cluster has moved to a newer format' }]);
  });

  it.each([
    ['replaces functions that differ', `'actorum: functions of format ${FORMAT}, hash 1'`, false],
    ['keeps the functions of a later release', `'actorum: functions of format ${FORMAT + 1}, hash 1'`, true],
    ['is migrated only once', null, true],
  ])('%s', async (_title, label, isKept) => {
    const { sql, prepare } = await load(PREVIOUS_FORMAT);
    await prepare();
    await sql("create or replace function now_ms() returns bigint language sql as 'select 0::bigint'");
    if (label !== null) await sql(`comment on table store is ${label}`);
    await prepare();
    expect(await sql('select now_ms() = 0 as "isKept"')).toEqual([{ isKept }]);
  });
});
