import type { StateItems } from '../../../../replica/raft/state-items.ts';
import { DueQueue } from '../../../../util/due-queue.ts';
import { DUE_PREFIX, dueItemName, parseDueItemName, readLease } from './lease-items.ts';

/** The most items of the index that one search reads. It includes removed items, which stay until the next checkpoint. */
const MAX_SCANNED_ITEMS = 2000;
/** The most leases that one search examines. */
const MAX_EXAMINED_LEASES = 4000;

/** A lease, as the index of due times has listed it. */
type IndexedLease = { readonly id: string; readonly storedDueMs: number };

/**
 * Finds the overdue leases for the leader of one term, and returns each once.
 *
 * The index in the replicated state lacks the renewals outside the log, so it only says when a lease is due at the
 * earliest. Once that time has passed, the lease waits in a queue in memory. A new leader therefore has nothing to load.
 */
export class DueLeases {
  readonly #items: StateItems;
  readonly #findDueMs: (id: string) => number;
  readonly #queue = new DueQueue<IndexedLease>();
  /** The name in the index from which the next search continues. */
  #nextName = DUE_PREFIX;

  /** @param findDueMs returns the actual due time of a lease */
  constructor(items: StateItems, findDueMs: (id: string) => number) {
    this.#items = items;
    this.#findDueMs = findDueMs;
  }

  /** Call it when a lease gets a new place in the index, which the search may have passed already. */
  onStored(id: string, storedDueMs: number): void {
    if (dueItemName(storedDueMs, id) < this.#nextName) this.#queue.add(storedDueMs, { id, storedDueMs });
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
      if (readLease(this.#items, lease.id)?.[0] !== lease.storedDueMs) continue;
      const dueMs = this.#findDueMs(lease.id);
      if (dueMs < nowMs) ids.push(lease.id);
      else this.#queue.add(dueMs, lease);
    }
    return ids;
  }

  #scanIndex(nowMs: number): void {
    const endName = dueItemName(nowMs, '');
    let scanned = 0;
    for (const [name, item] of this.#items.scanWithRemovals(DUE_PREFIX, this.#nextName)) {
      if (name >= endName || scanned === MAX_SCANNED_ITEMS) break;
      scanned += 1;
      this.#nextName = `${name}\0`;
      if (item === undefined) continue;
      const lease = parseDueItemName(name);
      this.#queue.add(lease.storedDueMs, lease);
    }
  }
}
