import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import { DatabaseAway } from '../../../../src/server/stores/postgres/database.ts';
import { parseUrl } from '../../../../src/server/stores/postgres/url.ts';
import { hasPostgres, PostgresServer } from '../../../support/postgres.ts';
import { captured, connected, PATIENT, startSynchronousPair, worker, write } from './workers.ts';

const urlOf = (...servers: readonly { port: number }[]) =>
  `postgres://app@${servers.map(({ port }) => `127.0.0.1:${port}`)}/postgres`;

it.each([
  ['postgres://me:a,b@one:1,two,[::1]:3/shop', {}, 'one:1 two:5432 ::1:3'],
  ['postgres://one,two/shop?port=7&target_session_attrs=read-write', {}, 'one:7 two:7'],
  ['postgres:///shop?host=/run/postgresql,two&port=1,2', {}, '/run/postgresql:1 two:2'],
  ['postgres:///shop', { PGHOST: 'one,two', PGPORT: '1,2' }, 'one:1 two:2'],
  ['postgres://one:1,two:2/shop', { PGHOST: 'other', PGPORT: '9' }, 'one:1 two:2'],
])('reads the hosts of %s with %o as libpq does', (url, variables, addresses) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [name, value] of Object.entries({ PGHOST: '', PGPORT: '', ...variables }))
    vi.stubEnv(name, value);
  const configs = parseUrl(url, 'store').map(([config]) => config);
  expect(configs.map(({ host, port }) => `${host}:${port}`).join(' ')).toBe(addresses);
  expect(new Set(configs.map(({ database }) => database))).toEqual(new Set(['shop']));
});

it.each(['1,x', '1,65536'])('refuses the ports %s', (ports) => {
  expect(() => parseUrl(`postgres://one,two/shop?port=${ports}`, 'store')).toThrow(
    'not a number up to 65535',
  );
});

it.runIf(hasPostgres)(
  'a worker follows a failover, and the former primary acknowledges nothing',
  async () => {
    const { primary, standby } = await startSynchronousPair();
    const withoutPrimary = connected(urlOf({ port: 1 }, standby), 'actorum').prepare();
    await expect(withoutPrimary).rejects.toThrow(DatabaseAway);
    await expect(withoutPrimary).rejects.toThrow(/no host is the primary.*ECONNREFUSED.*it is read-only/);

    // The former primary keeps running, and precedes the new one in the list.
    const log = captured();
    const store = urlOf({ port: 1 }, primary, standby);
    const node = await worker({ store, leaseMs: 1000, logLevel: 'warn' });
    const client = connect(node.url, { deadlineMs: 100_000 });
    onTestFinished(() => client.close());
    const listSteps = (server: PostgresServer) =>
      server.sql(
        "select event ->> 'value' as value from actorum.history where event ? 'value' order by index",
      );
    await client.actor('register', 'a').send(write('before'));
    expect(log.filter((line) => line.includes('cannot use the host'))).toEqual([
      expect.stringMatching(/"127.0.0.1:1".*ECONNREFUSED/),
    ]);
    await standby.promote();
    await client.actor('register', 'a').send(write('after'));
    expect(await listSteps(standby)).toEqual([{ value: 'before' }, { value: 'after' }]);

    // Now the former primary would commit alone. Neither a new connection nor a lack of alternatives leads back to it.
    await primary.sql('alter system reset synchronous_standby_names');
    await primary.sql('select pg_reload_conf()');
    const database = connected(urlOf(primary, standby), 'actorum');
    const readPort = () => database.read('select inet_server_port() as port');
    expect(await readPort()).toEqual([{ port: standby.port }]);
    await standby.crash();
    const lost = client.actor('register', 'a').send(write('lost'), { deadlineMs: 2500 });
    await expect(lost).rejects.toMatchObject({ isTransient: true });
    await expect(readPort()).rejects.toThrow();
    expect(await listSteps(primary)).not.toContainEqual({ value: 'lost' });
  },
);

it.runIf(hasPostgres)('a worker leaves a former primary on which no statement fails', async () => {
  const primary = await PostgresServer.start();
  onTestFinished(() => primary.end());
  const standby = await primary.copy();
  onTestFinished(() => standby.end());
  // A host that never responds must not delay the change: this lease is also the timeout of a probe.
  const silent = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const store = urlOf(silent.address() as AddressInfo, primary, standby);
  const node = await worker({ store, leaseMs: 10 * PATIENT.timeout });
  const sockets: Socket[] = [];
  silent.removeAllListeners('connection').on('connection', (socket) => sockets.push(socket));
  onTestFinished(() => {
    silent.close();
    for (const socket of sockets) socket.destroy();
  });
  const countSteps = async (server: PostgresServer, value: string) =>
    (await server.sql("select from actorum.history where event ->> 'value' = $1", [value])).length;
  await node.send('register', 'a', write('before'));
  await expect.poll(() => countSteps(standby, 'before').catch(() => 0), PATIENT).toBe(1);

  await standby.promote();
  await expect.poll(() => standby.sql('select from actorum.sessions'), PATIENT).toHaveLength(2);
  await node.send('register', 'a', write('after'));
  expect([await countSteps(primary, 'after'), await countSteps(standby, 'after')]).toEqual([0, 1]);

  // Without timelines, a failed statement must not lead back to the host that comes first in the list.
  for (const server of [primary, standby])
    await server.sql('revoke execute on function pg_control_system from public');
  await primary.sql('alter user app connection limit 0');
  const database = connected(urlOf(primary, standby), 'actorum');
  const readPort = () => database.read('select inet_server_port() as port');
  expect(await readPort()).toEqual([{ port: standby.port }]);
  await primary.sql('alter user app connection limit -1');
  for (let round = 0; round < 10; round += 1) {
    await expect(database.read('select 1 / 0')).rejects.toThrow('division by zero');
    expect(await readPort()).toEqual([{ port: standby.port }]);
  }
});
