import { monotonicMs } from '../../../core/platform/index.ts';
import type { Query } from './migration-query.ts';
import { VIEWS } from './schema.ts';

/**
 * Gets a migration its locks, without stopping the running workers. While a statement waits for an exclusive lock,
 * PostgreSQL queues all later statements on that table behind it. So an attempt gives up soon, and is repeated after a
 * pause. Overlapping queries would defeat every such attempt, so the next one stays in the queue for longer once the
 * transactions that were in the way have ended. A backup does not end, and so earns no such patience.
 */

/** The longest wait for a table, usually and with patience, and between two statements, as shares of a lease. */
const LEASE_SHARE = { lock: 1 / 20, patientLock: 1 / 4, idle: 1 / 3 } as const;
/** The waits for a table stay below the `lock_timeout` of the workers' functions, which would otherwise fail first. */
const MAX_WAIT_MS = { lock: 500, patientLock: 1000, readers: 60_000 } as const;
/** The SQLSTATE codes of a lock timeout, a deadlock, and a transaction that was idle for too long. */
const GAVE_UP = /^(?:55P03|40P01|25P03)$/;

/** A transaction that holds a lock in the schema. `pid` is null for a prepared one. */
export type LockHolder = {
  readonly transaction: string;
  readonly pid: number | null;
  readonly user: string | null;
  readonly application: string | null;
  readonly tables: string;
};

/** Remembers which transactions have defeated an attempt, and how long they have taken to end. */
export class Patience {
  #blocked: { readonly blockers: readonly LockHolder[]; readonly sinceMs: number } | null = null;

  /** Returns how long the attempt that begins now may delay readers. It is 0 while an earlier blocker remains. */
  take(holders: readonly LockHolder[]): number {
    if (this.#blocked === null || findCommon(this.#blocked.blockers, holders).length > 0) return 0;
    const { sinceMs } = this.#blocked;
    this.#blocked = null;
    return Math.min(MAX_WAIT_MS.readers, 2 * (monotonicMs() - sinceMs));
  }

  /** Records an attempt that began at `sinceMs`, and has given up. */
  add(blockers: readonly LockHolder[], sinceMs: number): void {
    this.#blocked ??= { blockers, sinceMs };
  }
}

/**
 * Locks the views, and limits how long the transaction of `query` waits for each further lock, and keeps its locks if
 * this process stalls. The views come first: no worker reads them, and their readers then leave the tables, too.
 * @param patienceMs the result of `Patience.take`
 */
export async function beginLocking(query: Query, leaseMs: number, patienceMs: number): Promise<void> {
  const limitOf = (kind: 'lock' | 'patientLock') => Math.min(MAX_WAIT_MS[kind], LEASE_SHARE[kind] * leaseMs);
  const waitAtMost = (ms: number) =>
    query(`set local lock_timeout = ${Math.ceil(Math.max(ms, limitOf('lock')))}`);
  await query(`set local idle_in_transaction_session_timeout = ${Math.ceil(LEASE_SHARE.idle * leaseMs)}`);
  await waitAtMost(patienceMs);
  // This statement changes nothing. LOCK TABLE would also lock the tables behind the view.
  for (const view of VIEWS) await query(`alter view if exists $schema.${view} reset (check_option)`);
  const workers = await query(
    'select from $schema.sessions where ended_at is null and expires_at > clock_timestamp()',
  );
  if (workers.length > 0) await waitAtMost(Math.min(patienceMs, limitOf('patientLock')));
}

/** Whether a statement has failed because of those limits. The driver has no code for a connection that has ended. */
export function hasGivenUp({ code, message }: { readonly code: string; readonly message: string }): boolean {
  return GAVE_UP.test(code) || /is not queryable/.test(message);
}

/** Every user may read these columns, unlike the start and the statement of another user's transaction. */
export function listLockHolders(query: Query, schema: string): Promise<LockHolder[]> {
  return query<LockHolder>(
    `select l.virtualtransaction as transaction, l.pid, a.usename::text as user, a.application_name as application,
       string_agg(distinct c.relname::text, ', ' order by c.relname::text) as tables
     from pg_locks l join pg_class c on c.oid = l.relation join pg_namespace n on n.oid = c.relnamespace
       left join pg_stat_activity a on a.pid = l.pid
     where l.granted and l.database = (select oid from pg_database where datname = current_database())
       and n.nspname = $1 and c.relkind in ('r', 'v')
     group by 1, 2, 3, 4 order by 2`,
    [schema],
  );
}

/** Returns the transactions that have held their locks from one listing to another. Those of workers are much shorter. */
export function findCommon(before: readonly LockHolder[], after: readonly LockHolder[]): LockHolder[] {
  return after.filter(({ transaction }) => before.some((one) => one.transaction === transaction));
}

export function describeBlockers(blockers: readonly LockHolder[]): string {
  const texts = blockers.map(({ pid, user, application, tables }) => {
    const details = [user && `user ${user}`, application && `application ${application}`].filter(Boolean);
    const name = pid === null ? 'a prepared transaction' : `the session with pid ${pid}`;
    return `${name}${details.length > 0 ? ` (${details.join(', ')})` : ''}, which locks ${tables}`;
  });
  return texts.join(', and for ') || 'other transactions';
}
