// On PostgreSQL, each step assigned the actor's texts anew, which wrote a large context to the WAL although it was equal.
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { assign, createMachine, emit, forwardTo } from 'xstate';
import { hasPostgres } from '../../support/postgres.ts';
import { workers } from '../stores/postgres/workers.ts';

it.runIf(hasPostgres)('a step that only emits does not rewrite the stored context of a child', async () => {
  const notes = createMachine({
    context: { text: randomBytes(3500).toString('hex'), count: 0 },
    on: { COUNT: { actions: assign({ count: 1 }) } },
  });
  const chat = createMachine({
    invoke: { id: 'notes', src: notes },
    on: { TOKEN: { actions: emit({ type: 'token' }) }, COUNT: { actions: forwardTo('notes') } },
  });
  const { client, sql } = await workers(1, { chat });
  const [table] = await sql(
    `select reltoastrelid::regclass::text as toast from pg_class where oid = '$schema.actor_rows'::regclass`,
  );
  const listChunksAfter = async (type: string) => {
    await client.actor('chat', 'a').send({ type });
    return sql(`select distinct chunk_id from ${table?.toast}`);
  };
  const first = await listChunksAfter('TOKEN');
  expect(await listChunksAfter('TOKEN')).toEqual(first);
  expect(await listChunksAfter('COUNT')).not.toEqual(first);
});
