import { type Logger, monotonicMs, NamedTimers } from '../../../core/platform/index.ts';
import { type Database, DatabaseFailure } from './database.ts';

/** The oldest open transaction. Without `pg_read_all_stats`, `state` and `age_ms` are null for other users. */
type Holder = {
  /** The process id of the session. Null for a prepared transaction, whose name is then in `application`. */
  readonly pid: number | null;
  readonly user: string;
  readonly application: string;
  readonly database: string;
  readonly state: string | null;
  readonly age_ms: number | null;
  /** The transaction's xmin horizon: vacuum must keep all row versions from this transaction id on. */
  readonly horizon: string;
};

/**
 * SQL that finds the transaction with the oldest xmin horizon, which is the one that blocks vacuum. A transaction id
 * blocks vacuum in all databases of the server, and a snapshot only in its own. The isolation level is ignored, because
 * even an idle READ COMMITTED transaction can hold a snapshot. In a tie, the owner of the transaction id is reported.
 */
const OLDEST = `
  select pid, "user", application, database, state, extract(epoch from now() - began) * 1000 as age_ms, horizon::text
  from (
    select pid, usename, application_name, datname, state, xact_start, horizon, horizon = backend_xid
    from pg_stat_activity, unnest(array[backend_xid, case when datname = current_database() then backend_xmin end]) horizon
    where horizon is not null and usename is not null and pid <> pg_backend_pid()
    union all
    select null, owner, gid, database, 'prepared', prepared, transaction, true from pg_prepared_xacts
  ) holders (pid, "user", application, database, state, began, horizon, is_own)
  order by age(horizon) desc, is_own desc nulls last, began, pid limit 1`;

const WARN_AFTER_MS = 30_000;
const CHECKS_UNTIL_WARNING = 6;

/**
 * Warns about long-running transactions in any session of the database. Vacuum cannot remove the row versions that such
 * a transaction may see, so the worker's commits get slower until it ends.
 */
export class OldTransactions {
  /** The age of the oldest open transaction at the latest check; 0 if there was none. */
  ageMs = 0;
  /** A message that names the long-running transaction and says how to end it. Null if there is none. */
  warning: string | null = null;
  readonly #database: Database;
  readonly #log: Logger;
  readonly #warnAfterMs: number;
  readonly #timers = new NamedTimers();
  #oldest: { readonly key: string; readonly firstSeenMs: number; isLogged: boolean } | null = null;
  #isClosed = false;

  constructor(database: Database, log: Logger, warnAfterMs = WARN_AFTER_MS) {
    this.#database = database;
    this.#log = log;
    this.#warnAfterMs = warnAfterMs;
    this.#checkLater();
  }

  close(): void {
    this.#isClosed = true;
    this.#timers.clearAll();
  }

  #checkLater(): void {
    this.#timers.set('check', this.#warnAfterMs / CHECKS_UNTIL_WARNING, async () => {
      try {
        const [holder] = await this.#database.read<Holder>(OLDEST);
        this.#follow(holder);
      } catch (error) {
        // Ignore database failures here, because `Worker` already logs outages.
        if (!(error instanceof DatabaseFailure)) throw error;
      }
      if (!this.#isClosed) this.#checkLater();
    });
  }

  #follow(holder: Holder | undefined): void {
    const key = `${holder?.pid} ${holder?.horizon}`;
    if (key !== this.#oldest?.key) {
      if (this.#oldest?.isLogged) this.#log.info(`the old transaction in ${this.#database.title} has ended`);
      this.#oldest = { key, firstSeenMs: monotonicMs(), isLogged: false };
    }
    this.ageMs = holder === undefined ? 0 : (holder.age_ms ?? monotonicMs() - this.#oldest.firstSeenMs);
    this.warning = null;
    if (holder === undefined || this.ageMs < this.#warnAfterMs) return;
    this.warning = describeHolder(holder, this.ageMs);
    if (!this.#oldest.isLogged) this.#log.warn(this.warning);
    this.#oldest.isLogged = true;
  }
}

function describeHolder({ pid, user, application, database, state }: Holder, ageMs: number): string {
  const harm =
    `has been open for at least ${Math.floor(ageMs / 1000)} s. ` +
    'This blocks vacuum, so each event gets more expensive';
  if (pid === null)
    return `the prepared transaction '${application}' of the user ${user} ${harm}. Commit it or roll it back`;
  const facts = [
    `user ${user}`,
    `database ${database}`,
    application && `application "${application}"`,
    state,
  ];
  return (
    `a transaction of the PostgreSQL session with pid ${pid} (${facts.filter(Boolean).join(', ')}) ${harm}. ` +
    `If it is idle, end it with SELECT pg_terminate_backend(${pid}), and set idle_in_transaction_session_timeout`
  );
}
