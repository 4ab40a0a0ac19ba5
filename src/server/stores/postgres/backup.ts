import { interval } from 'rxjs';
import { ERROR } from '../../../../machines/error-codes.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import type { BackupHeader, BackupStore } from '../../actors/backup-store.ts';
import type { OutboxMessage, StoredStep } from '../../wire/actor-changes.ts';
import { encodeRow, encodeStep } from '../../wire/actor-encoding.ts';
import type { BackupRecord } from '../../wire/backup.ts';
import { encodeClientRecords } from '../../wire/idempotency.ts';
import type { Outcome, RestoreOperation } from '../../wire/operations.ts';
import { type Database, DatabaseFailure, type Query, underLease } from './database.ts';
import { asUnavailable } from './reads.ts';
import {
  type ActorColumns,
  decodeOutcome,
  decodeRowColumns,
  decodeStepColumns,
  fromText,
  MAX_TYPE_BYTES,
  RowWrites,
  toText,
} from './rows.ts';
import { selectTexts, TEXT_BYTES, VIEW_BYTES, VISIBLE_REQUESTS, WHOLE_VIEW } from './schema.ts';
import type { Worker } from './worker.ts';

/** The number of rows that a backup fetches in one round trip, by the size of a row. One row can reach 12 MB. */
const PAGES = [
  { size: '<= 6000', rows: 1000 },
  { size: 'between 6001 and 100000', rows: 64 },
  { size: '> 100000', rows: 2 },
] as const;
/** Idle timeouts for backup and restore transactions. PostgreSQL aborts a transaction that is idle for longer. */
const IDLE_MS = { backup: 90_000, restore: 10_000 } as const;

/**
 * Implements backup and restore for PostgreSQL. The format is the same as the Raft store's, so actors can be migrated
 * between the two stores.
 */
export function backupStore(database: Database, worker: Pick<Worker, 'requireLease'>): BackupStore {
  return {
    async backup(send) {
      const session = await worker.requireLease();
      await database
        .transaction('repeatable read, read only', IDLE_MS.backup, async (query) => {
          const text = 'select cluster, $schema.highest_index() as index from $schema.store';
          const [header] = (await underLease(query, session.id)<BackupHeader>(text)) as [BackupHeader];
          // A slow client may need longer for a page than the transaction may be idle. A failure shows at the next page.
          const keepAlive = interval(IDLE_MS.backup / 3).subscribe(() => query('select').catch(() => {}));
          await send(header, readPages(query)).finally(() => keepAlive.unsubscribe());
        })
        .catch(asUnavailable);
    },
    async restore(op) {
      const outcome = await database
        .transaction('read committed', IDLE_MS.restore, (query) => restore(query, op))
        .catch((error: unknown): Outcome => {
          if (!(error instanceof DatabaseFailure)) throw error;
          // These SQLSTATE classes mean that the backup itself is invalid: a duplicate record (21), malformed data
          // (22), a constraint violation (23), or an exceeded limit (54).
          if (/^(21|22|23|54)/.test(error.code))
            return refused(`the database refuses a record: ${error.message}`);
          return {
            type: 'error',
            code: ERROR.timeout,
            text: `the database does not respond: ${error.message}`,
          };
        });
      return { outcome, index: op.action === 'end' ? op.floor : 0 };
    },
  };
}

async function* readPages(query: Query): AsyncGenerator<readonly string[], void> {
  /**
   * Yields the results of a query as pages of backup records: all small rows first, then all large rows.
   * @param bytes the SQL expression for the size of a row
   */
  async function* all<Row>(
    select: string,
    bytes: string,
    toRecords: (row: Row) => BackupRecord | readonly BackupRecord[],
  ) {
    for (const { size, rows: count } of PAGES) {
      await query(`declare found no scroll cursor for select * from (${select}) t where ${bytes} ${size}`);
      const next = () => query<Row>(`fetch ${count} from found`);
      for (let rows = await next(); rows.length > 0; rows = await next())
        yield rows.flatMap(toRecords).map((record) => JSON.stringify(record));
      await query('close found');
    }
  }
  yield* all<ActorColumns>(
    `select name, index, since_ms, first_step, next_step, due_ms, needs_recovery, listing, ${selectTexts('long_text')},
       ${TEXT_BYTES} as text_bytes
     from $schema.actor_rows`,
    'text_bytes + octet_length(listing)',
    (columns) => ({
      actor: fromText(columns.name),
      index: columns.index,
      since: columns.since_ms,
      steps: [columns.first_step, columns.next_step],
      row: encodeRow(decodeRowColumns(columns)),
    }),
  );
  yield* all<{ name: string; number: number; index: number; before: number } & StoredStep>(
    `select s.name, s.number, s.index, s.before, s.cause, s.emitted, ${WHOLE_VIEW} as view, ${VIEW_BYTES} as view_bytes
     from $schema.steps s join $schema.actor_rows a using (name) where s.index >= a.born and s.number >= a.first_step`,
    'octet_length(cause) + view_bytes + octet_length(emitted)',
    ({ name, number, index, before, ...step }) => ({
      history: fromText(name),
      number,
      index,
      before,
      step: encodeStep(decodeStepColumns(step)),
    }),
  );
  // Commit indexes from different workers are not comparable, so export every outbox message with index 0. The row
  // number (`place`) preserves the order of the messages.
  yield* all<{ message: string; is_dead_letter: boolean; place: number }>(
    'select message, is_dead_letter, row_number() over (order by position, index, place) - 1 as place from $schema.outbox',
    'octet_length(message)',
    ({ message, is_dead_letter: isDeadLetter, place }) => ({
      message: { ...(fromJson(message) as OutboxMessage), ...(isDeadLetter && { isDeadLetter }) },
      index: 0,
      place,
    }),
  );
  yield* all<{
    series: string;
    floor: number;
    retention_ms: number;
    results: [number, number, string, number, string | null][];
  }>(
    `select coalesce(max(series), key) as series, coalesce(max(index) filter (where number < 0), 0) as floor,
       coalesce(json_agg(json_build_array(number, index, outcome, hash, actor) order by number)
         filter (where number >= 0), '[]') as results,
       greatest(0, ceil(1000 * extract(epoch from max(expires_at) - now()))) as retention_ms,
       sum(octet_length(outcome)) as bytes
     from ${VISIBLE_REQUESTS} v group by key`,
    'bytes',
    ({ series, floor, results, retention_ms: retentionMs }) =>
      encodeClientRecords(
        fromText(series),
        floor,
        results.map(([number, index, outcome, hash, actor]) => ({
          number,
          index,
          outcome: decodeOutcome(outcome),
          hash,
          actor: actor === null ? undefined : fromText(actor),
        })),
        retentionMs,
      ),
  );
}

const DONE: Outcome = { type: 'restore_ok' };
const refused = (text: string): Outcome => ({ type: 'error', code: ERROR.abort, text });

/**
 * Handles one restore request: loading a chunk of the backup, finishing, or aborting. While a restore is in progress,
 * no worker has a session and all reads fail. If a restore stalls for ten seconds, the next worker to join aborts it.
 */
async function restore(query: Query, op: RestoreOperation): Promise<Outcome> {
  type Status = { id: string; parts: number; is_open: boolean };
  let [{ id, parts, is_open: isOpen }] = (await query<Status>(
    'select restore_id as id, restore_parts as parts, restore_time is not null as is_open from $schema.store for update',
  )) as [Status];
  if (toText(op.id) !== id) {
    if (op.action === 'abort') return DONE;
    if (isOpen)
      return { type: 'error', code: ERROR.temporarilyUnavailable, text: 'another restore is in progress' };
    if (op.action !== 'load' || op.part !== 0) return refused('the restore was aborted');
    if (!(await begin(query)))
      return refused('the cluster is not empty; restore into a new schema or database');
    [parts, isOpen] = [0, true];
  }
  if (op.action === 'abort') {
    if (isOpen) await query('select $schema.abort_restore()');
    return DONE;
  }
  if (parts < 0) return refused('the restore was aborted');
  if (!isOpen || (op.action === 'load' && op.part < parts)) return DONE;
  if ((op.action === 'load' ? op.part : op.parts) !== parts)
    return refused(`the cluster has ${parts} parts of this restore`);
  if (op.action === 'end') {
    await query(
      "update $schema.store set restore_time = null, skipped = '{}', floor = greatest($1, $schema.highest_index() + 1)",
      [op.floor],
    );
    return DONE;
  }
  const writes = new RowWrites();
  for (const record of op.records as readonly BackupRecord[]) {
    if ('key' in record || 'lease' in record)
      return refused(
        'the backup has keys, and PostgreSQL holds only actors; add --without-keys to leave them out',
      );
    if ('actor' in record && Buffer.byteLength(toText(record.actor.split('/', 1).join())) > MAX_TYPE_BYTES)
      return refused(`the type of ${record.actor.slice(0, 60)}… has more than ${MAX_TYPE_BYTES} bytes`);
    writes.load(record);
  }
  const lists = writes.lists(0);
  await query(`select $schema.write(0, ${lists.map((_, position) => `$${position + 1}`)})`, lists);
  await query(
    'update $schema.store set restore_id = $1, restore_parts = $2, restore_time = clock_timestamp()',
    [toText(op.id), parts + 1],
  );
  return DONE;
}

/**
 * Starts a restore by ending all worker sessions. Returns false if the database already contains actors or messages.
 */
async function begin(query: Query): Promise<boolean> {
  const isEmpty = async () =>
    (await query('(select from $schema.actor_rows limit 1) union all (select from $schema.outbox limit 1)'))
      .length === 0;
  if (!(await isEmpty())) return false;
  await query(
    'select $schema.end_sessions(array(select session from $schema.sessions where ended_at is null))',
  );
  // Check again, because a worker may have committed before its session ended.
  if (!(await isEmpty())) return false;
  // Remove the leftover history of deleted actors, whose primary keys could collide with those of the restored history.
  await query('delete from $schema.steps; delete from $schema.long_texts; delete from $schema.garbage');
  return true;
}
