/** Each statement returned the settings of its transaction, which doubled the traffic of an idle worker. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { connected } from '../stores/postgres/workers.ts';

it.runIf(hasPostgres)('receives little more than the result of a statement', async () => {
  const { store, storeSchema } = await newSchema();
  const url = new URL(store);
  const address = { host: url.hostname, port: Number(url.port) };
  let bytes = 0;
  const proxy = createServer((client) => {
    const server = connect(address).on('data', ({ length }) => (bytes += length));
    for (const socket of [client, server]) socket.on('error', () => {});
    client.pipe(server).pipe(client);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  url.port = String((proxy.address() as { port: number }).port);
  const database = connected(url.href, storeSchema);
  await database.read('select 1 as n');
  const before = bytes;
  expect(await database.read('select 1 as n')).toEqual([{ n: 1 }]);
  expect(bytes - before).toBeLessThan(200);
});
