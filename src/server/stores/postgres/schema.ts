import { ERASED } from '../../wire/idempotency.ts';
import { MIGRATION_TEXTS } from './migrations/index.ts';

/**
 * Planner and lock settings for the SQL functions. If PostgreSQL caches a query plan while a table is empty, it may
 * keep using a sequential scan after the table has grown. These settings therefore disable sequential scans.
 *
 * No setting prevents a full index scan, so queries must access large tables by key or through a lateral subquery. The
 * subquery needs `offset 0` or `limit`, or the planner merges it into the outer query.
 *
 * `lock_timeout` is set because PostgreSQL does not notice when a worker abandons a statement that is waiting for a
 * lock.
 */
const SETTINGS = `set search_path = $schema, pg_temp set lock_timeout = '2s'
  set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off
  set enable_hashjoin = off set enable_mergejoin = off set jit = off`;

/** In the SQL files, `$settings` stands for `SETTINGS`. There and in all other SQL, `$schema` stands for the schema name. */
const TEXTS = MIGRATION_TEXTS.map((sql) => sql.replaceAll('$settings', SETTINGS));

/**
 * The SQL of each change of the tables, in order. Workers of the previous release keep running after it
 * (docs/storage.md#formats).
 */
export const MIGRATIONS: readonly string[] = TEXTS.slice(0, -1);
/** The SQL that creates or replaces all functions and views. */
export const FUNCTIONS: string = TEXTS.at(-1)!;
/** The names of those views, which only applications read. */
export const VIEWS: readonly string[] = FUNCTIONS.match(/(?<=^create or replace view )\w+/gm) ?? [];

/**
 * The result size limit for SQL functions that return large rows. Such a function stops after this many bytes, so that
 * one call takes much less time than the lease duration.
 */
const PART_BYTES = 4_000_000;

/**
 * Reports whether a SQL result containing these strings may have been truncated at `PART_BYTES`. It assumes the worst
 * case of three UTF-8 bytes per UTF-16 code unit.
 */
export function mayBeCut(texts: readonly string[]): boolean {
  return 3 * texts.reduce((sum, { length }) => sum + length, 0) >= PART_BYTES;
}

/** SQL that returns the full view (the client-visible state) of the `steps` row `s`, applying its delta if needed. */
export const WHOLE_VIEW = `case when s.long_base is null then s.view
  else $schema.long_text(s.name, 'view', s.long_base, s.view) end`;
/** SQL that returns the approximate size of the full view of the `steps` row `s`, without applying its delta. */
export const VIEW_BYTES = 'coalesce(s.length, octet_length(s.view))';

/**
 * SQL for the columns `view` and `details` of a row of `actor_rows`, as whole texts.
 * @param read the SQL function that rebuilds a long text. If that is damaged, one fails and the other returns null
 * @param condition both columns are null unless this holds
 */
export function selectTexts(read: 'long_text' | 'intact_text', condition = 'true'): string {
  const select = (
    field: string,
  ) => `case when not (${condition}) then null when ${field}_base is null then ${field}
    else $schema.${read}(name, '${field}', ${field}_base, ${field}) end as ${field}`;
  return `${select('view')}, ${select('details')}`;
}
/** SQL that returns the approximate size of those two texts, without applying their deltas. */
export const TEXT_BYTES = 'octet_length(view) + octet_length(details) + long_length';

/** SQL for the outcome of the `requests` row `r` once it is erased, in the form of `encodeOutcome` in rows.ts. */
const ERASED_OUTCOME = `case when starts_with(r.outcome, '{') then '${JSON.stringify(ERASED.refusal)}'
  else '2 []${ERASED.step.view}' end`;
/** SQL for the table `requests` without the data of deleted actors, which `sweep` may not have erased yet. */
export const VISIBLE_REQUESTS = `(
  select r.key, r.series, r.number, r.index, r.hash, r.expires_at, a.name as actor,
    case when r.actor is not null and a.name is null then ${ERASED_OUTCOME} else r.outcome end as outcome
  from $schema.requests r left join lateral (
    select name from $schema.actor_rows where name = r.actor and born <= r.index offset 0) a on true)`;

/**
 * The field separator in the arguments of the SQL function `write`. Each argument is one string that holds all fields
 * of all rows. The output of `toText` never contains this sequence, so no further escaping is needed. PostgreSQL splits
 * such a string much faster than it runs `json_populate_recordset`.
 */
export const SEPARATOR = '\x01,';
