import type { ItemReader, StateItems } from './state-items.ts';

/**
 * A record in the replicated state that says how this cluster continues the data of an earlier one, after a restore
 * from a backup or a disaster recovery. A disaster recovery sets only `offset` and `floor`. The other fields track the
 * progress of the server's latest restore.
 */
export type RestoreStatus = {
  /**
   * Added to a log index to get the revision that clients see. A restore raises the offset so that new revisions are
   * higher than all revisions in the backup.
   */
  readonly offset: number;
  readonly id: string;
  readonly phase: 'loading' | 'aborting' | 'over';
  /** The number of backup parts loaded so far; -1 if the restore was aborted. */
  readonly parts: number;
  /** The revision at which the restore began. */
  readonly began: number;
  /** The revision at which the last restore or recovery ended. Lower revisions come from an earlier cluster. */
  readonly floor: number;
  /** While aborting: the name of the last item that was cleaned up. The next `abort` operation resumes after it. */
  readonly after: string | null;
};

const RESTORE_STATUS_ITEM = 'restore';
const INITIAL_RESTORE_STATUS: RestoreStatus = {
  offset: 0,
  id: '',
  phase: 'over',
  parts: -1,
  began: 0,
  floor: 0,
  after: null,
};

export function readRestoreStatus(items: ItemReader): RestoreStatus {
  return items.get<readonly [number, RestoreStatus]>(RESTORE_STATUS_ITEM)?.[1] ?? INITIAL_RESTORE_STATUS;
}

export function storeRestoreStatus(items: StateItems, revision: number, status: RestoreStatus): void {
  items.set(RESTORE_STATUS_ITEM, [revision, status]);
}

const INDEX_GAP = 2 ** 32;
/** The time from which `chooseUnusedIndex` counts its ticks: the start of 2026 (UTC), in milliseconds since 1970. */
const EPOCH_MS = 1_767_225_600_000;
const TICKS_PER_MS = 100;
/**
 * The limit for an index that is derived from the clock, which the clock reaches in 2054. It leaves room for 10^13
 * further writes below 10^14, because clients in Lua round numbers of more than 14 digits.
 */
const MAX_TICKS = 9e13;

/**
 * Chooses the index (revision) at which a cluster continues after a restore or a disaster recovery. The result must be
 * above every index that clients have seen. The data ends at `lastUsedIndex`, but an earlier cluster may have continued
 * beyond it, or from the same backup, without leaving a record.
 *
 * Normally the result is the time since 2026 in ticks of 10 µs. Over its life, a cluster uses fewer than one index per
 * tick, so no earlier one has reached this number. If the time is not between `lastUsedIndex` and `MAX_TICKS`, the
 * result is at least `lastUsedIndex + INDEX_GAP`. The SQL function `join_cluster` of the PostgreSQL store applies the
 * same rule.
 */
export function chooseUnusedIndex(lastUsedIndex: number, wallMs: number): number {
  const ticks = Math.floor(wallMs - EPOCH_MS) * TICKS_PER_MS;
  if (ticks > lastUsedIndex && ticks < MAX_TICKS) return ticks;
  // Add two gaps, so that a whole one remains if the clock is before 2026 and the remainder is negative.
  return lastUsedIndex + 2 * INDEX_GAP + (ticks % INDEX_GAP);
}

/** Makes the cluster's revision jump to one that no earlier cluster has used, and returns that new revision. */
export function skipRevisions(items: StateItems, revision: number, wallMs: number): number {
  const status = readRestoreStatus(items);
  const floor = chooseUnusedIndex(revision, wallMs);
  storeRestoreStatus(items, revision, { ...status, floor, offset: status.offset + floor - revision });
  return floor;
}
