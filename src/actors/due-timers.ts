/** An entry of a store's index of timers: an actor, the time of its next timer, and the place of the entry. */
export type IndexedTimer<P> = { readonly name: string; readonly dueMs: number; readonly position: P };

/** Reads the index of timers for one ownership. It reports an actor once, until its row is written again. */
export class DueTimers<P> {
  /** All timers up to this position of the index are reported, or in `#passed`. */
  position: P | null = null;
  /** The time of that position. */
  #positionMs = -1;
  /** Actors that were written with a timer before the position, with its time. */
  readonly #passed = new Map<string, number>();

  /** Takes the time of an actor's next timer, after a commit; null for none. */
  follow(name: string, dueMs: number | null): void {
    if (dueMs !== null && dueMs <= this.#positionMs) this.#passed.set(name, dueMs);
    else this.#passed.delete(name);
  }

  /**
   * @param index the entries after `position`, in order
   * @see ActorStore.dueTimers
   */
  take(
    nowMs: number,
    limit: number,
    index: Iterable<IndexedTimer<P>>,
  ): [names: readonly string[], nextMs: number | null] {
    const names = new Set<string>();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [name, dueMs] of this.#passed) {
      if (dueMs > nowMs || names.size >= limit) nextMs = Math.min(nextMs, dueMs);
      else if (this.#passed.delete(name)) names.add(name);
    }
    for (const { name, dueMs, position } of index) {
      if (dueMs > nowMs || names.size >= limit) {
        nextMs = Math.min(nextMs, dueMs);
        break;
      }
      names.add(name);
      this.#passed.delete(name);
      [this.position, this.#positionMs] = [position, dueMs];
    }
    return [[...names], nextMs === Number.POSITIVE_INFINITY ? null : nextMs];
  }
}
