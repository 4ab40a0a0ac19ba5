import { readdirSync, readFileSync } from 'node:fs';
import pg from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { createMachine } from 'xstate';
import { hasPostgres, PostgresServer } from '../../support/postgres.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { PATIENT, worker } from '../stores/postgres/workers.ts';

ignoreStalls();

/** A block of SQL, or a statement within a sentence. */
const SQL =
  /```sql\n([^`]+)```|`((?:SELECT|INSERT|UPDATE|DELETE FROM|CREATE|ALTER|DROP|GRANT|REVOKE) [^`]+)`/gi;

function listDocumentedSql(): readonly string[] {
  const pages = ['docs', 'examples'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.md') && !file.includes('node_modules'))
      .map((file) => `${folder}/${file}`),
  );
  const found = ['README.md', ...pages].flatMap((page) => [...readFileSync(page, 'utf8').matchAll(SQL)]);
  return [...new Set(found.map(([, block, inline]) => block ?? inline ?? ''))];
}

it.skipIf(!hasPostgres)('all SQL of the documentation runs', async () => {
  // The statements name the user and the schema `actorum`, so they need a server of their own.
  const server = await PostgresServer.start();
  onTestFinished(() => void server.end());
  const all = listDocumentedSql();
  const setUp = all.filter((text) => text.startsWith('CREATE USER'));
  for (const text of setUp) await server.sql(text);
  await server.sql('create user shop; create user analyst; create table payments (id text, bill text)');
  const bill = createMachine({ initial: 'open', states: { open: { on: { PAID: 'paid' } }, paid: {} } });
  await worker({ store: server.urlOf('actorum'), actors: { bill } });

  const session = new pg.Client(server.urlOf('admin'));
  await session.connect();
  onTestFinished(() => session.end());
  for (const text of all)
    if (!setUp.includes(text)) await expect(session.query(text), text).resolves.toBeDefined();

  // The bill is paid by now, so the event of the documented trigger becomes a dead letter.
  await session.query("insert into payments values ('pay-18', 'b-17')");
  const deadLetters = all.find((text) => text.includes('FROM actorum.waiting_events'))!;
  await expect
    .poll(() => server.sql(deadLetters), PATIENT)
    .toMatchObject([{ receiver: 'bill/b-17', event: { payment: 'pay-18' } }]);
});
