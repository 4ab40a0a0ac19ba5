/** Beyond this number of items, as during a refill, all items count as ahead. */
const MAX_ITEMS = 1000;
const ALL_ITEMS = '*';

/**
 * The items that a peer may lack even if its clock covers this node's clock. They have arrived after a lost push, or in
 * a sync, whose items can be newer than its clock. Times are monotonic milliseconds.
 */
export class AheadOfClock {
  readonly #changedAtMs = new Map<string, number>();

  /** @param id null asks for any item */
  has(id: string | null): boolean {
    if (id === null) return this.#changedAtMs.size > 0;
    return this.#changedAtMs.has(id) || this.#changedAtMs.has(ALL_ITEMS);
  }

  /** @param id null adds all items */
  add(id: string | null, nowMs: number): void {
    this.#changedAtMs.set(id === null || this.#changedAtMs.size >= MAX_ITEMS ? ALL_ITEMS : id, nowMs);
  }

  delete(id: string): void {
    this.#changedAtMs.delete(id);
  }

  clearBefore(timeMs: number): void {
    for (const [id, changedAtMs] of this.#changedAtMs) if (changedAtMs < timeMs) this.delete(id);
  }
}
