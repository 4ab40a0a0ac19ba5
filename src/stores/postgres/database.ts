import pg from 'pg';
import { monotonicMs, NamedTimers } from '../../host/clock.ts';
import { randomId } from '../../host/entropy.ts';
import type { Logger } from '../../host/log.ts';
import { hash } from '../../util/hash.ts';
import { UsageError } from '../../util/usage.ts';
import type { PostgresPool } from './pool.ts';
import { MIGRATIONS } from './schema.ts';
import { enforce } from './security.ts';
import { parseUrl } from './url.ts';

/** The error of a failed statement. */
export class DatabaseFailure extends Error {
  override readonly name = 'DatabaseFailure';
  /** The SQLSTATE, or the code of a system error. */
  readonly code: string;
  /** The statement has certainly had no effect. */
  readonly isDefinite: boolean;

  constructor(error: unknown, wasSent: boolean) {
    const { message, code = '', errors } = error as Error & { code?: string; errors?: Error[] };
    super(
      /client password must be/.test(message)
        ? 'the server wants a password'
        : message || errors?.[0]?.message || code,
    );
    this.code = code;
    // SQLSTATE classes 08 and 57 end the connection, perhaps during the commit. Like 58, XX and system errors, they are
    // indefinite.
    this.isDefinite = !wasSent || (/^[\dA-Z]{5}$/.test(code) && !/^(E|08|57|58|XX)/.test(code));
  }
}

/** Runs a statement, in which `$schema` stands for the schema. @throws DatabaseFailure */
export type Query = <Row>(text: string, values?: readonly unknown[]) => Promise<Row[]>;

export type DatabaseOptions = {
  readonly store: string | PostgresPool;
  readonly schema: string;
  /** The timeout for the statements of `query`: leases, loads and commits. */
  readonly timeoutMs: number;
  /** The name of the option `store` in error messages. */
  readonly option: string;
  readonly log: Logger;
};

/**
 * Reads of clients have their own connections, so that they cannot keep a worker from renewing its lease. A backup
 * keeps its connection for as long as its client reads; the pool has room for eight backups and one restore.
 */
const CONNECTIONS = { owner: 4, reads: 6, transactions: 9 } as const;
type Use = keyof typeof CONNECTIONS;
const CONNECT_MS = 3000;
/** After `sslmode` has fallen back to its second choice, new connections use that choice for this long. */
const FALLBACK_MS = 10_000;
/** The errors after which `sslmode` falls back: the server has no TLS, the handshake has failed, or the user is refused. */
const REFUSED_WAY = /^28|^08P01|^EPROTO|SSL|TLS/;
const READ_MS = 30_000;
const OLDEST_SERVER = 13;

/**
 * This store uses its own parsers, because the application may have replaced the driver's. All its integers fit into a
 * double.
 */
const PARSERS = new Map<number, (text: string) => unknown>([
  [pg.types.builtins.BOOL, (text) => text === 't'],
  [pg.types.builtins.JSON, JSON.parse],
  ...(['INT2', 'INT4', 'INT8', 'FLOAT8', 'NUMERIC'] as const).map(
    (name) => [pg.types.builtins[name], Number] as const,
  ),
]);
const TYPES = { getTypeParser: (oid: number) => PARSERS.get(oid) ?? String } as pg.CustomTypesConfig;

/** The connections of a worker to its database. */
export class Database {
  /** The database without user and password, for messages. */
  readonly title: string;
  readonly #options: DatabaseOptions;
  readonly #pools: { readonly [use in Use]: pg.Pool };
  /** The connections that are in use: for each, the function that destroys it, and its purpose. */
  readonly #busy = new Map<() => void, Use>();
  /**
   * Set when a statement of `query` times out, and cleared when a later one gets an answer. Meanwhile reads fail at
   * once.
   */
  #timeoutFailure: DatabaseFailure | null = null;
  /** Counts those timeouts. A connection that was last used before the latest one is probably dead, and is replaced. */
  #timeouts = 0;
  /** Whether `sslmode` has a second choice of TLS. New connections use that choice until `#fallbackUntilMs`. */
  readonly #hasFallback: boolean = false;
  #fallbackUntilMs = 0;
  #cluster: string | undefined;
  readonly #timeoutsAtUse = new WeakMap<pg.PoolClient, number>();

  /** @throws UsageError when the URL is malformed */
  constructor(options: DatabaseOptions) {
    const { store, timeoutMs } = options;
    this.#options = options;
    if (typeof store !== 'string') {
      this.#pools = { owner: store as pg.Pool, reads: store as pg.Pool, transactions: store as pg.Pool };
      this.title = 'the database of the pool';
      return;
    }
    const connectionTimeoutMillis = Math.max(timeoutMs, CONNECT_MS);
    const [config, fallback] = parseUrl(store, options.option);
    const { host, port, database } = new pg.Client(config);
    this.#hasFallback = fallback !== undefined;
    const next = () => (this.#isFallingBack ? fallback : config);
    class Client extends pg.Client {
      constructor() {
        super({ ...next(), connectionTimeoutMillis });
        enforce(this, config);
        // Close the socket after an error. The driver leaves it open after errors of its own, such as a missing
        // password.
        this.connection.once('error', () => this.connection.stream.destroy());
      }
    }
    // Ignore the errors of idle connections. The next statement meets the same fault, and reports it.
    const createPool = (max: number) =>
      new pg.Pool({ Client, max, connectionTimeoutMillis }).on('error', ignore);
    this.#pools = {
      owner: createPool(CONNECTIONS.owner),
      reads: createPool(CONNECTIONS.reads),
      transactions: createPool(CONNECTIONS.transactions),
    };
    this.title = `the database ${database ?? 'without a name'} at ${host}:${port}`;
  }

  /** Runs a statement for leases, loads and commits, with a short timeout. */
  readonly query: Query = async <Row>(text: string, values?: readonly unknown[]) => {
    const [{ timeoutMs }, beganMs] = [this.#options, monotonicMs()];
    try {
      const rows = await this.#with('owner', timeoutMs, (query) => query<Row>(text, values));
      this.#timeoutFailure = null;
      return rows;
    } catch (error) {
      // A timer may fire a little early.
      if (monotonicMs() - beganMs > 0.9 * timeoutMs) this.#onTimeout();
      else this.#timeoutFailure = null;
      throw error;
    }
  };

  /**
   * Runs a statement for a client's read, or for other work that may take long. It fails when a statement of `query`
   * times out.
   */
  readonly read: Query = <Row>(text: string, values?: readonly unknown[]) =>
    this.#timeoutFailure !== null
      ? Promise.reject(this.#timeoutFailure)
      : this.#with('reads', READ_MS, (query) => query<Row>(text, values)).catch((error) => {
          throw this.#timeoutFailure ?? error;
        });

  /** Calls a function of the schema that returns one value. */
  async call<T>(name: string, ...values: readonly unknown[]): Promise<T> {
    const [row] = await this.query<{ value: T }>(`select ${formatCall(name, values)} as value`, values);
    return (row as { value: T }).value;
  }

  /** Calls a function of the schema that returns rows. */
  rows<Row>(name: string, values: readonly unknown[], query = this.query): Promise<Row[]> {
    return query<Row>(`select * from ${formatCall(name, values)}`, values);
  }

  /**
   * Runs statements in one transaction. The server ends it when the worker is idle for `idleMs`.
   * @throws DatabaseFailure, or what `run` throws
   */
  transaction<T>(mode: string, idleMs: number, run: (query: Query) => Promise<T>): Promise<T> {
    return this.#with('transactions', 10 * READ_MS, async (query) => {
      await query(`begin isolation level ${mode}; set local idle_in_transaction_session_timeout = ${idleMs}`);
      const result = await run(query);
      await query('commit');
      return result;
    });
  }

  /**
   * Checks the server, and brings the schema up to date. Several workers may do that at once.
   * @returns the name of the cluster, and the secret of its workers
   * @throws UsageError that says what to change
   */
  async prepare(): Promise<{ readonly cluster: string; readonly secret: string }> {
    try {
      await this.#checkServer();
      if ((await this.#version(this.read)) !== MIGRATIONS.length)
        await this.transaction('read committed', READ_MS, (query) => this.#migrate(query));
      await this.#checkRights();
      const [names] = await this.read<{ cluster: string; secret: string }>(
        'select cluster, secret from $schema.store',
      );
      this.#cluster = names?.cluster;
      return names as NonNullable<typeof names>;
    } catch (error) {
      if (!(error instanceof DatabaseFailure)) throw error;
      const advice =
        ADVICE.find(([code]) => code.test(error.code || error.message))?.[1] ??
        'check the URL, and see docs/postgres.md';
      throw this.#refusal(error.message, advice.replaceAll('$schema', this.#options.schema));
    }
  }

  /** Why this program cannot work with a schema of this version and cluster; null if it can. */
  checkCompatibility(version: number, cluster = this.#cluster): UsageError | null {
    // A schema that was created again has a new secret, so its workers could not connect to this one.
    if (cluster !== this.#cluster)
      return this.#refusal(`its schema ${this.#options.schema} was created again`, 'restart this worker');
    if (version <= MIGRATIONS.length) return null;
    const problem = `its schema ${this.#options.schema} has version ${version}, and this program knows ${MIGRATIONS.length}`;
    return this.#refusal(problem, 'a newer actorum has migrated it, so run that one');
  }

  /** Aborts the running statements, and closes the connections. A pool that belongs to the application stays open. */
  async close(): Promise<void> {
    for (const destroy of this.#busy.keys()) destroy();
    if (typeof this.#options.store === 'string')
      await Promise.all(Object.values(this.#pools).map((pool) => pool.end()));
  }

  /**
   * Treats all connections as dead. A host that has vanished closes none, so each would otherwise have to time out by
   * itself.
   */
  #onTimeout(): void {
    const text = `it has not answered within ${this.#options.timeoutMs} ms`;
    this.#timeoutFailure = new DatabaseFailure(new Error(text), false);
    this.#timeouts += 1;
    for (const [destroy, use] of this.#busy) if (use === 'reads') destroy();
  }

  /** Takes a connection from the pool. It discards those that have been idle since before the latest timeout. */
  async #connect(pool: pg.Pool): Promise<pg.PoolClient> {
    const { store, timeoutMs } = this.#options;
    for (;;) {
      const client = await (typeof store === 'string'
        ? this.#connectEitherWay(pool)
        : connectWithin(pool, Math.max(timeoutMs, CONNECT_MS)));
      const isStale = (this.#timeoutsAtUse.get(client) ?? this.#timeouts) < this.#timeouts;
      this.#timeoutsAtUse.set(client, this.#timeouts);
      if (!isStale) return client;
      client.release(true);
    }
  }

  get #isFallingBack(): boolean {
    return monotonicMs() < this.#fallbackUntilMs;
  }

  /** With `sslmode=prefer` or `allow`, a server that refuses a connection is asked again with the other choice of TLS. */
  async #connectEitherWay(pool: pg.Pool): Promise<pg.PoolClient> {
    const wasFallingBack = this.#isFallingBack;
    try {
      return await pool.connect();
    } catch (first) {
      if (!this.#hasFallback || !REFUSED_WAY.test(getErrorCode(first))) throw first;
      this.#fallbackUntilMs = wasFallingBack ? 0 : monotonicMs() + FALLBACK_MS;
      return pool.connect().catch((second) => {
        this.#fallbackUntilMs = 0;
        // Report the more helpful error: a wrong password, and not that the server refuses the second choice of TLS.
        throw /^28000|does not support SSL/.test(getErrorCode(second)) &&
          !/does not support SSL/.test(getErrorCode(first))
          ? first
          : second;
      });
    }
  }

  async #with<T>(use: Use, timeoutMs: number, run: (query: Query) => Promise<T>): Promise<T> {
    const client = await this.#connect(this.#pools[use]).catch((error) => {
      throw new DatabaseFailure(error, false);
    });
    // Without a listener, a connection that breaks between two statements would end the process.
    client.on('error', ignore);
    const destroy = () => void (this.#busy.delete(destroy) && client.release(true));
    this.#busy.set(destroy, use);
    const query: Query = async (statement, values = []) => {
      const text = statement.replaceAll('$schema', `"${this.#options.schema}"`);
      const config = { text, values: values as unknown[], types: TYPES, query_timeout: timeoutMs };
      try {
        return (await client.query(config)).rows;
      } catch (error) {
        throw new DatabaseFailure(error, true);
      }
    };
    try {
      const result = await run(query);
      if (this.#busy.delete(destroy)) client.off('error', ignore).release();
      return result;
    } finally {
      // Destroy the connection unless it was released above. That also rolls an open transaction back.
      destroy();
    }
  }

  async #checkServer(): Promise<void> {
    const names = [
      'server_version_num',
      'server_encoding',
      'synchronous_commit',
      'fsync',
      'transaction_read_only',
    ];
    const rows = await this.read<{ value: string }>('select current_setting(unnest($1::text[])) as value', [
      names,
    ]);
    const [number, encoding, synchronous, fsync, isReadOnly] = rows.map(({ value }) => value);
    const major = Math.floor(Number(number) / 10_000);
    if (major < OLDEST_SERVER)
      throw this.#refusal(`it runs PostgreSQL ${major}`, `use ${OLDEST_SERVER} or later`);
    if (encoding !== 'UTF8' && encoding !== 'SQL_ASCII')
      throw this.#refusal(`its encoding is ${encoding}`, "create a database with ENCODING 'UTF8'");
    if (isReadOnly === 'on') throw this.#refusal('it takes no writes', 'name the primary, and not a standby');
    const { warn } = this.#options.log;
    if (synchronous === 'off')
      warn(
        `${this.title} has synchronous_commit=off, which loses commits in a crash; this worker turns it on for its own`,
      );
    if (fsync === 'off') warn(`${this.title} has fsync=off, so a loss of power can destroy it; turn it on`);
  }

  /** The version of the schema; 0 if it has no tables yet. */
  async #version(query: Query): Promise<number> {
    const tables = await query("select from pg_tables where schemaname = $1 and tablename = 'store'", [
      this.#options.schema,
    ]);
    if (tables.length === 0) return 0;
    const [{ version = 0 } = {}] = await query<{ version: number }>('select version from $schema.store');
    const fault = this.checkCompatibility(version);
    if (fault !== null) throw fault;
    return version;
  }

  async #migrate(query: Query): Promise<void> {
    const { schema, log } = this.#options;
    await query('select pg_advisory_xact_lock($1)', [hash(0, `actorum ${schema}`)]);
    const version = await this.#version(query);
    if (version === MIGRATIONS.length) return;
    // Check first, because CREATE SCHEMA IF NOT EXISTS needs the right to create schemas even if this one exists.
    const schemas = await query('select from pg_namespace where nspname = $1', [schema]);
    if (schemas.length === 0) await query('create schema $schema');
    for (const migration of MIGRATIONS.slice(version))
      await query(`set local search_path = $schema; ${migration}`);
    await query(
      `insert into $schema.store (version, cluster, secret) values ($1, $2, $3)
       on conflict (is_one) do update set version = excluded.version`,
      [MIGRATIONS.length, randomId(), [1, 2, 3, 4].map(randomId).join('')],
    );
    log.info(`brought the schema ${schema} of ${this.title} to version ${MIGRATIONS.length}`);
  }

  async #checkRights(): Promise<void> {
    const { schema } = this.#options;
    const [lack] = await this.read<{ table: string; privilege: string }>(
      `select tablename as table, privilege
       from pg_tables, unnest(array['select', 'insert', 'update', 'delete', 'truncate']) privilege
       where schemaname = $1 and not has_table_privilege(format('%I.%I', schemaname, tablename), privilege) limit 1`,
      [schema],
    );
    if (lack !== undefined)
      throw this.#refusal(
        `this user lacks the right ${lack.privilege.toUpperCase()} on ${schema}.${lack.table}`,
        `connect as the owner of the schema ${schema}`,
      );
  }

  #refusal(problem: string, advice: string): UsageError {
    return new UsageError(`${this.#options.option}: cannot use ${this.title}: ${problem}`, advice);
  }
}

const ADVICE: readonly (readonly [code: RegExp, advice: string])[] = [
  [/^28000/, 'check the user in the URL, and add sslmode=verify-full if the server wants TLS'],
  [/^28|wants a password/, 'check the user and the password in the URL, or in PGUSER and PGPASSWORD'],
  [/^3D000/, 'create it, or name another one'],
  [
    /^42501/,
    'connect as the owner of the schema $schema; an administrator makes one with CREATE SCHEMA $schema AUTHORIZATION USER',
  ],
  [/^42/, 'the schema $schema has tables of another program; choose another schema'],
  [/^E(?!RR_)/, 'check the host and the port, and that the server runs'],
  [/does not support SSL/, 'turn TLS on in the server, or write sslmode=prefer'],
  [/^UNMET_DEMAND/, 'check the host in the URL, and the method for this user in pg_hba.conf'],
  [/CRL|REVOKED/, 'the server needs a certificate that is not revoked, and sslcrl a current list of each CA'],
  [/CERT|SIGNATURE/, 'name the CA of the server with sslrootcert=FILE in the URL'],
];

/** Takes a connection with a timeout, because the application's pool may have none of its own. */
function connectWithin(pool: pg.Pool, ms: number): Promise<pg.PoolClient> {
  const [connecting, timers] = [pool.connect(), new NamedTimers()];
  return new Promise((resolve, reject) => {
    timers.set('connect', ms, () => {
      reject(new Error(`the pool had no free connection for ${ms} ms`));
      connecting.then((client) => client.release(), ignore);
    });
    connecting.then(resolve, reject).finally(() => timers.clearAll());
  });
}

/** The code of an error of the driver, or its message if it has none. */
function getErrorCode(error: unknown): string {
  const { code, message } = error as Error & { code?: string };
  return code ?? message;
}

function formatCall(name: string, values: readonly unknown[]): string {
  return `$schema.${name}(${values.map((_, position) => `$${position + 1}`).join()})`;
}

function ignore(): void {}
