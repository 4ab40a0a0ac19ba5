import type { StateItems } from '../../../../core/replica/raft/index.ts';

/** The items that the replicated state has about all leases together. `LeaseTable` stores the leases themselves. */

/** `lease-term/TERM` exists while that is the term of some lease. */
const TERM_PREFIX = 'lease-term/';
const COUNT_ITEM = 'lease-count';
const CLOCK_ITEM = 'lease-clock';
/** The items that are derived from leases, and so are in no backup. */
export const LEASE_COUNTERS = [TERM_PREFIX, COUNT_ITEM];

/** The term of a lease that no leader has granted or renewed, because it comes from a backup or a recovery. */
export const NO_TERM = 0;

type TermItem = readonly [0, leaseCount: number, lastLoggedMs: number];
type CountItem = readonly [0, count: number];
type ClockItem = readonly [0, nowMs: number];

/** Records that a lease has moved from one term to another. Undefined stands for a lease that does not exist. */
export function moveLeaseToTerm(items: StateItems, from: number | undefined, to: number | undefined): void {
  if (from !== undefined) {
    const { leaseCount, lastLoggedMs } = readTerm(items, from);
    storeTerm(items, from, leaseCount - 1, lastLoggedMs);
  }
  if (to !== undefined) storeTerm(items, to, readTerm(items, to).leaseCount + 1, readLeaseTime(items));
  const countChange = Number(to !== undefined) - Number(from !== undefined);
  if (countChange !== 0) items.set(COUNT_ITEM, [0, countLeases(items) + countChange] satisfies CountItem);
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
