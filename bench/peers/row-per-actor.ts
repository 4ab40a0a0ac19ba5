// What a careful team writes without Actorum: Fastify, XState, and a PostgreSQL row per actor. An event costs two prepared
// statements and one commit, with optimistic locking and an idempotency key. There is no history, and there are no timers.
import Fastify from 'fastify';
import pg from 'pg';
import {
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  initialTransition,
  transition,
} from 'xstate';
import { large, medium, rewritten } from './contexts.ts';
import { counter } from './counters.ts';

const MACHINES: Record<string, AnyStateMachine> = { counter, medium, large, rewritten };

const [port, connectionString] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString, max: 16, idleTimeoutMillis: 0 });
await pool.query(`
  create table actors (id text primary key, version int not null, snapshot jsonb not null) with (fillfactor = 80);
  create table answers (key text primary key, snapshot jsonb not null)`);

const prepared =
  (name: string, text: string) =>
  (...values: unknown[]) =>
    pool.query({ name, text, values });
const create = prepared('create', 'insert into actors values ($1, 0, $2) on conflict do nothing');
const read = prepared('read', 'select version, snapshot from actors where id = $1');
const readResponse = prepared('answer', 'select snapshot from answers where key = $1');
const commit = prepared(
  'commit',
  `with step as (update actors set version = version + 1, snapshot = $3 where id = $1 and version = $2 returning snapshot)
   insert into answers select $4, snapshot from step`,
);
const UNIQUE_VIOLATION = '23505';
const persisted = ({ value, context, status }: AnyMachineSnapshot) => ({ value, context, status });

type Actor = { type: string; id: string };

async function send({ type, id }: Actor, event: AnyEventObject, key: unknown): Promise<unknown> {
  const [name, machine] = [`${type}/${id}`, MACHINES[type]!];
  for (;;) {
    const [row] = (await read(name)).rows;
    if (row === undefined) {
      await create(name, persisted(initialTransition(machine, { id })[0]));
      continue;
    }
    const next = persisted(transition(machine, machine.resolveState(row.snapshot), event)[0]);
    try {
      if ((await commit(name, row.version, next, key)).rowCount === 1) return next;
    } catch (error) {
      if ((error as pg.DatabaseError).code !== UNIQUE_VIOLATION) throw error;
      return (await readResponse(key)).rows[0].snapshot;
    }
  }
}

type Route = { Params: Actor; Body: AnyEventObject };
await Fastify()
  .get('/ready', async () => ({}))
  .get<Route>(
    '/actors/:type/:id',
    async ({ params: { type, id } }) => (await read(`${type}/${id}`)).rows[0].snapshot,
  )
  .post<Route>('/actors/:type/:id', ({ params, body, headers }) =>
    send(params, body, headers['idempotency-key']),
  )
  .listen({ host: '127.0.0.1', port: Number(port) });
