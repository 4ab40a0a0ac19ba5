import { DueQueue } from '../../../../core/util/index.ts';
import { type IndexedLease, isIndexedAfter, type LeaseTable, walkDueTimes } from './lease-table.ts';

/** The most leases that one search reads from the index. */
const MAX_SCANNED_LEASES = 2000;
/** The most leases that one search examines. */
const MAX_EXAMINED_LEASES = 4000;

/**
 * Finds the overdue leases for the leader of one term, and returns each once.
 *
 * The index in the replicated state lacks the renewals outside the log, so it only says when a lease is due at the
 * earliest. Once that time has passed, the lease waits in a queue in memory. A new leader therefore has nothing to load.
 */
export class DueLeases {
  readonly #table: LeaseTable;
  readonly #findDueMs: (id: string) => number;
  readonly #queue = new DueQueue<IndexedLease>();
  /** The place in the index after which the next search continues. */
  #lastScanned: IndexedLease | null = null;

  /** @param findDueMs returns the actual due time of a lease */
  constructor(table: LeaseTable, findDueMs: (id: string) => number) {
    this.#table = table;
    this.#findDueMs = findDueMs;
  }

  /** Call it when a lease gets a new place in the index, which the search may have passed already. */
  onStored(id: string, storedDueMs: number): void {
    const lease = { id, storedDueMs };
    if (this.#lastScanned !== null && !isIndexedAfter(lease, this.#lastScanned))
      this.#queue.add(storedDueMs, lease);
  }

  /** Returns the ids of at most `limit` further leases that were due before `nowMs`. */
  take(nowMs: number, limit: number): string[] {
    this.#scanIndex(nowMs);
    const ids: string[] = [];
    for (let examined = 0; examined < MAX_EXAMINED_LEASES && ids.length < limit; examined += 1) {
      const lease = this.#queue.first;
      if (lease === undefined || (this.#queue.firstDueMs ?? nowMs) >= nowMs) break;
      this.#queue.takeFirst();
      // The lease has ended, or a renewal in the log has moved it in the index.
      if (this.#table.find(lease.id)?.dueMs !== lease.storedDueMs) continue;
      const dueMs = this.#findDueMs(lease.id);
      if (dueMs < nowMs) ids.push(lease.id);
      else this.#queue.add(dueMs, lease);
    }
    return ids;
  }

  #scanIndex(nowMs: number): void {
    let scanned = 0;
    for (const lease of walkDueTimes(this.#table.pages.liveView, this.#lastScanned)) {
      if (lease.storedDueMs >= nowMs || scanned === MAX_SCANNED_LEASES) break;
      scanned += 1;
      this.#lastScanned = lease;
      this.#queue.add(lease.storedDueMs, lease);
    }
  }
}
