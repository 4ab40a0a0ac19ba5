import { ERROR } from '../../../../../machines/error-codes.ts';
import type { StateItem } from '../../../../../machines/raft/index.ts';
import {
  type FrozenItems,
  hasItem,
  type RestoreStatus,
  readRestoreStatus,
  type StateItems,
  storeRestoreStatus,
  takeExisting,
  walkItems,
} from '../../../../core/replica/raft/index.ts';
import {
  JSON_KEY_PREFIX,
  keyOfName,
  loadKey,
  nameOfKey,
  PAGE_PREFIX,
  type PageItem,
  STRING_KEY_PREFIX,
} from '../../../../core/replica/raft/registers/index.ts';
import type { Sliced } from '../../../../core/util/index.ts';
import { encodeKey, type KeyItem, PageReader } from '../../../../core/wire/index.ts';
import type { BackupRecord } from '../../../wire/backup.ts';
import { fromPrintable, toPrintable } from '../../../wire/content.ts';
import type { Outcome, RestoreOperation } from '../../../wire/operations.ts';
import type { KeyStore } from '../keys/key-store.ts';
import { LEASE_COUNTERS } from '../keys/lease-items.ts';
import { LEASE_PAGE_PREFIX, listLeases } from '../keys/lease-table.ts';
import { toBackupRecords } from './actor-backup.ts';
import { ACTOR_PREFIXES, ACTORS_PREFIX } from './actor-items.ts';
import type { ActorTables } from './actor-tables.ts';
import { createRecordEncoder, EXPIRY_PREFIX, loadClientRecord, REQUESTS_PREFIX } from './idempotency.ts';
import { OUTBOX_PREFIX } from './outbox-tables.ts';

/** This module converts the replicated state to backup records, and restores the state from such records. */

const KEY_PREFIXES = [PAGE_PREFIX, JSON_KEY_PREFIX];
/** The key prefixes of the state items that restoring a backup writes, except blocks of values and the indexes of pages. */
const RESTORED_PREFIXES = [
  LEASE_PAGE_PREFIX,
  ...LEASE_COUNTERS,
  ...KEY_PREFIXES,
  ...ACTOR_PREFIXES,
  REQUESTS_PREFIX,
  EXPIRY_PREFIX,
];
/** A backup page ends as soon as it reaches either this many records or this many characters. */
const PAGE_LIMITS = { items: 500, characters: 256 * 1024 } as const;
/** The maximum number of items per key prefix that one `abort` operation scans. Later operations do the rest. */
export const MAX_ITEMS_PER_ABORT = 1000;

/**
 * Yields the backup records of a frozen state as pages of JSON strings. The live state may change between pages. During
 * work without output it yields empty pages, so that the caller can let other tasks run.
 * @throws StorageError if a record is corrupt or missing. The node has then stopped
 */
export function* backupPages(items: FrozenItems): Generator<readonly string[], void> {
  const encodeClient = createRecordEncoder(items);
  for (const prefix of RESTORED_PREFIXES) {
    let page: string[] = [];
    let characters = 0;
    let removedItemCount = 0;
    for (const [name, item] of walkItems(items, prefix)) {
      if (item === undefined) {
        removedItemCount += 1;
        if (removedItemCount % PAGE_LIMITS.items === 0) yield [];
        continue;
      }
      const records =
        prefix === REQUESTS_PREFIX ? [encodeClient(name, item)] : toRecords([name, item], items);
      // The rest of this prefix belongs to an index, which is not part of a backup.
      if (records === null) break;
      for (const record of records) {
        const text = JSON.stringify(record);
        page.push(text);
        characters += text.length;
        if (page.length < PAGE_LIMITS.items && characters < PAGE_LIMITS.characters) continue;
        yield page;
        page = [];
        characters = 0;
      }
    }
    if (page.length > 0) yield page;
  }
  // Only a read of the whole checkpoint shows that no record is missing.
  for (const _ of items.readAll()) yield [];
}

function toRecords([name, item]: StateItem, items: FrozenItems): Iterable<BackupRecord> | null {
  if (LEASE_COUNTERS.some((prefix) => name.startsWith(prefix))) return null;
  if (name.startsWith(LEASE_PAGE_PREFIX)) return toLeaseRecords(item as PageItem);
  if (name.startsWith(PAGE_PREFIX)) return toKeyRecords(new PageReader((item as PageItem)[1]), items);
  if (name.startsWith(JSON_KEY_PREFIX)) return [toKeyRecord(name, item as KeyItem, items)];
  return toBackupRecords(name, item, items);
}

function toLeaseRecords(page: PageItem): BackupRecord[] | null {
  const leases = listLeases(page);
  if (leases.length === 0) return null;
  return leases.map(([lease, { ttlMs, owner }]) => ({ lease, ttlMs, ...(owner !== undefined && { owner }) }));
}

/** Reads one value at a time, because those of a page may be large. */
function* toKeyRecords(page: PageReader, items: FrozenItems): Iterable<BackupRecord> {
  for (let record = 0; record < page.count; record += 1)
    yield toKeyRecord(STRING_KEY_PREFIX + page.keyAt(record), page.itemAt(record), items);
}

function toKeyRecord(name: string, item: KeyItem, items: FrozenItems): BackupRecord {
  const {
    written: index,
    value,
    created,
    version,
    lease,
    encoding,
  } = toPrintable(loadKey(items, name, item));
  const isRewritten = created !== index || version > 1;
  return {
    key: keyOfName(name),
    value,
    index,
    ...(isRewritten && { created, version }),
    ...(lease && { lease }),
    ...(encoding && { encoding }),
  };
}

const RESTORE_OK = { type: 'restore_ok' } as const;

/** The error returned to ordinary requests while a backup is being restored. */
export const RESTORING_ERROR = {
  type: 'error',
  code: ERROR.temporarilyUnavailable,
  text: 'the cluster is restoring a backup',
} as const;

export type RestorableState = {
  readonly items: StateItems;
  readonly actorTables: ActorTables;
  readonly keys: KeyStore;
};

/**
 * Applies one operation of a restore: loads a part of the backup, finishes, or aborts. A restore is atomic: the cluster
 * serves no clients while it is in progress, and aborting it leaves the cluster empty again.
 * @param logIndex the index of the log entry that contains `op`
 */
export function* applyRestore(
  state: RestorableState,
  op: RestoreOperation,
  logIndex: number,
): Sliced<Outcome> {
  const { items } = state;
  let status = readRestoreStatus(items);
  const revision = logIndex + status.offset;
  const createRefusal = (text: string) => ({ type: 'error', code: ERROR.abort, text }) as const;
  if (op.id !== status.id) {
    if (op.action === 'abort') return RESTORE_OK;
    if (status.phase !== 'over') return { ...RESTORING_ERROR, text: 'another restore is in progress' };
    if (op.action !== 'load' || op.part !== 0) return createRefusal('the restore was aborted');
    if (yield* hasData(items))
      return createRefusal('the cluster is not empty; restore into nodes with new data directories');
    status = { ...status, id: op.id, phase: 'loading', parts: 0, began: revision, after: null };
  }
  if (op.action === 'abort') {
    if (status.phase === 'over') return RESTORE_OK;
    const after = yield* removeNextBatch(state, status);
    if (after === null) yield* state.keys.clearValues();
    status = { ...status, phase: after === null ? 'over' : 'aborting', parts: -1, after };
  } else if (status.parts < 0) return createRefusal('the restore was aborted');
  else if (status.phase === 'over' || (op.action === 'load' && op.part < status.parts)) return RESTORE_OK;
  else if ((op.action === 'load' ? op.part : op.parts) !== status.parts)
    return createRefusal(`the cluster has ${status.parts} parts of this restore`);
  else if (op.action === 'load') {
    for (const [position, record] of op.records.entries())
      importRecord(state, record as BackupRecord, revision, position);
    status = { ...status, parts: status.parts + 1 };
  } else {
    const floor = Math.max(op.floor, revision);
    status = { ...status, phase: 'over', floor, offset: floor - logIndex };
  }
  storeRestoreStatus(items, revision, status);
  return RESTORE_OK;
}

function* hasData(items: StateItems): Sliced<boolean> {
  for (const prefix of [LEASE_PAGE_PREFIX, ...KEY_PREFIXES, ACTORS_PREFIX, OUTBOX_PREFIX]) {
    if (yield* hasItem(items, prefix)) return true;
  }
  return false;
}

function importRecord(
  { items, actorTables, keys }: RestorableState,
  record: BackupRecord,
  revision: number,
  position: number,
): void {
  if ('key' in record) keys.importKey(nameOfKey(record.key), toKeyItem(record));
  else if ('lease' in record) keys.leases.importLease(record.lease, record.ttlMs, record.owner);
  else if ('requests' in record) loadClientRecord(items, record, revision, position);
  else actorTables.importRecord(record);
}

function toKeyItem(record: Extract<BackupRecord, { key: unknown }>): KeyItem {
  const { value, index: written, created = written, version = 1, lease = null, encoding = null } = record;
  return encodeKey(fromPrintable({ value, written, created, version, lease, encoding }));
}

/**
 * Deletes the next batch of items written by an aborted restore.
 * @returns the item name to resume after, or null when all items are deleted
 */
function* removeNextBatch(
  { items, keys }: RestorableState,
  { after, began }: RestoreStatus,
): Sliced<string | null> {
  const firstPrefixIndex =
    after === null ? 0 : RESTORED_PREFIXES.findIndex((prefix) => after.startsWith(prefix));
  for (const [position, prefix] of RESTORED_PREFIXES.slice(firstPrefixIndex).entries()) {
    const from = position === 0 && after !== null ? `${after}\0` : prefix;
    const page = yield* takeExisting(
      walkItems<readonly [revision: number]>(items, prefix, from),
      MAX_ITEMS_PER_ABORT,
    );
    for (const [name, [revision]] of page) {
      // Keep the idempotency records that the cluster had before the restore began.
      if ((prefix === REQUESTS_PREFIX || prefix === EXPIRY_PREFIX) && revision < began) continue;
      if (prefix === PAGE_PREFIX || prefix === LEASE_PAGE_PREFIX) keys.removePage(name);
      else items.set(name, undefined);
    }
    if (page.length === MAX_ITEMS_PER_ABORT) return page.at(-1)?.[0] ?? null;
  }
  return null;
}
