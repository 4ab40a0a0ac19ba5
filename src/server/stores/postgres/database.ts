import type { Socket } from 'node:net';
import { context, createContextKey, ROOT_CONTEXT } from '@opentelemetry/api';
import pg from 'pg';
import { fromJson } from '../../../../machines/util/index.ts';
import { type Logger, monotonicMs, NamedTimers } from '../../../core/platform/index.ts';
import { hash, UsageError } from '../../../core/util/index.ts';
import {
  ClusterFormat,
  canOpen,
  describeWriter,
  FULL_STOP_ADVICE,
  PREVIOUS_FORMAT,
} from '../../../core/wire/index.ts';
import { isAway, type Use } from './host.ts';
import { fenceOutdatedWorkers, type Installed, migrate, needsMigration, readInstalled } from './migrate.ts';
import {
  beginLocking,
  describeBlockers,
  findCommon,
  hasGivenUp,
  listLockHolders,
  Patience,
} from './migration-locks.ts';
import type { PostgresPool } from './pool.ts';
import { Primary } from './primary.ts';
import { queryReadCommitted, REQUIRED_SETTINGS } from './read-committed.ts';
import { parseUrl } from './url.ts';

class StatementTimeout extends Error {
  constructor(ms: number) {
    super(`it has not responded within ${ms} ms`);
  }
}

/** The error thrown when a SQL statement or a connection attempt fails. */
export class DatabaseFailure extends Error {
  override readonly name = 'DatabaseFailure';
  /** The SQLSTATE code, or a system error code such as ECONNREFUSED. */
  readonly code: string;
  /** True if the statement is known to have had no effect. If false, it may have been committed. */
  readonly isDefinite: boolean;
  /** True if the worker has stopped waiting for the statement. */
  readonly isTimeout: boolean;

  constructor(error: unknown, wasSent: boolean) {
    const { message, code = '', errors } = error as Error & { code?: string; errors?: Error[] };
    super(
      /client password must be/.test(message)
        ? 'the server requires a password'
        : message || errors?.[0]?.message || code,
    );
    this.code = code;
    this.isTimeout = error instanceof StatementTimeout;
    // The outcome is unknown after an OS error (E...), a connection loss or shutdown (SQLSTATE classes 08 and 57), or
    // an internal server error (58 and XX), because any of these can occur during the commit.
    this.isDefinite = !wasSent || (/^[\dA-Z]{5}$/.test(code) && !/^(E|08|57|58|XX)/.test(code));
  }
}

/** Reports whether a statement has found corrupt data, such as a step with a wrong checksum. A retry cannot succeed. */
export function isCorruption(error: unknown): error is DatabaseFailure {
  return error instanceof DatabaseFailure && error.code === 'XX001';
}

/** Thrown by `Database.prepare` if a retry may succeed: the server is unreachable, or outdated workers still run. */
export class DatabaseAway extends UsageError {}

/** A migration has given up its wait for a lock. Each further attempt delays the running workers briefly. */
export class MigrationBlocked extends DatabaseAway {}

/**
 * Runs a SQL statement, after replacing `$schema` with the schema name.
 * @param patience multiplies the timeout of `Database.query`
 * @throws DatabaseFailure
 */
export type Query = <Row>(text: string, values?: readonly unknown[], patience?: number) => Promise<Row[]>;

/** Wraps `query` so that a statement fails unless it runs on the server that granted this session's lease. */
export function underLease(query: Query, session: string): Query {
  return (text, values = [], patience) =>
    query(
      `select * from (${text}) found where $schema.is_serving($${values.length + 1})`,
      [...values, session],
      patience,
    );
}

export type DatabaseOptions = {
  readonly store: string | PostgresPool;
  readonly schema: string;
  /** The lease. For so long, the server may be silent in `Database.query`, which runs renewals, loads and commits. */
  readonly timeoutMs: number;
  /** The user-facing name of the `store` option, for use in error messages. */
  readonly option: string;
  readonly log: Logger;
};

const CONNECT_MS = 3000;
/** The context in which an OpenTelemetry SDK records no spans, as `suppressTracing` of @opentelemetry/core builds it. */
const UNTRACED = ROOT_CONTEXT.setValue(
  createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING'),
  true,
);
const READ_MS = 30_000;
/** Overrides the `query_timeout` of an application's pool, which would end a result that is still arriving. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;
const OLDEST_SERVER = 13;

/**
 * Parsers for column values, by type OID. The driver's global parsers are not used, because the application may have
 * overridden them. All integers in the schema fit in a JavaScript number.
 */
const PARSERS = new Map<number, (text: string) => unknown>([
  [pg.types.builtins.BOOL, (text) => text === 't'],
  [pg.types.builtins.JSON, fromJson],
  ...(['INT2', 'INT4', 'INT8', 'FLOAT8', 'NUMERIC'] as const).map(
    (name) => [pg.types.builtins[name], Number] as const,
  ),
]);
const TYPES = { getTypeParser: (oid: number) => PARSERS.get(oid) ?? String } as pg.CustomTypesConfig;

/** Manages a worker's PostgreSQL connection pools, and runs SQL statements on them. */
export class Database {
  /** A description of the database for logs and error messages. It contains no credentials. */
  readonly title: string;
  /** The secret with which the cluster's workers authenticate each other. Empty until `prepare` has finished. */
  secret = '';
  /** The format that this worker writes. It follows the column `store.version`. */
  readonly format = new ClusterFormat();
  readonly #options: DatabaseOptions;
  /** Where connections come from: the hosts of a URL, or the application's own pool. */
  readonly #source: Primary | pg.Pool;
  /** The checked-out connections. Each key is a function that destroys one connection, and the value names its pool. */
  readonly #busy = new Map<() => void, Use>();
  /**
   * The error from the latest `query` timeout, or null if a later `query` has completed in time. While this is set,
   * `read` fails immediately with this error.
   */
  #timeoutFailure: DatabaseFailure | null = null;
  /**
   * The number of `query` timeouts so far. Connections last used before the latest timeout are presumed dead and
   * replaced.
   */
  #timeouts = 0;
  #cluster: string | undefined;
  readonly #patience = new Patience();
  readonly #timeoutsAtUse = new WeakMap<pg.PoolClient, number>();

  /** @throws UsageError when the URL is malformed */
  constructor(options: DatabaseOptions) {
    const { store, timeoutMs } = options;
    this.#options = options;
    this.#source =
      typeof store === 'string'
        ? new Primary(parseUrl(store, options.option), Math.max(timeoutMs, CONNECT_MS), options.log)
        : (store as pg.Pool);
    this.title = this.#source instanceof Primary ? this.#source.title : 'the database of the pool';
  }

  /** Runs a latency-critical SQL statement (a lease renewal, an actor load or a commit) with a short timeout. */
  readonly query: Query = async <Row>(text: string, values?: readonly unknown[], patience = 1) => {
    const [{ timeoutMs }, beganMs] = [this.#options, monotonicMs()];
    try {
      const rows = await this.#with('owner', Math.ceil(patience * timeoutMs), (query) =>
        query<Row>(text, values),
      );
      this.#timeoutFailure = null;
      return rows;
    } catch (error) {
      // Treat a failure after 90% of the timeout as a timeout, because timers can fire slightly early.
      if (monotonicMs() - beganMs > 0.9 * timeoutMs) this.#onTimeout();
      else this.#timeoutFailure = null;
      throw error;
    }
  };

  /**
   * Runs a client read or another potentially slow SQL statement on the `reads` pool. It fails early if a `query` call
   * times out, because the database is then presumed unreachable.
   */
  readonly read: Query = <Row>(text: string, values?: readonly unknown[]) =>
    this.#timeoutFailure !== null
      ? Promise.reject(this.#timeoutFailure)
      : this.#with('reads', READ_MS, (query) => query<Row>(text, values)).catch((error) => {
          throw this.#timeoutFailure ?? error;
        });

  /** Calls a SQL function of the schema, and returns its scalar result. */
  call<T>(name: string, ...values: readonly unknown[]): Promise<T> {
    return this.callPatiently(1, name, values);
  }

  /** Like `call`, with `patience` times the timeout. */
  async callPatiently<T>(patience: number, name: string, values: readonly unknown[]): Promise<T> {
    const text = `select ${formatCall(name, values)} as value`;
    const [row] = await this.query<{ value: T }>(text, values, patience);
    return row!.value;
  }

  /** Calls a set-returning SQL function of the schema, and returns its rows. */
  rows<Row>(name: string, values: readonly unknown[], query = this.query, patience = 1): Promise<Row[]> {
    return query<Row>(`select * from ${formatCall(name, values)}`, values, patience);
  }

  /**
   * Calls `run` inside a transaction. PostgreSQL aborts the transaction if it is idle for `idleMs`.
   * @throws DatabaseFailure, or any error thrown by `run`
   */
  transaction<T>(mode: string, idleMs: number, run: (query: Query) => Promise<T>): Promise<T> {
    return this.#with('transactions', 10 * READ_MS, async (query) => {
      await query(
        `begin isolation level ${mode}; set local idle_in_transaction_session_timeout = ${idleMs}; ${REQUIRED_SETTINGS}`,
      );
      const result = await run(query);
      await query('commit');
      return result;
    });
  }

  /**
   * Checks the server's version and settings, and applies pending schema migrations. Safe to call from several workers
   * concurrently.
   * @returns the cluster name, and the shared secret that workers use to authenticate each other
   * @throws UsageError if the database is unusable; the error includes advice on how to fix it
   * @throws DatabaseAway if the problem may be temporary
   */
  async prepare(): Promise<{ readonly cluster: string; readonly secret: string }> {
    try {
      await this.#checkServer();
      if (needsMigration(await this.#readInstalled(this.read))) await this.#tryMigration();
      await this.#checkRights();
      const [names] = await this.read<{ cluster: string; secret: string }>(
        'select cluster, secret from $schema.store',
      );
      this.#cluster = names?.cluster;
      this.secret = names?.secret ?? '';
      return names!;
    } catch (error) {
      if (!(error instanceof DatabaseFailure)) throw error;
      if (isAway(error))
        throw new DatabaseAway(
          `cannot reach ${this.title}: ${error.message}`,
          'check the host and the port, and that the server is running',
        );
      const advice =
        ADVICE.find(([code]) => code.test(error.code || error.message))?.[1] ??
        'check the URL, and see docs/postgres.md';
      throw this.#refusal(error.message, advice.replaceAll('$schema', this.#options.schema));
    }
  }

  /**
   * Adopts the format of the store. Returns an error instead if this program does not support the format, or if the
   * schema now belongs to a different cluster.
   */
  adoptFormat(version: number, cluster = this.#cluster): UsageError | null {
    // A different cluster name means that the schema was dropped and recreated. The shared secret has then changed too,
    // so new workers could not connect to this worker.
    if (cluster !== this.#cluster)
      return this.#refusal(`its schema ${this.#options.schema} was created again`, 'restart this worker');
    if (!canOpen(version)) {
      const problem = `its schema ${this.#options.schema} was written by ${describeWriter(version)}`;
      return this.#refusal(problem, 'run that version (docs/upgrades.md)');
    }
    this.format.raise(version);
    return null;
  }

  /** Aborts running statements and closes all connections. A pool supplied by the application is left open. */
  async close(): Promise<void> {
    for (const destroy of this.#busy.keys()) destroy();
    if (this.#source instanceof Primary) await this.#source.close();
  }

  /**
   * Handles a `query` timeout by treating all connections as dead. An unreachable host does not close its connections,
   * so each connection would otherwise have to time out separately.
   */
  #onTimeout(): void {
    this.#timeoutFailure = new DatabaseFailure(new StatementTimeout(this.#options.timeoutMs), false);
    this.#timeouts += 1;
    for (const [destroy, use] of this.#busy) if (use === 'reads') destroy();
  }

  /**
   * Checks out a connection. Discards any that were last used before the latest `query` timeout, and any
   * with an open transaction. An application's own pool can contain the latter if one of its ROLLBACKs timed out.
   */
  async #connect(use: Use): Promise<pg.PoolClient> {
    const source = this.#source;
    for (;;) {
      const client = await (source instanceof Primary
        ? source.connect(use)
        : connectWithin(source, Math.max(this.#options.timeoutMs, CONNECT_MS)));
      const isStale = (this.#timeoutsAtUse.get(client) ?? this.#timeouts) < this.#timeouts;
      this.#timeoutsAtUse.set(client, this.#timeouts);
      const isInTransaction = /[TE]/.test(client.getTransactionStatus() ?? 'I');
      if (!isStale && !isInTransaction) return client;
      client.release(true);
    }
  }

  /** Statements are polls, or serve many requests at once. An instrumented driver would start a trace for each. */
  #with<T>(use: Use, timeoutMs: number, run: (query: Query) => Promise<T>): Promise<T> {
    return context.with(UNTRACED, () =>
      this.#withConnection(use, timeoutMs, run).catch((error) => {
        if (error instanceof DatabaseFailure && this.#source instanceof Primary) this.#source.recheck();
        throw error;
      }),
    );
  }

  async #withConnection<T>(use: Use, timeoutMs: number, run: (query: Query) => Promise<T>): Promise<T> {
    const client = await this.#connect(use).catch((error) => {
      throw new DatabaseFailure(error, false);
    });
    // Without an error listener, a connection that breaks between two statements would crash the process.
    client.on('error', ignore);
    // Treat a cancelled wait for a synchronous standby as a failure. PostgreSQL reports success, with only a warning.
    let unconfirmed: Error | null = null;
    const onNotice = ({
      routine,
      message,
    }: {
      routine?: string | undefined;
      message?: string | undefined;
    }) => {
      if (routine === 'SyncRepWaitForLSN') unconfirmed = new Error(message);
    };
    client.on('notice', onNotice);
    const destroy = () => void (this.#busy.delete(destroy) && client.release(true));
    this.#busy.set(destroy, use);
    const query: Query = async (statement, values = []) => {
      const text = statement.replaceAll('$schema', `"${this.#options.schema}"`);
      const config = { text, values: values as unknown[], types: TYPES, query_timeout: NO_TIMEOUT_MS };
      try {
        const result = use === 'transactions' ? client.query(config) : queryReadCommitted(client, config);
        const { rows } = await failOnSilence(client, timeoutMs, result);
        if (unconfirmed !== null) throw unconfirmed;
        return rows;
      } catch (error) {
        throw new DatabaseFailure(error, true);
      }
    };
    try {
      const result = await run(query);
      if (this.#busy.delete(destroy)) client.off('error', ignore).off('notice', onNotice).release();
      return result;
    } finally {
      // Destroy the connection unless it was released above, which also rolls back any open transaction. An explicit
      // ROLLBACK could time out behind a running statement, and leave the transaction open in the pool.
      destroy();
    }
  }

  async #checkServer(): Promise<void> {
    const names = ['server_version_num', 'server_encoding', 'fsync', 'transaction_read_only'];
    const rows = await this.read<{ value: string }>('select current_setting(unnest($1::text[])) as value', [
      names,
    ]);
    const [number, encoding, fsync, isReadOnly] = rows.map(({ value }) => value);
    const major = Math.floor(Number(number) / 10_000);
    if (major < OLDEST_SERVER)
      throw this.#refusal(`it runs PostgreSQL ${major}`, `use ${OLDEST_SERVER} or later`);
    if (encoding !== 'UTF8' && encoding !== 'SQL_ASCII')
      throw this.#refusal(`its encoding is ${encoding}`, "create a database with ENCODING 'UTF8'");
    if (isReadOnly === 'on')
      throw this.#refusal('it is read-only', 'connect to the primary instead of a standby');
    if (fsync === 'off')
      this.#options.log.warn(`${this.title} has fsync=off, so a power failure can corrupt it; turn it on`);
  }

  /** @throws UsageError if this program cannot open the format of the store */
  async #readInstalled(query: Query): Promise<Installed | null> {
    const installed = await readInstalled(query, this.#options.schema);
    const fault = installed && this.adoptFormat(installed.version);
    if (fault !== null) throw fault;
    return installed;
  }

  /** @throws MigrationBlocked */
  async #tryMigration(): Promise<void> {
    const { schema } = this.#options;
    const holders = await listLockHolders(this.read, schema);
    const [beganMs, patienceMs] = [monotonicMs(), this.#patience.take(holders)];
    try {
      await this.transaction('read committed', READ_MS, (query) => this.#migrate(query, patienceMs));
    } catch (error) {
      if (!(error instanceof DatabaseFailure && hasGivenUp(error))) throw error;
      const blockers = findCommon(holders, await listLockHolders(this.read, schema));
      this.#patience.add(blockers, beganMs);
      throw new MigrationBlocked(
        `the migration of the schema ${schema} waits for ${describeBlockers(blockers)}`,
        'let that transaction finish, such as a backup; the running workers go on meanwhile',
      );
    }
  }

  async #migrate(query: Query, patienceMs: number): Promise<void> {
    const { schema, log, timeoutMs } = this.#options;
    await query('select pg_advisory_xact_lock($1)', [hash(0, `actorum ${schema}`)]);
    const installed = await this.#readInstalled(query);
    if (!needsMigration(installed)) return;
    if (installed !== null) await beginLocking(query, timeoutMs, patienceMs);
    const outdated =
      installed && installed.version < PREVIOUS_FORMAT ? await fenceOutdatedWorkers(query) : [];
    if (outdated.length > 0)
      throw new DatabaseAway(
        `the schema ${schema} is in use by ${outdated.join(', ')} in format ${installed?.version}, and this worker runs only beside format ${PREVIOUS_FORMAT} or later`,
        FULL_STOP_ADVICE,
      );
    await migrate(query, schema, installed);
    log.info(`${installed === null ? 'created' : 'migrated'} the schema ${schema} of ${this.title}`);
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
        `this user lacks the privilege ${lack.privilege.toUpperCase()} on ${schema}.${lack.table}`,
        `connect as the owner of the schema ${schema}`,
      );
  }

  #refusal(problem: string, advice: string): UsageError {
    return new UsageError(`${this.#options.option}: cannot use ${this.title}: ${problem}`, advice);
  }
}

const ADVICE: readonly (readonly [code: RegExp, advice: string])[] = [
  [/^28000/, 'check the user in the URL, and add sslmode=verify-full if the server requires TLS'],
  [/^28|requires a password/, 'check the user and the password in the URL, or in PGUSER and PGPASSWORD'],
  [/^3D000/, 'create it, or name another one'],
  [
    /^42501/,
    'connect as the owner of the schema $schema; an administrator makes one with CREATE SCHEMA $schema AUTHORIZATION USER',
  ],
  [/^42/, 'the schema $schema contains tables from another program; choose another schema'],
  [/^53100/, 'the schema is unchanged; free disk space on the server, and start this worker again'],
  [/^E(?!RR_)/, 'check the host and the port, and that the server is running'],
  [/does not support SSL/, 'turn TLS on in the server, or write sslmode=prefer'],
  [/^UNMET_DEMAND/, 'check the host in the URL, and the method for this user in pg_hba.conf'],
  [/CRL|REVOKED/, 'the server needs a certificate that is not revoked, and sslcrl a current list of each CA'],
  [/CERT|SIGNATURE/, 'name the CA of the server with sslrootcert=FILE in the URL'],
];

/** Checks out a connection, and fails after `ms`. A pool supplied by the application may have no timeout of its own. */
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

/** Fails once the server has sent nothing for `ms`. A long result may take any time, as long as it keeps arriving. */
function failOnSilence<T>(client: pg.PoolClient, ms: number, result: Promise<T>): Promise<T> {
  // A client of `pg.native` has no socket, so its whole result must arrive within `ms`.
  const socket = ((client as Partial<pg.Client>).connection?.stream ?? { bytesRead: 0 }) as Socket;
  const timers = new NamedTimers();
  return new Promise<T>((resolve, reject) => {
    const watch = (bytesRead: number) =>
      timers.set('silence', ms, () =>
        socket.bytesRead === bytesRead ? reject(new StatementTimeout(ms)) : watch(socket.bytesRead),
      );
    watch(socket.bytesRead);
    result.then(resolve, reject).finally(() => timers.clearAll());
  });
}

function formatCall(name: string, values: readonly unknown[]): string {
  return `$schema.${name}(${values.map((_, position) => `$${position + 1}`).join()})`;
}

function ignore(): void {}
