import { counted, formatMs } from '../../../core/util/index.ts';
import { HttpError } from '../../util/http-error.ts';
import { DatabaseFailure } from './database.ts';
import type { OldTransactions } from './old-transactions.ts';
import type { Router } from './router.ts';
import { PARTITIONS } from './rows.ts';
import type { Worker } from './worker.ts';

/** The status of one worker, as reported by `GET /status`. */
export type WorkerHealth = {
  readonly id: string;
  readonly address: string;
  /** The version of actorum that the worker runs. */
  readonly version: string;
  readonly partitions: number;
  /** The duration of the worker's lease. `leaseLeftMs` is the remaining time, by the database's clock. */
  readonly leaseMs: number;
  readonly leaseLeftMs: number;
  /** Whether the worker that serves `GET /status` is connected to this worker. */
  readonly isReachable: boolean;
};

export type DatabaseHealth = {
  /** The PostgreSQL server's version. */
  readonly version: string;
  /** The total size of the store's tables and indexes. Free disk space is unknown: PostgreSQL does not report it. */
  readonly bytes: number;
  readonly oldestTransactionMs: number;
  /** The standby servers. `mode` and `lagBytes` are null unless the database user has the role `pg_read_all_stats`. */
  readonly standbys: readonly {
    readonly name: string;
    readonly mode: 'async' | 'potential' | 'sync' | 'quorum' | null;
    readonly lagBytes: number | null;
  }[];
};

/** The response of `GET /status`. If this worker has no lease, `workers` and `database` are empty, with a warning. */
export type WorkersHealth = {
  readonly store: 'postgres';
  readonly node: string;
  readonly partitions: number;
  readonly workers: readonly WorkerHealth[];
  readonly database: DatabaseHealth | null;
  /** The problems that need an operator's attention, as one message each. */
  readonly warnings: readonly string[];
};

export type HealthSources = {
  readonly id: string;
  /** The unique name of this worker's process. */
  readonly process: string;
  readonly worker: Worker;
  readonly router: Router;
  readonly oldTransactions: OldTransactions;
};

type Row = Omit<DatabaseHealth, 'oldestTransactionMs'> & {
  readonly sessions: readonly (Omit<WorkerHealth, 'isReachable'> & { readonly process: string })[];
  /** The number of distinct code versions among the workers. More than one means that a deploy is in progress. */
  readonly codes: number;
};

const STATUS = `
  select split_part(current_setting('server_version'), ' ', 1) as version,
    (select sum(pg_total_relation_size(oid)) from pg_class
      where relnamespace = '$schema'::regnamespace and relkind = 'r') as bytes,
    (select coalesce(json_agg(json_build_object('name', application_name, 'mode', sync_state,
        'lagBytes', case when flush_lsn is not null then pg_current_wal_lsn() - flush_lsn end) order by application_name), '[]')
      from pg_stat_replication) as standbys,
    (select count(distinct code) from $schema.sessions where ended_at is null) as codes,
    (select coalesce(json_agg(json_build_object('id', worker, 'process', process, 'address', address, 'version', program,
        'partitions', (select count(*) from $schema.partitions p where p.session = s.session),
        'leaseMs', round(extract(epoch from lease) * 1000),
        'leaseLeftMs', greatest(0, round(extract(epoch from expires_at - clock_timestamp()) * 1000))) order by worker, address), '[]')
      from $schema.sessions s where ended_at is null) as sessions`;

/** Builds the response of `GET /status`: the health of all workers and of the database, as this worker sees it. */
export async function describeHealth(sources: HealthSources): Promise<WorkersHealth> {
  const { id, process, worker, router, oldTransactions } = sources;
  const common = { store: 'postgres', node: id, partitions: PARTITIONS } as const;
  let row: Row;
  try {
    [row] = (await worker.read<Row>(STATUS)) as [Row];
  } catch (error) {
    if (!(error instanceof DatabaseFailure || error instanceof HttpError)) throw error;
    return { ...common, workers: [], database: null, warnings: [`${id} cannot serve: ${error.message}`] };
  }
  const { sessions, codes, ...database } = row;
  const connected = router.transport?.peers().flatMap((peer) => (peer.isConnected ? peer.id : [])) ?? [];
  const workers = sessions.map(({ process: name, ...session }) => ({
    ...session,
    isReachable: name === process || connected.includes(name),
  }));
  const warnings = findWorkerWarnings(id, workers, codes);
  if (oldTransactions.warning !== null) warnings.push(oldTransactions.warning);
  if (worker.counts.rollbacks > 0)
    warnings.push(`the database has lost confirmed commits since ${id} started; its log has the details`);
  return {
    ...common,
    workers,
    database: { ...database, oldestTransactionMs: oldTransactions.ageMs },
    warnings,
  };
}

function findWorkerWarnings(self: string, workers: readonly WorkerHealth[], codes: number): string[] {
  const warnings: string[] = [];
  const free = PARTITIONS - workers.reduce((sum, { partitions }) => sum + partitions, 0);
  if (free > 0)
    warnings.push(`${counted(free, 'partition has', 'partitions have')} no owner; their events wait for one`);
  for (const { id, address, isReachable, leaseMs, leaseLeftMs } of workers) {
    if (leaseLeftMs < leaseMs / 2)
      warnings.push(
        `${id} has not renewed its lease for ${formatMs(leaseMs - leaseLeftMs)}; others take over when it expires`,
      );
    else if (!isReachable)
      warnings.push(
        `${self} cannot reach ${id} at ${address}; check the network, and --listen or --advertise of ${id}`,
      );
  }
  const versions = [...new Set(workers.map(({ version }) => version))];
  if (versions.length > 1)
    warnings.push(`the workers run the versions ${versions.join(' and ')}; finish the upgrade`);
  if (codes > 1) warnings.push('the workers run different machines; finish the deploy');
  return warnings;
}
