import { randomId } from '../../../core/platform/index.ts';
import { hash } from '../../../core/util/index.ts';
import { FORMAT, PREVIOUS_FORMAT } from '../../../core/wire/index.ts';
import { handOverNewObjects, listObjects } from './migration-owner.ts';
import type { Query } from './migration-query.ts';
import { FUNCTIONS, MIGRATIONS } from './schema.ts';

/** What a schema contains. */
export type Installed = {
  /** The cluster format. */
  readonly version: number;
  /** The number of applied migrations. During a rolling upgrade, this program may not know the last ones. */
  readonly migrations: number;
  /** The comment on the table `store`, which identifies the functions. Null if no worker has recorded them. */
  readonly label: string | null;
};

const LABEL = `actorum: functions of format ${FORMAT}, hash ${hash(0, FUNCTIONS)}`;

/** Returns null if the schema is missing or empty. */
export async function readInstalled(query: Query, schema: string): Promise<Installed | null> {
  const tables = await query("select from pg_tables where schemaname = $1 and tablename = 'store'", [schema]);
  if (tables.length === 0) return null;
  const [store] = await query<Installed>(
    "select *, obj_description(tableoid, 'pg_class') as label from $schema.store",
  );
  return store ?? null;
}

export function needsMigration(installed: Installed | null): boolean {
  if (installed === null) return true;
  const { version, migrations, label } = installed;
  return version < PREVIOUS_FORMAT || migrations < MIGRATIONS.length || needsFunctions(label);
}

/** The functions of a later release stay, because they serve both its workers and this one. */
function needsFunctions(label: string | null): boolean {
  return label !== LABEL && Number(label?.match(/^actorum: functions of format (\d+)/)?.[1] ?? 0) <= FORMAT;
}

/**
 * Ends the expired sessions of workers that are older than the previous release, and lets no worker join until the
 * transaction of `query` ends.
 * @returns the names of such workers that still hold a lease
 */
export async function fenceOutdatedWorkers(query: Query): Promise<string[]> {
  const outdated = 'from $schema.sessions where lease is not null and newest_format < $1';
  await query('select from $schema.store for update');
  await query(
    `select $schema.end_leases(array(select session ${outdated} and expires_at < clock_timestamp()))`,
    [PREVIOUS_FORMAT],
  );
  const running = await query<{ worker: string }>(`select worker ${outdated} order by worker`, [
    PREVIOUS_FORMAT,
  ]);
  return running.map(({ worker }) => worker);
}

/**
 * Creates a schema, or brings it to the form of this release. `query` must run in one transaction, so that a kill or a
 * full disk leaves the schema unchanged.
 */
export async function migrate(query: Query, schema: string, installed: Installed | null): Promise<void> {
  // Avoid CREATE SCHEMA IF NOT EXISTS, which requires the CREATE privilege even when the schema already exists.
  const schemas = await query('select from pg_namespace where nspname = $1', [schema]);
  if (schemas.length === 0) await query('create schema $schema');
  await query('set local search_path = $schema');
  const oldObjects = installed && (await listObjects(query));
  for (const migration of MIGRATIONS.slice(installed?.migrations ?? 0)) await query(migration);
  if (needsFunctions(installed?.label ?? null))
    await query(`${FUNCTIONS}; comment on table store is '${LABEL}'`);
  if (oldObjects !== null) await handOverNewObjects(query, oldObjects);
  await query(
    `insert into store (version, migrations, cluster, secret) values ($1, $2, $3, $4) on conflict (is_one) do update
     set version = greatest(store.version, excluded.version), migrations = greatest(store.migrations, excluded.migrations)`,
    // A new schema has no older workers to wait for.
    [
      installed === null ? FORMAT : PREVIOUS_FORMAT,
      MIGRATIONS.length,
      randomId(),
      [1, 2, 3, 4].map(randomId).join(''),
    ],
  );
}
