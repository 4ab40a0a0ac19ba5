/** A worker relied on settings of the server. With some of them, it acknowledged a step that no standby had. */
import { expect, it, onTestFinished } from 'vitest';
import { hasPostgres, PostgresServer } from '../../support/postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { connected, PATIENT, worker, write } from '../stores/postgres/workers.ts';

ignoreStalls();

it.runIf(hasPostgres)(
  'keeps values and waits for the standby, whatever the settings of the role',
  async () => {
    const server = await PostgresServer.start();
    onTestFinished(() => server.end());
    const settings = {
      client_min_messages: 'error',
      synchronous_commit: 'local',
      extra_float_digits: -10,
      standard_conforming_strings: 'off',
      array_nulls: 'off',
    };
    for (const [name, value] of Object.entries(settings))
      await server.sql(`alter user app set ${name} = ${value}`);
    const node = await worker({ store: server.url });
    const value = 'a \\ and a \0';
    await node.send('register', 'a\\b', write(value));
    expect(await (await fetch(`${node.url}/actors/register/a%5Cb`)).json()).toMatchObject({
      context: { value },
    });
    await node.stop();
    const database = connected(server.url, 'actorum');
    expect(
      await database.read('select $1::float8 as ms, ($2::text[])[1] as none', [1767225600123, [null]]),
    ).toEqual([{ ms: 1767225600123, none: null }]);

    await server.sql("alter system set synchronous_standby_names = 'away'");
    await server.sql('select pg_reload_conf()');
    const cancel = "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'";
    const cancelling = setInterval(() => server.sql(cancel).catch(() => {}), 20);
    onTestFinished(() => clearInterval(cancelling));
    const update = 'update $schema.store set secret = secret';
    const commits = [
      () => database.read(update),
      () => database.transaction('read committed', PATIENT.timeout, (query) => query(update)),
    ];
    // The new setting takes a moment to reach all of the server's processes.
    for (const commit of commits)
      await expect
        .poll(() => commit().catch(String), PATIENT)
        .toMatch(/canceling wait for synchronous replication/);
  },
);
