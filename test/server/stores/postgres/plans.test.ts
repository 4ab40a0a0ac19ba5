import pg from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { FUNCTIONS, MIGRATIONS } from '../../../../src/server/stores/postgres/schema.ts';
import { hasPostgres, newSchema } from '../../../support/postgres.ts';

/**
 * A connection keeps the plans of functions. If autovacuum has seen a table nearly empty, any scan of it looks free, and such
 * a plan stays while the table grows. Each call here needs a few rows, so it must not read a table or an index through.
 */
const CALLS = [
  "load_actors('{5,6}')",
  "load_requests('{5,6}', '{1,1}')",
  "highest_numbers('{5}')",
  "find_messages('{2,3}', '{1,1}', '{2,3}', '{1,1}', '{}', 5)",
  "find_messages('{1}', '{2}', '{}', '{}', '{1}', 8)",
  "read_messages('{}', '{}', '{1,2}', '{false,false}', '{null,6}', '{1,1}', '{5,5}', '{9,9}')",
  "due_timers('{1,2}', 2000, '', 1e9, 2)",
  "sweep('{7}', '{null}', '{2}', 9000000000000, 3)",
  'realign_position()',
  "read_actors('{1}', '{1}', 5, 9)",
  "check_streams('{5}', '{1}', '{0}')",
  `changed_actors('own', (select mark::jsonb || '{"1": 2495}' from changed_actors('own', null, 0)), 99)`,
  "next_steps('{5}', '{0}')",
  "write(1, null, '9', null, null, null, null, null, '9', E'8\\x01,refused', E'3\\x01,deadLetters', '9', null, null)",
  "grant_permits('own', '{1,2}')",
  "begin_periods('{1,2}')",
  "related_queues('15', true)",
  "set_aliases('16', '[]')",
  "delete_bases('5', 9)",
  "intact_text('6', 'view', 6, '')",
  "describe_text('6', 'view', 6, '')",
];
const MAX_PAGES = 60;

const fill = (first: number, last: number) =>
  [
    "actor_rows select i, 0, 0, 1, 1, i, i % 4, false, name, 's', '{}', '', '[]'",
    "steps select i, 0, 0, name, '', '', ''",
    "long_texts select i, 1, name, 'view', ''",
    'index_entries select name',
    "aliases select false, true, i + 10, name || '+'",
    "commits select i - 1, i, '1', array_fill(i, '{100}')",
    'permits select i, i, 1, 0, 2, i % 4, false, name, i % 4, null',
    "requests select 1, 1, 1, now() - interval '1 s', name, null, '', name",
    "outbox select i, i, 1, 0, 1, i % 4, false, name, i % 4, repeat('x', 400), -i, ''",
  ]
    .map(
      (rows) =>
        `insert into ${rows} from generate_series(${first}, ${last}) i, concat(i, repeat('x', 400 * (i > 9)::int)) name`,
    )
    .join(';');

it.skipIf(!hasPostgres).each([0, 3])(
  'query plans that are made for %i rows stay efficient on large tables',
  async (rows) => {
    const { store, storeSchema } = await newSchema();
    const client = new pg.Client(store);
    await client.connect();
    onTestFinished(() => client.end());
    await client.query(`create schema ${storeSchema}; set search_path = ${storeSchema};
    ${[...MIGRATIONS, FUNCTIONS].join('').replaceAll('$schema', storeSchema)}; insert into store values (true, 1, '', '');
    insert into sessions (session, process, worker, address, program, newest_format, code, expires_at, last_index)
      values ('1', '', '', '', '', 1, '', now(), 2500); ${fill(-rows, -1)}`);
    await client.query(
      'vacuum analyze actor_rows, long_texts, steps, index_entries, requests, outbox, permits, aliases, commits',
    );
    // Autovacuum cannot see the rows of an open transaction.
    await client.query('begin');
    for (const call of CALLS) await client.query(`select * from ${call}`);
    await client.query(fill(1, 2500));
    const costly = [];
    for (const call of CALLS) {
      // A call may also have to read the catalog again.
      await client.query(`select * from ${call}`);
      const { rows } = await client.query(`explain (analyze, buffers, format json) select * from ${call}`);
      const [{ Plan: plan }] = rows[0]['QUERY PLAN'];
      const pages = plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
      if (pages > MAX_PAGES) costly.push([call, pages]);
    }
    expect(costly).toEqual([]);
  },
);
