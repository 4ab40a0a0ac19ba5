import type { Bytes } from '../../../../../machines/keys/values.ts';
import type { StateItems } from '../../../../replica/raft/state-items.ts';

/** The format in which leases are stored in the replicated state. */

/** `lease/ID` is a lease, and `leased/ID/KEY` exists for each of its keys. */
export const LEASE_PREFIX = 'lease/';
export const LEASED_KEY_PREFIX = 'leased/';
/** `lease-due/TIME/ID` orders the leases by their stored due times. */
export const DUE_PREFIX = 'lease-due/';
/** `lease-term/TERM` exists while that is the term of some lease. */
const TERM_PREFIX = 'lease-term/';
const COUNT_ITEM = 'lease-count';
const CLOCK_ITEM = 'lease-clock';
/** The items that are derived from leases and keys, and so are in no backup. */
export const LEASE_INDEXES = [LEASED_KEY_PREFIX, DUE_PREFIX, TERM_PREFIX, COUNT_ITEM];

/** The term of a lease that no leader has granted or renewed, because it comes from a backup or a recovery. */
export const NO_TERM = 0;

/** `dueMs` and `term` are those of the latest grant or renewal in the log. */
export type LeaseItem =
  | readonly [dueMs: number, ttlMs: number, term: number]
  | readonly [dueMs: number, ttlMs: number, term: number, owner: string];
type TermItem = readonly [0, leaseCount: number, lastLoggedMs: number];
type CountItem = readonly [0, count: number];
type ClockItem = readonly [0, nowMs: number];

const TIME_DIGITS = 16;

export function buildLeaseItem(dueMs: number, ttlMs: number, term: number, owner?: string): LeaseItem {
  return owner === undefined ? [dueMs, ttlMs, term] : [dueMs, ttlMs, term, owner];
}

export function readLease(items: StateItems, id: string): LeaseItem | undefined {
  return items.get<LeaseItem>(LEASE_PREFIX + id);
}

/** Writes or deletes a lease, with its indexes. */
export function storeLease(items: StateItems, id: string, item: LeaseItem | undefined): void {
  const before = readLease(items, id);
  items.set(LEASE_PREFIX + id, item);
  if (before !== undefined) {
    const { leaseCount, lastLoggedMs } = readTerm(items, before[2]);
    storeTerm(items, before[2], leaseCount - 1, lastLoggedMs);
    items.set(dueItemName(before[0], id), undefined);
  }
  if (item !== undefined) {
    storeTerm(items, item[2], readTerm(items, item[2]).leaseCount + 1, readLeaseTime(items));
    items.add(dueItemName(item[0], id), [0, null]);
  }
  const countChange = Number(item !== undefined) - Number(before !== undefined);
  if (countChange !== 0) items.set(COUNT_ITEM, [0, countLeases(items) + countChange] satisfies CountItem);
}

/** Stores a lease from a backup, with its full TTL. */
export function loadLease(items: StateItems, id: string, ttlMs: number, owner?: string): void {
  storeLease(items, id, buildLeaseItem(readLeaseTime(items) + ttlMs, ttlMs, NO_TERM, owner));
}

/** Records that a key has moved from one lease to another. Null stands for no lease. */
export function moveKeyToLease(items: StateItems, key: Bytes, from: string | null, to: string | null): void {
  if (from === to) return;
  if (from !== null) items.set(`${LEASED_KEY_PREFIX}${from}/${key}`, undefined);
  if (to !== null) items.set(`${LEASED_KEY_PREFIX}${to}/${key}`, [0, null]);
}

export function countLeases(items: StateItems): number {
  return items.get<CountItem>(COUNT_ITEM)?.[1] ?? 0;
}

/** Returns how many leases have this term and, if there are any, the latest time that an entry of the term has carried. */
export function readTerm(items: StateItems, term: number): { leaseCount: number; lastLoggedMs: number } {
  const [, leaseCount, lastLoggedMs] = items.get<TermItem>(TERM_PREFIX + term) ?? [0, 0, 0];
  return { leaseCount, lastLoggedMs };
}

function storeTerm(items: StateItems, term: number, leaseCount: number, lastLoggedMs: number): void {
  items.set(
    TERM_PREFIX + term,
    leaseCount === 0 ? undefined : ([0, leaseCount, lastLoggedMs] satisfies TermItem),
  );
}

/** Returns the latest time of the lease clock that an applied entry has carried. */
export function readLeaseTime(items: StateItems): number {
  return items.get<ClockItem>(CLOCK_ITEM)?.[1] ?? 0;
}

/** Stores the time that an entry of `term` has carried. */
export function storeLeaseTime(items: StateItems, nowMs: number, term: number): void {
  items.set(CLOCK_ITEM, [0, nowMs] satisfies ClockItem);
  const { leaseCount } = readTerm(items, term);
  if (leaseCount > 0) storeTerm(items, term, leaseCount, nowMs);
}

export function dueItemName(dueMs: number, id: string): string {
  return `${DUE_PREFIX}${String(dueMs).padStart(TIME_DIGITS, '0')}/${id}`;
}

export function parseDueItemName(name: string): { readonly id: string; readonly storedDueMs: number } {
  const timeEnd = DUE_PREFIX.length + TIME_DIGITS;
  return { id: name.slice(timeEnd + 1), storedDueMs: Number(name.slice(DUE_PREFIX.length, timeEnd)) };
}
