/**
 * An entry of a store's index of timers: an actor, the time of its next timer, and the position of the entry in the
 * index.
 */
export type IndexedTimer<P> = { readonly name: string; readonly dueMs: number; readonly position: P };

/**
 * Reads the index of timers for one ownership. It reports a due actor only once, until that actor's row is written
 * again.
 */
export class DueTimers<P> {
  /** The cursor in the index. Each timer up to it has been reported, or is in `#passed`. */
  position: P | null = null;
  /** The due time of the timer at `position`. */
  #positionMs = -1;
  /** Timers that were committed behind the cursor, so that the scan would miss them: the due time for each actor. */
  readonly #passed = new Map<string, number>();

  /** Records when an actor's next timer is due, after a commit; null if it has no timer. */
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
