import pg from 'pg';

/** The `pg` driver's function that converts a query parameter to text. It is missing from the driver's types. */
const { prepareValue } = (pg as unknown as { utils: { prepareValue(value: unknown): unknown } }).utils;

/**
 * Overrides, for one transaction, the settings of the server, the role or the pool on which a guarantee depends:
 * - A cancelled wait for a standby is reported only by a warning.
 * - A commit must wait for the disk, and for that of a synchronous standby. Only `remote_apply` is stronger than `on`.
 * - Numbers must not be rounded, and texts and arrays must be read as they were written.
 *
 * It returns no column and no row, because hosted databases bill each byte, also those of an idle worker.
 */
export const REQUIRED_SETTINGS = `select where concat(set_config('client_min_messages', 'warning', true),
  set_config('synchronous_commit', case current_setting('synchronous_commit') when 'remote_apply' then 'remote_apply' else 'on' end, true),
  set_config('extra_float_digits', '3', true), set_config('standard_conforming_strings', 'on', true),
  set_config('array_nulls', 'on', true)) is null`;

/**
 * Runs one statement in its own READ COMMITTED transaction, regardless of the database's default isolation level. The
 * SQL functions of the schema need that level: at a higher one, concurrent workers abort each other.
 *
 * BEGIN, the settings, the statement and COMMIT are sent in one write, so they cost one round trip, and a frozen worker holds no
 * lock. A session-level setting would not work through PgBouncer, and would affect an application's shared pool.
 *
 * After an error the transaction stays open, so the caller must close the connection.
 */
export function queryReadCommitted(
  client: pg.PoolClient,
  config: pg.QueryConfig & { readonly query_timeout: number },
): Promise<pg.QueryResult> {
  return new Promise((resolve, reject) => {
    const query = new pg.Query(config, (error, results) => {
      if (error) return reject(error);
      const [, , result] = results as unknown as [begin: unknown, settings: unknown, pg.QueryResult];
      resolve(result);
    });
    const submit = (connection: pg.Connection) => {
      connection.stream.cork();
      send(connection, { text: 'begin isolation level read committed' });
      send(connection, { text: REQUIRED_SETTINGS });
      send(connection, config);
      send(connection, { text: 'commit' });
      connection.sync();
      connection.stream.uncork();
    };
    client.query(Object.assign(query, { submit, query_timeout: config.query_timeout }));
  });
}

function send(connection: pg.Connection, { text, values = [] }: pg.QueryConfig): void {
  connection.parse({ name: '', text, types: [] }, true);
  connection.bind({ values, valueMapper: prepareValue }, true);
  connection.describe({ type: 'P' }, true);
  connection.execute({}, true);
}
