import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import pg from 'pg';
import { firstValueFrom, from, Subject, take, toArray } from 'rxjs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type AnyEventObject, createMachine, fromCallback, sendTo } from 'xstate';
import { ERROR } from '../../../../machines/error-codes.ts';
import { connect } from '../../../../src/client/index.ts';
import { FORMAT } from '../../../../src/core/wire/format.ts';
import type { ReplyCallback } from '../../../../src/server/actors/owner/idempotency.ts';
import { Owner } from '../../../../src/server/actors/owner/owner.ts';
import { buildDeployError } from '../../../../src/server/actors/owner/reads.ts';
import { backupCommand, restoreCommand } from '../../../../src/server/cli/backup.ts';
import { backupStore } from '../../../../src/server/stores/postgres/backup.ts';
import { Database } from '../../../../src/server/stores/postgres/database.ts';
import { Router } from '../../../../src/server/stores/postgres/router.ts';
import { fromText, partitionOf, toText } from '../../../../src/server/stores/postgres/rows.ts';
import { SEPARATOR } from '../../../../src/server/stores/postgres/schema.ts';
import { PostgresStore } from '../../../../src/server/stores/postgres/store.ts';
import type { WorkerEvent } from '../../../../src/server/stores/postgres/worker.ts';
import { SOAK } from '../../../support/more.ts';
import { hasPgBouncer, hasPostgres, newSchema, startPgBouncer, sweep } from '../../../support/postgres.ts';
import { editText, textEdit } from '../../../support/text-edits.ts';
import { ownNodes } from '../../own-nodes.ts';
import { register } from './machines.ts';
import { DatabaseProxy } from './proxy.ts';
import {
  ACTORS,
  captured,
  connected,
  freezeClockDuringSteps,
  PATIENT,
  range,
  warmWorker,
  worker,
  workers,
  write,
} from './workers.ts';

it('maps actor names to the same partitions as existing databases have stored', () => {
  expect(['order/o-17', 'a/', 'counter/😀'].map(partitionOf)).toEqual([104, 106, 118]);
});

it('escapes any text for PostgreSQL, and keeps the order of well-formed ones', async () => {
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
  await fc.assert(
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
])(
  'when a former owner rejects one of %i copies of a request, the client gets the code %i',
  async (copies, code) => {
    const events = new Subject<WorkerEvent>();
    const peers = () => ['a', 'b'].map((id) => ({ id, isConnected: true }));
    const transport = { send() {}, keep() {}, peers };
    const router = new Router('own', { events, owner: null } as never, null as never);
    router.transport = transport as never;
    onTestFinished(() => router.close());
    const answer = router.request({ type: 'create', actor: 'new', id: '1' });
    for (const session of ['a', 'b'].slice(0, copies)) {
      const topology = { sessions: [{ session, process: session }], owners: Array(256).fill(session) };
      events.next({ type: 'topology', topology: topology as never });
    }
    const text = JSON.stringify({
      type: 'answer',
      number: 1,
      outcome: buildDeployError('no machine'),
      index: 1,
    });
    router.receive([{ text, bytes: text.length }], 'a');
    expect((await answer).outcome).toMatchObject({ code });
  },
);

it('runs no copy of a forwarded request after its refusal, so the client gets the definite error', async () => {
  const replies: ReplyCallback[] = [];
  const owner = { request: (_op: unknown, _key: unknown, reply: ReplyCallback) => replies.push(reply) };
  const events = new Subject<WorkerEvent>();
  const sender = new Router('a', { events, owner: null } as never, null as never);
  const receiver = new Router(
    'b',
    { events: new Subject(), owner, holds: () => true } as never,
    null as never,
  );
  const copies: string[] = [];
  const deliver = (to: Router, from: string, text: string) =>
    to.receive([{ text, bytes: text.length }], from);
  const peers = () => [{ id: 'b', isConnected: true }];
  sender.transport = { send: (_to: string, text: string) => copies.push(text), keep() {}, peers } as never;
  receiver.transport = { send: (_to: string, text: string) => deliver(sender, 'b', text), peers } as never;
  onTestFinished(() => sender.close());
  onTestFinished(() => receiver.close());
  const topology = { sessions: [{ session: 'b', process: 'b' }], owners: Array(256).fill('b') };
  events.next({ type: 'topology', topology: topology as never });
  const answer = sender.request({ type: 'create', actor: 'slow', id: '1' });
  await expect.poll(() => copies.length, PATIENT).toBeGreaterThan(1);
  deliver(receiver, 'a', copies[0]!);
  replies[0]?.({ type: 'error', code: ERROR.temporarilyUnavailable, text: 'send fewer', isBusy: true }, 1);
  deliver(receiver, 'a', copies[1]!);
  expect(replies).toHaveLength(1);
  expect((await answer).outcome).toMatchObject({ code: ERROR.temporarilyUnavailable, isBusy: true });
});

describe.skipIf(!hasPostgres)('a worker', () => {
  it('stores values that PostgreSQL cannot hold verbatim, in one batch with others, and its views stay readable', async () => {
    const { server, store, storeSchema } = await newSchema();
    const sql = (text: string) => server.sql(text.replaceAll('$schema', storeSchema));
    const odd = createMachine({
      id: 'a/b%\0',
      version: '\0',
      initial: 'x\0'.repeat(3000),
      states: { ['x\0'.repeat(3000)]: {} },
    });
    const node = await worker({
      store,
      storeSchema,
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
    const next = await worker({ store, storeSchema });
    for (const [position, id] of ids.entries()) {
      expect(await next.send('register', id, write(held(id)), { idempotencyKey: id.slice(0, 255) })).toEqual(
        first[position],
      );
      await expect(next.create('register', id)).rejects.toMatchObject({ status: 409 });
    }
    const rows = await sql('select type, id, context, next_timer from $schema.actors');
    expect(rows.filter(({ context }) => context !== null)).toHaveLength(ids.length + 2);
    expect(rows.find(({ id }) => id === '\\u0000')?.context.value['\\u0000']).toBe('\\u0000');
    expect(await sql('select from $schema.history where event is not null')).toHaveLength(ids.length + 2);
  });

  it('commits half of many waiting steps, so that the database works while it runs the others', async () => {
    const { ask } = await warmWorker();
    const body = JSON.stringify(write(1));
    const calls = range(42).map((id) => ({ method: 'POST', path: `/actors/register/${id}`, body }));
    const commit = vi.spyOn(PostgresStore.prototype, 'commit');
    onTestFinished(() => commit.mockRestore());
    const work = freezeClockDuringSteps();
    await vi.waitFor(async () => {
      commit.mockClear();
      const answers: { status: number }[] = (await ask('POST', '/batch', calls)).body;
      expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
      expect(commit.mock.calls.map(([changes]) => changes.length)).toEqual([21, 21]);
    }, PATIENT);
    expect(work).toHaveBeenCalledWith(21);
  });

  it('shows actors and their histories to SQL', async () => {
    const { client, sql } = await warmWorker();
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
          fields: {},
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

  it('serves a long poll without reading the views of steps that keep the state, and still finds each state', async () => {
    const states = { shut: { on: { FLIP: 'open' } }, open: { on: { FLIP: 'shut' } } };
    const door = createMachine({
      ...(register.config as object),
      meta: { history: 200 },
      initial: 'shut',
      states,
    });
    const { ask, sql } = await warmWorker({ door });
    const flip = { type: 'FLIP' };
    const indexes: number[] = [];
    // More steps than one query reads, so that the poll continues with a query for states.
    for (const event of [...Array.from({ length: 105 }, (_, n) => write(n)), flip, write('last'), flip])
      indexes.push((await ask('POST', '/actors/door/a', event)).body.index);
    const poll = async (since: number) =>
      (await ask('GET', `/actors/door/a?state=open&wait=60s&since=${indexes[since]}`)).body.index;
    expect([await poll(0), await poll(105)]).toEqual([indexes[105], indexes[106]]);
    const read = await sql(`select view from $schema.next_steps('{door/a}', '{${indexes[103]}}', '{t}')`);
    expect(read.map(({ view }) => view !== '')).toEqual([false, true, false, true]);
  });

  it('stores the changes of long states, and shows whole states in histories, streams, SQL and backups', async () => {
    const long = createMachine({ ...(register.config as object), meta: { history: 22 } });
    const { ask, sql, store, storeSchema } = await warmWorker({ long });
    const values = [editText('', { kind: 'replace', at: 0, length: 3000, seed: 1 })];
    for (const edit of await fc.sample(textEdit, { seed: 1, numRuns: 60 }))
      values.push(
        editText(values.at(-1)!, {
          ...edit,
          kind: edit.kind === 'replace' ? 'move' : edit.kind,
          length: 30,
        }),
      );
    const send = (position: number) =>
      ask('POST', '/actors/long/a', write(values[position]), { 'idempotency-key': `k${position}` });
    for (const position of values.keys()) await send(position);
    await sweep(storeSchema);
    const kept = values.slice(-22).map((value) => ({ context: { value } }));
    const [{ bases }] = await sql('select count(distinct base)::int as bases from $schema.long_texts');
    expect(bases).toBeLessThanOrEqual(7);
    const { items } = (await ask('GET', '/actors/long/a/history')).body;
    expect(items).toMatchObject(kept);
    expect(await sql('select context from $schema.history order by index')).toEqual(kept);
    expect((await send(values.length - 2)).body).toMatchObject(kept[20] as object);
    const streamed = await sql(`select view from $schema.next_steps('{long/a}', '{${items[0].index - 1}}')`);
    expect(streamed.map(({ view }) => JSON.parse(view))).toMatchObject(kept);
    const saved: { context: unknown }[] = [];
    const [session] = await sql('select session as id from $schema.sessions where ended_at is null');
    await backupStore(connected(store, storeSchema), { requireLease: async () => session }).backup(
      async (_header, pages) => {
        for await (const page of pages)
          for (const { step, number } of page.map((line) => JSON.parse(line)))
            if (step) saved[number] = JSON.parse(step[1]);
      },
    );
    expect(saved.slice(-22)).toMatchObject(kept);
    await sql("update $schema.long_texts set part = replace(part, 'active', 'paused')");
    await expect(sql('select context from $schema.history')).rejects.toThrow('wrong checksum');
    expect(await ask('GET', '/actors/long/a/history')).toMatchObject({
      status: 503,
      body: { text: expect.stringMatching(/^a stored state is damaged/) },
    });
  });

  it('keeps its tables from growing', async () => {
    const short = register.provide({});
    const { client, ask, sql, storeSchema } = await warmWorker({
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
    await sql("update $schema.requests set expires_at = expires_at - interval '167 hours 50 minutes'");
    await expect.poll(sizes, PATIENT).toEqual({ steps: 4, requests: 1 });
    await sql("update $schema.requests set expires_at = expires_at - interval '10 minutes'");
    await expect.poll(sizes, PATIENT).toEqual({ steps: 4, requests: 0 });
  });

  it('deletes shard counts that sum to zero, except those that a commit in flight is updating', async () => {
    const { sql, store, storeSchema } = await warmWorker();
    const rows =
      "('a', 1, 2), ('a', 2, -2), ('b', 1, 2), ('b', 2, -1), ('b', 3, 0), ('c', 1, 2), ('c', 2, -2)";
    const committer = new pg.Client(store);
    await committer.connect();
    onTestFinished(() => committer.end());
    await committer.query(`set search_path = ${storeSchema}; select pg_advisory_lock('garbage'::regclass::oid::bigint);
      insert into summaries select 't/', *, '', '{}' from (values ${rows}) v`);
    await committer.query(`begin; update summaries set count = 3 where summary = 'c' and shard = 1;
      select pg_advisory_unlock_all()`);
    const left = async () =>
      (await sql('select summary || shard as name from $schema.summaries order by 1')).map(
        ({ name }) => name,
      );
    await expect.poll(left, PATIENT).toEqual(['b1', 'b2', 'c1', 'c2']);
  });

  it('does not reapply a numbered request after its client has acknowledged the response', async () => {
    const { ask, sql } = await warmWorker();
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
    /** The index of the response, and whether the worker has looked for a record. */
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
    // On a busy machine, the worker refuses events that wait in a long queue.
    for (const batch of range(30)) await Promise.all(range(10).map((key) => send('busy', `${batch}-${key}`)));
    expect([(await send('a', 'new'))[1], (await send('busy', 'new'))[1]]).toEqual([false, true]);
    for (const _ of ['by the same worker', 'by the next one']) {
      for (const [position, [id, key]] of cases.entries()) {
        // This loads the actor, so the repetition meets what the worker knows about it.
        await node.send('register', id, write(2));
        expect([id, await send(id, key)]).toEqual([id, [firsts[position]?.[0], true]]);
      }
      await fetch(`${node.url}/actors/register/deleted`, { method: 'DELETE' });
      await node.stop();
      node = await worker({ store, storeSchema });
    }
  });

  it('keeps the keys of two actors apart, although their ids and keys contain line breaks', async () => {
    const { store, storeSchema } = await newSchema();
    const node = await worker({ store, storeSchema });
    const send = (id: string, idempotencyKey: string) =>
      node.send('register', id, write(1), { idempotencyKey });
    for (const id of ['a', 'a\nb']) await node.create('register', id);
    const { index } = await send('a\nb', 'c');
    expect((await send('a', 'b\nc')).index).not.toBe(index);
    expect((await send('a\nb', 'c')).index).toBe(index);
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

  it('reports that keys need the Raft store, and has metrics', async () => {
    const { ask, urls, client } = await warmWorker();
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
    const alerts = readFileSync('examples/alerts.yml', 'utf8').match(/actorum_(worker|database)\w+/g);
    expect(alerts?.filter((name) => !text.includes(`\n${name} `))).toEqual([]);
    const documented = readFileSync('docs/reference/postgres.md', 'utf8');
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

  it('retries a commit whose connection breaks, and applies it once', async () => {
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
        (await sql("select from $schema.oldest_messages('register/a', false, null, null, 9, 4000000)"))
          .length,
      ]).toEqual([3, 3]);
      const names = "'{big/0,big/1,big/2,big/3}', '{0,0,0,0}'";
      for (const call of [`next_steps(${names})`, `read_actors(${names}, 1, 1)`])
        expect(await sql(`select from $schema.${call}`)).toHaveLength(3);
      const streamed = ids.map((id) => firstValueFrom(from(client.actor('big', id, { since: 0 }))));
      const read = ids.map((id) => client.actor('big', id).getSnapshot());
      for (const snapshot of await Promise.all([...streamed, ...read]))
        expect(snapshot?.context.text).toHaveLength(1_500_000);
      const database = connected(store, storeSchema);
      const lengths: number[] = [];
      const [session] = await sql('select session as id from $schema.sessions where ended_at is null');
      await backupStore(database, { requireLease: async () => session }).backup(async (_header, pages) => {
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
    const { client, store, storeSchema } = await warmWorker();
    await client.actor('alarm', 'a').send({ type: 'ARM', number: 1, ms: 1e6 + 2 / 3 });
    const { timers = [] } = (await client.actor('alarm', 'a').getSnapshot()) ?? {};
    const database = connected(`${store}?options=-c%20extra_float_digits%3D0`, storeSchema);
    // The search for timers continues after this time. A rounded one would skip others.
    const rows = [
      ...(await database.rows('due_timers', [range(256), 0, '', 0, 1])),
      ...(await database.rows('load_actors', [['alarm/a']])),
    ];
    expect(rows).toMatchObject(range(2).map(() => ({ due_ms: timers[0]?.due })));
  });

  it('asks the database once for many requests with unknown types', async () => {
    const { ask } = await warmWorker();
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
    const { store, storeSchema, sql } = await warmWorker();
    const locker = new pg.Client(store);
    await locker.connect();
    onTestFinished(() => locker.end());
    await locker.query(`begin; lock table ${storeSchema}.actor_rows`);
    await expect(sql("select $schema.load_actors('{a}')")).rejects.toThrow('lock timeout');
  });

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
    const { client, urls } = await workers(3);
    const ids = range(12).map(String);
    const streams = ids.map((id) => {
      const seen: unknown[] = [];
      client.actor('register', id, { since: 0 }).subscribe({
        next: ({ context }) => seen.push(context?.value),
        error: (error) => seen.push(error),
      });
      return seen;
    });
    for (const [value, url] of urls.entries()) {
      const direct = connect(url, { deadlineMs: 100_000, timeoutMs: 20_000 });
      onTestFinished(() => direct.close());
      for (const id of ids) await direct.actor('register', id).send(write(value));
    }
    for (const id of ids) await client.actor('register', id).delete();
    await expect.poll(() => streams).toEqual(ids.map(() => [0, 1, 2, undefined]));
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
    const { client, store, storeSchema } = await warmWorker(actors);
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

  it("that wait for partitions do not trigger each other's lease renewals in a loop", async () => {
    const { server, store, storeSchema } = await newSchema();
    await (await worker({ store, storeSchema })).stop();
    await server.sql(`set local search_path = ${storeSchema};
      select join_cluster('dead', 'dead', 'dead', '127.0.0.1:1', '', '[]', 600000, null, 0, ${FORMAT}, ${FORMAT}); select acquire('dead', 256)`);
    const calls = vi.spyOn(Database.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    const beganMs = performance.now();
    await Promise.all(range(2).map(() => worker({ store, storeSchema })));
    const renewals = () => calls.mock.calls.filter(([name]) => name === 'renew').length;
    await expect.poll(renewals, PATIENT).toBeGreaterThan(14);
    // In each tick of 500 ms, a worker renews once for itself, and at most once for the other.
    expect(renewals()).toBeLessThanOrEqual(4 * (2 + (performance.now() - beganMs) / 500));
  });

  it('receive the topology only when it has changed', async () => {
    const { store, storeSchema } = await newSchema();
    const calls = vi.spyOn(Database.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    const renewals = () =>
      calls.mock.settledResults
        .filter((_, at) => calls.mock.calls[at]![0] === 'renew')
        .map(({ value }) => value);
    await worker({ store, storeSchema });
    await expect.poll(() => renewals().at(-1), PATIENT).toEqual({ nowMs: expect.any(Number) });
    await worker({ store, storeSchema });
    const countOwners = () =>
      renewals().map((one) => new Set(one?.changed?.topology.owners.filter(Boolean)).size);
    await expect.poll(countOwners, PATIENT).toContain(2);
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

  it('accept no request from an unauthenticated connection on their peer port', async () => {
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
  'migrates actors from Raft to PostgreSQL and back, with all their pending work',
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
      await backupCommand([from.urls[0]!, file]),
      await restoreCommand([to.urls[0]!, file, ...options]),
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
