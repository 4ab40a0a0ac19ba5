import { describe, expect, it } from 'vitest';
import { FORMAT } from '../../../../src/core/wire/format.ts';
import { hasPostgres, newSchema } from '../../../support/postgres.ts';
import { connected, PATIENT, workers, write } from './workers.ts';

const NEXT = FORMAT + 1;

describe.skipIf(!hasPostgres)('an upgrade on PostgreSQL', () => {
  it('raises the format a minute after the last older worker, which cannot join again', async () => {
    const { store, storeSchema } = await newSchema();
    const database = connected(store, storeSchema);
    await database.prepare();
    const sql = (text: string) => database.read<{ version: number; answer: unknown }>(text);
    const join = (name: string, format: number, newest: number) =>
      sql(
        `select $schema.join_cluster('${name}', '${name}', '', '', '', '[]', 600000, null, 0, ${format}, ${newest}) as answer`,
      );
    const readFormat = async () => (await sql('select version from $schema.store'))[0]?.version;
    const raise = () => sql('select $schema.raise_format()').then(readFormat);

    await join('old', FORMAT, FORMAT);
    await join('new', FORMAT, NEXT);
    expect(await raise()).toBe(FORMAT);
    await sql("select $schema.end_leases('{old}')");
    expect(await raise()).toBe(FORMAT);
    await sql("update $schema.sessions set ended_at = ended_at - interval '1 minute'");
    expect(await raise()).toBe(NEXT);
    expect(await join('late', FORMAT, FORMAT)).toEqual([
      { answer: 'the cluster has moved to a newer format' },
    ]);

    // A failover has lost the raise.
    await sql(`update $schema.store set version = ${FORMAT}`);
    await join('again', NEXT, NEXT);
    expect(await readFormat()).toBe(NEXT);
  });

  it('lets a worker restart after a later migration, and stops it at a later format', async () => {
    const { ask, restart, sql } = await workers(1, undefined, { logLevel: 'silent' });
    await sql('alter table $schema.actor_rows add note text; update $schema.store set migrations = 99');
    await restart();
    expect(await ask('POST', '/actors/register/a', write(1))).toMatchObject({ status: 200 });
    expect(await sql('select migrations from $schema.store')).toEqual([{ migrations: 99 }]);

    await sql(
      `update $schema.store set version = ${NEXT}; select $schema.end_leases(array(select session from $schema.sessions))`,
    );
    await expect
      .poll(async () => (await ask('GET', '/health')).body.text, PATIENT)
      .toContain(`a newer version of actorum (format ${NEXT};`);
  });
});
