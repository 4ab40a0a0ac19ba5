import pg from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { underLease } from '../../../../src/server/stores/postgres/database.ts';
import { hasPostgres, newSchema, type PostgresServer } from '../../../support/postgres.ts';
import { connected, PATIENT, startSynchronousPair, worker, write } from './workers.ts';

const STREAM = { headers: { accept: 'text/event-stream' } };
const WATCH = { method: 'POST', body: JSON.stringify({ actors: [{ type: 'register', id: 'a' }] }) };
/** Each kind of read. */
const READS: readonly (readonly [path: string, init?: RequestInit])[] = [
  ['/actors/register/a'],
  ['/actors/register/a', { headers: { 'actorum-index': '0' } }],
  ['/actors/register/missing'],
  ['/actors/register/a/history'],
  ['/actors/register/a?status=active'],
  ['/actors/register/a?since=0', STREAM],
  ['/actors', WATCH],
  ['/actors/register'],
  ['/actors/register?count=true'],
  ['/backup'],
  ['/members'],
];

it.runIf(hasPostgres)('reads nothing from an old primary once the promoted standby serves', async () => {
  const { primary, standby } = await startSynchronousPair();
  // A lease must wait for the standby even if the user's commits need not.
  await primary.sql('alter user app set synchronous_commit = off');
  // The lease must outlast a stall of the machine, but the test has to wait for its end.
  const old = await worker({ store: primary.url, leaseMs: 6000 });
  const askAll = () =>
    Promise.all(
      READS.map(async ([path, init]) => {
        const answer = await fetch(old.url + path, init);
        await answer.body?.cancel();
        return answer.status;
      }),
    );
  await old.send('register', 'a', write('old'));
  expect(await askAll()).toEqual(READS.map(([path]) => (path.endsWith('missing') ? 404 : 200)));
  await primary.sql('grant pg_read_all_stats to app');
  expect(await (await fetch(`${old.url}/status`)).json()).toMatchObject({
    database: { standbys: [{ mode: 'sync', lagBytes: expect.any(Number) }] },
  });
  const stream = await fetch(`${old.url}/actors/register/a`, STREAM);
  const wait = fetch(`${old.url}/actors/register/a?wait=1m`);

  await standby.promote();
  // PostgreSQL reports success for a commit whose wait for the standby is cancelled. That must renew no lease.
  const cancel = "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'";
  const cancelling = setInterval(() => primary.sql(cancel).catch(() => {}), 100);
  onTestFinished(() => clearInterval(cancelling));
  const next = await worker({ store: standby.url });
  await next.send('register', 'a', write('new'));

  expect(await askAll()).toEqual(READS.map(() => 503));
  expect((await wait).status).toBe(503);
  expect(await (await fetch(`${old.url}/status`)).json()).toMatchObject({
    workers: [],
    warnings: [expect.stringContaining('cannot serve')],
  });
  expect(await stream.text()).not.toContain('data:');

  // A pool may still have connections to the old primary when its worker has joined on the new one.
  const [{ session }] = await standby.sql('select session from actorum.sessions where ended_at is null');
  const readFrom = ({ url }: PostgresServer) =>
    underLease(connected(url, 'actorum').read, session)('select name from $schema.actor_rows');
  expect(await readFrom(standby)).toEqual([{ name: 'register/a' }]);
  await expect(readFrom(primary)).rejects.toThrow('no lease on that server');
});

it.runIf(hasPostgres)('reads nothing after a pause that is longer than its lease', async () => {
  const { store, storeSchema } = await newSchema();
  const leaseMs = 2400;
  let pauseMs = 0;
  // The process pauses within the request. So the read comes before the timer that notices the end of the lease.
  const authorize = () =>
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs) === 'timed-out';
  const node = await worker({ store, storeSchema, leaseMs, authorize });
  const read = async () => (await fetch(`${node.url}/actors/register/a`)).status;
  // The lock stands for a missing standby: no renewal ends, and reads still do.
  const blocker = new pg.Client(store);
  await blocker.connect();
  onTestFinished(() => blocker.end());
  // On a busy machine, the lease may have ended during the start. The last read would then fail without any pause.
  await expect.poll(read, PATIENT).toBe(404);
  await blocker.query(`begin; lock ${storeSchema}.sessions in share mode`);
  pauseMs = leaseMs + 50;
  expect(await read()).toBe(503);
});
