import { monotonicMs, NamedTimers } from '../../host/clock.ts';
import type { Logger } from '../../host/log.ts';
import { type Database, DatabaseFailure } from './database.ts';

/** A row of `OLDEST`. PostgreSQL hides `state` and `age_ms` of other users from a user without `pg_read_all_stats`. */
type Holder = {
  /** The process of the session; null for a prepared transaction, whose name is then in `application`. */
  readonly pid: number | null;
  readonly user: string;
  readonly application: string;
  readonly database: string;
  readonly state: string | null;
  readonly age_ms: number | null;
  /** The oldest transaction id whose rows vacuum must keep for it. */
  readonly horizon: string;
};

/**
 * Finds the transaction that holds vacuum back furthest. A transaction id does that in all databases of the server, and
 * a snapshot only in its own. An idle READ COMMITTED transaction keeps a snapshot if its last query had a parameter, so
 * the isolation level decides nothing. All snapshots reach back to the oldest transaction id, so its owner wins a tie.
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
 * Watches for a transaction that stays open, in any session of the database. Vacuum cannot remove the row versions that
 * such a transaction may see, so each commit of a worker gets slower for as long as it lasts.
 */
export class OldTransactions {
  /** The age of the oldest open transaction at the latest check; 0 if there was none. */
  ageMs = 0;
  /** Names the transaction, and how to end it. Null unless one is older than the limit. */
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
        // `Worker` logs outages of the database.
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
    'Vacuum cannot clean up meanwhile, so each event gets more expensive';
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
