import { userInfo } from 'node:os';
import pg from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import { adminCommand } from '../../../../src/server/cli/admin.ts';
import { backupCommand } from '../../../../src/server/cli/backup.ts';
import { readServeOptions } from '../../../../src/server/cli/serve.ts';
import { parseUrl } from '../../../../src/server/stores/postgres/url.ts';
import { createAuthority } from '../../../support/certificates.ts';
import { soakOnly } from '../../../support/more.ts';
import { hasPostgres, newSchema, PostgresServer } from '../../../support/postgres.ts';
import { isInstalled } from '../../../support/programs.ts';
import { DatabaseProxy } from './proxy.ts';
import { ACTORS, captured, connected, PATIENT, range, worker, workers, write } from './workers.ts';

describe.skipIf(!hasPostgres)('operational failures', () => {
  it('a failure is reported in one line, with advice and without the password', async () => {
    const { server, store, storeSchema } = await newSchema();
    await server.sql(
      `create user ${storeSchema} password 'right'; create schema ${storeSchema}_own authorization ${storeSchema}`,
    );
    await server.sql(`create database ${storeSchema} encoding 'LATIN1' template template0`);
    await server.authenticate(`host all ${storeSchema} 127.0.0.1/32 scram-sha-256`);
    await (await worker({ store, storeSchema })).stop();
    await server.sql(`update ${storeSchema}.store set version = 99`);
    const as = (password: string) => server.urlOf(`${storeSchema}:${password}`);
    for (const [options, text] of [
      [{ store: as('s3cret') }, /password authentication failed.*check the user and the password/],
      [{ store: 'postgres://me:s3cret@host:port/shop' }, /store: it is not a URL/],
      [{ store: 'postgres://me:1/s3cret@host/shop' }, /store: it is not a URL/],
      [{ store: `${store}?sslmode=require` }, /does not support SSL.*sslmode=prefer/],
      [{ store: `${store}?sslmode=requre` }, /sslmode is "requre"; it takes disable, allow/],
      [{ store: `${as('s3cret')}?sslmode=prefer` }, /password authentication failed/],
      [{ store: `${as('s3cret')}?sslmode=allow` }, /password authentication failed/],
      [{ store: as('') }, /requires a password.*PGPASSWORD/],
      [{ store: 'postgres://me:s3cret@one,two/shop?port=1,2,3' }, /ports is 3, and that of hosts is 2/],
      [{ store: 'postgres://me:s3cret@one:1,two:x/shop' }, /store: it is not a URL/],
      [{ store: as('s3cret').replace('@', '@127.0.0.1:1,') }, /password authentication failed/],
      [{ store: `${store}?target_session_attrs=standby` }, /target_session_attrs.*read-write/],
      [{ store: server.urlOf('app', 'a%2Fb%26c') }, /"a\/b&c" does not exist/],
      [{ store: `${store}?dbname=other` }, /"other" does not exist/],
      [{ store: 'mysql://me:s3cret@host/shop' }, /store is not for PostgreSQL; it takes a URL/],
      [{ store: server.urlOf('app:s3cret', 'none') }, /"none" does not exist; create it/],
      [{ store: server.urlOf('app', storeSchema) }, /encoding is LATIN1/],
      [{ store: as('right'), storeSchema: 'more' }, /permission denied.*CREATE SCHEMA more AUTHORIZATION/],
      [{ store, storeSchema }, /a newer version of actorum \(format 99; .*run that version/],
      [{ store, dataDir: 'data' }, /dataDir is for the Raft store/],
      [{ leaseMs: 1000 }, /leaseMs is for PostgreSQL/],
    ] as const) {
      const { message } = await worker(options).then(
        () => expect.fail(`${text}`),
        (error: Error) => error,
      );
      expect(message).toMatch(text);
      expect(message).not.toMatch(/s3cret|\n/);
    }
    // A schema of its own is enough, and the PG variables fill in what the URL leaves out.
    for (const [name, value] of Object.entries({
      PGHOST: '127.0.0.1',
      PGPORT: `${server.port}`,
      PGUSER: storeSchema,
      PGPASSWORD: 'right',
    }))
      vi.stubEnv(name, value);
    onTestFinished(() => void vi.unstubAllEnvs());
    await worker({ store: 'postgres:///postgres', storeSchema: `${storeSchema}_own` });
  });

  it('a missing password leaves no connection open, so the process can exit', async () => {
    const { server, storeSchema } = await newSchema();
    await server.sql(`create user ${storeSchema} password 'right'`);
    await server.authenticate(`host all ${storeSchema} 127.0.0.1/32 scram-sha-256`);
    const connects = vi.spyOn(pg.Client.prototype, 'connect');
    onTestFinished(() => connects.mockRestore());
    await expect(worker({ store: server.urlOf(storeSchema) })).rejects.toThrow('requires a password');
    const clients = connects.mock.contexts as pg.Client[];
    expect(clients.map(({ connection }) => connection.stream.destroyed)).toEqual([true]);
  });

  it('other commands explain a failure, too, without the password', async () => {
    const { urls } = await workers();
    await expect(adminCommand(['members', '--via', `${urls[0]}`])).rejects.toThrow(
      'is a worker on PostgreSQL',
    );
    const url = 'postgres://me:s3"cret@host/shop?password=s3cret';
    for (const run of [
      () => backupCommand([url, 'backup.jsonl']),
      () => adminCommand(['members', '--via', url]),
      async () => readServeOptions([url], {}),
    ])
      await expect(run()).rejects.toThrow(/^(?!.*cret).*postgres:\/\/…/);
  });

  it("a URL without a user connects as the operating system's user", () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('PGUSER', undefined);
    expect(parseUrl('postgres://localhost/shop', 'store')[0]![0].user).toBe(userInfo().username);
  });

  it('an unusable HTTP port stops a worker before it takes partitions', async () => {
    const { server, store, storeSchema } = await newSchema();
    const { url } = await worker({ store, storeSchema });
    await expect(worker({ store, storeSchema, http: new URL(url).host })).rejects.toThrow('EADDRINUSE');
    expect(await server.sql(`select 1 from ${storeSchema}.sessions`)).toHaveLength(1);
  });

  it.runIf(isInstalled('openssl'))(
    'a TLS failure is explained, and the PG variables name the CA',
    async () => {
      const { cert, key, ca } = createAuthority()('database');
      const server = await PostgresServer.start();
      onTestFinished(() => server.end());
      server.write('server.crt', cert);
      server.write('server.key', key);
      /** Whether the connections use TLS, if several are opened at once. */
      const usesTls = async (user: string, mode: string) => {
        const database = connected(`${server.urlOf(user)}?sslmode=${mode}`, 'none');
        const text = 'select ssl from pg_stat_ssl where pid = pg_backend_pid()';
        const rows = await Promise.all(range(3).map(() => database.read<{ ssl: boolean }>(text)));
        return [...new Set(rows.flat().map(({ ssl }) => ssl))].join();
      };
      expect(await usesTls('app', 'prefer')).toBe('false');
      await server.sql('create user plain');
      await server.sql('alter system set ssl = on');
      await server.authenticate(
        'hostnossl all app 127.0.0.1/32 reject\nhostssl all plain 127.0.0.1/32 reject',
      );
      await expect.poll(() => server.sql('show ssl'), PATIENT).toEqual([{ ssl: 'on' }]);
      for (const [user, prefer, allow] of [
        ['admin', 'true', 'false'],
        ['app', 'true', 'true'],
        ['plain', 'false', 'false'],
      ] as const)
        expect([user, await usesTls(user, 'prefer'), await usesTls(user, 'allow')]).toEqual([
          user,
          prefer,
          allow,
        ]);
      await expect(usesTls('plain', 'require')).rejects.toThrow('rejects connection');
      await expect(worker({ store: server.url })).rejects.toThrow(/no encryption.*sslmode/);
      await expect(worker({ store: `${server.url}?sslmode=verify-full` })).rejects.toThrow(
        /sslrootcert=FILE/,
      );
      await expect(worker({ store: `${server.url}?sslrootcert=system` })).rejects.toThrow(/unable to verify/);
      await expect(worker({ store: `${server.url}?sslrootcert=system&sslmode=require` })).rejects.toThrow(
        /needs sslmode=verify-full/,
      );
      await (await worker({ store: `${server.url}?sslmode=require` })).stop();
      onTestFinished(() => void vi.unstubAllEnvs());
      // The URL asks for TLS in the way of JDBC, and the environment must not weaken that.
      for (const mode of ['disable', 'allow', 'prefer']) {
        vi.stubEnv('PGSSLMODE', mode);
        await expect(worker({ store: `${server.urlOf('plain')}?ssl=true` })).rejects.toThrow(
          /unable to verify/,
        );
      }
      vi.stubEnv('PGSSLROOTCERT', server.write('ca.crt', ca));
      await (await worker({ store: `${server.url}?sslmode=verify-full` })).send('register', 'a', write(1));
    },
  );

  it.each([
    ['version = 99', 'a newer version of actorum'],
    ["cluster = 'other'", 'was created again'],
  ])('a worker stops when its schema gets %s', async (change, text) => {
    const { ask, sql } = await workers(1, ACTORS, { logLevel: 'silent' });
    await sql(`update $schema.store set ${change}`);
    await expect
      .poll(() => ask('GET', '/health'), PATIENT)
      .toMatchObject({ status: 503, body: { text: expect.stringContaining(text) } });
    await expect
      .poll(() => sql('select from $schema.partitions where session is not null'), PATIENT)
      .toEqual([]);
  });

  it('a silent database fails the reads in flight, and the worker does not try its other old connections', async () => {
    const { server, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    onTestFinished(() => proxy.end());
    const node = await worker({ store: proxy.url, storeSchema, leaseMs: 1000 });
    const list = async () => {
      const answer = await fetch(`${node.url}/actors/register`);
      return `${answer.status} ${await answer.text()}`;
    };
    await Promise.all(range(6).map(list));
    proxy.silence();
    // Refuse new connections, too. A worker that has reconnected before the read would rightly serve it.
    proxy.target = 1;
    // The read does not wait for its own timeout. On a busy machine, the lease may end before the read begins.
    expect(await list()).toMatch(/^503 (?!.*within 30000 ms)/);
    proxy.target = server.port;
    await expect.poll(async () => (await fetch(`${node.url}/ready`)).status, PATIENT).toBe(200);
    expect((await Promise.all(range(6).map(list))).join()).not.toContain('within 30000 ms');
  });

  it('during an outage, a client gets a definite refusal that names the database', async () => {
    const { server, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    const node = await worker({ store: proxy.url, storeSchema, leaseMs: 1000 });
    const client = connect(node.url, { deadlineMs: 2000, timeoutMs: 30_000 });
    onTestFinished(() => client.close());
    proxy.end();
    await expect.poll(async () => (await fetch(`${node.url}/ready`)).status, PATIENT).toBe(503);
    // Without a deadline, a request waits for the database.
    const post = (headers: Record<string, string>) =>
      fetch(`${node.url}/actors/register/a`, { method: 'POST', headers, body: JSON.stringify(write(1)) });
    const patient = post({}).then(() => 'patient', String);
    const hasty = post({ 'actorum-timeout-ms': '60000' }).then((response) => response.json());
    expect(await Promise.race([patient, hasty])).toMatchObject({ code: 11, applied: false });
    await expect(client.actor('register', 'a').send(write(1))).rejects.toMatchObject({
      applied: false,
      message: expect.stringContaining('the database'),
    });
  });

  it('an exhausted pool does not keep a worker from stopping', async () => {
    const { store, storeSchema } = await newSchema();
    const pool = new pg.Pool({ connectionString: store, max: 1 });
    const node = await worker({ store: pool, storeSchema, leaseMs: 500 });
    const held = await pool.connect();
    const ready = async () => (await fetch(`${node.url}/ready`)).text();
    await expect
      .poll(ready, PATIENT)
      .toContain('no free connection')
      .finally(() => held.release());
    await node.stop();
    await pool.end();
  });

  it('running workers rejoin after each start of the server, and skip indexes only once', async () => {
    const { client, sql } = await workers(2, ACTORS, { logLevel: 'silent' });
    await sql("update $schema.store set server = 'an earlier one'");
    const live = 'select from $schema.sessions where ended_at is null and last_index between 1e12 and 1e14';
    await expect.poll(() => sql(live), PATIENT).toHaveLength(2);
    expect((await client.actor('register', 'a').send(write(1))).index).toBeGreaterThan(1e12);
    expect(await sql('select cardinality(skipped), floor from $schema.store')).toEqual([
      { cardinality: 1, floor: '0' },
    ]);
  });

  it('no index is used twice when the same copy is restored twice, soon after a restart', async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    /** Starts from the sessions up to an index, as on another server. */
    const writeAfter = async (kept: number) => {
      await server.sql(`set local search_path = ${storeSchema};
        delete from sessions where last_index > ${kept}; update store set server = 'earlier', skipped = '{}'`);
      const node = await worker({ store, storeSchema });
      const { index } = await node.send('register', String(Math.random()), write(1));
      await node.stop();
      return index;
    };
    const copied = await writeAfter(0);
    const lost = await writeAfter(copied);
    expect(await writeAfter(copied)).toBeGreaterThan(lost);
  });

  it('indexes stay exact when a server starts with its clock centuries ahead', async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    await server.sql(`set local search_path = ${storeSchema};
      create function clock_timestamp() returns timestamptz language sql as 'select now() + 300 * interval ''1 year''';
      alter function join_cluster set search_path = ${storeSchema}, pg_catalog;
      update store set server = 'earlier'`);
    const { index } = await (await worker({ store, storeSchema })).send('register', 'a', write(1));
    expect(index).toBeGreaterThan(2 ** 32);
    expect(index).toBeLessThan(1e14);
  });

  it('data loss is detected after all workers have restarted: by a new timeline, and by the index of a lost commit', async () => {
    const server = await PostgresServer.start();
    const log = captured();
    const first = await worker({ store: server.url });
    const kept = await first.send('register', 'a', write('kept'));
    const standby = await server.copy();
    onTestFinished(() => {
      for (const part of [server, standby]) part.end();
    });
    await standby.promote();
    const lost = await first.send('register', 'a', write('lost'));
    await first.stop();
    // Otherwise the promoted standby would wait for the end of the first worker's lease.
    await standby.sql('select actorum.end_leases(array(select session from actorum.sessions))');
    const next = await worker({ store: standby.url, logLevel: 'warn' });
    expect(log.join()).toContain('has a new timeline');
    const later = await next.send('register', 'a', { type: 'CAS', from: 'kept', value: 'later' });
    expect(later.index).toBeGreaterThan(lost.index);
    const resume = async ({ index }: { index: number }) => {
      const headers = { accept: 'text/event-stream' };
      const answer = await fetch(`${next.url}/actors/register/a?since=${index}`, { headers });
      await answer.body?.cancel();
      return [answer.status, log.filter((line) => line.includes('has gone back in time')).length];
    };
    expect([await resume(kept), await resume(later), await resume(lost), await resume(lost)]).toEqual([
      [200, 0],
      [200, 0],
      [410, 1],
      [410, 1],
    ]);
  });

  it.each([['--clean', ''], ...soakOnly(['--data-only', 'truncate'], ['--data-only', 'delete from'])])(
    'a new worker detects pg_restore %s %s',
    async (option, emptying) => {
      const { server, store, storeSchema } = await newSchema();
      const log = captured();
      const start = () => worker({ store, storeSchema, logLevel: 'warn' });
      const warnings = () => log.filter((line) => line.includes('has a copy of its tables')).length;
      const first = await start();
      const kept = await first.send('register', 'a', write('kept'));
      const restore = await server.dump(storeSchema);
      const lost = await first.send('register', 'a', write('lost'));
      await first.stop();
      const tables = await server.sql('select tablename from pg_tables where schemaname = $1', [storeSchema]);
      const all = (command: string) =>
        tables.map(({ tablename }) => `${command} ${storeSchema}.${tablename}`);
      // Neither maintenance nor a restart of the workers is a restore.
      for (const statement of all('vacuum (full, freeze)')) await server.sql(statement);
      await (await start()).stop();
      expect(warnings()).toBe(0);
      if (emptying !== '') await server.sql(all(emptying).join(';'));
      await restore(option);
      const next = await start();
      const later = await next.send('register', 'a', { type: 'CAS', from: 'kept', value: 'later' });
      expect([warnings(), later.index > lost.index]).toEqual([1, true]);
      // The index of a stream does not show whether its client has seen a lost step.
      const headers = { accept: 'text/event-stream' };
      const stream = await fetch(`${next.url}/actors/register/a?since=${kept.index}`, { headers });
      await stream.body?.cancel();
      expect(stream.status).toBe(410);
    },
  );

  it('a running worker without a commit of its own detects that a dump is restored', async () => {
    const { server, store, storeSchema } = await newSchema();
    const log = captured();
    const first = await worker({ store, storeSchema });
    const restore = await server.dump(storeSchema);
    const lost = await first.send('register', 'a', write('lost'));
    await first.stop();
    const next = await worker({ store, storeSchema, logLevel: 'warn' });
    // The worker must not join while only some tables are loaded.
    const empty = (...tables: string[]) => tables.map((one) => `delete from ${storeSchema}.${one}`).join(';');
    await server.sql(empty('store'));
    await expect
      .poll(async () => (await fetch(`${next.url}/ready`)).text(), PATIENT)
      .toContain('restoring a backup');
    const tables = await server.sql('select tablename from pg_tables where schemaname = $1', [storeSchema]);
    await server.sql(empty(...tables.map(({ tablename }) => tablename)));
    await restore('--data-only');
    await expect.poll(() => log.join(), PATIENT).toContain('has a copy of its tables');
    expect((await next.send('register', 'a', write('later'))).index).toBeGreaterThan(lost.index);
  });

  it('an outage causes 503, and a database that has reverted to an earlier state is detected', async () => {
    const server = await PostgresServer.start('synchronous_commit=off');
    const proxy = await DatabaseProxy.start(server.port);
    const log = captured();
    const node = await worker({ store: proxy.url, logLevel: 'warn', leaseMs: 2000 });
    expect(await connected(server.url, 'actorum').query('show synchronous_commit')).toEqual([
      { synchronous_commit: 'on' },
    ]);
    const read = () => fetch(`${node.url}/actors/register/a`);
    await node.send('register', 'a', write('kept'));
    const earlier = await server.copy(false);
    onTestFinished(() => {
      for (const part of [proxy, server, earlier]) part.end();
    });
    const { index } = await node.send('register', 'a', write('durable'));
    await server.crash();
    await expect.poll(async () => (await fetch(`${node.url}/ready`)).status, PATIENT).toBe(503);
    expect((await read()).status).toBe(503);
    // While its lease lasts, the worker tries to commit, and cannot know whether that has worked.
    await expect.poll(() => log.join(), PATIENT).toContain('has lost its');
    await expect(node.send('register', 'a', write('refused'))).rejects.toMatchObject({
      status: 503,
      applied: false,
    });
    await server.run();
    await expect
      .poll(async () => (await read()).json(), PATIENT)
      .toMatchObject({ context: { value: 'durable' } });
    const { index: latest } = await node.send('register', 'b', write(1), { idempotencyKey: 'k' });
    expect(log.join()).not.toContain('back in time');

    // The session that meets the loss has no commit of its own.
    const live = () => server.sql('select from actorum.sessions where ended_at is null');
    await server.sql('select actorum.end_sessions(array(select session from actorum.sessions))');
    await expect.poll(live, PATIENT).toHaveLength(1);
    const open = await fetch(`${node.url}/actors/register/a`, { headers: { accept: 'text/event-stream' } });
    proxy.target = earlier.port;
    await server.crash();
    await expect.poll(() => log.join(), PATIENT).toContain('has gone back in time');
    // The worker does not continue from its cache, and uses no index twice.
    const after = await node.send('register', 'a', { type: 'CAS', from: 'kept', value: 'later' });
    expect(after.index).toBeGreaterThan(latest);
    const stream = await fetch(`${node.url}/actors/register/a?since=${index}`, {
      headers: { accept: 'text/event-stream' },
    });
    expect(stream.status).toBe(410);
    // A stream that was open ends, and does not continue as if nothing was lost.
    for await (const chunk of open.body ?? []) expect(Buffer.from(chunk).toString()).not.toContain('later');
  });
});
