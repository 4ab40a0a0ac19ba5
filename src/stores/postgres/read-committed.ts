import pg from 'pg';

/** The driver exports the function that turns a parameter into text, but its types lack it. */
const { prepareValue } = (pg as unknown as { utils: { prepareValue(value: unknown): unknown } }).utils;

/**
 * Runs one statement in a transaction of its own at READ COMMITTED, whatever the default of the database is. The
 * functions of schema.ts need that level: at a higher one, concurrent workers abort each other.
 *
 * BEGIN, the statement and COMMIT leave in one write. So they cost one round trip, and a frozen worker holds no lock. A
 * setting of the connection would not pass PgBouncer, and would change the connections of an application's pool.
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
      const [, result] = results as unknown as [begin: unknown, pg.QueryResult, commit: unknown];
      resolve(result);
    });
    const submit = (connection: pg.Connection) => {
      connection.stream.cork();
      send(connection, { text: 'begin isolation level read committed' });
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
