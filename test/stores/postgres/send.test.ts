import fc from 'fast-check';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type AnyStateMachine, assign, createMachine, setup } from 'xstate';
import { partitionOf } from '../../../src/stores/postgres/rows.ts';
import { codePoint } from '../../support/code-point.ts';
import { hasPostgres } from '../../support/postgres.ts';
import { PATIENT, range, workers } from './workers.ts';

/** The SQL function `send`. */

const note = assign(({ context, event }) => {
  if (event.n === 'bug') throw new Error('a bug');
  return { seen: [...context.seen, event.n] };
});
const config = {
  context: { seen: [] },
  initial: 'shut',
  on: { NOTE: { actions: note } },
  states: { shut: { on: { OPEN: 'open' } }, open: { on: { PAY: { actions: note } } } },
};
/** An asynchronous schema that doubles `n`. */
const validate = async ({ n }: { n: unknown }) =>
  typeof n === 'number' ? { value: { n: 2 * n } } : { issues: [{ path: ['n'], message: 'it is no number' }] };
const schemas = { events: { NOTE: { '~standard': { version: 1, vendor: 'test', validate } } } };
const ACTORS = {
  'a/b': createMachine(config as never),
  strict: setup({ schemas } as never).createMachine(config as never) as unknown as AnyStateMachine,
};

async function start(count: number) {
  const cluster = await workers(count, ACTORS, { logLevel: 'silent' });
  const { server, storeSchema, sql, client } = cluster;
  const role = `${storeSchema}_shop`;
  await sql(
    `create user ${role}; create schema authorization ${role}; grant usage on schema $schema to ${role}`,
  );
  async function connect() {
    const session = new pg.Client(server.urlOf(role));
    await session.connect();
    onTestFinished(() => session.end());
    const query = (text: string, values?: unknown[]) =>
      session.query(text.replaceAll('$schema', storeSchema), values);
    const send = (type: string | null, id: string, event: unknown, key: string | null = null) =>
      query('select $schema.send($1, $2, $3, $4)', [type, id, JSON.stringify(event), key]);
    return { query, send };
  }
  const first = await connect();
  await expect(first.send('a/b', 'x', {})).rejects.toMatchObject({ code: '42501' });
  await sql(`grant execute on function $schema.send to ${role}`);
  const read = (id: string, type = 'a/b') => client.actor(type, id).getSnapshot();
  const expectSeen = (id: string, seen: unknown[], type?: string) =>
    expect.poll(async () => (await read(id, type))?.context.seen, PATIENT).toEqual(seen);
  return { ...cluster, ...first, connect, read, expectSeen, role };
}

describe.skipIf(!hasPostgres)('send', () => {
  it('delivers the events of committed transactions, once and in order', async () => {
    const { query, send, connect, expectSeen, client, sql, restart } = await start(2);
    const late = await connect();
    await late.query('begin isolation level serializable');
    await late.send('a/b', 'x', { type: 'NOTE', n: 'late' });
    await query('begin');
    await send('a/b', 'x', { type: 'NOTE', n: 'never' }, 'k');
    await query('rollback');
    await query('begin');
    // The first PAY comes too early, and leaves its key unused.
    for (const [n, type] of ['PAY', 'OPEN', 'PAY', 'NOTE', 'PAY', 'NOTE'].entries())
      await send('a/b', 'x', { type, n }, type === 'PAY' ? 'k é' : null);
    await query('commit');
    await expectSeen('x', [2, 3, 5]);
    // SQL and the client share their keys.
    const actor = client.actor('a/b', 'x');
    await actor.send({ type: 'PAY', n: 2 }, { idempotencyKey: 'k é' });
    await actor.send({ type: 'NOTE', n: 6 }, { idempotencyKey: 'http' });
    await send('a/b', 'x', { type: 'NOTE', n: 6 }, 'http');
    await restart();
    await late.query('commit');
    await expectSeen('x', [2, 3, 5, 6, 'late']);

    await query(`create table payments (bill text, n int);
      create function notify() returns trigger language plpgsql as $$ begin
        perform $schema.send('a/b', new.bill, jsonb_build_object('type', 'NOTE', 'n', new.n), new.n::text);
        return null;
      end $$;
      create trigger notify after insert on payments for each row execute function notify()`);
    const ids = ['y', 'größe/😀', '\x01"\\'];
    await query(
      'insert into payments select id, n % 40 from generate_series(0, 49) n, unnest($1::text[]) id order by n',
      [ids],
    );
    for (const id of ids) await expectSeen(id, range(40));
    await expect.poll(() => sql('select * from $schema.waiting_events'), PATIENT).toEqual([]);
  });

  it('keeps what it cannot deliver, and goes on', async () => {
    const { send, query, read, expectSeen, ask, role, restart } = await start(1);
    const malformed = [null, 17, ['type'], { type: 5 }];
    const refused = [{ type: 'xstate.stop' }, { type: 'TYPO' }, { type: 'NOTE', n: 'bug' }];
    await send('nothing', 'x', { type: 'NOTE' });
    for (const event of [...malformed, ...refused, { type: 'NOTE', n: 1 }])
      await send('a/b', 'x', event, 'k');
    for (const n of ['one', 2]) await send('strict', 'x', { type: 'NOTE', n });
    await expectSeen('x', [1]);
    await expectSeen('x', [4], 'strict');
    const kept = [...malformed.map((event) => ({ type: '', malformed: event })), ...refused];
    expect(await read('x')).toMatchObject({
      status: 'active',
      undelivered: kept.map((event) => ({ from: `sql/${role}`, event })),
    });
    expect((await read('x', 'strict'))?.undelivered).toMatchObject([{ event: { n: 'one' } }]);
    // JSON.parse would round the first two, and JSON.stringify cannot write the third.
    for (const n of ['9007199254740993', '1e400', '['.repeat(9000) + ']'.repeat(9000), '10.50'])
      await query(`select $schema.send('a/b', 'exact', '{"type": "NOTE", "n": ${n}}')`);
    await expectSeen('exact', [10.5]);
    expect((await read('exact'))?.undelivered).toMatchObject([{}, {}, { event: { truncated: true } }]);
    await send('typo', 'x', { type: 'NOTE' });
    const discard = async () => (await ask('POST', '/actors/typo/x/discard', {})).status;
    await expect.poll(discard, PATIENT).toBe(200);
    expect(await discard()).toBe(404);
    await restart({ ...ACTORS, nothing: ACTORS['a/b'] });
    await expect.poll(async () => (await ask('GET', '/actors/nothing/x')).status, PATIENT).toBe(200);

    await expect(send(null, 'x', {})).rejects.toThrow('type must have 1 to 511 bytes');
    await expect(send('a/b', '', {})).rejects.toThrow('id must have');
    await expect(send('a/b', '..', {})).rejects.toThrow('choose another one');
    await expect(send('a/b', 'x', {}, '')).rejects.toThrow('idempotency_key must');
    await expect(send('a/b', 'x', 'x'.repeat(2 ** 20))).rejects.toMatchObject({ code: '22023' });
    await expect(query('select from $schema.outbox')).rejects.toMatchObject({ code: '42501' });
    const names = [...fc.sample(fc.string({ unit: codePoint }), 300), 'a', 'é', '€'].map((name) =>
      name.replaceAll('\0', ''),
    );
    const { rows } = await query('select name, $schema.partition_of(name) from unnest($1::text[]) name', [
      names,
    ]);
    expect(rows).toEqual(names.map((name) => ({ name, partition_of: partitionOf(name) })));
  });
});
