import type { Query } from './migration-query.ts';

/**
 * Keeps a schema usable for the running workers, whichever role migrates it. PostgreSQL gives a new object to the login
 * that creates it, which may be a superuser, or one of several members of the owner's role.
 */

const OBJECTS = `
  select oid, 'table ' || oid::regclass as name, relowner as owner, relkind = 'r' as is_table
    from pg_class where relnamespace = '$schema'::regnamespace and relkind in ('r', 'v', 'S')
  union all select oid, 'function ' || oid::regprocedure, proowner, false
    from pg_proc where pronamespace = '$schema'::regnamespace`;

/** Returns the ids of the schema's tables, views, sequences and functions. */
export async function listObjects(query: Query): Promise<number[]> {
  const objects = await query<{ id: number }>(`select oid::bigint as id from (${OBJECTS}) objects`);
  return objects.map(({ id }) => id);
}

/**
 * Gives all other objects than `oldObjects` to the owner of the table `store`. A new table also gets the grants of that
 * table, which every worker needs.
 */
export async function handOverNewObjects(query: Query, oldObjects: readonly number[]): Promise<void> {
  const statements = await query<{ text: string }>(
    `with new as (select * from (${OBJECTS}) objects where oid::bigint <> all($1::bigint[])),
       model as (select relowner, relacl from pg_class where oid = '$schema.store'::regclass)
     select format('alter %s owner to %s', name, relowner::regrole) as text from new, model where owner <> relowner
     union all select format('grant %s on %s to %s', privilege_type, name, grantee::regrole)
       from new, model, aclexplode(relacl) where is_table and grantee not in (0, relowner)
     order by text`,
    [oldObjects],
  );
  if (statements.length > 0) await query(statements.map(({ text }) => text).join('; '));
}
