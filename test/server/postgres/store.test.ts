import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect as connectTcp } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import pg from 'pg';
import { firstValueFrom, from, Subject, take, toArray } from 'rxjs';
import * as v from 'valibot';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type AnyEventObject, assign, createMachine, fromCallback, sendParent, sendTo } from 'xstate';
import { ERROR } from '../../../machines/operations.ts';
import { ActorTypes } from '../../../src/actors/actor-types.ts';
import { Outbox } from '../../../src/actors/outbox.ts';
import { Owner } from '../../../src/actors/owner.ts';
import { duringDeploy } from '../../../src/actors/reads.ts';
import { backupCommand, restoreCommand } from '../../../src/cli/backup.ts';
import { connect } from '../../../src/client/index.ts';
import { createLogger } from '../../../src/host/log.ts';
import { type EmbeddedNode, type NodeOptions, startNode } from '../../../src/server/index.ts';
import { backupStore } from '../../../src/server/postgres/backup.ts';
import { Database } from '../../../src/server/postgres/database.ts';
import { RollingDeploy } from '../../../src/server/postgres/deploy.ts';
import { Router } from '../../../src/server/postgres/router.ts';
import { fromText, partitionOf, toText } from '../../../src/server/postgres/rows.ts';
import { SEPARATOR } from '../../../src/server/postgres/schema.ts';
import { PostgresStore } from '../../../src/server/postgres/store.ts';
import { configsOf } from '../../../src/server/postgres/url.ts';
import type { WorkerEvent } from '../../../src/server/postgres/worker.ts';
import { createAuthority } from '../../support/certificates.ts';
import { SOAK } from '../../support/more.ts';
import {
  hasPgBouncer,
  hasPostgres,
  newSchema,
  PostgresServer,
  startPgBouncer,
  sweep,
} from '../../support/postgres.ts';
import { ownNodes } from '../own-nodes.ts';
import { alarm, listener, register } from './machines.ts';
import { DatabaseProxy } from './proxy.ts';

const PATIENT = { timeout: 60_000, interval: 20 };
const ACTORS = { register, alarm, listener };
const range = (count: number) => Array.from({ length: count }, (_, place) => place);
const write = (value: unknown) => ({ type: 'WRITE', value });

/** Workers on a new schema of the shared server. */
async function workers(count = 1, actors: NodeOptions['actors'] = ACTORS, more: NodeOptions = {}) {
  const { server, store, storeSchema } = await newSchema();
  const nodes = await ownNodes(actors, count, { store, storeSchema, ...more });
  const shares = async () =>
    (await nodes.ask('GET', '/members')).body.workers.map((one: { partitions: number }) =>
      Math.round(256 / one.partitions),
    );
  await expect.poll(shares, PATIENT).toEqual(range(count).map(() => count));
  const sql = (text: string) => server.sql(text.replaceAll('$schema', storeSchema));
  return { ...nodes, server, store, storeSchema, sql };
}

/** One more worker, until the end of the test. */
async function worker(options: NodeOptions): Promise<EmbeddedNode> {
  const node = await startNode({
    http: '127.0.0.1:0',
    actors: ACTORS,
    logLevel: 'silent',
    leaseMs: 20_000,
    ...options,
  });
  onTestFinished(() => node.stop());
  return node;
}

function connected(store: string, schema: string): Database {
  const database = new Database({
    store,
    schema,
    timeoutMs: 3000,
    option: 'store',
    log: createLogger('silent'),
  });
  onTestFinished(() => database.close());
  return database;
}

/** What the process writes to a stream, until the end of the test. */
function captured(stream = process.stderr): string[] {
  const lines: string[] = [];
  const spy = vi.spyOn(stream, 'write').mockImplementation((line) => lines.push(String(line)) > 0);
  onTestFinished(() => spy.mockRestore());
  return lines;
}

it('keeps the partitions of names, which databases have stored', () => {
  expect(['order/o-17', 'a/', 'counter/😀'].map(partitionOf)).toEqual([104, 106, 118]);
});

it('escapes any text for PostgreSQL, and keeps the order of well-formed ones', () => {
  const units = fc.constantFrom(
    '\0',
    '\x01',
    '\x02',
    '0',
    '1',
    ',',
    'd800',
    '\ud800',
    '\udc00',
    'é',
    '\uffff',
  );
  const texts = fc.string({ unit: units });
  const order = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
  const isWellFormed = (text: string) => Buffer.from(text).toString() === text;
  fc.assert(
    fc.property(texts, texts, (a, b) => {
      expect([fromText(toText(a)), isWellFormed(toText(a)), toText(a).includes('\0')]).toEqual([
        a,
        true,
        false,
      ]);
      expect([a, '', b].map(toText).join(SEPARATOR).split(SEPARATOR).map(fromText)).toEqual([a, '', b]);
      if (isWellFormed(a) && isWellFormed(b)) expect(order(toText(a), toText(b))).toBe(order(a, b));
    }),
  );
});

it.each([
  [1, ERROR.temporarilyUnavailable],
  [2, ERROR.timeout],
])('gives the refusal of an older owner for one of %i copies the code %i', async (copies, code) => {
  const events = new Subject<WorkerEvent>();
  const peers = () => ['a', 'b'].map((id) => ({ id, isConnected: true }));
  const transport = { send() {}, keep() {}, peers };
  const router = new Router('own', { events, owner: null } as never, null as never, transport as never);
  onTestFinished(() => router.close());
  const answer = router.request({ type: 'create', actor: 'new', id: '1' });
  for (const session of ['a', 'b'].slice(0, copies)) {
    const topology = { sessions: [{ session, process: session }], owners: Array(256).fill(session) };
    events.next({ type: 'topology', topology: topology as never });
  }
  const text = JSON.stringify({ type: 'answer', number: 1, outcome: duringDeploy('no machine'), index: 1 });
  router.receive([{ text, bytes: text.length }], 'a');
  expect((await answer).outcome).toMatchObject({ code });
});

describe.skipIf(!hasPostgres)('a worker', () => {
  it('stores what PostgreSQL cannot hold as it is, in one batch with others, and its views stay readable', async () => {
    const { store, storeSchema, sql } = await workers();
    const odd = createMachine({
      id: 'a/b%\0',
      version: '\0',
      initial: 'x\0'.repeat(3000),
      states: { ['x\0'.repeat(3000)]: {} },
    });
    const node = await worker({
      store,
      storeSchema: `${storeSchema}_b`,
      actors: { ...ACTORS, [odd.id]: odd },
    });
    const ids = [
      '\0',
      '\x01'.repeat(1024),
      '\ud800',
      '\udc00',
      '\ufffd',
      "'; --",
      '{"a",NULL}',
      '\\u0000',
      SEPARATOR,
    ];
    const held = (id: string) => ({ [id]: id, big: 1e308, when: new Date(0) });
    const sendAll = () =>
      Promise.all(
        ids.map((id) => node.send('register', id, write(held(id)), { idempotencyKey: id.slice(0, 255) })),
      );
    const [first] = await Promise.all([
      sendAll(),
      node.create(odd.id, '\x01'.repeat(1024)),
      node.send('alarm', 'a', { type: 'ARM', number: 1, ms: 1e300 }),
    ]);
    await node.stop();
    const next = await worker({ store, storeSchema: `${storeSchema}_b` });
    for (const [place, id] of ids.entries()) {
      expect(await next.send('register', id, write(held(id)), { idempotencyKey: id.slice(0, 255) })).toEqual(
        first[place],
      );
      await expect(next.create('register', id)).rejects.toMatchObject({ status: 409 });
    }
    const rows = await sql('select type, id, context, next_timer from $schema_b.actors');
    expect(rows.filter(({ context }) => context !== null)).toHaveLength(ids.length + 2);
    expect(rows.find(({ id }) => id === '\\u0000')?.context.value['\\u0000']).toBe('\\u0000');
    expect(await sql('select from $schema_b.history where event is not null')).toHaveLength(ids.length + 2);
  });

  it('commits half of many waiting steps, so that the database works while it runs the others', async () => {
    const { ask } = await workers();
    const body = JSON.stringify(write(1));
    const calls = range(42).map((id) => ({ method: 'POST', path: `/actors/register/${id}`, body }));
    const commit = vi.spyOn(PostgresStore.prototype, 'commit');
    const work = vi.spyOn(Owner.prototype, 'work');
    onTestFinished(() => {
      commit.mockRestore();
      work.mockRestore();
    });
    // A slow batch ends early, too.
    await vi.waitFor(async () => {
      commit.mockClear();
      const answers: { status: number }[] = (await ask('POST', '/batch', calls)).body;
      expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
      expect(commit.mock.calls.map(([changes]) => changes.length)).toEqual([21, 21]);
    }, PATIENT);
    expect(work).toHaveBeenCalledWith(21);
  });

  it('shows actors and their histories to SQL', async () => {
    const { client, sql } = await workers();
    const { index } = await client.actor('register', 'a/b').send(write({ total: 5 }));
    expect(await sql("select * from $schema.actors where (context -> 'value' ->> 'total')::int > 3")).toEqual(
      [
        {
          type: 'register',
          id: 'a/b',
          state: {},
          status: 'active',
          context: { value: { total: 5 } },
          output: null,
          version: null,
          since: expect.any(Date),
          next_timer: null,
          index: `${index}`,
        },
      ],
    );
    expect(await sql('select id, cause, event, time from $schema.history')).toEqual([
      { id: 'a/b', cause: 'send', event: write({ total: 5 }), time: expect.any(Date) },
    ]);
  });

  it('keeps its tables from growing', async () => {
    const short = register.provide({});
    const { client, ask, sql, storeSchema } = await workers(1, {
      short: createMachine({ ...(short.config as object), meta: { history: 4 } }),
    });
    for (const value of range(30)) await client.actor('short', 'a').send(write(value));
    await ask('POST', '/actors/short/gone', write(1), { 'idempotency-key': 'k' });
    await ask('DELETE', '/actors/short/gone');
    const sizes = async () =>
      (
        await sql(
          'select (select count(*) from $schema.steps)::int as steps, (select count(*) from $schema.requests)::int as requests',
        )
      )[0];
    await sweep(storeSchema);
    // The latest record of the client, its floor, and the record of the key.
    await expect.poll(sizes, PATIENT).toEqual({ steps: 4, requests: 3 });
    await sql("update $schema.requests set time = time - interval '61 minutes'");
    await expect.poll(sizes, PATIENT).toEqual({ steps: 4, requests: 0 });
  });

  it('deletes the counts of shards that cancel out, but none beside a commit that is under way', async () => {
    const { sql, store, storeSchema } = await workers();
    const rows =
      "('a', 1, 2), ('a', 2, -2), ('b', 1, 2), ('b', 2, -1), ('b', 3, 0), ('c', 1, 2), ('c', 2, -2)";
    const committer = new pg.Client(store);
    await committer.connect();
    onTestFinished(() => committer.end());
    await committer.query(`set search_path = ${storeSchema}; select pg_advisory_lock('garbage'::regclass::oid::bigint);
      insert into summaries select 't/', *, '', '', '' from (values ${rows}) v`);
    await committer.query(`begin; update summaries set count = 3 where summary = 'c' and shard = 1;
      select pg_advisory_unlock_all()`);
    const left = async () =>
      (await sql('select summary || shard as name from $schema.summaries order by 1')).map(
        ({ name }) => name,
      );
    await expect.poll(left, PATIENT).toEqual(['b1', 'b2', 'c1', 'c2']);
  });

  it('does not apply a numbered request again after its client has declared it answered', async () => {
    const { ask, sql } = await workers();
    const send = (number: number) =>
      ask(
        'POST',
        '/actors/listener/a',
        { type: 'HEAR', number },
        { 'idempotency-key': `c-${number}`, 'idempotency-floor': `${number}` },
      );
    await send(1);
    await send(2);
    await expect.poll(() => sql('select from $schema.requests where number = 1'), PATIENT).toEqual([]);
    expect([(await send(1)).status, (await send(2)).body.context.heard]).toEqual([504, [1, 2]]);
  });

  it('reads the record of an idempotency key only if there may be one, and applies no request twice', async () => {
    const { store, storeSchema } = await newSchema();
    const rows = vi.spyOn(Database.prototype, 'rows');
    onTestFinished(() => rows.mockRestore());
    let node = await worker({ store, storeSchema });
    /** The index of the answer, and whether the worker has looked for a record. */
    const send = async (id: string, idempotencyKey: string) => {
      rows.mockClear();
      const { index } = await node.send('register', id, write(1), { idempotencyKey });
      return [index, rows.mock.calls.some(([name]) => name === 'load_requests')] as const;
    };
    const cases = [
      ['a', 'short'],
      ['b', 'long'.repeat(60)],
      ['deleted', 'short'],
      ['busy', 'short'],
    ] as const;
    const firsts = [];
    for (const [id, key] of cases) {
      await node.create('register', id);
      firsts.push(await send(id, key));
    }
    expect(firsts.map(([, hasRead]) => hasRead)).toEqual([false, true, false, false]);
    await fetch(`${node.url}/actors/register/deleted`, { method: 'DELETE' });
    await Promise.all(range(300).map((key) => send('busy', `${key}`)));
    expect([(await send('a', 'new'))[1], (await send('busy', 'new'))[1]]).toEqual([false, true]);
    for (const _ of ['by the same worker', 'by the next one']) {
      for (const [place, [id, key]] of cases.entries()) {
        // This loads the actor, so the repetition meets what the worker knows about it.
        await node.send('register', id, write(2));
        expect([id, await send(id, key)]).toEqual([id, [firsts[place]?.[0], true]]);
      }
      await fetch(`${node.url}/actors/register/deleted`, { method: 'DELETE' });
      await node.stop();
      node = await worker({ store, storeSchema });
    }
  });

  it('applies no request whose key and id have the same record as those of another one', async () => {
    const { store, storeSchema } = await newSchema();
    const node = await worker({ store, storeSchema });
    const send = (id: string, idempotencyKey: string) =>
      node.send('register', id, write(1), { idempotencyKey });
    for (const id of ['a', 'a\nb']) await node.create('register', id);
    await send('a\nb', 'c');
    await expect(send('a', 'b\nc')).rejects.toThrow('an earlier, different request');
    await send('a', 'b\nd');
    await expect(send('a\nb', 'd')).rejects.toThrow('an earlier, different request');
  });

  it('shows half of a surrogate pair in the views of a database with the encoding SQL_ASCII', async () => {
    const { server } = await newSchema();
    await server.sql("create database ascii owner app encoding 'SQL_ASCII' template template0");
    const store = server.urlOf('app', 'ascii');
    await (await worker({ store })).send('register', 'a', write('\ud800'));
    expect(
      await connected(store, 'actorum').query("select context ->> 'value' as value from $schema.actors"),
    ).toEqual([{ value: '\ufffd' }]);
  });

  it('says that keys belong to the Raft store, and has metrics', async () => {
    const { ask, urls, client } = await workers();
    await expect(client.get('a')).rejects.toMatchObject({
      status: 400,
      message: expect.stringContaining('feature of the Raft store'),
    });
    await ask('POST', '/actors/register/a', write(1));
    const text = await (await fetch(`${urls[0]}/metrics`)).text();
    for (const line of [
      'actors{type="register",status="active"} 1',
      'worker_partitions 256',
      'database_commit_duration_seconds_count 1',
    ])
      expect(text).toContain(`actorum_${line}\n`);
    const documented = readFileSync('docs/postgres.md', 'utf8');
    expect(
      text.match(/(?<=# TYPE )actorum_(worker|database)\w+/g)?.filter((name) => !documented.includes(name)),
    ).toEqual([]);
  });

  it('uses the pool of the application with its own parsers and isolation level, and leaves it open', async () => {
    const { store, storeSchema } = await newSchema();
    const types = { getTypeParser: () => () => 'mine' };
    const pool = new pg.Pool({
      connectionString: store,
      max: 2,
      types,
      options: '-c default_transaction_isolation=serializable',
    });
    onTestFinished(() => pool.end());
    const node = await worker({ store: pool, storeSchema });
    const answers = await Promise.all(
      range(50).map((number) => node.send('listener', 'a', { type: 'HEAR', number })),
    );
    expect(answers.at(-1)?.context).toEqual({ heard: range(50) });
    await node.stop();
    expect((await pool.query('select 1 as one')).rows).toEqual([{ one: 'mine' }]);
  });

  it('repeats a commit whose connection breaks, and applies it once', async () => {
    const { server, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    const node = await worker({ store: proxy.url, storeSchema });
    const harms = ['cut', 'cut', 'pass', 'drop', 'pass'] as const;
    let commits = 0;
    proxy.onCommit = () => harms[commits++] ?? 'pass';
    for (const number of range(3)) await node.send('listener', 'a', { type: 'HEAR', number });
    expect(await server.sql(`select context from ${storeSchema}.history`)).toEqual(
      [[0], [0, 1], [0, 1, 2]].map((heard) => ({ context: { heard } })),
    );
    await node.stop();
    proxy.end();
  });

  it.runIf(SOAK)(
    'takes over large actors and their large events in parts, so no statement outlasts its lease',
    async () => {
      const big = createMachine({
        context: { text: 'x'.repeat(1_500_000) },
        on: {
          TELL: {
            actions: sendTo(
              ({ system }) => system.get('register/a'),
              ({ context }) => write(context.text),
            ),
          },
        },
      });
      const { client, sql, restart, ask, store, storeSchema } = await workers(1, { big, register });
      const ids = range(4).map(String);
      await client.actor('register', 'a').create();
      await client.actor('register', 'a').pause();
      for (const id of ids) await client.actor('big', id).send({ type: 'TELL' });
      expect([
        (
          await sql(
            'select from $schema.load_actors(array(select name from $schema.actor_rows where name like $$big/%$$))',
          )
        ).length,
        (
          await sql(
            `select from $schema.fetch_messages('{${partitionOf('register/a')}}', '{9}', '{}', '{}', (select joins from $schema.store), 9)`,
          )
        ).length,
      ]).toEqual([3, 3]);
      const names = "'{big/0,big/1,big/2,big/3}', '{0,0,0,0}'";
      for (const name of ['next_steps', 'read_actors'])
        expect(await sql(`select from $schema.${name}(${names})`)).toHaveLength(3);
      const streamed = ids.map((id) => firstValueFrom(from(client.actor('big', id, { since: 0 }))));
      const read = ids.map((id) => client.actor('big', id).getSnapshot());
      for (const snapshot of await Promise.all([...streamed, ...read]))
        expect(snapshot?.context.text).toHaveLength(1_500_000);
      const database = connected(store, storeSchema);
      const lengths: number[] = [];
      await backupStore(database, '').backup(async (_header, pages) => {
        for await (const page of pages) lengths.push(page.join().length);
      });
      expect([lengths.reduce((a, b) => a + b) > 12 * 1_500_000, Math.max(...lengths) < 4_000_000]).toEqual([
        true,
        true,
      ]);
      await restart();
      const created = await Promise.allSettled(ids.map((id) => client.actor('big', id).create()));
      expect(created).toMatchObject(ids.map(() => ({ reason: { status: 409 } })));
      await ask('POST', '/actors/register/a/resume', {});
      await expect.poll(() => sql('select from $schema.outbox'), PATIENT).toEqual([]);
    },
  );

  it('reads the exact times of timers from a server that rounds its numbers', async () => {
    const { client, store, storeSchema } = await workers();
    await client.actor('alarm', 'a').send({ type: 'ARM', number: 1, ms: 1e6 + 2 / 3 });
    const { timers = [] } = (await client.actor('alarm', 'a').getSnapshot()) ?? {};
    const database = connected(`${store}?options=-c%20extra_float_digits%3D0`, storeSchema);
    // The search for timers goes on after this time. A rounded one would skip others.
    const rows = [
      ...(await database.rows('due_timers', [range(256), 0, '', 0, 1])),
      ...(await database.rows('load_actors', [['alarm/a']])),
    ];
    expect(rows).toMatchObject(range(2).map(() => ({ due_ms: timers[0]?.due })));
  });

  it('asks the database once for many requests with unknown types', async () => {
    const { ask } = await workers();
    const calls = vi.spyOn(Database.prototype, 'rows');
    onTestFinished(() => calls.mockRestore());
    await ask(
      'POST',
      '/batch',
      range(100).map((type) => ({ method: 'DELETE', path: `/actors/${type}/a` })),
    );
    expect(calls.mock.calls.filter(([name]) => name === 'topology')).toHaveLength(1);
  });

  it('serves reads while backups wait for their clients', async () => {
    const { store, storeSchema } = await newSchema();
    const database = connected(store, storeSchema);
    const begun = range(8).map(
      () =>
        new Promise((resolve, reject) =>
          database
            .transaction('read committed', 60_000, () => new Promise(() => resolve(null)))
            .catch(reject),
        ),
    );
    await Promise.all(begun);
    expect(await database.read('select 1 as one')).toEqual([{ one: 1 }]);
  });

  it('leaves no statements behind that wait for a lock', async () => {
    const { store, storeSchema, sql } = await workers();
    const locker = new pg.Client(store);
    await locker.connect();
    onTestFinished(() => locker.end());
    await locker.query(`begin; lock table ${storeSchema}.actor_rows`);
    await expect(sql("select $schema.load_actors('{a}')")).rejects.toThrow('lock timeout');
  }, 20_000);

  it('is fenced: a commit that arrives after its lease overwrites nothing', async () => {
    const { server, store, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    const slow = await worker({ store: proxy.url, storeSchema, leaseMs: 2000 });
    await slow.send('register', 'a', write('first'));
    proxy.onCommit = () => 'hold';
    await expect(slow.send('register', 'a', write('late'))).rejects.toMatchObject({
      status: 504,
      applied: 'unknown',
    });
    await slow.stop();
    const next = await worker({ store, storeSchema });
    await next.create('register', 'other');
    await next.send('register', 'a', write('acknowledged'), { idempotencyKey: 'k' });
    expect(await proxy.release()).toBeGreaterThan(0);
    proxy.end();
    expect(await (await fetch(`${next.url}/actors/register/a`)).json()).toMatchObject({
      context: { value: 'acknowledged' },
    });
  });
});

describe.skipIf(!hasPostgres)('several workers', () => {
  it('start together on an empty database, and each serves and streams every actor', async () => {
    const { client, urls, ask } = await workers(3);
    const ids = range(12).map(String);
    const streams = ids.map((id) =>
      firstValueFrom(client.actor('register', id, { since: 0 }).pipe(take(4), toArray())),
    );
    for (const [value, url] of urls.entries())
      for (const id of ids)
        await fetch(`${url}/actors/register/${id}`, { method: 'POST', body: JSON.stringify(write(value)) });
    for (const id of ids) await ask('DELETE', `/actors/register/${id}`);
    for (const steps of await Promise.all(streams))
      expect(steps.map(({ context }) => context?.value)).toEqual([0, 1, 2, undefined]);
  });

  it('move only the invocations of the partitions that change owners, and fire the timers of all', async () => {
    const [running, starts] = [new Set<string>(), [] as string[]];
    const src = fromCallback(({ self }) => {
      starts.push(self.id);
      running.add(`${self.id} ${starts.length}`);
      const own = `${self.id} ${starts.length}`;
      return () => running.delete(own);
    });
    const actors = { ...ACTORS, job: createMachine({ invoke: { src } }) };
    const { client, store, storeSchema } = await workers(1, actors);
    const ids = range(40);
    await Promise.all(ids.map((id) => client.actor('job', `${id}`).create()));
    await Promise.all(
      ids.map((number) =>
        client.actor('alarm', `${number}`).send({ type: 'ARM', number: 3 * number, ms: 40 * number }),
      ),
    );
    const other = await worker({ store, storeSchema, actors });
    const moved = ids.filter((id) => partitionOf(`job/${id}`) >= 128).length;
    await expect.poll(() => [starts.length, running.size], PATIENT).toEqual([40 + moved, 40]);
    await other.stop();
    await expect.poll(() => [starts.length, running.size], PATIENT).toEqual([40 + 2 * moved, 40]);
    const heard = async () =>
      (await client.actor('listener', '0').getSnapshot())?.context.heard.toSorted(
        (a: number, b: number) => a - b,
      );
    await expect.poll(heard, PATIENT).toEqual(ids.map((number) => 3 * number));
  });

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
      const old = await worker({ store, storeSchema, actors: { teller, ...older } });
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

    it('until a minute after a rollback', async () => {
      const { next, sql, tell, held, heard } = await deploying({ inbox: inbox() }, { inbox: inbox('NEW') });
      await tell('NEW', 'OLD');
      await held();
      await next.stop();
      await sql("update $schema.sessions set ended_at = ended_at - interval '1 minute'");
      await expect.poll(heard, PATIENT).toEqual(['OLD']);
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
      await server.sql(`set search_path = ${storeSchema};
        select join_cluster('new', 'new', 'new', '127.0.0.1:1', '${JSON.stringify(code)}', 600000, null, 0);
        insert into outbox values (1, 1, 0, 0, ${partitionOf(to)}, 'm', '${message}')`);
      const holds = vi.spyOn(Outbox.prototype, 'settle');
      onTestFinished(() => holds.mockRestore());
      (fetches.mock.contexts[0] as PostgresStore).fetchMessages();
      await expect.poll(() => holds.mock.calls.map(([, isHeld]) => isHeld), PATIENT).toEqual([true]);
      await old.stop();
    });
  });

  it('that wait for partitions do not keep each other renewing', async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    await server.sql(`set search_path = ${storeSchema};
      select join_cluster('dead', 'dead', 'dead', '127.0.0.1:1', '[]', 600000, null, 0); select acquire('dead', 256)`);
    const calls = vi.spyOn(Database.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    const beganMs = performance.now();
    await Promise.all(range(2).map(() => worker({ store, storeSchema })));
    const renewals = () => calls.mock.calls.filter(([name]) => name === 'renew').length;
    await expect.poll(renewals, PATIENT).toBeGreaterThan(14);
    // In each tick of 500 ms, a worker renews once for itself, and at most once for the other.
    expect(renewals()).toBeLessThanOrEqual(4 * (2 + (performance.now() - beganMs) / 500));
  });

  it('refuse a reused key whose actor has moved while it waited for the first request', async () => {
    const { server, store, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    onTestFinished(() => proxy.end());
    const node = await worker({ store: proxy.url, storeSchema });
    const idIn = (isKept: boolean) => range(20).find((id) => partitionOf(`register/${id}`) < 128 === isKept);
    const send = async (isKept: boolean) => {
      const headers = { 'idempotency-key': 'c-1', 'idempotency-floor': '1' };
      const request = { method: 'POST', headers, body: JSON.stringify(write(1)) };
      return (await fetch(`${node.url}/actors/register/${idIn(isKept)}`, request)).status;
    };
    const requests = vi.spyOn(Owner.prototype, 'request');
    onTestFinished(() => requests.mockRestore());
    proxy.onCommit = () => 'drop';
    const statuses = [];
    for (const isKept of [true, false]) {
      statuses.push(send(isKept));
      await expect.poll(() => requests.mock.calls.length, PATIENT).toBe(statuses.length);
    }
    await worker({ store, storeSchema });
    const health = async () => (await fetch(`${node.url}/health`)).json();
    await expect.poll(health, PATIENT).toMatchObject({ partitions: 128 });
    proxy.onCommit = () => 'pass';
    // On a busy machine, the requests time out before.
    expect((await Promise.all(statuses)).join()).toMatch(/^(200|504),(409|504)$/);
    await node.send('register', `${idIn(true)}`, write(2));
  });

  it('take no request from a stranger on their peer port', async () => {
    const { ask } = await workers(1, ACTORS, { logLevel: 'silent' });
    const [host, port] = (await ask('GET', '/members')).body.workers[0].address.split(':');
    const op = { type: 'send', actor: 'register', id: 'a', event: JSON.stringify(write(1)) };
    const socket = connectTcp({ host, port }).on('error', () => {});
    socket.resume().write(`${JSON.stringify({ type: 'request', number: 1, op })}\n`);
    await new Promise((resolve) => socket.on('close', resolve));
    expect((await ask('GET', '/actors/register/a')).status).toBe(404);
  });

  it.skipIf(!hasPgBouncer)('work behind PgBouncer in transaction mode', async () => {
    const bouncer = await startPgBouncer((await newSchema()).server);
    onTestFinished(bouncer.end);
    const { client, urls } = await workers(2, ACTORS, { store: bouncer.url });
    const stream = firstValueFrom(client.actor('listener', '0', { since: 0 }).pipe(take(10), toArray()));
    await Promise.all(
      range(10).map((id) => client.actor('alarm', `${id}`).send({ type: 'ARM', number: 3 * id })),
    );
    expect((await stream).at(-1)?.context.heard).toHaveLength(10);
    expect((await client.actors('alarm').count()).count).toBe(10);
    expect(await (await fetch(`${urls[1]}/backup`)).text()).toContain('"sha256"');
  });
});

it.skipIf(!hasPostgres)(
  'moves actors from Raft to PostgreSQL and back, with all that they wait for',
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'actorum-move-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const teller = createMachine({
      on: {
        TELL: {
          actions: sendTo(
            ({ system }) => system.get('listener/paused'),
            ({ event }) => ({ type: 'HEAR', number: (event as AnyEventObject).number }),
          ),
        },
      },
    });
    const actors = { ...ACTORS, teller };
    const [first, second, third] = [await ownNodes(actors), await workers(2, actors), await ownNodes(actors)];
    const large = 'x'.repeat(5000);
    const repeat = async ({ ask }: typeof first) => [
      await ask('POST', '/actors/register/a', write(large), { 'idempotency-key': 'k'.repeat(255) }),
      await ask('POST', '/actors/register/a', write(2), {
        'idempotency-key': 'c-5',
        'idempotency-floor': '4',
      }),
      await ask(
        'POST',
        '/actors/register/a',
        { type: large },
        { 'idempotency-key': 'c-6', 'idempotency-floor': '4' },
      ),
    ];
    const answers = await repeat(first);
    await first.client.put('key', 1);
    await first.client.actor('listener', 'paused').create();
    await first.client.actor('listener', 'paused').pause();
    await first.client.actor('alarm', 'a').send({ type: 'ARM', number: 1, ms: 3_600_000 });
    const tell = async ({ client }: typeof first, numbers: number[]) => {
      for (const number of numbers) await client.actor('teller', `${number}`).send({ type: 'TELL', number });
    };
    await tell(first, [9, 8, 7]);
    const picture = ({ ask }: typeof first) =>
      Promise.all(
        ['register/a', 'alarm/a', 'register/a/history', 'alarm?count=true'].map(async (path) => ({
          ...(await ask('GET', `/actors/${path}`)).body,
          index: 0,
        })),
      );
    const before = await picture(first);
    const [file, errors] = [join(directory, 'backup.jsonl'), captured()];
    captured(process.stdout as never);
    const move = async (from: typeof first, to: typeof first, ...options: string[]) => [
      await backupCommand([from.urls[0] as string, file]),
      await restoreCommand([to.urls[0] as string, file, ...options]),
    ];

    expect([await move(first, second), errors.join()]).toEqual([
      [0, 1],
      expect.stringContaining('--without-keys'),
    ]);
    // The indexes of the backup are no sign of a loss, even if this database has skipped them after a restart.
    await second.sql(`update $schema.store set skipped = '{"[1,1000000)"}'`);
    expect(await move(first, second, '--without-keys')).toEqual([0, 0]);
    expect(await second.sql("select from $schema.store where skipped = '{}'")).toHaveLength(1);
    expect([await picture(second), await repeat(second)]).toEqual([before, answers]);
    expect([await move(first, second, '--without-keys'), errors.at(-1)]).toEqual([
      [0, 1],
      expect.stringContaining('not empty'),
    ]);
    await tell(second, [6, 5, 4]);
    expect(await move(second, third)).toEqual([0, 0]);
    expect([await picture(third), await repeat(third)]).toEqual([before, answers]);
    for (const { client } of [second, third]) {
      await client.actor('listener', 'paused').resume();
      await expect
        .poll(async () => (await client.actor('listener', 'paused').getSnapshot())?.context.heard, PATIENT)
        .toEqual([9, 8, 7, 6, 5, 4]);
    }
  },
);

describe.skipIf(!hasPostgres)('trouble', () => {
  it('gets one line with what to do, and without the password', async () => {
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
      [
        { store: 'postgres://me:s3cret@127.0.0.1:1/shop' },
        /database shop at 127.0.0.1:1: .*ECONNREFUSED.*that the server runs/,
      ],
      [{ store: 'postgres://me:s3cret@host:port/shop' }, /store: it is no URL/],
      [{ store: 'postgres://me:1/s3cret@host/shop' }, /store: it is no URL/],
      [{ store: `${store}?sslmode=require` }, /does not support SSL.*sslmode=prefer/],
      [{ store: `${store}?sslmode=requre` }, /sslmode is "requre"; it takes disable, allow/],
      [{ store: `${as('s3cret')}?sslmode=prefer` }, /password authentication failed/],
      [{ store: `${as('s3cret')}?sslmode=allow` }, /password authentication failed/],
      [{ store: as('') }, /wants a password.*PGPASSWORD/],
      [{ store: 'postgres://me:s3cret@one:1,two:2/shop' }, /names several hosts; name one/],
      [{ store: 'postgres://me:s3cret@one,two/shop' }, /names several hosts; name one/],
      [{ store: server.urlOf('app', 'a%2Fb%26c') }, /"a\/b&c" does not exist/],
      [{ store: `${store}?dbname=other` }, /"other" does not exist/],
      [{ store: 'mysql://me:s3cret@host/shop' }, /store is not for PostgreSQL; it takes a URL/],
      [{ store: server.urlOf('app:s3cret', 'none') }, /"none" does not exist; create it/],
      [{ store: server.urlOf('app', storeSchema) }, /encoding is LATIN1/],
      [{ store: as('right'), storeSchema: 'more' }, /permission denied.*CREATE SCHEMA more AUTHORIZATION/],
      [{ store, storeSchema }, /has version 99, and this program knows 1; a newer actorum/],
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

  it('does not come from a URL without a user: that of the system connects', () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('PGUSER', undefined);
    expect(configsOf('postgres://localhost/shop', 'store')[0].user).toBe(userInfo().username);
  });

  it('with the HTTP port ends a worker before it takes partitions', async () => {
    const { server, store, storeSchema } = await newSchema();
    const { url } = await worker({ store, storeSchema });
    await expect(worker({ store, storeSchema, http: new URL(url).host })).rejects.toThrow('EADDRINUSE');
    expect(await server.sql(`select 1 from ${storeSchema}.sessions`)).toHaveLength(1);
  });

  it('with TLS is explained, and the PG variables name the CA', async () => {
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
    await server.authenticate('hostnossl all app 127.0.0.1/32 reject\nhostssl all plain 127.0.0.1/32 reject');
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
    await expect(worker({ store: `${server.url}?sslmode=verify-full` })).rejects.toThrow(/sslrootcert=FILE/);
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
  });

  it.each([
    ['version = 2', 'a newer actorum'],
    ["cluster = 'other'", 'was created again'],
  ])('stops a worker when its schema gets %s', async (change, text) => {
    const { ask, sql } = await workers(1, ACTORS, { logLevel: 'silent' });
    await sql(`update $schema.store set ${change}`);
    await expect
      .poll(() => ask('GET', '/health'), PATIENT)
      .toMatchObject({ status: 503, body: { text: expect.stringContaining(text) } });
    await expect
      .poll(() => sql('select from $schema.partitions where session is not null'), PATIENT)
      .toEqual([]);
  });

  it('with a silent database ends the open reads, and the worker does not try its other old connections', async () => {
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
    expect(await list()).toMatch(/^503 .*has not answered within 1000 ms/);
    await expect.poll(async () => (await fetch(`${node.url}/ready`)).status, PATIENT).toBe(200);
    expect((await Promise.all(range(6).map(list))).join()).not.toContain('Query read timeout');
  });

  it('with an exhausted pool does not keep a worker from stopping', async () => {
    const { store, storeSchema } = await newSchema();
    const pool = new pg.Pool({ connectionString: store, max: 1 });
    const node = await worker({ store: pool, storeSchema, leaseMs: 500 });
    const held = await pool.connect();
    const ready = async () => (await fetch(`${node.url}/ready`)).text();
    await expect
      .poll(ready, { ...PATIENT, timeout: 20_000 })
      .toContain('no free connection')
      .finally(() => held.release());
    await node.stop();
    await pool.end();
  });

  it('makes running workers join again after each start of the server, and skips indexes once', async () => {
    const { client, sql } = await workers(2, ACTORS, { logLevel: 'silent' });
    await sql("update $schema.store set server = 'an earlier one'");
    const live = 'select from $schema.sessions where ended_at is null and last_index > 1e15';
    await expect.poll(() => sql(live), PATIENT).toHaveLength(2);
    expect((await client.actor('register', 'a').send(write(1))).index).toBeGreaterThan(1e15);
    expect(await sql('select cardinality(skipped), floor from $schema.store')).toEqual([
      { cardinality: 1, floor: '0' },
    ]);
  });

  it('uses no index twice when the same copy is restored twice, soon after a restart', async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    /** Starts from the sessions up to an index, as on another server. */
    const writeAfter = async (kept: number) => {
      await server.sql(`set search_path = ${storeSchema};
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

  it('keeps the indexes exact when a server starts with its clock centuries ahead', async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    await server.sql(`set search_path = ${storeSchema};
      create function clock_timestamp() returns timestamptz language sql as 'select now() + 300 * interval ''1 year''';
      alter function join_cluster set search_path = ${storeSchema}, pg_catalog;
      update store set server = 'earlier'`);
    const { index } = await (await worker({ store, storeSchema })).send('register', 'a', write(1));
    expect(index).toBeGreaterThan(2 ** 32);
    expect(index).toBeLessThan(2 ** 53);
  });

  it('is noticed after all workers have restarted: a new timeline, and an index of a lost commit', async () => {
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

  it.each([
    ['--clean', ''],
    ['--data-only', 'truncate'],
    ['--data-only', 'delete from'],
  ])('is noticed by a new worker after pg_restore %s %s', async (option, emptying) => {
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
    const all = (command: string) => tables.map(({ tablename }) => `${command} ${storeSchema}.${tablename}`);
    // Neither maintenance nor a restart of the workers is a restore.
    for (const statement of all('vacuum (full, freeze)')) await server.sql(statement);
    await (await start()).stop();
    expect(warnings()).toBe(0);
    if (emptying !== '') await server.sql(all(emptying).join(';'));
    await restore(option);
    const next = await start();
    const later = await next.send('register', 'a', { type: 'CAS', from: 'kept', value: 'later' });
    expect([warnings(), later.index > lost.index]).toEqual([1, true]);
    // The index of a stream does not tell whether its client has seen a lost step.
    const headers = { accept: 'text/event-stream' };
    const stream = await fetch(`${next.url}/actors/register/a?since=${kept.index}`, { headers });
    await stream.body?.cancel();
    expect(stream.status).toBe(410);
  });

  it('is noticed by a running worker that has no commit of its own, when a dump is restored', async () => {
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

  it('is survived: an outage gives 503, and a database that went back in time is noticed', async () => {
    const server = await PostgresServer.start('synchronous_commit=off');
    const proxy = await DatabaseProxy.start(server.port);
    const log = captured();
    const node = await worker({ store: proxy.url, logLevel: 'warn', leaseMs: 2000 });
    expect(log.join()).toContain('synchronous_commit=off');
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
    // The worker does not go on from its cache, and uses no index twice.
    const after = await node.send('register', 'a', { type: 'CAS', from: 'kept', value: 'later' });
    expect(after.index).toBeGreaterThan(latest);
    const stream = await fetch(`${node.url}/actors/register/a?since=${index}`, {
      headers: { accept: 'text/event-stream' },
    });
    expect(stream.status).toBe(410);
    // A stream that was open ends, and does not go on as if nothing was lost.
    for await (const chunk of open.body ?? []) expect(Buffer.from(chunk).toString()).not.toContain('later');
  });
});
